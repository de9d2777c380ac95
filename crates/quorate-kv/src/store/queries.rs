//! Answers read queries from a store: keys, pages, counts and locks.

use std::time::Duration;

use bytes::Bytes;
use quorate_core::{ClusterTime, mutant};

use super::Store;
use crate::protocol::answer::{Found, LockInfo, QueuedLock, WAITERS_NAMED_MAX};
use crate::protocol::item::{Item, Listed, Page};
use crate::protocol::key_scan::KeyScan;
use crate::protocol::limits::{GET_MANY_MAX, Limits};
use crate::protocol::reply::Rejection;
use crate::protocol::request::Query;
use crate::protocol::ttl_query::{ttl_item, ttl_subject};
use crate::reserved_keys::is_reserved;

/// The maximum number of locks in one page.
const LOCKS_MAX: usize = 1_000;

/// The maximum size of the names and owners in one page, in bytes.
const LOCK_BYTES_MAX: usize = 1 << 20;

/// Checks the keys of `query` against the limits.
pub fn check_query(query: &Query, limits: &Limits) -> Result<(), Rejection> {
    match query {
        Query::Get { key } => limits.check_key(ttl_subject(key).unwrap_or(key)),
        Query::GetMany { keys } => limits.check_many_keys(keys),
        Query::Ticket { name: key, .. } | Query::Count { prefix: key } => limits.check_key(key),
        Query::Range { prefix, after, .. }
        | Query::Scan(KeyScan { prefix, after, .. })
        | Query::Locks { prefix, after }
        | Query::Queues { prefix, after } => {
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
            Query::Locks { prefix, after } => {
                let locks = self.held_locks(prefix, after.as_ref(), 0, now).map(|lock| lock.held);
                let (locks, more) = page_of_locks(locks, size_of_lock);
                Found::Locks { locks, more }
            }
            Query::Queues { prefix, after } => {
                let size = |lock: &QueuedLock| {
                    size_of_lock(&lock.held) + lock.waiting.iter().map(Bytes::len).sum::<usize>()
                };
                let locks = self.held_locks(prefix, after.as_ref(), WAITERS_NAMED_MAX, now);
                let (locks, more) = page_of_locks(locks, size);
                Found::Queues { locks, more }
            }
            Query::Scan(scan) => self.with_ttls(self.page(scan), now),
            Query::GetMany { keys } => self.with_ttls(self.get_many(keys), now),
            Query::Count { prefix } => self.keys.count(prefix),
        }
    }

    fn ttl(&self, key: &[u8], now: ClusterTime) -> Option<Item> {
        let left = self.time_left(key, now)?;
        Some(ttl_item(&self.get(key)?, left))
    }

    /// A key that is still visible has at least 1 ms left, so the result is always a valid TTL.
    fn time_left(&self, key: &[u8], now: ClusterTime) -> Option<Duration> {
        let deadline = self.key_deadlines()?.of(key)?;
        Some(Duration::from_millis((deadline.0.saturating_sub(now.0) / 1_000).max(1)))
    }

    /// The keys of `scan`, within the store's page limits. O(log keys + page + reserved keys).
    #[must_use]
    pub fn page(&self, scan: &KeyScan) -> Page {
        let items = self.keys.within(scan).map(|(key, item)| {
            let value = if scan.keys_only { Bytes::new() } else { item.value.clone() };
            (key.to_bytes(), Item { value, ..*item })
        });
        let limit = self.limits.page_items_max.min(scan.limit.into());
        if scan.reverse { self.first_of(items.rev(), limit) } else { self.first_of(items, limit) }
    }

    fn get_many(&self, keys: &[Bytes]) -> Page {
        let keys = keys.iter().filter(|key| !is_reserved(key));
        let items = keys.filter_map(|key| Some((key.clone(), self.get(key)?)));
        self.first_of(items, GET_MANY_MAX as u64)
    }

    /// Up to `limit` of `items`, as far as they fit into a page. The first one always does.
    fn first_of(&self, items: impl Iterator<Item = (Bytes, Item)>, limit: u64) -> Page {
        let mut page = Page::default();
        let mut bytes = 0;
        for (key, item) in items {
            bytes += (key.len() + item.value.len()) as u64;
            let is_full = page.items.len() as u64 >= limit || bytes > self.limits.page_bytes_max;
            if is_full && !page.items.is_empty() {
                page.more = !mutant!("page-claims-all");
                break;
            }
            page.items.push((key, item));
        }
        page
    }

    fn with_ttls(&self, Page { items, more }: Page, now: ClusterTime) -> Found {
        let listed = |(key, item): (Bytes, Item)| Listed {
            ttl: self.time_left(&key, now),
            has_session: self.session_of(&key).is_some(),
            key,
            item,
        };
        Found::Listed { items: items.into_iter().map(listed).collect(), more }
    }

    /// The held locks whose names begin with `prefix`, in order, and after the lock `after` if it is given. Each names
    /// up to `named_max` of its waiters.
    pub fn held_locks<'a>(
        &'a self,
        prefix: &'a Bytes,
        after: Option<&'a Bytes>,
        named_max: usize,
        now: ClusterTime,
    ) -> impl Iterator<Item = QueuedLock> + 'a {
        let mut tickets = self
            .locks_from(after.map_or(prefix, |after| after.max(prefix)))
            .take_while(move |(name, ..)| name.starts_with(prefix))
            .skip_while(move |(name, ..)| Some(*name) == after)
            .peekable();
        std::iter::from_fn(move || {
            let (name, ticket, place) = tickets.next()?;
            let mut lock = QueuedLock::from(LockInfo {
                name: name.clone(),
                owner: place.owner.clone(),
                ticket,
                // An overdue lock is held until the entry that expires it.
                expires_in_ms: place.until.0.saturating_sub(now.0).div_ceil(1_000).max(1),
                waiters: 0,
            });
            while let Some((.., waiter)) = tickets.next_if(|(next, ..)| *next == name) {
                lock.held.waiters += 1;
                if lock.waiting.len() < named_max {
                    lock.waiting.push(waiter.owner.clone());
                }
            }
            Some(lock)
        })
    }
}

/// As many of `locks` as fit into a page, and whether more follow. The first one always fits.
fn page_of_locks<T>(locks: impl Iterator<Item = T>, size: impl Fn(&T) -> usize) -> (Vec<T>, bool) {
    let mut page = Vec::new();
    let mut bytes = 0;
    for lock in locks {
        bytes += size(&lock);
        if page.len() == LOCKS_MAX || (bytes > LOCK_BYTES_MAX && !page.is_empty()) {
            return (page, true);
        }
        page.push(lock);
    }
    (page, false)
}

const fn size_of_lock(lock: &LockInfo) -> usize {
    lock.name.len() + lock.owner.len()
}
