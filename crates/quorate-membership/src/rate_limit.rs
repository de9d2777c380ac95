//! Rate limits per key, with bounded memory.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_core::Instant;

/// Allows an action once per period for each key.
///
/// While all keys are in use, new keys are refused. The total rate is therefore limited even if a
/// hostile peer invents keys.
#[derive(Debug)]
pub(crate) struct Throttle<K> {
    period: Duration,
    keys_max: usize,
    last: BTreeMap<K, Instant>,
}

impl<K: Ord> Throttle<K> {
    pub(crate) const fn new(period: Duration, keys_max: usize) -> Self {
        Self { period, keys_max, last: BTreeMap::new() }
    }

    /// For the warnings to an operator about one kind of problem.
    pub(crate) const fn for_warnings() -> Self {
        Self::new(WARN_EVERY, WARNED_MAX)
    }

    /// Whether the action is allowed for `key` now. O(log keys), occasionally O(keys).
    pub(crate) fn allows(&mut self, now: Instant, key: K) -> bool {
        let period = self.period;
        let fresh = |at: Instant| now.since(at) < period;
        if self.last.get(&key).is_some_and(|at| fresh(*at)) {
            return false;
        }
        if self.last.len() >= self.keys_max {
            self.last.retain(|_, at| fresh(*at));
        }
        if self.last.len() >= self.keys_max {
            return false;
        }
        self.last.insert(key, now);
        true
    }
}

/// Allows each author a number of actions per period.
#[derive(Debug)]
pub(crate) struct Quota {
    period: Duration,
    by_author: BTreeMap<u32, Usage>,
}

/// The actions of one author in its current period.
#[derive(Debug)]
struct Usage {
    since: Instant,
    count: u32,
}

impl Quota {
    pub(crate) const fn new(period: Duration) -> Self {
        Self { period, by_author: BTreeMap::new() }
    }

    /// Whether `author` may act again, with at most `most` actions per period.
    pub(crate) fn allows(&mut self, now: Instant, author: u32, most: u32) -> bool {
        if self.by_author.len() >= AUTHORS_MAX && !self.by_author.contains_key(&author) {
            let period = self.period;
            self.by_author.retain(|_, usage| now.since(usage.since) < period);
            if self.by_author.len() >= AUTHORS_MAX {
                return false;
            }
        }
        let usage = self.by_author.entry(author).or_insert(Usage { since: now, count: 0 });
        if now.since(usage.since) >= self.period {
            *usage = Usage { since: now, count: 0 };
        }
        usage.count += 1;
        usage.count <= most
    }
}

const AUTHORS_MAX: usize = 1_024;

/// How often the same warning about the same peer is repeated.
const WARN_EVERY: Duration = Duration::from_secs(60);

/// The number of peers with a throttled warning at a time.
const WARNED_MAX: usize = 64;
