//! A snapshot that shares its keys and values with the live state, and encodes pieces of them on demand.
//!
//! An encoded copy would double the memory of a node, and triple it while the next snapshot is taken. This snapshot
//! only keeps alive what has been overwritten or deleted since it was taken.

use std::ops::Range;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use bytes::Bytes;
use quorate_core::internal::{LazyState, SnapshotSource, large_state_bytes, limit};
use quorate_core::{RestoreError, Snapshot};
use quorate_kv::internal::{ImageItems, ImageStart};
use quorate_replication::SnapshotHead;
use quorate_replication::internal::head_of_source;
use quorate_wire::{decode_first, encode_into, encoded_len};

use super::background_work::{Done, STATE_DAMAGED, WorkResult};
use super::snapshot_format::{SnapshotError, StateImage};
use super::split_snapshot::SplitSnapshot;
use crate::applier::snapshot_format::try_encode;
use crate::applier::split_snapshot::split_snapshot;
use crate::effect::NodeInput;

/// The result of [`encode_lazily`].
#[derive(Debug, Clone)]
pub(crate) struct LazySnapshot {
    pub(crate) source: SnapshotSource,
    /// Its metadata, if followers wait for it.
    pub(crate) head: Option<SnapshotHead>,
    pub(crate) is_for_journal: bool,
    /// The size of all but the keys and values.
    pub(crate) other_bytes: u64,
}

/// Whether the state is so large that [`encode_lazily`] is worth its extra work.
#[must_use]
pub fn is_large(state: &StateImage) -> bool {
    state.image_bytes as u64 > large_state_bytes()
}

/// Carries out [`Effect::Encode`](crate::Effect::Encode) for a node that streams large states, and returns the inputs
/// for that node. `free` is as for [`encode_lazily`].
pub fn encode_for_node(
    state: StateImage,
    free: impl Fn(Box<dyn Send>) + Send + Sync + 'static,
) -> Result<Vec<NodeInput>, RestoreError> {
    let inputs = if is_large(&state) {
        encode_lazily(state, free).map(|lazy| vec![NodeInput::Decoded(lazy)])
    } else {
        try_encode(state).map(|snapshot| {
            let head = SnapshotHead::of(&snapshot);
            vec![NodeInput::Encoded(snapshot), NodeInput::Described(head)]
        })
    };
    match inputs {
        Ok(inputs) => Ok(inputs),
        Err(SnapshotError::Damaged) => Ok(vec![NodeInput::Decoded(STATE_DAMAGED)]),
        Err(SnapshotError::Unencodable(error)) => Err(error),
    }
}

/// Like [`try_encode`](crate::internal::try_encode), without a copy of the keys and values. Pass the result to a node that
/// [streams large states](crate::internal::stream_large_states). O(state).
///
/// `free` is called in place of dropping the snapshot, which can take long.
pub fn encode_lazily(
    state: StateImage,
    free: impl Fn(Box<dyn Send>) + Send + Sync + 'static,
) -> Result<WorkResult, SnapshotError> {
    let StateImage { is_for_journal, is_for_followers, .. } = state;
    let split = split_snapshot(state)?;
    let other_bytes = split.rest.state.len() as u64;
    let source = split.into_source(free);
    let head = is_for_followers.then(|| head_of_source(&source));
    let lazy = LazySnapshot { source, head, is_for_journal, other_bytes };
    Ok(WorkResult(Done::Lazy(Box::new(lazy))))
}

impl SplitSnapshot {
    /// The snapshot, to be read in pieces. `free` is called in place of dropping its keys and values. O(state).
    #[must_use]
    #[expect(clippy::missing_panics_doc, reason = "`rest` was encoded here if there are items")]
    pub fn into_source(
        self,
        free: impl Fn(Box<dyn Send>) + Send + Sync + 'static,
    ) -> SnapshotSource {
        let Self { items, rest } = self;
        if items.is_empty() {
            return rest.into();
        }
        let Snapshot { last, time, configuration, state } = rest;
        let ((start, _), after) = decode_first::<(ImageStart, u64)>(&state).expect("an image");
        let after = state.slice_ref(after);
        let before = quorate_wire::encode(&(start, items.len())).expect("a few numbers");
        let (marks, items_end) = marks(&items, before.len());
        let items = AssertUnwindSafe(items);
        let free = AssertUnwindSafe(Box::new(free) as _);
        let state = LazyEncoding { before, items, marks, items_end, after, free };
        SnapshotSource::lazy(last, time, configuration, Arc::new(state))
    }
}

/// The encoding is `before`, the `items`, and `after`. Nothing in it ever changes.
struct LazyEncoding {
    before: Vec<u8>,
    items: AssertUnwindSafe<ImageItems>,
    marks: Vec<Mark>,
    /// The offset of `after`.
    items_end: usize,
    after: Bytes,
    free: AssertUnwindSafe<Box<Free>>,
}

type Free = dyn Fn(Box<dyn Send>) + Send + Sync;

/// A place at which the encoding of the items can begin: the offset of a key.
struct Mark {
    offset: usize,
    key: Box<[u8]>,
}

/// The distance between two marks, in bytes. A read may encode up to this much that it then discards.
const MARK_EVERY: usize = 16 << 10;

/// The marks of the items, which begin at `offset`, and the offset of their end.
fn marks(items: &ImageItems, mut offset: usize) -> (Vec<Mark>, usize) {
    let distance = limit("small-snapshots", MARK_EVERY, 100);
    let mut marks = Vec::<Mark>::new();
    for (key, item) in items.starting_at(&[]) {
        if marks.last().is_none_or(|mark| offset - mark.offset >= distance) {
            marks.push(Mark { offset, key: key.into() });
        }
        offset += encoded_len(&item).expect("an item has only bytes and numbers");
    }
    (marks, offset)
}

impl LazyState for LazyEncoding {
    fn encoded_len(&self) -> usize {
        self.items_end + self.after.len()
    }

    fn read(&self, range: Range<usize>) -> Bytes {
        let mut out = Vec::with_capacity(range.len() + 2 * MARK_EVERY);
        // The offset of `out` in the encoding.
        let mut start = range.start;
        if range.start < self.items_end {
            let passed = self.marks.partition_point(|mark| mark.offset <= range.start);
            let first: &[u8] = if let Some(mark) = self.marks[..passed].last() {
                start = mark.offset;
                &mark.key
            } else {
                start = 0;
                out.extend_from_slice(&self.before);
                &[]
            };
            for (_, item) in self.items.starting_at(first) {
                if start + out.len() >= range.end {
                    break;
                }
                encode_into(&item, &mut out).expect("it has fitted into a command");
            }
        }
        let in_after = |offset: usize| offset.saturating_sub(self.items_end);
        out.extend_from_slice(&self.after[in_after(range.start)..in_after(range.end)]);
        Bytes::from(out).slice(range.start - start..range.end - start)
    }
}

impl Drop for LazyEncoding {
    fn drop(&mut self) {
        (self.free.0)(Box::new(std::mem::take(&mut self.items.0)));
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use quorate_core::{ClusterTime, Entry, LogId, Payload, Term};
    use quorate_kv::{Command, Limits, Op};

    use super::*;
    use crate::applier::Applier;

    fn append(applier: &mut Applier, payload: Payload) {
        let id = LogId { term: Term(1), index: applier.applied().index.next() };
        applier.apply(&Entry { id, time: ClusterTime::ZERO, payload }).expect("a readable entry");
    }

    fn put(applier: &mut Applier, key: &[u8], length: usize) {
        let key = Bytes::copy_from_slice(key);
        let value = vec![length as u8; length].into();
        let command = quorate_wire::encode(&Command { tag: None, op: Op::Set { key, value } });
        append(applier, Payload::Command(command.expect("a small command").into()));
    }

    proptest! {
        #[test]
        fn every_range_equals_that_of_the_encoded_snapshot_whatever_is_written_later(
            format in 2..=4,
            items in prop::collection::vec((prop::collection::vec(any::<u8>(), 1..40), 0..9_000_usize), 0..300),
            ranges in prop::collection::vec(any::<[prop::sample::Index; 2]>(), 20),
        ) {
            let mut applier = Applier::new(Limits::default());
            for payload in [Payload::Format3, Payload::Format4].into_iter().take(format as usize - 2) {
                append(&mut applier, payload);
            }
            for (key, length) in &items {
                put(&mut applier, key, *length);
            }
            let whole = try_encode(applier.image()).unwrap();
            let Done::Lazy(lazy) = encode_lazily(applier.image(), drop).unwrap().0 else { unreachable!() };
            for (key, length) in &items {
                put(&mut applier, key, length / 2);
            }

            let LazySnapshot { source, head, .. } = *lazy;
            prop_assert_eq!(head, Some(SnapshotHead::of(&whole)));
            let read_back = SplitSnapshot::read(&source.detached(), &*whole.state).unwrap();
            prop_assert_eq!(&read_back.into_source(drop).encode(), &whole);
            prop_assert_eq!(source.format(), format as u32);
            let length = whole.state.len();
            let edges = (0..length.min(60)).flat_map(|at| [[at, at + 1], [length - at - 1, length]]);
            for mut range in ranges.iter().map(|ends| ends.map(|end| end.index(length + 1))).chain(edges) {
                range.sort_unstable();
                prop_assert_eq!(source.read(range[0]..range[1]), whole.state.slice(range[0]..range[1]));
            }
        }
    }
}
