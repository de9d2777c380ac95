//! The log in memory: entries, terms, configurations, commit index, snapshot and compaction.

use std::collections::VecDeque;
use std::hash::{Hash, Hasher};
use std::ops::RangeInclusive;
use std::sync::OnceLock;

use bytes::Bytes;
use quorate_core::internal::is_detached;
use quorate_core::{
    ClusterTime, Configuration, DiskId, DiskLossRisk, Entry, LogId, LogIndex, LogView, NodeId,
    Payload, Recovered, Snapshot, Term, mutant,
};

use crate::message::{EpochTable, SnapshotHead};

/// A short log keeps room for this many entries.
const SLOTS_KEPT: usize = 1 << 18;

/// The retained entries of the log and the newest snapshot.
///
/// Lookups are `O(1)`, appending is amortised `O(1)`, and entries share their payloads with the
/// messages and records made from them.
///
/// Invariant: `base.index <= snapshot.last.index <= commit <= tip.index`.
#[derive(Debug, Clone)]
pub struct Log {
    /// The entry before the first retained one; [`LogId::ZERO`] if none was ever dropped.
    base: LogId,
    /// The cluster time of the entry at the base.
    base_time: ClusterTime,
    /// Invariant: consecutive from `base` on, and their terms never decrease.
    entries: VecDeque<Entry>,
    /// The last entry of each term, beginning with the term of the base. Invariant: ascending.
    ends: VecDeque<LogId>,
    /// The disk of this log. It tells whether a member with this node's name is this node.
    disk: DiskId,
    /// Whether this node is a witness, which never leads.
    is_witness: bool,
    /// Whether the owner has no state, because it is loading a large snapshot. As a leader it could serve nothing.
    is_loading: bool,
    /// Whether this node began with an empty log and hasn't reached the entry that adds it. Until then, a member with
    /// its name and no disk ID is a predecessor, whose vote isn't this node's.
    is_joining: bool,
    /// Each configuration with the index at which it takes effect. Invariant: ascending, never
    /// empty; the first one is in force at the base.
    configurations: Vec<(LogIndex, Configuration)>,
    /// The number of configuration changes since the start.
    configuration_changes: u64,
    /// The formats after format 2, each with the index at which it begins, or with the last index of the
    /// snapshot that brought it. Invariant: ascending.
    formats: Vec<(LogIndex, u32)>,
    commit: LogIndex,
    /// Entries up to here are on this node's disk.
    durable: LogIndex,
    snapshot: Option<Snapshot>,
    snapshot_head: OnceLock<SnapshotHead>,
    /// The size of all retained entries.
    bytes: usize,
    /// The size of the entries after the snapshot.
    bytes_after_snapshot: usize,
    /// The size of the committed entries after the snapshot.
    compactable_bytes: usize,
}

impl LogView for Log {
    fn tip(&self) -> LogId {
        self.entries.back().map_or(self.base, |entry| entry.id)
    }

    fn configuration(&self) -> &Configuration {
        if mutant!("configuration-once-committed")
            && let Some(committed) = self.configuration_at(self.commit)
        {
            return committed;
        }
        &self.configurations.last().expect("the configuration at the base is never removed").1
    }

    fn commit(&self) -> LogIndex {
        self.commit
    }

    fn held(&self) -> LogIndex {
        self.durable
    }

    fn may_lead(&self, id: &NodeId) -> bool {
        let open = self.configurations.partition_point(|(from, _)| *from <= self.commit);
        let mut may_count = self.configurations[open.saturating_sub(1)..].iter();
        if self.is_witness || self.is_loading {
            return false;
        }
        if mutant!("removed-never-stands") {
            return self.configuration().may_lead(id);
        }
        // A vote belongs to one disk: a node on another disk could not even count its own vote. So
        // two configurations must name this disk: the newest one, by which the votes are counted,
        // and one that gives this node a vote.
        let names_this = |configuration: &Configuration| {
            let is_predecessor = self.is_joining && configuration.disk(id) == Some(DiskId::NONE);
            (configuration.accepts_disk(id, self.disk) && !is_predecessor)
                || mutant!("another-disk-stands")
        };
        names_this(self.configuration())
            && may_count.any(|(_, voters)| voters.may_lead(id) && names_this(voters))
    }
}

impl Log {
    /// Builds the log from a journal.
    ///
    /// Entries that do not continue the snapshot are dropped: an installed snapshot has replaced
    /// them. A commit index above the last entry is lowered to that entry. A journal that holds
    /// such a commit index without the entry is damaged and must not be opened.
    pub(crate) fn recover(recovered: &Recovered) -> Self {
        let snapshot = recovered.snapshot.clone();
        let (base, base_time, configuration) = match &snapshot {
            Some(snapshot) => (snapshot.last, snapshot.time, snapshot.configuration.clone()),
            None => (LogId::ZERO, ClusterTime::ZERO, Configuration::default()),
        };
        let mut log = Self {
            base,
            base_time,
            entries: VecDeque::new(),
            ends: if base == LogId::ZERO { VecDeque::new() } else { [base].into() },
            disk: DiskId::NONE,
            is_witness: false,
            is_loading: false,
            is_joining: false,
            configurations: vec![(base.index, configuration)],
            configuration_changes: 0,
            formats: snapshot.as_ref().and_then(format_of).into_iter().collect(),
            commit: base.index,
            durable: base.index,
            snapshot,
            snapshot_head: OnceLock::new(),
            bytes: 0,
            bytes_after_snapshot: 0,
            compactable_bytes: 0,
        };
        let replaced = |entry: &Entry| entry.id.index == base.index && entry.id != base;
        if !recovered.entries.iter().any(replaced) {
            for entry in recovered.entries.iter().skip_while(|entry| entry.id.index <= base.index) {
                if !log.continues(entry) {
                    break;
                }
                log.push(entry.clone());
            }
        }
        log.durable = log.tip().index;
        log.set_commit(recovered.commit.min(log.tip().index));
        // Compute the checksum now: startup may be slow, but the first snapshot transfer must not
        // be.
        log.snapshot_head();
        log
    }

    pub(crate) const fn set_disk(&mut self, disk: DiskId) {
        self.disk = disk;
    }

    pub(crate) const fn set_witness(&mut self) {
        self.is_witness = true;
    }

    pub(crate) const fn set_loading(&mut self, is_loading: bool) {
        self.is_loading = is_loading;
    }

    #[cfg(feature = "tokio")]
    pub(crate) const fn set_joining(&mut self) {
        self.is_joining = true;
    }

    #[cfg(feature = "tokio")]
    pub(crate) const fn is_joining(&self) -> bool {
        self.is_joining
    }

    /// Ends the join once the entry that adds `me` is durable. A member is always added without a vote.
    pub(crate) fn end_join(&mut self, me: &NodeId) {
        let adds_me = |(from, configuration): &(LogIndex, Configuration)| {
            *from <= self.durable && configuration.kind(me).is_some_and(|kind| !kind.votes())
        };
        self.is_joining = self.is_joining && !self.configurations.iter().any(adds_me);
    }

    /// Whether this node is a witness.
    #[must_use]
    pub const fn is_witness(&self) -> bool {
        self.is_witness
    }

    pub(crate) const fn disk(&self) -> DiskId {
        self.disk
    }

    /// Asserts the order of the log's positions.
    pub(crate) fn assert_invariants(&self) {
        let tip = self.tip();
        debug_assert!(
            self.base.index <= self.snapshot_index(),
            "a snapshot has the dropped entries"
        );
        debug_assert!(
            self.snapshot_index() <= self.commit,
            "a snapshot has only committed entries"
        );
        debug_assert!(
            self.commit <= tip.index || mutant!("truncate-below-commit"),
            "the log has all committed entries"
        );
        debug_assert!(self.durable <= tip.index, "only an entry that exists is durable");
        debug_assert!(self.configured_at() <= tip.index, "a configuration goes with its entry");
        debug_assert_eq!(
            self.ends.back().unwrap_or(&self.base),
            &tip,
            "the tip ends the last term"
        );
    }

    /// See [`Replicator::fingerprint`](crate::Replicator::fingerprint).
    pub(crate) fn fingerprint(&self, hasher: &mut impl Hasher) {
        let Self {
            base,
            base_time,
            entries,
            ends,
            disk: _,
            is_witness: _,
            is_loading,
            is_joining: _,
            configurations,
            configuration_changes: _,
            formats,
            commit,
            durable,
            snapshot,
            snapshot_head: _,
            bytes,
            bytes_after_snapshot,
            compactable_bytes,
        } = self;
        (base, base_time, entries, ends, configurations, formats, is_loading).hash(hasher);
        (commit, durable, snapshot, bytes, bytes_after_snapshot, compactable_bytes).hash(hasher);
    }

    /// The index of the first retained entry; one above the tip if there is none.
    #[must_use]
    pub const fn first_index(&self) -> LogIndex {
        self.base.index.next()
    }

    /// The entry at `index`; `None` if it is compacted or does not exist yet. `O(1)`.
    #[must_use]
    pub fn entry(&self, index: LogIndex) -> Option<&Entry> {
        let offset = index.0.checked_sub(self.base.index.0 + 1)?;
        self.entries.get(usize::try_from(offset).ok()?)
    }

    /// The retained entries of `range`, in order.
    pub fn entries(&self, range: RangeInclusive<LogIndex>) -> impl Iterator<Item = &Entry> {
        let offset = |index: LogIndex| {
            let offset = index.0.saturating_sub(self.base.index.0 + 1);
            usize::try_from(offset).unwrap_or(usize::MAX).min(self.entries.len())
        };
        let from = offset(*range.start());
        let to = if *range.end() <= self.base.index { from } else { offset(range.end().next()) };
        self.entries.range(from..to.max(from))
    }

    /// The term of the entry at `index`, if it is retained or at the base.
    #[must_use]
    pub fn term_at(&self, index: LogIndex) -> Option<Term> {
        if index == self.base.index {
            return Some(self.base.term);
        }
        self.entry(index).map(|entry| entry.id.term)
    }

    /// Whether the log holds exactly this entry, or has it as its base.
    #[must_use]
    pub fn holds(&self, id: LogId) -> bool {
        self.term_at(id.index) == Some(id.term)
    }

    /// The last entry that is on this node's disk.
    #[must_use]
    pub fn durable(&self) -> LogId {
        let term = self.term_at(self.durable).unwrap_or(self.base.term);
        LogId { term, index: self.durable }
    }

    /// The newest snapshot.
    #[must_use]
    pub const fn snapshot(&self) -> Option<&Snapshot> {
        self.snapshot.as_ref()
    }

    /// Whether the newest snapshot is [detached](Snapshot::is_detached), so that it cannot be sent.
    pub(crate) fn is_detached(&self) -> bool {
        self.snapshot.as_ref().is_some_and(is_detached)
    }

    /// The index of the last entry in the newest snapshot.
    #[must_use]
    pub fn snapshot_index(&self) -> LogIndex {
        self.snapshot.as_ref().map_or(LogIndex::ZERO, |snapshot| snapshot.last.index)
    }

    /// The size of the retained entries, in bytes.
    #[must_use]
    pub const fn bytes(&self) -> usize {
        self.bytes
    }

    /// The number of configuration changes since this node started. A caller that caches data of
    /// the configuration can compare this number to detect a change.
    #[must_use]
    pub const fn configuration_changes(&self) -> u64 {
        self.configuration_changes
    }

    /// The format at the end of this log, committed or not: 2 before [`Payload::Format3`].
    #[must_use]
    pub const fn format(&self) -> u32 {
        match self.formats.as_slice() {
            [.., (_, format)] => *format,
            [] => 2,
        }
    }

    /// The index at which the newest configuration took effect.
    #[must_use]
    pub fn configured_at(&self) -> LogIndex {
        self.configurations.last().map_or(LogIndex::ZERO, |(from, _)| *from)
    }

    /// The configuration at `index`; `None` below the base. `O(configurations)`.
    #[must_use]
    pub fn configuration_at(&self, index: LogIndex) -> Option<&Configuration> {
        let mut newest_first = self.configurations.iter().rev();
        newest_first.find(|(from, _)| *from <= index).map(|(_, configuration)| configuration)
    }

    /// During a membership change, the newest committed configuration that is not joint.
    #[must_use]
    pub fn before_change(&self) -> Option<Configuration> {
        let committed = self.configuration_at(self.commit)?;
        if committed.is_empty() {
            return None;
        }
        match &committed.outgoing {
            Some(outgoing) => {
                let removed = committed.removed.clone();
                Some(Configuration { removed, ..Configuration::of_members(outgoing.clone()) })
            }
            None => (self.configured_at() > self.commit).then(|| committed.clone()),
        }
    }

    /// All retained configurations with the index from which each counts, the newest first.
    pub(crate) fn configurations_newest_first(
        &self,
    ) -> impl Iterator<Item = (LogIndex, &Configuration)> {
        self.configurations.iter().rev().map(|(from, configuration)| (*from, configuration))
    }

    /// The configurations that may decide about uncommitted entries: the newest one that is
    /// committed up to `commit`, and all later ones.
    fn possible_configurations(&self, commit: LogIndex) -> &[(LogIndex, Configuration)] {
        let open = self.configurations.partition_point(|(from, _)| *from <= commit);
        &self.configurations[open.saturating_sub(1)..]
    }

    /// Why the cluster cannot do without the disk of `id`, if only the members for which `is_there`
    /// is true are available. `None` if it can, even if an uncommitted membership change is undone.
    #[must_use]
    pub fn disk_loss_risk(
        &self,
        id: &NodeId,
        is_there: impl Fn(&NodeId) -> bool,
    ) -> Option<DiskLossRisk> {
        let mut open = self.possible_configurations(self.commit).iter();
        open.find_map(|(_, configuration)| configuration.disk_loss_risk(id, &is_there))
    }

    /// Whether the cluster stays safe if this node loses the end of its log in a power failure and
    /// the others lose nothing. `marked` is the commit index on this node's disk.
    ///
    /// True if one stable configuration applies and no single disk decides: then either the others
    /// can do without this disk, or there are two voters. Each of two voters holds all committed
    /// entries, and neither leads without the other's vote. So a voter that lost entries gets them
    /// back before it can lead.
    ///
    /// False during a membership change, or if one disk alone decides. Then entries may count only
    /// when they are on disk, with any [`Durability`](quorate_core::Durability). The commit
    /// index on the disk decides, so that after a power failure the disk tells whether entries can
    /// be lost.
    #[must_use]
    pub fn tolerates_lost_tail(&self, marked: LogIndex) -> bool {
        match self.possible_configurations(marked) {
            // Otherwise compaction has removed the configuration at `marked`.
            [(from, only)] if *from <= marked => !only.is_joint() && !only.depends_on_one_disk(),
            _ => false,
        }
    }

    /// The configurations after `index` with the index from which each counts, in order.
    pub(crate) fn configurations_after(
        &self,
        index: LogIndex,
    ) -> impl Iterator<Item = (LogIndex, &Configuration)> {
        let at = self.configurations.partition_point(|(from, _)| *from <= index);
        self.configurations[at..].iter().map(|(from, configuration)| (*from, configuration))
    }

    /// The snapshot of a state machine that has applied all entries up to `index` and encodes to
    /// `state`. `None` if that index is not committed or no longer retained.
    #[must_use]
    pub fn snapshot_of(&self, index: LogIndex, state: Bytes) -> Option<Snapshot> {
        if index > self.commit {
            return None;
        }
        let last = LogId { term: self.term_at(index)?, index };
        let time = self.time_at(index)?;
        Some(Snapshot { last, time, configuration: self.configuration_at(index)?.clone(), state })
    }

    /// The cluster time of the last entry.
    #[must_use]
    pub fn tip_time(&self) -> ClusterTime {
        self.entries.back().map_or(self.base_time, |entry| entry.time)
    }

    /// The cluster time of the entry at `index`, if it is retained or at the base.
    pub(crate) fn time_at(&self, index: LogIndex) -> Option<ClusterTime> {
        if index == self.base.index {
            return Some(self.base_time);
        }
        self.entry(index).map(|entry| entry.time)
    }

    /// The base: the entry before the first retained one.
    pub(crate) const fn base(&self) -> LogId {
        self.base
    }

    /// Whether `entry` may follow the tip.
    pub(crate) fn continues(&self, entry: &Entry) -> bool {
        let tip = self.tip();
        entry.id.index == tip.index.next() && entry.id.term >= tip.term
    }

    pub(crate) fn push(&mut self, entry: Entry) {
        assert!(self.continues(&entry), "{} does not follow {}", entry.id, self.tip());
        match self.ends.back_mut() {
            Some(end) if end.term == entry.id.term => end.index = entry.id.index,
            _ => self.ends.push_back(entry.id),
        }
        if let Payload::Configuration(configuration) = &entry.payload {
            self.configurations.push((entry.id.index, configuration.clone()));
            self.configuration_changes += 1;
        }
        if let Some(format) = entry.payload.begins_format()
            && format > self.format()
        {
            self.formats.push((entry.id.index, format));
        }
        let size = entry.size_bytes();
        self.bytes += size;
        self.bytes_after_snapshot += size;
        self.entries.push_back(entry);
    }

    /// Truncates the log from `from` on.
    pub(crate) fn truncate(&mut self, from: LogIndex) {
        assert!(
            from > self.commit || mutant!("truncate-below-commit"),
            "{from} is committed: the commit is {}",
            self.commit
        );
        while let Some(entry) = self.entries.back().filter(|entry| entry.id.index >= from) {
            let size = entry.size_bytes();
            self.bytes -= size;
            self.bytes_after_snapshot = self.bytes_after_snapshot.saturating_sub(size);
            self.entries.pop_back();
        }
        let last = from.previous().max(self.base.index);
        while self.ends.back().is_some_and(|end| end.index > last) {
            let before = self.ends.len().checked_sub(2).and_then(|at| self.ends.get(at));
            let starts_behind = before.map_or(self.base.index, |end| end.index) >= last;
            match self.ends.back_mut() {
                Some(end) if !starts_behind || end.term == self.base.term => end.index = last,
                _ => drop(self.ends.pop_back()),
            }
        }
        while self.configurations.len() > 1
            && self.configurations.last().is_some_and(|(index, _)| *index > last)
        {
            self.configurations.pop();
            self.configuration_changes += 1;
        }
        self.formats.retain(|(from, _)| *from <= last);
        if !mutant!("durable-not-truncated") {
            self.durable = self.durable.min(last);
        }
    }

    pub(crate) fn set_commit(&mut self, index: LogIndex) {
        debug_assert!(index <= self.tip().index, "{index} is after the last entry");
        if index > self.commit {
            self.compactable_bytes += self.sizes(self.commit, index);
            self.commit = index;
        }
    }

    /// The entries up to `id` are on this node's disk.
    pub(crate) fn set_durable(&mut self, id: LogId) {
        // The entry may have been replaced since it was written.
        if self.holds(id) {
            self.durable = self.durable.max(id.index);
        }
    }

    /// The number and size of the committed entries after the newest snapshot.
    pub(crate) fn compactable(&self) -> (u64, usize) {
        (self.commit.0 - self.snapshot_index().0, self.compactable_bytes)
    }

    /// The first index at which the committed entries after the snapshot reach `entries` or
    /// `bytes`. `O(entries after the snapshot)`.
    pub(crate) fn compaction_index(&self, entries: u64, bytes: usize) -> LogIndex {
        let from = self.snapshot_index();
        let full = LogIndex(from.0.saturating_add(entries)).min(self.commit);
        let mut sum = 0;
        for entry in self.entries(from.next()..=full) {
            sum += entry.size_bytes();
            if sum >= bytes {
                return entry.id.index;
            }
        }
        full
    }

    /// Caches `head` if it describes the newest snapshot.
    pub(crate) fn describe_snapshot(&self, head: SnapshotHead) {
        if let Some(snapshot) = &self.snapshot
            && snapshot.last == head.last
            && snapshot.state.len() as u64 == head.state_bytes
        {
            // An error means that it is cached already.
            let _ = self.snapshot_head.set(head);
        }
    }

    /// The metadata of the newest snapshot. `O(state)` unless it is known.
    pub(crate) fn snapshot_head(&self) -> Option<&SnapshotHead> {
        let snapshot = self.snapshot.as_ref()?;
        Some(self.snapshot_head.get_or_init(|| SnapshotHead::of(snapshot)))
    }

    /// The size of the retained entries after `after`, up to `last`.
    pub(crate) fn sizes(&self, after: LogIndex, last: LogIndex) -> usize {
        self.entries(after.next()..=last).map(Entry::size_bytes).sum()
    }

    /// Stores a snapshot of this node's state machine. Its entries stay until [`trim`](Self::trim).
    pub(crate) fn set_snapshot(&mut self, snapshot: Snapshot) {
        let last = snapshot.last;
        assert!(self.holds(last), "the state machine applied another entry at {last}");
        assert!(last.index <= self.commit, "{last} is not committed");
        let last = last.index;
        self.snapshot = Some(snapshot);
        self.snapshot_head = OnceLock::new();
        self.bytes_after_snapshot = self.sizes(last, self.tip().index);
        self.compactable_bytes = self.sizes(last, self.commit);
    }

    /// The size of the retained entries that the newest snapshot contains.
    pub(crate) const fn bytes_in_snapshot(&self) -> usize {
        self.bytes - self.bytes_after_snapshot
    }

    /// Drops the entries that the newest snapshot contains, except the last `keep_bytes` of them and all entries after
    /// `limit`.
    pub(crate) fn trim(&mut self, keep_bytes: usize, limit: LogIndex) {
        let limit = limit.min(self.snapshot_index());
        while self.bytes_in_snapshot() > keep_bytes
            && self.entries.front().is_some_and(|entry| entry.id.index <= limit)
            && let Some(entry) = self.entries.pop_front()
        {
            self.bytes -= entry.size_bytes();
            self.base = entry.id;
            self.base_time = entry.time;
        }
        while self.ends.front().is_some_and(|end| end.index < self.base.index) {
            self.ends.pop_front();
        }
        let base = self.base.index;
        let below = self.configurations.iter().take_while(|(index, _)| *index <= base).count();
        self.configurations.drain(..below.saturating_sub(1));
        // The log may have grown to many times its usual length for a follower.
        if self.entries.len() < SLOTS_KEPT / 2 {
            self.entries.shrink_to(SLOTS_KEPT);
        }
    }

    /// Replaces the whole log by a leader's snapshot if the log lacks its last entry. The
    /// snapshot contains all entries before its last one; all later entries in this log conflict
    /// with it.
    pub(crate) fn install(&mut self, snapshot: Snapshot) {
        assert!(snapshot.last.index > self.commit, "{} is committed already", snapshot.last);
        let conflicting: VecDeque<Entry> =
            self.entries(snapshot.last.index.next()..=self.tip().index).cloned().collect();
        self.base = snapshot.last;
        if !mutant!("snapshot-time-forgotten") {
            self.base_time = snapshot.time;
        }
        self.entries.clear();
        self.ends = [snapshot.last].into();
        let newest = self.configurations.pop().map(|(_, configuration)| configuration);
        let configuration = match newest {
            Some(newest) if mutant!("configuration-lost-in-snapshot") && !newest.is_empty() => {
                newest
            }
            _ => snapshot.configuration.clone(),
        };
        self.configurations = vec![(snapshot.last.index, configuration)];
        self.configuration_changes += 1;
        self.formats = format_of(&snapshot).into_iter().collect();
        self.commit = snapshot.last.index;
        // Nothing of this log is on disk until the snapshot's record is.
        self.durable = LogIndex::ZERO;
        self.snapshot = Some(snapshot);
        self.snapshot_head = OnceLock::new();
        self.bytes = 0;
        self.bytes_after_snapshot = 0;
        self.compactable_bytes = 0;
        if mutant!("snapshot-keeps-conflicting-tail") {
            self.ends.extend(conflicting.back().map(|entry| entry.id));
            self.bytes = conflicting.iter().map(Entry::size_bytes).sum();
            self.entries = conflicting;
        }
    }

    /// The last entry of each term above the commit index.
    pub(crate) fn epoch_table(&self) -> EpochTable {
        let above = self.ends.iter().rev().take_while(|end| end.index > self.commit);
        let mut ends: Vec<LogId> = above.take(EpochTable::LEN_MAX).copied().collect();
        ends.reverse();
        EpochTable { commit: self.commit, ends }
    }

    /// The last index at which this leader's log equals the follower's log that `table` describes.
    /// `O(table x log(terms))`.
    pub(crate) fn last_common_index(&self, table: &EpochTable) -> LogIndex {
        let shared = table.ends.iter().rev().find_map(|theirs| {
            let at = self.ends.binary_search_by_key(&theirs.term, |end| end.term).ok()?;
            self.ends.get(at).map(|mine| mine.index.min(theirs.index))
        });
        // Every leader's log holds the entries that a follower knows to be committed (leader
        // completeness).
        shared.unwrap_or_default().max(table.commit).min(self.tip().index)
    }
}

/// The format of a log that begins with `snapshot`, and the index from which it is known to apply; `None` for
/// format 2.
fn format_of(snapshot: &Snapshot) -> Option<(LogIndex, u32)> {
    let format = snapshot.format();
    (format > 2).then_some((snapshot.last.index, format))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[cfg(debug_assertions)]
    #[should_panic(expected = "only an entry that exists is durable")]
    fn positions_that_are_out_of_order_fail_an_assertion() {
        let log = Log::recover(&Recovered::default());
        log.assert_invariants();
        Log { durable: LogIndex(1), ..log }.assert_invariants();
    }

    #[test]
    fn compaction_does_not_hide_a_membership_change_that_the_disk_has_not_seen_committed() {
        let voters = |names: &[&str]| {
            let ids = names.iter().map(|name| NodeId::new(name).expect("a name"));
            Payload::Configuration(Configuration::of_voters(ids))
        };
        let payloads = [voters(&["a", "b"]), voters(&["a", "b", "c"]), Payload::Noop];
        let entry =
            |(index, payload)| Entry { id: LogId::new(1, index), time: ClusterTime::ZERO, payload };
        let entries = (1..).zip(payloads).map(entry).collect();
        let mut log =
            Log::recover(&Recovered { entries, commit: LogIndex(3), ..Recovered::default() });
        let snapshot = log.snapshot_of(LogIndex(3), Bytes::new()).expect("it is committed");
        log.set_snapshot(snapshot);
        log.trim(0, LogIndex(3));
        assert!(!log.tolerates_lost_tail(LogIndex(1)));
        assert!(log.tolerates_lost_tail(LogIndex(2)));
    }
}
