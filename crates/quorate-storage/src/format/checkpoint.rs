//! Replays journal records into the recovered state: ballot, commit index, snapshot and entries.

use quorate_core::{
    Ballot, BootstrapPromise, Entry, Identity, LogId, LogIndex, Record, Recovered, Snapshot,
};
use serde::{Deserialize, Serialize};

/// The state after all records up to some position, without the entries. Each segment begins with
/// it, so that earlier segments are needed for their entries only.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Checkpoint {
    pub(crate) identity: Option<Identity>,
    pub(crate) ballot: Ballot,
    pub(crate) pledge: BootstrapPromise,
    pub(crate) commit: LogIndex,
    /// The last entry of the newest snapshot.
    pub(crate) snapshot: Option<LogId>,
    /// The index of the last entry in the log.
    pub(crate) tip: LogIndex,
}

/// The journal record of a snapshot. The state is in a file of its own.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SnapshotMark {
    pub(crate) last: LogId,
    /// Whether the log contained `last`. If so, the entries after it stay.
    pub(crate) kept: bool,
}

impl Checkpoint {
    /// The state of a journal that holds no entries, only a snapshot that ends with `last`.
    pub(crate) const fn of_snapshot(
        identity: Identity,
        ballot: Ballot,
        pledge: BootstrapPromise,
        last: LogId,
    ) -> Self {
        let identity = Some(identity);
        Self { identity, ballot, pledge, commit: last.index, snapshot: Some(last), tip: last.index }
    }

    /// Applies a record that holds neither entries nor a snapshot.
    pub(crate) fn apply(&mut self, record: &Record) {
        match record {
            Record::Identity(identity) => self.identity = Some(identity.clone()),
            Record::Ballot(ballot) => self.ballot.clone_from(ballot),
            Record::Pledge(pledge) => self.pledge.clone_from(pledge),
            Record::Commit(commit) => self.commit = self.commit.max(*commit),
            Record::Entries(_)
            | Record::Snapshot(_)
            | Record::Rejected(_)
            | Record::Settled(_)
            | Record::Anew(_) => {}
        }
    }

    /// Applies the mark of a snapshot. All entries of a snapshot are committed.
    pub(crate) fn cover(&mut self, last: LogId) {
        self.snapshot = Some(last);
        self.commit = self.commit.max(last.index);
    }

    /// The last index that the snapshot contains; the journal need not keep entries up to it.
    pub(crate) fn covered(&self) -> LogIndex {
        self.snapshot.map_or(LogIndex::ZERO, |last| last.index)
    }
}

/// The records contradict each other.
#[derive(Debug)]
pub(crate) struct InconsistentRecords;

/// Replays the records of the remaining segments.
#[derive(Debug)]
pub(crate) struct Replay {
    pub(crate) state: Checkpoint,
    pub(crate) entries: Vec<Entry>,
    /// The log continues before `entries` up to this index, in segments that were recycled.
    /// [`Self::is_whole`] checks that a snapshot contains those entries.
    unseen: LogIndex,
}

impl Replay {
    /// Continues from `state`.
    pub(crate) const fn new(state: Checkpoint) -> Self {
        Self { unseen: state.tip, state, entries: Vec::new() }
    }

    pub(crate) fn record(&mut self, record: Record) -> Result<(), InconsistentRecords> {
        self.state.apply(&record);
        match record {
            Record::Entries(entries) => self.append(entries),
            Record::Snapshot(_) | Record::Rejected(_) | Record::Settled(_) | Record::Anew(_) => {
                Err(InconsistentRecords)
            }
            Record::Identity(_) | Record::Ballot(_) | Record::Pledge(_) | Record::Commit(_) => {
                Ok(())
            }
        }
    }

    fn append(&mut self, entries: Vec<Entry>) -> Result<(), InconsistentRecords> {
        let first = first_of_consecutive(&entries).ok_or(InconsistentRecords)?;
        if first > self.state.tip.next() {
            return Err(InconsistentRecords);
        }
        let stay = self.entries.partition_point(|entry| entry.id.index < first);
        self.entries.truncate(stay);
        if self.entries.is_empty() {
            self.unseen = self.unseen.min(first.previous());
        }
        self.state.tip = entries.last().map_or(self.state.tip, |entry| entry.id.index);
        self.entries.extend(entries);
        Ok(())
    }

    pub(crate) fn mark(&mut self, mark: SnapshotMark) -> Result<(), InconsistentRecords> {
        let index = mark.last.index;
        if mark.kept {
            if index > self.state.tip {
                return Err(InconsistentRecords);
            }
            let over = self.entries.partition_point(|entry| entry.id.index <= index);
            if let Some(last) = self.entries.drain(..over).next_back() {
                self.unseen = last.id.index;
            }
        } else {
            self.entries.clear();
            self.unseen = index;
            self.state.tip = index;
        }
        self.state.cover(mark.last);
        Ok(())
    }

    /// The recovered state, with the newest snapshot.
    pub(crate) fn into_recovered(self, snapshot: Option<Snapshot>) -> Recovered {
        let Checkpoint { identity, ballot, pledge, commit, .. } = self.state;
        let entries = self.entries;
        let rejected = Vec::new();
        Recovered { identity, ballot, pledge, snapshot, commit, entries, rejected }
    }

    /// Whether snapshot and entries together form the whole log.
    pub(crate) fn is_whole(&self) -> bool {
        self.unseen <= self.state.covered()
            && self
                .entries
                .first()
                .is_none_or(|entry| entry.id.index == self.state.covered().next())
    }
}

/// The first index; `None` if there are no entries or their indexes have gaps.
pub(crate) fn first_of_consecutive(entries: &[Entry]) -> Option<LogIndex> {
    let follows = |pair: &[Entry]| pair[0].id.index.0.checked_add(1) == Some(pair[1].id.index.0);
    let first = entries.first()?.id.index;
    // An entry at index 2^64 - 1 could have no successor.
    let sound = first > LogIndex::ZERO && entries.last()?.id.index < LogIndex(u64::MAX);
    (sound && entries.windows(2).all(follows)).then_some(first)
}
