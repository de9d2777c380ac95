//! [`FaultyStore`]: the lock service in memory, as one unlucky process sees it.

use std::future::pending;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use quorate_core::{Asked, FencingToken, LockService, Unanswered};
use quorate_lock::MemoryLocks;
use tokio::time::sleep;

#[derive(Clone)]
pub(crate) struct FaultyStore {
    pub(crate) locks: MemoryLocks,
    /// After this many writes, each further one hangs.
    pub(crate) writes_left: Arc<AtomicU32>,
    /// This many of the next writes are refused.
    pub(crate) refusals: Arc<AtomicU32>,
    /// How long each write takes.
    pub(crate) write_time: Duration,
    /// Whether a release gets no response.
    pub(crate) hangs_on_release: bool,
    /// If set, a wait for a change never reports one, and ends after a second with this result.
    pub(crate) result_of_waits: Option<Result<u64, Unanswered>>,
    /// Reads of longer keys are refused.
    pub(crate) key_max: usize,
}

impl FaultyStore {
    /// A store without a fault so far.
    pub(crate) fn new(locks: MemoryLocks) -> Self {
        let writes_left = Arc::new(u32::MAX.into());
        Self {
            locks,
            writes_left,
            refusals: Arc::default(),
            write_time: Duration::ZERO,
            hangs_on_release: false,
            result_of_waits: None,
            key_max: usize::MAX,
        }
    }
}

impl LockService for FaultyStore {
    fn try_lock<'a>(
        &'a self,
        name: &'a str,
        owner: &'a str,
        ttl: Duration,
    ) -> Asked<'a, Option<FencingToken>> {
        self.locks.try_lock(name, owner, ttl)
    }

    fn extend<'a>(&'a self, name: &'a str, ticket: FencingToken) -> Asked<'a, bool> {
        self.locks.extend(name, ticket)
    }

    fn release<'a>(&'a self, name: &'a str, ticket: FencingToken) -> Asked<'a, ()> {
        if self.hangs_on_release {
            return Box::pin(pending());
        }
        self.locks.release(name, ticket)
    }

    fn holder<'a>(&'a self, name: &'a str) -> Asked<'a, Option<(String, FencingToken)>> {
        self.locks.holder(name)
    }

    fn get<'a>(&'a self, key: &'a str) -> Asked<'a, Option<(Vec<u8>, u64)>> {
        if key.len() > self.key_max {
            return Box::pin(async { Err(Unanswered::Refused("the key is too long".to_owned())) });
        }
        self.locks.get(key)
    }

    fn compare_and_swap<'a>(&'a self, key: &'a str, at: u64, value: Vec<u8>) -> Asked<'a, bool> {
        if let Some(refusals) = self.refusals.load(Ordering::Relaxed).checked_sub(1) {
            self.refusals.store(refusals, Ordering::Relaxed);
            return Box::pin(async { Err(Unanswered::Refused("forbidden".to_owned())) });
        }
        let left = self.writes_left.load(Ordering::Relaxed);
        if left == 0 {
            return Box::pin(pending());
        }
        self.writes_left.store(left - 1, Ordering::Relaxed);
        Box::pin(async move {
            if !self.write_time.is_zero() {
                sleep(self.write_time).await;
            }
            self.locks.compare_and_swap(key, at, value).await
        })
    }

    fn changed<'a>(&'a self, prefix: &'a str, seen: u64, wait: Duration) -> Asked<'a, u64> {
        let Some(result) = &self.result_of_waits else {
            return self.locks.changed(prefix, seen, wait);
        };
        Box::pin(async {
            sleep(Duration::from_secs(1)).await;
            result.clone()
        })
    }
}
