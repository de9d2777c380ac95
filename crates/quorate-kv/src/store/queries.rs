//! Answers read queries from a store: keys, ranges, and pages of locks.

use std::time::Duration;

use bytes::Bytes;
use quorate_core::ClusterTime;

use super::Store;
use crate::protocol::answer::{Found, LockInfo};
use crate::protocol::item::Item;
use crate::protocol::limits::Limits;
use crate::protocol::reply::Rejection;
use crate::protocol::request::Query;
use crate::protocol::ttl_query::{ttl_item, ttl_subject};

/// The maximum number of locks in one page.
const LOCKS_MAX: usize = 1_000;

/// The maximum size of the names and owners in one page, in bytes.
const LOCK_BYTES_MAX: usize = 1 << 20;

/// Checks the keys of `query` against the limits.
pub fn check_query(query: &Query, limits: &Limits) -> Result<(), Rejection> {
    match query {
        Query::Get { key } => limits.check_key(ttl_subject(key).unwrap_or(key)),
        Query::Ticket { name, .. } => limits.check_key(name),
        Query::Range { prefix, after, .. } | Query::Locks { prefix, after } => {
            let after = after.as_ref().map_or(Ok(()), |after| limits.check_key(after));
            limits.check_key(prefix).and(after)
        }
        Query::Revision => Ok(()),
    }
}

impl Store {
    /// The result of `query` at the time `now`.
    #[must_use]
    pub fn query(&self, query: &Query, now: ClusterTime) -> Found {
        match query {
            Query::Get { key } => match ttl_subject(key) {
                Some(key) => Found::Item(self.ttl(key, now)),
                None => Found::Item(self.get(key)),
            },
            Query::Range { prefix, after, limit } => {
                let page = self.range(prefix, after.as_deref(), *limit as usize);
                Found::Page { items: page.items, more: page.more }
            }
            Query::Revision => Found::Revision,
            Query::Ticket { name, ticket } => {
                Found::Ticket(self.lock_image().state_of(name, *ticket))
            }
            Query::Locks { prefix, after } => self.page_of_locks(prefix, after.as_ref(), now),
        }
    }

    fn ttl(&self, key: &[u8], now: ClusterTime) -> Option<Item> {
        let deadline = self.key_deadlines()?.of(key)?;
        let left = Duration::from_micros(deadline.0.saturating_sub(now.0));
        Some(ttl_item(&self.get(key)?, left))
    }

    fn page_of_locks(&self, prefix: &Bytes, after: Option<&Bytes>, now: ClusterTime) -> Found {
        let mut locks: Vec<LockInfo> = Vec::new();
        let mut bytes = 0;
        for (name, ticket, place) in
            self.locks_from(after.map_or(prefix, |after| after.max(prefix)))
        {
            if !name.starts_with(prefix) {
                break;
            }
            if Some(name) == after {
                continue;
            }
            if let Some(lock) = locks.last_mut().filter(|lock| lock.name == name) {
                lock.waiters += 1;
                continue;
            }
            bytes += name.len() + place.owner.len();
            if locks.len() == LOCKS_MAX || (bytes > LOCK_BYTES_MAX && !locks.is_empty()) {
                return Found::Locks { locks, more: true };
            }
            locks.push(LockInfo {
                name: name.clone(),
                owner: place.owner.clone(),
                ticket,
                // An overdue lock is held until the entry that expires it.
                expires_in_ms: place.until.0.saturating_sub(now.0).div_ceil(1_000).max(1),
                waiters: 0,
            });
        }
        Found::Locks { locks, more: false }
    }
}
