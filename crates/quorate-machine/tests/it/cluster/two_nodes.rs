//! Two data nodes: a lone voter with a replica, or two voters.

use std::time::Duration;

use quorate_core::{
    Change, ClusterTime, Configuration, Entry, Instant, LogId, LogIndex, LogView as _, MemberKind,
    Payload, Recovered, Term,
};
use quorate_election::{Message as Vote, Role};
use quorate_kv::{Answer, Failure, Request};
use quorate_machine::{AutopilotConfig, Effect, NodeInput, PeerMessage};
use quorate_replication::{ConsistencyLevel as Level, Message as Log};

use crate::test_node::{LATE, TestNode, id, set, set_strong};

/// `a` leads as the only voter, and the replica `b` has its whole log.
fn voter_and_replica() -> TestNode {
    let mut configuration = Configuration::of_voters(["a", "b"].map(id));
    configuration.members.get_mut(&id("b")).expect("it is there").kind = MemberKind::Replica;
    let mut node = TestNode::with_configuration(configuration);
    node.sync();
    node.connect("b");
    node.run_until(Instant::from_millis(1_000), true);
    assert_eq!(node.node.voter().role(), Role::Leader, "no other node is asked");
    node.catches_up();
    node
}

impl TestNode {
    /// `b` keeps up during two checks of the leader, and acknowledges everything.
    fn catches_up(&mut self) {
        for _ in 0..4 {
            self.holds_all("b");
            self.run_until(self.now + Duration::from_millis(40), true);
        }
        self.holds_all("b");
    }

    /// The number of nodes that hold the write of request `number`, as its answer says.
    fn holders(&self, number: u64) -> Option<usize> {
        match self.answers(number)[..] {
            [] => None,
            [Answer::Written { reached: Level::Quorum, acked, .. }] => Some(acked.len()),
            ref other => panic!("{other:?}"),
        }
    }

    fn is_told_to_campaign(&self) -> bool {
        self.effects.iter().any(|effect| {
            matches!(effect, Effect::Send { to, message: PeerMessage::Election(told), .. }
                if *to == id("b") && matches!(told, Vote::TimeoutNow { .. }))
        })
    }
}

#[test]
fn x15_a_write_has_two_copies_as_long_as_the_replica_keeps_up() {
    let mut node = voter_and_replica();
    node.ask(1, LATE, set("k", "v"));
    node.run_until(node.now, true);
    let log = node.node.log();
    assert_eq!(log.commit(), log.tip().index, "a single vote commits it");
    assert_eq!(node.holders(1), None);
    node.holds_all("b");
    assert_eq!(node.holders(1), Some(2));
    // The replica falls silent. Writes are delayed only briefly, and answers name the single
    // holder.
    node.ask(2, LATE, set("k", "w"));
    node.run_until(node.now + Duration::from_millis(20), true);
    assert_eq!(node.holders(2), None);
    node.run_until(node.now + Duration::from_millis(400), true);
    assert_eq!(node.holders(2), Some(1));
    node.ask(3, LATE, set("k", "x"));
    node.run_until(node.now, true);
    assert_eq!(node.holders(3), Some(1), "later writes do not wait for it");
    node.catches_up();
    node.ask(4, LATE, set("k", "y"));
    node.run_until(node.now, true);
    assert_eq!(node.holders(4), None, "it is back");
}

#[test]
fn x8_a_strong_write_waits_for_the_replica_however_long_it_takes() {
    let mut node = voter_and_replica();
    node.ask(1, LATE, set_strong("k", "v"));
    node.run_until(node.now + Duration::from_millis(1_000), true);
    assert!(node.answers(1).is_empty());
    node.ask(2, LATE, set_strong("k", "w"));
    let missing = vec![id("b")];
    let unavailable = Failure::Unavailable { level: Level::Strong, missing };
    assert_eq!(node.answers(2), [&Answer::Failed(unavailable)]);
    node.holds_all("b");
    assert!(matches!(node.answers(1)[..], [Answer::Written { reached: Level::Strong, .. }]));
}

#[test]
fn x8_a_replica_that_became_a_learner_delays_earlier_strong_writes_only() {
    let mut node = voter_and_replica();
    node.ask(1, LATE, set_strong("k", "v"));
    let learns = Change::Recast { kinds: [(id("b"), MemberKind::Learner)].into() };
    node.ask(2, LATE, Request::Change(learns));
    node.run_until(node.now + Duration::from_millis(10), true);
    assert!(matches!(node.answers(2)[..], [Answer::Changed { .. }]), "{:?}", node.answers(2));
    node.ask(3, LATE, set_strong("k", "w"));
    node.run_until(node.now + Duration::from_millis(10), true);
    let strong =
        |answers: &[&Answer]| matches!(answers, [Answer::Written { reached: Level::Strong, .. }]);
    assert!(strong(&node.answers(3)), "{:?}", node.answers(3));
    assert!(node.answers(1).is_empty());
    node.holds_all("b");
    assert!(strong(&node.answers(1)));
}

/// The target acknowledges the change and all later entries, and then leads.
fn takes_over(node: &mut TestNode) {
    let configuration = |node: &TestNode| node.node.log().configuration().clone();
    node.run_until(node.now, true);
    assert!(configuration(node).is_joint());
    assert!(!node.is_told_to_campaign(), "both must hold the change first");
    node.holds_all("b");
    assert!(configuration(node).voters().eq([&id("b")]));
    assert!(!node.is_told_to_campaign(), "it lacks the final configuration");
    node.holds_all("b");
    assert!(node.is_told_to_campaign());
    let term = node.node.voter().term().next();
    node.follow("b", term);
    assert_eq!(node.node.voter().leader(), Some(&id("b")));
}

#[test]
fn the_only_vote_moves_with_the_leadership() {
    let mut node = voter_and_replica();
    node.ask(1, LATE, Request::TransferLeadership { to: Some(id("b")) });
    takes_over(&mut node);
    let term = node.node.voter().term();
    assert_eq!(node.answers(1), [&Answer::TransferCompleted { leader: id("b"), term }]);
}

#[test]
fn a_stopping_lone_voter_waits_until_the_replica_leads() {
    let mut node = voter_and_replica();
    node.handle(NodeInput::Stop);
    assert!(node.node.is_transferring_leadership());
    assert!(node.node.transfer_patience() > Duration::from_secs(1));
    takes_over(&mut node);
    assert!(!node.node.is_transferring_leadership());
}

#[test]
fn a_vote_moves_to_no_silent_replica_and_a_stopping_node_waits_for_it() {
    let mut node = voter_and_replica();
    node.run_until(node.now + Duration::from_millis(500), true);
    node.ask(1, LATE, Request::TransferLeadership { to: None });
    assert_eq!(node.answers(1), [&Answer::Failed(Failure::NoTransferTarget)]);
    node.handle(NodeInput::Stop);
    assert!(node.node.is_transferring_leadership());
    assert!(!node.node.log().configuration().is_joint());
    node.holds_all("b");
    takes_over(&mut node);
}

/// The voters `a` and `b` with autopilot.
fn two_voters() -> TestNode {
    let configuration = Configuration::of_voters(["a", "b"].map(id));
    let mut setup = TestNode::setup_of(configuration);
    setup.autopilot = Some(AutopilotConfig::default());
    let mut node = TestNode::start(setup, &Recovered::default());
    node.sync();
    node.connect("b");
    node
}

#[test]
fn a_stopping_follower_asks_the_other_voter_to_take_its_vote_away() {
    let mut node = two_voters();
    let term = Term(1);
    node.follow("b", term);
    node.handle(NodeInput::Stop);
    asks_to_lose_its_vote(&mut node, term);
}

/// Its vote is needed to elect the leader that can take the vote away.
#[test]
fn a_stopping_follower_without_a_leader_waits_for_one() {
    let mut node = two_voters();
    node.handle(NodeInput::Stop);
    assert!(node.node.is_transferring_leadership());
    let term = Term(1);
    node.follow("b", term);
    asks_to_lose_its_vote(&mut node, term);
}

/// `a` asks the leader `b` to take its vote away, and waits until the change is complete.
fn asks_to_lose_its_vote(node: &mut TestNode, term: Term) {
    let change = Change::Recast { kinds: [(id("a"), MemberKind::Replica)].into() };
    let asked = Request::Change(change.clone());
    assert!(node.forwards("b").iter().any(|(_, request)| **request == asked));
    assert!(node.node.is_transferring_leadership(), "the change needs its acknowledgement");
    // It receives the joint configuration, and then the final one.
    let joint = node.node.log().configuration().after(&change).expect("it makes sense");
    let entry = |index, configuration| Entry {
        id: LogId { term, index: LogIndex(index) },
        time: ClusterTime::ZERO,
        payload: Payload::Configuration(configuration),
    };
    for configuration in [joint.clone(), joint.without_outgoing()] {
        assert!(node.node.is_transferring_leadership());
        let prev = node.node.log().tip();
        let entries = vec![entry(prev.index.0 + 1, configuration)];
        let commit = prev.index;
        let append = Log::Append { term, prev, commit, attempt: 1, entries };
        node.receive("b", PeerMessage::Replication(append));
        node.sync();
    }
    assert!(!node.node.is_transferring_leadership());
}

#[test]
fn a_stopping_follower_is_not_finished_while_its_vote_is_needed() {
    let mut node = two_voters();
    let term = Term(1);
    node.follow("b", term);
    node.handle(NodeInput::Stop);
    assert!(node.node.is_finishing());
    asks_to_lose_its_vote(&mut node, term);
    assert!(!node.node.is_finishing());
}
