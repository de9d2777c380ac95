//! The folders of `quoratectl setup`, installed on machines with a real systemd.

use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use quorate_tests::SetOnDrop;
use tempfile::TempDir;

use super::container::Container;
use super::machines::Machines;
use crate::cli::setup::setup_ok;

const SUBNET: &str = "10.77.2";
const THREE: &str = "shop n1=10.77.2.1 n2=10.77.2.2 n3=10.77.2.3";

const AS_OPERATOR: &str = ". /etc/quorate/operator.env;";
const AS_APPLICATION: &str = "set -a; . /mnt/quorate-shop/application.env;";
const GET: &str = r#". /etc/quorate/operator.env
    curl -sS --cacert $QUORATE_CA -H "Quorate-Token: $QUORATE_TOKEN" https://$QUORATE_API"#;

/// The operator's directory, which each machine sees as `/mnt`.
struct Site {
    directory: TempDir,
    network: Machines,
}

impl Site {
    fn new(arguments: &str) -> Option<Self> {
        let directory = tempfile::tempdir().expect("a directory");
        setup_ok(directory.path(), arguments);
        Some(Self { directory, network: Machines::new(SUBNET)? })
    }

    fn boot(&self, n: usize) -> Option<Container> {
        Container::start(&self.network.network(n), self.directory.path())
    }

    fn setup(&self, arguments: &str) {
        setup_ok(self.directory.path(), arguments);
    }

    /// Installs the first three machines, and waits until all is well.
    fn install_three(&self) -> Option<[Container; 3]> {
        let machines = [self.boot(1)?, self.boot(2)?, self.boot(3)?];
        thread::scope(|scope| {
            for (index, machine) in machines.iter().enumerate() {
                scope.spawn(move || install(machine, index + 1));
            }
        });
        until_voters(&machines[0], 3);
        Some(machines)
    }
}

fn install(machine: &Container, n: usize) -> String {
    machine.ok(&format!("/mnt/quorate-shop/n{n}/install.sh"))
}

fn until_voters(machine: &Container, count: usize) {
    machine.until(&format!("{AS_OPERATOR} quoratectl status | grep '{count} of {count} voters'"));
    machine.until(&format!("{AS_OPERATOR} quoratectl status"));
}

fn cluster_id(machine: &Container) -> String {
    machine.ok(&format!("{GET}/v1/cluster/id | grep -o '\"cluster_id\":[^,]*'"))
}

#[test]
fn a_cluster_is_installed_grown_renewed_and_restored() {
    let Some(site) = Site::new(THREE) else { return };
    let Some([n1, n2, n3]) = site.install_three() else { return };
    check_installation(&n1);
    n2.ok(&format!("{AS_APPLICATION} quoratectl kv put order/1 paid"));
    assert!(n2.fails(&format!("{AS_APPLICATION} quoratectl remove n3")).contains("token"));

    site.setup("shop n4=10.77.2.4");
    let Some(n4) = site.boot(4) else { return };
    assert!(n4.fails("/mnt/quorate-shop/n3/install.sh").contains("no address of this machine"));
    assert!(install(&n4, 4).ends_with("n4: ready"));
    assert_eq!(n4.ok(&format!("{AS_OPERATOR} quoratectl kv get order/1")), "paid");

    site.setup("shop --renew");
    renew_under_load(&[&n1, &n2, &n3, &n4]);

    let backup = make_scheduled_backup(&n4);
    n1.ok(&format!("{AS_APPLICATION} quoratectl kv put order/1 mistake"));
    for machine in [&n1, &n2, &n3, &n4] {
        machine.ok("systemctl stop quorated; mv /var/lib/quorate/data /var/lib/quorate/data.old");
    }
    // Even all first members together wait for the restored one, which they haven't known at first.
    thread::scope(|scope| {
        for machine in [&n1, &n2, &n3] {
            scope.spawn(|| machine.ok("systemctl start quorated"));
        }
    });
    n4.ok(&format!(
        "setpriv --reuid=quorate --regid=quorate --clear-groups \
         quoratectl restore {backup} --node-id n4 --data-dir /var/lib/quorate/data
         systemctl start quorated"
    ));
    n3.until(&format!("{AS_OPERATOR} quoratectl probe readyz"));
    assert_eq!(n3.ok(&format!("{AS_APPLICATION} quoratectl kv get order/1")), "paid");
}

fn check_installation(machine: &Container) {
    let problems =
        machine.ok("systemd-analyze verify --man=no /etc/systemd/system/quorate*.* 2>&1");
    assert_eq!(problems, "");
    let owner = "stat -c %U /proc/$(systemctl show --value -p MainPID quorated)";
    assert_eq!(machine.ok(owner), "quorate");
    let shared =
        machine.ok("find /etc/quorate /var/lib/quorate -maxdepth 1 -type f -perm /077 | sort");
    assert_eq!(shared, "/etc/quorate/ca.pem\n/etc/quorate/node.pem\n/etc/quorate/seeds.env");
    machine.ok("systemctl is-enabled quorated; systemctl is-enabled quorate-backup.timer");
    // Python verifies strictly from 3.13 on.
    machine.ok("cd /etc/quorate; openssl verify -x509_strict -CAfile ca.pem node.pem");
}

/// No write fails, no node restarts, and the machine's own changes stay.
fn renew_under_load(machines: &[&Container]) {
    let is_over = AtomicBool::new(false);
    thread::scope(|scope| {
        let _stop = SetOnDrop(&is_over);
        scope.spawn(|| {
            for machine in machines.iter().cycle().take_while(|_| !is_over.load(Ordering::Relaxed))
            {
                machine.ok(&format!("{AS_OPERATOR} quoratectl kv put load on"));
            }
        });
        for (index, machine) in machines.iter().enumerate() {
            machine.ok("echo '# mine' >>/etc/quorate/quorate.toml; echo >>/var/lib/quorate/keys");
            let own = "systemctl show -p MainPID quorated; cksum /etc/quorate/*.toml /var/lib/quorate/keys";
            let before = machine.ok(own);
            machine.fails(&serves_new_certificate(index + 1));
            assert!(install(machine, index + 1).contains("Kept /etc/quorate/quorate.toml"));
            assert_eq!(machine.ok(own), before);
        }
        for (index, machine) in machines.iter().enumerate() {
            machine.until(&serves_new_certificate(index + 1));
        }
    });
}

fn serves_new_certificate(n: usize) -> String {
    format!(
        "openssl s_client -connect {SUBNET}.{n}:8080 </dev/null | openssl x509 | cmp - /mnt/quorate-shop/n{n}/node.pem"
    )
}

/// Makes the timer fire every second until there is a backup. Returns its file.
fn make_scheduled_backup(machine: &Container) -> String {
    machine.ok("cd /etc/systemd/system; systemctl is-active quorate-backup.timer; mkdir quorate-backup.timer.d
        printf '[Timer]\nOnCalendar=*:*:*\nRandomizedDelaySec=0\nAccuracySec=1ms\n' >quorate-backup.timer.d/fast.conf
        systemctl daemon-reload; systemctl restart quorate-backup.timer");
    machine.until(&format!(
        "{GET}/metrics | grep '^quorate_backup_completed_timestamp_seconds [1-9]'"
    ));
    machine
        .ok("systemctl stop quorate-backup.timer; ls /var/lib/quorate-backups/*.backup | tail -1")
}

#[test]
fn reinstalled_machines_wait_for_their_cluster_and_foreign_folders_are_refused() {
    let Some(site) = Site::new(THREE) else { return };
    let Some([n1, n2, n3]) = site.install_three() else { return };
    let original = cluster_id(&n1);

    n2.ok("cd /root; quoratectl setup shop n1=10.77.2.1 n2=10.77.2.2 n3=10.77.2.3");
    assert!(n2.fails("/root/quorate-shop/n2/install.sh").contains("another cluster"));
    n2.ok("cd /root; cp -r /mnt/quorate-shop/n2 .; cp /mnt/quorate-shop/n1/node.key n2");
    assert!(n2.fails("/root/n2/install.sh").contains("not its folder"));

    drop(n1);
    let Some(n1) = site.boot(1) else { return };
    install(&n1, 1);
    until_voters(&n1, 3);
    assert_eq!(cluster_id(&n1), original);

    // With the only machine that has data away, both new ones wait for all of the 15 s.
    n3.ok("systemctl stop quorated");
    drop((n1, n2));
    let (Some(n1), Some(n2)) = (site.boot(1), site.boot(2)) else { return };
    n2.ok("mkdir -p /etc/systemd/system; touch /etc/systemd/system/quorated.service");
    assert!(n2.fails("/mnt/quorate-shop/n2/install.sh").contains("installed by hand"));
    n2.ok("rm /etc/systemd/system/quorated.service");
    thread::scope(|scope| {
        scope.spawn(|| install(&n1, 1));
        install(&n2, 2);
    });
    n3.ok("systemctl start --no-block quorated");
    n3.until(&format!("{AS_OPERATOR} quoratectl probe startupz"));
    for machine in [&n1, &n2] {
        let found = cluster_id(machine);
        assert!(found == original || found.contains("null"), "{found}");
    }
}

#[test]
fn after_their_first_backup_machines_that_lose_all_data_create_no_cluster() {
    let Some(site) = Site::new(THREE) else { return };
    let Some(machines) = site.install_three() else { return };
    for machine in &machines {
        machine.ok("systemctl start quorate-backup");
    }
    // The file is optional, because the configuration has the seeds too.
    machines[0].ok("mv /etc/quorate/seeds.env /etc/away
        systemctl start quorate-backup && mv /etc/away /etc/quorate/seeds.env");
    for machine in &machines {
        machine.ok("systemctl stop quorated; rm -r /var/lib/quorate/data");
    }
    // Each start waits up to 15 s for a cluster.
    thread::scope(|scope| {
        for machine in &machines {
            scope.spawn(|| machine.ok("systemctl start quorated"));
        }
    });
    for machine in &machines {
        assert_eq!(cluster_id(machine), r#""cluster_id":null"#);
        machine.ok("grep -q '^QUORATE__CLUSTER__SEEDS=' /etc/quorate/seeds.env");
    }
}

#[test]
fn haproxy_follows_the_primary_of_two_machines_with_a_witness() {
    let zones = "--zone n1=a,n2=b,n3=c";
    let Some(site) = Site::new(&format!("{THREE} --witness n3 --failover {zones}")) else { return };
    let Some([n1, n2, n3]) = site.install_three() else { return };
    n3.fails("systemctl cat quorate-backup.timer");
    for (machine, name) in [(&n1, "n1"), (&n2, "n2")] {
        machine.ok(&format!(
            "mkdir /site; echo {name} >/site/index.html; echo '{SUBNET}.{} {name}' >/etc/hosts
             systemd-run python3 -m http.server --bind {SUBNET}.{0} --directory /site 3000",
            &name[1..]
        ));
    }
    // A name that doesn't resolve must not keep HAProxy from starting.
    site.setup("shop n4=gone.invalid --zone n4=d");
    n3.ok("echo 'hosts: files' >/etc/nsswitch.conf");
    n3.ok(
        "mkdir /etc/haproxy; cp /mnt/quorate-shop/haproxy.cfg /mnt/quorate-shop/ca.pem /etc/haproxy
        systemd-run haproxy -db -f /etc/haproxy/haproxy.cfg",
    );
    for name in ["n1", "n2"] {
        n1.until(&format!(
            "{AS_OPERATOR} quoratectl switchover {name} || true; curl -fsS 10.77.2.3 | grep {name}"
        ));
    }
}
