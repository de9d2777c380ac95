//! Decides when a lock has expired: once its row has stayed unchanged for its TTL, on this process's own clock.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;
use quorate_core::{BootClock, Clock as _, Instant};

use super::FORGET_AFTER;

/// The last heartbeat that this process has seen of each lock.
#[derive(Debug, Default)]
pub(super) struct Heartbeats(Mutex<Observed>);

#[derive(Debug, Default)]
struct Observed {
    locks: BTreeMap<String, Seen>,
    prune_at: Instant,
}

/// A heartbeat of a lock's holder.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Beat {
    pub(super) token: i64,
    pub(super) beat: i64,
    pub(super) ttl: Duration,
}

impl Beat {
    pub(super) const fn new(token: i64, beat: i64, ttl_ms: i64) -> Self {
        Self { token, beat, ttl: Duration::from_millis(ttl_ms.unsigned_abs()) }
    }
}

#[derive(Debug)]
struct Seen {
    beat: Beat,
    first: Instant,
    last: Instant,
}

impl Heartbeats {
    /// Notes a heartbeat that was just read. Returns how much of its TTL is left.
    pub(super) fn observe(&self, name: &str, beat: Beat) -> Duration {
        let now = BootClock.now();
        let Observed { locks, prune_at } = &mut *self.0.lock();
        if now >= *prune_at {
            locks.retain(|_, seen| now.since(seen.last) < seen.beat.ttl + FORGET_AFTER);
            *prune_at = now + FORGET_AFTER;
        }
        let first = locks.get(name).filter(|seen| seen.beat == beat).map_or(now, |seen| seen.first);
        locks.insert(name.to_owned(), Seen { beat, first, last: now });
        (first + beat.ttl).since(now)
    }

    /// The heartbeat of `name`, if it was first seen at least a TTL ago.
    pub(super) fn expired(&self, name: &str) -> Option<Beat> {
        let observed = self.0.lock();
        observed
            .locks
            .get(name)
            .filter(|seen| BootClock.now().since(seen.first) >= seen.beat.ttl)
            .map(|seen| seen.beat)
    }
}
