//! Clusters of real processes: failover, configuration errors, wrong clusters, damaged data.

use std::fs;
use std::io::{ErrorKind, Write as _};
use std::net::{TcpListener, TcpStream, UdpSocket};
use std::os::unix::net::UnixDatagram;
use std::time::Duration;

use quorate_tests::{
    Client, Cluster, ClusterOptions, DatagramFaults, Load, Outcome, PATIENCE, free_port, now,
    run_to_end, wait_until, with_stable_leader,
};
use quorate_tokio::Resolver;

use crate::common::{exit_of, finish, member, prepared, ready_cluster, single_node, three_nodes};

/// Runs a node until it exits because of wrong flags. Returns its exit code and error output.
fn refused(flags: &[&str], environment: &[(&str, &str)]) -> (i32, String) {
    let output = run_to_end(flags, environment).expect("quorated exits");
    let code = output.status.code().expect("it was not killed");
    (code, String::from_utf8_lossy(&output.stderr).into_owned())
}

/// Checks that a node exits with `code`, and that its error output contains `text`.
#[track_caller]
fn assert_refused(flags: &[&str], environment: &[(&str, &str)], code: i32, text: &str) {
    let (found, message) = refused(flags, environment);
    assert!(found == code && message.contains(text), "exit code {found}: {message}");
}

#[test]
fn no_write_is_lost_when_the_leader_is_killed_and_restarted() {
    let (mut cluster, leader) = three_nodes(&[]);
    let clients: Vec<Client> =
        (0..3).map(|node| cluster.client(node).within(Duration::from_secs(2))).collect();
    let load = Load::start(&clients, 4, 7);
    wait_until(PATIENCE, || (load.ok() > 100).then_some(())).expect("the load gets going");
    cluster.kill(leader);
    let killed = now();
    wait_until(PATIENCE, || load.first_write_after(killed))
        .unwrap_or_else(|| panic!("no write after the kill\n{}", cluster.logs()));
    cluster.start_node(leader).expect("the node restarts");
    let next = cluster.ready();
    finish(load, &cluster.client(next));
}

/// The value for `key` in a batch of rolled-back writes.
fn value_of(tail: &serde_json::Value, key: &str) -> Option<String> {
    let write = tail["writes"].as_array()?.iter().find(|write| write["key"] == key)?;
    Some(write["value"].as_str()?.to_owned())
}

/// **R11**, with real disks: a node stores each write that it acknowledged, or reports it as rolled back.
#[test]
fn a_returning_leader_reports_its_rolled_back_writes() {
    let options = ClusterOptions { network: Some(1), ..ClusterOptions::default() };
    let mut cluster = Cluster::start(options).expect("processes start");
    let body = serde_json::json!({ "value": "kept", "consistency": "eventual" });
    let mut tries = 0;
    // An isolated leader accepts `eventual` writes until it steps down. On a busy machine it may
    // step down before the write, so the test repeats this step.
    let (leader, key) = cluster.until(|| {
        let leader = cluster.wait_ready(PATIENCE)?;
        let others: Vec<&str> = (0..3).filter(|n| *n != leader).map(|n| cluster.id(n)).collect();
        cluster.network().split(&[&[cluster.id(leader)], &others]);
        tries += 1;
        let key = format!("isolated-{tries}");
        let client = cluster.client(leader).within(Duration::from_millis(100));
        match client.call("PUT", &format!("/v1/kv/{key}"), Some(&body)) {
            Some((200, written)) if written["reached"] == "eventual" => Some((leader, key)),
            _ => {
                cluster.network().heal();
                None
            }
        }
    });
    cluster.kill(leader);
    let other = cluster.client((leader + 1) % 3);
    cluster.until(|| other.put("k", "v").ok());
    assert_eq!(other.get_with_retry(&key), None, "no other node has the write");
    cluster.network().heal();
    cluster.start_node(leader).expect("the node restarts");
    let back = cluster.client(leader);
    let tail = cluster.until(|| {
        let (_, body) = back.call("GET", "/v1/replication", None)?;
        let ids = body["rejected_tails"].as_array()?.iter().filter_map(|it| it["id"].as_str());
        ids.map(|id| format!("/v1/replication/rejected/{id}")).rfind(|path| {
            let found = back.call("GET", path, None);
            found.and_then(|(_, found)| value_of(&found, &key)).is_some()
        })
    });
    let (_, found) = back.call("GET", &tail, None).expect("an answer");
    assert_eq!(value_of(&found, &key).as_deref(), Some("kept"));
    let resubmit = format!("{tail}/resubmit");
    let done = back.retry_until_done("POST", &resubmit);
    assert!(done["in_doubt"] == 0 || done["status"] == 404, "{done}");
    let item = other.get_with_retry(&key).expect("it is there again");
    assert_eq!((item.value.as_str(), item.version), ("kept", 1));
    assert_eq!(back.call("POST", &resubmit, None).expect("an answer").0, 404);
}

#[test]
fn acknowledged_writes_survive_a_kill_of_all_nodes() {
    let (mut cluster, leader) = three_nodes(&[]);
    cluster.client(leader).put_with_retry("k", "kept");
    for node in 0..3 {
        cluster.kill(node);
    }
    for node in 0..3 {
        cluster.start_node(node).expect("the node restarts");
    }
    let leader = cluster.ready();
    let item = cluster.client(leader).get_with_retry("k").expect("it is there");
    assert_eq!(item.value, "kept");
}

#[test]
fn a_restarted_node_is_ready_after_it_has_caught_up() {
    let (mut cluster, leader) = three_nodes(&[]);
    let late = (leader + 1) % 3;
    cluster.kill(late);
    let client = cluster.client(leader);
    // Enough data that catching up takes a moment.
    let large = "v".repeat(1 << 20);
    for n in 0..24 {
        client.put_with_retry(&format!("missed-{n}"), &large);
    }
    client.put_with_retry("last", "v");
    cluster.start_node(late).expect("the node restarts");
    let back = cluster.client(late);
    cluster.until(|| back.probe("/readyz").then_some(()));
    let (status, last) =
        back.call("GET", "/v1/kv/last?consistency=local", None).expect("an answer");
    assert_eq!(status, 200, "{last}");
}

#[test]
fn a_minority_refuses_writes_without_any_effect() {
    let (mut cluster, leader) = three_nodes(&[]);
    let rest = (leader + 1) % 3;
    cluster.kill(leader);
    cluster.kill((leader + 2) % 3);
    let client = cluster.client(rest).within(Duration::from_secs(1));
    // Until the survivor notices the death of the leader, the outcome may be unknown.
    let failed = wait_until(PATIENCE, || {
        client.put("k", "v").code().filter(|code| *code == "no_leader").map(str::to_owned)
    });
    assert_eq!(failed.as_deref(), Some("no_leader"));
    assert!(!client.probe("/readyz"));
    cluster.until(|| client.probe("/livez").then_some(()));
}

#[test]
fn garbage_on_both_ports_is_only_counted() {
    let (cluster, leader) = three_nodes(&[]);
    let address = cluster.cluster_address(leader);
    let udp = UdpSocket::bind("127.0.0.1:0").expect("a port is free");
    for length in [0, 1, 23, 24, 25, 1_000] {
        let noise = vec![0xA5_u8; length];
        udp.send_to(&noise, address).expect("loopback takes it");
        for port in [address, cluster.api_address(leader)] {
            let mut stream = TcpStream::connect(port).expect("the node listens");
            // An error is fine: the node may close the connection first.
            let _ = stream.write_all(&noise);
        }
    }
    let client = cluster.client(leader);
    client.put_with_retry("k", "v");
    let counted = wait_until(PATIENCE, || {
        let (_, status) = client.call("GET", "/v1/status", None)?;
        let rejected = status["rejected_frames"].as_object()?;
        rejected.values().any(|count| count.as_u64() > Some(0)).then_some(())
    });
    assert!(counted.is_some(), "the garbage was counted");
}

#[test]
fn an_oversized_value_and_a_misspelt_field_are_refused_by_name() {
    let (cluster, leader) = three_nodes(&[]);
    let client = cluster.client(leader);
    let large = "x".repeat((1 << 20) + 1);
    assert_eq!(client.put("k", &large).code(), Some("too_large"));
    let body = serde_json::json!({ "valeu": "v" });
    let (status, problem) = client.call("PUT", "/v1/kv/k", Some(&body)).expect("an answer");
    assert_eq!((status, problem["code"].as_str()), (400, Some("unknown_field")));
    assert_eq!(problem["hint"], "did you mean `value`?");
    assert_eq!(client.get_with_retry("k"), None, "nothing was written");
}

#[test]
fn a_retry_in_a_session_takes_effect_once() {
    let (mut cluster, leader) = three_nodes(&[]);
    let client = cluster.client(leader);
    let body = serde_json::json!({ "ttl_ms": 60_000 });
    let session = cluster.until(|| {
        let (_, opened) = client.call("POST", "/v1/sessions", Some(&body))?;
        opened["session"].as_u64()
    });
    let client = client.with_header("quorate-session", session).with_header("quorate-seq", 1);
    let first = client.put_with_retry("k", "v");
    let again = client.put_with_retry("k", "v");
    assert_eq!(first, again);
    cluster.until(|| {
        let response = client.put("k", "w");
        assert!(!matches!(response, Outcome::Ok(_)), "{response:?}");
        (response.code() == Some("seq_reused")).then_some(())
    });

    // Without a quorum, the node cannot know that the write took effect before.
    for other in [1, 2] {
        cluster.kill((leader + other) % 3);
    }
    let late = client.within(Duration::from_secs(2)).put("k", "v");
    assert!(matches!(late, Outcome::Unknown(_)), "{late:?}");
}

#[test]
fn wrong_configuration_is_refused_with_the_fix() {
    let directory = tempfile::tempdir().expect("a directory");
    let file = directory.path().join("q.toml");
    fs::write(&file, "[cluster]\nseed = []\n").expect("a file");
    assert_refused(
        &["--config", &file.display().to_string()],
        &[],
        64,
        "did you mean `cluster.seeds`?",
    );
    assert_refused(&[], &[("CLUSTER_PORT", "many")], 64, "a whole number");
    assert_refused(
        &[],
        &[("QUORATE__CLUSTER__PAUSE_TOLERANCE", "soon")],
        64,
        "write a duration such as `500ms`",
    );

    let (code, message) = refused(&["--seeds", "127.0.0.1:"], &[]);
    assert_eq!(code, 64, "{message}");
    assert_eq!(message.matches("write host:port").count(), 1, "once, {message}");

    // A service file passes a variable that is not set: each node would create its own cluster.
    for (flags, variables) in
        [(["--seeds", ""].as_slice(), [].as_slice()), (&[], &[("CLUSTER_SEED_NODES", " ")])]
    {
        assert_refused(flags, variables, 64, "or leave the option out");
    }

    // With the feature, the node would ask the machine's name server.
    if !Resolver::knows_srv() {
        let flags = ["--data-dir", "none", "--seeds", "_quorate._tcp.example"];
        assert_refused(&flags, &[], 64, "feature `srv`, or write host:port");
    }
    assert_refused(&["--bind", "0.0.0.0:7946"], &[], 64, "--insecure-cluster");
    assert_refused(&["--bind", "0.0.0.0:7946", "--insecure-cluster"], &[], 64, "--advertise");
}

#[test]
fn a_used_port_and_a_locked_or_foreign_data_directory_are_refused() {
    let holder = TcpListener::bind("127.0.0.1:0").expect("a port is free");
    let taken = holder.local_addr().expect("the socket is bound").to_string();
    let directory = tempfile::tempdir().expect("a directory");
    let data = directory.path().join("data").display().to_string();
    let api = format!("127.0.0.1:{}", free_port());
    let bind = format!("127.0.0.1:{}", free_port());
    let (code, text) = refused(&["--data-dir", &data, "--bind", &taken, "--api-bind", &api], &[]);
    assert!(code == 69 && text.matches("in use").count() == 1, "exit code {code}: {text}");

    let mut cluster = prepared(ClusterOptions::of(1));
    cluster.start_node(0).expect("the process starts");
    cluster.ready();
    let held = cluster.data_dir(0).display().to_string();
    let flags = ["--node-id", "n1", "--data-dir", &held, "--bind", &bind, "--api-bind", &api];
    let (code, message) = refused(&flags, &[]);
    assert_eq!(code, 66, "{message}");
    cluster.kill(0);
    let flags = ["--node-id", "other", "--data-dir", &held, "--bind", &bind, "--api-bind", &api];
    assert_refused(&flags, &[], 68, "belongs to node");
}

#[test]
fn a_node_with_another_cluster_name_is_refused() {
    let (cluster, leader) = three_nodes(&[]);
    let outsider = ClusterOptions { name: "another".into(), ..ClusterOptions::default() };
    let mut outsider = prepared(outsider);
    // Its seeds are nodes of the first cluster.
    let seeds = [0, 1].map(|node| cluster.cluster_address(node)).join(",");
    outsider.start_node_with(2, &["--seeds".into(), seeds]).expect("the process starts");
    // Both sides log the conflict. The stranger also logs the name of the other cluster.
    let logged = wait_until(PATIENCE, || {
        let names = outsider.log(2).contains(r#"another cluster name, "test""#);
        (names && cluster.logs().contains("another cluster name")).then_some(())
    });
    assert!(logged.is_some(), "{}\n{}", cluster.logs(), outsider.log(2));
    cluster.client(leader).put_with_retry("k", "v");
    assert!(!outsider.client(2).probe("/readyz"));
}

#[test]
fn seeds_may_be_host_names_and_one_may_be_down() {
    let mut cluster = prepared(ClusterOptions::default());
    let port = |node: usize| {
        let address = cluster.cluster_address(node);
        address.rsplit_once(':').map(|(_, port)| format!("localhost:{port}")).expect("a port")
    };
    let seeds = [port(0), port(1), port(2)].join(",");
    let flags = ["--seeds", &seeds, "--min-nodes", "2"].map(str::to_owned);
    cluster.start_node_with(0, &flags).expect("the process starts");
    cluster.start_node_with(1, &flags).expect("the process starts");
    cluster.until(|| cluster.client(0).put("k", "v").ok());
}

#[test]
fn a_node_without_reachable_seeds_logs_the_reason() {
    let mut cluster = prepared(ClusterOptions::default());
    // The system refuses this name without asking a name server.
    let seeds = [cluster.cluster_address(1), "no..where:7946"].join(",");
    cluster.start_node_with(0, &["--seeds".to_owned(), seeds]).expect("the process starts");
    let error = "a host name did not resolve";
    let heard = wait_until(PATIENCE, || cluster.log(0).contains(error).then(|| cluster.log(0)));
    assert!(heard.is_some_and(|log| log.contains("no..where:7946")), "{}", cluster.log(0));
    // The node repeats the lookup, but logs the error once. It also logs why it has no cluster yet.
    let why = [
        "n1 has not joined a cluster yet",
        "waiting for seeds: 0 of 2 are responding",
        "no..where:7946",
    ];
    let tells = |line: &str| why.iter().all(|part| line.contains(part));
    let heard = wait_until(PATIENCE, || cluster.log(0).lines().any(tells).then_some(()));
    assert!(heard.is_some(), "{}", cluster.log(0));
    assert_eq!(cluster.log(0).matches(error).count(), 1, "{}", cluster.log(0));
}

#[test]
fn two_clusters_with_one_name_refuse_each_other() {
    let (cluster, leader) = three_nodes(&[]);

    let mut other = prepared(ClusterOptions::of(1));
    // With another node id, because otherwise it would count as a duplicate of a running node.
    let name = ["--node-id".to_owned(), "other".to_owned()];
    other.start_node_with(0, &name).expect("the process starts");
    assert!(wait_until(PATIENCE, || other.client(0).put("own", "v").ok()).is_some());
    other.kill(0);
    let seeds = ["--seeds".to_owned(), cluster.cluster_address(0).to_owned()];
    other.start_node_with(0, &[name, seeds].concat()).expect("the process starts");
    let logged = wait_until(PATIENCE, || {
        let both = [other.log(0), cluster.log(0)];
        both.iter().all(|log| log.contains("another cluster with the same name")).then_some(())
    });
    assert!(logged.is_some(), "{}\n{}", other.log(0), cluster.log(0));
    let own = wait_until(PATIENCE, || other.client(0).get("own").ok().flatten());
    assert_eq!(own.map(|item| item.value).as_deref(), Some("v"), "each cluster keeps its data");
    cluster.client(leader).put_with_retry("k", "v");
    assert_eq!(cluster.client(leader).get_with_retry("own"), None);
}

#[test]
fn a_second_process_with_the_id_of_a_live_node_stops() {
    let (cluster, leader) = three_nodes(&[]);
    let mut duplicate = prepared(ClusterOptions::default());
    let seeds = [0, 1, 2].map(|node| cluster.cluster_address(node)).join(",");
    duplicate.start_node_with(0, &["--seeds".into(), seeds]).expect("the process starts");
    let status = exit_of(&mut duplicate, 0);
    assert_eq!(status.code(), Some(67), "{}", duplicate.log(0));
    cluster.client(leader).put_with_retry("k", "v");
}

#[test]
fn a_damaged_journal_without_replicas_is_refused_and_not_changed() {
    let mut cluster = single_node();
    for n in 0..20 {
        let key = format!("key {n}");
        cluster.client(0).put_with_retry(&key, "the value that is damaged");
    }
    cluster.kill(0);
    let directory = cluster.data_dir(0).to_owned();
    let mut damaged = Vec::new();
    for entry in fs::read_dir(&directory).expect("a directory") {
        let path = entry.expect("an entry").path();
        if path.is_dir() {
            continue;
        }
        let mut bytes = fs::read(&path).expect("a file");
        let needle = b"key 7";
        if let Some(at) = bytes.windows(needle.len()).position(|window| window == needle) {
            bytes[at] ^= 0x20;
            fs::write(&path, &bytes).expect("the file is writable");
            damaged.push((path, bytes));
        }
    }
    assert_eq!(damaged.len(), 1, "one segment contains the record");
    cluster.start_node(0).expect("a process");
    let status = exit_of(&mut cluster, 0);
    assert_eq!(status.code(), Some(65), "{}", cluster.log(0));
    let (path, bytes) = &damaged[0];
    assert!(fs::read(path).expect("still there") == *bytes, "the damaged file is unchanged");
}

#[test]
fn the_http_api_answers_as_documented() {
    with_stable_leader(&ClusterOptions::default(), |cluster, leader| {
        let client = cluster.client(leader);
        let get = |path: &str| client.call_with_retry("GET", path, None);
        for n in 0..3 {
            client.put_with_retry(&format!("p/{n}"), "v");
        }
        // The next page begins after the last key.
        let (_, page) = get("/v1/kv?prefix=p/&limit=2");
        assert_eq!((page["items"][1]["key"].as_str(), &page["more"]), (Some("p/1"), &true.into()));
        let (_, page) = get("/v1/kv?prefix=p/&limit=2&after=p/1");
        assert_eq!((page["items"][0]["key"].as_str(), &page["more"]), (Some("p/2"), &false.into()));
        let (status, absent) = get("/v1/kv/none");
        assert_eq!((status, absent["code"].as_str()), (404, Some("key_not_found")));
        assert_eq!(absent["outcome"], "failed");
        client.still_leads()?;
        assert_eq!(absent["meta"]["leader"], cluster.id(leader));
        // Binary values are base64 in requests and answers.
        let body = serde_json::json!({ "value": "/w==", "encoding": "base64" });
        let (_, written) = client.try_call("PUT", "/v1/kv/binary", Some(&body))?;
        assert_eq!((&written["version"], written["reached"].as_str()), (&1.into(), Some("quorum")));
        assert!(written["copies"].as_u64() >= Some(2), "{written}");
        let (_, item) = get("/v1/kv/binary");
        assert_eq!(
            (item["value"].as_str(), item["encoding"].as_str()),
            (Some("/w=="), Some("base64"))
        );
        // A strong write waits for all copies. `/v1/writes` returns the state of a write.
        let body = serde_json::json!({ "value": "s", "consistency": "strong" });
        let written = cluster.until(|| {
            let (status, written) = client.call("PUT", "/v1/kv/strong", Some(&body))?;
            (status == 200).then_some(written)
        });
        assert_eq!(
            (&written["copies"], written["reached"].as_str()),
            (&3.into(), Some("strong")),
            "{written}"
        );
        let term = &written["log_id"]["term"];
        let index = &written["log_id"]["index"];
        let (_, response) = get(&format!("/v1/writes/{term}-{index}?level=strong&wait_ms=500"));
        assert_eq!(
            (response["state"].as_str(), &response["missing"][0]),
            (Some("committed"), &().into())
        );
        let (_, response) = get(&format!("/v1/writes/0-{index}"));
        assert_eq!((response["state"].as_str(), &response["reached"]), (Some("lost"), &().into()));
        assert_eq!(get("/v1/writes/x").0, 400);
        let body = serde_json::json!({ "value": "s", "consistency": "eventual" });
        let (status, written) = client.try_call("PUT", "/v1/kv/e", Some(&body))?;
        // The disk of the leader is enough, but the two followers may be faster.
        let is_confirmed = matches!(written["reached"].as_str(), Some("eventual" | "quorum"));
        assert!(status == 200 && is_confirmed && written["acked"][0].is_string(), "{written}");
        let bad = serde_json::json!({ "value": "?", "encoding": "base64" });
        assert_eq!(client.try_call("PUT", "/v1/kv/binary", Some(&bad))?.0, 400);
        // `null` stands for an absent key, as expected and as new value.
        for (expected, value, swapped) in
            [(None, Some("x"), true), (None, Some("y"), false), (Some("x"), None, true)]
        {
            let body = serde_json::json!({ "expected": expected, "value": value });
            let (_, response) = client.try_call("POST", "/v1/kv/once/cas", Some(&body))?;
            assert_eq!(response["swapped"], swapped, "{body}: {response}");
        }
        assert_eq!(client.get_with_retry("once"), None);
        // Every node forwards requests, unless the client forbids it.
        let other = cluster.client((leader + 1) % 3);
        let before = other.get_with_retry("p/0").expect("the key exists");
        assert_eq!(before.value, "v");
        let refused = other.with_header("quorate-forward", "never").put("p/0", "w");
        client.still_leads()?;
        assert_eq!(refused.code(), Some("not_here"));
        assert_eq!(client.get_with_retry("p/0"), Some(before));
        // Cluster state, members and metrics.
        let info = cluster.until(|| {
            let (_, info) = get("/v1/cluster");
            (info["is_healthy"] == true).then_some(info)
        });
        assert_eq!(info["total_nodes"], 3);
        assert_eq!((&info["quorum"]["voters"], &info["quorum"]["needed"]), (&3.into(), &2.into()));
        let states = wait_until(PATIENCE, || {
            let (_, members) = get("/v1/members");
            let states = members["members"].as_array()?.iter().map(|member| &member["state"]);
            let count = |wanted: &str| states.clone().filter(|state| **state == *wanted).count();
            ((count("LEADER"), count("ACTIVE")) == (1, 2)).then_some(())
        });
        assert!(states.is_some(), "{}", get("/v1/members").1);
        let (_, metrics) = get("/metrics");
        let follower_claims_to_lead = cluster.client((leader + 1) % 3).probe("/leader");
        client.still_leads()?;
        assert!(!follower_claims_to_lead);
        let metrics = metrics.as_str().expect("text");
        assert!(metrics.contains("\nquorate_is_leader 1\n"), "{metrics}");
        let itself = format!("\nquorate_node_info{{node=\"{}\",", cluster.id(leader));
        assert!(metrics.contains(&itself), "{metrics}");
        // Prometheus refuses the whole page if a series has a label twice.
        for series in metrics.lines().filter(|line| !line.starts_with('#')) {
            let labels = series.split_once('{').map_or("", |(_, rest)| rest);
            let mut names: Vec<&str> =
                labels.split("\",").filter_map(|label| Some(label.split_once('=')?.0)).collect();
            names.sort_unstable();
            assert!(names.windows(2).all(|pair| pair[0] != pair[1]), "{series}");
        }
        Ok(())
    });
}

#[test]
fn a_node_stops_in_order_after_sigterm_and_after_its_terminal_is_closed() {
    // The tests may run under `nohup`, and then a node would inherit that it ignores the signal.
    let launcher = ["env", "--default-signal=HUP"].map(str::to_owned).into();
    let (mut cluster, leader) = ready_cluster(ClusterOptions { launcher, ..Default::default() });
    for signal in ["TERM", "HUP"] {
        stops_in_order(&mut cluster, leader, signal);
    }
}

fn stops_in_order(cluster: &mut Cluster, leader: usize, signal: &str) {
    let daemon = cluster.daemon(leader).expect("the process runs");
    daemon.signal(signal).expect("the signal is sent");
    let status = daemon.wait_exit(PATIENCE).expect("the process exits");
    assert_eq!(status.code(), Some(0), "{}", cluster.logs());
    // The other nodes know that it has left on purpose, and it may return.
    let other = cluster.client((leader + 1) % 3);
    let state = |id: &str| Some(member(&other, id)?["state"].as_str()?.to_owned());
    let id = cluster.id(leader).to_owned();
    cluster.until(|| (state(&id)? == "LEAVING").then_some(()));
    cluster.start_node(leader).expect("the process starts");
    let back = wait_until(PATIENCE, || (state(&id)? != "LEAVING").then_some(()));
    assert!(back.is_some() && cluster.wait_ready(PATIENCE).is_some(), "{}", cluster.logs());
}

#[test]
fn an_operator_is_told_that_a_firewall_drops_datagrams() {
    let options = ClusterOptions { network: Some(3), ..ClusterOptions::default() };
    let (cluster, node) = ready_cluster(options);
    let is_told = || {
        let (_, body) = cluster.client(node).call("GET", "/v1/cluster", None)?;
        let advice = body["advice"].as_array()?.iter().filter_map(|text| text.as_str());
        Some(advice.filter(|text| text.contains("UDP")).count() == 1)
    };
    assert_eq!(is_told(), Some(false));
    cluster.network().set_faults(DatagramFaults::bad(100, Duration::ZERO));
    cluster.until(|| {
        let is_logged = cluster.logs().contains("allow UDP to the cluster port");
        is_told().filter(|told| *told && is_logged)
    });
}

/// With `Type=notify` and `WatchdogSec` systemd waits for the node, and restarts it when it hangs.
#[test]
fn systemd_hears_whether_a_node_is_ready_alive_and_stopping() {
    let directory = tempfile::tempdir().expect("a directory");
    let socket = directory.path().join("notify");
    let systemd = UnixDatagram::bind(&socket).expect("the directory is writable");
    systemd.set_read_timeout(Some(PATIENCE)).expect("a valid time");
    let socket = socket.display().to_string();
    let variables = [("NOTIFY_SOCKET", &*socket), ("WATCHDOG_USEC", "900000")];
    let variables = variables.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
    let options = ClusterOptions { nodes: 1, variables, ..ClusterOptions::default() };
    let mut cluster = Cluster::start(options).expect("the process starts");
    let hear = |wanted: &str| {
        let mut bytes = [0; 4_096];
        let mut heard = Vec::new();
        loop {
            let length = match systemd.recv(&mut bytes) {
                // A pause of this process interrupts a wait that has a timeout.
                Err(error) if error.kind() == ErrorKind::Interrupted => continue,
                received => received.unwrap_or_else(|_| panic!("no {wanted}: {heard:?}")),
            };
            let text = String::from_utf8_lossy(&bytes[..length]).into_owned();
            heard.extend(text.lines().map(str::to_owned));
            if heard.iter().any(|line| line == wanted) {
                return heard;
            }
        }
    };
    hear("READY=1");
    assert!(cluster.client(0).probe("/readyz"), "{}", cluster.logs());
    hear("STATUS=ready");
    hear("WATCHDOG=1");
    hear("WATCHDOG=1");
    let daemon = cluster.daemon(0).expect("it runs");
    daemon.signal("TERM").expect("it runs");
    hear("STOPPING=1");
    assert!(daemon.wait_exit(PATIENCE).is_some_and(|status| status.success()));
}
