//! Rolled-back writes: entries that another leader's log replaced. The node keeps them until an
//! operator writes them again or discards them, but reports only those that may have been acknowledged.

use std::collections::{BTreeMap, BTreeSet};

use quorate_core::{Entry, LogId, Outbox, Payload, Record, RolledBackEntries};
use quorate_kv::{Command, CommandOutcome};
use quorate_replication::ConsistencyLevel::Eventual;

use crate::effect::Effect;
use crate::event::NodeEvent;
use crate::replica::raft::RaftReplica;
use crate::requests::admission::level_of;
use crate::requests::early_acknowledgements::EarlyAcknowledgements;

/// The limits on the number and the size of stored batches, not counting the newest one. Batches
/// are held in memory too, and must not fill the disk.
const BATCHES_MAX: usize = 256;
const BYTES_MAX: usize = 64 << 20;

/// Batches of rolled-back writes by id, the oldest first.
#[derive(Debug, Default)]
pub(crate) struct RolledBackWrites {
    batches: BTreeMap<LogId, Vec<Entry>>,
    /// Batches whose outcome is undecided: another node may still hold the entries and be elected.
    undecided: BTreeSet<LogId>,
}

impl RolledBackWrites {
    /// The batches that the disk holds from before the start.
    pub(crate) fn recovered(rejected: &[RolledBackEntries]) -> Self {
        let batches = rejected.iter().map(|batch| (batch.at, batch.entries.clone())).collect();
        Self { undecided: rejected.iter().map(|batch| batch.at).collect(), batches }
    }

    fn is_full(&self) -> bool {
        let bytes: usize = self.batches.values().flatten().map(Entry::size_bytes).sum();
        self.batches.len() >= BATCHES_MAX || bytes > BYTES_MAX
    }

    /// Before the log drops `rejected`: stores the writes among them that could change a key.
    pub(crate) fn keep(
        &mut self,
        mut rejected: RolledBackEntries,
        acknowledged: &EarlyAcknowledgements,
        raft: &mut RaftReplica,
        out: &mut Outbox<Effect>,
    ) {
        let at = rejected.at;
        rejected.entries.retain(|entry| {
            if can_be_eventual(entry) {
                // An entry doesn't record its level, so a stored one would be reported after each restart.
                return acknowledged.may_include(entry.id);
            }
            command(entry).is_some_and(|command| command.op.changes_a_key())
        });
        // After a crash the log may drop the same entries again.
        if rejected.entries.is_empty() || self.batches.contains_key(&at) {
            return;
        }
        while self.is_full()
            && let Some(oldest) = self.batches.keys().next().copied()
        {
            if let Some(writes) =
                self.forget(oldest, raft, out).and_then(|entries| count_to_report(&entries))
            {
                out.push(Effect::Event(NodeEvent::RejectedForgotten { id: oldest, writes }));
            }
        }
        self.batches.insert(at, rejected.entries.clone());
        self.undecided.insert(at);
        raft.persist_before_log(Record::Rejected(rejected), out);
    }

    /// Forgets the batch `at` and returns its entries.
    fn forget(
        &mut self,
        at: LogId,
        raft: &mut RaftReplica,
        out: &mut Outbox<Effect>,
    ) -> Option<Vec<Entry>> {
        self.undecided.remove(&at);
        let entries = self.batches.remove(&at)?;
        raft.persist(Record::Settled(at), out);
        Some(entries)
    }

    /// After entries were applied: reports the batches that are now definitely lost.
    pub(crate) fn check(&mut self, raft: &mut RaftReplica, out: &mut Outbox<Effect>) {
        if self.undecided.is_empty() {
            return;
        }
        let store = raft.applier().store();
        let applied = raft.applier().applied();
        let is_decided = |at: &LogId| {
            // The last entry of a batch is decided last.
            let last = self.batches.get(at).and_then(|entries| entries.last());
            last.is_none_or(|last| store.outcome_of(last.id, applied) != CommandOutcome::Undecided)
        };
        let decided: Vec<LogId> = self.undecided.iter().copied().filter(is_decided).collect();
        for at in decided {
            self.undecided.remove(&at);
            if let Some(writes) = self.count_lost(at, raft, out) {
                out.push(Effect::Event(NodeEvent::Rejected { id: at, writes }));
            }
        }
    }

    /// Drops the writes of batch `at` that took effect after all and counts the lost ones to report. A batch
    /// without lost writes is forgotten.
    fn count_lost(
        &mut self,
        at: LogId,
        raft: &mut RaftReplica,
        out: &mut Outbox<Effect>,
    ) -> Option<usize> {
        let store = raft.applier().store();
        let applied = raft.applier().applied();
        let entries = self.batches.get_mut(&at)?;
        entries.retain(|entry| store.outcome_of(entry.id, applied) != CommandOutcome::Applied);
        if entries.is_empty() {
            self.forget(at, raft, out);
            return None;
        }
        count_to_report(entries)
    }

    /// The rolled-back writes that are lost, or may be. First forgets the batch `settled`.
    pub(crate) fn list(
        &mut self,
        settled: Option<LogId>,
        raft: &mut RaftReplica,
        out: &mut Outbox<Effect>,
    ) -> Vec<RolledBackEntries> {
        if let Some(at) = settled {
            self.forget(at, raft, out);
        }
        // Another node may have written some of them again.
        let all: Vec<LogId> = self.batches.keys().copied().collect();
        for at in all {
            self.count_lost(at, raft, out);
        }
        let batches = self.batches.iter();
        batches
            .map(|(at, entries)| RolledBackEntries { at: *at, entries: entries.clone() })
            .collect()
    }
}

/// How many of the stored `entries` may have been acknowledged, if any.
fn count_to_report(entries: &[Entry]) -> Option<usize> {
    let count = entries.iter().filter(|entry| can_be_eventual(entry)).count();
    (count > 0).then_some(count)
}

fn can_be_eventual(entry: &Entry) -> bool {
    command(entry).is_some_and(|command| level_of(&command, Eventual) == Eventual)
}

/// The command in `entry`, if it can be read. An unreadable command never takes effect.
pub fn command(entry: &Entry) -> Option<Command> {
    match &entry.payload {
        Payload::Command(bytes) => quorate_wire::decode(bytes).ok(),
        Payload::Noop
        | Payload::LeaseEnded
        | Payload::Compare(_)
        | Payload::Configuration(_)
        | Payload::Withheld
        | Payload::Format3
        | Payload::Format4 => None,
    }
}
