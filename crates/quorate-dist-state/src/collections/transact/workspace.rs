//! [`Workspace`]: the cached reads and buffered writes of one attempt.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use quorate_kv::internal::{set_op, swap_op};
use quorate_kv::{Condition, ErrorKind, Expected, Item, Op, Revision, TXN_BYTES_MAX, TXN_MAX};

use crate::collections::contention::turns::Access;
use crate::error::Error;

#[derive(Default)]
pub(super) struct Workspace {
    /// The reads that are known to be consistent with each other.
    reads: BTreeMap<Bytes, Option<Item>>,
    /// `None` deletes the key.
    writes: BTreeMap<Bytes, Option<Put>>,
    /// Every key that the closure has named, even in a call that was interrupted.
    uses: BTreeMap<Bytes, KeyUse>,
}

/// The new value of a key.
struct Put {
    value: Bytes,
    ttl: Option<Duration>,
    /// The revision of the stored item that this updates, which keeps its lifetime despite `ttl`. `None` replaces any item.
    updates: Option<Revision>,
}

impl Put {
    fn to_op(&self, key: Bytes) -> Op {
        let value = self.value.clone();
        match self.updates {
            Some(revision) => swap_op(key, Expected::Revision(revision), value, self.ttl),
            None => set_op(key, value, self.ttl),
        }
    }
}

/// When a key expires.
pub(super) enum Lifetime {
    /// After this TTL, or never.
    Known(Option<Duration>),
    /// At the deadline, if any, of the item that was read.
    Stored,
}

/// What a retry should know about a key.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct KeyUse {
    pub(super) access: Access,
    /// `None` if the key wasn't read.
    pub(super) revision: Option<Revision>,
}

impl Workspace {
    /// Notes that the closure is about to use `key`.
    pub(super) fn note_use(&mut self, key: &Bytes, access: Access) -> Result<(), Error> {
        let used = self.uses.entry(key.clone()).or_default();
        used.access = used.access.max(access);
        check_count(self.uses.len())
    }

    /// Notes what a read has found, before it is known to be consistent.
    pub(super) fn note_found(&mut self, key: &Bytes, item: Option<&Item>) {
        self.uses.entry(key.clone()).or_default().revision = Some(revision_of(item));
    }

    pub(super) const fn uses(&self) -> &BTreeMap<Bytes, KeyUse> {
        &self.uses
    }

    /// Whether `key` was read or written.
    pub(super) fn knows(&self, key: &Bytes) -> bool {
        self.writes.contains_key(key) || self.reads.contains_key(key)
    }

    /// The value of a known key, after the writes so far.
    pub(super) fn value(&self, key: &Bytes) -> Option<&Bytes> {
        match self.writes.get(key) {
            Some(written) => written.as_ref().map(|put| &put.value),
            None => self.reads[key].as_ref().map(|item| &item.value),
        }
    }

    /// The lifetime of a known key, after the writes so far.
    pub(super) fn lifetime(&self, key: &Bytes) -> Lifetime {
        match self.writes.get(key) {
            Some(Some(Put { updates: None, ttl, .. })) => Lifetime::Known(*ttl),
            _ if self.value(key).is_none() => Lifetime::Known(None),
            _ => Lifetime::Stored,
        }
    }

    /// The last change of a key that was read.
    pub(super) fn read_revision(&self, key: &Bytes) -> Revision {
        revision_of(self.reads[key].as_ref())
    }

    /// The item of a key that was read; `None` if it doesn't exist.
    pub(super) fn read_item(&self, key: &Bytes) -> Option<&Item> {
        self.reads[key].as_ref()
    }

    pub(super) fn add_read(&mut self, key: Bytes, item: Option<Item>) {
        let earlier = self.reads.insert(key, item);
        debug_assert!(earlier.is_none(), "the closure may have relied on the earlier read");
    }

    pub(super) fn set(&mut self, key: &Bytes, value: Bytes, ttl: Option<Duration>) {
        self.writes.insert(key.clone(), Some(Put { value, ttl, updates: None }));
    }

    /// Changes the value of a known key. It gets `ttl` only if it doesn't exist after the writes so far.
    pub(super) fn update(&mut self, key: &Bytes, value: Bytes, ttl: Option<Duration>) {
        let put = match self.writes.get(key) {
            Some(Some(earlier)) => Put { value, ..*earlier },
            Some(None) => Put { value, ttl, updates: None },
            None => {
                let updates = self.reads[key].as_ref().map(|item| item.mod_revision);
                Put { value, ttl, updates }
            }
        };
        self.writes.insert(key.clone(), Some(put));
    }

    pub(super) fn delete(&mut self, key: &Bytes) {
        self.writes.insert(key.clone(), None);
    }

    pub(super) fn has_writes(&self) -> bool {
        !self.writes.is_empty()
    }

    pub(super) fn written_keys(&self) -> impl Iterator<Item = &Bytes> {
        self.writes.keys()
    }

    pub(super) fn turns_for_commit(&self) -> BTreeMap<Bytes, Access> {
        self.written_keys().map(|key| (key.clone(), self.uses[key].access)).collect()
    }

    /// The conditions under which all reads are still true.
    pub(super) fn conditions(&self) -> Vec<Condition> {
        self.reads.iter().map(|(key, item)| unchanged(key, item.as_ref())).collect()
    }

    pub(super) fn changes(&self) -> Vec<Op> {
        let change = |(key, put): (&Bytes, &Option<Put>)| match put {
            Some(put) => put.to_op(key.clone()),
            None => Op::Delete { key: key.clone() },
        };
        self.writes.iter().map(change).collect()
    }

    /// The store would refuse such a commit too, but couldn't say what to do about it.
    pub(super) fn check_size(&self) -> Result<(), Error> {
        check_count(self.reads.len() + self.writes.len())?;
        let keys = self.reads.keys().chain(self.writes.keys());
        let values = self.writes.values().flatten().map(|put| &put.value);
        let bytes: usize = keys.chain(values).map(Bytes::len).sum();
        if bytes as u64 <= TXN_BYTES_MAX {
            return Ok(());
        }
        let why = format!(
            "the transaction has {bytes} bytes of keys and new values, but the limit is {TXN_BYTES_MAX}: split it, or store smaller values"
        );
        Err(Error::new(ErrorKind::Rejected, why))
    }
}

/// The condition that `key` still has `item`.
pub(super) fn unchanged(key: &Bytes, item: Option<&Item>) -> Condition {
    Condition::Key { key: key.clone(), expected: Expected::Revision(revision_of(item)) }
}

pub(super) fn revision_of(item: Option<&Item>) -> Revision {
    item.map_or(Revision::ZERO, |item| item.mod_revision)
}

fn check_count(reads_and_writes: usize) -> Result<(), Error> {
    if reads_and_writes <= TXN_MAX {
        return Ok(());
    }
    let why = format!(
        "the transaction has more than {TXN_MAX} reads and writes, where `update`, `create` and `delete` count as both: split it, or keep related data in one value"
    );
    Err(Error::new(ErrorKind::Rejected, why))
}
