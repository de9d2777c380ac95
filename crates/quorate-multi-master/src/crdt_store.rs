//! [`Store`]: the data of a master, as the result of all its changes.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use imbl::OrdMap;
use quorate_core::{NodeId, mutant};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::hybrid_clock::Time;
use crate::lww_cell::{Cell, Conflict, Key, Value};
use crate::version_vector::{Actor, VersionVector, WriteId};

/// The data of a master. It changes only by [`Store::apply`], so that replaying the journal after a restart yields the
/// same data. Clones share their memory, so cloning is cheap.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Store {
    #[serde(serialize_with = "serialize_cells", deserialize_with = "deserialize_cells")]
    cells: Cells,
    /// Invariant: for each write in this set, `cells` has that write, a later one under its key, or
    /// a deletion that was forgotten.
    seen: VersionVector,
    /// The latest time of all writes that this master has seen. The disk has only the rank.
    #[serde(serialize_with = "serialize_rank", deserialize_with = "deserialize_rank")]
    latest: Time,
    /// New writes take a higher rank than this one, whose latest stamp is unknown: snapshots and peers tell only the
    /// rank of a forgotten deletion.
    #[serde(skip)]
    closed_rank: u64,
    forgotten: Forgotten,
    /// All masters that this data directory ever knew.
    masters: Vec<NodeId>,
    /// The deletions in `cells`.
    #[serde(skip)]
    deletions: OrdMap<WriteId, Key>,
    /// The size of `cells`.
    #[serde(skip)]
    bytes: usize,
}

/// The leaves of the map are only about half full, so a cell in its own allocation takes less memory than one in a slot.
type Cells = OrdMap<Key, Arc<Cell>>;

/// The deletions that no master needs any longer.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Forgotten {
    /// The highest forgotten deletion of each actor.
    pub(crate) writes: VersionVector,
    /// The highest rank of a forgotten deletion.
    pub(crate) rank: u64,
}

/// Data that a master received from another one.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Received {
    pub(crate) cells: Vec<(Key, Cell)>,
    /// The writes that are complete with these cells.
    pub(crate) seen: VersionVector,
    /// The highest rank that the sender had seen. Stored journals have this field.
    pub(crate) stamp: u64,
}

/// A change of a [`Store`]: a record of the journal.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    /// Merges new writes.
    Merge(Received),
    /// Replaces an old copy with the complete data of another master. Writes that the other master has not seen are
    /// kept. Journals up to 0.1.3 hold this in place of a `ReplaceRange` without bounds.
    Replace {
        /// The complete data.
        received: Received,
        /// The deletions that the other master has forgotten.
        forgotten: Forgotten,
        /// The actor under which writes are renumbered if they must be written again.
        actor: Actor,
    },
    /// Adds masters to those that this data directory ever knew.
    Masters(Vec<NodeId>),
    /// As `Replace`, for the keys after `after` up to `until`; without `until`, for all further keys. Only after that
    /// last range do the writes and deletions that the sender has seen count as seen.
    ReplaceRange {
        /// The last key of the previous part.
        after: Option<Key>,
        /// The last key of this part.
        until: Option<Key>,
        /// The complete data of these keys.
        received: Received,
        /// The deletions that the other master has forgotten.
        forgotten: Forgotten,
        /// The actor under which writes are renumbered if they must be written again.
        actor: Actor,
    },
}

/// Some cells of a store, in the order of their keys.
#[derive(Debug)]
pub(crate) struct Part {
    pub(crate) cells: Vec<(Key, Cell)>,
    /// The last visited key; `None` after the last part.
    pub(crate) next: Option<Key>,
}

impl Store {
    /// Rebuilds the fields that are not serialized, after the store was decoded.
    pub(crate) fn index(&mut self) {
        let deleted = self.cells.iter().filter(|(_, cell)| cell.value == Value::Deleted);
        self.deletions = deleted.map(|(key, cell)| (cell.id, key.clone())).collect();
        self.bytes = self.cells().map(|(key, cell)| key.size_bytes() + cell.size_bytes()).sum();
        let rank = self.latest.rank;
        let times = self.cells.values().map(|cell| cell.time());
        match times.filter(|time| time.rank == rank).max() {
            Some(latest) if self.forgotten.rank < rank => self.latest = latest,
            _ => self.closed_rank = rank,
        }
    }

    /// Applies a change and returns the conflicts in it.
    pub fn apply(&mut self, change: &Change) -> Vec<Conflict> {
        match change {
            Change::Merge(received) => self.merge_all(received),
            Change::Replace { received, forgotten, actor } => {
                self.replace(None, None, received, forgotten, *actor)
            }
            Change::ReplaceRange { after, until, received, forgotten, actor } => {
                self.replace(after.as_ref(), until.as_ref(), received, forgotten, *actor)
            }
            Change::Masters(masters) => {
                self.masters.extend_from_slice(masters);
                Vec::new()
            }
        }
    }

    fn merge_all(&mut self, received: &Received) -> Vec<Conflict> {
        let mut conflicts = Vec::new();
        for (key, cell) in &received.cells {
            // The deletion of a covered write may have been forgotten.
            if !self.seen.covers(cell.id) {
                conflicts.extend(self.merge(key.clone(), cell.clone()));
            }
        }
        self.seen.join(&received.seen);
        conflicts
    }

    fn merge(&mut self, key: Key, cell: Cell) -> Option<Conflict> {
        self.latest = self.latest.max(cell.time());
        let old = self.remove(&key).map(Arc::unwrap_or_clone);
        let (cell, lost) = match old {
            Some(old) => old.merge(cell),
            None => (cell, None),
        };
        if cell.value == Value::Deleted {
            self.deletions.insert(cell.id, key.clone());
        }
        let kept = cell.value.clone();
        let conflict = lost.map(|lost| Conflict { key: key.clone(), kept, lost });
        self.bytes += key.size_bytes() + cell.size_bytes();
        self.cells.insert(key, Arc::new(cell));
        conflict
    }

    fn remove(&mut self, key: &Key) -> Option<Arc<Cell>> {
        let cell = self.cells.remove(key)?;
        self.deletions.remove(&cell.id);
        // A journal is replayed before `index` has counted the cells of its snapshot.
        self.bytes = self.bytes.saturating_sub(key.size_bytes() + cell.size_bytes());
        Some(cell)
    }

    /// This store is an old copy: it may hold writes that were deleted, although their deletion was
    /// forgotten. They are dropped, because `received` has everything after `after` up to `until`. A
    /// write that the sender has not seen may be the only copy.
    ///
    /// Existing journals must replay to the same IDs and ranks, so further rules belong in `reconcile`.
    fn replace(
        &mut self,
        after: Option<&Key>,
        until: Option<&Key>,
        received: &Received,
        forgotten: &Forgotten,
        actor: Actor,
    ) -> Vec<Conflict> {
        let range = self.range(after, until);
        let old: Vec<_> = range.map(|(key, cell)| (key.clone(), Cell::clone(cell))).collect();
        for (key, _) in &old {
            self.remove(key);
        }
        // Another master may still have a deletion that the sender has forgotten.
        self.forgotten.rank = self.forgotten.rank.max(forgotten.rank);
        if !mutant!("merged-forgotten-time-dropped") {
            self.latest = self.latest.max(Time::of_rank(forgotten.rank));
            self.closed_rank = self.closed_rank.max(forgotten.rank);
        }
        let mut conflicts = Vec::new();
        for (key, cell) in &received.cells {
            conflicts.extend(self.merge(key.clone(), cell.clone()));
        }
        for (key, mut cell) in old.into_iter().filter(|(_, cell)| !received.seen.covers(cell.id)) {
            // With another write under the key, that one is later than each forgotten deletion.
            let may_be_deleted = cell.rank <= forgotten.rank && !self.cells.contains_key(&key);
            if may_be_deleted && !matches!(key, Key::Counter(..)) {
                let id = self.next_id(actor);
                cell = cell.rescue(id, forgotten.rank);
                self.seen.raise(id);
            }
            conflicts.extend(self.merge(key, cell));
        }
        if until.is_none() {
            self.seen.join(&received.seen);
            self.forgotten.writes.join(&forgotten.writes);
        }
        conflicts
    }

    /// The cells after `after` up to `until`.
    pub(crate) fn range(
        &self,
        after: Option<&Key>,
        until: Option<&Key>,
    ) -> impl Iterator<Item = (&Key, &Cell)> {
        let from = after.map_or(Bound::Unbounded, Bound::Excluded);
        let to = until.map_or(Bound::Unbounded, Bound::Included);
        self.cells.range::<_, Key>((from, to)).map(|(key, cell)| (key, cell.as_ref()))
    }

    fn next_id(&self, actor: Actor) -> WriteId {
        WriteId { actor, number: self.seen.get(actor) + 1 }
    }

    /// The change for a new write of `actor` at `wall`, in microseconds of the wall clock.
    pub(crate) fn write(&self, actor: Actor, wall: u64, key: Key, value: Value) -> Change {
        let id = self.next_id(actor);
        let old = self.cell(&key);
        // The write replaces the old cell whatever has become of `latest`.
        let mut time = self.latest.max(old.map_or_default(Cell::time)).next(wall);
        time.rank = time.rank.max(self.closed_rank.saturating_add(1));
        let cell = Cell::new(id, time, value, old);
        let seen = [id].into_iter().collect();
        Change::Merge(Received { cells: vec![(key, cell)], seen, stamp: time.rank })
    }

    /// The change that renumbers `cells` as writes of `actor`.
    pub(crate) fn adopt(&self, actor: Actor, cells: Vec<(Key, Cell)>) -> Change {
        let mut id = WriteId { actor, number: self.seen.get(actor) };
        let adopted = cells.into_iter().map(|(key, cell)| {
            id.number += 1;
            (key, cell.adopt(id))
        });
        let cells = adopted.collect();
        let stamp = self.latest.rank;
        Change::Merge(Received { cells, seen: [id].into_iter().collect(), stamp })
    }

    /// The next cells after `after` that a master with the writes `known` lacks. Only the last of
    /// them may exceed `bytes_max`.
    pub(crate) fn part(
        &self,
        after: Option<&Key>,
        known: &VersionVector,
        bytes_max: usize,
    ) -> Part {
        let from = after.map_or(Bound::Unbounded, Bound::Excluded);
        let mut cells = Vec::new();
        let mut bytes = 0;
        let rest = self.cells.range::<_, Key>((from, Bound::Unbounded));
        for (visited, (key, cell)) in rest.enumerate() {
            if !known.covers(cell.id) {
                bytes += key.size_bytes() + cell.size_bytes();
                cells.push((key.clone(), Cell::clone(cell)));
            }
            if bytes >= bytes_max || visited + 1 >= PART_VISITS {
                return Part { cells, next: Some(key.clone()) };
            }
        }
        Part { cells, next: None }
    }

    /// Forgets the deletions in `everywhere`: the writes that every master has on its disk.
    ///
    /// The journal has no record of it. A restart brings such deletions back, which is harmless,
    /// and forgets them again. Returns whether there may be more.
    pub(crate) fn forget(&mut self, everywhere: &VersionVector) -> bool {
        let covered = everywhere.iter().flat_map(|last| {
            let first = WriteId { number: 0, ..last };
            self.deletions.range(first..=last).map(|(id, _)| *id)
        });
        let ids: Vec<WriteId> = covered.take(FORGET_MAX).collect();
        for &id in &ids {
            if let Some(cell) = self.deletions.remove(&id).and_then(|key| self.remove(&key)) {
                if !mutant!("merged-forgotten-number-dropped") {
                    self.forgotten.writes.raise(id);
                }
                self.forgotten.rank = self.forgotten.rank.max(cell.rank);
            }
        }
        ids.len() == FORGET_MAX
    }

    /// The value of a register.
    #[must_use]
    pub fn register(&self, name: &str) -> Option<&Bytes> {
        match &self.cells.get(&Key::Register(name.into()))?.value {
            Value::Bytes(bytes) => Some(bytes),
            Value::Deleted | Value::Inserted | Value::Sum(_) => None,
        }
    }

    /// The sum of a counter; zero if it was never changed. It stays within the range of `i64`.
    #[must_use]
    pub fn count(&self, name: &str) -> i64 {
        let first = Key::Counter(name.into(), Actor(0));
        let last = Key::Counter(name.into(), Actor(u64::MAX));
        let sums = self.cells.range(first..=last).map(|(_, cell)| match cell.value {
            Value::Sum(sum) => i128::from(sum),
            Value::Deleted | Value::Bytes(_) | Value::Inserted => 0,
        });
        sums.sum::<i128>().clamp(i64::MIN.into(), i64::MAX.into()) as i64
    }

    /// The sum of the additions of `actor` to a counter.
    pub(crate) fn sum_of(&self, name: &str, actor: Actor) -> i64 {
        match self.cells.get(&Key::Counter(name.into(), actor)).map(|cell| &cell.value) {
            Some(Value::Sum(sum)) => *sum,
            _ => 0,
        }
    }

    /// Whether `element` is in the set `name`.
    #[must_use]
    pub fn contains(&self, name: &str, element: &[u8]) -> bool {
        let key = Key::Element(name.into(), Bytes::copy_from_slice(element));
        self.cells.get(&key).is_some_and(|cell| cell.value == Value::Inserted)
    }

    /// The elements of the set `name` in order, beginning after `after`.
    pub fn elements(&self, name: &str, after: Option<&[u8]>) -> impl Iterator<Item = &Bytes> {
        let element = |bytes| Key::Element(name.into(), Bytes::copy_from_slice(bytes));
        let from = match after {
            Some(after) => Bound::Excluded(element(after)),
            None => Bound::Included(element(&[])),
        };
        let cells = self.cells.range((from, Bound::Unbounded)).map_while(move |(key, cell)| {
            let Key::Element(_, element) = key else { return None };
            (key.name() == name).then_some((element, cell))
        });
        cells.filter(|(_, cell)| cell.value == Value::Inserted).map(|(element, _)| element)
    }

    /// The writes that this master has seen.
    #[must_use]
    pub const fn seen(&self) -> &VersionVector {
        &self.seen
    }

    /// The time of the latest write that this master has seen, in microseconds of a wall clock.
    #[must_use]
    pub const fn stamp(&self) -> u64 {
        self.latest.stamp
    }

    pub(crate) const fn rank(&self) -> u64 {
        self.latest.rank
    }

    pub(crate) const fn forgotten(&self) -> &Forgotten {
        &self.forgotten
    }

    pub(crate) fn masters(&self) -> &[NodeId] {
        &self.masters
    }

    /// The newest write under `key`; `None` if there is none, or if its deletion was forgotten.
    #[must_use]
    pub fn cell(&self, key: &Key) -> Option<&Cell> {
        self.cells.get(key).map(Arc::as_ref)
    }

    pub(crate) fn has_deletions(&self) -> bool {
        !self.deletions.is_empty()
    }

    /// The size of all cells in bytes, a little more than encoded.
    pub(crate) const fn size_bytes(&self) -> usize {
        self.bytes
    }

    /// The size after `value` is written under `key`, if that is larger than now.
    pub(crate) fn grows_to(&self, key: &Key, value: &Value) -> Option<usize> {
        let growth = match self.cell(key) {
            _ if *value == Value::Deleted => 0,
            Some(old) => value.size_bytes().saturating_sub(old.value.size_bytes()),
            None => key.size_bytes() + value.size_bytes(),
        };
        (growth > 0).then_some(self.bytes + growth)
    }

    /// The same data in a directory that has known `masters`.
    #[cfg(feature = "tokio")]
    pub(crate) fn with_masters(self, masters: Vec<NodeId>) -> Self {
        Self { masters, ..self }
    }

    /// All cells, in the order of their keys.
    pub fn cells(&self) -> impl ExactSizeIterator<Item = (&Key, &Cell)> {
        self.cells.iter().map(|(key, cell)| (key, cell.as_ref()))
    }
}

fn serialize_rank<S: Serializer>(time: &Time, serializer: S) -> Result<S::Ok, S::Error> {
    time.rank.serialize(serializer)
}

fn deserialize_rank<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Time, D::Error> {
    u64::deserialize(deserializer).map(Time::of_rank)
}

fn serialize_cells<S: Serializer>(cells: &Cells, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_map(cells)
}

fn deserialize_cells<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Cells, D::Error> {
    Ok(BTreeMap::<Key, Arc<Cell>>::deserialize(deserializer)?.into_iter().collect())
}

/// The maximum number of cells visited for one part, so that a master stays responsive to the others.
const PART_VISITS: usize = 50_000;

/// The maximum number of deletions that are forgotten at once, for the same reason.
const FORGET_MAX: usize = 5_000;
