//! When an ephemeral node that has drained may stop.

use std::time::Duration;

use quorate_core::{
    ClusterTime, Configuration, Entry, LogId, LogIndex, LogView as _, MemberKind, Payload,
    Recovered, Term,
};
use quorate_kv::Answer;
use quorate_machine::LeavePhase;
use quorate_machine::{NodeInput, PeerMessage, make_ephemeral};

use crate::test_node::{TestNode, id};

fn three_voters() -> Configuration {
    Configuration::of_voters(["a", "b", "c"].map(id))
}

fn with_a_as_learner() -> Configuration {
    let mut configuration = three_voters();
    configuration.members.get_mut(&id("a")).expect("a member").kind = MemberKind::Learner;
    configuration
}

/// The ephemeral node `a`, which follows `b` and has drained.
fn drained_node(configuration: Configuration) -> TestNode {
    let mut setup = TestNode::setup_of(configuration);
    make_ephemeral(&mut setup.tags, Duration::from_secs(5));
    let mut node = TestNode::start(setup, &Recovered::default());
    node.sync();
    node.connect("b");
    node.follow("b", Term(1));
    node.handle(NodeInput::Leaving(LeavePhase::Drained));
    node
}

#[test]
fn a_learner_stays_until_its_removal_is_committed() {
    let mut node = drained_node(with_a_as_learner());
    assert!(!node.node.has_left(), "the leader may have just given it a vote");

    let (request, _) = node.forwards("b")[0];
    let configuration = Configuration::of_voters(["b", "c"].map(id));
    let answer = Answer::Changed { at: LogId::new(1, 2), configuration };
    node.receive("b", PeerMessage::Answer { id: request, answer });
    assert!(node.node.has_left());
}

#[test]
fn a_voter_stays_during_the_joint_consensus_that_takes_its_vote() {
    let mut node = drained_node(three_voters());
    let joint = Configuration { outgoing: Some(three_voters().members), ..with_a_as_learner() };
    let prev = node.node.log().tip();
    let entry = Entry {
        id: LogId::new(1, prev.index.0 + 1),
        time: ClusterTime::ZERO,
        payload: Payload::Configuration(joint),
    };
    let append = quorate_replication::Message::Append {
        term: Term(1),
        prev,
        commit: LogIndex::ZERO,
        attempt: 1,
        entries: vec![entry],
    };
    node.receive("b", PeerMessage::Replication(append));
    node.sync();

    assert!(node.node.status().configuration.is_joint());
    assert!(!node.node.has_left(), "the outgoing voters still need a majority");
}
