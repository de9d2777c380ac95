//! `quoratectl` with real processes: recovery after the loss of the quorum, and an aborted
//! bootstrap.

use std::fs;

use quorate_core::{
    BootEpoch, BootstrapBallot, BootstrapPromise, BootstrapProposal, ClusterId, Configuration,
    DiskId, Identity, LeaseTiming, Member, MemberKind, NodeId, Record,
};
use quorate_storage::{FileDisk, Journal, Options};
use quorate_tests::{Cluster, ClusterOptions};
use serde_json::Value;

use crate::common::{ctl, prepared, single_node, three_nodes};

fn directory(cluster: &Cluster, node: usize) -> String {
    cluster.data_dir(node).display().to_string()
}

fn inspect(cluster: &Cluster, node: usize) -> Value {
    let (code, message) = ctl(&["inspect", "--data-dir", &directory(cluster, node), "-o", "json"]);
    assert_eq!(code, 0, "{message}");
    serde_json::from_str(&message).expect("it is JSON")
}

#[test]
fn a_recovered_node_keeps_all_committed_writes_and_others_can_join() {
    let (mut cluster, leader) = three_nodes(&["--stabilisation", "300ms"]);
    let client = cluster.client(leader);
    let mut revision = 0;
    for n in 0..20 {
        // A strong write, so that the remaining node has it.
        let body = serde_json::json!({ "value": format!("v{n}"), "consistency": "strong" });
        let answer = cluster.until(|| {
            let (status, answer) = client.call("PUT", &format!("/v1/kv/k{n}"), Some(&body))?;
            (status == 200).then_some(answer)
        });
        revision = answer["mod_revision"].as_u64().expect("a revision");
    }
    let left = (leader + 1) % 3;
    let others = [leader, (leader + 2) % 3];
    let name = cluster.id(left).to_owned();
    let recover = |cluster: &Cluster, name: &str| {
        let directory = directory(cluster, left);
        ctl(&["recover", "--from-this-node", "--data-dir", &directory, "--confirm", name])
    };
    for other in others {
        cluster.kill(other);
        fs::remove_dir_all(cluster.data_dir(other)).expect("it is there");
    }
    assert_eq!(inspect(&cluster, left)["in_use"], true);
    let (code, message) = recover(&cluster, &name);
    assert_eq!(code, 3, "{message}");
    assert!(message.contains("stop the node first"), "{message}");
    cluster.kill(left);
    let before = inspect(&cluster, left);
    let (code, message) = recover(&cluster, "wrong-name");
    assert_eq!(code, 3, "{message}");
    assert_eq!(inspect(&cluster, left), before, "nothing changes without confirmation");
    fs::create_dir(cluster.data_dir(left).join("merged")).expect("it is writable");
    let (code, message) = recover(&cluster, &name);
    assert_eq!(code, 0, "{message}");
    assert!(message.contains("but keep `merged`"), "{message}");
    assert!(message.contains("its old --node-id"), "{message}");
    for other in others {
        assert!(message.contains(cluster.id(other)), "{message}");
    }

    cluster.start_node(left).expect("the node restarts");
    cluster.ready();
    let client = cluster.client(left);
    for n in 0..20 {
        let item = client.get_with_retry(&format!("k{n}")).expect("it is there");
        assert_eq!(item.value, format!("v{n}"));
    }
    let next = client.put_with_retry("k0", "new");
    assert!(next > revision + (1 << 40), "{next} after {revision}");

    for other in others {
        let joins = ["--min-nodes", "1", "--join"].map(str::to_owned);
        cluster.start_node_with(other, &joins).expect("the node starts");
    }
    // Until the change is committed, a quorum needs the recovered node.
    let promote = format!("/v1/members/{}/promote", cluster.id(others[0]));
    cluster.until(|| {
        let (_, info) = client.call("GET", "/v1/cluster", None)?;
        let (_, problem) = client.call("POST", &promote, Some(&serde_json::json!({})))?;
        let complete = problem["detail"].as_str()?.contains("only a learner");
        (info["quorum"]["voters"] == 3 && complete).then_some(())
    });
    // Now the two new nodes have all data and are a quorum.
    cluster.kill(left);
    let leader = cluster.ready();
    let item = cluster.client(leader).get_with_retry("k0").expect("it is there");
    assert_eq!((item.value.as_str(), item.mod_revision), ("new", next));
}

#[test]
fn a_journal_that_is_cut_short_is_reported_as_a_possible_loss() {
    const WARNING: &str = "may be incomplete and lack acknowledged writes";
    let mut cluster = single_node();
    cluster.client(0).put_with_retry("k", &"x".repeat(20_000));
    cluster.kill(0);
    let data = directory(&cluster, 0);
    let files = fs::read_dir(&data).unwrap().map(|file| file.unwrap().path());
    let newest = files.filter(|path| path.to_string_lossy().contains("journal-")).max().unwrap();
    fs::File::options().write(true).open(newest).unwrap().set_len(16_384).unwrap();

    let (_, message) = ctl(&["inspect", "--data-dir", &data]);
    assert!(message.contains(WARNING), "{message}");
    let (_, message) =
        ctl(&["recover", "--from-this-node", "--data-dir", &data, "--confirm", "wrong-name"]);
    assert!(message.contains(WARNING), "{message}");
    cluster.start_node(0).expect("the node restarts");
    cluster.until(|| cluster.log(0).contains(WARNING).then_some(()));
}

#[test]
fn a_recovered_node_and_its_old_cluster_refuse_each_other() {
    let (mut cluster, leader) = three_nodes(&[]);
    cluster.client(leader).put_with_retry("k", "old");
    for node in 0..3 {
        cluster.kill(node);
    }
    // The recovery is a mistake here, because the other two nodes are a quorum.
    let data = directory(&cluster, 0);
    let (code, message) =
        ctl(&["recover", "--from-this-node", "--data-dir", &data, "--confirm", "n1"]);
    assert_eq!(code, 0, "{message}");
    for node in 0..3 {
        cluster.start_node(node).expect("the node restarts");
    }
    let clients: Vec<_> = (0..3).map(|node| cluster.client(node)).collect();
    cluster.until(|| {
        let alone = clients[0].leader()? == "n1" && clients[0].put("k", "new").ok().is_some();
        let others = clients[1].leader()? != "n1" && clients[1].put("k", "on").ok().is_some();
        let refused = (0..3).any(|node| cluster.log(node).contains("refused this node"));
        (alone && others && refused).then_some(())
    });
    for (client, wanted) in clients.iter().zip(["new", "on", "on"]) {
        let item = client.get_with_retry("k").expect("it is there");
        assert_eq!(item.value, wanted, "{}", cluster.logs());
    }
}

/// Writes the data directory of a first member that has accepted the bootstrap, but never learnt
/// its result.
fn accepted(cluster: &Cluster, node: usize, proposal: &BootstrapProposal) {
    let id = NodeId::new(cluster.id(node)).expect("a valid node id");
    let disk = proposal.configuration.disk(&id).expect("it is named");
    let boot = BootEpoch(1);
    let lease = LeaseTiming::NONE;
    let identity = Identity { node: id.clone(), cluster: ClusterId::NONE, boot, disk, lease };
    let proposer = NodeId::new("n3").expect("a valid node id");
    let ballot = BootstrapBallot { round: 1, priority: 100, proposer: Some(proposer) };
    let promise =
        BootstrapPromise { promised: ballot.clone(), accepted: Some((ballot, proposal.clone())) };
    let directory = FileDisk::open(cluster.data_dir(node)).expect("it is free");
    let (mut journal, _) =
        Journal::open(Box::new(directory), Options::default()).expect("it is new");
    for record in [Record::Identity(identity), Record::BootstrapPromise(promise)] {
        journal.write(&record).expect("it fits");
    }
    journal.mark_durable().expect("the disk works");
}

#[test]
fn a_bootstrap_that_waits_for_a_lost_node_can_be_aborted_and_repeated() {
    let mut cluster = prepared(ClusterOptions::default());
    let members = (0..3).map(|node| {
        let address = cluster.cluster_address(node).to_owned();
        let disk = DiskId(node as u64 + 1);
        let member = Member { kind: MemberKind::Voter, priority: 100, address, disk };
        (NodeId::new(cluster.id(node)).expect("a valid node id"), member)
    });
    let configuration = Configuration::of_members(members.collect());
    let proposal = BootstrapProposal { cluster: ClusterId(77), configuration };
    accepted(&cluster, 0, &proposal);
    accepted(&cluster, 1, &proposal);
    // n3 proposed the bootstrap and is lost forever. A new node alone does not help.
    let fourth = cluster.add_node().expect("a port is free");
    let there = [0, 1, fourth];
    for node in there {
        cluster.start_node(node).expect("the process starts");
    }
    cluster.until(|| {
        there.iter().find_map(|node| {
            let (_, info) = cluster.client(*node).call("GET", "/v1/cluster", None)?;
            info["advice"].to_string().contains("waiting for the answer of n3").then_some(())
        })
    });
    for node in there {
        cluster.kill(node);
    }
    for node in there {
        let directory = directory(&cluster, node);
        let name = cluster.id(node).to_owned();
        let (code, message) =
            ctl(&["bootstrap", "abort", "--data-dir", &directory, "--confirm", &name]);
        assert_eq!(code, 0, "{message}");
        assert_eq!(message.contains("n3"), node != fourth, "{message}");
    }
    for node in there {
        cluster.start_node(node).expect("the node restarts");
    }
    let leader = cluster.ready();
    cluster.client(leader).put_with_retry("k", "v");
    let found = inspect(&cluster, leader);
    assert_ne!(found["cluster_id"], proposal.cluster.to_string());
    let (code, message) = ctl(&["bootstrap", "abort", "--data-dir", &directory(&cluster, leader)]);
    assert_eq!(code, 3, "{message}");
}
