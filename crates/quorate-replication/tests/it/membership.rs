//! Membership changes: joint consensus, learners and removal.

use quorate_core::{
    Change, ClusterTime, Configuration, DiskId, Entry, Instant, LogId, LogIndex, LogView as _,
    Member, MemberKind, NodeId, Payload, Recovered, Snapshot,
};
use quorate_replication::{Config, Input, ProposalId, Replicator};

use crate::support::harness::{Harness, append, appended, id, proposal};

const fn learner() -> Member {
    Member { kind: MemberKind::Learner, priority: 100, address: String::new(), disk: DiskId::NONE }
}

fn add(name: &str) -> Change {
    Change::Add { id: id(name), member: learner() }
}

fn promote(names: &[&str]) -> Change {
    Change::Promote { ids: names.iter().map(|name| id(name)).collect() }
}

fn remove(name: &str) -> Change {
    Change::Remove { id: id(name), may_return: false }
}

fn change(harness: &mut Harness, number: u64, change: Change) -> String {
    harness.tell(Input::Change { id: ProposalId(number), change })
}

fn voters(harness: &Harness) -> Vec<NodeId> {
    harness.replicator.log().configuration().voters().cloned().collect()
}

fn configuration(harness: &Harness) -> &Configuration {
    harness.replicator.log().configuration()
}

/// `a` leads `b` and `c`, and has committed the first entry of its term.
fn leading() -> Harness {
    let mut harness = Harness::elected(Config::default());
    let text = harness.receive("b", appended(1, 0, 2, 1));
    assert!(text.contains("committed 2"), "{text}");
    harness
}

/// Like [`leading`], with the learner `d`, which holds all entries.
fn with_learner() -> Harness {
    let mut harness = leading();
    let text = change(&mut harness, 1, add("d"));
    assert!(text.contains("proposed 1 at t1-i3") || text.contains("proposed 1 at 1-3"), "{text}");
    harness.persisted(1, 3);
    let text = harness.receive("b", appended(1, 0, 3, 2));
    assert!(text.contains("-> d"), "a new member gets entries from the append on: {text}");
    harness.receive("d", appended(1, 0, 3, 2));
    harness
}

#[test]
fn s8_voters_change_through_a_joint_configuration() {
    let mut harness = with_learner();
    let text = change(&mut harness, 2, promote(&["d"]));
    assert!(!text.contains("proposed"), "incomplete while the configuration is joint: {text}");
    assert!(configuration(&harness).is_joint(), "it counts from its append");
    // Three of four are a majority of the new half. The old half needs two of its own members.
    let text = harness.receive("d", appended(1, 0, 4, 3));
    assert!(!text.contains("committed"), "{text}");
    let text = harness.persisted(1, 4);
    assert!(!text.contains("committed"), "the old half lacks a majority: {text}");
    let text = harness.receive("c", appended(1, 0, 4, 3));
    assert!(text.contains("committed 4"), "{text}");
    assert!(text.contains("proposed 2 at"), "the leader leaves the joint configuration: {text}");
    assert!(!configuration(&harness).is_joint());
    assert_eq!(voters(&harness), ["a", "b", "c", "d"].map(id));
    harness.persisted(1, 5);
    harness.receive("b", appended(1, 0, 5, 4));
    let text = harness.receive("d", appended(1, 0, 5, 4));
    assert!(text.contains("committed 5"), "three of four: {text}");
}

#[test]
fn e8_a_learner_gets_committed_entries_only() {
    let mut harness = with_learner();
    harness.receive("d", appended(1, 0, 3, 3));
    let text = harness.propose(2);
    assert!(text.contains("-> b") && !text.contains("-> d"), "{text}");
    harness.persisted(1, 4);
    let text = harness.receive("b", appended(1, 0, 4, 3));
    assert!(text.contains("committed 4") && text.contains("-> d"), "{text}");
    // From its promotion on `d` votes.
    harness.receive("d", appended(1, 0, 4, 4));
    let text = change(&mut harness, 3, promote(&["d"]));
    assert!(text.contains("-> d"), "{text}");
}

#[test]
fn changes_run_one_at_a_time_after_the_leaders_first_commit() {
    let mut harness = Harness::bootstrapped("a", &["a", "b", "c"], Config::default());
    assert!(change(&mut harness, 1, add("d")).contains("does not lead"));
    harness.lead(1, &["b"]);
    let text = change(&mut harness, 1, add("d"));
    assert!(text.contains("the leader is changing"), "{text}");
    let mut harness = leading();
    change(&mut harness, 1, add("d"));
    let text = change(&mut harness, 2, add("e"));
    assert!(text.contains("another membership change"), "{text}");
}

#[test]
fn membership_changes_wait_during_a_leadership_transfer() {
    let mut harness = with_learner();
    change(&mut harness, 2, promote(&["d"]));
    harness.persisted(1, 4);
    harness.tell(Input::TransferLeadership { to: id("c") });
    harness.receive("d", appended(1, 0, 4, 3));
    let text = harness.receive("c", appended(1, 0, 4, 3));
    assert!(text.contains("committed 4"), "{text}");
    assert!(
        configuration(&harness).is_joint(),
        "the transfer target would lack a further entry: {text}"
    );
    let text = change(&mut harness, 3, add("e"));
    assert!(text.contains("the leader is changing"), "{text}");
    let text = harness.tell(Input::CancelTransfer);
    assert!(text.contains("proposed 2 at"), "the leader continues the change: {text}");
    assert!(!configuration(&harness).is_joint());
}

#[test]
fn x14_a_learner_becomes_a_voter_only_after_it_caught_up() {
    let mut harness = leading();
    change(&mut harness, 1, add("d"));
    harness.persisted(1, 3);
    let text = harness.receive("b", appended(1, 0, 3, 2));
    assert!(text.contains("committed 3"), "{text}");
    let text = change(&mut harness, 2, promote(&["d"]));
    assert!(text.contains("lacks 3 committed entries"), "{text}");
    harness.receive("d", appended(1, 0, 3, 2));
    assert!(!change(&mut harness, 3, promote(&["d"])).contains("refused"));
}

/// With many writes and a long round trip a learner never holds nearly all committed entries.
#[test]
fn x14_entries_in_flight_do_not_block_a_promotion() {
    let mut harness = with_learner();
    let last = 3 + 5_000;
    harness.tell_all((0..5_000).map(proposal));
    harness.persisted(1, last);
    let text = harness.receive("b", appended(1, 0, last, 3));
    assert!(text.contains(&format!("committed {last}")) && text.contains("-> d"), "{text}");
    harness.after(2_000);
    let text = change(&mut harness, 2, promote(&["d"]));
    assert!(
        text.contains("lacks 5000 committed entries"),
        "the missing entries are too old: {text}"
    );
    harness.receive("d", appended(1, 0, last - 3_000, 3));
    harness.tell_all((0..3_000).map(proposal));
    harness.persisted(1, last + 3_000);
    harness.receive("b", appended(1, 0, last + 3_000, last));
    assert!(change(&mut harness, 3, promote(&["d"])).contains("lacks 6000 committed entries"));
    harness.receive("d", appended(1, 0, last, last));
    assert!(!change(&mut harness, 4, promote(&["d"])).contains("refused"));
}

#[test]
fn a_learner_that_is_added_again_must_acknowledge_again() {
    // With and without the leader having forgotten the peer before it is added again.
    for knows in [false, true] {
        let mut harness = with_learner();
        change(&mut harness, 2, remove("d"));
        harness.persisted(1, 4);
        harness.receive("b", appended(1, 0, 4, 3));
        if knows {
            harness.receive("d", appended(1, 0, 4, 4));
            assert_eq!(harness.replicator.progress().count(), 2, "the leader forgot the peer");
        }
        change(&mut harness, 3, add("d"));
        harness.persisted(1, 5);
        harness.receive("b", appended(1, 0, 5, 4));
        // An answer to an append from before the removal, from a disk that may be lost.
        harness.receive("d", appended(1, 0, 4, 3));
        let text = change(&mut harness, 4, promote(&["d"]));
        assert!(text.contains("lacks 5 committed entries"), "{text}");
        harness.receive("d", appended(1, 1, 5, 4));
        assert!(!change(&mut harness, 5, promote(&["d"])).contains("refused"));
    }
}

#[test]
fn a_learner_does_not_count_towards_a_quorum() {
    let mut harness = with_learner();
    harness.propose(9);
    harness.persisted(1, 4);
    let text = harness.receive("d", appended(1, 0, 4, 3));
    assert!(!text.contains("committed"), "{text}");
    assert!(harness.receive("c", appended(1, 0, 4, 3)).contains("committed 4"));
}

#[test]
fn s8_a_removed_leader_leads_until_its_removal_is_committed() {
    let mut harness = leading();
    change(&mut harness, 1, remove("a"));
    harness.persisted(1, 3);
    let text = harness.receive("b", appended(1, 0, 3, 2));
    assert!(!text.contains("committed"), "its own copy does not count for the new half: {text}");
    let text = harness.receive("c", appended(1, 0, 3, 2));
    assert!(text.contains("committed 3") && text.contains("proposed 1"), "{text}");
    harness.persisted(1, 4);
    let text = harness.receive("b", appended(1, 0, 4, 3));
    assert!(!text.contains("committed"), "{text}");
    let text = harness.receive("c", appended(1, 0, 4, 3));
    assert!(text.contains("committed 4") && text.contains("removed"), "{text}");
    assert!(text.contains("commit 4"), "the remaining members learn it at once: {text}");
    assert!(!harness.replicator.is_leading());
}

#[test]
fn a_removed_node_gets_entries_until_it_knows_of_its_removal() {
    let mut harness = leading();
    change(&mut harness, 1, remove("c"));
    harness.persisted(1, 3);
    harness.receive("b", appended(1, 0, 3, 2));
    harness.persisted(1, 4);
    let text = harness.receive("b", appended(1, 0, 4, 3));
    assert!(text.contains("committed 4") && text.contains("-> c"), "{text}");
    harness.receive("c", appended(1, 0, 4, 4));
    assert_eq!(harness.replicator.progress().count(), 1, "the leader forgot the removed peer");
    let mut harness = leading();
    change(&mut harness, 1, remove("c"));
    harness.persisted(1, 3);
    harness.receive("b", appended(1, 0, 3, 2));
    harness.persisted(1, 4);
    harness.receive("b", appended(1, 0, 4, 3));
    harness.after(60_000);
    assert_eq!(
        harness.replicator.progress().count(),
        1,
        "the leader forgets a silent removed peer"
    );
}

#[test]
fn s8_any_leader_leaves_a_joint_configuration() {
    let mut harness = Harness::bootstrapped("a", &["a", "b", "c"], Config::default());
    let joint = configuration(&harness).after(&remove("c")).unwrap();
    let mut entries = append(1, (0, 1), 1, &[1, 1]);
    if let quorate_replication::Message::Append { entries, .. } = &mut entries {
        entries[1].payload = Payload::Configuration(joint);
    }
    harness.receive("b", entries);
    harness.persisted(1, 3);
    assert!(configuration(&harness).is_joint());
    harness.lead(2, &["b"]);
    harness.persisted(2, 4);
    let text = harness.receive("b", appended(2, 0, 4, 3));
    assert!(text.contains("committed 4"), "{text}");
    assert!(!configuration(&harness).is_joint(), "{text}");
    assert_eq!(voters(&harness), ["a", "b"].map(id));
}

#[test]
fn s8_a_truncated_configuration_no_longer_counts() {
    let mut harness = Harness::bootstrapped("a", &["a", "b", "c"], Config::default());
    let four = configuration(&harness).after(&add("d")).unwrap();
    let mut entries = append(1, (0, 1), 1, &[1, 1]);
    if let quorate_replication::Message::Append { entries, .. } = &mut entries {
        entries[1].payload = Payload::Configuration(four);
    }
    harness.receive("b", entries);
    assert!(configuration(&harness).member(&id("d")).is_some());
    harness.receive("c", append(2, (1, 2), 2, &[2]));
    assert!(configuration(&harness).member(&id("d")).is_none());
    assert_eq!(harness.replicator.log().configured_at(), LogIndex(1));
}

#[test]
fn s8_a_snapshot_contains_the_configuration() {
    let mut harness = with_learner();
    harness.after(1_000);
    let log = harness.replicator.log();
    let snapshot: Snapshot = log.snapshot_of(log.commit(), "state".into()).unwrap();
    assert!(snapshot.configuration.member(&id("d")).is_some());
    let recovered = Recovered { snapshot: Some(snapshot), ..Default::default() };
    let harness = Harness::recovered("b", &recovered, Config::default());
    assert!(configuration(&harness).member(&id("d")).is_some());
}

/// `b` moves to another disk, and `a` and `c` hold entries up to the joint configuration of that
/// change. On the new disk `b` is a learner. The vote in the joint configuration belongs to the old
/// disk, which may return and use it in the same term.
#[test]
fn s9_a_new_disk_does_not_get_the_vote_of_the_lost_one() {
    let member = |disk| Member { kind: MemberKind::Voter, disk: DiskId(disk), ..learner() };
    let members = ["a", "b", "c"].map(|name| (id(name), member(1)));
    let first = Configuration::of_members(members.into());
    let joint = first.after(&Change::Rejoin { id: id("b"), disk: DiskId(2) }).unwrap();
    let configurations = [first, joint.clone(), joint.without_outgoing()];
    let entries = configurations.into_iter().enumerate().map(|(index, configuration)| Entry {
        id: LogId::new(u64::from(index > 0), index as u64 + 1),
        time: ClusterTime::ZERO,
        payload: Payload::Configuration(configuration),
    });
    let entries: Vec<Entry> = entries.collect();
    let may_lead = |held: usize, commit: u64, disk: u64| {
        let recovered = Recovered {
            entries: entries[..held].to_vec(),
            commit: LogIndex(commit),
            ..Recovered::default()
        };
        let now = Instant::from_millis(1);
        let replica = Replicator::new(id("b"), Config::default(), &recovered, now);
        replica.on_disk(DiskId(disk)).log().may_lead(&id("b"))
    };
    assert!(may_lead(2, 1, 1), "the old disk has the vote during the change");
    assert!(!may_lead(3, 2, 2), "the new disk has no vote");
    assert!(
        !may_lead(2, 1, 2) && !may_lead(3, 2, 1),
        "neither disk has a vote against its newest configuration"
    );
}
