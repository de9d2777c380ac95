//! `eventual` writes and rolled-back writes.

use bytes::Bytes;
use quorate_core::{
    ClusterTime, Entry, Instant, LogId, LogIndex, LogView as _, Payload, Record, Recovered,
    RolledBackEntries, Term,
};
use quorate_election::Message as Vote;
use quorate_kv::{Answer, Command, Failure, Op, Rejection, Reply, Request, SessionId, Tag};
use quorate_machine::{Effect, NodeEvent, PeerMessage};
use quorate_replication::{Config, ConsistencyLevel as Level, Message as Log};

use crate::scenarios::leader_of_three;
use crate::test_node::{LATE, TestNode, set_at};

impl TestNode {
    /// The records in write order, without the first `from`.
    fn records(&self, from: usize) -> Vec<&Record> {
        let records = self.effects.iter().filter_map(|effect| match effect {
            Effect::Persist { record, .. } => Some(record),
            _ => None,
        });
        records.skip(from).collect()
    }

    /// `b` leads in `term` and commits `payload` after `prev`.
    fn led_by_b(&mut self, term: u64, prev: LogId, payload: Payload) {
        let term = Term(term);
        self.follow("b", term);
        let id = LogId { term, index: prev.index.next() };
        let entries = vec![Entry { id, time: ClusterTime(1 << 40), payload }];
        let append = Log::Append { term, prev, commit: id.index, attempt: 0, entries };
        self.receive("b", PeerMessage::Replication(append));
        self.sync();
    }

    fn rolled_back(&mut self, number: u64, settled: Option<LogId>) -> Vec<RolledBackEntries> {
        self.ask(number, LATE, Request::Rejected { settled });
        match self.answers(number)[..] {
            [Answer::Rejected(batches)] => batches.clone(),
            ref other => panic!("{other:?}"),
        }
    }
}

/// A leader that acknowledged a write which no other node has, with the write's log id.
fn with_an_unreplicated_write() -> (TestNode, LogId) {
    let mut node = leader_of_three(Config::default());
    node.ask(1, LATE, set_at(Level::Eventual, "k", "v"));
    node.run_until(node.now, true);
    let at = node.node.log().tip();
    assert_eq!(node.answers(1).len(), 1);
    (node, at)
}

#[test]
fn r11_an_eventual_write_is_confirmed_by_the_leaders_disk() {
    let mut node = leader_of_three(Config::default());
    node.ask(1, LATE, set_at(Level::Eventual, "k", "v"));
    node.run_until(node.now, false);
    assert!(node.answers(1).is_empty(), "it is on no disk yet");
    node.sync();
    let [Answer::Written { reply: Reply::Pending, at, reached: Level::Eventual, acked }] =
        node.answers(1)[..]
    else {
        panic!("{:?}", node.answers(1));
    };
    assert_eq!((*at, acked.len()), (node.node.log().tip(), 1));
    // A write that returns a result waits until it is applied.
    let delete = Command { tag: None, op: Op::Delete { key: Bytes::from_static(b"k") } };
    node.ask(2, LATE, Request::Write { command: delete, level: Level::Eventual });
    node.run_until(node.now, true);
    assert!(node.answers(2).is_empty(), "{:?}", node.answers(2));
}

#[test]
fn r11_rolled_back_writes_are_stored_first_and_reported() {
    let (mut node, at) = with_an_unreplicated_write();
    let before = node.records(0).len();
    // The new leader lacks the write and the entry before it.
    node.led_by_b(2, LogId::new(0, 1), Payload::Noop);
    let records = node.records(before);
    let place = |wanted: fn(&Record) -> bool| records.iter().position(|it| wanted(it));
    let dropped = place(|record| matches!(record, Record::Entries(_)));
    let rejected = place(|record| matches!(record, Record::Rejected(_)));
    assert!(rejected.is_some() && rejected < dropped, "{records:?}");
    let batches = node.rolled_back(2, None);
    let [RolledBackEntries { at: id, entries }] = &batches[..] else { panic!("{batches:?}") };
    assert_eq!((*id, entries.len(), entries[0].id), (LogId::new(2, 2), 1, at));
    let is_reported = Effect::Event(NodeEvent::Rejected { id: *id, writes: 1 });
    assert!(node.effects.contains(&is_reported), "the loss is certain");
    assert_eq!(node.rolled_back(3, Some(*id)), []);
    assert_eq!(node.records(0).last(), Some(&&Record::Settled(*id)));
}

#[test]
fn a_former_leader_reports_only_the_writes_that_it_has_acknowledged() {
    let (mut node, at) = with_an_unreplicated_write();
    node.ask(2, LATE, set_at(Level::Quorum, "k", "unknown"));
    node.ask(3, LATE, set_at(Level::Eventual, "k", "not on the disk yet"));
    node.run_until(node.now, false);
    node.led_by_b(2, LogId::new(0, 1), Payload::Noop);
    let [batch] = &node.rolled_back(4, None)[..] else { panic!("not one batch") };
    assert_eq!(batch.entries.iter().map(|entry| entry.id).collect::<Vec<_>>(), [at]);
    assert!(node.effects.contains(&Effect::Event(NodeEvent::Rejected { id: batch.at, writes: 1 })));
}

#[test]
fn awaiting_the_level_eventual_acknowledges_a_quorum_write() {
    let mut node = leader_of_three(Config::default());
    node.ask(1, LATE, set_at(Level::Quorum, "k", "awaited"));
    node.run_until(node.now, true);
    let log_id = node.node.log().tip();
    node.ask(2, LATE, set_at(Level::Eventual, "k", "later"));
    node.run_until(node.now, true);
    node.ask(3, LATE, Request::AwaitLevel { log_id, level: Level::Eventual });
    assert_eq!(node.answers(3).len(), 1);
    node.led_by_b(2, LogId::new(0, 1), Payload::Noop);
    let [batch] = &node.rolled_back(4, None)[..] else { panic!("not one batch") };
    assert!(node.effects.contains(&Effect::Event(NodeEvent::Rejected { id: batch.at, writes: 2 })));
}

#[test]
fn a_follower_lists_every_write_but_reports_only_those_that_can_be_eventual() {
    let set = Op::Set { key: "k".into(), value: "v".into() };
    let tag = Some(Tag { session: SessionId(1), seq: 1, acked: 0 });
    for (tag, op, reports) in
        [(None, set.clone(), 1), (tag, set, 0), (None, Op::Delete { key: "k".into() }, 0)]
    {
        let mut node = TestNode::new(&["a", "b", "c"]);
        let command = quorate_wire::encode(&Command { tag, op }).unwrap();
        node.led_by_b_alone(1, Payload::Command(command.into()));
        node.led_by_b(2, LogId::new(0, 1), Payload::Noop);
        assert_eq!(node.rolled_back(1, None).len(), 1);
        let is_report = |it: &&Effect| matches!(it, Effect::Event(NodeEvent::Rejected { .. }));
        assert_eq!(node.effects.iter().filter(is_report).count(), reports);
    }
}

#[test]
fn r11_a_write_that_is_committed_after_all_is_not_reported_as_lost() {
    let (mut node, at) = with_an_unreplicated_write();
    let entries: Vec<Entry> = node.node.log().entries(LogIndex(2)..=at.index).cloned().collect();
    // Another leader replaces the write, but commits nothing.
    let term = Term(2);
    node.receive("b", PeerMessage::Election(Vote::Heartbeat { term, held: LogIndex::ZERO }));
    let noop = Entry { id: LogId::new(2, 2), time: ClusterTime(1 << 40), payload: Payload::Noop };
    let prev = LogId::new(0, 1);
    let commit = LogIndex(1);
    let append = Log::Append { term, prev, commit, attempt: 0, entries: vec![noop] };
    node.receive("b", PeerMessage::Replication(append));
    node.sync();
    assert_eq!(node.rolled_back(2, None).len(), 1, "it may be lost");
    // A third leader still has the write, and commits it.
    let term = Term(3);
    node.receive("c", PeerMessage::Election(Vote::Heartbeat { term, held: LogIndex::ZERO }));
    let append = Log::Append { term, prev, commit: at.index, attempt: 0, entries };
    node.receive("c", PeerMessage::Replication(append));
    node.sync();
    assert_eq!(node.node.log().commit(), at.index);
    assert_eq!(node.rolled_back(3, None), []);
    let is_reported = |effect: &Effect| matches!(effect, Effect::Event(NodeEvent::Rejected { .. }));
    assert!(!node.effects.iter().any(is_reported));
}

#[test]
fn a_rolled_back_write_takes_effect_once_however_often_it_is_written_again() {
    let mut node = TestNode::new(&["a"]);
    node.run_until(Instant::from_millis(2_000), true);
    let lost = LogId::new(0, 7);
    let tag = Some(Tag::of_rolled_back(lost));
    let op = Op::Set { key: Bytes::from_static(b"k"), value: Bytes::from_static(b"v") };
    for number in [1, 2] {
        let command = Command { tag, op: op.clone() };
        node.ask(number, LATE, Request::Write { command, level: Level::Quorum });
        node.run_until(node.now, true);
    }
    assert!(matches!(node.answers(1)[..], [Answer::Written { .. }]), "{:?}", node.answers(1));
    let again = Answer::Failed(Failure::Rejected(Rejection::AlreadyApplied));
    assert_eq!(node.answers(2), [&again]);
}

#[test]
fn dropping_the_oldest_rolled_back_writes_raises_an_event() {
    let mut node = leader_of_three(Config::default());
    let command = |n: u8| Command {
        tag: None,
        op: Op::Set { key: Bytes::from(vec![n]), value: Bytes::new() },
    };
    let payload = |n| Payload::Command(quorate_wire::encode(&command(n)).unwrap().into());
    for term in 2..=300 {
        node.led_by_b_alone(term, payload(1));
    }
    assert_eq!(node.rolled_back(1, None).len(), 256);
    let forgotten = |effect: &&Effect| {
        matches!(effect, Effect::Event(NodeEvent::RejectedForgotten { writes: 1, .. }))
    };
    assert_eq!(node.effects.iter().filter(forgotten).count(), 298 - 256);
}

impl TestNode {
    /// `b` leads in `term` and has one entry after the first, which is never committed.
    fn led_by_b_alone(&mut self, term: u64, payload: Payload) {
        let prev = LogId::new(0, 1);
        let commit = LogIndex(1);
        let term = Term(term);
        self.receive("b", PeerMessage::Election(Vote::Heartbeat { term, held: LogIndex::ZERO }));
        let id = LogId { term, index: LogIndex(2) };
        let entries = vec![Entry { id, time: ClusterTime(1 << 40), payload }];
        let append = Log::Append { term, prev, commit, attempt: 0, entries };
        self.receive("b", PeerMessage::Replication(append));
        self.sync();
    }
}

#[test]
fn rolled_back_writes_are_reported_again_after_a_restart() {
    let command = Command { tag: None, op: Op::Set { key: "k".into(), value: "v".into() } };
    let payload = Payload::Command(quorate_wire::encode(&command).unwrap().into());
    let lost = Entry { id: LogId::new(0, 9), time: ClusterTime(1), payload };
    let batch = RolledBackEntries { at: LogId::new(1, 9), entries: vec![lost] };
    let recovered = Recovered { rejected: vec![batch.clone()], ..Recovered::default() };
    let mut node = TestNode::without_cluster(1, &[], &recovered);
    node.run_until(Instant::from_millis(2_000), true);
    assert_eq!(node.rolled_back(1, None), [batch]);
    let is_reported = |effect: &Effect| matches!(effect, Effect::Event(NodeEvent::Rejected { .. }));
    assert!(node.effects.iter().any(is_reported));
}
