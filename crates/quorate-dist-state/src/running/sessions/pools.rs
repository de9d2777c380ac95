//! [`Pools`]: the pool of idle sessions and the per-key queues of updates, which all handles of one link share.

use std::collections::BTreeMap;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use quorate_core::Instant;
use tokio::sync::OwnedMutexGuard;

use crate::protocol::command::SessionId;

/// The idle sessions for retried writes, and the queues of concurrent updates. A [`Link`](crate::running::Link) keeps one.
#[derive(Debug, Default)]
pub struct Pools {
    /// The most recently used session is last, so that surplus sessions age out.
    sessions: Mutex<Vec<PooledSession>>,
    queues: Mutex<BTreeMap<Bytes, Queue>>,
}

// No code of a caller runs under the mutexes, so a panic leaves the pools intact.
impl UnwindSafe for Pools {}
impl RefUnwindSafe for Pools {}

#[derive(Debug, Clone, Copy)]
pub(super) struct PooledSession {
    pub(super) id: SessionId,
    /// The last sequence number that was used.
    pub(super) seq: u64,
    /// When the last acknowledged request was sent. Only such a request is known to have renewed the session.
    pub(super) renewed: Instant,
}

#[derive(Debug, Default)]
struct Queue {
    turn: Arc<tokio::sync::Mutex<()>>,
    callers: usize,
}

impl Pools {
    pub(super) fn take_session(&self, now: Instant) -> Option<PooledSession> {
        let mut sessions = self.sessions.lock();
        while let Some(session) = sessions.pop() {
            if now.since(session.renewed) < IDLE_MAX {
                return Some(session);
            }
        }
        None
    }

    pub(super) fn return_session(&self, session: PooledSession) {
        let mut sessions = self.sessions.lock();
        if sessions.len() < SESSIONS_MAX {
            sessions.push(session);
        }
    }

    /// If one session has ended, the others probably have, too.
    pub(super) fn forget_sessions(&self) {
        self.sessions.lock().clear();
    }

    /// Waits until all earlier updates of `key` in this process have ended.
    pub(in crate::running) async fn queue(&self, key: &Bytes) -> Place<'_> {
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
pub(in crate::running) struct Place<'a> {
    pools: &'a Pools,
    key: Bytes,
    _turn: Option<OwnedMutexGuard<()>>,
}

impl Place<'_> {
    pub(in crate::running) fn has_followers(&self) -> bool {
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

/// How long the cluster keeps a pooled session after its last use.
pub(super) const SESSION_TTL: Duration = Duration::from_secs(60);

/// A session that was idle for longer is discarded, so that none expires during a write.
const IDLE_MAX: Duration = Duration::from_secs(30);

/// Further idle sessions are left to expire.
const SESSIONS_MAX: usize = 4_096;
