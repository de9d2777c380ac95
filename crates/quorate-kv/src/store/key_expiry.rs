//! How commands start TTLs, and delete the keys whose deadline has passed.
//!
//! Expiry is a committed delete, never a filter on reads. A key therefore can't reappear, and each revision has one
//! content.

use std::time::Duration;

use bytes::Bytes;
use quorate_core::{ClusterTime, mutant};

use super::Store;
use super::key_deadlines::KeyDeadlines;
use crate::protocol::item::Revision;
use crate::protocol::reply::Reply;

impl Store {
    /// The deadlines of keys; `None` until the first [`Op::ExpireKeys`](crate::Op::ExpireKeys).
    ///
    /// [`get`](Self::get) and [`range`](Self::range) return an overdue key until a command deletes it. To serve a
    /// linearizable read of one, commit an `ExpireKeys` first.
    #[must_use]
    pub const fn key_deadlines(&self) -> Option<&KeyDeadlines> {
        self.deadlines.as_ref()
    }

    /// The overdue keys that the last command deleted. These deletes precede its other changes, in the same revision.
    #[must_use]
    pub fn expired_keys(&self) -> &[Bytes] {
        &self.expired
    }

    pub(super) fn expire_keys(
        &mut self,
        time: ClusterTime,
        keys: &[Bytes],
        wall_ms: Option<u64>,
        downtime_ms: u64,
    ) -> Reply {
        self.deadlines.get_or_insert_default().set_clock(time, wall_ms, downtime_ms);
        let now = self.revision().next();
        for key in keys {
            self.delete_if_overdue(time, now, key);
        }
        Reply::Expired { count: self.expired.len() as u64 }
    }

    pub(super) fn is_overdue(&self, time: ClusterTime, key: &[u8]) -> bool {
        self.deadlines.as_ref().is_some_and(|deadlines| deadlines.is_overdue(key, time))
    }

    pub(super) fn has_deadline(&self, key: &[u8]) -> bool {
        self.deadlines.as_ref().is_some_and(|deadlines| deadlines.of(key).is_some())
    }

    pub(super) fn delete_if_overdue(&mut self, time: ClusterTime, now: Revision, key: &Bytes) {
        if self.is_overdue(time, key) {
            self.remove_deadline(key);
            self.keys.delete(now, key);
            self.expired.push(key.clone());
        }
    }

    pub(super) fn start_ttl(&mut self, time: ClusterTime, key: &[u8], ttl_ms: u64) {
        let deadlines = self.deadlines.as_mut().expect("`run` refuses a TTL before the activation");
        deadlines.insert(key, time + Duration::from_millis(ttl_ms));
    }

    pub(super) fn start_ttl_unless_running(&mut self, time: ClusterTime, key: &[u8], ttl_ms: u64) {
        if !self.has_deadline(key) || mutant!("update-restarts-ttl") {
            self.start_ttl(time, key, ttl_ms);
        }
    }

    pub(super) fn remove_deadline(&mut self, key: &[u8]) {
        if let Some(deadlines) = &mut self.deadlines {
            deadlines.remove(key);
        }
    }
}
