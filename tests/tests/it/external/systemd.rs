//! The unit of `quoratectl setup` in a real systemd.

use std::path::Path;

use super::container::Container;
use super::machines::Machines;

#[test]
fn systemd_starts_watches_and_stops_a_node() {
    let files = Path::new(env!("CARGO_MANIFEST_DIR")).join("../crates/quorate-ctl/src/setup/files");
    let Some(machines) = Machines::new("10.77.1") else { return };
    let Some(machine) = Container::start(&machines.network(1), &files, &[]) else { return };
    let property = |name: &str| machine.ok(&format!("systemctl show --value -p {name} quorated"));
    let configure = |more: &str| {
        let options = "node.data_dir = '/var/lib/quorate/data'\nstate.enabled = true";
        machine.ok(&format!("echo \"{options}\n{more}\" >/etc/quorate/quorate.toml"));
    };
    // The test does not wait for the watchdog as long as an operator.
    machine.ok("useradd --system quorate; mkdir -p /etc/quorate /etc/systemd/system
        sed s/WatchdogSec=30/WatchdogSec=10/ /mnt/quorated.service >/etc/systemd/system/quorated.service");
    configure("");

    // The start ends when the node is ready.
    machine.ok("systemctl start quorated; quoratectl probe readyz");
    assert_eq!(property("StatusText"), "ready");

    machine.ok(&format!("kill -STOP {}", property("MainPID")));
    machine.until("systemctl show -p NRestarts quorated | grep =1; systemctl is-active quorated");

    configure("nonsense = 1");
    machine.fails("systemctl restart quorated");
    assert_eq!(property("ActiveState"), "failed", "a wrong option needs a person");
    assert_eq!(property("ExecMainStatus"), "64");
    machine.until("journalctl --unit=quorated | grep nonsense");

    configure("");
    machine.ok("systemctl start quorated; systemctl stop quorated");
    assert_eq!(property("Result"), "success", "{}", machine.log());
    assert_eq!(property("ExecMainStatus"), "0");
}
