//! The order in which waiting callers get a lock.
//!
//! The callers of one process queue in memory, and only the first of them polls the database. Once it has polled for a
//! while, it asks for the next turn there, which keeps all other processes from taking the lock.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::locks::{SOON, TICK, TurnRequest};

/// The queues of this process, by the name of their lock.
#[derive(Default)]
pub(super) struct LockQueues(Arc<Queues>);

type Queues = Mutex<BTreeMap<String, Weak<LockQueue>>>;

pub(super) struct LockQueue {
    /// Held by the first caller. tokio's mutex is fair.
    pub(super) front: tokio::sync::Mutex<()>,
    /// Tells it that this process has released the lock.
    pub(super) released: Notify,
    name: String,
    all: Arc<Queues>,
}

impl LockQueues {
    pub(super) fn of(&self, name: &str) -> Arc<LockQueue> {
        let mut queues = self.0.lock();
        if let Some(queue) = queues.get(name).and_then(Weak::upgrade) {
            return queue;
        }
        let queue = Arc::new(LockQueue {
            front: tokio::sync::Mutex::default(),
            released: Notify::new(),
            name: name.to_owned(),
            all: Arc::clone(&self.0),
        });
        queues.insert(name.to_owned(), Arc::downgrade(&queue));
        queue
    }
}

impl Drop for LockQueue {
    fn drop(&mut self) {
        let mut queues = self.all.lock();
        // Another caller may have begun a new queue already.
        if queues.get(&self.name).is_some_and(|queue| queue.strong_count() == 0) {
            queues.remove(&self.name);
        }
    }
}

/// The pace of the first caller in a queue.
pub(super) struct Polling {
    began: Instant,
    /// Since when the next turn has been its own.
    next_since: Option<Instant>,
    /// How long the last attempt took.
    latency: Duration,
}

impl Polling {
    pub(super) fn new() -> Self {
        Self { began: Instant::now(), next_since: None, latency: Duration::ZERO }
    }

    /// What to ask for with the next attempt, by a caller that waits for the time `left`.
    ///
    /// A lock is idle while it moves to another process, so turns for short waits would slow a busy lock down.
    pub(super) fn turn(&self, left: Duration) -> TurnRequest {
        let waited = self.began.elapsed();
        if waited < TICK {
            return TurnRequest::default();
        }
        TurnRequest { waited, lasts: left.min(TICK * 4 + self.latency * 2) }
    }

    /// Notes an attempt that was refused, and returns the pause before the next one. The lock waits for the caller that
    /// has the turn, so that one polls quickly at first.
    pub(super) fn refused(&mut self, latency: Duration, has_turn: bool) -> Duration {
        self.latency = latency;
        if !has_turn {
            self.next_since = None;
            return TICK;
        }
        let next_since = self.next_since.get_or_insert_with(Instant::now);
        (next_since.elapsed() / 4).clamp(SOON, TICK)
    }
}
