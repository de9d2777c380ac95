//! What `install.sh` installs and refuses, and how `quoratectl init` makes a cluster of it.

use std::thread;

use super::site::{GET, SUBNET, Site, THREE};
use crate::external::container::Container;

const INSTALL_N1: &str = "sh /mnt/quorate-shop/n1/install.sh";

fn cluster_id(machine: &Container) -> String {
    machine.ok(&format!("{GET}/v1/cluster/id | grep -o '\"cluster_id\":[^,]*'"))
}

/// One installed machine, which waits for `init`.
fn one_machine() -> Option<Site> {
    let site = Site::new(1, Vec::new())?;
    site.setup("shop n1=10.77.2.1");
    assert!(site.install(1).ends_with("`quoratectl init`"));
    Some(site)
}

#[test]
fn only_the_user_of_the_unit_can_read_its_secrets() {
    let Some(site) = one_machine() else { return };
    let machine = site.machine(1);
    let problems =
        machine.ok("systemd-analyze verify --man=no /etc/systemd/system/quorate*.* 2>&1");
    assert_eq!(problems, "");
    let owner = "stat -c %U /proc/$(systemctl show --value -p MainPID quorated)";
    assert_eq!(machine.ok(owner), "quorate");
    let shared =
        machine.ok("find /etc/quorate /var/lib/quorate -maxdepth 1 -type f -perm /077 | sort");
    assert_eq!(
        shared,
        "/etc/quorate/ca.pem\n/etc/quorate/certificates.sha256\n/etc/quorate/node.pem"
    );
    machine.ok("systemctl is-enabled quorated; systemctl is-enabled quorate-backup.timer");
    // Python verifies strictly from 3.13 on.
    machine.ok("cd /etc/quorate; openssl verify -x509_strict -CAfile ca.pem node.pem");
    machine.ok("openssl s_client -tls1_2 -groups X25519:P-256 -connect 10.77.2.1:8080 </dev/null");
    machine.ok("systemctl show -p OOMPolicy quorated | grep continue");

    site.desk().ok("quoratectl init; quoratectl kv put order/1 paid");
    let as_application = "set -a; . /mnt/quorate-shop/application.env;";
    assert!(machine.fails(&format!("{as_application} quoratectl remove n1")).contains("token"));
    for user in ["root", "shop"] {
        machine.ok(&format!(
            "id {user} || useradd {user}; cd /etc/systemd/system; mkdir -p quorated.service.d
             printf '[Service]\nUser={user}\n' >quorated.service.d/override.conf; systemctl daemon-reload"
        ));
        assert!(site.install(1).contains("A restart is due"));
        // The running node keeps its files until then.
        assert_eq!(machine.ok("stat -c %U /etc/quorate/node.key"), machine.ok(owner));
        machine.ok(&format!("{INSTALL_N1} --restart"));
        assert!(site.install(1).ends_with("That needs no restart."));
        assert_eq!(machine.ok(owner), user);
        assert_eq!(site.desk().ok("quoratectl kv get order/1"), "paid");
    }
}

#[test]
fn an_edit_is_never_discarded_and_a_restart_stays_due_until_it_is_done() {
    let Some(site) = one_machine() else { return };
    let machine = site.machine(1);
    site.append("options.toml", "[machines.n1.election]\npriority = 200");
    site.setup("shop");
    let everything = "cksum /etc/quorate/* /etc/systemd/system/quorate*.*";
    for (file, place) in [
        ("/etc/quorate/quorate.toml", "options.toml"),
        ("/etc/quorate/operator.env", "cluster.toml"),
        ("/etc/quorate/ca.pem", "beside cluster.toml"),
        ("/etc/quorate/node.pem", "into the folder n1"),
        ("/etc/quorate/seeds.env", "options.toml"),
        ("/etc/systemd/system/quorated.service", "systemctl edit quorated"),
        ("/etc/systemd/system/quorate-backup.timer", "systemctl edit quorate-backup.timer"),
    ] {
        let before = machine.ok(&format!("echo MINE=1 >>{file}; {everything}"));
        let refusal = machine.fails(INSTALL_N1);
        assert!(refusal.contains(&format!("{file}: ")) && refusal.contains(place), "{refusal}");
        assert_eq!(machine.ok(everything), before);
        machine.ok(&format!("mv {file} /var/edited"));
    }
    let copy = "cp -r /mnt/quorate-shop/n1 /var; echo '# mine' >>/var/n1/quorate.toml";
    assert!(machine.fails(&format!("{copy}; sh /var/n1/install.sh")).contains("in this folder"));

    let keys = machine.ok("echo >>/var/lib/quorate/keys; cksum /var/lib/quorate/keys");
    for _ in 0..2 {
        assert!(site.install(1).contains("A restart is due"));
    }
    machine.ok(&format!("{INSTALL_N1} --restart"));
    assert!(site.install(1).ends_with("That needs no restart."));
    assert_eq!(machine.ok("cksum /var/lib/quorate/keys"), keys);
}

#[test]
fn the_data_is_not_left_behind_by_a_new_directory_or_a_new_unit() {
    let Some(site) = one_machine() else { return };
    let machine = site.machine(1);
    site.desk().ok("quoratectl init; quoratectl kv put order/1 paid");
    site.append("options.toml", "[node]\ndata_dir = '/var/lib/quorate/new'");
    site.setup("shop");
    assert!(machine.fails(INSTALL_N1).contains("move that directory to /var/lib/quorate/new"));
    machine.ok("systemctl stop quorated; mv /var/lib/quorate/data /var/lib/quorate/new");
    site.install(1);

    site.setup("shop --embedded shop.service");
    assert!(machine.fails(INSTALL_N1).contains("install your unit"));
    let deploy = |program: &str| {
        machine.ok(&format!(
            "printf '[Service]\nUser=shop\nExecStart={program}\n' >/etc/systemd/system/shop.service
             systemctl daemon-reload"
        ))
    };
    machine.ok("useradd shop");
    deploy("false");
    assert!(machine.fails(INSTALL_N1).contains("systemctl disable --now quorated"));
    machine.ok("systemctl disable --now quorated");
    assert!(machine.fails(INSTALL_N1).contains("doesn't serve the API"));
    deploy("quorated --config /etc/quorate/quorate.toml");
    site.install(1);
    site.desk().until("quoratectl kv get order/1 | grep paid");
}

#[test]
fn the_steps_also_work_for_options_that_a_rolling_restart_cannot_change() {
    let Some(site) = Site::new(3, Vec::new()) else { return };
    site.apply(THREE);
    for (options, shown) in [
        ("[replication]\nmode = 'multi_master'", "multi_master"),
        ("[election]\nlease = '77ms'", "77ms"),
    ] {
        site.append("options.toml", options);
        site.apply("shop");
        site.until_well(3);
        for (_, machine) in site.machines() {
            machine.ok(&format!("{GET}/v1/config | grep {shown}"));
        }
    }
}

#[test]
fn a_folder_is_refused_on_any_machine_but_its_own() {
    let Some(site) = Site::new(2, Vec::new()) else { return };
    site.setup(THREE);
    site.install(1);
    let [n1, n2] = [1, 2].map(|n| site.machine(n));
    assert!(n2.fails(INSTALL_N1).contains("no address of this machine"));
    n1.ok(&format!("cd /root; quoratectl setup {THREE}"));
    assert!(n1.fails("/root/quorate-shop/n1/install.sh").contains("another cluster"));
    n1.ok("cd /root; cp -r /mnt/quorate-shop/n1 .; cp /mnt/quorate-shop/n2/node.key n1");
    assert!(n1.fails("/root/n1/install.sh").contains("not its folder"));
    n2.ok("mkdir -p /etc/systemd/system; touch /etc/systemd/system/quorated.service");
    assert!(n2.fails("/mnt/quorate-shop/n2/install.sh").contains("quoratectl init --from"));
}

#[test]
fn concurrent_and_killed_commands_create_one_cluster_which_a_reinstalled_machine_rejoins() {
    let Some(mut site) = Site::new(3, Vec::new()) else { return };
    let desk = site.desk();
    site.setup(THREE);
    site.install(1);
    site.install(2);
    let refusal = String::from_utf8(desk.run("quoratectl init").stderr).unwrap();
    assert!(refusal.contains("no response from 10.77.2.3:7946"), "{refusal}");
    // A node without a cluster can always restart.
    site.machine(1).ok(&format!("{INSTALL_N1} --restart"));
    site.install(3);

    let init = |n| format!("quoratectl --api {SUBNET}.{n}:8080 init");
    let scripts = [format!("timeout -s KILL 1 {}", init(1)), init(2), init(3)];
    let created = thread::scope(|scope| {
        let commands = scripts.each_ref().map(|script| scope.spawn(|| desk.run(script)));
        commands.map(|command| command.join().unwrap().status.success())
    });
    assert!(!(created[1] && created[2]));
    site.until_well(3);
    let original = cluster_id(site.machine(1));
    assert_eq!([2, 3].map(|n| cluster_id(site.machine(n))), [&*original; 2]);

    site.machine(3).ok("systemctl stop quorated");
    let process = "systemctl show -p MainPID quorated";
    let before = site.machine(1).ok(process);
    let refusal = site.machine(1).fails(&format!("{INSTALL_N1} --restart"));
    assert!(refusal.contains("no quorum") && refusal.contains("not restarted"), "{refusal}");
    assert_eq!(site.machine(1).ok(process), before);

    site.boot(3);
    site.install(3);
    site.until_well(3);
    assert_eq!(cluster_id(site.machine(3)), original);
}

#[test]
fn one_machine_grows_to_two_and_shrinks_again() {
    let Some(site) = Site::new(2, Vec::new()) else { return };
    site.apply("shop n1=10.77.2.1");
    site.desk().ok("quoratectl kv put order/1 paid");
    site.apply("shop n2=10.77.2.2");
    site.desk().until("quoratectl members | grep -c ' voter ' | grep 2");
    site.apply("shop --remove n1");
    assert_eq!(site.desk().ok("quoratectl kv get order/1"), "paid");
    site.machine(1).ok("test -d /var/lib/quorate/data; ! systemctl is-active quorated");
}

#[test]
fn haproxy_follows_the_primary_of_two_machines_with_a_witness() {
    let Some(site) = Site::new(3, Vec::new()) else { return };
    site.apply(&format!("{THREE} --witness n3 --failover --zone n1=a,n2=b,n3=c"));
    site.desk().ok("quoratectl members | grep -cE ' (voter|witness) ' | grep 3");
    site.until_well(3);
    let [n1, n2, n3] = [1, 2, 3].map(|n| site.machine(n));
    n3.fails("systemctl cat quorate-backup.timer");
    for (machine, name) in [(n1, "n1"), (n2, "n2")] {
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
        "useradd --user-group haproxy; mkdir /etc/haproxy; cp /mnt/quorate-shop/haproxy.cfg /mnt/quorate-shop/ca.pem /etc/haproxy
        systemd-run haproxy -db -f /etc/haproxy/haproxy.cfg",
    );
    for name in ["n1", "n2"] {
        n1.until(&format!(
            ". /etc/quorate/operator.env; quoratectl switchover {name} || true; curl -fsS 10.77.2.3 | grep {name}"
        ));
    }
    // As the manual tells a service beside its node to.
    n2.ok("curl -f --cacert /etc/quorate/ca.pem https://10.77.2.2:8080/primary");
}

#[test]
fn a_revocation_that_comes_too_early_is_refused_and_can_be_undone() {
    let Some(site) = one_machine() else { return };
    let desk = site.desk();
    desk.ok("quoratectl init");
    site.setup("shop --new-tokens");
    site.setup("shop --revoke-old-tokens");
    let refusal = site.machine(1).fails(&format!("{INSTALL_N1} --restart"));
    assert!(refusal.contains("append revoked.toml to cluster.toml"), "{refusal}");
    site.machine(1).ok("systemctl start quorate-backup");

    desk.ok("cd quorate-shop; cat revoked.toml >>cluster.toml");
    site.apply("shop");
    desk.until("quoratectl status | grep 'n1 still accepts old tokens'");
    site.apply("shop --revoke-old-tokens");
    desk.until("quoratectl status");
}

#[test]
fn the_timer_makes_a_backup() {
    let Some(site) = one_machine() else { return };
    site.desk().ok("quoratectl init");
    let machine = site.machine(1);
    machine.ok("cd /etc/systemd/system; mkdir quorate-backup.timer.d
        printf '[Timer]\nOnCalendar=*:*:*\nRandomizedDelaySec=0\nAccuracySec=1ms\n' >quorate-backup.timer.d/fast.conf
        systemctl daemon-reload; systemctl restart quorate-backup.timer");
    machine.until(&format!(
        "{GET}/metrics | grep '^quorate_backup_completed_timestamp_seconds [1-9]'"
    ));
    machine.ok("ls /var/lib/quorate-backups/*.backup");
}
