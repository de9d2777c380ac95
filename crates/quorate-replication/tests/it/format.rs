//! The start of formats 3 and 4, and the lease markers.

use std::time::Duration;

use quorate_core::{ClusterTime, LogId, LogIndex, LogView as _, Payload, Rng, Term};
use quorate_replication::{Config, Input, Message, ReadId};

use crate::support::harness::{Harness, append, appended};

/// A lease of 100 ms among equal clocks.
fn config() -> Config {
    Config { lease: Duration::from_millis(100), drift_millionths: 0, ..Config::default() }
}

/// The leader of term 1 and a follower with the same log.
struct Pair {
    leader: Harness,
    follower: Harness,
}

impl Pair {
    fn new() -> Self {
        let bootstrapped = |me| Harness::bootstrapped(me, &["a", "b", "c"], config());
        let mut pair = Self { leader: bootstrapped("a"), follower: bootstrapped("b") };
        pair.leader.lead(1, &["b"]);
        pair.catch_up();
        pair
    }

    /// The follower gets its missing entries and acknowledges them.
    fn catch_up(&mut self) {
        let log = self.leader.replicator.log();
        let held = self.follower.replicator.log().tip();
        let tip = log.tip();
        let entries = log.entries(held.index.next()..=tip.index).cloned().collect();
        let term = Term(1);
        let commit = log.commit();
        self.follower
            .receive("a", Message::Append { term, prev: held, commit, attempt: 0, entries });
        self.leader.persisted(1, tip.index.0);
        self.leader.receive("b", appended(1, 0, tip.index.0, commit.0));
    }

    fn after(&mut self, millis: u64) {
        self.leader.after(millis);
        self.follower.after(millis);
    }

    fn begin_format_3(&mut self) {
        self.leader.tell(Input::BeginFormat(3));
        self.catch_up();
    }

    /// Writes for a second without a read by lease.
    fn write(&mut self) {
        for number in 0..20 {
            self.after(50);
            self.leader.propose(number);
            self.catch_up();
        }
    }

    /// Elects the follower; returns the milliseconds until its first commit.
    fn depose(&mut self) -> u64 {
        self.follower.persisted(1, self.follower.replicator.log().tip().index.0);
        self.follower.lead(2, &["c"]);
        let first = self.follower.replicator.log().tip().index.0;
        self.follower.persisted(2, first);
        self.follower.receive("c", appended(2, 0, first, 1));
        let mut waited = 0;
        while self.follower.replicator.log().commit() < LogIndex(first) {
            self.after(1);
            waited += 1;
        }
        waited
    }
}

#[test]
fn a_new_leader_waits_for_lease_markers_only() {
    let mut pair = Pair::new();
    pair.write();
    assert_eq!(pair.depose(), 0);
}

#[test]
fn a_lease_read_on_a_busy_leader_appends_a_marker() {
    let mut pair = Pair::new();
    pair.write();
    let ended = pair.leader.replicator.lease_until();
    assert!(ended.is_some_and(|until| until < pair.leader.now()), "commands begin no lease");
    pair.leader.propose(1);
    pair.leader.tell(Input::LeaseRead { id: ReadId(1) });
    let tip = pair.leader.replicator.log().tip().index;
    pair.leader.tell(Input::LeaseRead { id: ReadId(2) });
    assert_eq!(pair.leader.replicator.log().tip().index, tip, "a marker is in flight");
    let marker = pair.leader.replicator.log().entry(tip).map(|entry| entry.payload.clone());
    assert_eq!(marker, Some(Payload::Noop));
    pair.catch_up();
    assert!(pair.leader.tell(Input::LeaseRead { id: ReadId(3) }).starts_with("read 3 at"));
}

/// In any order of writes, reads and upgrades a lease ends before the next leader commits.
#[test]
fn e2_a_marker_lease_ends_before_a_later_leader_commits() {
    let mut held = 0;
    for seed in 0..400 {
        let mut rng = Rng::seeded(seed);
        let mut pair = Pair::new();
        for number in 0..rng.below(12) {
            pair.after(rng.below(80));
            match rng.below(4) {
                0 => _ = pair.leader.propose(number),
                1 => pair.begin_format_3(),
                _ => _ = pair.leader.tell(Input::LeaseRead { id: ReadId(number) }),
            }
            if rng.chance(700_000) {
                pair.catch_up();
            }
        }
        let until = pair.leader.replicator.lease_until();
        held += usize::from(until.is_some_and(|until| until > pair.leader.now()));
        pair.depose();
        assert!(until.is_none_or(|until| until <= pair.leader.now()), "seed {seed}");
    }
    assert!(held > 100, "{held}");
}

#[test]
fn each_format_begins_once_and_after_a_commit_of_the_same_term() {
    let mut a = Harness::bootstrapped("a", &["a", "b", "c"], config());
    a.receive("b", append(1, (0, 1), 1, &[1]));
    a.lead(2, &["c"]);
    a.tell(Input::BeginFormat(3));
    assert_eq!(a.replicator.log().tip(), LogId::new(2, 3), "an earlier leader may hold a lease");
    a.persisted(2, 3);
    a.after(200);
    a.receive("c", appended(2, 0, 3, 1));
    for _ in 0..2 {
        a.tell(Input::BeginFormat(3));
        assert_eq!((a.replicator.log().tip(), a.replicator.log().format()), (LogId::new(2, 4), 3));
    }
    for _ in 0..2 {
        a.tell(Input::BeginFormat(4));
        assert_eq!((a.replicator.log().tip(), a.replicator.log().format()), (LogId::new(2, 5), 4));
    }
    // Another leader without these entries replaces them one by one.
    let mut append = |term, prev| {
        let mut message = append(term, prev, 3, &[term]);
        if let Message::Append { entries, .. } = &mut message {
            entries[0].time = ClusterTime(1 << 40);
        }
        a.receive("b", message);
        (a.replicator.log().tip(), a.replicator.log().format())
    };
    assert_eq!(append(3, (2, 4)), (LogId::new(3, 5), 3));
    assert_eq!(append(4, (2, 3)), (LogId::new(4, 4), 2));
}
