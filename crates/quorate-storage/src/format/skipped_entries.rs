//! [`SkippedEntries`]: what recovery remembers of the committed entries that it doesn't keep in memory.

use quorate_core::internal::{detached_state, state_bytes_of};
use quorate_core::{ClusterTime, Configuration, Entry, LogId, LogIndex, Payload, Snapshot};

/// Consecutive committed entries at the start of the log. They stay on the disk, to be read again as a stream.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct SkippedEntries {
    /// The first of them that no snapshot contains.
    pub(crate) first: LogIndex,
    pub(crate) last: LogId,
    /// The first entry of each term, in order.
    pub(crate) term_starts: Vec<LogId>,
    /// Their size in bytes, including those that a later snapshot contains.
    bytes: u64,
    /// The cluster time of `last`.
    time: ClusterTime,
    /// The last configuration and the highest format that they set.
    configuration: Option<Configuration>,
    format: u32,
}

impl SkippedEntries {
    pub(crate) fn of(entry: Entry) -> Self {
        let mut skipped = Self {
            first: entry.id.index,
            last: entry.id,
            term_starts: vec![entry.id],
            bytes: 0,
            time: entry.time,
            configuration: None,
            format: 2,
        };
        skipped.push(entry);
        skipped
    }

    /// Skips the next entry too.
    pub(crate) fn push(&mut self, entry: Entry) {
        if entry.id.term != self.last.term {
            self.term_starts.push(entry.id);
        }
        self.last = entry.id;
        self.time = entry.time;
        self.bytes += entry.size_bytes() as u64;
        self.format = self.format.max(entry.payload.begins_format().unwrap_or(2));
        if let Payload::Configuration(configuration) = entry.payload {
            self.configuration = Some(configuration);
        }
    }

    /// Whether `id` is one of these entries, rather than one that was truncated at the same index.
    pub(crate) fn contains(&self, id: LogId) -> bool {
        let begun = self.term_starts.partition_point(|start| start.index <= id.index);
        let term = self.term_starts[..begun].last().map(|start| start.term);
        (self.first..=self.last.index).contains(&id.index) && term == Some(id.term)
    }

    /// The detached snapshot of the state after these entries, which follow `before`.
    pub(crate) fn snapshot_after(&self, before: Option<&Snapshot>) -> Snapshot {
        let earlier = before.map(|before| &before.configuration);
        let configuration = self.configuration.as_ref().or(earlier).cloned().unwrap_or_default();
        let format = before.map_or(2, Snapshot::format).max(self.format);
        // Only an estimate: the size of the state is known once the entries are applied.
        let length = before.map_or(0, state_bytes_of) + self.bytes;
        let state = detached_state(length, format);
        Snapshot { last: self.last, time: self.time, configuration, state }
    }
}
