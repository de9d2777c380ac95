//! Consistency levels and outcomes of writes.

use bytes::Bytes;
use quorate_core::{
    Change, ClusterTime, Configuration, DiskId, LogId, LogIndex, LogView as _, Member, MemberKind,
    Recovered, Snapshot,
};
use quorate_replication::{
    Config, ConsistencyLevel as Level, Holder, Input, ProposalId, WriteState,
};

use crate::support::harness::{Harness, appended, id};

/// `a` leads `b` and `c` and has committed its first entry. A write at 1-3 is on the leader's disk.
fn with_a_write() -> Harness {
    let mut harness = Harness::elected(Config::default());
    harness.receive("b", appended(1, 0, 2, 1));
    harness.receive("c", appended(1, 0, 2, 1));
    harness.propose(1);
    harness.persisted(1, 3);
    harness
}

const WRITE: LogId = LogId::new(1, 3);

fn reached(harness: &Harness) -> Option<Level> {
    harness.replicator.write_status(WRITE).reached
}

#[test]
fn x8_a_write_is_strong_when_every_data_voter_holds_it() {
    let mut harness = with_a_write();
    assert_eq!(reached(&harness), Some(Level::Eventual), "the leader alone holds it");
    harness.receive("b", appended(1, 0, 3, 2));
    let status = harness.replicator.write_status(WRITE);
    assert_eq!((status.state, status.reached), (WriteState::Committed, Some(Level::Quorum)));
    assert_eq!((status.acked, status.missing), (vec![id("a"), id("b")], vec![id("c")]));
    harness.receive("c", appended(1, 0, 3, 3));
    assert_eq!(reached(&harness), Some(Level::Strong));
}

#[test]
fn x8_a_removed_member_counts_until_its_removal_is_committed() {
    let mut harness = with_a_write();
    harness.receive("b", appended(1, 0, 3, 2));
    let change = Change::Remove { id: id("c"), may_return: true };
    harness.tell(Input::Change { id: ProposalId(2), change });
    harness.persisted(1, 4);
    harness.receive("b", appended(1, 0, 4, 3));
    assert!(
        !harness.replicator.log().configuration().is_joint(),
        "the joint configuration was left"
    );
    assert_eq!(harness.replicator.write_status(WRITE).missing, [id("c")]);
    // An answer of a removed member does not count: it may come from any disk.
    harness.receive("c", appended(1, 0, 3, 3));
    assert_eq!(reached(&harness), Some(Level::Quorum));
    harness.persisted(1, 5);
    harness.receive("b", appended(1, 0, 5, 4));
    assert_eq!(reached(&harness), Some(Level::Strong));
}

#[test]
fn x8_a_member_that_joins_later_does_not_count() {
    let mut harness = with_a_write();
    harness.receive("b", appended(1, 0, 3, 2));
    let kind = MemberKind::Learner;
    let priority = 100;
    let address = String::new();
    let member = Member { kind, priority, address, disk: DiskId::NONE };
    harness.tell(Input::Change { id: ProposalId(2), change: Change::Add { id: id("d"), member } });
    harness.persisted(1, 4);
    harness.receive("b", appended(1, 0, 4, 3));
    harness.receive("c", appended(1, 0, 4, 4));
    assert_eq!(reached(&harness), Some(Level::Strong));
    harness.receive("d", appended(1, 0, 3, 3));
    harness.receive("d", appended(1, 0, 4, 4));
    harness.tell(Input::Change {
        id: ProposalId(3),
        change: Change::Promote { ids: [id("d")].into() },
    });
    // The new voter counts from the joint configuration on.
    let holders = harness.replicator.strong_holders(LogIndex(5)).unwrap();
    let all = ["a", "b", "c", "d"].map(|name| Holder { id: id(name), disk: DiskId::NONE });
    assert_eq!(holders, all);
    assert_eq!(harness.replicator.strong_holders(LogIndex(4)).unwrap(), all[..3]);
}

#[test]
fn x8_another_disk_of_the_same_name_is_another_holder() {
    let harness = with_a_write();
    let on = |disk| Holder { id: id("b"), disk: DiskId(disk) };
    let mut harness = harness;
    harness.receive("b", appended(1, 0, 3, 2));
    assert!(harness.replicator.is_held_by(&on(0), WRITE.index));
    assert!(!harness.replicator.is_held_by(&on(5), WRITE.index));
    let member = |disk| Member {
        kind: MemberKind::Voter,
        priority: 100,
        address: String::new(),
        disk: DiskId(disk),
    };
    let moved = Configuration::of_members([(id("b"), member(5))].into());
    assert!(on(5).remains_in(&moved) && !on(0).remains_in(&moved));
}

#[test]
fn x9_index_and_term_determine_the_outcome_of_a_write() {
    let mut harness = with_a_write();
    let state = |harness: &Harness, term, index| {
        harness.replicator.write_status(LogId::new(term, index)).state
    };
    assert_eq!(state(&harness, 1, 3), WriteState::Pending);
    assert_eq!(state(&harness, 1, 2), WriteState::Committed);
    // Another entry is committed at the index, or an entry of a later term before it.
    assert_eq!(state(&harness, 0, 2), WriteState::Overwritten);
    assert_eq!(state(&harness, 0, 9), WriteState::Overwritten);
    // Another node may hold the entry and lead next.
    assert_eq!(state(&harness, 2, 3), WriteState::Pending);
    assert_eq!(state(&harness, 1, 9), WriteState::Pending);
    harness.receive("b", appended(1, 0, 3, 2));
    assert_eq!(state(&harness, 1, 3), WriteState::Committed);
    assert_eq!(state(&harness, 2, 3), WriteState::Overwritten);
    assert_eq!(harness.replicator.write_status(LogId::new(2, 3)).reached, None);
}

#[test]
fn x9_a_new_leader_reports_overwritten_only_after_its_first_commit() {
    let mut harness = Harness::bootstrapped("a", &["a", "b", "c"], Config::default());
    harness.lead(3, &["b"]);
    harness.persisted(3, 2);
    // A write of term 2 may be on `c`, which may lead next.
    let earlier = LogId::new(2, 2);
    assert_eq!(harness.replicator.write_status(earlier).state, WriteState::Pending);
    harness.receive("b", appended(3, 0, 2, 1));
    assert_eq!(harness.replicator.write_status(earlier).state, WriteState::Overwritten);
    assert_eq!(harness.replicator.write_status(LogId::new(2, 7)).state, WriteState::Overwritten);
}

#[test]
fn x9_the_outcome_of_a_compacted_write_is_not_guessed() {
    let configuration = Configuration::of_voters(["a", "b"].map(id));
    let time = ClusterTime::ZERO;
    let state = Bytes::new();
    let last = LogId::new(2, 5);
    let snapshot = Some(Snapshot { last, time, configuration, state });
    let harness =
        Harness::recovered("a", &Recovered { snapshot, ..Default::default() }, Config::default());
    let state = |term, index| harness.replicator.write_status(LogId::new(term, index)).state;
    assert_eq!((state(2, 5), state(1, 5)), (WriteState::Committed, WriteState::Overwritten));
    assert_eq!((state(2, 3), state(1, 3)), (WriteState::Unknown, WriteState::Unknown));
    assert_eq!(state(3, 3), WriteState::Unknown, "the snapshot may be a restored backup");
    assert_eq!(state(2, 0), WriteState::Unknown, "no entry has that index");
}
