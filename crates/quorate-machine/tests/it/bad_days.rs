//! Faults around the start, the stop and the status of a node.

use quorate_core::{
    BootEpoch, Change, Configuration, DiskId, Instant, LogId, MemberKind, NodeId, Record,
    Recovered, Term,
};
use quorate_kv::{Answer, Reply, Revision};
use quorate_machine::{Effect, NodeInput, PeerMessage};
use quorate_membership::{self as gossip, Channel, Incarnation, Packet, State, Update};
use quorate_replication::ConsistencyLevel;

use crate::test_node::{LATE, TestNode, id, set};

/// A machine is replaced, and its clock is behind. The others remember the earlier process.
#[test]
fn a_node_stores_the_boot_epoch_with_which_it_replaced_its_predecessor() {
    let mut node = TestNode::without_cluster(3, &["10.0.0.2:7946"], &Recovered::default());
    let mut info = node.node.membership().own().clone();
    info.incarnation = Incarnation::first(BootEpoch(900));
    let update = Update {
        id: id("a"),
        state: State::Dead,
        gone_secs: 5,
        accusation: None,
        info: info.into(),
    };
    let packet = Packet {
        version: Packet::VERSION,
        name: Packet::name_hash("desk"),
        cluster: 0,
        from: id("b"),
        incarnation: Incarnation::first(BootEpoch(1)),
        view: 0,
        body: gossip::Body::Gossip { broadcasts: Vec::new() },
        updates: vec![update],
    };
    let from = "10.0.0.2:7946".parse().expect("an address");
    node.handle(NodeInput::Packet { from, over: Channel::Datagram, packet });
    let stored = node.effects.iter().rev().find_map(|effect| match effect {
        Effect::Persist { record: Record::Identity(identity), .. } => Some(identity.boot),
        _ => None,
    });
    assert_eq!(stored, Some(BootEpoch(901)));
}

#[test]
fn a_stopping_follower_waits_for_the_outcome_of_forwarded_writes() {
    let mut node = TestNode::new(&["a", "b", "c"]);
    node.handle(NodeInput::PeerConnected { peer: id("b"), disk: DiskId::NONE });
    node.follow("b", Term(1));
    node.ask(1, LATE, set("k", "v"));
    let (sent, _) = node.forwards("b")[0];
    node.handle(NodeInput::Stop);
    assert!(node.node.is_finishing() && node.answers(1).is_empty());
    let reply = Reply::Set { mod_revision: Revision(1), version: 1 };
    let at = LogId::new(1, 2);
    let reached = ConsistencyLevel::Quorum;
    let written = Answer::Written { reply, at, reached, acked: Vec::new() };
    node.receive("b", PeerMessage::Answer { id: sent, answer: written });
    assert!(matches!(node.answers(1)[..], [Answer::Written { .. }]));
    assert!(!node.node.is_finishing());
}

#[test]
fn a_stopping_single_node_answers_its_last_writes() {
    let mut node = TestNode::new(&["a"]);
    node.sync();
    node.run_until(Instant::from_millis(5_000), true);
    node.ask(1, LATE, set("k", "v"));
    node.handle(NodeInput::Stop);
    assert!(node.node.is_finishing() && node.answers(1).is_empty());
    node.run_until(Instant::from_millis(5_100), true);
    assert!(matches!(node.answers(1)[..], [Answer::Written { .. }]), "{:?}", node.answers(1));
    assert!(!node.node.is_finishing());
}

#[test]
fn the_status_shows_the_members_before_a_change_until_that_is_complete() {
    let mut status = TestNode::new(&["a", "b", "c"]).node.status();
    let before = Configuration::of_voters(["a", "b", "c"].map(id));
    let mut learning = before.clone();
    learning.members.insert(id("d"), Configuration::of_voters([id("d")]).members[&id("d")].clone());
    learning.members.get_mut(&id("d")).expect("it was added").kind = MemberKind::Learner;
    let replace = Change::Replace { old: id("c"), new: id("d"), may_return: true };
    status.configuration = learning.after(&replace).expect("the change is possible");
    status.before_change = Some(learning);
    let kind = |name| status.committed_configuration().kind(&id(name));
    assert_eq!(kind("d"), Some(MemberKind::Learner));
    assert_eq!(kind("c"), Some(MemberKind::Voter));
    // Only `a` runs. The change needs a majority of the old and of the new voters.
    assert_eq!(status.change_waits_for(), ["b", "c", "d"].map(id));
    status.connected = ["b", "c"].map(id).into_iter().collect();
    assert_eq!(status.change_waits_for(), Vec::<NodeId>::new());
}
