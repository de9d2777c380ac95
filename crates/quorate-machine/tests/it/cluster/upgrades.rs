//! The finalization of a state machine's version, and builds that don't support it.

use std::time::Duration;

use quorate_core::{Applied, Configuration, LogView as _, MemberKind, Outbox, Record, Recovered};
use quorate_kv::{Command, Op, Request, StateMachineOp};
use quorate_machine::{AutopilotConfig, Effect, NamedStateMachine, NodeMachine};
use quorate_raft::StateMachine;
use quorate_raft::internal::finalization;
use quorate_replication::ConsistencyLevel;
use serde::{Deserialize, Serialize};

use crate::cluster::members::{FIRST, Scene};
use crate::seeded_bugs::assert_found;
use crate::test_node::{LATE, TestNode, id};

#[derive(Clone, Serialize, Deserialize)]
struct Shop<const VERSION: u32>;

impl<const VERSION: u32> StateMachine for Shop<VERSION> {
    const VERSION: u32 = VERSION;
    type Command = ();
    type Reply = ();
    fn apply(&mut self, _: Applied, (): ()) {}
}

fn shop<const VERSION: u32>() -> Option<NamedStateMachine> {
    Some(NamedStateMachine::new("shop", Shop::<VERSION>))
}

fn finalize() -> Request {
    let op = Op::StateMachine(StateMachineOp::Apply {
        name: "shop".to_owned(),
        command: finalization(2),
    });
    Request::Write { command: Command { tag: None, op }, level: ConsistencyLevel::Quorum }
}

#[test]
fn a_node_of_an_older_version_joins_only_before_finalization() {
    let mut scene = Scene::with(
        &[("a", MemberKind::Voter), ("b", MemberKind::Voter)],
        AutopilotConfig::default(),
        shop::<2>(),
    );
    scene.state_machine = "shop";
    for name in ["b", "c"] {
        scene.start(name, FIRST, MemberKind::Voter);
        scene.run(3);
    }
    scene.node.ask(1, LATE, finalize());
    scene.run(1);
    scene.start("d", FIRST, MemberKind::Voter);
    scene.run(3);
    assert_eq!(scene.node.node.state_machine_version(), Some(2));
    assert!(scene.node.node.log().configuration().ids().eq(&["a", "b", "c"].map(id)));
}

/// A cluster of one node that began at version 1, and whose program supports version 2 now.
fn upgraded_program() -> (TestNode, Recovered) {
    let setup = || TestNode::setup_of(Configuration::of_voters([id("a")]));
    let mut node = TestNode::start_with(setup(), shop::<1>(), &Recovered::default());
    node.run_until(node.now + Duration::from_secs(3), true);
    let mut disk = Recovered::default();
    store(&mut node, &mut disk);
    let mut node = TestNode::start_with(setup(), shop::<2>(), &disk);
    node.run_until(node.now + Duration::from_secs(3), true);
    store(&mut node, &mut disk);
    assert_eq!(node.node.state_machine_version(), Some(1));
    (node, disk)
}

fn store(node: &mut TestNode, disk: &mut Recovered) {
    for effect in std::mem::take(&mut node.effects) {
        match effect {
            Effect::Persist { record: Record::Entries(entries), .. } => {
                disk.entries.extend(entries);
            }
            Effect::Persist { record: Record::Commit(commit), .. } => disk.commit = commit,
            Effect::Persist { record: Record::Ballot(ballot), .. } => disk.ballot = ballot,
            Effect::Persist { record: Record::Identity(identity), .. } => {
                disk.identity = Some(identity);
            }
            _ => {}
        }
    }
}

#[test]
fn an_older_build_does_not_start_on_an_uncommitted_finalization() {
    let (mut node, mut disk) = upgraded_program();
    let starts = |disk: &Recovered| {
        let setup = TestNode::setup_without_cluster(1, &[]);
        let out = &mut Outbox::new();
        NodeMachine::with_state_machine(setup, shop::<1>(), disk, 1, LATE, out).map(drop)
    };
    assert_eq!(starts(&disk), Ok(()));
    node.ask(1, LATE, finalize());
    node.run_until(node.now + Duration::from_millis(1), false);
    store(&mut node, &mut disk);
    assert_eq!(node.node.state_machine_version(), Some(1));
    let refused = format!("{:?}", starts(&disk));
    assert!(refused.contains("`shop` is at version 2, but this program supports 1"), "{refused}");
}

#[test]
fn finalization_triggers_a_snapshot() {
    let (mut node, _) = upgraded_program();
    node.ask(1, LATE, finalize());
    node.run_until(node.now + Duration::from_millis(100), true);
    assert!(node.effects.iter().any(|effect| matches!(effect, Effect::Encode(_))));
}

#[test]
#[ignore = "slow"]
fn every_seeded_bug_is_found() {
    assert_found("older-program-joins", a_node_of_an_older_version_joins_only_before_finalization);
    assert_found(
        "starts-on-unreadable-tail",
        an_older_build_does_not_start_on_an_uncommitted_finalization,
    );
    assert_found("upgrade-without-snapshot", finalization_triggers_a_snapshot);
}
