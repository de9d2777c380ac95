//! Lease reads, step by step. All times are on one node's own clock.

use std::time::Duration;

use quorate_core::{LogId, LogIndex, LogView as _, Payload, Term};
use quorate_replication::{Config, Input, Message, ReadId};

use crate::support::harness::{Harness, append, appended, id};

/// A lease of 100 ms with clocks that drift apart by a tenth.
fn config() -> Config {
    let lease = Duration::from_millis(100);
    Config { lease, drift_millionths: 100_000, ..Config::default() }
}

fn read(harness: &mut Harness, number: u64) -> String {
    harness.tell(Input::LeaseRead { id: ReadId(number) })
}

/// The leader of term 1, with its first entry 1-2 committed as soon as it is appended.
fn leader() -> Harness {
    let mut a = Harness::elected(config());
    a.receive("b", appended(1, 0, 2, 1));
    a
}

#[test]
fn a_lease_begins_with_the_append_not_with_the_commit() {
    let mut a = Harness::bootstrapped("a", &["a", "b", "c"], config());
    a.lead(1, &["b"]);
    assert_eq!(a.replicator.lease_until(), None, "no entry of its term is committed");
    a.after(80);
    a.persisted(1, 2);
    a.receive("b", appended(1, 0, 2, 1));
    a.after(4);
    assert!(read(&mut a, 1).starts_with("read 1 at 2"));
    a.after(1);
    assert!(!read(&mut a, 2).starts_with("read 2 at"), "the leader uses 85 % of its lease");
}

#[test]
fn a_lease_is_renewed_only_by_lease_reads() {
    let mut a = leader();
    a.after(1_000);
    assert_eq!(a.replicator.log().tip().index, LogIndex(2), "an idle leader's log is silent");
    read(&mut a, 1);
    assert_eq!(a.replicator.log().tip().index, LogIndex(3));
    a.persisted(1, 3);
    a.receive("b", appended(1, 0, 3, 2));
    assert!(read(&mut a, 2).contains("read 2 at 3"));
    read(&mut a, 3);
    assert_eq!(a.replicator.log().tip().index, LogIndex(3), "it was renewed a moment ago");
}

#[test]
fn a_new_leader_commits_nothing_before_an_earlier_lease_expires() {
    let mut a = Harness::bootstrapped("a", &["a", "b", "c"], config());
    a.receive("b", append(1, (0, 1), 1, &[1]));
    a.persisted(1, 2);
    a.lead(2, &["c"]);
    a.persisted(2, 3);
    a.receive("c", appended(2, 0, 3, 1));
    a.after(110);
    assert_eq!(a.replicator.log().commit(), LogIndex(1), "a tenth longer than the lease");
    a.after(1);
    assert_eq!(a.replicator.log().commit(), LogIndex(3));
}

#[test]
fn a_leadership_transfer_ends_the_lease_for_its_target() {
    let mut a = leader();
    a.tell(Input::TransferLeadership { to: id("b") });
    assert_eq!(a.replicator.lease_until(), None);
    let log = a.replicator.log();
    let last = log.entry(log.tip().index).expect("it was appended just now");
    assert_eq!(last.payload, Payload::LeaseEnded);
    // The transfer target, with the end of the lease as its last entry.
    let mut b = Harness::bootstrapped("b", &["a", "b", "c"], config());
    let message = Message::Append {
        term: Term(1),
        prev: LogId::new(0, 1),
        commit: LogIndex(3),
        attempt: 0,
        entries: log.entries(LogIndex(2)..=LogIndex(3)).cloned().collect(),
    };
    b.receive("a", message);
    b.persisted(1, 3);
    b.lead(2, &["c"]);
    b.persisted(2, 4);
    b.receive("c", appended(2, 0, 4, 3));
    assert_eq!(b.replicator.log().commit(), LogIndex(4));
}

#[test]
fn after_a_failed_transfer_only_a_later_marker_begins_a_lease() {
    let mut a = leader();
    a.tell(Input::TransferLeadership { to: id("b") });
    a.tell(Input::CancelTransfer);
    assert_eq!(
        a.replicator.lease_until(),
        None,
        "the end of the lease may have reached a new leader"
    );
    a.persisted(1, 3);
    a.receive("b", appended(1, 0, 3, 2));
    assert_eq!(a.replicator.lease_until(), None, "the end of a lease begins no lease");
    a.propose(1);
    read(&mut a, 1);
    a.persisted(1, 4);
    a.receive("b", appended(1, 0, 4, 3));
    assert_eq!(a.replicator.lease_until(), None, "a command is no marker");
    a.persisted(1, 5);
    a.receive("b", appended(1, 0, 5, 4));
    assert!(a.replicator.lease_until().is_some());
}

#[test]
fn a_leader_without_a_commit_of_its_term_ends_no_lease() {
    let mut a = Harness::bootstrapped("a", &["a", "b", "c"], config());
    a.receive("b", append(1, (0, 1), 1, &[1]));
    a.lead(2, &["c"]);
    a.tell(Input::TransferLeadership { to: id("c") });
    // An earlier leader may hold a lease, so the next leader must wait for its end.
    assert_eq!(a.replicator.log().tip().index, LogIndex(3));
}
