//! [`Cell`]: the newest write under a key, and the last-writer-wins rule that resolves a conflict between two writes.

use std::sync::Arc;

use bytes::Bytes;
use quorate_core::mutant;
use serde::{Deserialize, Serialize};

use crate::hybrid_clock::Time;
use crate::version_vector::{Actor, WriteId};

/// The name of a cell.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Key {
    /// A register.
    Register(Arc<str>),
    /// The part of a counter that one actor changes. The counter is the sum of its parts.
    Counter(Arc<str>, Actor),
    /// An element of a set.
    Element(Arc<str>, Bytes),
}

impl Key {
    /// The name of the register, counter or set.
    #[must_use]
    pub fn name(&self) -> &str {
        match self {
            Self::Register(name) | Self::Counter(name, _) | Self::Element(name, _) => name,
        }
    }

    pub(crate) fn size_bytes(&self) -> usize {
        let element = if let Self::Element(_, element) = self { element.len() } else { 0 };
        self.name().len() + element
    }
}

/// The content of a cell.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Value {
    /// The register was deleted, or the element was removed from its set.
    Deleted,
    /// The value of a register.
    Bytes(Bytes),
    /// The element is in its set.
    Inserted,
    /// The sum of all changes of one actor to a counter.
    Sum(i64),
}

impl Value {
    /// The size of a cell with this value.
    pub(crate) const fn size_bytes(&self) -> usize {
        const HEADER: usize = 64;
        if let Self::Bytes(bytes) = self { HEADER + bytes.len() } else { HEADER }
    }
}

/// The newest write under a key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cell {
    /// The write.
    pub(crate) id: WriteId,
    stamp: u64,
    /// Decides which of two writes wins. It equals `stamp`, except after an incorrect clock or a call to
    /// [`Cell::rescue`].
    pub(crate) rank: u64,
    pub(crate) value: Value,
    /// The writes under this key that the writer had seen, as the highest number per actor. Those
    /// of its own actor are left out. A rescued write has one more entry: see [`Cell::rescue_mark`].
    replaced: Vec<WriteId>,
}

impl Cell {
    /// A new write over `old`.
    pub(crate) fn new(id: WriteId, time: Time, value: Value, old: Option<&Self>) -> Self {
        let Time { rank, stamp } = time;
        let mut cell = Self { id, stamp, rank, value, replaced: Vec::new() };
        if let Some(old) = old {
            cell.remember(old);
        }
        cell
    }

    /// The same write under a new ID, which replaces the old one and no later write.
    pub(crate) fn adopt(self, id: WriteId) -> Self {
        Self { stamp: self.stamp.saturating_add(1), ..self.renumber(id) }
    }

    fn renumber(self, id: WriteId) -> Self {
        let mut cell = Self { id, replaced: Vec::new(), ..self.clone() };
        if let Some(rank) = self.rank_before_rescue() {
            cell.mark_as_rescued(rank);
        }
        cell.remember(&self);
        cell
    }

    /// The same write under a new ID, ranked so that it wins against every deletion up to the rank `forgotten`.
    ///
    /// Needed for a write that exists only on a restored copy of a disk. Some masters still have
    /// that deletion and others have forgotten it, so they would not agree on the old write. A
    /// regular write of a master that had seen the deletion still wins.
    pub(crate) fn rescue(self, id: WriteId, forgotten: u64) -> Self {
        let mut cell = self.renumber(id);
        if cell.rank_before_rescue().is_none() {
            cell.mark_as_rescued(cell.rank);
        }
        cell.rank = forgotten.saturating_add(1);
        cell
    }

    /// Whether this write is later than `other`, and loses only because `other` was rescued.
    pub(crate) fn is_overtaken_by(&self, other: &Self) -> bool {
        self.id != other.id && other.replaces(self) && self.written_at() > other.written_at()
    }

    fn written_at(&self) -> Time {
        Time { rank: self.rank_before_rescue().unwrap_or(self.rank), stamp: self.stamp }
    }

    fn rank_before_rescue(&self) -> Option<u64> {
        let mark = self.replaced.first().filter(|entry| entry.actor == self.rescue_mark())?;
        Some(mark.number)
    }

    fn mark_as_rescued(&mut self, rank: u64) {
        self.replaced.insert(0, WriteId { actor: self.rescue_mark(), number: rank });
    }

    /// The encoding of a cell can't get another field, so a rescued write keeps its original rank in the first entry of
    /// `replaced`, under this made-up actor. It depends on the ID, because older releases copy the entry to later writes.
    const fn rescue_mark(&self) -> Actor {
        Actor(!self.id.actor.0 ^ self.id.number.rotate_left(32))
    }

    /// Merges two writes under one key: the later one wins. Returns the value that was lost if the later writer had not
    /// seen it.
    pub(crate) fn merge(self, other: Self) -> (Self, Option<Value>) {
        if self.id == other.id {
            return (self, None);
        }
        let (mut newer, older) = if self.replaces(&other) { (self, other) } else { (other, self) };
        let is_conflict = !newer.had_seen(older.id) && newer.value != older.value;
        newer.remember(&older);
        let lost = is_conflict && !mutant!("merged-conflict-not-reported");
        (newer, lost.then_some(older.value))
    }

    /// The write.
    #[must_use]
    pub const fn id(&self) -> WriteId {
        self.id
    }

    /// The time of the write, in microseconds of the writer's wall clock.
    #[must_use]
    pub const fn stamp(&self) -> u64 {
        self.stamp
    }

    /// The written value.
    #[must_use]
    pub const fn value(&self) -> &Value {
        &self.value
    }

    /// Whether this write wins against `other` under the same key.
    #[must_use]
    pub fn replaces(&self, other: &Self) -> bool {
        self.order() > other.order()
    }

    pub(crate) const fn time(&self) -> Time {
        Time { rank: self.rank, stamp: self.stamp }
    }

    const fn order(&self) -> (Time, WriteId) {
        (self.time(), self.id)
    }

    fn had_seen(&self, id: WriteId) -> bool {
        let mut seen = std::iter::once(&self.id).chain(&self.replaced);
        seen.any(|seen| seen.actor == id.actor && id.number <= seen.number)
    }

    fn remember(&mut self, older: &Self) {
        for id in older.replaced.iter().chain([&older.id]) {
            if id.actor == self.id.actor || id.actor == older.rescue_mark() {
                continue;
            }
            self.replaced.retain(|known| known.actor != id.actor || known.number > id.number);
            if !self.had_seen(*id) {
                self.replaced.push(*id);
            }
        }
        let excess = self.replaced.len().saturating_sub(REPLACED_MAX);
        let oldest = usize::from(self.rank_before_rescue().is_some());
        self.replaced.drain(oldest..oldest + excess);
    }

    pub(crate) const fn size_bytes(&self) -> usize {
        self.value.size_bytes() + self.replaced.len() * size_of::<WriteId>()
    }
}

/// How many actors a cell remembers. Each restart of a master creates a new actor. Beyond the limit the oldest are
/// dropped, and a false conflict may be reported.
const REPLACED_MAX: usize = 16;

/// Two masters changed one key, and neither writer had seen the other write.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Conflict {
    /// The key.
    pub key: Key,
    /// The value that won.
    pub kept: Value,
    /// The value that was lost.
    pub lost: Value,
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Writes of three actors under one key. Deletions are as frequent as values.
    fn cells() -> impl Strategy<Value = [Cell; 3]> {
        let value = prop_oneof![
            Just(Value::Deleted),
            (0..3_u8).prop_map(|byte| Value::Bytes(Bytes::from(vec![byte])))
        ];
        let writes = proptest::collection::btree_map((0..3_u64, 1..4_u64), (value, 0..4_u64), 3);
        writes.prop_map(|writes| {
            let mut cells = writes.into_iter().map(|((actor, number), (value, stamp))| {
                Cell::new(
                    WriteId { actor: Actor(actor), number },
                    Time::of_rank(stamp),
                    value,
                    None,
                )
            });
            std::array::from_fn(|_| cells.next().expect("three writes"))
        })
    }

    fn merge(a: &Cell, b: &Cell) -> Cell {
        a.clone().merge(b.clone()).0
    }

    proptest! {
        #[test]
        fn g1_the_order_and_repetition_of_merges_do_not_matter([a, b, c] in cells()) {
            let ab = merge(&a, &b);
            prop_assert_eq!((ab.id, &ab.value), (merge(&b, &a).id, &merge(&b, &a).value));
            prop_assert_eq!(merge(&ab, &c).id, merge(&a, &merge(&b, &c)).id);
            prop_assert_eq!(merge(&ab, &b).id, ab.id);
        }

        #[test]
        fn g1_a_rescued_write_beats_forgotten_deletions_and_no_later_write([a, b, _] in cells()) {
            let forgotten = a.rank.max(b.rank);
            let id = |number| WriteId { actor: Actor(9), number };
            let rescued = a.clone().rescue(id(1), forgotten);
            prop_assert!(rescued.replaces(&b) && rescued.value == a.value);
            let later = Cell::new(id(2), Time::of_rank(forgotten + 1), Value::Deleted, None);
            prop_assert!(later.replaces(&rescued));
            // Two rescued writes keep their order.
            let other = b.clone().rescue(id(3), forgotten);
            prop_assert!(a.stamp == b.stamp || rescued.replaces(&other) == a.replaces(&b));
        }
    }

    #[test]
    fn a_rescued_write_keeps_its_original_time_and_passes_it_to_no_other() {
        let id = |actor| WriteId { actor: Actor(actor), number: 1 };
        let write =
            |actor, rank, old| Cell::new(id(actor), Time::of_rank(rank), Value::Inserted, old);
        let mut rescued = write(0, 10, None);
        for actor in 1..40 {
            rescued = rescued.rescue(id(actor), 100 + actor);
        }
        assert_eq!(rescued.written_at(), Time::of_rank(10));
        assert_eq!(write(39, 200, Some(&rescued)).written_at(), Time::of_rank(200));
    }

    #[test]
    fn g7_a_conflict_is_reported_unless_the_writer_had_seen_the_lost_value() {
        let id = |actor, number| WriteId { actor: Actor(actor), number };
        let value = |byte: u8| Value::Bytes(Bytes::from(vec![byte]));
        let first = Cell::new(id(1, 1), Time::of_rank(10), value(1), None);
        let unaware = Cell::new(id(2, 1), Time::of_rank(20), value(2), None);
        let aware = Cell::new(id(2, 1), Time::of_rank(20), value(2), Some(&first));
        assert_eq!(first.clone().merge(unaware.clone()).1, Some(value(1)));
        assert_eq!(unaware.clone().merge(first.clone()).1, Some(value(1)));
        assert_eq!(first.clone().merge(aware).1, None);
        let same_value = Cell::new(id(2, 1), Time::of_rank(20), value(1), None);
        assert_eq!(first.clone().merge(same_value).1, None);
        // A conflict that one master has seen is not reported again after its next write.
        let merged = first.clone().merge(unaware).0;
        let next = Cell::new(id(2, 2), Time::of_rank(30), value(3), Some(&merged));
        assert_eq!(next.merge(first).1, None);
    }
}
