//! The files that `quoratectl setup` writes. `external/setup` installs them.

use std::collections::BTreeMap;
use std::fs;
use std::net::Ipv6Addr;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;

use quorate::Config;
use quorate_tests::binary;
use regex::Regex;

const THREE: &str = "shop n1=10.77.2.1 n2=10.77.2.2 n3=10.77.2.3";

/// The exit code and all output. A `+` in `arguments` stands for a space.
pub(super) fn setup(at: &Path, arguments: &str) -> (i32, String) {
    let mut command = Command::new(binary().with_file_name("quoratectl"));
    command.arg("setup").args(arguments.split(' ').map(|word| word.replace('+', " ")));
    let output = command.current_dir(at).output().expect("quoratectl is built");
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!(!has_secret(&text), "{text}");
    (output.status.code().expect("it was not killed"), text)
}

#[track_caller]
pub(crate) fn setup_ok(at: &Path, arguments: &str) -> String {
    let (code, text) = setup(at, arguments);
    assert_eq!(code, 0, "{text}");
    text
}

fn has_secret(text: &str) -> bool {
    Regex::new("PRIVATE KEY|[0-9a-f]{32}").expect("a pattern").is_match(text)
}

/// The text of each file below `quorate-shop`, by its relative path.
pub(super) fn files(at: &Path) -> BTreeMap<String, String> {
    let root = at.join("quorate-shop");
    let mut found = BTreeMap::new();
    let mut pending = vec![root.clone()];
    while let Some(path) = pending.pop() {
        if let Ok(entries) = fs::read_dir(&path) {
            pending.extend(entries.map(|entry| entry.expect("it is readable").path()));
        } else if let Ok(text) = fs::read_to_string(&path) {
            found.insert(path.strip_prefix(&root).expect("below").display().to_string(), text);
        }
    }
    found
}

/// The files of `before` that `arguments` change, except for the list of steps.
pub(super) fn changed_by(at: &Path, arguments: &str) -> Vec<String> {
    let mut before = files(at);
    before.remove("steps.txt");
    setup_ok(at, arguments);
    let after = files(at);
    before
        .into_iter()
        .filter(|(name, text)| after.get(name) != Some(text))
        .map(|(name, _)| name)
        .collect()
}

pub(super) fn config(at: &Path, machine: &str) -> Config {
    let builder = Config::builder().file(&files(at)[&format!("{machine}/quorate.toml")]);
    let config = builder.build().expect("valid options");
    assert_eq!(config.notes(), [""; 0]);
    config
}

/// Appends a line to a file below `quorate-shop`.
pub(super) fn append(at: &Path, file: &str, line: &str) {
    let text = format!("{}{line}\n", files(at)[file]);
    fs::write(at.join("quorate-shop").join(file), text).expect("it is writable");
}

/// Checks that a command names `fault`, and changes nothing.
#[track_caller]
pub(super) fn check_refused(at: &Path, arguments: &str, fault: &str) {
    let before = files(at);
    let (code, text) = setup(at, arguments);
    assert!(code != 0 && text.contains(fault), "{arguments}: {text}");
    assert!(files(at) == before, "{arguments}");
}

#[test]
fn only_the_owner_can_read_a_secret_and_each_file_has_only_its_token() {
    let directory = tempfile::tempdir().unwrap();
    let at = directory.path();
    setup_ok(at, &format!("{THREE} --failover"));
    let files = files(at);
    for (name, text) in &files {
        let mode = at.join("quorate-shop").join(name).metadata().unwrap().permissions().mode();
        assert!(!has_secret(text) || mode & 0o077 == 0, "{name}");
    }
    let holders = |secret: &str| {
        let holders = files.iter().filter(|(name, text)| {
            text.contains(secret) && !name.starts_with("n2") && !name.starts_with("n3")
        });
        holders.map(|(name, _)| name.as_str()).collect::<Vec<_>>().join(" ")
    };
    let Config { api, cluster, .. } = config(at, "n1");
    let operators = "cluster.toml n1/operator.env n1/quorate.toml operator.env";
    assert_eq!(holders(api.token.unwrap().reveal()), operators);
    let readers = "cluster.toml n1/backup.env n1/quorate.toml";
    assert_eq!(holders(api.read_token.unwrap().reveal()), readers);
    let applications = "application.env cluster.toml n1/quorate.toml";
    assert_eq!(holders(cluster.client_token.unwrap().reveal()), applications);
    let scrapers = "cluster.toml metrics.token n1/quorate.toml";
    assert_eq!(holders(api.metrics_token.unwrap().reveal()), scrapers);
    assert_eq!(holders(&files["ca.key"]), "ca.key");
    assert_ne!(files["n1/node.key"], files["n2/node.key"]);
}

#[test]
fn a_repeated_command_changes_only_what_it_must() {
    let directory = tempfile::tempdir().unwrap();
    let at = directory.path();
    setup_ok(at, &format!("{THREE} --failover --service-port 5000"));
    assert_eq!(changed_by(at, &format!("{THREE} --failover")), [""; 0]);
    assert_eq!(changed_by(at, "shop --renew"), ["n1/node.pem", "n2/node.pem", "n3/node.pem"]);
    let changed = changed_by(at, "shop n4=10.77.2.4");
    let lists = "application.env cluster.toml haproxy.cfg n1/install.sh n1/quorate.toml";
    assert!(changed.join(" ").starts_with(&format!("{lists} n2/install.sh ")), "{changed:?}");
    let steps = setup_ok(at, &format!("{THREE} n4=10.77.2.4 n5=10.77.2.5"));
    assert!(steps.contains("n1/install.sh") && !steps.contains("NEW"), "{steps}");
    assert!(files(at)["haproxy.cfg"].contains("server n5 10.77.2.5:5000 "));
    for machine in ["n1", "n4", "n5"] {
        let Config { cluster, failover, .. } = config(at, machine);
        assert!(cluster.join && cluster.seeds.len() == 5 && failover.enabled, "{machine}");
    }

    let moved = files(at)["cluster.toml"].replace("10.77.2.3", "10.77.2.9");
    fs::write(at.join("quorate-shop/cluster.toml"), moved).unwrap();
    let changed = changed_by(at, "shop");
    assert_eq!(
        changed.iter().filter(|it| it.contains("/node.")).collect::<Vec<_>>(),
        ["n3/node.pem"]
    );
}

#[test]
fn machines_come_and_go_and_the_comments_in_the_record_stay() {
    let directory = tempfile::tempdir().unwrap();
    let at = directory.path();
    assert!(setup_ok(at, "shop n1=10.77.2.1").contains("quoratectl init"));
    append(at, "cluster.toml", "# rack 7");
    let commented = files(at)["cluster.toml"].replace("name = \"n1\"", "name = \"n1\" # the first");
    fs::write(at.join("quorate-shop/cluster.toml"), commented).unwrap();
    setup_ok(at, &format!("{THREE} --failover"));
    append(at, "options.toml", "[machines.n2.election]\npriority = 9");
    let key = files(at)["n2/node.key"].clone();

    let printed = setup_ok(at, "shop n4=10.77.2.4 --remove n2");
    let steps = ["n4/install.sh\n", "quoratectl remove n2", "n1/install.sh --restart"];
    let places = steps.map(|step| printed.find(step).expect(step));
    assert!(places.is_sorted() && !printed.contains("init"), "{printed}");
    assert_eq!(changed_by(at, "shop n4=10.77.2.4 --remove n2"), [""; 0]);
    assert_eq!(changed_by(at, "shop"), [""; 0]);
    let Config { cluster, failover, .. } = config(at, "n1");
    assert_eq!(cluster.seeds, [1, 3, 4].map(|n| format!("10.77.2.{n}:7946")));
    assert!(failover.enabled);
    let files = files(at);
    assert!(
        files["cluster.toml"].contains("# the first") && files["cluster.toml"].contains("# rack 7")
    );
    assert!(files[".removed/n2/node.key"] == key && !files.contains_key("n2/install.sh"));
    assert!(!files["haproxy.cfg"].contains("n2") && !files["application.env"].contains(".2.2"));

    check_refused(at, "shop --remove n7", "no machine n7");
    check_refused(at, "shop --remove n1,n3,n4", "needs a machine with data");
    check_refused(at, "shop --remove n1 n1=10.77.2.9", "change its address");
}

#[test]
fn an_edit_of_the_record_has_the_same_steps_which_a_second_run_does_not_lose() {
    let directory = tempfile::tempdir().unwrap();
    let at = directory.path();
    setup_ok(at, THREE);
    Command::new("cp")
        .args(["-r", "n1", "n1.copy"])
        .current_dir(at.join("quorate-shop"))
        .status()
        .unwrap();
    let edited = files(at)["cluster.toml"].replace("n3", "n4").replace(".2.3", ".2.4");
    fs::write(at.join("quorate-shop/cluster.toml"), edited).unwrap();
    let printed = setup_ok(at, "shop");
    assert!(
        printed.contains("n4/install.sh\n  quoratectl remove n3\n") && !printed.contains("n1.copy"),
        "{printed}"
    );
    assert!(setup_ok(at, "shop").contains("steps.txt"));
    assert!(setup_ok(at, "shop n3=10.77.2.3").contains("quoratectl add n3"));
    assert!(files(at)["steps.txt"].contains("quoratectl remove n3"));
}

#[test]
fn a_machine_with_data_must_stay_as_the_seed_of_new_ones() {
    let directory = tempfile::tempdir().unwrap();
    let at = directory.path();
    setup_ok(at, "shop n1=10.77.2.1 n2=10.77.2.2 --witness n2");
    check_refused(at, "shop n3=10.77.2.3 --remove n1", "Add and install the new machines first");
    let renamed = files(at)["cluster.toml"].replace("n1", "n3");
    fs::write(at.join("quorate-shop/cluster.toml"), renamed).unwrap();
    check_refused(at, "shop", "no machine with data would stay");
}

#[test]
fn a_bad_command_names_its_fault_and_writes_nothing() {
    let directory = tempfile::tempdir().unwrap();
    let at = directory.path();
    let long_zones = format!("THREE --zone n1=a,n2=b,n3={}", "z".repeat(999));
    let many: String = (4..40).map(|n| format!(" n{n}=10.77.2.{n}")).collect();
    for (arguments, fault) in [
        ("n1=10.77.2.1 n2=10.77.2.2", "name comes first"),
        ("../shop n1=10.77.2.1 n2=10.77.2.2", "begins with a letter"),
        ("shop --renew", "contains quorate-shop"),
        ("THREE --embedded a;b", "shop.service"),
        ("THREE --embedded quorated.service", "your own service"),
        ("THREE ..=10.77.2.4", "begins with a letter"),
        ("THREE a'b=10.77.2.4", "A-Z"),
        ("THREE CA.pem=10.77.2.4", "generated file"),
        ("THREE N1=10.77.2.4", "same name"),
        ("THREE n4=10.77.2.3", "same address"),
        ("THREE 10.77.2.4", "NAME=ADDRESS"),
        ("THREE n4=10.77.2.256", "IP address"),
        ("THREE n4=10.77.2.4:7946", "without a port"),
        ("THREE n4=$(id).test", "host name"),
        ("THREE n4=0.0.0.0", "reach this one"),
        ("THREE n4=localhost", "127.0.0.2"),
        ("THREE n4=127.0.0.1", "loopback"),
        ("THREE n4=fd00::4", "IPv6"),
        ("THREE --backup-then rclone+copy", "\"$1\""),
        ("THREE --new-tokens --revoke-old-tokens", "cannot be used with"),
        ("THREE --witness n9", "n9=ADDRESS"),
        ("THREE --zone n1=a", "both have a zone"),
        ("THREE --zone n1=a,n2=b,n3=c,n3=d", "two zones"),
        ("shop a=fe80::1 b=fe80::2", "link-local"),
        ("THREE --failover --service-port 8080", "your service another"),
        ("THREE --service-port 80", "--failover"),
        (&long_zones, "cluster.zone"),
        (&format!("THREE{many}"), "32"),
    ] {
        let (code, text) = setup(at, &arguments.replace("THREE", THREE));
        assert!(code == 64 && text.contains(fault), "{arguments}: {text}");
        assert_eq!(fs::read_dir(at).unwrap().count(), 0, "{arguments}");
    }
}

#[test]
fn a_command_that_contradicts_the_directory_changes_nothing() {
    let directory = tempfile::tempdir().unwrap();
    let at = directory.path();
    let path = |file| at.join("quorate-shop").join(file);
    let refused = |arguments, fault| check_refused(at, arguments, fault);
    setup_ok(at, THREE);
    refused("shop n1=10.77.2.9", "another address");
    refused("shop n1=10.77.2.1 --zone n1=a", "another zone");
    refused("shop n1=10.77.2.1 --witness n1", "another kind");
    assert!(setup(&path(""), "shop n4=10.77.2.4 n5=10.77.2.5").1.contains("directory above"));

    fs::copy(path("n1/node.key"), path("ca.key")).unwrap();
    refused("shop --renew", "not the pair");
    fs::remove_file(path("ca.key")).unwrap();
    refused("shop n4=10.77.2.4", "ca.key is missing");
    setup_ok(at, THREE);

    let record = &files(at)["cluster.toml"];
    fs::write(path("cluster.toml"), record.replace("read_token = \"", "read_token = ")).unwrap();
    refused("shop", "cluster.toml: line 5");
    fs::remove_file(path("cluster.toml")).unwrap();
    refused(THREE, "has no cluster.toml");
}

#[test]
fn zones_paths_and_addresses_stay_text() {
    let directory = tempfile::tempdir().unwrap();
    let at = &directory.path().join("it's $(here)");
    fs::create_dir(at).unwrap();
    setup_ok(at, r#"shop a=[fd00::1] b=FD00::2 --zone a=rack+"7"\ --zone b=#2"#);
    let options = config(at, "a");
    assert_eq!(options.cluster.seeds, ["[fd00::1]:7946", "[fd00::2]:7946"]);
    let zone = options.options().find(|option| option.name == "cluster.zone").unwrap();
    assert!(zone.value.contains(r#"rack "7"\"#), "{zone:?}");
    let script = ". quorate-shop/operator.env; cmp \"$QUORATE_CA\" quorate-shop/a/ca.pem";
    assert!(Command::new("sh").args(["-ec", script]).current_dir(at).status().unwrap().success());
}

#[test]
fn a_host_name_is_advertised_and_never_looked_up() {
    let directory = tempfile::tempdir().unwrap();
    setup_ok(directory.path(), "shop a=A.invalid b=b.invalid");
    let Config { cluster, api, .. } = config(directory.path(), "a");
    assert_eq!([cluster.address, api.address], [Ipv6Addr::UNSPECIFIED; 2]);
    assert_eq!(cluster.advertise.as_deref(), Some("a.invalid:7946"));
    assert_eq!(api.advertise.as_deref(), Some("a.invalid:8080"));
}

#[test]
fn the_haproxy_file_has_the_tested_settings_of_the_example() {
    let directory = tempfile::tempdir().unwrap();
    setup_ok(directory.path(), "shop n1=10.77.2.1 n2=10.77.2.2 --failover");
    let generated = files(directory.path())["haproxy.cfg"].replace("quorate:wait", "wait");
    let example = include_str!("../../../../examples/deploy/haproxy.cfg");
    let example = example.replace("10.0.0", "10.77.2").replace("425 503", "425");
    for line in example.lines().filter(|line| !line.trim().starts_with('#')) {
        assert!(generated.lines().any(|it| it == line), "{line}");
    }
}

#[test]
fn haproxy_has_time_for_two_round_trips_but_notices_a_planned_move_in_time() {
    let directory = tempfile::tempdir().unwrap();
    let at = directory.path();
    setup_ok(at, &format!("{THREE} --failover"));
    let setting = Regex::new(r" inter (\d+)ms").unwrap();
    for (options, interval) in [
        ("", 310..500),
        ("[failover]\ncommand = 'serve'", 310..500),
        ("[election]\ntiming = 'wan'", 1_000..1_001),
    ] {
        append(at, "options.toml", options);
        setup_ok(at, "shop");
        let file = &files(at)["haproxy.cfg"];
        let found = setting.captures(file).unwrap();
        assert!(interval.contains(&found[1].parse::<u32>().unwrap()), "{options}: {}", &found[0]);
    }
}

#[test]
fn machines_with_different_leases_are_refused() {
    let directory = tempfile::tempdir().unwrap();
    let at = directory.path();
    setup_ok(at, THREE);
    append(at, "options.toml", "[machines.n3.election]\nlease = '77ms'");
    check_refused(at, "shop", "different leases");
}

#[test]
fn the_command_for_backups_is_asked_for_until_it_is_set() {
    let directory = tempfile::tempdir().unwrap();
    let at = directory.path();
    for arguments in [THREE, "shop"] {
        assert!(setup_ok(at, arguments).contains("--backup-then"));
    }
    let printed = setup_ok(at, r#"shop --backup-then scp+"$1"+vault:"#);
    assert!(printed.contains("n3/install.sh\n") && !printed.contains("--backup-then"), "{printed}");
    assert_eq!(changed_by(at, "shop"), [""; 0]);
    assert!(files(at)["n3/backup.env"].contains("vault:"));
}
