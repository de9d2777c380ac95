//! Checks of the log: matching entries, commit index, leader completeness, applied state.

use std::collections::BTreeMap;

use quorate_core::{Entry, LogId, LogIndex, LogView as _, Payload, Term};
use quorate_kv::{Limits, Store};
use quorate_sim_engine::internal::digest;
use quorate_sim_engine::{Seat, Violation};

use super::past_keys::PastKeys;
use super::reference_store::ReferenceStore;
use crate::node::program::NodeProgram;

/// Stands for the term of an entry that a node has only in a snapshot. No entry has this term.
const UNKNOWN_TERM: Term = Term(u64::MAX);

#[derive(Debug)]
pub(super) struct LogCheck {
    /// Every entry that was in any log: its content, and the term of the entry before it.
    entries: BTreeMap<LogId, (Content, Option<Term>)>,
    /// The committed entries from index 1 on; `None` where only snapshots covered the entry.
    committed: Vec<Option<Committed>>,
    nodes: Vec<NodeLog>,
    /// The digest of the state at each index where a node ended a step, and that node.
    states: BTreeMap<LogIndex, (u64, Seat)>,
    /// The highest revision that any node has applied.
    revision: u64,
    /// The highest index that each node has applied in any of its lives.
    ever_applied: Vec<LogIndex>,
    /// A reference copy that applies the committed entries.
    reference: ReferenceStore,
}

#[derive(Debug, Clone, Copy)]
struct Committed {
    id: LogId,
    content: Content,
    /// The lowest term in which a node called it committed.
    by: Term,
}

/// The content of an entry, as two numbers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Content {
    /// The digest of its payload.
    payload: u64,
    time: u64,
}

/// The log of a node after its last step.
#[derive(Debug, Clone, Default)]
struct NodeLog {
    tip: LogId,
    /// The terms of its entries from index 1; [`UNKNOWN_TERM`] where only a snapshot covers the entry.
    terms: Vec<Term>,
    commit: LogIndex,
    applied: LogIndex,
}

impl LogCheck {
    pub(super) fn new(nodes: usize, limits: Limits) -> Self {
        Self {
            entries: BTreeMap::new(),
            committed: Vec::new(),
            nodes: vec![NodeLog::default(); nodes],
            states: BTreeMap::new(),
            revision: 0,
            ever_applied: vec![LogIndex::ZERO; nodes],
            reference: ReferenceStore::new(limits),
        }
    }

    pub(super) fn booted(&mut self, seat: Seat) {
        self.nodes[seat.index()] = NodeLog::default();
    }

    /// E2: a leader must not hold a lease after a later leader has committed an entry.
    pub(super) fn check_lease(&self, seat: Seat, program: &NodeProgram) -> Result<(), Violation> {
        let term = program.machine.voter().term();
        match self.committed.iter().rev().flatten().next() {
            Some(newest) if newest.id.term > term => {
                let at = newest.id;
                let message = format!(
                    "{seat} holds a lease of {term:?}, but a later leader has committed {at}"
                );
                Err(Violation::new("E2", message))
            }
            _ => Ok(()),
        }
    }

    pub(super) fn has_changed(&self, seat: Seat, program: &NodeProgram) -> bool {
        let known = &self.nodes[seat.index()];
        let machine = &program.machine;
        let log = machine.log();
        (known.tip, known.commit, known.applied)
            != (log.tip(), log.commit(), machine.applied().index)
    }

    /// R1: entries with the same term and index have the same content and the same predecessor in
    /// every log. X4: the time of entries never goes back, because sessions depend on it.
    ///
    /// Returns the first index that is new in this log, and whether entries were replaced.
    pub(super) fn entries(
        &mut self,
        seat: Seat,
        program: &NodeProgram,
    ) -> Result<(LogIndex, bool), Violation> {
        let log = program.machine.log();
        let known = &mut self.nodes[seat.index()];
        let first = log.first_index().0;
        let tip = log.tip();
        if let Some(before) = first.checked_sub(2)
            && let Some(base) = log.term_at(LogIndex(first - 1))
            && known.terms.get(before as usize) != Some(&base)
        {
            // A snapshot replaced the whole log.
            known.terms.clear();
            known.terms.resize(before as usize, UNKNOWN_TERM);
            known.terms.push(base);
        }
        let same = |index: u64| {
            let term = log.term_at(LogIndex(index));
            term.is_some() && known.terms.get(index as usize - 1).copied() == term
        };
        let mut from = tip.index.0 + 1;
        while from > first && !same(from - 1) {
            from -= 1;
        }
        if from <= known.commit.0 {
            let message = format!(
                "{seat} replaced its entries from {from} on, although {} is committed",
                known.commit
            );
            return Err(Violation::new("R5", message));
        }
        let replaces = from <= known.tip.index.0;
        known.tip = tip;
        known.terms.resize(from as usize - 1, UNKNOWN_TERM);
        for index in from..=tip.index.0 {
            let Some(entry) = log.entry(LogIndex(index)) else { continue };
            known.terms.push(entry.id.term);
            let before = log.term_at(LogIndex(index - 1));
            // Works also if only a snapshot covers the predecessor here: another log had that entry
            // once.
            let at = before.map(|term| LogId { term, index: LogIndex(index - 1) });
            let earlier = at.and_then(|at| self.entries.get(&at)).map(|(content, _)| content.time);
            if earlier.is_some_and(|earlier| entry.time.0 < earlier) {
                let message = format!(
                    "in the log of {seat} the time of {} is before that of the previous entry",
                    entry.id
                );
                return Err(Violation::new("X4", message));
            }
            // A witness holds an entry without its content, so the content is that of the other
            // logs.
            let shown = self.entries.get(&entry.id).map(|(content, _)| *content);
            let content = match shown {
                Some(shown) if entry.payload == Payload::Withheld => {
                    Content { time: entry.time.0, ..shown }
                }
                _ => content_of(entry),
            };
            let earlier = *self.entries.entry(entry.id).or_insert_with(|| {
                self.reference.seen(entry);
                (content, before)
            });
            let (earlier_content, earlier_before) = earlier;
            let differs = |a: Option<Term>, b: Option<Term>| a.is_some() && b.is_some() && a != b;
            if earlier_content != content || differs(earlier_before, before) {
                let message = format!(
                    "in the log of {seat} the entry {} differs from the same entry in other logs",
                    entry.id
                );
                return Err(Violation::new("R1", message));
            }
        }
        Ok((LogIndex(from), replaces))
    }

    /// R5: the commit index never falls. R3: all nodes commit the same entry at an index. Returns
    /// the entries that no node had committed before.
    pub(super) fn commits(
        &mut self,
        seat: Seat,
        program: &NodeProgram,
    ) -> Result<Vec<LogId>, Violation> {
        let log = program.machine.log();
        let known = &mut self.nodes[seat.index()];
        let from = known.commit;
        let to = log.commit();
        if to < from {
            let message = format!("the commit index of {seat} fell from {from} to {to}");
            return Err(Violation::new("R5", message));
        }
        known.commit = to;
        let mut newly_committed = Vec::new();
        for index in from.0 + 1..=to.0 {
            let shown = |entry: &&Entry| entry.payload != Payload::Withheld;
            let held = log.entry(LogIndex(index)).filter(shown);
            let held = held.map(|entry| (entry.id, content_of(entry)));
            // The node committed and compacted the entry in one step. Another log has shown it, or
            // will.
            let term = known.terms.get(index as usize - 1).copied().unwrap_or(UNKNOWN_TERM);
            // The first configuration always has term 0.
            let term = if index == 1 { Term::ZERO } else { term };
            let id = LogId { term, index: LogIndex(index) };
            let seen = || self.entries.get(&id).map(|(content, _)| (id, *content));
            let Some((id, content)) = held.or_else(seen) else { continue };
            let place = index as usize - 1;
            if self.committed.len() <= place {
                self.committed.resize(place + 1, None);
            }
            let by = program.machine.voter().term();
            let committed = Committed { id, content, by };
            match &mut self.committed[place] {
                Some(other) if (other.id, other.content) != (committed.id, committed.content) => {
                    let message = format!(
                        "at index {index} {seat} committed {id}; other nodes committed {}",
                        other.id
                    );
                    return Err(Violation::new("R3", message));
                }
                Some(other) => other.by = other.by.min(by),
                none => {
                    *none = Some(committed);
                    newly_committed.push(id);
                }
            }
        }
        if !newly_committed.is_empty() {
            self.apply_committed()?;
        }
        Ok(newly_committed)
    }

    /// Whether the command at `id` was applied, there or after it was submitted again.
    pub(super) fn was_applied(&self, id: LogId) -> bool {
        self.reference.was_applied(id)
    }

    /// The last index that `seat` has applied.
    pub(super) fn applied_by(&self, seat: Seat) -> LogIndex {
        self.nodes[seat.index()].applied
    }

    /// The highest index that `seat` has applied in any of its lives.
    pub(super) fn ever_applied(&self, seat: Seat) -> LogIndex {
        self.ever_applied[seat.index()]
    }

    /// The committed entry at `index`, if any log has shown it.
    pub(super) fn committed_at(&self, index: LogIndex) -> Option<LogId> {
        let place = usize::try_from(index.0).ok()?.checked_sub(1)?;
        self.committed.get(place).copied().flatten().map(|committed| committed.id)
    }

    /// Whether `index` is committed and no log has shown the entry.
    pub(super) fn may_be_in_snapshot(&self, index: LogIndex) -> bool {
        (self.committed.len() as u64) >= index.0 && self.committed_at(index).is_none()
    }

    /// Whether every committed entry was seen, and so checked.
    pub(super) const fn has_seen_all(&self) -> bool {
        self.reference.applied().0 as usize >= self.committed.len()
    }

    /// The state that follows from the committed entries.
    pub(super) const fn store(&self) -> &Store {
        self.reference.store()
    }

    /// K1, K3 and X1: applies the committed entries to the reference copy and checks the effect of
    /// each.
    fn apply_committed(&mut self) -> Result<(), Violation> {
        while let Some(Some(next)) = self.committed.get(self.reference.applied().0 as usize)
            && self.reference.apply(next.id)?
        {}
        Ok(())
    }

    /// R6: the applied index never goes back. K5: nodes at the same index have the same state.
    pub(super) fn applied(&mut self, seat: Seat, program: &NodeProgram) -> Result<(), Violation> {
        let known = &mut self.nodes[seat.index()];
        let applied = program.machine.applied().index;
        let store = program.machine.store();
        let state_digest = store.digest();
        if applied < known.applied || applied > known.commit {
            let message = format!(
                "{seat} had applied {}, now it has applied {applied}; its commit index is {}",
                known.applied, known.commit
            );
            return Err(Violation::new("R6", message));
        }
        known.applied = applied;
        let ever = &mut self.ever_applied[seat.index()];
        *ever = (*ever).max(applied);
        // Compare with the reference first. A corrupted state must not become the one that other
        // nodes are compared with.
        if self.reference.digest(applied).is_some_and(|expected| expected != state_digest) {
            let message =
                format!("at index {applied} the state of {seat} does not follow from its log");
            return Err(Violation::new("K5", message));
        }
        self.revision = self.revision.max(store.revision().0);
        let (first_digest, other) = *self.states.entry(applied).or_insert((state_digest, seat));
        if first_digest != state_digest {
            let message = format!("at index {applied} the states of {seat} and {other} differ");
            return Err(Violation::new("K5", message));
        }
        Ok(())
    }

    /// The digest of the state at `index`, if it is known.
    pub(super) fn digest(&self, index: LogIndex) -> Option<u64> {
        self.reference.digest(index)
    }

    /// R2: a leader commits by counting copies only for entries of its own term. Earlier entries
    /// may still be replaced, even if a majority holds them (Ongaro and Ousterhout 2014, figure 8).
    pub(super) fn commits_own_term(
        &self,
        seat: Seat,
        program: &NodeProgram,
    ) -> Result<(), Violation> {
        let machine = &program.machine;
        let log = machine.log();
        let term = machine.voter().term();
        let newest = log.term_at(log.commit());
        let Some(newest) = newest.filter(|newest| *newest != term) else { return Ok(()) };
        if !machine.replicator().is_leading() {
            return Ok(());
        }
        let message = format!(
            "{seat} leads {term:?} and committed an entry of {newest:?} by counting copies"
        );
        Err(Violation::new("R2", message))
    }

    pub(super) const fn revision(&self) -> u64 {
        self.revision
    }

    pub(super) const fn past_keys(&self) -> &PastKeys {
        self.reference.past_keys()
    }

    /// E4: a new leader holds all entries that were committed in earlier terms.
    pub(super) fn became_leader(
        &self,
        seat: Seat,
        term: Term,
        program: &NodeProgram,
    ) -> Result<(), Violation> {
        let log = program.machine.log();
        let earlier = |committed: &&Committed| committed.by < term;
        let Some(last) = self.committed.iter().flatten().rev().find(earlier) else {
            return Ok(());
        };
        let covered = last.id.index < log.first_index();
        if covered || log.holds(last.id) {
            return Ok(());
        }
        let message = format!(
            "{seat} leads {term:?} with a log up to {}, without {}, which was committed in {:?}",
            log.tip(),
            last.id,
            last.by
        );
        Err(Violation::new("E4", message))
    }

    /// R4: an acknowledged write is committed at the reported entry.
    pub(super) fn acknowledged(&self, at: LogId, command: u64) -> Result<(), Violation> {
        let committed = self.committed.get(at.index.0 as usize - 1).copied().flatten();
        if let Some(committed) = committed
            && committed.id == at
        {
            if committed.content.payload == command {
                return Ok(());
            }
            let message =
                format!("a write was acknowledged at {at}, but that entry has another command");
            return Err(Violation::new("R4", message));
        }
        let there = committed.map(|committed| committed.id);
        let message = format!(
            "a write was acknowledged at {at}; the committed entry at this index is {there:?}"
        );
        Err(Violation::new("R4", message))
    }
}

fn content_of(entry: &Entry) -> Content {
    let payload = match &entry.payload {
        Payload::Noop => 1,
        Payload::LeaseEnded => 2,
        Payload::Compare(agreed) => digest(&quorate_wire::encode(agreed).unwrap_or_default()),
        // A number that no other payload has. It is used only until another log shows the content.
        Payload::Withheld => 3,
        Payload::Format3 => 4,
        Payload::Format4 => 5,
        Payload::Command(bytes) => digest(bytes),
        Payload::Configuration(configuration) => {
            digest(&quorate_wire::encode(configuration).unwrap_or_default())
        }
    };
    Content { payload, time: entry.time.0 }
}
