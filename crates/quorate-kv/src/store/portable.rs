//! The part of a state that means the same in another store: keys with their deadlines, and the records of jobs.
//!
//! Locks and sessions belong to running processes, and so do the keys of sessions, failover records and the plans of
//! spreads.

use std::fmt;
use std::time::Duration;

use bytes::Bytes;
use quorate_core::ClusterTime;
use quorate_core::internal::reserved_names::{JOB_INDEX, JOB_PREFIX, PREFIX, STORE_ID};

use super::Store;
use super::inline_key::Key;
use super::keys::{ItemMap, Keys};
use crate::protocol::item::{Item, Revision};
use crate::protocol::key_scan::KeyScan;
use crate::protocol::limits::Limits;

/// A key or a record on its way to another store.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PortableKey {
    /// Its name.
    pub key: Bytes,
    /// Its value and revisions.
    pub item: Item,
    /// Its deadline in milliseconds since 1970, which may have passed.
    pub expires_ms: Option<u64>,
}

/// The keys that begin with `prefix` and belong to no session, in order. `now_ms` is the wall clock, which is needed only
/// if the store's leader had none.
pub fn portable_keys(
    store: &Store,
    prefix: Bytes,
    now_ms: u64,
) -> impl Iterator<Item = PortableKey> {
    let keys = store.keys.within(&KeyScan::of(prefix));
    keys.filter(|(key, _)| store.session_of(key).is_none()).map(move |(key, item)| PortableKey {
        key: key.to_bytes(),
        item: item.clone(),
        expires_ms: store.key_deadlines().and_then(|all| all.wall_ms_of(key, now_ms)),
    })
}

/// The [portable](is_portable_record) records, with their values.
pub fn portable_records(store: &Store) -> impl Iterator<Item = (Bytes, Bytes)> {
    let reserved = store.keys.map().range(Key::from(PREFIX.as_bytes())..);
    let reserved = reserved.take_while(|(key, _)| key.starts_with(PREFIX.as_bytes()));
    let portable = reserved.filter(|(key, _)| is_portable_record(key));
    portable.map(|(key, item)| (key.to_bytes(), item.value.clone()))
}

/// Whether the reserved `key` moves. The store's ID does, so that a fence in any database accepts the new store's holders,
/// whose tokens are higher, and keeps refusing the old ones.
#[must_use]
pub fn is_portable_record(key: &[u8]) -> bool {
    key.starts_with(JOB_PREFIX.as_bytes())
        || key == JOB_INDEX.as_bytes()
        || key == STORE_ID.as_bytes()
}

/// Builds a store of portable keys and records.
pub struct PortableStore {
    store: Store,
    items: ItemMap,
    revision: Revision,
    now_ms: u64,
}

impl PortableStore {
    /// No key may be newer than `revision`. The time zero of the store is `now_ms` on the wall clock.
    #[must_use]
    pub fn new(revision: Revision, now_ms: u64) -> Self {
        let store = Store { format: 4, ..Store::new(Limits::default()) };
        Self { store, items: ItemMap::new(), revision, now_ms }
    }

    /// Adds a key.
    pub fn add(&mut self, PortableKey { key, item, expires_ms }: PortableKey) {
        if let Some(expires_ms) = expires_ms {
            let deadlines = self.store.deadlines.get_or_insert_default();
            deadlines.set_clock(ClusterTime::ZERO, Some(self.now_ms), 0);
            let left = Duration::from_millis(expires_ms.saturating_sub(self.now_ms));
            deadlines.insert(&key, ClusterTime::ZERO + left);
        }
        self.items.insert(Key::from(&*key), item.into());
    }

    /// Adds a record.
    pub fn add_record(&mut self, key: Bytes, value: Bytes) {
        let revision = self.revision;
        let item = Item { value, create_revision: revision, mod_revision: revision, version: 1 };
        self.add(PortableKey { key, item, expires_ms: None });
    }

    /// The store.
    #[must_use]
    pub fn finish(self) -> Store {
        Store { keys: Keys::restore(self.items, self.revision), ..self.store }
    }
}

impl fmt::Debug for PortableStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PortableStore").field("keys", &self.items.len()).finish_non_exhaustive()
    }
}
