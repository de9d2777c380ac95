//! Membership changes in a running cluster: autopilot, witness, observer, lost and damaged disks.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::time::Duration;

use quorate_tests::{
    Client, Cluster, ClusterOptions, Load, PATIENCE, now, wait_until, with_stable_leader,
};
use serde_json::json;

use crate::common::{copy, finish, member, ready_cluster, terminate, three_nodes};

/// The kind of each member, from the node of `client`.
fn kinds(client: &Client) -> Option<BTreeMap<String, String>> {
    let (_, body) = client.call("GET", "/v1/members", None)?;
    let members = body["members"].as_array()?.iter().filter(|it| it["state"] != "JOINING");
    let kind = |member: &serde_json::Value| {
        Some((member["node_id"].as_str()?.to_owned(), member["kind"].as_str()?.to_owned()))
    };
    Some(members.filter_map(kind).collect())
}

fn wait_for(cluster: &Cluster, node: usize, wanted: &[(&str, &str)]) {
    let wanted: BTreeMap<String, String> =
        wanted.iter().map(|(id, kind)| ((*id).to_owned(), (*kind).to_owned())).collect();
    let client = cluster.client(node);
    let reached = wait_until(PATIENCE, || {
        let kinds = kinds(&client)?;
        wanted.iter().all(|(id, kind)| kinds.get(id) == Some(kind)).then_some(())
    });
    assert!(reached.is_some(), "{:?}, not {wanted:?}\n{}", kinds(&client), cluster.logs());
}

/// Writes `key`, and repeats the write during an election.
#[track_caller]
fn put(cluster: &Cluster, client: &Client, key: &str) {
    cluster.until(|| client.put(key, "v").ok());
}

/// Starts another node, and returns its number.
fn add(cluster: &mut Cluster, flags: &[String]) -> usize {
    let node = cluster.add_node().expect("a port is free");
    cluster.start_node_with(node, flags).expect("the process starts");
    node
}

#[test]
fn new_nodes_become_voters_and_a_learner_replaces_a_dead_voter() {
    let (mut cluster, leader) = three_nodes(&["--stabilisation", "300ms", "--replace-after", "2s"]);
    cluster.client(leader).put_with_retry("k", "kept");
    for _ in 0..2 {
        add(&mut cluster, &[]);
    }
    let voters = ["n1", "n2", "n3", "n4", "n5"].map(|id| (id, "voter"));
    wait_for(&cluster, leader, &voters);
    wait_for(&cluster, 4, &voters);
    let item = cluster.client(4).get_with_retry("k").expect("it is there");
    assert_eq!(item.value, "kept");
    // Five voters are the maximum, so the next node stays a learner.
    let standby = add(&mut cluster, &[]);
    wait_for(&cluster, leader, &[("n6", "learner")]);
    let dead = (leader + 1) % 3;
    cluster.kill(dead);
    let leader = cluster.ready();
    wait_for(&cluster, leader, &[("n6", "voter")]);
    let client = cluster.client(leader);
    // There are six voters until the change is complete.
    cluster.until(|| {
        let (_, info) = client.call("GET", "/v1/cluster", None)?;
        (info["quorum"]["voters"] == 5 && info["is_healthy"] == true).then_some(())
    });
    put(&cluster, &client, "k2");
    let item = cluster.client(standby).get_with_retry("k2").expect("it is there");
    assert_eq!(item.value, "v");
}

/// A caller at a witness gets a lock, although the witness has no state of its own.
fn a_witness_waits_at_the_leader(cluster: &Cluster, witness: usize) {
    let acquire = |node: usize, wait_ms: u64| {
        let body = json!({"owner": cluster.id(node), "ttl_ms": 600_000, "timeout_ms": wait_ms});
        let client = cluster.client(node).within(PATIENCE);
        client.call("POST", "/v1/locks/w/acquire", Some(&body))
    };
    let held =
        wait_until(PATIENCE, || acquire(0, 0)?.1["fencing_token"].as_u64()).expect("it is free");
    std::thread::scope(|scope| {
        let waits = scope.spawn(|| acquire(witness, 50_000));
        let client = cluster.client(1);
        cluster
            .until(|| (client.call("GET", "/v1/locks/w", None)?.1["waiters"] == 1).then_some(()));
        client.call_with_retry(
            "POST",
            "/v1/locks/w/release",
            Some(&json!({"fencing_token": held})),
        );
        let (status, answer) = waits.join().expect("no panic").expect("the witness answers");
        assert!(status == 200 && answer["fencing_token"].as_u64() > Some(held), "{answer}");
    });
    let watched = cluster.client(witness).call("GET", "/v1/watch?prefix=a", None);
    let (_, answer) = watched.expect("it would be silent for ever");
    assert!(
        answer["detail"].as_str().is_some_and(|it| it.contains("query another node")),
        "{answer}"
    );
}

/// Each data node is killed and restarted in turn.
#[test]
fn two_data_nodes_and_a_witness_survive_a_kill_of_either_data_node() {
    let (mut cluster, _) = ready_cluster(ClusterOptions::of(2));
    let witness = add(&mut cluster, &["--witness".to_owned()]);
    for node in [0, 1] {
        wait_for(&cluster, node, &[("n1", "voter"), ("n2", "voter"), ("n3", "witness")]);
    }
    let guarded = |cluster: &Cluster, node: usize, wanted: &serde_json::Value| {
        let client = cluster.client(node);
        let reached = wait_until(PATIENCE, || {
            let (_, info) = client.call("GET", "/v1/cluster", None)?;
            (info["guards"] == *wanted).then_some(())
        });
        assert!(reached.is_some(), "not {wanted}\n{}", cluster.logs());
    };
    a_witness_waits_at_the_leader(&cluster, witness);
    for killed in [0, 1, 0] {
        // The remaining node must know the last configuration. Otherwise it cannot continue alone.
        for node in [0, 1] {
            guarded(&cluster, node, &json!([]));
        }
        cluster.kill(killed);
        // The witness has no data, but forwards requests to the leader.
        let client = cluster.client(witness);
        put(&cluster, &client, &format!("without-{killed}"));
        guarded(&cluster, 1 - killed, &json!(["single_copy"]));
        let written = wait_until(PATIENCE, || {
            let (status, written) =
                client.call("PUT", "/v1/kv/k", Some(&json!({ "value": "v" })))?;
            (status == 200).then_some(written)
        });
        assert_eq!(written.unwrap_or_else(|| panic!("{}", cluster.logs()))["copies"], 1);
        cluster.start_node(killed).expect("the node restarts");
        cluster.ready();
    }
    for key in ["without-0", "without-1", "k"] {
        let item = cluster.client(witness).get_with_retry(key);
        assert_eq!(item.map(|item| item.value), Some("v".to_owned()), "{key}");
    }
}

#[test]
fn an_operator_can_add_promote_and_remove_members() {
    let options = ClusterOptions::default().with_flags(&["--autopilot", "false"]);
    let cluster = with_stable_leader(&options, |cluster, leader| {
        // A leader accepts membership changes after its first commit.
        cluster.client(leader).put_with_retry("k", "kept");
        let node = add(cluster, &[]);
        let (address, port) = cluster.cluster_address(node).rsplit_once(':').expect("a port");
        let port: u16 = port.parse().expect("a number");
        let body =
            |kind: &str| json!({ "node_id": "n4", "address": address, "port": port, "kind": kind });
        // Every node forwards the request.
        let client = cluster.client((leader + 1) % 3).within(Duration::from_secs(20));
        let post =
            |target: &str, body: &serde_json::Value| client.try_call("POST", target, Some(body));
        // Repeats a change while `guard` refuses it.
        let post_when = |guard: &str, target: &str, body: &serde_json::Value| {
            cluster.until(|| match post(target, body) {
                Ok((_, problem)) if problem["guard"] == guard => None,
                response => Some(response),
            })
        };
        // The new node is not a member yet.
        let kind = wait_until(PATIENCE, || Some(member(&client, "n4")?["kind"].clone()));
        assert_eq!(kind, Some(serde_json::Value::Null), "{}", cluster.logs());
        let (status, problem) = post("/v1/members", &body("voter"))?;
        assert_eq!((status, problem["code"].as_str()), (400, Some("bad_request")), "{problem}");
        assert!(problem["detail"].as_str().is_some_and(|it| it.contains("learner")), "{problem}");
        let (status, problem) = post("/v1/members/n4/promote", &json!({}))?;
        assert_eq!((status, problem["code"].as_str()), (404, Some("key_not_found")), "{problem}");
        // Until the new node is connected, its disk is unknown.
        let (_, added) = post_when("connected", "/v1/members", &body("learner"))?;
        assert_eq!(added["members"].as_array().map(Vec::len), Some(4), "{added}");
        let (status, promoted) = post_when("caught_up", "/v1/members/n4/promote", &json!({}))?;
        assert_eq!(status, 200, "{promoted}");
        wait_for(cluster, node, &[("n4", "voter")]);
        Ok(())
    });
    // The leader can remove itself.
    let leader = cluster.ready();
    let gone = cluster.id(leader).to_owned();
    let client = cluster.client((leader + 1) % 3).within(Duration::from_secs(20));
    client.retry_until_done("DELETE", &format!("/v1/members/{gone}"));
    put(&cluster, &client, "k2");
    let is_done = wait_until(PATIENCE, || {
        let kinds = kinds(&client)?;
        let votes = kinds.values().filter(|kind| *kind == "voter").count() == 3;
        let (_, all) = client.call("GET", "/v1/members", None)?;
        // The removed node still runs.
        let is_shown = all["members"].as_array()?.iter().any(|it| it["node_id"] == *gone);
        (votes && !is_shown).then_some(())
    });
    assert!(is_done.is_some(), "{:?}\n{}", kinds(&client), cluster.logs());
}

#[test]
fn an_observer_has_the_data_and_never_votes() {
    let (mut cluster, leader) = three_nodes(&["--stabilisation", "300ms"]);
    let observer = add(&mut cluster, &["--observer".to_owned()]);
    wait_for(&cluster, leader, &[("n4", "observer")]);
    for _ in 0..2 {
        add(&mut cluster, &[]);
    }
    let kinds = ["n1", "n2", "n3", "n5", "n6"].map(|id| (id, "voter"));
    wait_for(&cluster, observer, &[&kinds[..], &[("n4", "observer")]].concat());
    cluster.client(leader).put_with_retry("k", "kept");
    cluster.until(|| {
        let found = cluster.client(observer).call("GET", "/v1/kv/k?consistency=local", None)?;
        (found.0 == 200).then_some(())
    });
}

#[test]
fn a_node_is_added_with_its_own_kind_and_priority() {
    let (mut cluster, _) = three_nodes(&["--autopilot", "false"]);
    for (flag, kind, priority) in
        [("--priority=0", "learner", 0), ("--observer", "observer", 7), ("--witness", "witness", 7)]
    {
        let node = add(&mut cluster, &[flag.to_owned()]);
        let client = cluster.client(0);
        let id = cluster.id(node);
        let mut body = json!({"node_id": id});
        if kind != "learner" {
            body["priority"] = json!(priority);
        }
        let added = cluster.until(|| {
            // This is refused until the leader is connected to the node.
            client.call("POST", "/v1/members", Some(&body))?;
            member(&client, id).filter(|member| member["kind"].is_string())
        });
        assert_eq!(added["kind"], kind, "{added}");
        assert_eq!(added["priority"], priority, "{added}");
    }
}

/// Two nodes are restarted in turn while clients write, with and without `--lone-voter`. In both
/// cases the stopping node first leaves its vote to the other one.
#[test]
fn two_nodes_are_restarted_one_after_the_other_under_load() {
    for lone_voter in ["true", "false"] {
        let options = ClusterOptions::of(2).with_flags(&[
            "--stabilisation",
            "300ms",
            "--lone-voter",
            lone_voter,
        ]);
        let (mut cluster, leader) = ready_cluster(options);
        let standby = if lone_voter == "true" { "replica" } else { "voter" };
        let ids = [0, 1].map(|node| cluster.id(node).to_owned());
        // With `--lone-voter` the autopilot leaves the vote to the leader, which may have changed.
        let mut voter = cluster.until(|| {
            let kinds = kinds(&cluster.client(0))?;
            let is = |n: usize, kind: &str| kinds.get(&ids[n]).is_some_and(|it| it == kind);
            [leader, 1 - leader].into_iter().find(|n| is(*n, "voter") && is(1 - *n, standby))
        });
        let clients = [0, 1].map(|node| cluster.client(node).within(Duration::from_secs(2)));
        let load = Load::start(&clients, 4, 7);
        for _ in 0..2 {
            let stops = voter;
            let stays = 1 - voter;
            wait_for(&cluster, stops, &[(&ids[stops], "voter"), (&ids[stays], standby)]);
            terminate(&mut cluster, stops);
            let stopped = now();
            let goes_on = wait_until(PATIENCE, || load.first_write_after(stopped));
            assert!(goes_on.is_some(), "{lone_voter}: no quorum\n{}", cluster.logs());
            cluster.start_node(stops).expect("the process starts");
            cluster.ready();
            voter = stays;
        }
        finish(load, &cluster.client(voter));
    }
}

/// The disk of a member in the configuration, from the node of `client`.
fn disk(client: &Client, id: &str) -> Option<String> {
    Some(member(client, id)?["disk"].as_str()?.to_owned())
}

/// Whether `id` is a voter and no change of the voters is in progress.
fn is_complete(client: &Client, id: &str) -> Option<()> {
    let promote = format!("/v1/members/{id}/promote");
    let (_, problem) = client.call("POST", &promote, Some(&json!({})))?;
    problem["detail"].as_str()?.contains("only a learner").then_some(())
}

const VOTERS: [(&str, &str); 3] = [("n1", "voter"), ("n2", "voter"), ("n3", "voter")];

/// Waits until `node` is a voter again, with another disk than `before`.
#[track_caller]
fn wait_votes_with_new_disk(cluster: &Cluster, leader: usize, node: usize, before: &str) {
    let client = cluster.client(leader);
    let id = cluster.id(node);
    cluster.until(|| disk(&client, id).filter(|disk| disk != before));
    wait_for(cluster, leader, &VOTERS);
    wait_for(cluster, node, &VOTERS);
    // The joint configuration already lists the node as a voter, but still needs a quorum of the
    // old voters. So the change must be committed before an old voter is killed.
    cluster.until(|| is_complete(&client, id));
}

#[test]
fn a_node_that_lost_its_disk_rejoins_and_votes_with_the_new_disk() {
    let (mut cluster, leader) = three_nodes(&["--stabilisation", "300ms"]);
    let client = cluster.client(leader);
    client.put_with_retry("k", "kept");
    wait_for(&cluster, leader, &VOTERS);
    let wiped = (leader + 1) % 3;
    let other = (leader + 2) % 3;
    let id = cluster.id(wiped).to_owned();
    let before = disk(&client, &id).expect("the configuration names the disks");
    cluster.kill(wiped);
    fs::remove_dir_all(cluster.data_dir(wiped)).expect("the directory can be removed");
    cluster.start_node(wiped).expect("the process starts");
    wait_votes_with_new_disk(&cluster, leader, wiped, &before);
    put(&cluster, &client, "k1");
    // Now the quorum needs its vote and its data.
    cluster.kill(other);
    let client = cluster.client(wiped);
    put(&cluster, &client, "k2");
    let item = client.get_with_retry("k").expect("it is there");
    assert_eq!(item.value, "kept");
}

/// Waits until `leader` reports no replication lag for the node `id`.
fn has_caught_up(leader: &Client, id: &str) -> bool {
    let caught_up = wait_until(PATIENCE, || {
        let (_, body) = leader.call("GET", "/v1/replication", None)?;
        let replica = &body["nodes"][id];
        (replica["position"]["durable"]["lag_entries"] == 0).then_some(())
    });
    caught_up.is_some()
}

#[test]
fn with_memory_durability_a_killed_process_keeps_its_vote_and_a_reboot_costs_it() {
    let (mut cluster, leader) =
        three_nodes(&["--stabilisation", "300ms", "--durability", "memory"]);
    let client = cluster.client(leader);
    wait_for(&cluster, leader, &VOTERS);
    let dead = (leader + 1) % 3;
    let id = cluster.id(dead).to_owned();
    let before = disk(&client, &id).expect("the configuration names the disks");
    put(&cluster, &client, "k1");
    cluster.kill(dead);
    cluster.start_node(dead).expect("the process starts");
    put(&cluster, &client, "k2");
    assert!(has_caught_up(&client, &id), "{}", cluster.logs());
    assert_eq!(disk(&client, &id), Some(before.clone()), "{}", cluster.logs());
    cluster.kill(dead);
    // The same file change as after a reboot of the machine.
    fs::write(cluster.data_dir(dead).join("power/run"), "another one").expect("it is there");
    cluster.start_node(dead).expect("the process starts");
    cluster.until(|| disk(&client, &id).filter(|disk| *disk != before));
    wait_for(&cluster, leader, &VOTERS);
}

#[test]
fn a_node_restored_from_an_old_copy_returns_as_a_learner_and_votes_later() {
    let (mut cluster, leader) = three_nodes(&["--stabilisation", "300ms"]);
    let client = cluster.client(leader);
    wait_for(&cluster, leader, &VOTERS);
    let back = (leader + 1) % 3;
    let other = (leader + 2) % 3;
    let id = cluster.id(back).to_owned();
    let before = disk(&client, &id).expect("the configuration names the disks");
    put(&cluster, &client, "k1");
    cluster.kill(back);
    let directory = cluster.data_dir(back).to_owned();
    let older = directory.with_extension("older");
    copy(&directory, &older).expect("the disk has space");
    cluster.start_node(back).expect("the process starts");
    put(&cluster, &client, "k2");
    // The node has acknowledged entries that the copy lacks.
    assert!(has_caught_up(&client, &id), "{}", cluster.logs());
    cluster.kill(back);
    fs::remove_dir_all(&directory).expect("the directory can be removed");
    fs::rename(&older, &directory).expect("the place is free");
    cluster.start_node(back).expect("the process starts");
    wait_votes_with_new_disk(&cluster, leader, back, &before);
    put(&cluster, &client, "k3");
    // Now the quorum needs its vote.
    cluster.kill(other);
    let client = cluster.client(back);
    put(&cluster, &client, "k4");
    assert!(client.get_with_retry("k2").is_some(), "{}", cluster.logs());
}

#[test]
fn a_node_with_a_damaged_journal_sets_it_aside_and_copies_the_data_again() {
    let (mut cluster, leader) = three_nodes(&["--stabilisation", "300ms"]);
    let client = cluster.client(leader);
    wait_for(&cluster, leader, &VOTERS);
    let damaged = (leader + 1) % 3;
    let other = (leader + 2) % 3;
    let id = cluster.id(damaged).to_owned();
    let before = disk(&client, &id).expect("the configuration names the disks");
    for n in 0..20 {
        put(&cluster, &client, &format!("key {n}"));
    }
    // More records follow the damaged one. Otherwise the damage could look like a write that a
    // crash interrupted, which the node repairs itself.
    for key in ["key 20", "key 21"] {
        put(&cluster, &client, key);
        assert!(has_caught_up(&client, &id), "{}", cluster.logs());
    }
    cluster.kill(damaged);
    let directory = cluster.data_dir(damaged).to_owned();
    let files = |directory: &Path| -> Vec<String> {
        let names =
            fs::read_dir(directory).expect("a directory").map(|entry| entry.expect("an entry"));
        names.filter_map(|entry| entry.file_name().into_string().ok()).collect()
    };
    let mut harmed = 0;
    for name in files(&directory).iter().filter(|name| name.starts_with("journal-")) {
        let mut bytes = fs::read(directory.join(name)).expect("a file");
        if let Some(at) = bytes.windows(5).position(|window| window == b"key 7") {
            bytes[at] ^= 0x20;
            fs::write(directory.join(name), &bytes).expect("the file is writable");
            harmed += 1;
        }
    }
    assert_eq!(harmed, 1, "one segment contains the record");
    cluster.start_node(damaged).expect("the process starts");
    wait_votes_with_new_disk(&cluster, leader, damaged, &before);
    assert!(
        files(&directory).iter().any(|name| name.starts_with("aside-")),
        "the damaged files are kept"
    );
    // Now the quorum needs its vote and its data.
    cluster.kill(other);
    let client = cluster.client(damaged);
    put(&cluster, &client, "last");
    assert!(client.get_with_retry("key 7").is_some(), "{}", cluster.logs());
}

#[test]
fn a_demotion_that_the_autopilot_would_undo_is_refused() {
    let (cluster, leader) = ready_cluster(ClusterOptions::of(3));
    let follower = (leader + 1) % 3;
    let path = format!("/v1/members/{}/kind", cluster.id(follower));
    let body = json!({ "kind": "replica" });
    let (status, problem) = cluster.client(follower).call_with_retry("POST", &path, Some(&body));
    assert_eq!(status, 412, "{problem}");
    assert!(problem["detail"].to_string().contains("`cluster.autopilot = false`"), "{problem}");
}
