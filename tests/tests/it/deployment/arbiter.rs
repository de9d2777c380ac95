//! Two data nodes, and an arbiter that stores its state in a key of another cluster.

use std::time::Duration;

use quorate_tests::{
    Client, Cluster, ClusterOptions, Daemon, Load, PATIENCE, binary, now, run_to_end, wait_until,
};
use serde_json::{Value, json};

use crate::common::finish;

const KEY: &str = "ha/pair-7/arbiter";

/// The two data nodes, their arbiter, and the cluster that stores the state of the arbiter.
struct ArbiterTest {
    other: Cluster,
    pair: Cluster,
    /// The running arbiter. [`wait`](Self::wait) restarts it.
    arbiter: Option<Daemon>,
}

impl ArbiterTest {
    fn start(others: usize) -> Self {
        let options = |name: &str, nodes| ClusterOptions {
            name: name.to_owned(),
            ..ClusterOptions::of(nodes)
        };
        let other = Cluster::start(options("shared", others)).expect("processes start");
        let pair = Cluster::start(options("pair-7", 2)).expect("processes start");
        for cluster in [&other, &pair] {
            cluster.ready();
        }
        let mut two = Self { other, pair, arbiter: None };
        two.start_arbiter();
        two
    }

    /// Starts a new arbiter with other ports, without a data directory or a node id. Returns the
    /// previous process.
    fn start_arbiter(&mut self) -> Option<Daemon> {
        let place = self.pair.add_node().expect("a port is free");
        let mut flags = self.pair.flags(place);
        for flag in ["--data-dir", "--node-id"] {
            let at = flags.iter().position(|it| it == flag).expect("every node has it");
            flags.drain(at..at + 2);
        }
        let seeds: Vec<&str> =
            (0..self.other.len()).map(|node| self.other.cluster_address(node)).collect();
        let seeds = seeds.join(",");
        let more = ["--witness", "--arbiter-seeds", &seeds, "--arbiter-key", KEY];
        flags.extend(more.map(str::to_owned));
        flags.extend(["--arbiter-cluster", "shared"].map(str::to_owned));
        let log = self.pair.data_dir(place).with_extension("log");
        self.arbiter
            .replace(Daemon::start(&binary(), &flags, &log, None).expect("the process starts"))
    }

    /// Waits for `condition`, and restarts the arbiter when it stops. An arbiter stops if it cannot
    /// reach the other cluster for 5 s, which also happens on a busy machine.
    fn wait<T>(&mut self, mut condition: impl FnMut() -> Option<T>) -> Option<T> {
        wait_until(PATIENCE, || {
            let ended = self.arbiter.as_mut().and_then(|it| it.wait_exit(Duration::ZERO));
            if let Some(status) = ended {
                assert_eq!(status.code(), Some(70), "{}", self.logs());
                self.start_arbiter();
            }
            condition()
        })
    }

    fn logs(&self) -> String {
        let arbiter = self.arbiter.as_ref().map_or_default(Daemon::log);
        format!("{}\n{}\n{arbiter}", self.other.logs(), self.pair.logs())
    }

    /// The witness in the member list of a data node.
    fn witness(&mut self, node: usize) -> Value {
        let client = self.pair.client(node);
        let found = self.wait(|| {
            let (_, body) = client.call("GET", "/v1/members", None)?;
            let is_member = |it: &&Value| it["kind"] == "witness" && it["state"] != "JOINING";
            body["members"].as_array()?.iter().find(is_member).cloned()
        });
        found.unwrap_or_else(|| panic!("{}", self.logs()))
    }

    fn wait_guards(&mut self, node: usize, wanted: &Value) {
        let client = self.pair.client(node);
        let reached = self.wait(|| {
            let (_, info) = client.call("GET", "/v1/cluster", None)?;
            (info["guards"] == *wanted).then_some(())
        });
        assert!(reached.is_some(), "not {wanted}\n{}", self.logs());
    }

    fn put(&mut self, client: &Client, key: &str) {
        let written = self.wait(|| client.put(key, "v").ok());
        assert!(written.is_some(), "{}", self.logs());
    }
}

#[test]
fn a_restarted_arbiter_keeps_its_vote_and_either_data_node_may_fail() {
    let mut two = ArbiterTest::start(3);
    let before = two.witness(0);
    let clients = [0, 1].map(|node| two.pair.client(node).within(Duration::from_secs(2)));
    let load = Load::start(&clients, 4, 7);
    for killed in [0, 1] {
        two.arbiter.take().expect("the node was started").kill();
        two.start_arbiter();
        let client = two.pair.client(1 - killed);
        two.put(&client, &format!("before-{killed}"));
        // Both data nodes must be up to date before one of them is killed.
        two.wait_guards(1 - killed, &json!([]));
        two.pair.kill(killed);
        let since = now();
        let goes_on = two.wait(|| load.first_write_after(since));
        assert!(goes_on.is_some(), "no quorum\n{}", two.logs());
        two.wait_guards(1 - killed, &json!(["single_copy"]));
        two.put(&client, &format!("without-{killed}"));
        // The arbiter also survives an election in the other cluster.
        let leader = two.other.wait_ready(PATIENCE).unwrap_or_else(|| panic!("{}", two.logs()));
        two.other.kill(leader);
        two.put(&client, &format!("later-{killed}"));
        two.other.start_node(leader).expect("the process starts");
        two.pair.start_node(killed).expect("the process starts");
        two.wait_guards(killed, &json!([]));
    }
    // The test started three arbiters. Up to two restarts are tolerated.
    assert!(two.pair.len() <= 2 + 3 + 2, "too many arbiters stopped\n{}", two.logs());
    let after = two.witness(0);
    for kept in ["node_id", "disk"] {
        assert_eq!(before[kept], after[kept], "it is the same member");
    }
    let client = two.pair.client(0);
    for key in ["before-0", "without-0", "later-0", "before-1", "without-1", "later-1"] {
        assert!(client.get_with_retry(key).is_some(), "{key}");
    }
    finish(load, &client);
}

#[test]
fn the_older_of_two_arbiters_with_one_key_stops_and_logs_the_reason() {
    let mut two = ArbiterTest::start(1);
    let before = two.witness(0);
    let mut first = two.start_arbiter().expect("the node was started");
    let status = two.wait(|| first.wait_exit(Duration::ZERO));
    let status = status.unwrap_or_else(|| panic!("{}", first.log()));
    assert_eq!(status.code(), Some(70), "{}", first.log());
    assert!(first.log().contains(&format!("key `{KEY}` of cluster `shared`")), "{}", first.log());
    let client = two.pair.client(0);
    two.put(&client, "k");
    two.wait_guards(0, &json!([]));
    two.pair.kill(1);
    two.put(&client, "with the second");
    assert_eq!(before["node_id"], two.witness(0)["node_id"], "{}", two.logs());
}

#[test]
fn incomplete_arbiter_options_are_refused_with_the_fix() {
    let all = ["--witness", "--seeds", "127.0.0.1:1", "--arbiter-key", "k"];
    let seeds = ["--arbiter-seeds", "127.0.0.1:1"];
    let run = |arguments: &[&str]| {
        let output = run_to_end(arguments, &[]).expect("the process exits");
        let run = [output.stdout, output.stderr].concat();
        (output.status.code(), String::from_utf8_lossy(&run).into_owned())
    };
    for (arguments, part) in [
        (all.to_vec(), "`arbiter.seeds` is not set"),
        (seeds.to_vec(), "`arbiter.key` is not set"),
        ([&all[1..], &seeds].concat(), "set cluster.witness"),
        (
            [&all[..], &seeds, &["--data-dir", "/tmp/x"]].concat(),
            "an arbiter has no data directory",
        ),
    ] {
        let (code, text) = run(&arguments);
        assert!(code == Some(64) && text.contains(part), "{code:?}: {text}");
    }
}
