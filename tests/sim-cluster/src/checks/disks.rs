//! A model of each disk: the entries, commit index and ballot that the journal reported as durable.

use std::collections::BTreeMap;

use quorate_core::{Ballot, DiskId, LogId, LogIndex, Recovered, Term};
use quorate_sim_engine::{Seat, Violation};

/// The durable part of every log.
#[derive(Debug)]
pub(super) struct Disks {
    nodes: Vec<DiskModel>,
    /// The contents of replaced disks. While the members still name such a disk, it counts as one
    /// that is down.
    gone: BTreeMap<(Seat, DiskId), DiskModel>,
}

#[derive(Debug, Clone, Default)]
struct DiskModel {
    /// The term of each entry, from index 1; zero where only a snapshot covers the entry.
    terms: Vec<Term>,
    snapshot: LogId,
    commit: LogIndex,
    /// The durable term, and whether it has a vote.
    ballot: (Term, bool),
}

impl Disks {
    pub(super) fn new(nodes: usize) -> Self {
        Self { nodes: vec![DiskModel::default(); nodes], gone: BTreeMap::new() }
    }

    /// Whether a harmed disk recovered less than was durable. Call this before [`Self::booted`].
    pub(super) fn has_lost(&self, seat: Seat, recovered: &Recovered, commit: LogIndex) -> bool {
        let before = &self.nodes[seat.index()];
        commit < before.commit || before.lost(recovered)
    }

    /// Whether an older copy holds everything that the disk `disk` of `seat` held. Then it counts
    /// as that disk.
    pub(super) fn is_whole_copy(
        &mut self,
        seat: Seat,
        disk: DiskId,
        recovered: &Recovered,
    ) -> bool {
        let is_whole = self.gone.get(&(seat, disk)).is_some_and(|gone| !gone.lost(recovered));
        if is_whole {
            self.gone.remove(&(seat, disk));
        }
        is_whole
    }

    /// Compares the recovered data with the durable data.
    pub(super) fn booted(
        &mut self,
        seat: Seat,
        recovered: &Recovered,
        commit: LogIndex,
    ) -> Result<(), Violation> {
        let model = &mut self.nodes[seat.index()];
        let before = std::mem::take(model);
        model.recover(recovered);
        model.commit = before.commit;
        if commit < before.commit {
            let message = format!(
                "{seat} restarted with commit index {commit}; its durable one was {}",
                before.commit
            );
            return Err(Violation::new("R5", message));
        }
        // Unsynced records may have survived and replaced the end of the log. Entries known to be
        // committed must still be there.
        for index in 1..=before.commit.0.min(before.terms.len() as u64) {
            let id = LogId { term: before.terms[index as usize - 1], index: LogIndex(index) };
            if id.term != Term::ZERO && !model.holds(id) {
                let message = format!("{seat} restarted without its durable entry {id}");
                return Err(Violation::new("R5", message));
            }
        }
        Ok(())
    }

    pub(super) fn ballot(&mut self, seat: Seat, ballot: &Ballot) {
        self.nodes[seat.index()].ballot = (ballot.term, ballot.vote.is_some());
    }

    pub(super) fn entries(&mut self, seat: Seat, ids: &[LogId]) {
        self.nodes[seat.index()].append(ids);
    }

    pub(super) fn snapshot(&mut self, seat: Seat, last: LogId) {
        self.nodes[seat.index()].cover(last);
        // A snapshot covers only committed entries, also before its file is complete.
        self.commit(seat, last.index);
    }

    pub(super) fn commit(&mut self, seat: Seat, index: LogIndex) {
        let commit = &mut self.nodes[seat.index()].commit;
        *commit = (*commit).max(index);
    }

    /// Whether the disk holds any entry or snapshot.
    pub(super) fn holds_any(&self, seat: Seat) -> bool {
        !self.nodes[seat.index()].terms.is_empty()
    }

    /// An empty disk or an older copy replaces the disk `disk` of `seat`.
    pub(super) fn replaced(&mut self, seat: Seat, disk: DiskId) {
        let gone = std::mem::take(&mut self.nodes[seat.index()]);
        // If an older copy is replaced as well, the record of the original stays.
        self.gone.entry((seat, disk)).or_insert(gone);
    }

    /// Whether a disk of `seat` was replaced before.
    pub(super) fn was_replaced(&self, seat: Seat) -> bool {
        self.gone.range((seat, DiskId::NONE)..).next().is_some_and(|((gone, _), _)| *gone == seat)
    }

    /// Whether the replaced disk `disk` of `seat` held the entry.
    pub(super) fn held(&self, seat: Seat, disk: DiskId, id: LogId) -> bool {
        self.gone.get(&(seat, disk)).is_some_and(|model| model.holds(id))
    }

    /// Whether the disk on `seat` has the entry in its log, not only in a snapshot.
    pub(super) fn has_in_log(&self, seat: Seat, id: LogId) -> bool {
        let model = &self.nodes[seat.index()];
        !self.covers(seat, id.index) && model.holds(id)
    }

    /// Whether a snapshot on the disk of `seat` covers `index`.
    pub(super) fn covers(&self, seat: Seat, index: LogIndex) -> bool {
        index <= self.nodes[seat.index()].snapshot.index
    }

    /// Whether the disk on `seat` holds the entry.
    pub(super) fn holds(&self, seat: Seat, id: LogId) -> bool {
        self.nodes[seat.index()].holds(id)
    }
}

impl DiskModel {
    /// Whether `recovered` lacks some of this data. The commit index does not count.
    fn lost(&self, recovered: &Recovered) -> bool {
        let mut now = Self::default();
        now.recover(recovered);
        let committed = (1..=self.commit.0.min(self.terms.len() as u64))
            .map(|index| LogId { term: self.terms[index as usize - 1], index: LogIndex(index) });
        now.tip() < self.tip()
            || now.ballot < self.ballot
            || committed.filter(|id| id.term != Term::ZERO).any(|id| !now.holds(id))
    }

    fn recover(&mut self, recovered: &Recovered) {
        if let Some(snapshot) = &recovered.snapshot {
            self.cover(snapshot.last);
        }
        let ids: Vec<LogId> = recovered.entries.iter().map(|entry| entry.id).collect();
        self.append(&ids);
        self.ballot = (recovered.ballot.term, recovered.ballot.vote.is_some());
    }

    /// The term of the last entry, and the length of the log.
    fn tip(&self) -> (Term, usize) {
        (self.terms.last().copied().unwrap_or(Term::ZERO), self.terms.len())
    }

    fn append(&mut self, ids: &[LogId]) {
        for id in ids {
            let place = (id.index.0 - 1) as usize;
            self.terms.resize(place, Term::ZERO);
            self.terms.push(id.term);
        }
    }

    fn cover(&mut self, last: LogId) {
        if last.index > self.snapshot.index {
            self.snapshot = last;
            let place = (last.index.0 - 1) as usize;
            if self.terms.get(place) != Some(&last.term) {
                // If the entries do not continue the snapshot, the snapshot replaces them.
                self.terms.clear();
                self.terms.resize(place, Term::ZERO);
                self.terms.push(last.term);
            }
        }
    }

    fn holds(&self, id: LogId) -> bool {
        // A snapshot has only committed entries, so it holds the right one.
        id.index <= self.snapshot.index
            || self.terms.get((id.index.0 - 1) as usize) == Some(&id.term)
    }
}
