//! How `quoratectl setup` turns `options.toml` into the configuration of each machine.

use std::fs;
use std::path::Path;

use tempfile::TempDir;

use super::setup::{append, changed_by, check_refused, config, files, setup_ok};

fn two_and_a_witness(flags: &str) -> TempDir {
    let directory = tempfile::tempdir().expect("a directory");
    let machines = "n1=10.77.2.1 n2=10.77.2.2 n3=10.77.2.3 --witness n3";
    setup_ok(directory.path(), &format!("shop {machines} {flags}"));
    directory
}

fn write_options(at: &Path, text: &str) {
    fs::write(at.join("quorate-shop/options.toml"), text).expect("it is writable");
}

#[test]
fn a_machine_gets_the_shared_options_and_its_own_on_top() {
    let directory = two_and_a_witness("--failover");
    let at = directory.path();
    let options = "\u{feff}priority = 50\r
        [failover]\r
        enabled = true\r
        command = '''\r\ncd /srv\r\nexec serve'''\r
        [health.checks.web]
        url = 'tcp://127.0.0.1:3000'
        critical = true
        primary_only = true
        [machines.n2]
        Data-Dir = '/srv/data'
        election.priority = 200
        [machines.n2.health.checks.disk]
        disk = '/srv'
        free = '10%'";
    write_options(at, options);
    setup_ok(at, "shop n4=10.77.2.4");
    for (machine, priority, command, checks) in [
        ("n1", 50, Some("cd /srv\nexec serve"), 1),
        ("n2", 200, Some("cd /srv\nexec serve"), 2),
        ("n3", 50, None, 0),
        ("n4", 50, Some("cd /srv\nexec serve"), 1),
    ] {
        let config = config(at, machine);
        assert_eq!(config.election.priority, priority, "{machine}");
        assert_eq!(config.failover.command.as_ref().map(|it| it.reveal()), command, "{machine}");
        assert_eq!(config.health.checks.len(), checks, "{machine}");
    }
    assert_eq!(config(at, "n2").node.data_dir.unwrap(), Path::new("/srv/data"));
    assert_eq!(files(at)["options.toml"], options);

    write_options(at, "");
    let changed = ["n1", "n2", "n3", "n4"].map(|machine| format!("{machine}/quorate.toml"));
    assert_eq!(changed_by(at, "shop"), changed);
    assert!(config(at, "n1").failover.command.is_none());
}

#[test]
fn a_doubtful_option_gets_one_warning() {
    let directory = two_and_a_witness("--failover");
    write_options(
        directory.path(),
        "[failover]\ncommand = 'serve'\n[health.checks.web]\nexec = 'true'",
    );
    assert_eq!(
        setup_ok(directory.path(), "shop").matches("Warning: no check is marked").count(),
        1
    );
}

#[test]
fn the_examples_are_valid_options() {
    let directory = two_and_a_witness("--failover");
    for example in [
        include_str!("../../../../examples/deploy/failover-address.toml"),
        include_str!("../../../../examples/deploy/failover-container.toml"),
        include_str!("../../../../examples/deploy/failover-nginx.toml"),
    ] {
        write_options(directory.path(), example);
        setup_ok(directory.path(), "shop");
        assert!(config(directory.path(), "n1").failover.stop.is_some());
        assert!(config(directory.path(), "n3").failover.stop.is_none());
    }
}

#[test]
fn a_wrong_option_is_refused_before_any_file_changes() {
    let directory = two_and_a_witness("--embedded shop.service");
    let at = directory.path();
    for (options, fault) in [
        ("[cluster]\nreplace_afte = '1m'", "cluster.replace_after"),
        ("[cluster]\nreplace_after = '1s'", "the options of n1"),
        ("[machines.n2.cluster]\nmax_voters = 2", "the options of n2"),
        ("[machines.n2.health.checks.web]\nurll = 'x'", "urll"),
        ("[machines.n9.election]\npriority = 1", "no such machine"),
        ("[[machines]]\nname = 'n1'", "[machines.n1.failover]"),
        ("[n1.election]\npriority = 1", "n1.election"),
        ("\n[failover]\ncommand = secret", "options.toml: line 3"),
        ("[failover]\nenabled = true\ncommand = 'serve'", "only quorated"),
        ("[api]\ntoken = 'a-token-of-my-own'", "follows from cluster.toml"),
        ("CLUSTER_SEED_NODES = '10.77.2.9'", "follows from cluster.toml"),
        ("[cluster]\njoin = false", "can't be changed"),
    ] {
        write_options(at, options);
        check_refused(at, "shop --renew", fault);
    }
    fs::remove_file(at.join("quorate-shop/options.toml")).unwrap();
    check_refused(at, "shop", "options.toml is missing");
}

#[test]
fn an_edit_of_a_generated_file_is_kept_beside_it() {
    let directory = two_and_a_witness("--failover");
    let at = directory.path();
    let original = files(at);
    for (line, copy) in [("role = 'primary'", "edited"), ("role = 'standby'", "edited.again")] {
        append(at, "n1/quorate.toml", line);
        let printed = setup_ok(at, "shop");
        assert!(printed.contains("options.toml"), "{printed}");
        let files = files(at);
        assert_eq!(files["n1/quorate.toml"], original["n1/quorate.toml"]);
        assert!(files[&format!("n1/quorate.toml.{copy}")].contains(line));
    }
}

#[test]
fn only_the_witness_of_embedded_nodes_gets_the_unit_of_quorated() {
    let directory = two_and_a_witness("--embedded shop.service");
    setup_ok(directory.path(), "shop n4=10.77.2.4");
    let files = files(directory.path());
    let units: Vec<_> = files.keys().filter(|file| file.ends_with("quorated.service")).collect();
    assert_eq!(units, ["n3/quorated.service"]);
    assert!(files["n4/install.sh"].contains("unit='shop.service'"));
}
