//! Machines with host names, and an HAProxy in front of them.

use super::site::Site;
use crate::external::container::Container;

/// The first name is dual-stack, and the second one has only an IPv6 address.
const HOSTS: &str = "10.77.2.1 m1.test\nfd77::1 m1.test\nfd77::2 m2.test";

const AS_OPERATOR: &str = ". /etc/quorate/operator.env;";

#[test]
fn haproxy_reaches_the_primary_by_ipv6_and_dual_stack_names_that_resolve_late_or_change() {
    let Some(site) = Site::new(3, Vec::new()) else { return };
    site.setup("shop n1=m1.test n2=m2.test --failover");
    for (n, machine) in site.machines() {
        machine.ok(&format!(
            "ip address add fd77::{n}/64 dev eth0 nodad
             echo 'hosts: files' >/etc/nsswitch.conf; echo '{HOSTS}' >/etc/hosts"
        ));
    }
    let [n1, n2, proxy] = [1, 2, 3].map(|n| site.machine(n));
    // The service of the dual-stack machine listens only on IPv4.
    for (n, address) in [(1, "0.0.0.0"), (2, "::")] {
        site.install(n);
        site.machine(n).ok(&format!(
            "mkdir /site; echo n{n} >/site/index.html
             systemd-run python3 -m http.server --bind {address} --directory /site 3000"
        ));
    }
    n2.ok(&format!("{AS_OPERATOR} quoratectl init"));
    n1.until(&format!("{AS_OPERATOR} quoratectl status | grep '2 of 2 voters'"));
    let until_served_by = |name: &str| {
        n1.until(&format!("{AS_OPERATOR} quoratectl switchover {name}"));
        proxy.until(&format!("curl -fsS --max-time 2 127.0.0.1 | grep {name}"));
    };

    start_haproxy(proxy);
    until_served_by("n1");
    until_served_by("n2");

    proxy.ok(": >/etc/hosts; systemctl restart haproxy-test");
    check_start_without_name_server(proxy);
    proxy.ok("echo 'fd77::2 m2.test' >/etc/zone; echo '10.77.2.9 m1.test' >>/etc/zone");
    until_served_by("n2");
    proxy.ok(&format!("echo '{HOSTS}' >/etc/zone"));
    until_served_by("n1");
}

/// Its name server answers from `/etc/zone`, which is empty at first.
fn start_haproxy(machine: &Container) {
    let name_server = include_str!("name_server.py");
    machine.ok(&format!(
        "cat >/etc/name_server.py <<'END'\n{name_server}\nEND
         touch /etc/zone; systemd-run --unit=names python3 /etc/name_server.py
         rm -f /etc/resolv.conf; echo 'nameserver 127.0.0.1' >/etc/resolv.conf
         useradd --user-group haproxy; mkdir /etc/haproxy; cd /mnt/quorate-shop; cp haproxy.cfg ca.pem /etc/haproxy
         systemd-run --unit=haproxy-test haproxy -db -f /etc/haproxy/haproxy.cfg"
    ));
}

/// With the system's own timeouts, the four lookups would take 40 s.
fn check_start_without_name_server(machine: &Container) {
    machine.ok("echo 'hosts: files dns' >/etc/nsswitch.conf; systemctl kill --signal=STOP names
        timeout 30 haproxy -c -f /etc/haproxy/haproxy.cfg; systemctl kill --signal=CONT names");
}
