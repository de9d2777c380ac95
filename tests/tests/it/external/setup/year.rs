//! A year of operations, with the commands that `quoratectl setup` prints, while an application writes.

use std::collections::BTreeSet;
use std::env;
use std::path::{Path, PathBuf};
use std::process::Command;

use quorate_tests::skip;

use super::site::{Desk, GET, SUBNET, Site, THREE};
use super::writer::Writer;
use crate::external::container::Container;

const PROGRAM: &str = "command = 'exec python3 -m http.server --directory /usr/share 3000'";

#[test]
fn a_year_with_quorated() {
    let Some(site) = Site::new(3, Vec::new()) else { return };
    site.setup("shop n1=10.77.2.1 --failover");
    site.append("options.toml", &format!("[failover]\n{PROGRAM}"));
    site.setup("shop");
    let mut year = Year::with_one_machine(site, Box::new(|_| {}));
    year.grow();
    year.go_on();
}

#[test]
fn a_year_with_the_python_package() {
    let Some(package) = path_in("QUORATE_PYTHON_PATH", "the Python package") else { return };
    let Some(site) = Site::new(3, vec![package.clone()]) else { return };
    site.setup("shop n1=10.77.2.1 --failover --embedded shop.service");
    let mut year = Year::with_one_machine(site, Box::new(move |it| deploy_shop(it, &package)));
    year.grow();
    year.go_on();
}

#[test]
fn a_year_on_an_older_cluster() {
    let Some(older) = path_in("QUORATE_OLDER", "the previous release") else { return };
    let older = older.with_file_name("");
    let Some(site) = Site::new(3, vec![older.clone()]) else { return };
    install_previous_release(&site, &older);
    let mut year = Year { writer: Writer::start(site.desk()), site, prepare: Box::new(|_| {}) };
    year.upgrade();
    year.go_on();
}

fn path_in(variable: &str, what: &str) -> Option<PathBuf> {
    let path = env::var_os(variable).map(PathBuf::from);
    if path.is_none() {
        skip("a year of operations", &format!("{variable} doesn't name {what}"));
    }
    path
}

/// Installs the service and its unit. As with the wheel, the machine has `quoratectl` but no `quorated`.
fn deploy_shop(machine: &Container, package: &Path) {
    let package = package.display();
    let source = include_str!("shop.py");
    machine.ok(&format!(
        r#"useradd --system shop; mkdir -p /srv /etc/systemd/system; cd /usr/local/bin; rm quorated quoratectl
cat >quoratectl <<'END'
#!/bin/sh
PYTHONPATH={package} exec python3 -m quorate._ctl "$@"
END
chmod +x quoratectl
cat >/srv/shop.py <<'END'
{source}
END
cat >/etc/systemd/system/shop.service <<'END'
[Service]
User=shop
Environment=PYTHONPATH={package}
ExecStart=python3 /srv/shop.py
Restart=on-failure
[Install]
WantedBy=multi-user.target
END"#
    ));
}

/// Follows the manual of 0.1.3, which has users add their options to each machine's folder.
fn install_previous_release(site: &Site, programs: &Path) {
    let mut setup = Command::new(programs.join("quoratectl"));
    setup.arg("setup").args(THREE.split(' ')).arg("--failover");
    let written = setup.current_dir(site.desk().directory()).output().expect("it is built");
    assert!(written.status.success(), "{written:?}");
    std::thread::scope(|scope| {
        for (n, machine) in site.machines() {
            site.append(&format!("n{n}/quorate.toml"), PROGRAM);
            machine.use_programs(programs);
            scope.spawn(move || site.install(n));
        }
    });
    site.until_well(3);
    site.desk().ok("quoratectl kv put order/1 paid");
}

/// The HTTP status of a request to machine `n`, with the token in `file`.
fn status_with(desk: &Desk, file: &str, n: usize, path: &str) -> String {
    desk.ok(&format!(
        r#"token=$(grep -m 1 -oE '[0-9a-f]{{64}}' {file})
        curl -s -o /dev/null -w '%{{http_code}}' --cacert $QUORATE_CA --oauth2-bearer $token https://{SUBNET}.{n}:8080/{path}"#
    ))
}

/// Installs the user's own software on a new machine.
type Prepare = Box<dyn Fn(&Container)>;

struct Year {
    writer: Writer,
    site: Site,
    prepare: Prepare,
}

impl Year {
    /// Brings the data of a node without TLS onto the first machine.
    fn with_one_machine(site: Site, prepare: Prepare) -> Self {
        let first = site.machine(1);
        first.ok("systemd-run --unit=old quorated --enable state --data-dir /var/old");
        first.until("quoratectl kv put order/1 paid");
        first.ok("quoratectl backup /var/old.backup; systemctl stop old");
        site.machines().for_each(|(_, machine)| prepare(machine));
        site.install(1);
        site.desk().until("quoratectl status | grep 'quoratectl init'");
        first.ok(". /etc/quorate/operator.env; quoratectl init --from /var/old.backup");
        let mut year = Self { writer: Writer::start(site.desk()), site, prepare };
        year.until_served_by(1);
        year.writer.check_none_failed("one machine");

        let restarted = year.site.machine(1).ok("sh /mnt/quorate-shop/n1/install.sh --restart");
        assert!(
            restarted.contains("only machine") && restarted.ends_with("caught up."),
            "{restarted}"
        );
        year.writer.failures_during("restarting the only machine");
        year
    }

    fn grow(&mut self) {
        let steps = self.site.setup(THREE);
        assert_eq!(steps.len(), 3);
        // With only the first machine's address, the application would fail while that restarts.
        Writer::deploy(&self.site.desk());
        steps.iter().for_each(|step| drop(self.site.follow(step)));
        self.site.until_well(3);
        self.writer.check_none_failed("one machine to three");
    }

    fn upgrade(&mut self) {
        self.site.machines().for_each(|(_, machine)| machine.use_current_programs());
        assert_eq!(self.site.apply("shop").len(), 3);
        self.site.until_well(3);
        for (_, machine) in self.site.machines() {
            machine.ok("test ! -e /etc/quorate/seeds.env; test /proc/$(systemctl show --value -p MainPID quorated)/exe -ef /usr/local/bin/quorated");
        }
        self.writer.check_none_failed("taking over from the previous release");
    }

    fn go_on(mut self) {
        self.change_an_option();
        self.renew();
        self.copy_backups_away();
        self.rotate_tokens();
        self.replace_the_primary();
        self.lose_all_disks();
    }

    fn change_an_option(&mut self) {
        self.site.append("options.toml", "[cluster]\nreplace_after = '97s'");
        assert_eq!(self.site.apply("shop").len(), 3);
        for (_, machine) in self.site.machines() {
            machine.ok(&format!("{GET}/v1/config | grep '1m 37s'"));
        }
        self.writer.check_none_failed("changing an option");
    }

    fn renew(&mut self) {
        let serves_its_file = |n| {
            format!(
                "openssl s_client -connect {SUBNET}.{n}:8080 </dev/null | openssl x509 | cmp - quorate-shop/n{n}/node.pem"
            )
        };
        let desk = self.site.desk();
        let steps = self.site.setup("shop --renew");
        assert!(!desk.run(&serves_its_file(1)).status.success());
        for step in steps {
            assert!(self.site.follow(&step).ends_with("That needs no restart."), "{step}");
        }
        (1..=3).for_each(|n| desk.until(&serves_its_file(n)));
        self.writer.check_none_failed("renewing the certificates");
    }

    fn copy_backups_away(&mut self) {
        // systemd must pass all these characters on unchanged.
        let command = r#"test+'\`%n$X'+=+"\\\`%n\$X"+&&+cp+"$1"+/vault"#;
        assert_eq!(self.site.apply(&format!("shop --backup-then {command}")).len(), 3);
        self.writer.check_none_failed("copying backups away");
    }

    fn rotate_tokens(&mut self) {
        let desk = self.site.desk();
        desk.ok("cp -r quorate-shop old; cp quorate-shop/n1/backup.env old");
        let back_up = || self.site.machine(3).ok("systemctl start quorate-backup");
        for arguments in ["shop --new-tokens", "shop --revoke-old-tokens"] {
            let steps = self.site.setup(arguments);
            assert_eq!(steps.len(), 3);
            // The timer's files may be installed long before the node restarts.
            assert!(self.site.install(3).contains("A restart is due"));
            back_up();
            for step in steps {
                desk.ok("quoratectl members");
                self.site.follow(&step);
            }
            Writer::deploy(&desk);
        }
        back_up();
        let of_prometheus = "quorate-shop/metrics.token";
        for n in 1..=3 {
            assert_eq!(status_with(&desk, of_prometheus, n, "metrics"), "200");
            assert_eq!(status_with(&desk, of_prometheus, n, "v1/kv/order/1"), "401");
            for old in ["old/operator.env", "old/backup.env", "old/application.env"] {
                assert_eq!(status_with(&desk, old, n, "v1/kv/order/1"), "401", "{old}");
            }
            if desk.directory().join("old/metrics.token").exists() {
                assert_eq!(status_with(&desk, "old/metrics.token", n, "metrics"), "401");
            }
        }
        self.writer.check_none_failed("rotating the tokens");
    }

    fn replace_the_primary(&mut self) {
        self.switch_over(2);
        self.writer.check_none_failed("a switchover");
        self.site.crash(2);
        self.site
            .desk()
            .until(r#"quoratectl -o json failover | grep -E '"primary_node": ?"n[13]"'"#);
        self.writer.failures_during("a crash");

        (self.prepare)(self.site.boot(4));
        self.site.apply("shop n4=10.77.2.4 --remove n2");
        Writer::deploy(&self.site.desk());
        self.site.until_well(3);
        self.site.desk().until(r#"quoratectl -o json failover | grep -E '"home_node": ?"n[134]"'"#);
        self.switch_over(4);
        self.writer.check_none_failed("replacing a machine");
    }

    fn lose_all_disks(&mut self) {
        let acknowledged = self.writer.acknowledged();
        let desk = self.site.desk();
        desk.ok("rm vault/*");
        let newest = self.site.machine(4);
        newest.ok("systemctl is-active quorate-backup.timer; systemctl start quorate-backup");
        self.writer.check_none_failed("a backup");

        for n in [1, 3, 4] {
            self.site.crash(n);
        }
        for n in [1, 3, 4] {
            (self.prepare)(self.site.boot(n));
            self.site.install(n);
        }
        for (_, machine) in self.site.machines() {
            machine.until(". /etc/quorate/operator.env; quoratectl status | grep 'init --from'");
        }
        desk.ok("quoratectl init --from vault/*.backup");
        desk.ok("quoratectl members | grep -c ' voter ' | grep 3");
        self.writer.failures_during("the loss of all disks");

        assert_eq!(desk.ok("quoratectl kv get order/1"), "paid");
        let listed = desk.ok("quoratectl kv list load/");
        let restored: BTreeSet<&str> = listed.split_whitespace().collect();
        let lost: Vec<_> =
            acknowledged.iter().filter(|key| !restored.contains(key.as_str())).collect();
        assert!(lost.is_empty(), "{lost:?}");
        self.switch_over(3);
        self.writer.check_none_failed("the restored cluster");
    }

    fn switch_over(&self, n: usize) {
        self.site.desk().until(&format!("quoratectl switchover n{n}"));
        self.until_served_by(n);
    }

    fn until_served_by(&self, n: usize) {
        self.site.desk().until(&format!("curl -fsS --max-time 5 {SUBNET}.{n}:3000"));
    }
}
