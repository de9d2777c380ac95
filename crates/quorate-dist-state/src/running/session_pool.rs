//! [`SessionPool`]: a bounded number of sessions, each of which is lent to one write at a time.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use quorate_core::internal::limit;
use quorate_core::{BootClock, Clock as _, Instant, mutant};
use tokio::sync::{Semaphore, SemaphorePermit};

use crate::protocol::command::{SessionId, Tag};

#[derive(Debug)]
pub(super) struct SessionPool {
    /// The most recently used session is last, so that surplus sessions age out.
    idle: Mutex<Vec<PooledSession>>,
    /// Each loan takes one permit. A session is opened only for a loan that found none idle, so this bounds them too.
    permits: Semaphore,
    /// A session is left to expire after this many writes.
    writes_max: u64,
}

#[derive(Debug, Clone, Copy)]
struct PooledSession {
    id: SessionId,
    /// The last sequence number that was used.
    seq: u64,
    /// When the last acknowledged request was sent. Only such a request is known to have renewed the session.
    renewed: Instant,
}

impl Default for SessionPool {
    fn default() -> Self {
        Self::new(u64::MAX)
    }
}

impl SessionPool {
    pub(super) fn new(writes_max: u64) -> Self {
        let sessions = limit("small-sessions", SESSIONS_MAX, 4);
        let sessions = if mutant!("pool-unbounded") { Semaphore::MAX_PERMITS } else { sessions };
        Self { idle: Mutex::default(), permits: Semaphore::new(sessions), writes_max }
    }

    /// Returns `None` if all sessions are lent.
    pub(super) fn try_borrow(self: &Arc<Self>, now: Instant) -> Option<Loan> {
        let permit = self.permits.try_acquire().ok()?;
        Some(self.lend(permit, now))
    }

    /// Waits for a session. Callers are served in order.
    pub(super) async fn borrow(self: &Arc<Self>) -> Loan {
        let permit = self.permits.acquire().await.expect("the semaphore is never closed");
        self.lend(permit, BootClock.now())
    }

    fn lend(self: &Arc<Self>, permit: SemaphorePermit<'_>, now: Instant) -> Loan {
        // The loan gives the permit back.
        permit.forget();
        Loan { pool: Arc::clone(self), session: self.take_idle(now) }
    }

    fn take_idle(&self, now: Instant) -> Option<PooledSession> {
        let mut idle = self.idle.lock();
        while let Some(session) = idle.pop() {
            if now.since(session.renewed) < IDLE_MAX {
                return Some(session);
            }
        }
        None
    }
}

/// The right to use one session. Dropping it returns the session to the pool, even if the write is cancelled.
pub(super) struct Loan {
    pool: Arc<SessionPool>,
    session: Option<PooledSession>,
}

impl Loan {
    pub(super) const fn is_open(&self) -> bool {
        self.session.is_some()
    }

    /// The tag for the next write; `None` if the borrower must first open a session.
    pub(super) fn next_tag(&mut self) -> Option<Tag> {
        let session = self.session.as_mut()?;
        session.seq += 1;
        // Acknowledging all earlier numbers also stops an abandoned write that is still on its way.
        Some(Tag { session: session.id, seq: session.seq, acked: session.seq - 1 })
    }

    pub(super) const fn opened(&mut self, id: SessionId, sent: Instant) {
        self.session = Some(PooledSession { id, seq: 0, renewed: sent });
    }

    pub(super) const fn renewed(&mut self, sent: Instant) {
        if let Some(session) = &mut self.session {
            session.renewed = sent;
        }
    }

    /// A write from the time `sent` has found its session expired. The others that were not used since then have
    /// probably expired too.
    pub(super) fn expired(&mut self, sent: Instant) {
        self.session = None;
        self.pool.idle.lock().retain(|session| session.renewed > sent);
    }
}

impl Drop for Loan {
    fn drop(&mut self) {
        if let Some(session) = self.session
            && session.seq < self.pool.writes_max
        {
            self.pool.idle.lock().push(session);
        }
        self.pool.permits.add_permits(1);
    }
}

/// How long the cluster keeps a pooled session after its last use.
pub(super) const SESSION_TTL: Duration = Duration::from_secs(60);

/// A session that was idle for longer is discarded, so that none expires during a write.
const IDLE_MAX: Duration = Duration::from_secs(30);

/// About 1 % of a cluster's sessions. Further writes wait for one of these.
const SESSIONS_MAX: usize = 1_024;
