//! The follower: appends a leader's entries and truncates conflicting ones.
//!
//! It refuses to truncate a committed entry, because it may hold the last copy. After such an attempt it
//! refuses all entries and snapshots, which would destroy that copy in other ways.

use quorate_core::{
    Entry, Lane, LogId, LogIndex, LogView, NodeId, Outbox, Payload, Record, RolledBackEntries,
    Term, mutant,
};

use crate::io::{Distrust, Output};
use crate::message::Message;
use crate::replicator::Replicator;
use crate::replicator::witness::matches_kind;

impl Replicator {
    /// Processes an append. The log is not changed until all checks have passed.
    pub(crate) fn receive_append(
        &mut self,
        from: &NodeId,
        (term, attempt): (Term, u64),
        prev: LogId,
        commit: LogIndex,
        entries: Vec<Entry>,
        out: &mut Outbox<Output>,
    ) {
        if !well_formed(prev, &entries, term) {
            self.distrust(from, Distrust::Malformed, out);
            return;
        }
        out.push(Output::LeaderHeard { leader: from.clone(), term });
        self.leader_commit = Some(commit);
        if !matches_kind(self.log.is_witness(), &entries) {
            self.distrust(from, Distrust::OtherKind, out);
            return;
        }
        if let Some(at) = self.contradicted_at.or_else(|| self.reused_id(prev, &entries)) {
            return self.contradict(from, at, out);
        }
        let base = self.log.base().index;
        // Entries below the base are committed, so the leader holds the same ones.
        let fits = prev.index < base
            || self.log.holds(prev)
            || (mutant!("append-ignores-prev") && prev.index <= self.log.tip().index);
        if !fits {
            if prev.index <= self.log.commit() {
                return self.contradict(from, prev.index, out);
            }
            let table = self.log.epoch_table();
            let message = Message::Diverged { term, attempt, prev: prev.index, table };
            self.answer(from, message, out);
            return;
        }
        let last = entries.last().map_or(prev.index, |entry| entry.id.index);
        if let Err(at) = self.store_entries(term, entries, out) {
            return self.contradict(from, at, out);
        }
        // After `last` this log may hold entries that the leader does not have.
        let known = if mutant!("apply-uncommitted") { last } else { commit.min(last) };
        if known > self.log.commit() {
            self.raise_commit(known, out);
        }
        self.acknowledge(from, (term, attempt), last, out);
    }

    /// The index of an entry here that has the same id as the leader's, but provably is another one.
    ///
    /// A majority that has forgotten a term elects a leader for it again, and that leader reuses its ids. Only the times
    /// give this away: an entry has the same time in all logs, and the next entry is never earlier.
    fn reused_id(&self, prev: LogId, entries: &[Entry]) -> Option<LogIndex> {
        let own_time = |id: LogId| self.log.time_at(id.index).filter(|_| self.log.holds(id));
        let first = entries.first()?;
        if own_time(prev).is_some_and(|time| first.time < time) {
            return Some(prev.index);
        }
        let differs = |entry: &&Entry| own_time(entry.id).is_some_and(|time| entry.time != time);
        entries.iter().find(differs).map(|entry| entry.id.index)
    }

    /// Freezes the log, because the log of `leader` differs at `at`.
    pub(crate) fn contradict(&mut self, leader: &NodeId, at: LogIndex, out: &mut Outbox<Output>) {
        self.contradicted_at = Some(at);
        self.distrust(leader, Distrust::CommittedDiffers { at }, out);
    }

    /// Appends the missing entries and truncates conflicting ones.
    ///
    /// # Errors
    ///
    /// The index of a committed entry that conflicts. Nothing was changed.
    fn store_entries(
        &mut self,
        term: Term,
        mut entries: Vec<Entry>,
        out: &mut Outbox<Output>,
    ) -> Result<(), LogIndex> {
        let base = self.log.base().index;
        let present = |entry: &Entry| entry.id.index < base || self.log.holds(entry.id);
        let mut known = entries.iter().take_while(|entry| present(entry)).count();
        if mutant!("truncate-below-commit") {
            known = entries.iter().take_while(|entry| entry.id.index <= base).count();
        }
        let Some(first) = entries.get(known).map(|entry| entry.id.index) else { return Ok(()) };
        if first <= self.log.commit() && !mutant!("truncate-below-commit") {
            return Err(first);
        }
        let tip = self.log.tip().index;
        if first <= tip {
            if mutant!("no-truncate-on-conflict") {
                known = entries.iter().take_while(|entry| entry.id.index <= tip).count();
            } else {
                self.persist_rolled_back(LogId { term, index: first }, |_| false, out);
                self.log.truncate(first);
            }
        }
        entries.drain(..known);
        if entries.is_empty() {
            return Ok(());
        }
        for entry in &entries {
            self.log.push(entry.clone());
        }
        self.tip_seen = self.now;
        if entries.iter().any(|entry| entry.payload == Payload::Noop) {
            self.marker_seen = self.now;
        }
        self.persist(entries, out);
        Ok(())
    }

    /// Writes commands that are about to be truncated, from the index of `at` on, to the disk as
    /// rolled-back writes, except those for which `stay` is true. A client may have been told that
    /// this disk holds them.
    pub(crate) fn persist_rolled_back(
        &self,
        at: LogId,
        stay: impl Fn(LogId) -> bool,
        out: &mut Outbox<Output>,
    ) {
        let is_lost =
            |entry: &&Entry| matches!(entry.payload, Payload::Command(_)) && !stay(entry.id);
        let dropped = self.log.entries(at.index..=self.log.tip().index);
        let entries: Vec<Entry> = dropped.filter(is_lost).cloned().collect();
        if !entries.is_empty() && !mutant!("rejected-unreported") {
            out.push(Output::Persist(Record::Rejected(RolledBackEntries { at, entries })));
        }
    }

    /// Acknowledges that the log equals the leader's up to `last`, and up to this node's commit
    /// index, which every leader's log includes. The message is sent once all earlier records are
    /// durable.
    pub(crate) fn acknowledge(
        &self,
        to: &NodeId,
        (term, attempt): (Term, u64),
        last: LogIndex,
        out: &mut Outbox<Output>,
    ) {
        let commit = self.log.commit();
        let message = Message::Appended { term, attempt, matched: last.max(commit), commit };
        let overtakes = mutant!("follower-acks-before-persist");
        out.push(Output::Send { to: to.clone(), lane: Lane::Ack, message, overtakes });
    }

    /// Sends a message that must wait until all earlier records are durable.
    pub(crate) fn answer(&self, to: &NodeId, message: Message, out: &mut Outbox<Output>) {
        out.push(Output::Send { to: to.clone(), lane: Lane::Ack, message, overtakes: false });
    }

    pub(crate) fn distrust(&self, peer: &NodeId, why: Distrust, out: &mut Outbox<Output>) {
        out.push(Output::Distrusted { peer: peer.clone(), why });
    }
}

/// For an owner that remembers a [`Distrust::CommittedDiffers`] from before its restart.
pub fn freeze_log(replicator: &mut Replicator) {
    replicator.contradicted_at = Some(replicator.log.commit());
}

/// Whether `entries` follow `prev` and each other, with no term above `term`.
fn well_formed(prev: LogId, entries: &[Entry], term: Term) -> bool {
    if prev.index.0.checked_add(entries.len() as u64 + 1).is_none() {
        return false;
    }
    let mut before = prev;
    let mut time = entries.first().map_or_else(Default::default, |entry| entry.time);
    for entry in entries {
        let follows = entry.id.index == before.index.next() && entry.id.term >= before.term;
        if !follows || entry.time < time {
            return false;
        }
        before = entry.id;
        time = entry.time;
    }
    before.term <= term
}
