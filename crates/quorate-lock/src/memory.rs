//! A lock service in the memory of one process.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use quorate_core::{
    BootClock, Clock as _, Fenced, FencingToken, Instant, LockService, StoreFuture,
};
use tokio::sync::watch;

use crate::paused_time::follow_tokio_clock;

/// Locks for the tasks of one process. Clones share them.
///
/// Use it in tests, and in programs that can also run as a single instance. In a test with tokio's paused clock,
/// its locks, and the jobs and the primary on it, run on that clock.
#[derive(Debug, Clone)]
pub struct MemoryLocks {
    tables: Arc<Mutex<Tables>>,
    changes: watch::Sender<u64>,
}

#[derive(Debug, Default)]
struct Tables {
    locks: BTreeMap<String, Held>,
    records: BTreeMap<String, (Vec<u8>, u64)>,
    last: FencingToken,
    last_version: u64,
}

#[derive(Debug)]
struct Held {
    owner: String,
    ticket: FencingToken,
    ttl: Duration,
    until: Instant,
}

impl Default for MemoryLocks {
    fn default() -> Self {
        Self::new()
    }
}

impl MemoryLocks {
    /// A service without locks.
    #[must_use]
    pub fn new() -> Self {
        follow_tokio_clock();
        Self { tables: Arc::default(), changes: watch::Sender::new(1) }
    }

    fn change(&self) {
        self.changes.send_modify(|number| *number += 1);
    }
}

impl Tables {
    /// The holder of a lock that has not expired.
    fn held(&mut self, name: &str, now: Instant) -> Option<&mut Held> {
        self.locks.get_mut(name).filter(|held| held.until > now)
    }
}

impl LockService for MemoryLocks {
    fn try_lock<'a>(
        &'a self,
        name: &'a str,
        owner: &'a str,
        ttl: Duration,
    ) -> StoreFuture<'a, Option<FencingToken>> {
        Box::pin(async move {
            let now = BootClock.now();
            let mut tables = self.tables.lock();
            if let Some(held) = tables.held(name, now) {
                return Ok((held.owner == owner).then_some(held.ticket));
            }
            tables.last.0 += 1;
            let ticket = tables.last;
            let held = Held { owner: owner.to_owned(), ticket, ttl, until: now + ttl };
            tables.locks.insert(name.to_owned(), held);
            drop(tables);
            self.change();
            Ok(Some(ticket))
        })
    }

    fn extend<'a>(&'a self, name: &'a str, ticket: FencingToken) -> StoreFuture<'a, bool> {
        Box::pin(async move {
            let now = BootClock.now();
            let mut tables = self.tables.lock();
            match tables.held(name, now) {
                Some(held) if held.ticket == ticket => {
                    held.until = now + held.ttl;
                    Ok(true)
                }
                _ => Ok(false),
            }
        })
    }

    fn release<'a>(&'a self, name: &'a str, ticket: FencingToken) -> StoreFuture<'a, ()> {
        Box::pin(async move {
            let mut tables = self.tables.lock();
            if tables.locks.get(name).is_some_and(|held| held.ticket == ticket) {
                tables.locks.remove(name);
                drop(tables);
                self.change();
            }
            Ok(())
        })
    }

    fn holder<'a>(&'a self, name: &'a str) -> StoreFuture<'a, Option<(String, FencingToken)>> {
        Box::pin(async move {
            let mut tables = self.tables.lock();
            let held = tables.held(name, BootClock.now());
            Ok(held.map(|held| (held.owner.clone(), held.ticket)))
        })
    }

    fn get<'a>(&'a self, key: &'a str) -> StoreFuture<'a, Option<(Vec<u8>, u64)>> {
        Box::pin(async move { Ok(self.tables.lock().records.get(key).cloned()) })
    }

    fn compare_and_swap<'a>(
        &'a self,
        key: &'a str,
        version: u64,
        value: Vec<u8>,
    ) -> StoreFuture<'a, bool> {
        Box::pin(async move {
            let mut tables = self.tables.lock();
            let is_equal = tables.records.get(key).map_or(0, |(_, version)| *version) == version;
            if is_equal {
                tables.last_version += 1;
                let record = (value, tables.last_version);
                tables.records.insert(key.to_owned(), record);
                drop(tables);
                self.change();
            }
            Ok(is_equal)
        })
    }

    fn compare_and_delete<'a>(&'a self, key: &'a str, version: u64) -> StoreFuture<'a, bool> {
        Box::pin(async move {
            let mut tables = self.tables.lock();
            let is_equal = tables.records.get(key).is_some_and(|(_, found)| *found == version);
            if is_equal {
                tables.records.remove(key);
                drop(tables);
                self.change();
            }
            Ok(is_equal)
        })
    }

    /// A change under any prefix wakes the caller. A lock that expires is noticed after `wait`.
    fn changed<'a>(&'a self, _prefix: &'a str, seen: u64, wait: Duration) -> StoreFuture<'a, u64> {
        Box::pin(async move {
            let mut changes = self.changes.subscribe();
            let changed = changes.wait_for(|number| *number != seen);
            // An error means that the wait has timed out.
            let _ = tokio::time::timeout(wait, changed).await;
            Ok(*self.changes.borrow())
        })
    }
}

impl Fenced for MemoryLocks {
    /// No fencing is needed within one process, because a holder's future is dropped before it could write under a lost
    /// lock.
    fn under_lock(&self, _name: &str, _ticket: FencingToken) -> Self {
        self.clone()
    }
}
