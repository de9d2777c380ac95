//! Consistency levels: `strong` writes, and awaiting a level.

use std::time::Duration;

use quorate_core::{Change, Configuration, DiskId, LogId, LogIndex, LogView as _, Term};
use quorate_election::Message as Vote;
use quorate_kv::{Answer, Command, Failure, Op, Reply, Request, SessionId, Tag, UnknownOutcome};
use quorate_machine::{NodeInput, PeerMessage};
use quorate_replication::{Config, ConsistencyLevel as Level, Message as Log, WriteState};

use crate::scenarios::leader_of_three;
use crate::test_node::{DISK, LATE, TestNode, id, set, set_strong};

impl TestNode {
    /// `peer` acknowledges the whole log.
    pub(crate) fn holds_all(&mut self, peer: &str) {
        let term = self.node.voter().term();
        let matched = self.node.log().tip().index;
        let appended = Log::Appended { term, attempt: 1, matched, commit: LogIndex(1) };
        self.receive(peer, PeerMessage::Replication(appended));
        self.run_until(self.now, true);
    }

    /// The leader of three received a strong write as request 1, and holds it.
    fn with_a_strong_write() -> (Self, LogId) {
        let mut node = leader_of_three(Config::default());
        node.connect("b");
        node.connect("c");
        node.holds_all("b");
        node.holds_all("c");
        node.ask(1, LATE, set_strong("k", "v"));
        node.run_until(node.now, true);
        let at = node.node.log().tip();
        (node, at)
    }
}

#[test]
fn a_strong_write_is_confirmed_when_the_last_voter_has_it() {
    let (mut node, at) = TestNode::with_a_strong_write();
    node.holds_all("b");
    assert_eq!(node.node.log().commit(), at.index, "it is committed");
    assert!(node.answers(1).is_empty(), "but one copy is missing");
    // A quorum write does not wait for an earlier strong one.
    node.ask(2, LATE, set("k", "w"));
    node.run_until(node.now, true);
    node.holds_all("b");
    assert!(matches!(node.answers(2)[..], [Answer::Written { reached: Level::Quorum, .. }]));
    assert!(node.answers(1).is_empty());
    node.holds_all("c");
    let [Answer::Written { at: there, reached: Level::Strong, acked, .. }] = node.answers(1)[..]
    else {
        panic!("{:?}", node.answers(1));
    };
    assert_eq!((*there, acked.len()), (at, 3));
}

#[test]
fn a_strong_write_that_cannot_reach_all_is_not_written() {
    let mut node = leader_of_three(Config::default());
    node.connect("b");
    node.holds_all("b");
    let tip = node.node.log().tip();
    node.ask(1, LATE, set_strong("k", "v"));
    let unavailable = Failure::Unavailable { level: Level::Strong, missing: vec![id("c")] };
    assert_eq!(node.answers(1), [&Answer::Failed(unavailable.clone())]);
    assert_eq!(node.node.log().tip(), tip);
    assert_eq!(unavailable.to_string(), "strong: c cannot be reached; nothing was written");
    // A connected peer that does not answer counts as unreachable.
    node.connect("c");
    node.run_until(node.now + Duration::from_millis(140), true);
    node.holds_all("b");
    node.run_until(node.now + Duration::from_millis(60), true);
    node.ask(2, LATE, set_strong("k", "v"));
    assert_eq!(node.answers(2), [&Answer::Failed(unavailable)]);
}

#[test]
fn a_late_strong_write_reports_its_level_and_can_be_awaited() {
    let (mut node, at) = TestNode::with_a_strong_write();
    let soon = node.now + Duration::from_millis(10);
    node.ask(2, soon, set_strong("k", "w"));
    node.run_until(node.now, true);
    let second = node.node.log().tip();
    node.holds_all("b");
    node.run_until(soon, true);
    let late = UnknownOutcome::Indeterminate {
        log_id: second,
        wanted: Level::Strong,
        reached: Some(Level::Quorum),
        acked: vec![id("a"), id("b")],
        missing: vec![id("c")],
    };
    assert_eq!(node.answers(2), [&Answer::Unknown(late)]);
    // The expired request does not block later ones.
    node.ask(3, LATE, Request::AwaitLevel { log_id: second, level: Level::Strong });
    node.ask(4, LATE, Request::AwaitLevel { log_id: second, level: Level::Quorum });
    node.ask(5, LATE, Request::WriteStatus { log_id: second });
    let quorum = |answers: &[&Answer]| {
        matches!(answers, [Answer::Status(status)]
        if status.reached == Some(Level::Quorum) && status.missing == [id("c")])
    };
    assert!(quorum(&node.answers(4)) && quorum(&node.answers(5)), "{:?}", node.answers(4));
    assert!(node.answers(3).is_empty() && node.answers(1).is_empty());
    node.holds_all("c");
    assert!(matches!(node.answers(1)[..], [Answer::Written { at: there, .. }] if *there == at));
    let strong = |answers: &[&Answer]| {
        matches!(answers, [Answer::Status(status)]
        if status.reached == Some(Level::Strong) && status.missing.is_empty())
    };
    assert!(strong(&node.answers(3)), "{:?}", node.answers(3));
    // With another term at the same index, the write does not exist.
    let other = LogId { term: Term(0), ..second };
    node.ask(6, LATE, Request::AwaitLevel { log_id: other, level: Level::Quorum });
    let [Answer::Status(status)] = node.answers(6)[..] else { panic!("{:?}", node.answers(6)) };
    assert_eq!((status.state, status.reached), (WriteState::Overwritten, None));
}

#[test]
fn awaiting_a_level_continues_at_the_next_leader() {
    let (mut node, at) = TestNode::with_a_strong_write();
    node.holds_all("b");
    let later = LogId { index: at.index.next(), ..at };
    node.ask(2, LATE, Request::AwaitLevel { log_id: later, level: Level::Quorum });
    let term = Term(node.node.voter().term().0 + 1);
    node.follow("b", term);
    let deposed = Answer::Unknown(UnknownOutcome::Deposed { at: Some(at) });
    assert_eq!(node.answers(1), [&deposed]);
    assert!(node.answers(2).is_empty());
    assert!(node.forwards("b").iter().any(|(_, it)| matches!(it, Request::AwaitLevel { .. })));
}

#[test]
fn a_strong_write_stops_waiting_for_a_voter_once_its_removal_is_committed() {
    let (mut node, _) = TestNode::with_a_strong_write();
    node.holds_all("b");
    let change = Change::Remove { id: id("c"), may_return: true };
    node.ask(2, LATE, Request::Change(change));
    node.run_until(node.now, true);
    node.holds_all("b");
    assert!(!node.node.log().configuration().is_joint());
    assert!(node.answers(1).is_empty(), "the new members are not committed");
    node.holds_all("b");
    assert!(matches!(node.answers(2)[..], [Answer::Changed { .. }]), "{:?}", node.answers(2));
    assert!(matches!(node.answers(1)[..], [Answer::Written { reached: Level::Strong, .. }]));
}

#[test]
fn x8_a_member_on_another_disk_holds_no_earlier_write() {
    let mut configuration = Configuration::of_voters(["a", "b", "c"].map(id));
    for member in configuration.members.values_mut() {
        member.disk = DISK;
    }
    let mut node = TestNode::with_configuration(configuration);
    elect(&mut node, "b");
    node.connect("b");
    node.connect("c");
    node.holds_all("b");
    node.holds_all("c");
    node.ask(1, LATE, set_strong("k", "v"));
    node.run_until(node.now, true);
    node.holds_all("c");
    let at = node.node.log().tip();
    // `c` loses its disk and returns with an empty one.
    node.handle(NodeInput::PeerLost { peer: id("c"), refused: false });
    node.handle(NodeInput::PeerConnected { peer: id("c"), disk: DiskId(0xe) });
    node.holds_all("b");
    assert!(node.answers(1).is_empty(), "{:?}", node.answers(1));
    node.ask(2, LATE, Request::WriteStatus { log_id: at });
    let [Answer::Status(status)] = node.answers(2)[..] else { panic!("{:?}", node.answers(2)) };
    assert_eq!((status.reached, status.acked.len()), (Some(Level::Quorum), 2));
    assert_eq!(status.missing, [id("c")]);
}

/// `node` is elected with the vote of `voter`.
pub(crate) fn elect(node: &mut TestNode, voter: &str) {
    node.sync();
    let tip = LogId::new(0, 1);
    let granted = true;
    while node.node.voter().role() != quorate_election::Role::Leader {
        node.run_until(node.now + Duration::from_millis(10), true);
        let term = node.node.voter().term();
        let reply = Vote::PreVoteReply { term, asked: term, granted, tip };
        node.receive(voter, PeerMessage::Election(reply));
        node.sync();
        let term = node.node.voter().term();
        node.receive(voter, PeerMessage::Election(Vote::VoteReply { term, granted, tip }));
        node.sync();
        assert!(term <= Term(9), "it is elected at once");
    }
}

#[test]
fn a_new_leader_serves_its_forwarded_requests_that_the_old_one_refused() {
    let wait = Request::AwaitLevel { log_id: LogId::new(0, 1), level: Level::Quorum };
    for request in [set("k", "v"), wait] {
        let mut node = TestNode::new(&["a", "b", "c"]);
        node.sync();
        node.connect("b");
        node.connect("c");
        node.follow("b", Term(1));
        node.ask(1, LATE, request);
        let (sent, _) = node.forwards("b")[0];
        elect(&mut node, "c");
        // `b` had held the request during a leadership transfer.
        let id = sent;
        let answer = Answer::Failed(Failure::NotLeading);
        node.receive("b", PeerMessage::Answer { id, answer });
        for attempt in [0, 1] {
            node.run_until(node.now, true);
            let term = node.node.voter().term();
            let matched = node.node.log().tip().index;
            let appended = Log::Appended { term, attempt, matched, commit: LogIndex(1) };
            node.receive("c", PeerMessage::Replication(appended));
        }
        node.run_until(node.now, true);
        let answers = node.answers(1);
        assert!(matches!(answers[..], [Answer::Written { .. } | Answer::Status(_)]), "{answers:?}");
    }
}

/// Heartbeats can overtake answers. So the leader may have lost and regained its leadership before
/// its refusal arrives.
#[test]
fn a_refused_request_is_forwarded_again_to_a_reelected_leader() {
    let mut node = TestNode::new(&["a", "b", "c"]);
    node.sync();
    node.connect("b");
    let sends_back = |node: &mut TestNode| {
        let (id, _) = *node.forwards("b").last().expect("it was passed on");
        node.receive("b", PeerMessage::Answer { id, answer: Answer::Failed(Failure::NotLeading) });
    };
    node.follow("b", Term(1));
    node.ask(1, LATE, set("k", "v"));
    sends_back(&mut node);
    assert_eq!(node.forwards("b").len(), 1, "no news: it waits for some");
    node.follow("b", Term(3));
    assert_eq!(node.forwards("b").len(), 2);
    node.follow("b", Term(5));
    sends_back(&mut node);
    assert_eq!(node.forwards("b").len(), 3, "the news came before the answer");
}

#[test]
fn requests_that_wait_for_copies_leave_room_for_weaker_writes() {
    let (mut node, at) = TestNode::with_a_strong_write();
    node.holds_all("b");
    let wait = || Request::AwaitLevel { log_id: at, level: Level::Strong };
    for number in 0..2_000 {
        node.ask(100 + number, LATE, wait());
    }
    assert_eq!(node.answers(2_099), [&Answer::Failed(Failure::Overloaded)]);
    node.ask(2, LATE, set("k", "w"));
    node.run_until(node.now, true);
    node.holds_all("b");
    assert!(matches!(node.answers(2)[..], [Answer::Written { reached: Level::Quorum, .. }]));
    // Requests of a disconnected node are dropped, however often it reconnects.
    let before = node.node.status().open;
    for id_of_wait in 0..50 {
        let forward = PeerMessage::Forward { id: id_of_wait, wait_ms: 50_000, request: wait() };
        node.receive("b", forward);
        node.handle(NodeInput::PeerLost { peer: id("b"), refused: false });
        node.connect("b");
    }
    assert!(node.node.status().open <= before);
    // The same limit applies at a node that forwards the requests.
    let mut node = TestNode::new(&["a", "b", "c"]);
    node.sync();
    node.connect("b");
    node.follow("b", Term(1));
    for number in 0..4_096 {
        node.ask(100 + number, LATE, set_strong("k", "v"));
    }
    assert_eq!(node.answers(4_195), [&Answer::Failed(Failure::Overloaded)]);
    node.ask(2, LATE, set("k", "w"));
    assert!(node.answers(2).is_empty(), "it was forwarded");
}

/// Write number 1 of `session`.
const fn numbered(session: SessionId) -> Request {
    let tag = Some(Tag { session, seq: 1, acked: 0 });
    let op = Op::Delete { key: bytes::Bytes::from_static(b"k") };
    Request::Write { command: Command { tag, op }, level: Level::Strong }
}

#[test]
fn refused_strong_writes_free_their_room() {
    let (mut node, _) = TestNode::with_a_strong_write();
    node.holds_all("b");
    for number in 0..4_200 {
        node.ask(100 + number, LATE, numbered(SessionId(999)));
        node.run_until(node.now, true);
        node.holds_all("b");
    }
    // The reason is the session, not a lack of room.
    assert!(matches!(node.answers(4_299)[..], [Answer::Unknown(UnknownOutcome::Session(_))]));
}

#[test]
fn a_session_stays_alive_while_a_voter_is_down_and_a_retry_does_not_fail() {
    let (mut node, _) = TestNode::with_a_strong_write();
    node.holds_all("b");
    node.holds_all("c");
    node.handle(NodeInput::PeerLost { peer: id("c"), refused: false });
    let open = Command { tag: None, op: Op::OpenSession { ttl_ms: 600_000 } };
    node.ask(10, LATE, Request::Write { command: open, level: Level::Strong });
    node.run_until(node.now, true);
    node.holds_all("b");
    let [Answer::Written { reply: Reply::Session { session, .. }, .. }] = node.answers(10)[..]
    else {
        panic!("{:?}", node.answers(10));
    };
    let session = *session;
    node.connect("c");
    node.holds_all("c");
    node.ask(11, node.now + Duration::from_millis(10), numbered(session));
    node.run_until(node.now, true);
    node.holds_all("b");
    node.run_until(node.now + Duration::from_millis(10), true);
    let late = node.answers(11);
    assert!(
        matches!(late[..], [Answer::Unknown(UnknownOutcome::Indeterminate { .. })]),
        "{late:?}"
    );
    node.handle(NodeInput::PeerLost { peer: id("c"), refused: false });
    node.ask(12, LATE, numbered(session));
    assert!(node.answers(12).is_empty(), "{:?}", node.answers(12));
}
