//! A snapshot that shares its keys and values with the live state, and encodes pieces of them on demand.
//!
//! An encoded copy would double the memory of a node, and triple it while the next snapshot is taken. This snapshot
//! only keeps alive what has been overwritten or deleted since it was taken.

use std::ops::Range;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use bytes::Bytes;
use quorate_core::{LazyState, RestoreError, SnapshotSource};
use quorate_dist_state::Image;
use quorate_replication::SnapshotHead;
use quorate_wire::Limit;

use super::background_work::{DecodedState, Done};
use super::snapshot_format::{StateImage, too_large};

impl StateImage {
    /// Whether the state is so large that [`encode_lazily`](Self::encode_lazily) is worth its extra work.
    #[doc(hidden)]
    #[must_use]
    pub const fn is_large(&self) -> bool {
        self.image_bytes > 16 << 20
    }

    /// Like [`try_encode`](Self::try_encode), without a copy of the keys and values. O(state).
    ///
    /// Pass the result to the node, and then its `Log::snapshot_source` to the journal. `free` is called in place of
    /// dropping the snapshot, which can take long.
    #[doc(hidden)]
    pub fn encode_lazily(
        self,
        free: impl Fn(Box<dyn Send>) + Send + Sync + 'static,
    ) -> Result<DecodedState, RestoreError> {
        let (before, mut after) = {
            let (before, after) = self.image.around_items();
            let before = Limit::Record.encode(&before).map_err(|_| too_large())?;
            let after = Limit::Record.encode(&after).map_err(|_| too_large())?;
            (before, after)
        };
        self.append_parts(&mut after)?;
        let (marks, items_end) = marks(&self.image, before.len())?;
        if items_end + after.len() > Limit::Record.bytes() {
            return Err(too_large());
        }
        let Self { last, time, configuration, image, .. } = self;
        let image = AssertUnwindSafe(Some(image));
        let free = AssertUnwindSafe(Box::new(free) as _);
        let state = LazyEncoding { before, image, marks, items_end, after, free };
        let source = SnapshotSource::lazy(last, time, configuration, Arc::new(state));
        let head = SnapshotHead::of_source(&source);
        Ok(DecodedState(Done::Lazy(Box::new((source, head)))))
    }
}

/// The encoding is `before`, the items of `image`, and `after`. Nothing in it ever changes.
struct LazyEncoding {
    before: Vec<u8>,
    /// `None` only while it is dropped.
    image: AssertUnwindSafe<Option<Box<Image>>>,
    marks: Vec<Mark>,
    /// The offset of `after`.
    items_end: usize,
    after: Vec<u8>,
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
fn marks(image: &Image, mut offset: usize) -> Result<(Vec<Mark>, usize), RestoreError> {
    let mut marks = Vec::<Mark>::new();
    let mut encoded = Vec::new();
    for (key, item) in image.items_from(&[]) {
        if marks.last().is_none_or(|mark| offset - mark.offset >= MARK_EVERY) {
            marks.push(Mark { offset, key: (**key).into() });
        }
        encoded.clear();
        Limit::Record.encode_into(&(key, item), &mut encoded).map_err(|_| too_large())?;
        offset += encoded.len();
    }
    Ok((marks, offset))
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
            let items = self.image.iter().flat_map(|image| image.items_from(first));
            for pair in items {
                if start + out.len() >= range.end {
                    break;
                }
                Limit::Record.encode_into(&pair, &mut out).expect("it was encoded for the marks");
            }
        }
        let in_after = |offset: usize| offset.saturating_sub(self.items_end);
        out.extend_from_slice(&self.after[in_after(range.start)..in_after(range.end)]);
        Bytes::from(out).slice(range.start - start..range.end - start)
    }
}

impl Drop for LazyEncoding {
    fn drop(&mut self) {
        (self.free.0)(Box::new(self.image.take()));
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use quorate_core::{ClusterTime, Entry, LogId, Payload, Term};
    use quorate_dist_state::{Command, Limits, Op};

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
            let whole = applier.image().try_encode().unwrap();
            let Done::Lazy(lazy) = applier.image().encode_lazily(drop).unwrap().0 else { unreachable!() };
            for (key, length) in &items {
                put(&mut applier, key, length / 2);
            }

            let (source, head) = *lazy;
            prop_assert_eq!(head, SnapshotHead::of(&whole));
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
