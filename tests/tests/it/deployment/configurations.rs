//! The files in `examples/configurations`: each runs as it is, and does what its comment says when nodes die.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_tests::{Client, Cluster, ClusterOptions, PATIENCE, now, run_to_end, say, wait_until};
use serde_json::{Value, json};

use crate::common::{prepared, terminate};

fn read(path: &str) -> String {
    let file = format!("{}/../{path}", env!("CARGO_MANIFEST_DIR"));
    std::fs::read_to_string(file).unwrap_or_else(|error| panic!("{path}: {error}"))
}

/// The file in the manual, with the configuration `name` in place of its first line.
fn file(name: &str) -> String {
    let page = read("docs/operations/topologies.md");
    let (_, block) = page.split_once("```toml\nHA_PRESET = \"full_ha\"\n").expect("the file");
    let (own_lines, _) = block.split_once("```").expect("its end");
    read(&format!("examples/configurations/{name}.toml")) + own_lines
}

/// The file as it is, with its own timing.
fn options(name: &str, nodes: usize) -> ClusterOptions {
    ClusterOptions { file: Some(file(name)), preset: None, ..ClusterOptions::of(nodes) }
}

fn start(name: &str, nodes: usize) -> Cluster {
    Cluster::start(options(name, nodes)).expect("processes start")
}

fn wait<T>(cluster: &Cluster, what: &str, condition: impl FnMut() -> Option<T>) -> T {
    let met = wait_until(PATIENCE * 2, condition);
    met.unwrap_or_else(|| panic!("{what} within {:?}\n{}", PATIENCE * 2, cluster.logs()))
}

fn get(client: &Client, path: &str) -> Option<Value> {
    client.call("GET", path, None).filter(|(status, _)| *status == 200).map(|(_, body)| body)
}

/// Waits until a running node is primary and `ready` others can take over.
fn wait_primary(cluster: &Cluster, ready: usize) -> usize {
    wait(cluster, "a primary", || {
        let is_primary = |node: &usize| cluster.client(*node).probe("/primary");
        let primary = cluster.running().into_iter().find(is_primary)?;
        let status = get(&cluster.client(primary), "/v1/failover")?;
        (status["secondary_nodes"].as_array()?.len() >= ready).then_some(primary)
    })
}

fn wait_voters(cluster: &Cluster, voters: u64) {
    for node in cluster.running() {
        let client = cluster.client(node);
        wait(cluster, &format!("{voters} voters"), || {
            let info = get(&client, "/v1/cluster")?;
            let is_whole = info["quorum"]["voters"] == voters && info["is_healthy"] == true;
            (is_whole && info["guards"] == json!([])).then_some(())
        });
    }
}

/// Kills the nodes, and returns the next primary after it has written. A client sees all earlier writes.
fn replace_primary(cluster: &mut Cluster, name: &str, killed: &[usize]) -> usize {
    let client = cluster.client(killed[0]);
    client.put_with_retry("before", "the crash");
    let since = now();
    for node in killed.iter() {
        cluster.kill(*node);
    }
    let left = cluster.running()[0];
    cluster.client(left).put_with_retry("during", "the failover");
    let written = now() - since;
    let next = wait_primary(cluster, 0);
    let took = now() - since;
    assert!(!killed.contains(&next));
    let client = cluster.client(next);
    assert_eq!(client.get_with_retry("before").expect("no write is lost").value, "the crash");
    client.put_with_retry("after", "the crash");
    let killed = killed.len();
    say(&format!(
        "{name}: {killed} killed, a write after {written:.1?}, a primary after {took:.1?}"
    ));
    next
}

#[test]
fn active_passive_replaces_a_dead_primary() {
    let mut cluster = start("active-passive", 2);
    let witness = cluster.add_node().expect("a free port");
    cluster.start_node_with(witness, &["--witness".to_owned()]).expect("it starts");
    wait_voters(&cluster, 3);
    let primary = wait_primary(&cluster, 1);
    let next = replace_primary(&mut cluster, "active-passive", &[primary]);
    assert_ne!(next, witness, "a witness has no data");
    cluster.start_node(primary).expect("it starts again");
    wait_primary(&cluster, 1);
    let primaries = [0, 1].iter().filter(|node| cluster.client(**node).probe("/primary")).count();
    assert!(primaries < 2, "{}", cluster.logs());
}

fn add(client: &Client) -> Option<u16> {
    let body = json!({ "add": 1, "consistency": "eventual" });
    client.call("POST", "/v1/merged/counter/visits", Some(&body)).map(|(status, _)| status)
}

fn visits(client: &Client) -> Option<u64> {
    get(client, "/v1/merged/counter/visits")?["count"].as_u64()
}

/// Waits until each node has connected to all others for merged data.
fn wait_masters(cluster: &Cluster) {
    for node in cluster.running() {
        let client = cluster.client(node);
        wait(cluster, "connected masters", || {
            let status = get(&client, "/v1/merged")?;
            let masters = status["masters"].as_array()?;
            let reached = masters.iter().filter(|master| master["reachable"] == true).count();
            (reached + 1 >= cluster.running().len()).then_some(())
        });
    }
}

fn wait_visits(cluster: &Cluster, count: u64) {
    for node in cluster.running() {
        let client = cluster.client(node);
        wait(cluster, "equal data", || (visits(&client)? == count).then_some(()));
    }
}

#[test]
fn active_active_takes_writes_on_each_node_left() {
    let mut cluster = start("active-active", 3);
    wait_masters(&cluster);
    assert_eq!(add(&cluster.client(0)), Some(200));
    wait_visits(&cluster, 1);
    cluster.kill(0);
    for node in [1, 2] {
        assert_eq!(add(&cluster.client(node)), Some(200), "no write waits for the dead node");
        assert!(!cluster.client(node).probe("/primary"), "no node is the primary");
    }
    wait_visits(&cluster, 3);
    cluster.kill(1);
    assert_eq!(add(&cluster.client(2)), Some(200), "the last node goes on alone");
    cluster.start_node(0).expect("it starts again");
    cluster.start_node(1).expect("it starts again");
    wait_visits(&cluster, 4);
}

#[test]
fn disaster_recovery_loses_no_write_when_all_nodes_die() {
    let mut cluster = start("disaster-recovery", 3);
    let primary = wait_primary(&cluster, 2);
    let next = replace_primary(&mut cluster, "disaster recovery", &[primary]);
    cluster.client(next).put_with_retry("last", "write");
    for node in 0..3 {
        cluster.kill(node);
    }
    for node in 0..3 {
        cluster.start_node(node).expect("it starts again");
    }
    let client = cluster.client(wait_primary(&cluster, 2));
    for key in ["before", "after", "last"] {
        assert!(client.get_with_retry(key).is_some(), "`{key}` is lost\n{}", cluster.logs());
    }
}

#[test]
fn simple_failover_moves_the_role_only_from_a_node_that_stops() {
    let mut cluster = start("simple_failover", 2);
    wait_voters(&cluster, 2);
    let primary = wait_primary(&cluster, 1);
    let advice = "with two data nodes, automatic failover needs a witness";
    let info = get(&cluster.client(primary), "/v1/cluster").expect("it answers");
    assert!(info["advice"].to_string().contains(advice), "{info}");
    wait(&cluster, "advice in the log", || cluster.log(primary).contains(advice).then_some(()));
    terminate(&mut cluster, primary);
    cluster.kill(primary);
    let other = wait_primary(&cluster, 0);
    cluster.client(other).put_with_retry("before", "the crash");
    cluster.start_node(primary).expect("it starts again");
    wait_voters(&cluster, 2);

    cluster.kill(other);
    let left = cluster.client(primary).within(Duration::from_millis(500));
    wait(&cluster, "refused writes", || left.put("during", "the crash").code().map(drop));
    assert!(!left.probe("/primary"), "the other node may be alive\n{}", cluster.logs());
    cluster.start_node(other).expect("it starts again");
    wait_primary(&cluster, 1);
    assert!(cluster.client(primary).get_with_retry("before").is_some(), "{}", cluster.logs());
}

#[test]
fn full_ha_survives_one_of_three_nodes() {
    let mut cluster = start("full_ha", 3);
    let primary = wait_primary(&cluster, 2);
    replace_primary(&mut cluster, "full_ha", &[primary]);
}

#[test]
fn distributed_survives_two_of_five_nodes() {
    let mut cluster = start("distributed", 5);
    wait_voters(&cluster, 5);
    let primary = wait_primary(&cluster, 4);
    replace_primary(&mut cluster, "distributed", &[primary, (primary + 1) % 5]);
}

#[test]
fn two_regions_take_writes_while_they_are_cut_apart() {
    let mut cluster = prepared(ClusterOptions { network: Some(3), ..options("two-regions", 2) });
    // By name, although the nodes advertise addresses.
    let seeds = [1, 0].map(|it| cluster.cluster_address(it).replace("127.0.0.1", "localhost"));
    for (node, seed) in seeds.into_iter().enumerate() {
        cluster.start_node_with(node, &["--seeds".to_owned(), seed]).expect("it starts");
    }
    wait_voters(&cluster, 2);
    wait_masters(&cluster);
    cluster.network().split(&[&["n1"], &["n2"]]);
    for node in [0, 1] {
        assert_eq!(add(&cluster.client(node)), Some(200), "a region waits for the other one");
        assert_eq!(visits(&cluster.client(node)), Some(1));
    }
    cluster.network().heal();
    wait_visits(&cluster, 2);
    cluster.kill(0);
    assert_eq!(add(&cluster.client(1)), Some(200), "the region left goes on");
    assert!(!cluster.logs().contains("another list of seeds"), "{}", cluster.logs());
}

#[test]
fn a_node_without_seeds_warns_that_it_is_alone() {
    let file = Some("enable = \"state\"\n".to_owned());
    let options = ClusterOptions { nodes: 1, file, ..ClusterOptions::default() };
    let cluster = Cluster::start(options).expect("it starts");
    cluster.client(0).put_with_retry("k", "v");
    assert!(cluster.log(0).contains("created a cluster alone"), "{}", cluster.logs());
}

/// The effective settings: each option with its value.
fn settings(arguments: &[&str], environment: &[(&str, &str)]) -> BTreeMap<String, String> {
    let arguments = [arguments, &["--check-config"]].concat();
    let output = run_to_end(&arguments, environment).expect("quorated runs");
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{error}");
    let output = String::from_utf8(output.stdout).expect("text");
    let words = |line: &str| line.split_whitespace().map(str::to_owned).collect::<Vec<_>>();
    // The last word is the origin.
    let option = |words: Vec<String>| (words[0].clone(), words[1..words.len() - 1].join(" "));
    output.lines().map(|line| option(words(line))).collect()
}

#[test]
fn each_file_also_works_as_environment_variables() {
    let directory = tempfile::tempdir().expect("a directory");
    let path = directory.path().join("quorate.toml");
    for name in [
        "active-passive",
        "active-active",
        "disaster-recovery",
        "simple_failover",
        "full_ha",
        "distributed",
        "two-regions",
    ] {
        let text = file(name);
        std::fs::write(&path, &text).expect("a file");
        let lines = text.lines().filter_map(|line| line.split('#').next()?.split_once('='));
        let variables: Vec<_> = lines.map(|(key, value)| (key.trim(), value.trim())).collect();
        let from_file = settings(&["--config", &path.display().to_string()], &[]);
        assert_eq!(from_file, settings(&[], &variables), "{name}");
        assert_eq!(from_file["cluster.seeds"].matches(":7946").count(), 3, "{name}");
        assert_eq!(from_file["state.enabled"], "true", "{name}");
    }
}

#[test]
fn a_missing_line_is_named() {
    let directory = tempfile::tempdir().expect("a directory");
    let path = directory.path().join("quorate.toml");
    let whole = file("active-passive");
    let without = |name: &str| {
        let lines = whole.lines().filter(|line| !line.starts_with(name));
        lines.map(|line| format!("{line}\n")).collect::<String>()
    };
    let run = |text: &str, check: &[&str]| {
        std::fs::write(&path, text).expect("a file");
        let path = path.display().to_string();
        let arguments = [&["--config", &path, "--api-bind", "127.0.0.1:0"], check].concat();
        let output = run_to_end(&arguments, &[]).expect("quorated runs");
        (output.status.success(), String::from_utf8(output.stderr).expect("text"))
    };
    for (name, is_valid, check) in [
        ("CLUSTER_INSECURE", false, &["--check-config"][..]),
        ("CLUSTER_ADDRESS", false, &["--check-config"]),
        ("QUORATE__CLUSTER__NAME", false, &["--check-config"]),
        ("CLUSTER_SEED_NODES", false, &["--check-config"]),
        ("CLUSTER_DATA_DIR", false, &[]),
    ] {
        let (succeeded, error) = run(&without(name), check);
        assert!(succeeded == is_valid && error.contains(name), "{name}: {error}");
    }
    let tls = ["TLS_CA", "TLS_CERT", "TLS_KEY", "KEYRING_FILE"];
    let tls = tls.map(|name| format!("CLUSTER_{name} = \"{name}\"\n")).concat();
    let (succeeded, error) = run(&(without("CLUSTER_INSECURE") + &tls), &["--check-config"]);
    assert!(succeeded, "{error}");
}

#[test]
fn check_config_refuses_what_a_start_refuses() {
    let directory = tempfile::tempdir().expect("a directory");
    let data = directory.path().join("data").display().to_string();
    for (flags, cause) in [
        (&["--data-dir", &data][..], "nothing is enabled"),
        (&["--enable", "state"], "data"),
        (&["--ephemeral"], "needs seeds or peer discovery"),
        (&["--ephemeral", "--store-for", "peers"], "needs a store"),
        (&["--ephemeral", "--store-for", "peers", "--store-url", "ftp://x"], "must begin with"),
    ] {
        for check in [&["--check-config"][..], &[]] {
            let arguments = [flags, &["--api-bind", "127.0.0.1:0"], check].concat();
            let output = run_to_end(&arguments, &[]).expect("quorated runs");
            let log = String::from_utf8_lossy(&output.stderr);
            let error = log.lines().last().unwrap_or_default();
            assert!(
                output.status.code() == Some(64) && error.contains(cause),
                "{arguments:?}: {log}"
            );
        }
    }
}
