//! Two data nodes and a witness, from the leader's view.

use quorate_core::{
    Change, ClusterTime, Configuration, Entry, Instant, LogId, LogIndex, LogView as _, Member,
    MemberKind, Payload, Recovered, Snapshot, Term,
};
use quorate_replication::{
    Config, ConsistencyLevel, Input, Message, Output, PeerState, ProposalId, Replicator,
    SnapshotHead,
};

use crate::support::harness::{Harness, append, appended, diverged, id, proposal};

/// `a` and `b` hold data, `w` is a witness.
fn members() -> Configuration {
    let mut members = Configuration::of_voters(["a", "b", "w"].map(id));
    members.members.get_mut(&id("w")).unwrap().kind = MemberKind::Witness;
    members
}

fn bootstrapped_disk() -> Recovered {
    let payload = Payload::Configuration(members());
    let first = Entry { id: LogId::new(0, 1), time: ClusterTime::ZERO, payload };
    Recovered { entries: vec![first], commit: LogIndex(1), ..Recovered::default() }
}

/// `a` leads, and its first entry is on its own disk only.
fn leading() -> Harness {
    let mut harness = Harness::recovered("a", &bootstrapped_disk(), Config::default());
    let text = harness.lead(1, &["w"]);
    assert!(text.contains("-> b") && !text.contains("-> w"), "{text}");
    let text = harness.persisted(1, 2);
    assert!(!text.contains("-> w") && !text.contains("committed"), "{text}");
    harness
}

fn kind(harness: &Harness, name: &str) -> Option<MemberKind> {
    harness.replicator.log().configuration().kind(&id(name))
}

#[test]
fn x12_a_witness_sees_entries_on_both_disks_and_is_no_copy() {
    let mut harness = leading();
    let text = harness.receive("b", appended(1, 0, 2, 1));
    assert!(text.contains("committed 2") && text.contains("-> w"), "{text}");
    harness.propose(1);
    harness.persisted(1, 3);
    let text = harness.receive("w", appended(1, 0, 3, 2));
    assert!(!text.contains("committed"), "a witness alone commits nothing: {text}");
    assert!(harness.receive("b", appended(1, 0, 3, 2)).contains("committed 3"));
    assert_eq!(harness.replicator.known_holders(LogIndex(2)), ["a", "b"].map(id));
}

#[test]
fn x12_one_copy_commits_only_after_the_other_voter_is_marked_lagging() {
    let mut harness = leading();
    harness.receive("b", appended(1, 0, 2, 1));
    harness.receive("w", appended(1, 0, 2, 2));
    harness.propose(1);
    harness.persisted(1, 3);
    let text = harness.tell(Input::PeerGone(id("b")));
    assert!(text.contains("persist") && kind(&harness, "b") == Some(MemberKind::Lagging), "{text}");
    // The write is entry 3, and entry 4 marks `b` as lagging. Both are on the disk of `a` now.
    let text = harness.persisted(1, 4);
    assert!(text.contains("-> w") && !text.contains("committed"), "{text}");
    let text = harness.receive("w", appended(1, 0, 3, 2));
    assert!(!text.contains("committed"), "the witness lacks the lagging mark: {text}");
    let text = harness.receive("w", appended(1, 0, 4, 2));
    assert!(text.contains("committed 4"), "{text}");
    assert!(harness.replicator.log().configuration().is_single_copy());
    assert_eq!(harness.replicator.known_holders(LogIndex(3)), [id("a")]);
}

/// A crash of the leader may lose the entry that marks a voter as lagging until it is on the
/// leader's disk. The witness must not know of more entries than the other data node has.
#[test]
fn a_witness_gets_the_lagging_mark_with_the_entries_it_lets_commit() {
    let config = Config { batch_bytes: 400, ..Config::default() };
    let mut harness = Harness::recovered("a", &bootstrapped_disk(), config);
    harness.lead(1, &["w"]);
    harness.persisted(1, 2);
    harness.receive("b", appended(1, 0, 2, 1));
    harness.receive("w", appended(1, 0, 2, 2));
    for id in 1..=3 {
        harness.tell(Input::Propose { id: ProposalId(id), command: vec![7; 390].into() });
    }
    harness.persisted(1, 5);
    let text = harness.tell(Input::PeerGone(id("b")));
    assert!(text.contains("persist [1-6]") && !text.contains("-> w"), "{text}");
    let text = harness.persisted(1, 6);
    assert!(text.contains("-> w (live) t1 append #0 [1-3, 1-4, 1-5, 1-6]"), "{text}");
}

/// With three data nodes the leader and the witness are no quorum. If the witness knew of the
/// lagging mark, it would refuse its vote to the two other data nodes when the leader fails, though
/// they hold all committed entries.
#[test]
fn a_witness_gets_no_lagging_mark_that_its_vote_cannot_commit() {
    let mut recovered = bootstrapped_disk();
    let mut four = members();
    four.members.insert(id("c"), four.members[&id("b")].clone());
    recovered.entries[0].payload = Payload::Configuration(four);
    let mut harness = Harness::recovered("a", &recovered, Config::default());
    harness.lead(1, &["b", "w"]);
    harness.persisted(1, 2);
    for peer in ["b", "c", "w"] {
        harness.receive(peer, appended(1, 0, 2, 1));
    }
    harness.tell(Input::PeerGone(id("b")));
    harness.tell(Input::PeerGone(id("c")));
    assert_eq!(kind(&harness, "b"), Some(MemberKind::Lagging), "the lagging mark is appended");
    let text = harness.persisted(1, harness.replicator.log().tip().index.0) + &harness.after(10);
    assert!(!text.contains("-> w (live) t1 append #0 [1-3"), "{text}");
}

#[test]
fn a_removed_witness_gets_committed_entries_only() {
    let mut recovered = bootstrapped_disk();
    let mut four = members();
    let learner = Member { kind: MemberKind::Learner, ..four.members[&id("a")].clone() };
    four.members.insert(id("c"), learner);
    recovered.entries[0].payload = Payload::Configuration(four);
    let mut harness = Harness::recovered("a", &recovered, Config::default());
    harness.lead(1, &["w"]);
    harness.persisted(1, 2);
    for peer in ["b", "c", "w"] {
        harness.receive(peer, appended(1, 0, 2, 1));
    }
    let old = id("w");
    let new = id("c");
    let may_return = true;
    let change = Change::Replace { old, new, may_return };
    harness.tell(Input::Change { id: ProposalId(1), change });
    harness.persisted(1, 3);
    let text = harness.receive("b", appended(1, 0, 3, 2));
    assert!(text.contains("committed 3") && text.contains("persist [1-4]"), "{text}");
    assert!(!harness.replicator.log().configuration().has_witness());
    let text = harness.persisted(1, 4) + &harness.propose(2) + &harness.persisted(1, 5);
    assert!(!text.contains("-> w"), "the joint configuration may still count: {text}");
    let text = harness.receive("b", appended(1, 0, 5, 3));
    assert!(text.contains("committed 5"), "{text}");
    assert!((text + &harness.after(10)).contains("-> w"), "the witness learns of its removal");
}

#[test]
fn a_voter_as_busy_as_the_leader_is_not_marked_lagging() {
    let mut harness = leading();
    harness.receive("b", appended(1, 0, 2, 1));
    for index in 3..9 {
        // Both disks are busy with a snapshot meanwhile.
        harness.propose(index);
        harness.after(450);
        assert_eq!(kind(&harness, "b"), Some(MemberKind::Voter));
        harness.persisted(1, index);
        harness.after(100);
        harness.receive("b", appended(1, 0, index, 1));
        harness.after(300);
    }
    assert_eq!(kind(&harness, "b"), Some(MemberKind::Voter));
}

#[test]
fn a_voter_must_keep_up_for_longer_after_each_return() {
    let mut harness = leading();
    harness.receive("b", appended(1, 0, 2, 1));
    let mut tip = 2;
    let mut looks = Vec::new();
    for _ in 0..12 {
        harness.tell(Input::PeerGone(id("b")));
        harness.tell(Input::PeerConnected(id("b")));
        assert_eq!(kind(&harness, "b"), Some(MemberKind::Lagging));
        let mut count = 0;
        while kind(&harness, "b") == Some(MemberKind::Lagging) {
            tip = harness.replicator.log().tip().index.0;
            harness.persisted(1, tip);
            harness.receive("w", appended(1, 0, tip, tip));
            harness.receive("b", appended(1, 99, tip, tip));
            harness.after(50);
            count += 1;
            assert!(count < 1_000, "{looks:?}");
        }
        looks.push(count);
    }
    assert!(tip > 2 && looks[1] * 3 > looks[0] * 4 && looks[2] > looks[1], "{looks:?}");
    assert!(looks.is_sorted() && looks[11] == looks[10], "the increase ends: {looks:?}");
    // After a long time without lag the returns are forgotten.
    for _ in 0..6_000 {
        harness.after(100);
    }
    harness.tell(Input::PeerGone(id("b")));
    harness.tell(Input::PeerConnected(id("b")));
    let tip = harness.replicator.log().tip().index.0;
    harness.persisted(1, tip);
    harness.receive("w", appended(1, 0, tip, tip));
    harness.receive("b", appended(1, 99, tip, tip));
    harness.after(1_000);
    assert_eq!(kind(&harness, "b"), Some(MemberKind::Voter));
}

/// No write waits for a learner, so a write next to a learner is on one disk.
#[test]
fn x12_a_write_on_one_disk_is_never_strong() {
    let mut recovered = bootstrapped_disk();
    let mut members = members();
    members.members.get_mut(&id("b")).unwrap().kind = MemberKind::Learner;
    recovered.entries[0].payload = Payload::Configuration(members);
    let mut harness = Harness::recovered("a", &recovered, Config::default());
    harness.lead(1, &["w"]);
    harness.persisted(1, 2);
    let text = harness.receive("w", appended(1, 0, 2, 1));
    assert!(text.contains("committed 2"), "{text}");
    let status = harness.replicator.write_status(LogId::new(1, 2));
    assert_eq!(status.reached, Some(ConsistencyLevel::Quorum));
}

#[test]
fn a_lagging_voter_that_keeps_up_is_in_sync_again() {
    let mut harness = leading();
    harness.receive("b", appended(1, 0, 2, 1));
    harness.tell(Input::PeerGone(id("b")));
    harness.persisted(1, 3);
    harness.receive("w", appended(1, 0, 3, 2));
    harness.after(2_000);
    assert_eq!(kind(&harness, "b"), Some(MemberKind::Lagging), "a silent voter does not keep up");
    harness.tell(Input::PeerConnected(id("b")));
    let attempt = 9;
    harness.receive("b", appended(1, attempt, 3, 3));
    let mut lagging_checks = 0;
    while lagging_checks < 40 {
        harness.after(50);
        if kind(&harness, "b") != Some(MemberKind::Lagging) {
            break;
        }
        lagging_checks += 1;
    }
    assert!((4..40).contains(&lagging_checks), "after some checks");
    // From then on nothing commits without `b`. Earlier entries may be on one disk until the next
    // commit.
    assert!(harness.replicator.has_single_copy());
    harness.persisted(1, 4);
    let text = harness.receive("w", appended(1, 0, 4, 3));
    assert!(!text.contains("committed"), "{text}");
    assert!(harness.receive("b", appended(1, attempt, 4, 3)).contains("committed 4"));
    assert!(!harness.replicator.has_single_copy());
}

#[test]
fn a_returning_node_knows_that_it_is_behind() {
    let mut harness = Harness::recovered("b", &bootstrapped_disk(), Config::default());
    assert!(harness.replicator.is_behind(), "no leader has sent its commit index");
    harness.receive("a", append(2, (1, 9), 9, &[]));
    assert!(harness.replicator.is_behind());
    harness.receive("a", append(2, (0, 1), 9, &[1, 1]));
    assert!(harness.replicator.is_behind());
    harness.receive("a", append(2, (1, 3), 9, &[1, 1, 1, 1, 1, 1]));
    assert!(!harness.replicator.is_behind());
}

#[test]
fn a_silent_voter_is_marked_lagging_after_a_write() {
    let mut harness = leading();
    harness.receive("b", appended(1, 0, 2, 1));
    harness.after(5_000);
    assert_eq!(kind(&harness, "b"), Some(MemberKind::Voter), "no entry is missing");
    harness.propose(1);
    harness.persisted(1, 3);
    harness.after(100);
    assert_eq!(kind(&harness, "b"), Some(MemberKind::Voter));
    harness.after(500);
    assert_eq!(kind(&harness, "b"), Some(MemberKind::Lagging));
}

#[test]
fn x13_a_witness_is_sent_no_content() {
    let mut harness = leading();
    harness.receive("b", appended(1, 0, 2, 1));
    harness.receive("w", appended(1, 0, 2, 2));
    harness.tell_all([proposal(1), proposal(2)]);
    harness.persisted(1, 4);
    let sent = harness.sent(Input::Received { from: id("b"), message: appended(1, 0, 4, 2) });
    let to_witness = |output: &Output| match output {
        Output::Send { to, message: Message::Append { entries, .. }, .. } if *to == id("w") => {
            entries.iter().map(|entry| entry.payload.clone()).collect()
        }
        _ => Vec::new(),
    };
    let payloads: Vec<Payload> = sent.iter().flat_map(to_witness).collect();
    assert_eq!(payloads, [Payload::Withheld, Payload::Withheld]);
    // Nor does a witness get the state when it needs a snapshot.
    harness.after(5_000);
    let log = harness.replicator.log();
    let snapshot: Snapshot = log.snapshot_of(log.commit(), "state".into()).unwrap();
    let config = Config { keep_log_bytes: 0, ..Config::default() };
    let recovered = Recovered { snapshot: Some(snapshot), ..Recovered::default() };
    let mut harness = Harness::recovered("a", &recovered, config);
    harness.lead(2, &["b"]);
    harness.persisted(2, 5);
    harness.receive("b", appended(2, 0, 5, 4));
    let sent = harness.sent(Input::Received { from: id("w"), message: diverged(2, 0, 4, 0, &[]) });
    let head = |output: &Output| match output {
        Output::Send { message: Message::SnapshotChunk { head, data, .. }, .. } => {
            Some((head.last, head.state_bytes, data.len()))
        }
        _ => None,
    };
    let heads: Vec<_> = sent.iter().filter_map(head).collect();
    assert_eq!(heads, [(LogId::new(1, 4), SnapshotHead::WITHHELD, 0)]);
    let witness = harness.replicator.progress().find(|peer| peer.id == id("w")).unwrap();
    assert!(matches!(witness.state, PeerState::Snapshot { total: 0, .. }));
}

#[test]
fn x13_data_nodes_and_witnesses_refuse_each_others_messages() {
    let command = |payload| Message::Append {
        term: Term(1),
        prev: LogId::new(0, 1),
        commit: LogIndex(1),
        attempt: 0,
        entries: vec![Entry { id: LogId::new(1, 2), time: ClusterTime::ZERO, payload }],
    };
    let head = |state_bytes| Message::SnapshotChunk {
        term: Term(1),
        attempt: 0,
        head: SnapshotHead {
            state_bytes,
            ..SnapshotHead::of(&Snapshot {
                last: LogId::new(1, 9),
                time: ClusterTime::ZERO,
                configuration: members(),
                state: bytes::Bytes::new(),
            })
        },
        offset: 0,
        data: bytes::Bytes::new(),
    };
    for is_witness in [false, true] {
        let harness = || {
            let mut harness = Harness::recovered("w", &bootstrapped_disk(), Config::default());
            if is_witness {
                let now = Instant::from_millis(1);
                let replicator =
                    Replicator::new(id("w"), Config::default(), &bootstrapped_disk(), now);
                harness.replicator = replicator.as_witness();
            }
            harness
        };
        let whole = command(Payload::Command("x".into()));
        for (message, suits) in [
            (whole, !is_witness),
            (command(Payload::Withheld), is_witness),
            (append(1, (0, 1), 1, &[1]), true),
            (head(SnapshotHead::WITHHELD), is_witness),
            (head(0), !is_witness),
        ] {
            let text = harness().receive("a", message.clone());
            assert_eq!(text.contains("distrusts a"), !suits, "{is_witness}: {message:?}: {text}");
            assert_eq!(text.contains("appended"), suits, "{is_witness}: {message:?}: {text}");
        }
        assert_eq!(harness().replicator.log().may_lead(&id("a")), !is_witness);
    }
}

/// The witness knows the entry that marks the missing voter as lagging. So a write is never
/// confirmed by one copy that no other node knows of, even if a new leader finds that entry in its
/// log.
#[test]
fn a_new_leader_is_in_sync_and_marks_the_dead_one_lagging() {
    let mut recovered = bootstrapped_disk();
    let alone = members().with_in_sync(|voter| *voter == id("a")).unwrap();
    let payload = Payload::Configuration(alone);
    let at = LogId::new(1, 2);
    recovered.entries.push(Entry { id: at, time: ClusterTime::ZERO, payload });
    let mut harness = Harness::recovered("b", &recovered, Config::default());
    harness.tell(Input::PeerGone(id("a")));
    harness.lead(2, &["w"]);
    assert_eq!(
        (kind(&harness, "a"), kind(&harness, "b")),
        (Some(MemberKind::Lagging), Some(MemberKind::Voter))
    );
    let text = harness.persisted(2, 4);
    assert!(text.contains("-> w"), "{text}");
    assert!(harness.receive("w", appended(2, 0, 4, 1)).contains("committed 4"));
    let text = harness.tell(Input::Propose { id: ProposalId(1), command: "x".into() });
    assert!(text.contains("proposed 1"), "{text}");
}

#[test]
fn without_a_witness_no_voter_is_marked_lagging() {
    let mut harness = Harness::bootstrapped("a", &["a", "b", "c"], Config::default());
    harness.lead(1, &["b"]);
    harness.tell(Input::PeerGone(id("c")));
    harness.persisted(1, 2);
    harness.receive("b", appended(1, 0, 2, 1));
    harness.after(5_000);
    assert_eq!(kind(&harness, "c"), Some(MemberKind::Voter));
    let records = harness.replicator.log().entries(LogIndex(1)..=LogIndex(9));
    assert_eq!(records.count(), 2);
}
