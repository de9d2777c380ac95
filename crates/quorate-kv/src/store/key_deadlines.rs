//! [`KeyDeadlines`]: when the keys with a TTL expire.

use std::fmt;
use std::time::Duration;

use bytes::Bytes;
use imbl::{OrdMap, OrdSet};
use quorate_core::{ClusterTime, mutant};
use serde::{Deserialize, Serialize};

use super::inline_key::Key;
use super::keys::size;
use super::sorted;
use crate::digest::Digest;

/// The deadlines of all keys with a TTL. It is also their image for a snapshot, and cloning it is O(1).
///
/// The log's time stands still while all nodes are down, but a TTL must not. A leader therefore reports such downtime in
/// [`Op::ExpireKeys`](crate::Op::ExpireKeys), which brings all deadlines forward. Every time in these methods is a
/// time of the log.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct KeyDeadlines {
    #[serde(with = "sorted")]
    by_key: OrdMap<Key, Deadline>,
    /// The sum of all reported downtime, in microseconds.
    downtime: u64,
    /// The time of the last `ExpireKeys`, and what the leader's wall clock showed then.
    read_at: ClusterTime,
    wall_ms: Option<u64>,
    /// Invariant: the same keys by deadline. A restore computes it.
    #[serde(skip)]
    due: OrdSet<(Deadline, Key)>,
    /// Invariant: the sum of the digests of all deadlines.
    #[serde(skip)]
    sum: u64,
    /// Invariant: the sum of [`deadline_bytes`] over all keys.
    #[serde(skip)]
    bytes: u64,
}

/// The log's time plus the downtime, in microseconds.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct Deadline(u64);

impl KeyDeadlines {
    /// When `key` expires; `None` if it has no deadline. O(log keys).
    #[must_use]
    pub fn of(&self, key: &[u8]) -> Option<ClusterTime> {
        let deadline = match Key::short(key) {
            Some(short) => self.by_key.get(&short),
            None => self.by_key.get(key),
        };
        deadline.map(|deadline| self.log_time(*deadline))
    }

    /// Whether the deadline of `key` has come at `now`.
    #[must_use]
    pub fn is_overdue(&self, key: &[u8], now: ClusterTime) -> bool {
        let has_come = |deadline| deadline <= now;
        // Usually no key is overdue, which saves the search.
        self.earliest().is_some_and(has_come) && self.of(key).is_some_and(has_come)
    }

    /// The earliest deadline; `None` if no key has one.
    #[must_use]
    pub fn earliest(&self) -> Option<ClusterTime> {
        self.due.get_min().map(|(deadline, _)| self.log_time(*deadline))
    }

    /// The keys that are overdue at `now`, the earliest deadline first.
    pub fn overdue(&self, now: ClusterTime) -> impl Iterator<Item = Bytes> {
        let due = self.due.iter().take_while(move |(deadline, _)| self.log_time(*deadline) <= now);
        due.map(|(_, key)| key.to_bytes())
    }

    /// The time of the last `ExpireKeys`.
    #[must_use]
    pub const fn swept_at(&self) -> ClusterTime {
        self.read_at
    }

    /// The time that the log would have if it had kept pace with the wall clock since the last `ExpireKeys`. `None` if
    /// that entry had no reading of the wall clock, or a later one than `wall_ms`.
    #[must_use]
    pub fn time_by_wall_clock(&self, wall_ms: u64) -> Option<ClusterTime> {
        let elapsed_ms = wall_ms.checked_sub(self.wall_ms?)?;
        Some(self.read_at + Duration::from_millis(elapsed_ms))
    }

    /// The deadline of `key` on the wall clock of the last `ExpireKeys`, or as if that had shown `default_ms`.
    pub(super) fn wall_ms_of(&self, key: &[u8], default_ms: u64) -> Option<u64> {
        let read_at = self.wall_ms.unwrap_or(default_ms).saturating_mul(1_000);
        Some(read_at.saturating_add(self.of(key)?.0).saturating_sub(self.read_at.0) / 1_000)
    }

    const fn log_time(&self, deadline: Deadline) -> ClusterTime {
        ClusterTime(deadline.0.saturating_sub(self.downtime))
    }

    /// Records the clock readings of an `ExpireKeys` at `now`.
    pub(super) fn set_clock(&mut self, now: ClusterTime, wall_ms: Option<u64>, downtime_ms: u64) {
        self.read_at = now;
        self.wall_ms = wall_ms;
        if !mutant!("downtime-extends-ttl") {
            self.downtime = self.downtime.saturating_add(downtime_ms.saturating_mul(1_000));
        }
    }

    /// From now on, `key` expires `at` this time.
    pub(super) fn insert(&mut self, key: &[u8], at: ClusterTime) {
        let key = Key::from(key);
        let deadline = Deadline(at.0.saturating_add(self.downtime));
        if let Some(old) = self.by_key.insert(key.clone(), deadline) {
            self.forget(key.clone(), old);
        }
        self.count(&key, deadline);
        self.due.insert((deadline, key));
    }

    pub(super) fn remove(&mut self, key: &[u8]) {
        if let Some((key, deadline)) = self.by_key.remove_with_key(key) {
            self.forget(key, deadline);
        }
    }

    fn count(&mut self, key: &[u8], deadline: Deadline) {
        self.sum = self.sum.wrapping_add(deadline_digest(key, deadline));
        self.bytes += deadline_bytes(key);
    }

    fn forget(&mut self, key: Key, deadline: Deadline) {
        self.sum = self.sum.wrapping_sub(deadline_digest(&key, deadline));
        self.bytes -= deadline_bytes(&key);
        self.due.remove(&(deadline, key));
    }

    /// Computes what an image leaves out. O(keys).
    pub(super) fn restored(mut self) -> Self {
        let by_key = self.by_key.clone();
        self.sum = 0;
        self.bytes = 0;
        for (key, deadline) in &by_key {
            self.count(key, *deadline);
        }
        // An image that was never encoded still shares this set with its store.
        if self.due.is_empty() {
            self.due = by_key.iter().map(|(key, deadline)| (*deadline, key.clone())).collect();
        }
        self
    }

    pub(super) fn count_keys(&self) -> u64 {
        self.by_key.len() as u64
    }

    pub(super) const fn bytes(&self) -> u64 {
        self.bytes
    }

    pub(super) fn digest(&self, digest: Digest) -> Digest {
        let wall_ms = self.wall_ms.unwrap_or(u64::MAX);
        digest.word(self.sum).word(self.downtime).word(self.read_at.0).word(wall_ms)
    }
}

impl fmt::Debug for KeyDeadlines {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("KeyDeadlines").field(&self.by_key.len()).finish()
    }
}

/// What the deadline of `key` adds to the size of the state. Both indexes have a copy of the key.
pub(super) const fn deadline_bytes(key: &[u8]) -> u64 {
    size(key, key)
}

fn deadline_digest(key: &[u8], deadline: Deadline) -> u64 {
    Digest::new("deadline").bytes(key).word(deadline.0).finish()
}
