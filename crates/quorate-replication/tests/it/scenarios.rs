//! Scripted scenarios with their golden transcripts.

use std::time::Duration;

use bytes::Bytes;
use expect_test::{Expect, expect};
use quorate_core::{
    ClusterTime, Configuration, LogId, LogIndex, LogView, Payload, Recovered, Snapshot, Term,
};
use quorate_replication::{Config, Input, Message, SnapshotHead};

use crate::support::harness::{Harness, append, appended, diverged, entries, id, proposal};

fn check(actual: &str, expected: &Expect) {
    expected.assert_eq(actual);
}

/// The leader of term 1 of three nodes. All hold its first entry.
fn leader_of_three(config: Config) -> Harness {
    let mut a = Harness::elected(config);
    a.receive("b", appended(1, 0, 2, 1));
    a.receive("c", appended(1, 0, 2, 1));
    a.after(1);
    a.receive("b", appended(1, 0, 2, 2));
    a.receive("c", appended(1, 0, 2, 2));
    a
}

#[test]
fn a_single_voter_commits_after_its_own_fsync_and_reads_at_once() {
    let mut a = Harness::bootstrapped("a", &["a"], Config::default());
    let text = [a.read(1), a.lead(1, &[]), a.persisted(1, 2), a.propose(1), a.persisted(1, 3)];
    check(
        &(text.concat() + &a.read(2)),
        &expect![[r#"
        read 1 refused
        persist [1-2]
        committed 2
        proposed 1 at 1-3
        persist commit 2
        persist [1-3]
        committed 3
        read 2 at 3
    "#]],
    );
}

#[test]
fn commands_of_one_turn_share_a_record_and_an_append() {
    let mut a = leader_of_three(Config::default());
    let text = a.tell_all((1..=3).map(proposal));
    check(
        &(text + &a.receive("b", appended(1, 0, 5, 2)) + &a.persisted(1, 5)),
        &expect![[r#"
        proposed 1 at 1-3
        proposed 2 at 1-4
        proposed 3 at 1-5
        persist commit 2
        persist [1-3, 1-4, 1-5]
        -> b (live) t1 append #0 [1-3, 1-4, 1-5] behind 1-2, commit 2
        -> c (live) t1 append #0 [1-3, 1-4, 1-5] behind 1-2, commit 2
        b heard
        committed 5
    "#]],
    );
}

#[test]
fn an_idle_leader_sends_each_commit_index_once() {
    let mut a = leader_of_three(Config::default());
    a.propose(1);
    a.persisted(1, 3);
    a.receive("b", appended(1, 0, 3, 2));
    let text = a.after(1) + &a.receive("c", appended(1, 0, 3, 2)) + &a.after(2);
    a.receive("b", appended(1, 0, 3, 3));
    a.receive("c", appended(1, 0, 3, 3));
    check(
        &(text + &a.after(10_000)),
        &expect![[r#"
        61.002000s -> b (live) t1 append #0 [] behind 1-3, commit 3
        c heard
        61.003000s -> c (live) t1 append #0 [] behind 1-3, commit 3
        61.501000s persist commit 3
    "#]],
    );
}

#[test]
fn appends_do_not_wait_for_answers_within_the_window() {
    let mut a = leader_of_three(Config { inflight_messages: 2, ..Config::default() });
    let text: String = (1..=3).map(|number| a.propose(number)).collect();
    check(
        &(text + &a.receive("b", appended(1, 0, 3, 2))),
        &expect![[r#"
        proposed 1 at 1-3
        persist commit 2
        persist [1-3]
        -> b (live) t1 append #0 [1-3] behind 1-2, commit 2
        -> c (live) t1 append #0 [1-3] behind 1-2, commit 2
        proposed 2 at 1-4
        persist [1-4]
        -> b (live) t1 append #0 [1-4] behind 1-3, commit 2
        -> c (live) t1 append #0 [1-4] behind 1-3, commit 2
        proposed 3 at 1-5
        persist [1-5]
        b heard
        -> b (live) t1 append #0 [1-5] behind 1-4, commit 2
    "#]],
    );
}

#[test]
fn a_silent_peer_is_probed_with_small_messages() {
    let mut a = leader_of_three(Config::default());
    a.propose(1);
    a.persisted(1, 3);
    a.receive("b", appended(1, 0, 3, 2));
    a.after(1);
    a.receive("b", appended(1, 0, 3, 3));
    check(
        &a.after(5_000),
        &expect![[r#"
        61.201000s -> c (live) t1 append #1 [] behind 1-3, commit 3
        61.501000s persist commit 3
        61.601000s -> c (live) t1 append #1 [] behind 1-3, commit 3
        62.401000s -> c (live) t1 append #1 [] behind 1-3, commit 3
        64.001000s -> c (live) t1 append #1 [] behind 1-3, commit 3
        65.601000s -> c (live) t1 append #1 [] behind 1-3, commit 3
    "#]],
    );
}

#[test]
fn a_lost_append_is_sent_again_after_one_answer() {
    let mut a = leader_of_three(Config::default());
    a.propose(1);
    let text = a.propose(2) + &a.receive("b", diverged(1, 0, 3, 2, &[]));
    // A second refusal of the same attempt is ignored.
    check(
        &(text + &a.receive("b", diverged(1, 0, 4, 2, &[]))),
        &expect![[r#"
        proposed 2 at 1-4
        persist [1-4]
        -> b (live) t1 append #0 [1-4] behind 1-3, commit 2
        -> c (live) t1 append #0 [1-4] behind 1-3, commit 2
        b heard
        -> b (live) t1 append #1 [1-3, 1-4] behind 1-2, commit 2
        b heard
    "#]],
    );
}

/// An older release skips a message with an entry that it cannot read, and refuses the next message.
#[test]
fn a_peer_that_cannot_read_an_entry_gets_it_ever_less_often() {
    let mut a = leader_of_three(Config::default());
    let mut text = a.propose(1) + &a.propose(2);
    let mut sent = Vec::new();
    let end = a.now() + Duration::from_secs(60);
    while a.now() < end {
        let append = text.lines().rfind(|line| line.contains("-> b (") && line.contains("append"));
        let Some(append) = append else {
            text = a.after(50);
            continue;
        };
        if !append.contains("[]") {
            sent.push(a.now());
            assert!(sent.len() < 100, "the leader does not pause: {sent:?}");
        }
        let attempt = append.split(&['#', ' '][..]).find_map(|word| word.parse().ok()).unwrap();
        text = a.receive("b", diverged(1, attempt, 4, 2, &[]));
    }
    assert!((9..20).contains(&sent.len()), "{sent:?}");
    assert!(sent.windows(2).skip(9).all(|pair| pair[1] > pair[0]), "{sent:?}");
}

#[test]
fn a_reconnected_peer_is_probed_at_once() {
    let mut a = leader_of_three(Config::default());
    let mut text = a.tell(Input::PeerLost(id("b")));
    text += &a.propose(1);
    text += &a.tell(Input::PeerConnected(id("b")));
    text += &a.receive("b", diverged(1, 2, 3, 2, &[]));
    check(
        &text,
        &expect![[r#"
        proposed 1 at 1-3
        persist commit 2
        persist [1-3]
        -> c (live) t1 append #0 [1-3] behind 1-2, commit 2
        -> b (live) t1 append #2 [] behind 1-3, commit 2
        b heard
        -> b (live) t1 append #3 [1-3] behind 1-2, commit 2
    "#]],
    );
}

#[test]
fn a_follower_describes_its_log_and_truncates_conflicts() {
    let mut b = Harness::bootstrapped("b", &["a", "b", "c"], Config::default());
    let mut text = b.receive("a", append(1, (0, 1), 1, &[1, 1, 1]));
    text += &b.receive("c", append(3, (2, 4), 2, &[3]));
    text += &b.receive("c", append(3, (1, 2), 2, &[2, 2, 3]));
    text += &b.receive("c", append(3, (3, 5), 5, &[]));
    check(
        &text,
        &expect![[r#"
        leader a heard
        persist [1-2, 1-3, 1-4]
        -> a (ack, held) t1 appended #0 up to 4, commit 1
        leader c heard
        -> c (ack, held) t3 diverged #0 at 4: commit 1, ends [1-4]
        leader c heard
        persist [2-3, 2-4, 3-5]
        committed 2
        -> c (ack, held) t3 appended #0 up to 5, commit 2
        leader c heard
        committed 5
        -> c (ack, held) t3 appended #0 up to 5, commit 5
    "#]],
    );
    assert_eq!(b.terms(), [0, 1, 2, 2, 3]);
}

#[test]
fn an_append_commits_nothing_after_its_last_entry() {
    let mut b = Harness::bootstrapped("b", &["a", "b", "c"], Config::default());
    b.receive("a", append(1, (0, 1), 1, &[1, 1, 1]));
    // The new leader has committed four entries, but only two are known to be equal.
    check(
        &b.receive("c", append(2, (1, 2), 4, &[])),
        &expect![[r#"
        leader c heard
        committed 2
        -> c (ack, held) t2 appended #0 up to 2, commit 2
    "#]],
    );
}

#[test]
fn an_old_append_changes_nothing() {
    let mut b = Harness::bootstrapped("b", &["a", "b", "c"], Config::default());
    b.receive("a", append(1, (0, 1), 1, &[1, 1, 1]));
    check(
        &b.receive("a", append(1, (0, 1), 1, &[1])),
        &expect![[r#"
        leader a heard
        -> a (ack, held) t1 appended #0 up to 2, commit 1
    "#]],
    );
    assert_eq!(b.terms(), [0, 1, 1, 1]);
}

#[test]
fn an_old_leader_is_told_the_current_term() {
    let mut b = Harness::bootstrapped("b", &["a", "b", "c"], Config::default());
    b.promise(5);
    let text = b.receive("a", append(4, (0, 1), 1, &[4]));
    check(
        &(text + &b.receive("a", Message::Probe { term: Term(4), seq: 1 })),
        &expect![[r#"
        -> a (ack, held) t5 is current
        -> a (ack, held) t5 is current
    "#]],
    );
}

#[test]
fn a_deposed_leader_writes_its_entries_and_refuses_reads() {
    let mut a = leader_of_three(Config::default());
    a.read(1);
    let read = Input::Read { id: quorate_replication::ReadId(2) };
    let text = a.tell_all([proposal(1), read, Input::StepDown]);
    check(
        &(text + &a.propose(2) + &a.read(3)),
        &expect![[r#"
        proposed 1 at 1-3
        persist commit 2
        persist [1-3]
        read 1 refused
        read 2 refused
        deposed
        refused 2: this node is not the leader; send the request to the leader
        read 3 refused
    "#]],
    );
}

#[test]
fn a_later_term_deposes_the_leader_before_any_input() {
    let mut a = leader_of_three(Config::default());
    a.read(1);
    a.promise(2);
    check(
        &a.propose(1),
        &expect![[r#"
        read 1 refused
        deposed
        refused 1: this node is not the leader; send the request to the leader
    "#]],
    );
}

#[test]
fn the_commit_index_is_written_before_entries_or_when_idle() {
    let mut b = Harness::bootstrapped("b", &["a", "b", "c"], Config::default());
    let mut text = b.receive("a", append(1, (0, 1), 1, &[1]));
    text += &b.receive("a", append(1, (1, 2), 2, &[]));
    text += &b.receive("a", append(1, (1, 2), 2, &[1]));
    text += &b.receive("a", append(1, (1, 3), 3, &[]));
    check(
        &(text + &b.after(10_000)),
        &expect![[r#"
        leader a heard
        persist [1-2]
        -> a (ack, held) t1 appended #0 up to 2, commit 1
        leader a heard
        committed 2
        -> a (ack, held) t1 appended #0 up to 2, commit 2
        leader a heard
        persist commit 2
        persist [1-3]
        -> a (ack, held) t1 appended #0 up to 3, commit 2
        leader a heard
        committed 3
        -> a (ack, held) t1 appended #0 up to 3, commit 3
        61.500000s persist commit 3
    "#]],
    );
}

#[test]
fn a_follower_behind_the_log_gets_a_snapshot_in_chunks() {
    let config = Config {
        keep_log_bytes: 0,
        compact_log_entries: 4,
        snapshot_chunk_bytes: 4,
        snapshot_chunks: 2,
        ..Config::default()
    };
    let mut a = leader_of_three(config.clone());
    let mut text = a.tell_all((1..=3).map(proposal)) + &a.persisted(1, 5);
    text += &a.receive("b", appended(1, 0, 5, 2));
    let snapshot = a.replicator.log().snapshot_of(LogIndex(5), Bytes::from_static(b"the state"));
    text += &a.tell(Input::Snapshotted(snapshot.unwrap()));
    // `c` lost the appends.
    text += &a.receive("c", diverged(1, 0, 5, 2, &[]));
    let has = |received| Message::SnapshotReply {
        term: Term(1),
        attempt: 2,
        last: LogId::new(1, 5),
        received,
    };
    // `c` has a part from an earlier leader already.
    text += &a.receive("c", has(4));
    text += &a.receive("c", has(8));
    text += &a.receive("c", appended(1, 2, 5, 5));
    check(
        &text,
        &expect![[r#"
        proposed 1 at 1-3
        proposed 2 at 1-4
        proposed 3 at 1-5
        persist commit 2
        persist [1-3, 1-4, 1-5]
        -> b (live) t1 append #0 [1-3, 1-4, 1-5] behind 1-2, commit 2
        -> c (live) t1 append #0 [1-3, 1-4, 1-5] behind 1-2, commit 2
        b heard
        snapshot wanted at 4
        committed 5
        persist snapshot 1-5
        c heard
        -> c (snapshot) t1 chunk #2 of 1-5: b"" at 0 of 9
        c heard
        -> c (snapshot) t1 chunk #2 of 1-5: b"stat" at 4 of 9
        -> c (snapshot) t1 chunk #2 of 1-5: b"e" at 8 of 9
        c heard
        c heard
    "#]],
    );
}

#[test]
fn a_large_snapshot_waits_until_the_log_has_grown_by_its_size() {
    let config = Config { compact_log_bytes: 200, ..Config::default() };
    let mut a = Harness::bootstrapped("a", &["a"], config);
    a.lead(1, &[]);
    a.persisted(1, 2);
    let mut wanted = Vec::new();
    for n in 3..40 {
        let text = a.propose(n) + &a.persisted(1, n);
        if text.contains("snapshot wanted") {
            wanted.push(n);
            let state = Bytes::from(vec![0; 500]);
            let snapshot = a.replicator.log().snapshot_of(LogIndex(n), state);
            a.tell(Input::Snapshotted(snapshot.unwrap()));
        }
    }
    // An entry takes at least 33 bytes. The first snapshot comes after 200 bytes, the others after
    // 500.
    expect!["[5, 20, 35]"].assert_eq(&format!("{wanted:?}"));
}

fn chunk(offset: u64, data: &'static [u8], total: u64) -> Message {
    let whole = Snapshot {
        last: LogId::new(1, 9),
        time: ClusterTime(9),
        configuration: Configuration::of_voters([id("a"), id("b")]),
        state: Bytes::from_static(b"the state"),
    };
    let head = SnapshotHead { state_bytes: total, ..SnapshotHead::of(&whole) };
    Message::SnapshotChunk {
        term: Term(2),
        attempt: 3,
        head,
        offset,
        data: Bytes::from_static(data),
    }
}

#[test]
fn a_follower_accepts_chunks_in_order_and_replaces_its_log() {
    let mut b = Harness::bootstrapped("b", &["a", "b", "c"], Config::default());
    b.receive("a", append(1, (0, 1), 1, &[1, 1]));
    let mut text = b.receive("c", chunk(0, b"the ", 9));
    text += &b.receive("c", chunk(8, b"e", 9));
    text += &b.receive("c", chunk(4, b"stat", 9));
    text += &b.receive("c", chunk(8, b"e", 9));
    // A late chunk changes nothing.
    text += &b.receive("c", chunk(0, b"the ", 9));
    check(
        &text,
        &expect![[r#"
        leader c heard
        -> c (ack, held) t2 has #3 of 1-9: 4
        leader c heard
        -> c (ack, held) t2 has #3 of 1-9: 4
        leader c heard
        -> c (ack, held) t2 has #3 of 1-9: 8
        leader c heard
        persist snapshot 1-9
        install 1-9 b"the state"
        -> c (ack, held) t2 appended #3 up to 9, commit 9
        leader c heard
        -> c (ack, held) t2 appended #3 up to 9, commit 9
    "#]],
    );
    assert_eq!(b.replicator.log().tip(), LogId::new(1, 9));
    assert!(b.replicator.log().configuration().kind(&id("c")).is_none());
}

/// A follower whose entries 2 and 3, of term 1, are committed.
fn committed_follower() -> Harness {
    let mut b = Harness::bootstrapped("b", &["a", "b", "c"], Config::default());
    b.receive("a", append(1, (0, 1), 3, &[1, 1]));
    b
}

#[test]
fn committed_entries_are_never_replaced() {
    let mut b = committed_follower();
    let mut text = b.receive("c", append(2, (0, 1), 1, &[2]));
    text += &committed_follower().receive("c", append(2, (2, 3), 1, &[2]));
    check(
        &text,
        &expect![[r#"
        leader c heard
        distrusts c: its entry at 2 differs from the committed one here, so it has lost acknowledged writes. This node may hold their only copy: stop it, and keep its data directory
        leader c heard
        distrusts c: its entry at 3 differs from the committed one here, so it has lost acknowledged writes. This node may hold their only copy: stop it, and keep its data directory
    "#]],
    );
    assert_eq!(b.terms(), [0, 1, 1]);
}

#[test]
fn a_leader_that_reuses_a_term_replaces_nothing_by_entries_or_by_a_snapshot() {
    // An entry after the follower's last one with an earlier time, and another entry in place of that one.
    for (prev, time) in [(3, 2), (2, 9)] {
        let mut b = committed_follower();
        let mut entries = entries(prev + 1, &[1]);
        entries[0].time = ClusterTime(time);
        let prev = LogId::new(1, prev);
        let reused =
            Message::Append { term: Term(1), prev, commit: LogIndex(3), attempt: 0, entries };
        for message in [reused, append(1, (1, 3), 4, &[1]), chunk(0, b"the state", 9)] {
            let text = b.receive("c", message);
            assert!(
                text.starts_with("leader c heard\ndistrusts c: its entry at 3 differs"),
                "{text}"
            );
            assert_eq!(b.terms(), [0, 1, 1]);
        }
    }
}

#[test]
fn cluster_time_continues_across_leaders_and_stops_without_one() {
    let mut a = Harness::bootstrapped("a", &["a"], Config::default());
    a.lead(1, &[]);
    a.after(1_500);
    a.propose(1);
    let time = |at| a.replicator.log().entry(LogIndex(at)).unwrap().time;
    assert_eq!(time(3).0 - time(2).0, 1_500_000);
    let log = a.replicator.log();
    let entries = log.entries(LogIndex(1)..=LogIndex(3)).cloned().collect();
    let recovered = Recovered { entries, ..Recovered::default() };
    // After a restart the clock begins anywhere, and the time while the node was off does not
    // count.
    let mut a = Harness::recovered("a", &recovered, Config::default());
    let before = a.replicator.log().entry(LogIndex(3)).unwrap().time;
    a.after(250);
    a.lead(2, &[]);
    assert_eq!(a.replicator.log().entry(LogIndex(4)).unwrap().time.0 - before.0, 250_000);
}

#[test]
fn a_restart_keeps_the_commit_index_and_drops_entries_replaced_by_a_snapshot() {
    let snapshot = Snapshot {
        last: LogId::new(3, 4),
        time: ClusterTime(4),
        configuration: Configuration::of_voters([id("a")]),
        state: Bytes::new(),
    };
    let recover = |entries, commit| {
        let snapshot = Some(snapshot.clone());
        let commit = LogIndex(commit);
        let recovered = Recovered { snapshot, entries, commit, ..Recovered::default() };
        let a = Harness::recovered("a", &recovered, Config::default());
        (a.replicator.log().tip(), a.replicator.log().commit().0)
    };
    assert_eq!(recover(entries(3, &[3, 3, 3, 5]), 5), (LogId::new(5, 6), 5));
    assert_eq!(recover(entries(5, &[3, 5]), 0), (LogId::new(5, 6), 4));
    assert_eq!(recover(entries(3, &[2, 2, 2, 2]), 0), (LogId::new(3, 4), 4), "another entry 4");
    assert_eq!(recover(entries(3, &[2, 2, 5]), 0), (LogId::new(3, 4), 4), "and what follows it");
    assert_eq!(recover(entries(5, &[2, 2]), 0), (LogId::new(3, 4), 4), "terms never fall");
    assert_eq!(recover(entries(7, &[5]), 0), (LogId::new(3, 4), 4), "a gap");
}

#[test]
fn a_log_is_bootstrapped_once() {
    let mut a = Harness::bootstrapped("a", &["a", "b"], Config::default());
    let other = Configuration::of_voters([id("x")]);
    assert!(!a.replicator.bootstrap(
        quorate_core::Instant::ZERO,
        other,
        &mut quorate_core::Outbox::new()
    ));
    let first = a.replicator.log().entry(LogIndex(1)).unwrap();
    assert_eq!(first.id, LogId::new(0, 1));
    assert!(matches!(&first.payload, Payload::Configuration(it) if it.members.len() == 2));
}
