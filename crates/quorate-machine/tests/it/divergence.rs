//! A node with a diverged state, while the others have no quorum without it.

use std::time::Duration;

use bytes::Bytes;
use quorate_core::{ClusterTime, Entry, LogId, LogIndex, LogView as _, Payload, StateDigest, Term};
use quorate_election::{Message as Vote, Role};
use quorate_kv::{Query, ReadLevel, Request};
use quorate_machine::{Effect, NodeEvent, PeerMessage};
use quorate_replication::Message as Log;

use crate::test_node::{LATE, TestNode, id, set};

/// Node `a` of three. It reaches only `b`, follows it, and has learnt that its own state is wrong.
fn diverged() -> TestNode {
    let mut node = TestNode::new(&["a", "b", "c"]);
    node.connect("b");
    let beat = Vote::Heartbeat { term: Term(1), held: LogIndex::ZERO };
    node.receive("b", PeerMessage::Election(beat));
    let agreed = StateDigest { index: LogIndex(2), digest: 1 };
    let entries = [None, Some(agreed)].into_iter().zip(2..);
    let entries = entries.map(|(agreed, index)| Entry {
        id: LogId::new(1, index),
        time: ClusterTime(1),
        payload: Payload::Compare(agreed),
    });
    // The comparison counts only if it is committed after the node has first heard from a leader.
    for (commit, entries) in [(1, Vec::new()), (3, entries.collect())] {
        let append = Log::Append {
            term: Term(1),
            prev: LogId::new(0, 1),
            commit: LogIndex(commit),
            attempt: 1,
            entries,
        };
        node.receive("b", PeerMessage::Replication(append));
    }
    node.sync();
    assert!(node.node.has_diverged());
    let stays = |effect: &Effect| {
        matches!(effect, Effect::Event(NodeEvent::Diverged { leaves: false, .. }))
    };
    assert!(node.effects.iter().any(stays));
    node.effects.clear();
    node
}

#[test]
fn x20_a_diverged_node_answers_no_read() {
    let mut node = diverged();
    for (number, level) in (1..).zip([
        ReadLevel::Local,
        ReadLevel::Bounded { max_age_ms: 60_000, max_entries: 0 },
        ReadLevel::Session { seen: quorate_kv::Revision(0) },
    ]) {
        let query = Query::Get { key: Bytes::from_static(b"k") };
        node.ask(number, LATE, Request::Read { query, level });
        assert!(node.answers(number).is_empty(), "{level:?}");
    }
    assert_eq!(node.forwards("b").len(), 3, "the leader is asked");
}

/// `b` cannot be elected, because it lacks entries. So `a` has to lead.
#[test]
fn x20_a_diverged_leader_serves_no_request_and_leads_until_another_voter_can() {
    let mut node = diverged();
    let mut transferred = false;
    for _ in 0..400 {
        node.run_until(node.now + Duration::from_millis(10), true);
        let messages: Vec<_> = std::mem::take(&mut node.effects);
        for effect in messages {
            let Effect::Send { to, message, .. } = effect else { continue };
            if to != id("b") {
                continue;
            }
            let tip = LogId::new(1, 2);
            match message {
                PeerMessage::Election(Vote::PreVote { term, .. }) => {
                    let reply = Vote::PreVoteReply { term, asked: term, granted: true, tip };
                    node.receive("b", PeerMessage::Election(reply));
                }
                PeerMessage::Election(Vote::Vote { term, .. }) => {
                    let reply = Vote::VoteReply { term, granted: true, tip };
                    node.receive("b", PeerMessage::Election(reply));
                    node.sync();
                    assert_eq!(node.node.voter().role(), Role::Leader, "it is elected again");
                    node.ask(1, LATE, set("k", "v"));
                    let request = set("k", "w");
                    let forward = PeerMessage::Forward { id: 9, wait_ms: 1_000, request };
                    node.receive("b", forward);
                }
                PeerMessage::Election(Vote::Heartbeat { term, .. }) => {
                    node.receive("b", PeerMessage::Election(Vote::HeartbeatReply { term }));
                }
                PeerMessage::Election(Vote::TimeoutNow { .. }) => transferred = true,
                PeerMessage::Replication(Log::Append { term, prev, attempt, entries, .. }) => {
                    let matched = entries.last().map_or(prev.index, |last| last.id.index);
                    let commit = LogIndex(3);
                    let reply = Log::Appended { term, attempt, matched, commit };
                    node.receive("b", PeerMessage::Replication(reply));
                }
                _ => {}
            }
        }
        assert!(node.answers(1).is_empty(), "it must not answer from its state");
        if transferred {
            let log = node.node.log();
            let commands = log.entries(LogIndex(1)..=log.tip().index);
            let commands = commands.filter(|it| matches!(it.payload, Payload::Command(_)));
            assert_eq!(commands.count(), 0, "nothing was proposed");
            return;
        }
    }
    panic!("`b` has the whole log, but was not told to campaign");
}
