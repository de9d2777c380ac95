//! The keys of the store with their items, and the revision.

use std::fmt;
use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use imbl::OrdMap;
use quorate_core::mutant;

use super::inline_key::Key;
use super::key_deadlines::KeyDeadlines;
use crate::digest::Digest;
use crate::protocol::answer::Found;
use crate::protocol::command::Expected;
use crate::protocol::item::{Item, Revision};
use crate::protocol::key_scan::KeyScan;
use crate::reserved_keys::is_reserved;

/// The items by key. The leaves of the map are often half empty, and a write copies a leaf that a snapshot shares.
/// Both cost less with a pointer than with the item itself.
pub(crate) type ItemMap = OrdMap<Key, Arc<Item>>;

/// All keys with their items, and the revision of the store.
#[derive(Clone, Default)]
pub(crate) struct Keys {
    map: ItemMap,
    revision: Revision,
    /// Invariant: the sum of the digests of all items. A change updates only the digest of its
    /// item.
    sum: u64,
    /// Invariant: the total size of all items.
    bytes: u64,
}

/// The keys of a store at one revision, without its locks and sessions. It shares their memory.
#[derive(Clone)]
pub struct KeysView {
    pub(super) keys: Keys,
    pub(super) deadlines: Option<KeyDeadlines>,
}

impl KeysView {
    /// As [`Store::get`](crate::Store::get).
    #[must_use]
    pub fn get(&self, key: &[u8]) -> Option<Item> {
        self.keys.get(key).cloned()
    }

    /// Whether `key` has a TTL.
    #[must_use]
    pub fn has_deadline(&self, key: &[u8]) -> bool {
        self.deadlines.as_ref().is_some_and(|deadlines| deadlines.of(key).is_some())
    }

    /// Whether more than `count` keys begin with `prefix`. O(count).
    #[must_use]
    pub fn has_more_than(&self, count: usize, prefix: &Bytes) -> bool {
        self.keys.within(&KeyScan::of(prefix.clone())).nth(count).is_some()
    }

    /// The result of a [`Query::Count`](crate::Query::Count).
    #[must_use]
    pub fn count(&self, prefix: &Bytes) -> Found {
        self.keys.count(prefix)
    }

    /// As [`Store::revision`](crate::Store::revision).
    #[must_use]
    pub const fn revision(&self) -> Revision {
        self.keys.revision()
    }
}

impl fmt::Debug for KeysView {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("KeysView").field("revision", &self.revision()).finish_non_exhaustive()
    }
}

impl Keys {
    /// Restores the keys in `map` with the last revision `revision`. O(keys).
    pub(crate) fn restore(map: ItemMap, revision: Revision) -> Self {
        let sum =
            map.iter().fold(0, |sum: u64, (key, item)| sum.wrapping_add(item_digest(key, item)));
        let bytes = map.iter().map(|(key, item)| size(key, &item.value)).sum();
        Self { map, revision, sum, bytes }
    }

    pub(crate) const fn map(&self) -> &ItemMap {
        &self.map
    }

    /// Removes all items. The revision and the digest still describe the state that had them.
    pub(crate) fn take_map(&mut self) -> ItemMap {
        self.bytes = 0;
        std::mem::take(&mut self.map)
    }

    pub(crate) fn get(&self, key: &[u8]) -> Option<&Item> {
        let found = match Key::short(key) {
            Some(short) => self.map.get(&short),
            None => self.map.get(key),
        };
        found.map(Arc::as_ref)
    }

    pub(crate) const fn revision(&self) -> Revision {
        self.revision
    }

    /// Raises the revision to `revision`, if it is lower.
    pub(crate) fn advance_revision_to(&mut self, revision: Revision) {
        self.revision = self.revision.max(revision);
    }

    pub(crate) const fn sum(&self) -> u64 {
        self.sum
    }

    pub(crate) const fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Sets `key` to `value` in revision `now`, which is the current or the next one. Returns `now` and
    /// the new version of the key.
    pub(crate) fn put(&mut self, now: Revision, key: Bytes, value: Bytes) -> (Revision, u64) {
        self.revision = now;
        self.bytes += size(&key, &value);
        // A value that was ever shared keeps a reference count of 32 bytes, which a small one doesn't repay.
        let value =
            if value.len() <= COPIED_BYTES_MAX { Bytes::copy_from_slice(&value) } else { value };
        let found = match Key::short(&key) {
            Some(short) => self.map.get_mut(&short),
            None => self.map.get_mut(&*key),
        };
        if let Some(item) = found.map(Arc::make_mut) {
            self.bytes -= size(&key, &item.value);
            self.sum = self.sum.wrapping_sub(item_digest(&key, item));
            item.value = value;
            item.mod_revision = now;
            if !mutant!("version-stands-still") {
                item.version += 1;
            }
            self.sum = self.sum.wrapping_add(item_digest(&key, item));
            return (now, item.version);
        }
        let item = Item { value, create_revision: now, mod_revision: now, version: 1 };
        self.sum = self.sum.wrapping_add(item_digest(&key, &item));
        self.map.insert(Key::from(&*key), Arc::new(item));
        (now, 1)
    }

    /// Deletes `key` in revision `now`, which is the current or the next one. Returns whether it
    /// existed.
    pub(crate) fn delete(&mut self, now: Revision, key: &[u8]) -> bool {
        let Some(item) = self.map.remove(key) else { return false };
        self.revision = now;
        self.sum = self.sum.wrapping_sub(item_digest(key, &item));
        self.bytes -= size(key, &item.value);
        true
    }

    /// Inverts a byte of the first value, and leaves the digest as it is.
    pub(crate) fn flip_a_byte(&mut self) {
        let Some((key, mut item)) = self.map.get_min().cloned() else { return };
        let mut value = item.value.to_vec();
        if let Some(byte) = value.last_mut() {
            *byte = !*byte;
        }
        Arc::make_mut(&mut item).value = value.into();
        self.map.insert(key, item);
    }

    /// Whether `key` meets the condition.
    pub(crate) fn matches(&self, key: &[u8], expected: &Expected) -> bool {
        let current = self.get(key);
        match expected {
            Expected::Absent => current.is_none(),
            Expected::Value(value) => current.is_some_and(|item| item.value == value),
            Expected::Revision(revision) if mutant!("swap-compares-version") => {
                current.map_or(0, |item| item.version) == revision.0
            }
            Expected::Revision(revision) => {
                current.map_or(Revision::ZERO, |item| item.mod_revision) == *revision
            }
        }
    }

    /// The keys within the bounds of `scan` in ascending order, without [reserved](is_reserved) ones.
    pub(crate) fn within(
        &self,
        scan: &KeyScan,
    ) -> impl DoubleEndedIterator<Item = (&Key, &Item)> + use<'_> {
        let (low, high) = scan.bounds();
        let high = high.map_or(Bound::Unbounded, |high| Bound::Excluded(Key::from(&*high)));
        let entries = self.map.range((Bound::Included(Key::from(&*low)), high));
        entries.filter(|(key, _)| !is_reserved(key)).map(|(key, item)| (key, &**item))
    }

    /// The result of a count. O(keys with `prefix`).
    pub(crate) fn count(&self, prefix: &Bytes) -> Found {
        let mut keys = 0;
        let mut bytes = 0;
        for (key, item) in self.within(&KeyScan::of(prefix.clone())) {
            keys += 1;
            bytes += (key.len() + item.value.len()) as u64;
        }
        Found::Count { keys, bytes }
    }
}

/// The store keeps its own copy of a value up to this size.
const COPIED_BYTES_MAX: usize = 1 << 10;

/// The largest size of an encoded item: key, value and numbers.
pub(crate) const fn size(key: &[u8], value: &[u8]) -> u64 {
    (key.len() + value.len()) as u64 + NUMBERS_BYTES
}

/// The largest encoded size of the numbers and lengths of an item, a response or a session.
pub(crate) const NUMBERS_BYTES: u64 = 48;

/// The part of an item in the digest of the store.
fn item_digest(key: &[u8], item: &Item) -> u64 {
    item.digest(Digest::new("item").bytes(key)).finish()
}
