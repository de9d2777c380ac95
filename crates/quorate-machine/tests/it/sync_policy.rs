//! Sync policy: the entries that survive a power loss with `replication.durability = memory`.

use quorate_core::{
    ClusterTime, Configuration, Entry, Instant, LogId, MemberKind, Payload, Record, Term,
};
use quorate_kv::Answer;
use quorate_machine::{Effect, PeerMessage};
use quorate_replication::Message as Log;

use crate::test_node::{LATE, TestNode, id, set};

impl TestNode {
    /// The log entries that are on the disk for certain.
    fn synced_entries(&self) -> Vec<Entry> {
        let records = || {
            self.effects.iter().filter_map(|effect| match effect {
                Effect::Persist { record, on_disk, .. } => Some((record, *on_disk)),
                _ => None,
            })
        };
        let certain = records().enumerate().filter(|(_, (_, on_disk))| *on_disk).last();
        let mut log: Vec<Entry> = Vec::new();
        for (record, _) in records().take(certain.map_or(0, |(place, _)| place + 1)) {
            if let Record::Entries(entries) = record {
                log.retain(|entry| entry.id.index < entries[0].id.index);
                log.extend(entries.iter().cloned());
            }
        }
        log
    }

    /// The leader of `term` appends `payload` after `prev`, and reports `prev` as committed.
    fn append(&mut self, term: u64, prev: LogId, payload: Payload) {
        let id = LogId::new(term, prev.index.0 + 1);
        let entries = vec![Entry { id, time: ClusterTime::ZERO, payload }];
        let term = Term(term);
        let commit = prev.index;
        let append = Log::Append { term, prev, commit, attempt: 1, entries };
        self.receive("b", PeerMessage::Replication(append));
        self.sync();
    }
}

/// Node `a`, which follows `b` in term 1. Its log ends at index 3.
fn follower(members: Configuration) -> TestNode {
    let mut node = TestNode::with_configuration(members);
    node.connect("b");
    node.follow("b", Term(1));
    node
}

fn holds(log: &[Entry], index: u64) -> bool {
    log.iter().any(|entry| entry.id.index.0 == index)
}

#[test]
fn a_single_voter_syncs_each_write_before_it_confirms_it() {
    let mut node = TestNode::new(&["a"]);
    node.sync();
    node.run_until(Instant::from_millis(2_000), true);
    for number in 1..=3 {
        node.ask(number, LATE, set("k", "v"));
        node.run_until(node.now + std::time::Duration::from_millis(100), true);
        node.sync();
        let confirmed = node.answers(number);
        assert!(matches!(confirmed[..], [Answer::Written { .. }]), "{confirmed:?}");
        let is_command = |entry: &Entry| matches!(entry.payload, Payload::Command(_));
        let kept = node.synced_entries().into_iter().filter(is_command).count();
        assert_eq!(kept as u64, number);
    }
}

#[test]
fn with_a_witness_the_only_data_copy_syncs_each_entry() {
    let mut members = Configuration::of_voters(["a", "b", "w"].map(id));
    members.members.get_mut(&id("w")).expect("it is one").kind = MemberKind::Witness;
    let alone = members.with_in_sync(|voter| *voter == id("b")).expect("a lags then");
    let mut node = follower(members.clone());
    node.append(1, LogId::new(0, 3), Payload::Noop);
    node.append(1, LogId::new(1, 4), Payload::Noop);
    assert!(!holds(&node.synced_entries(), 5), "both have it, and either may forget it");
    node.append(1, LogId::new(1, 5), Payload::Configuration(alone));
    node.append(1, LogId::new(1, 6), Payload::Noop);
    assert!(holds(&node.synced_entries(), 7));
    // The commit of the configuration in which both are in sync is not known yet.
    node.append(1, LogId::new(1, 7), Payload::Configuration(members));
    node.append(1, LogId::new(1, 8), Payload::Noop);
    node.append(1, LogId::new(1, 9), Payload::Noop);
    node.append(1, LogId::new(1, 10), Payload::Noop);
    let kept = node.synced_entries();
    assert!(holds(&kept, 9) && !holds(&kept, 11));
}

#[test]
fn configurations_are_synced_before_they_are_acknowledged() {
    let trio = Configuration::of_voters(["a", "b", "c"].map(id));
    let mut node = follower(trio.clone());
    node.append(1, LogId::new(0, 3), Payload::Noop);
    node.append(1, LogId::new(1, 4), Payload::Noop);
    assert!(!holds(&node.synced_entries(), 5));
    let pair = Configuration::of_voters(["b", "c"].map(id));
    let joint = Configuration { outgoing: Some(trio.members), ..pair };
    node.append(1, LogId::new(1, 5), Payload::Configuration(joint));
    assert!(holds(&node.synced_entries(), 6));
    // Another leader replaces the entry.
    node.follow("b", Term(2));
    node.append(2, LogId::new(1, 5), Payload::Noop);
    let kept = node.synced_entries();
    assert_eq!(kept.last().map(|entry| &entry.payload), Some(&Payload::Noop), "{kept:?}");
}
