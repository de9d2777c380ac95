//! Follower reads: bounded reads and session reads.

use std::time::Duration;

use bytes::Bytes;
use quorate_core::{ClusterTime, Entry, LogId, LogIndex, LogView as _, Payload, Term};
use quorate_kv::{Answer, Command, Failure, Found, Op, Query, ReadLevel, Request, Revision};
use quorate_machine::PeerMessage;
use quorate_replication::Message as Log;

use crate::requests::confirmed_reads::confirming;
use crate::scenarios::leader_of_three;
use crate::test_node::{LATE, TestNode, set};

const AGE: Duration = Duration::from_millis(200);

const fn read(level: ReadLevel) -> Request {
    Request::Read { query: Query::Get { key: Bytes::from_static(b"k") }, level }
}

impl TestNode {
    /// The node `a`, which follows `b`.
    fn follower() -> Self {
        let mut node = Self::new(&["a", "b"]);
        node.connect("b");
        node.follow("b", Term(1));
        node
    }

    /// `b` replicates one more write, already committed.
    fn follows_a_write(&mut self) {
        let prev = self.node.log().tip();
        let at = LogId { term: Term(1), index: prev.index.next() };
        let op = Op::Set { key: Bytes::from_static(b"k"), value: Bytes::from_static(b"v") };
        let command = quorate_wire::encode(&Command { tag: None, op }).expect("it has an encoding");
        let payload = Payload::Command(command.into());
        let entries = vec![Entry { id: at, time: ClusterTime(1), payload }];
        let append =
            Log::Append { term: Term(1), prev, commit: LogIndex(at.index.0), attempt: 1, entries };
        self.receive("b", PeerMessage::Replication(append));
        self.sync();
    }

    /// The ids of the requests that `b` received.
    fn questions(&self) -> Vec<u64> {
        let asked = Request::Read { query: Query::Revision, level: confirming(1) };
        let forwards = self.forwards("b");
        assert!(forwards.iter().all(|(_, request)| **request == asked), "{forwards:?}");
        forwards.iter().map(|(id, _)| *id).collect()
    }

    fn found_at(&self, number: u64) -> Option<Revision> {
        match self.answers(number)[..] {
            [Answer::Found { revision, .. }] => Some(*revision),
            [] => None,
            ref other => panic!("{other:?}"),
        }
    }
}

#[test]
fn k3_a_bounded_read_asks_the_leader_once_and_waits_for_its_revision() {
    let mut node = TestNode::follower();
    let bounded = read(ReadLevel::Bounded { max_age_ms: 200, max_entries: 0 });
    node.ask(1, LATE, bounded.clone());
    let [question] = node.questions()[..] else { panic!("{:?}", node.questions()) };
    let asked_at = node.now;
    node.run_until(asked_at + AGE / 4, true);
    let answer = Answer::Found { found: Found::Revision, revision: Revision(1) };
    node.receive("b", PeerMessage::Answer { id: question, answer });
    node.ask(2, LATE, bounded.clone());
    assert_eq!((node.found_at(1), node.found_at(2)), (None, None), "the state is behind");
    node.follows_a_write();
    assert_eq!(node.found_at(1), Some(Revision(1)));
    // A read within `max_age_ms` is answered at once, without another request.
    let before = node.questions().len();
    node.now = asked_at + AGE;
    node.ask(3, LATE, bounded.clone());
    assert_eq!((node.found_at(3), node.questions().len()), (Some(Revision(1)), before));
    // The age counts from the request to `b`, not from its answer.
    node.now = asked_at + AGE + Duration::from_millis(1);
    node.ask(4, LATE, bounded);
    assert_eq!((node.found_at(4), node.questions().len()), (None, before + 1));
}

#[test]
fn k3_a_bounded_read_may_miss_as_many_changes_as_it_says() {
    let mut node = TestNode::follower();
    let bounded = |max_entries| read(ReadLevel::Bounded { max_age_ms: 200, max_entries });
    node.ask(1, LATE, bounded(2));
    let [question] = node.questions()[..] else { panic!("{:?}", node.questions()) };
    let answer = Answer::Found { found: Found::Revision, revision: Revision(2) };
    node.receive("b", PeerMessage::Answer { id: question, answer });
    assert_eq!(node.found_at(1), Some(Revision(0)), "it lacks two, and may");
    node.ask(2, LATE, bounded(2));
    assert_eq!(node.found_at(2), Some(Revision(0)), "the leader is not asked again");
    node.ask(3, LATE, bounded(1));
    assert_eq!(node.found_at(3), None);
}

#[test]
fn a_dirty_read_sees_uncommitted_entries() {
    let mut node = leader_of_three(quorate_replication::Config::default());
    node.ask(1, LATE, set("k", "v"));
    let read = |level| Request::Read { query: Query::Get { key: "k".into() }, level };
    node.ask(2, LATE, read(ReadLevel::Dirty));
    let [Answer::Found { found: Found::Item(Some(item)), revision: Revision(0) }] =
        node.answers(2)[..]
    else {
        panic!("{:?}", node.answers(2))
    };
    assert_eq!(item.value, "v");
    node.ask(3, LATE, read(ReadLevel::Local));
    let nothing = Answer::Found { found: Found::Item(None), revision: Revision(0) };
    assert_eq!(node.answers(3), [&nothing]);
    assert!(node.answers(1).is_empty());
}

#[test]
fn k3_a_session_read_includes_every_revision_that_the_caller_has_seen() {
    let mut node = TestNode::follower();
    let seen = |revision| read(ReadLevel::Session { seen: Revision(revision) });
    node.ask(1, LATE, seen(0));
    assert_eq!(node.found_at(1), Some(Revision(0)));
    node.ask(2, LATE, seen(1));
    let soon = node.now + Duration::from_millis(5);
    node.ask(3, soon, seen(2));
    assert_eq!(node.found_at(2), None);
    node.follows_a_write();
    assert_eq!(node.found_at(2), Some(Revision(1)));
    assert!(node.answers(3).is_empty());
    node.run_until(soon, true);
    assert_eq!(node.answers(3), [&Answer::Failed(Failure::Behind)]);
    assert!(node.questions().is_empty(), "no other node is asked");
}
