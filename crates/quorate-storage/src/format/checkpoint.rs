//! Replays journal records into the recovered state: ballot, commit index, snapshot and entries.

use std::collections::VecDeque;

use quorate_core::{
    Ballot, BootstrapPromise, Entry, Identity, LogId, LogIndex, Payload, Record, Recovered,
    Snapshot,
};
use serde::{Deserialize, Serialize};

use crate::format::skipped_entries::SkippedEntries;

/// The state after all records up to some position, without the entries. Each segment begins with
/// it, so that earlier segments are needed for their entries only.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Checkpoint {
    pub(crate) identity: Option<Identity>,
    pub(crate) ballot: Ballot,
    pub(crate) promise: BootstrapPromise,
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
        promise: BootstrapPromise,
        last: LogId,
    ) -> Self {
        let identity = Some(identity);
        Self {
            identity,
            ballot,
            promise,
            commit: last.index,
            snapshot: Some(last),
            tip: last.index,
        }
    }

    /// Applies a record that holds neither entries nor a snapshot.
    pub(crate) fn apply(&mut self, record: &Record) {
        match record {
            Record::Identity(identity) => self.identity = Some(identity.clone()),
            Record::Ballot(ballot) => self.ballot.clone_from(ballot),
            Record::BootstrapPromise(promise) => self.promise.clone_from(promise),
            Record::Commit(commit) => self.commit = self.commit.max(*commit),
            Record::Entries(_)
            | Record::Snapshot(_)
            | Record::Rejected(_)
            | Record::Settled(_)
            | Record::Reset(_) => {}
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
    /// The log is `skipped`, and then `entries`.
    pub(crate) skipped: Option<SkippedEntries>,
    pub(crate) entries: VecDeque<Entry>,
    /// The size of `entries`, and the size above which committed ones are skipped.
    bytes: u64,
    bytes_max: u64,
    /// Whether the log has commands. A witness has none, and no state that skipped entries could go into.
    has_commands: bool,
    /// The log continues before these entries up to this index, in segments that were recycled.
    /// [`Self::is_whole`] checks that a snapshot contains those entries.
    unseen: LogIndex,
}

impl Replay {
    /// Continues from `state`, and keeps about `bytes_max` of committed entries in memory.
    pub(crate) const fn new(state: Checkpoint, bytes_max: u64) -> Self {
        Self {
            unseen: state.tip,
            state,
            skipped: None,
            entries: VecDeque::new(),
            bytes: 0,
            bytes_max,
            has_commands: false,
        }
    }

    pub(crate) fn record(&mut self, record: Record) -> Result<(), InconsistentRecords> {
        self.state.apply(&record);
        match record {
            Record::Entries(entries) => self.append(entries),
            Record::Snapshot(_) | Record::Rejected(_) | Record::Settled(_) | Record::Reset(_) => {
                Err(InconsistentRecords)
            }
            Record::Identity(_)
            | Record::Ballot(_)
            | Record::BootstrapPromise(_)
            | Record::Commit(_) => Ok(()),
        }
    }

    fn append(&mut self, entries: Vec<Entry>) -> Result<(), InconsistentRecords> {
        let first = first_of_consecutive(&entries).ok_or(InconsistentRecords)?;
        let overwrites_committed = self.skipped.as_ref().is_some_and(|it| first <= it.last.index);
        if first > self.state.tip.next() || overwrites_committed {
            return Err(InconsistentRecords);
        }
        let stay = self.entries.partition_point(|entry| entry.id.index < first);
        self.bytes -= size_of_all(self.entries.range(stay..));
        self.entries.truncate(stay);
        if self.first_index().is_none() {
            self.unseen = self.unseen.min(first.previous());
        }
        self.state.tip = entries.last().map_or(self.state.tip, |entry| entry.id.index);
        self.bytes += size_of_all(entries.iter());
        self.has_commands |= entries.iter().any(|it| matches!(it.payload, Payload::Command(_)));
        self.entries.extend(entries);
        self.skip_surplus();
        Ok(())
    }

    /// Skips the oldest entries while there are too many. Only committed ones are certain to stay in the log.
    fn skip_surplus(&mut self) {
        while self.has_commands
            && self.bytes > self.bytes_max
            && self.entries.front().is_some_and(|entry| entry.id.index <= self.state.commit)
            && let Some(entry) = self.entries.pop_front()
        {
            self.bytes -= entry.size_bytes() as u64;
            match &mut self.skipped {
                Some(skipped) => skipped.push(entry),
                None => self.skipped = Some(SkippedEntries::of(entry)),
            }
        }
    }

    fn first_index(&self) -> Option<LogIndex> {
        let skipped = self.skipped.as_ref().map(|skipped| skipped.first);
        skipped.or_else(|| self.entries.front().map(|entry| entry.id.index))
    }

    pub(crate) fn mark(&mut self, mark: SnapshotMark) -> Result<(), InconsistentRecords> {
        let index = mark.last.index;
        if mark.kept {
            if index > self.state.tip {
                return Err(InconsistentRecords);
            }
            self.drop_entries_up_to(index);
        } else {
            self.skipped = None;
            self.entries.clear();
            self.bytes = 0;
            self.unseen = index;
            self.state.tip = index;
        }
        self.state.cover(mark.last);
        Ok(())
    }

    fn drop_entries_up_to(&mut self, index: LogIndex) {
        if self.first_index().is_some_and(|first| first <= index) {
            self.unseen = index;
        }
        self.skipped.take_if(|skipped| skipped.last.index <= index);
        if let Some(skipped) = &mut self.skipped {
            skipped.first = skipped.first.max(index.next());
        }
        let over = self.entries.partition_point(|entry| entry.id.index <= index);
        self.bytes -= size_of_all(self.entries.range(..over));
        self.entries.drain(..over);
    }

    /// The ID of the last entry, preceded by at least the first entry of each term.
    pub(crate) fn ids(&self) -> impl Iterator<Item = LogId> {
        let skipped = self.skipped.iter();
        let skipped = skipped.flat_map(|it| it.term_starts.iter().copied().chain([it.last]));
        skipped.chain(self.entries.iter().map(|entry| entry.id))
    }

    /// The recovered state, with the newest snapshot. Skipped entries appear as part of a detached snapshot.
    pub(crate) fn into_recovered(self, snapshot: Option<Snapshot>) -> Recovered {
        let Checkpoint { identity, ballot, promise, commit, .. } = self.state;
        let snapshot = match &self.skipped {
            Some(skipped) => Some(skipped.snapshot_after(snapshot.as_ref())),
            None => snapshot,
        };
        let entries = self.entries.into();
        let rejected = Vec::new();
        Recovered { identity, ballot, promise, snapshot, commit, entries, rejected }
    }

    /// Whether snapshot and entries together form the whole log.
    pub(crate) fn is_whole(&self) -> bool {
        let covered = self.state.covered();
        self.unseen <= covered && self.first_index().is_none_or(|first| first == covered.next())
    }
}

fn size_of_all<'a>(entries: impl Iterator<Item = &'a Entry>) -> u64 {
    entries.map(|entry| entry.size_bytes() as u64).sum()
}

/// The first index; `None` if there are no entries or their indexes have gaps.
pub(crate) fn first_of_consecutive(entries: &[Entry]) -> Option<LogIndex> {
    let follows = |pair: &[Entry]| pair[0].id.index.0.checked_add(1) == Some(pair[1].id.index.0);
    let first = entries.first()?.id.index;
    // An entry at index 2^64 - 1 could have no successor.
    let sound = first > LogIndex::ZERO && entries.last()?.id.index < LogIndex(u64::MAX);
    (sound && entries.windows(2).all(follows)).then_some(first)
}
