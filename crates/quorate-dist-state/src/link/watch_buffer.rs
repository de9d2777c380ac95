//! [`WatchBuffer`]: the last changes of a store's keys, and their readers.
//!
//! A reader that stays subscribed is never pushed out by the changes of other keys. One that reconnects is, if its
//! position is too old. The buffer therefore sets a *mark* each time it has taken in an eighth of its size, and then tells
//! all readers to pass their position on.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Bound;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use parking_lot::RwLock;
use quorate_core::internal::limit;
use quorate_core::mutant;
use quorate_kv::{KeyChange, Revision, Seen, Watched, is_reserved};
use tokio::sync::Notify;

/// The last changes of a node, or of a store in memory.
#[derive(Debug)]
pub struct WatchBuffer(Arc<RwLock<Recent>>);

#[derive(Debug, Default)]
struct Recent {
    /// Invariant: all changes after the revision `from` up to `newest`, in order.
    changes: VecDeque<KeyChange>,
    from: Revision,
    newest: Revision,
    /// Invariant: between `from` and `newest`.
    mark: Revision,
    /// Invariant: the [`weight`] of `changes`, which is at most `bytes_max`.
    bytes: usize,
    bytes_max: usize,
    /// Invariant: the weight of the changes after `mark`, which is below [`MARK_EVERY`].
    bytes_after_mark: usize,
    /// Whether [`WatchBuffer::reached`] has yet to notify `advanced` of a new mark.
    has_new_mark: bool,
    advanced: Arc<Notify>,
    readers: Readers,
    /// The readers that [`WatchBuffer::reached`] wakes next.
    woken: Vec<Arc<Reader>>,
}

impl Default for WatchBuffer {
    fn default() -> Self {
        Self::with_size(BYTES_MAX)
    }
}

impl WatchBuffer {
    /// A buffer that keeps only what [`Reading::last`] needs.
    pub(super) fn for_last_changes() -> Self {
        Self::with_size(MARK_EVERY)
    }

    fn with_size(bytes_max: usize) -> Self {
        Self(Arc::new(RwLock::new(Recent { bytes_max, ..Recent::default() })))
    }

    /// Adds the changes of one command.
    pub fn add(&self, changes: Vec<KeyChange>) {
        let mut recent = self.0.write();
        let next = recent.newest.next();
        let revision = changes.first().map_or(next, |change| change.revision);
        if revision != next {
            recent.forget_all(Revision(revision.0.saturating_sub(1)));
        }
        recent.push(revision, changes);
    }

    /// Adds the changes of `revision`. The revisions that it skips have none.
    pub(super) fn add_at(&self, revision: Revision, changes: Vec<KeyChange>) {
        self.0.write().push(revision, changes);
    }

    /// The state has `revision` now. If it did not get there by single changes, a snapshot replaced it.
    /// Wakes the readers of all changes since the last call.
    pub fn reached(&self, revision: Revision) {
        let known = self.0.read();
        if known.newest == revision && known.woken.is_empty() && !known.has_new_mark {
            return;
        }
        drop(known);
        let mut recent = self.0.write();
        if recent.newest != revision {
            recent.forget_all(revision);
        }
        let woken = std::mem::take(&mut recent.woken);
        let advanced = std::mem::take(&mut recent.has_new_mark).then(|| recent.advanced.clone());
        drop(recent);
        for reader in woken {
            reader.changed.notify_one();
        }
        if let Some(advanced) = advanced {
            advanced.notify_waiters();
        }
    }

    /// Wakes the readers of `keys` without adding a change.
    pub fn wake(&self, keys: impl Iterator<Item = Bytes>) {
        let recent = self.0.read();
        let mut woken = Vec::new();
        for key in keys {
            woken.extend(recent.readers.of(&key).cloned());
        }
        drop(recent);
        for reader in woken {
            reader.changed.notify_one();
        }
    }

    /// A reader of all keys that begin with `prefix`.
    pub fn read(&self, prefix: Bytes) -> Reading {
        let reader = Arc::new(Reader { unseen: AtomicU64::new(1), changed: Notify::new() });
        let mut recent = self.0.write();
        recent.readers.0.entry(prefix.clone()).or_default().push(reader.clone());
        let advanced = recent.advanced.clone();
        drop(recent);
        Reading { recent: self.0.clone(), prefix, reader, advanced }
    }
}

impl Recent {
    fn push(&mut self, revision: Revision, changes: Vec<KeyChange>) {
        self.newest = revision;
        let bytes: usize = changes.iter().map(weight).sum();
        self.bytes += bytes;
        self.bytes_after_mark += bytes;
        if self.bytes_after_mark >= MARK_EVERY {
            self.mark = revision;
            self.bytes_after_mark = 0;
            self.has_new_mark = true;
        }
        for change in &changes {
            self.note(change);
        }
        self.changes.extend(changes);
        self.trim();
    }

    /// Finds the readers of `change` that have seen all changes so far.
    fn note(&mut self, change: &KeyChange) {
        for reader in self.readers.of(&change.key) {
            if reader.unseen.load(Ordering::Relaxed) == 0 {
                reader.unseen.store(change.revision.0, Ordering::Relaxed);
                self.woken.push(reader.clone());
            }
        }
    }

    /// Forgets all changes. Readers must read the state at `revision`.
    fn forget_all(&mut self, revision: Revision) {
        for reader in self.readers.0.values().flatten() {
            if reader.unseen.load(Ordering::Relaxed) == 0 {
                reader.unseen.store(self.newest.next().0, Ordering::Relaxed);
                self.woken.push(reader.clone());
            }
        }
        self.from = revision;
        self.newest = revision;
        self.mark = revision;
        self.bytes = 0;
        self.bytes_after_mark = 0;
        self.changes.clear();
    }

    /// Forgets the oldest revisions beyond the limit.
    fn trim(&mut self) {
        while self.bytes > self.bytes_max {
            let Some(revision) = self.changes.front().map(|change| change.revision) else { return };
            self.from = revision;
            while self.changes.front().is_some_and(|oldest| oldest.revision == revision)
                && let Some(change) = self.changes.pop_front()
            {
                self.bytes -= weight(&change);
            }
        }
    }
}

/// Reads the changes of the keys with one prefix.
#[derive(Debug)]
pub struct Reading {
    recent: Arc<RwLock<Recent>>,
    prefix: Bytes,
    reader: Arc<Reader>,
    advanced: Arc<Notify>,
}

impl Reading {
    /// Waits for a change that the reader has not seen.
    pub async fn changed(&self) {
        self.reader.changed.notified().await;
    }

    /// Waits until so many changes have been added that a client should get a newer [position](Self::seen).
    pub async fn advanced(&self) {
        self.advanced.notified().await;
    }

    /// Moves the position `seen` forward over the changes of other keys.
    pub fn seen(&self, mut seen: Seen) -> Seen {
        let recent = self.recent.read();
        let unseen = self.reader.unseen.load(Ordering::Relaxed);
        pass(&mut seen, unseen.checked_sub(1).map_or(recent.newest, Revision));
        seen
    }

    /// Returns the next change or gap after `seen`, without changes of reserved keys.
    pub fn after(&self, seen: &mut Seen) -> Option<Watched> {
        let recent = self.recent.read();
        if let Some(first) = self.reader.unseen.load(Ordering::Relaxed).checked_sub(1) {
            pass(seen, Revision(first));
            if seen.revision < recent.from && !mutant!("watch-without-gap") {
                let gap = Watched::Gap { from: seen.revision, to: recent.from };
                *seen = recent.from.into();
                return Some(gap);
            }
            let first = recent.changes.partition_point(|change| change.revision <= seen.revision);
            let next = recent.changes.range(first..);
            let is_next = |change: &&KeyChange| change.revision == seen.revision.next();
            let part = next.take_while(is_next).take(seen.part as usize).count();
            for change in recent.changes.range(first + part..) {
                if change.revision != seen.revision.next() {
                    *seen = Revision(change.revision.0 - 1).into();
                }
                seen.part += 1;
                if change.key.starts_with(&self.prefix) && !is_reserved(&change.key) {
                    return Some(Watched::Changed(change.clone()));
                }
            }
            self.reader.unseen.store(0, Ordering::Relaxed);
        }
        pass(seen, recent.newest);
        None
    }

    /// A revision that differs from the result of an earlier call if a key has changed in between. It is that of the last
    /// change, or of the last mark if that is newer.
    pub fn last(&self) -> Revision {
        let recent = self.recent.read();
        self.reader.unseen.store(0, Ordering::Relaxed);
        let mut newer = recent.changes.iter().rev().take_while(|it| it.revision > recent.mark);
        let last = newer.find(|change| change.key.starts_with(&self.prefix));
        last.map_or(recent.mark, |change| change.revision)
    }
}

impl Drop for Reading {
    fn drop(&mut self) {
        let readers = &mut self.recent.write().readers.0;
        let Some(same) = readers.get_mut(&self.prefix) else { return };
        same.retain(|reader| !Arc::ptr_eq(reader, &self.reader));
        if same.is_empty() {
            readers.remove(&self.prefix);
        }
    }
}

/// The reader has seen everything up to `revision`, if not more.
fn pass(seen: &mut Seen, revision: Revision) {
    if seen.revision < revision {
        *seen = revision.into();
    }
}

#[derive(Debug)]
struct Reader {
    /// Changes only while `Recent` is locked: the first revision that the reader has not seen; 0 if it
    /// has seen all changes of its keys.
    unseen: AtomicU64,
    changed: Notify,
}

/// All readers, by their prefixes.
#[derive(Debug, Default)]
struct Readers(BTreeMap<Bytes, Vec<Arc<Reader>>>);

impl Readers {
    /// The readers of `key`. Each of at most `key.len()` searches takes O(log readers); there are few, unless
    /// many prefixes begin like the key.
    fn of<'a>(&'a self, key: &'a [u8]) -> impl Iterator<Item = &'a Arc<Reader>> {
        let mut end = Bound::Included(key);
        std::iter::from_fn(move || {
            loop {
                let mut candidates = self.0.range::<[u8], _>((Bound::Unbounded, end));
                let (prefix, readers) = candidates.next_back()?;
                if key.starts_with(prefix) {
                    end = Bound::Excluded(&**prefix);
                    return Some(readers);
                }
                // All longer prefixes of the key would come after this one.
                let common = prefix.iter().zip(key).take_while(|(a, b)| a == b).count();
                end = Bound::Included(&key[..common]);
            }
        })
        .flatten()
    }
}

/// The bytes that `change` takes in a response.
#[must_use]
pub fn change_size(change: &KeyChange) -> usize {
    change.key.len() + change.value.as_ref().map_or(0, Bytes::len)
}

/// The memory that `change` takes in a buffer. A simulation can shrink the buffer to eight changes.
pub(super) fn weight(change: &KeyChange) -> usize {
    change_size(change) + limit("small-buffer", CHANGE_BYTES, BYTES_MAX / 9 + 1)
}

/// The memory of a change beyond its key and value.
pub(super) const CHANGE_BYTES: usize = 128;

/// The size of the changes that a node keeps for its readers.
const BYTES_MAX: usize = 16 << 20;

const MARK_EVERY: usize = BYTES_MAX / 8;

#[cfg(test)]
mod tests {
    use std::future::Future as _;
    use std::pin::pin;
    use std::task::{Context, Waker};

    use super::*;

    /// How many changes of the key `other` fit into 16 MiB.
    const CHANGES_MAX: usize = 126_144;

    /// A node with one change of each of `keys`, in this order.
    fn add(changes: &WatchBuffer, keys: &[&'static str]) {
        for key in keys {
            let revision = changes.0.read().newest.next();
            let key = Bytes::from_static(key.as_bytes());
            changes.add(vec![KeyChange { revision, key, value: None }]);
            changes.reached(revision);
        }
    }

    fn is_woken(reading: &Reading) -> bool {
        pin!(reading.changed()).poll(&mut Context::from_waker(Waker::noop())).is_ready()
    }

    #[test]
    fn a_change_wakes_exactly_the_readers_of_its_key() {
        let prefixes = ["", "a", "a/", "a/b", "a/b/c", "a/bc", "a0", "b", "\u{ff}"];
        for key in ["a/b", "a/b/c/d", "a/bb", "a", "a0/", "b", "c", ""] {
            let changes = WatchBuffer::default();
            let readings =
                prefixes.map(|prefix| changes.read(Bytes::from_static(prefix.as_bytes())));
            for reading in &readings {
                assert_eq!(reading.after(&mut Revision::ZERO.into()), None);
            }
            add(&changes, &[key]);
            for (prefix, reading) in prefixes.iter().zip(&readings) {
                assert_eq!(is_woken(reading), key.starts_with(prefix), "{prefix:?} of {key:?}");
            }
            drop(readings);
            assert!(changes.0.read().readers.0.is_empty());
        }
    }

    #[test]
    fn changes_of_other_keys_leave_no_gap() {
        let changes = WatchBuffer::default();
        let reading = changes.read(Bytes::from_static(b"mine"));
        let mut seen = Revision::ZERO.into();
        assert_eq!(reading.after(&mut seen), None);
        add(&changes, &vec!["other"; CHANGES_MAX + 1]);
        add(&changes, &["mine", "other"]);
        let revision = Revision(CHANGES_MAX as u64 + 2);
        assert_eq!(reading.seen(seen), Revision(revision.0 - 1).into());
        let change = KeyChange { revision, key: Bytes::from_static(b"mine"), value: None };
        assert!(is_woken(&reading));
        assert_eq!(reading.after(&mut seen), Some(Watched::Changed(change)));
        assert_eq!(reading.after(&mut seen), None);
        assert_eq!(seen, revision.next().into());
        // A snapshot may hide changes of any key.
        changes.reached(Revision(900_000));
        let gap = Watched::Gap { from: revision.next(), to: Revision(900_000) };
        assert!(is_woken(&reading));
        assert_eq!(reading.after(&mut seen), Some(gap));
    }

    #[test]
    fn a_change_is_noticed_even_after_the_buffer_has_forgotten_it() {
        for others_before in [0, 1, CHANGES_MAX, CHANGES_MAX + 9, 2 * CHANGES_MAX] {
            let changes = WatchBuffer::default();
            add(&changes, &vec!["other"; others_before]);
            let last = || changes.read(Bytes::from_static(b"mine")).last();
            let before = last();
            add(&changes, &["mine"]);
            add(&changes, &vec!["other"; CHANGES_MAX]);
            assert_ne!(last(), before, "after {others_before} other changes");
        }
    }

    #[test]
    fn a_reader_can_reconnect_until_16_mib_of_changes_have_followed_its_position() {
        let changes = WatchBuffer::default();
        let resume = || changes.read(Bytes::from_static(b"mine")).after(&mut Revision::ZERO.into());
        add(&changes, &vec!["other"; CHANGES_MAX]);
        assert_eq!(resume(), None);
        add(&changes, &["other"]);
        assert_eq!(resume(), Some(Watched::Gap { from: Revision::ZERO, to: Revision(1) }));
    }

    #[test]
    fn a_quiet_reader_is_told_to_pass_its_position_on_after_an_eighth_of_the_buffer() {
        let changes = WatchBuffer::default();
        let reading = changes.read(Bytes::from_static(b"mine"));
        for _ in 0..2 {
            let mut advanced = pin!(reading.advanced());
            let mut has_advanced =
                || advanced.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_ready();
            assert!(!has_advanced());
            add(&changes, &vec!["other"; CHANGES_MAX / 8]);
            assert!(!has_advanced());
            add(&changes, &["other"]);
            assert!(has_advanced());
        }
    }

    #[test]
    fn readers_can_be_woken_without_a_change() {
        let changes = WatchBuffer::default();
        let reading = changes.read(Bytes::from_static(b"lock"));
        for _ in 0..2 {
            changes.wake([Bytes::from_static(b"other")].into_iter());
            assert!(!is_woken(&reading));
            changes.wake([Bytes::from_static(b"a"), Bytes::from_static(b"lock")].into_iter());
            assert!(is_woken(&reading));
        }
    }

    #[test]
    fn a_command_without_a_change_of_a_key_leaves_no_gap() {
        let changes = WatchBuffer::default();
        let reading = changes.read(Bytes::new());
        let mut seen = Revision::ZERO.into();
        assert_eq!(reading.after(&mut seen), None);
        changes.add(Vec::new());
        changes.reached(Revision(1));
        assert!(!is_woken(&reading));
        assert_eq!(reading.seen(seen), Revision(1).into());
        add(&changes, &["k"]);
        let change =
            KeyChange { revision: Revision(2), key: Bytes::from_static(b"k"), value: None };
        // A position that no node gave skips nothing.
        for mut seen in [seen, Seen { revision: Revision(0), part: 9 }] {
            assert_eq!(reading.after(&mut seen), Some(Watched::Changed(change.clone())));
        }
        assert_eq!(reading.seen(seen), Revision(1).into());
    }

    #[test]
    fn a_reader_that_comes_from_a_newer_node_sees_no_change_twice() {
        let changes = WatchBuffer::default();
        add(&changes, &["k"]);
        let reading = changes.read(Bytes::new());
        // The reader has the first of two changes of revision 2.
        let mut seen = Seen { revision: Revision(1), part: 1 };
        assert_eq!(reading.after(&mut seen), None);
        let change = |key: &'static str| KeyChange {
            revision: Revision(2),
            key: Bytes::from_static(key.as_bytes()),
            value: None,
        };
        changes.add(vec![change("a"), change("b")]);
        assert_eq!(reading.after(&mut seen), Some(Watched::Changed(change("b"))));
    }
}
