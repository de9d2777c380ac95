//! The order in which waiting callers get a lock.
//!
//! The callers of one process queue in memory, and only the first of them polls the database. It asks for the next turn
//! there, which keeps all other processes from taking the lock. The database notifies the caller that has the turn when
//! the lock is free, and the others when the turn is.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use sha2::{Digest as _, Sha256};
use tokio::sync::Notify;
use tokio::sync::futures::Notified;
use tokio::time::{Instant, sleep};

use crate::connection::Listener;
use crate::locks::{SOON, TICK, TurnRequest};
use crate::sql_values::escape;

/// The queues of this process, by the [`digest`] of their lock's name.
pub(super) struct LockQueues {
    all: Arc<Queues>,
    listener: Listener,
}

type Queues = Mutex<BTreeMap<String, Weak<LockQueue>>>;

pub(super) struct LockQueue {
    /// Held by the first caller. tokio's mutex is fair.
    pub(super) front: tokio::sync::Mutex<()>,
    /// Tells it that this process has released the lock.
    pub(super) released: Notify,
    lock_is_free: Notify,
    turn_is_free: Notify,
    digest: String,
    all: Arc<Queues>,
}

/// The notifications about a lock since one moment.
pub(super) struct News<'a> {
    lock_is_free: Notified<'a>,
    turn_is_free: Notified<'a>,
}

impl LockQueues {
    pub(super) fn new(listener: Listener) -> Self {
        Self { all: Arc::default(), listener }
    }

    pub(super) fn of(&self, name: &str) -> Arc<LockQueue> {
        let digest = digest(name);
        let mut queues = self.all.lock();
        if let Some(queue) = queues.get(&digest).and_then(Weak::upgrade) {
            return queue;
        }
        let queue = Arc::new(LockQueue {
            front: tokio::sync::Mutex::default(),
            released: Notify::new(),
            lock_is_free: Notify::new(),
            turn_is_free: Notify::new(),
            digest: digest.clone(),
            all: Arc::clone(&self.all),
        });
        queues.insert(digest, Arc::downgrade(&queue));
        queue
    }

    /// Asks for notifications, once some caller has to wait.
    pub(super) fn listen(&self) {
        let all = Arc::clone(&self.all);
        self.listener.subscribe(CHANNEL, move |payload| notify(&all, payload));
    }

    pub(super) fn is_listening(&self) -> bool {
        self.listener.is_active(CHANNEL)
    }
}

const CHANNEL: &str = "quorate_locks";

/// Every role can read the payloads, so they have this instead of a name.
fn digest(name: &str) -> String {
    let mut hex = String::new();
    for byte in Sha256::digest(escape(name)) {
        write!(hex, "{byte:02x}").expect("a string has room");
    }
    hex
}

/// `payload` is from `quorate_notify_waiters`. The last use of a queue locks `all`, so it must come after that of `all`.
fn notify(all: &Queues, payload: &str) {
    let Some((what, digest)) = payload.split_once(' ') else {
        // Listening has begun, so each caller should ask for a turn.
        let queues: Vec<_> = all.lock().values().filter_map(Weak::upgrade).collect();
        for queue in queues {
            queue.turn_is_free.notify_waiters();
        }
        return;
    };
    let Some(queue) = all.lock().get(digest).and_then(Weak::upgrade) else { return };
    let is_free = if what == "lock" { &queue.lock_is_free } else { &queue.turn_is_free };
    is_free.notify_waiters();
}

impl LockQueue {
    pub(super) fn news_from_now(&self) -> News<'_> {
        News {
            lock_is_free: self.lock_is_free.notified(),
            turn_is_free: self.turn_is_free.notified(),
        }
    }
}

impl Drop for LockQueue {
    fn drop(&mut self) {
        let mut queues = self.all.lock();
        // Another caller may have begun a new queue already.
        if queues.get(&self.digest).is_some_and(|queue| queue.strong_count() == 0) {
            queues.remove(&self.digest);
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
    /// How often a free turn has woken it.
    wake_ups: u32,
}

impl Polling {
    pub(super) fn new() -> Self {
        Self { began: Instant::now(), next_since: None, latency: Duration::ZERO, wake_ups: 0 }
    }

    /// What to ask for with the next attempt, by a caller that waits for the time `left`.
    ///
    /// Without notifications, a lock is idle while it moves to another process, so turns for short waits would slow a busy
    /// lock down.
    pub(super) fn turn(&self, left: Duration, is_listening: bool) -> TurnRequest {
        let waited = self.began.elapsed();
        if waited < TICK && !is_listening {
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

    /// Returns when `news` call for another attempt. A free turn wakes all processes, so those that keep missing it hold
    /// back more and more.
    pub(super) async fn woken(&mut self, news: News<'_>) {
        if self.next_since.is_some() {
            return news.lock_is_free.await;
        }
        news.turn_is_free.await;
        self.wake_ups = self.wake_ups.saturating_add(1);
        if let Some(misses) = self.wake_ups.checked_sub(HOLD_BACK_FROM) {
            sleep(TICK.min(Duration::from_millis(2_u64.saturating_pow(misses)))).await;
        }
    }
}

/// Each of a few busy processes misses the turn less often than this.
const HOLD_BACK_FROM: u32 = 4;
