//! [`Pools`]: the state that all handles of one link share.

use std::collections::BTreeMap;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::OwnedMutexGuard;

use super::lifecycle::Lifecycle;
use super::outage_checks::NextCheck;
use super::session_pool::SessionPool;

/// What all handles of one [`Link`](crate::running::Link) share: the sessions for retried writes, the queues of
/// concurrent updates, the outage checks of watches, and the progress of a shutdown.
#[derive(Debug, Default)]
pub struct Pools {
    lifecycle: Lifecycle,
    sessions: Arc<SessionPool>,
    queues: Mutex<BTreeMap<Bytes, Queue>>,
    next_check: NextCheck,
}

// No code of a caller runs under the mutexes, so a panic leaves the pools intact.
impl UnwindSafe for Pools {}
impl RefUnwindSafe for Pools {}

#[derive(Debug, Default)]
struct Queue {
    turn: Arc<tokio::sync::Mutex<()>>,
    callers: usize,
}

impl Pools {
    /// For a store in which a session gets slower with each write: none is used for more than `writes`.
    #[doc(hidden)]
    #[must_use]
    pub fn with_session_writes_max(writes: u64) -> Self {
        Self { sessions: Arc::new(SessionPool::new(writes)), ..Self::default() }
    }

    /// For quorate's own links: the progress of the shutdown.
    #[doc(hidden)]
    pub const fn lifecycle(&self) -> &Lifecycle {
        &self.lifecycle
    }

    pub(super) const fn sessions(&self) -> &Arc<SessionPool> {
        &self.sessions
    }

    pub(super) const fn next_check(&self) -> &NextCheck {
        &self.next_check
    }

    /// Waits until all earlier updates of `key` in this process have ended.
    pub(super) async fn queue(&self, key: &Bytes) -> Place<'_> {
        let turn = {
            let mut queues = self.queues.lock();
            let queue = queues.entry(key.clone()).or_default();
            queue.callers += 1;
            Arc::clone(&queue.turn)
        };
        let mut place = Place { pools: self, key: key.clone(), _turn: None };
        place._turn = Some(turn.lock_owned().await);
        place
    }
}

/// A caller in the queue of a key.
pub(super) struct Place<'a> {
    pools: &'a Pools,
    key: Bytes,
    _turn: Option<OwnedMutexGuard<()>>,
}

impl Place<'_> {
    pub(super) fn has_followers(&self) -> bool {
        self.pools.queues.lock().get(&self.key).is_some_and(|queue| queue.callers > 1)
    }
}

impl Drop for Place<'_> {
    fn drop(&mut self) {
        let mut queues = self.pools.queues.lock();
        let Some(queue) = queues.get_mut(&self.key) else { return };
        queue.callers -= 1;
        if queue.callers == 0 {
            queues.remove(&self.key);
        }
    }
}

/// The pools of a link that has none. They are created on first use, because `State::over` is `const`.
pub(super) struct SparePools(OnceLock<Arc<Pools>>);

impl SparePools {
    pub(super) const fn new() -> Self {
        Self(OnceLock::new())
    }

    pub(super) fn get(&self) -> &Arc<Pools> {
        self.0.get_or_init(Arc::default)
    }
}

/// Creates the pools if necessary, so that the clone shares them.
impl Clone for SparePools {
    fn clone(&self) -> Self {
        Self(Arc::clone(self.get()).into())
    }
}
