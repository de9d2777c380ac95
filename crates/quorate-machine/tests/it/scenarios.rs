//! Regression tests: sequences of events at a single node.

use std::time::Duration;

use quorate_core::{DiskId, Instant, LogId, LogIndex, LogView as _, Term};
use quorate_election::{Message as Vote, Role};
use quorate_kv::{Answer, Failure, Request, UnknownOutcome};
use quorate_machine::{Effect, NodeInput, PeerMessage};
use quorate_replication::{Config, Message as Log};

use crate::requests::levels::elect;
use crate::test_node::{LATE, TestNode, get, id, set};

#[test]
fn a_write_beside_a_snapshot_is_acknowledged_when_both_are_durable() {
    let mut node = TestNode::with(&["a"], Config { compact_log_entries: 5, ..Config::default() });
    node.sync();
    node.run_until(Instant::from_millis(2_000), true);
    let deadline = Instant::from_millis(9_000);
    node.ask(1, deadline, set("k", "v"));
    node.run_until(Instant::from_millis(2_001), false);
    let first = node.written;
    node.ask(2, deadline, set("k", "w"));
    node.run_until(Instant::from_millis(2_002), false);
    let second = node.written;
    // The first write commits, and the log is compacted up to it.
    node.handle(NodeInput::Persisted(first));
    node.run_until(Instant::from_millis(2_003), false);
    assert!(node.written > second, "a snapshot is on its way behind the second write");
    // One sync makes both durable.
    node.sync();
    node.run_until(Instant::from_millis(2_004), false);
    assert!(matches!(node.answers(2)[..], [Answer::Written { .. }]), "{:?}", node.answers(2));
}

#[test]
fn large_answers_do_not_all_leave_in_one_turn() {
    let mut node = TestNode::new(&["a"]);
    node.sync();
    node.run_until(Instant::from_millis(2_000), true);
    let deadline = Instant::from_millis(9_000);
    node.ask(1, deadline, set("k", "v".repeat(600 << 10).leak()));
    node.run_until(Instant::from_millis(2_001), true);
    for number in 2..=6 {
        node.ask(number, deadline, get("k"));
    }
    let answered = |node: &TestNode| (2..=6).filter(|it| !node.answers(*it).is_empty()).count();
    assert_eq!(answered(&node), 2);
    node.run_until(Instant::from_millis(2_002), true);
    assert_eq!(answered(&node), 5);
}

/// The node `a` leads `a`, `b` and `c`; its first entry is not committed yet.
pub(crate) fn leader_of_three(replication: Config) -> TestNode {
    let mut node = TestNode::with(&["a", "b", "c"], replication);
    node.sync();
    let mut end = 100;
    while node.node.voter().role() != Role::Leader {
        node.run_until(Instant::from_millis(end), true);
        let term = node.node.voter().term();
        let tip = LogId::new(0, 1);
        let granted = true;
        let reply = Vote::PreVoteReply { term, asked: term, granted, tip };
        node.receive("b", PeerMessage::Election(reply));
        node.sync();
        let term = node.node.voter().term();
        let reply = Vote::VoteReply { term, granted, tip };
        node.receive("b", PeerMessage::Election(reply));
        end += 100;
        assert!(end < 10_000 && node.node.voter().term() <= Term(1), "it is elected at once");
    }
    node
}

#[test]
fn a_leader_with_too_many_reads_refuses_further_ones() {
    let mut node = leader_of_three(Config { waiting_reads: 2, ..Config::default() });
    for number in 1..=3 {
        node.ask(number, LATE, get("k"));
    }
    assert_eq!(node.answers(3), [&Answer::Failed(Failure::Overloaded)]);
    assert!(node.answers(1).is_empty());
}

/// The leader of three begins to transfer leadership to `b`, which has the whole log.
fn start_transfer(node: &mut TestNode) {
    node.handle(NodeInput::PeerConnected { peer: id("b"), disk: DiskId::NONE });
    let term = node.node.voter().term();
    let matched = node.node.log().tip().index;
    let appended = Log::Appended { term, attempt: 1, matched, commit: matched };
    node.receive("b", PeerMessage::Replication(appended));
    let end = node.now;
    node.run_until(end, true);
    assert_eq!(node.node.log().commit(), node.node.log().tip().index);
    node.ask(1, LATE, Request::TransferLeadership { to: None });
    node.run_until(end, true);
    let told = |effect: &Effect| {
        let campaign = PeerMessage::Election(Vote::TimeoutNow { term, tip: node.node.log().tip() });
        matches!(effect, Effect::Send { to, message, .. } if *to == id("b") && *message == campaign)
    };
    assert!(node.effects.iter().any(told), "b is told to campaign");
}

#[test]
fn a_write_during_a_transfer_is_forwarded_to_the_new_leader() {
    let mut node = leader_of_three(Config::default());
    start_transfer(&mut node);
    let term = node.node.voter().term().next();
    let tip = node.node.log().tip();
    node.ask(2, LATE, set("k", "v"));
    node.receive("b", PeerMessage::Election(Vote::VoteAtOnce { term, tip }));
    node.sync();
    assert_eq!(node.node.log().tip(), tip, "nothing was appended");
    node.receive("b", PeerMessage::Election(Vote::Heartbeat { term, held: LogIndex::ZERO }));
    assert_eq!(node.answers(1), [&Answer::TransferCompleted { leader: id("b"), term }]);
    assert!(node.answers(2).is_empty(), "{:?}", node.answers(2));
    assert_eq!(node.forwards("b").len(), 1);
}

#[test]
fn a_write_during_a_failed_transfer_is_served_afterwards() {
    let mut node = leader_of_three(Config::default());
    start_transfer(&mut node);
    let tip = node.node.log().tip();
    node.ask(2, LATE, set("k", "v"));
    let term = node.node.voter().term();
    for _ in 0..20 {
        // The target answers heartbeats, but does not campaign.
        node.receive("b", PeerMessage::Election(Vote::HeartbeatReply { term }));
        node.run_until(node.now + Duration::from_millis(20), true);
    }
    // It was told to campaign, and may still do so.
    assert_eq!(node.answers(1), [&Answer::Unknown(UnknownOutcome::TransferPending)]);
    assert_eq!(node.node.voter().term(), term);
    assert_eq!(node.node.log().tip().index, tip.index.next());
}

#[test]
fn a_stopping_leader_transfers_its_leadership_first() {
    let mut node = leader_of_three(Config::default());
    start_transfer(&mut node);
    let term = node.node.voter().term().next();
    let tip = node.node.log().tip();
    node.handle(NodeInput::Stop);
    assert!(node.node.is_transferring_leadership());
    node.receive("b", PeerMessage::Election(Vote::VoteAtOnce { term, tip }));
    node.sync();
    node.receive("b", PeerMessage::Election(Vote::Heartbeat { term, held: LogIndex::ZERO }));
    assert!(!node.node.is_transferring_leadership());
    assert_eq!(node.node.voter().leader(), Some(&id("b")));
}

#[test]
fn a_held_write_is_forwarded_when_the_new_leader_is_first_heard_by_heartbeat() {
    let mut node = leader_of_three(Config::default());
    start_transfer(&mut node);
    node.ask(2, LATE, set("k", "v"));
    let term = node.node.voter().term().next();
    // The target's request for a vote was lost.
    node.follow("b", term);
    assert_eq!(node.forwards("b").len(), 1);
}

#[test]
fn writes_held_during_a_transfer_are_limited_in_bytes() {
    let config = Config { uncommitted_bytes: 1_000, command_bytes: 1_000, ..Config::default() };
    let mut node = leader_of_three(config);
    start_transfer(&mut node);
    for number in 2..100 {
        node.ask(number, LATE, set("k", "a value of thirty bytes or so .."));
    }
    let refused =
        (2..100).filter(|number| node.answers(*number) == [&Answer::Failed(Failure::Overloaded)]);
    assert!((60..98).contains(&refused.count()));
}

/// After the host of a leader has vanished, no answer comes, and the stream to it may take minutes
/// to break.
#[test]
fn a_read_is_repeated_at_the_next_leader_and_a_write_is_not() {
    let mut node = TestNode::new(&["a", "b", "c"]);
    for peer in ["b", "c"] {
        node.handle(NodeInput::PeerConnected { peer: id(peer), disk: DiskId::NONE });
    }
    let mut is_led_by = |leader, term| {
        node.follow(leader, Term(term));
        node.ask(2 * term, LATE, get("k"));
        node.ask(2 * term + 1, LATE, set("k", "v"));
        node.forwards(leader).len()
    };
    assert_eq!(is_led_by("b", 1), 2);
    assert_eq!(is_led_by("c", 2), 3, "both of its own, and the first read");
}

/// The client learns soon that the outcome is unknown. With a session it can send the write again.
#[test]
fn a_silent_former_leader_delays_no_write_until_its_deadline() {
    let mut node = TestNode::new(&["a", "b", "c"]);
    for peer in ["b", "c"] {
        node.handle(NodeInput::PeerConnected { peer: id(peer), disk: DiskId::NONE });
    }
    let heartbeat = |term| PeerMessage::Election(Vote::Heartbeat { term, held: LogIndex::ZERO });
    node.follow("b", Term(1));
    node.ask(1, LATE, set("k", "v"));
    node.follow("c", Term(2));
    assert!(node.answers(1).is_empty(), "b may still answer");
    for _ in 0..30 {
        node.run_until(node.now + Duration::from_millis(20), true);
        node.receive("c", heartbeat(Term(2)));
    }
    assert_eq!(node.answers(1), [&Answer::Unknown(UnknownOutcome::Deposed { at: None })]);
}

#[test]
fn a_stopping_node_accepts_no_leadership() {
    let mut node = TestNode::new(&["a", "b", "c"]);
    node.sync();
    node.handle(NodeInput::PeerConnected { peer: id("b"), disk: DiskId::NONE });
    let term = Term(1);
    let tip = LogId::new(0, 1);
    node.follow("b", term);
    node.handle(NodeInput::Stop);
    node.receive("b", PeerMessage::Election(Vote::TimeoutNow { term, tip }));
    node.sync();
    let term = Term(2);
    let granted = true;
    node.receive("b", PeerMessage::Election(Vote::VoteReply { term, granted, tip }));
    assert_ne!(node.node.voter().role(), Role::Leader);
}

/// The node loses its leadership during a transfer, and is elected again before that transfer has timed out.
/// A request that waited for a leader begins the next transfer, in the same turn in which the first one ends.
#[test]
fn a_request_waits_for_the_end_of_its_own_transfer() {
    let mut node = leader_of_three(Config::default());
    start_transfer(&mut node);
    let term = node.node.voter().term().next();
    let tip = node.node.log().tip();
    node.receive("c", PeerMessage::Election(Vote::VoteAtOnce { term, tip }));
    node.sync();
    node.ask(2, LATE, Request::TransferLeadership { to: Some(id("b")) });
    elect(&mut node, "b");
    assert_eq!(node.node.voter().transfer_target(), Some(&id("b")), "the second one has begun");
    assert!(node.answers(2).is_empty(), "{:?}", node.answers(2));
}
