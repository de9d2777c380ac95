//! Replication lag, as reported by the leader.

use std::time::Duration;

use quorate_core::{Instant, LogIndex};
use quorate_replication::{Config, Input, Position, Replica};

use crate::support::harness::{Harness, appended, id};

/// `a` leads `b` and `c`. All nodes hold all entries and know that they are committed.
fn calm(config: Config) -> Harness {
    let mut harness = Harness::elected(config);
    for peer in ["b", "c"] {
        harness.receive(peer, appended(1, 0, 2, 1));
        harness.receive(peer, appended(1, 0, 2, 2));
    }
    harness
}

fn of(harness: &Harness, name: &str) -> Replica {
    let replicas = harness.replicator.replicas(harness.now());
    assert!(replicas.is_sorted_by(|a, b| a.id < b.id) && replicas.len() == 3);
    replicas.into_iter().find(|replica| replica.id == id(name)).unwrap()
}

fn lag(position: Position) -> (u64, u64, u64) {
    let Position { index: LogIndex(index), lag } = position;
    (index, lag.entries, u64::try_from(lag.age.as_millis()).unwrap())
}

#[test]
fn r10_lag_counts_the_missing_entries_and_the_age_of_the_oldest() {
    let mut harness = calm(Config::default());
    for name in ["a", "b", "c"] {
        let Replica { sent, received, durable, applied, .. } = of(&harness, name);
        for position in [sent, received, durable, applied] {
            assert_eq!(lag(position), (2, 0, 0), "{name}");
        }
    }
    harness.propose(1);
    harness.persisted(1, 3);
    harness.after(10);
    harness.propose(2);
    harness.after(5);
    let b = of(&harness, "b");
    assert_eq!(lag(b.sent), (4, 0, 0), "all entries were sent");
    assert_eq!((lag(b.durable), b.received), ((2, 2, 15), b.durable));
    let one = harness.replicator.log().entry(LogIndex(3));
    let two = harness.replicator.log().entry(LogIndex(4));
    let bytes = one.into_iter().chain(two).map(quorate_core::Entry::size_bytes).sum::<usize>();
    assert_eq!(b.durable.lag.bytes, bytes as u64);
    assert_eq!(lag(b.applied), (2, 0, 0), "uncommitted entries do not count as unapplied");
    assert_eq!(lag(of(&harness, "a").durable), (3, 1, 5), "entry 4 is not on the leader's disk");
    harness.receive("b", appended(1, 0, 3, 2));
    assert_eq!(lag(of(&harness, "b").durable), (3, 1, 5));
    assert_eq!(lag(of(&harness, "b").applied), (2, 1, 15), "the leader has applied it");
    harness.receive("b", appended(1, 0, 3, 3));
    assert_eq!(lag(of(&harness, "b").applied), (3, 0, 0));
    harness.tell(Input::StepDown);
    assert!(harness.replicator.replicas(harness.now()).is_empty(), "only a leader knows");
}

#[test]
fn r10_compaction_does_not_change_the_age_of_a_lag() {
    let config = Config { keep_log_bytes: 0, ..Config::default() };
    let mut harness = calm(config);
    let mut index = 2;
    for number in 0..5 {
        harness.propose(number);
        index += 1;
        harness.persisted(1, index);
        harness.receive("b", appended(1, 0, index, index));
        harness.after(100);
    }
    let before = of(&harness, "c");
    assert_eq!(
        (before.durable.lag.entries, before.durable.lag.age),
        (5, Duration::from_millis(500))
    );
    let state = bytes::Bytes::from_static(b"a state");
    let snapshot = harness.replicator.log().snapshot_of(LogIndex(index), state).unwrap();
    harness.tell(Input::Snapshotted(snapshot));
    assert_eq!(harness.replicator.log().first_index(), LogIndex(index + 1));
    let after = of(&harness, "c");
    assert_eq!((after.durable.lag.entries, after.durable.lag.age), (5, Duration::from_millis(500)));
    assert_eq!(after.durable.lag.bytes, 7, "the size of the snapshot");
    assert!(harness.now() > Instant::ZERO);
}

#[test]
fn r10_no_entry_counts_as_sent_before_the_first_answer() {
    let mut harness = calm(Config::default());
    harness.tell(Input::StepDown);
    harness.lead(2, &["b"]);
    let c = of(&harness, "c");
    assert_eq!((c.silent_for, c.sent), (None, c.durable));
}
