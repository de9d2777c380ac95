//! Limits the number of API connections. At the limit, the one that has been idle longest makes room for a new one, so
//! that pools of keep-alive connections cannot lock out a liveness probe. If none is idle, a busy one closes after its
//! response.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use quorate::Config;
use quorate::internal::connection_bytes_max;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout};

use super::platform::open_files_max;

/// A connection that has been idle for less than this is probably about to send a request.
const IDLE_MIN: Duration = Duration::from_millis(250);

/// How often a new connection looks for an idle one while it waits.
const LOOK_EVERY: Duration = Duration::from_millis(50);

const WARN_EVERY: Duration = Duration::from_secs(60);

type OpenConnections = Mutex<BTreeMap<u64, Arc<Activity>>>;

/// The number of connections that the API accepts: as many as fit into their share of the memory, and at most half of the
/// files that this process may open. The rest is for the journal and the peers, because a node stops when its journal
/// cannot open the next segment.
pub(super) fn connections_max(config: &Config) -> usize {
    let has_tls = config.api.tls_cert.is_some();
    let each = if has_tls { 2 * CONNECTION_BYTES } else { CONNECTION_BYTES };
    let by_memory = connection_bytes_max(config) / each;
    let by_files = open_files_max().map_or(u64::MAX, |files| files / 2);
    CONNECTIONS_MAX.min(by_memory).min(by_files) as usize
}

/// The memory of a connection without TLS: hyper's buffers, its task and a small body.
const CONNECTION_BYTES: u64 = 32 << 10;

/// The maximum number of connections, even if the system allows more open files.
const CONNECTIONS_MAX: u64 = 16_384;

/// The open connections of a server.
pub(super) struct Connections {
    limit: usize,
    room: Arc<Semaphore>,
    open: Arc<OpenConnections>,
    /// Whether a new connection waits for a busy one to close.
    needs_room: Arc<AtomicBool>,
    next_id: u64,
    warned_at: Option<Instant>,
}

impl Connections {
    pub(super) fn new(limit: usize) -> Self {
        let room = Arc::new(Semaphore::new(limit));
        Self {
            limit,
            room,
            open: Arc::default(),
            needs_room: Arc::default(),
            next_id: 0,
            warned_at: None,
        }
    }

    /// Makes room for another connection. Waits while all others are in use.
    pub(super) async fn admit(&mut self) -> Slot {
        let permit = self.make_room().await;
        let activity = Arc::new(Activity::new(Arc::clone(&self.needs_room)));
        self.next_id += 1;
        self.open.lock().insert(self.next_id, Arc::clone(&activity));
        Slot { id: self.next_id, activity, open: Arc::clone(&self.open), _permit: permit }
    }

    async fn make_room(&mut self) -> OwnedSemaphorePermit {
        if let Ok(permit) = Arc::clone(&self.room).try_acquire_owned() {
            return permit;
        }
        self.warn();
        loop {
            self.needs_room.store(!self.close_longest_idle(), Ordering::Relaxed);
            // The semaphore is never closed.
            if let Ok(Ok(permit)) =
                timeout(LOOK_EVERY, Arc::clone(&self.room).acquire_owned()).await
            {
                self.needs_room.store(false, Ordering::Relaxed);
                return permit;
            }
        }
    }

    /// Returns whether there was one.
    fn close_longest_idle(&self) -> bool {
        let open = self.open.lock();
        let idle = open.values().filter_map(|activity| Some((activity.idle_since()?, activity)));
        if let Some((since, activity)) = idle.min_by_key(|(since, _)| *since)
            && since.elapsed() >= IDLE_MIN
        {
            activity.close_if_idle();
            return true;
        }
        false
    }

    fn warn(&mut self) {
        if self.warned_at.is_none_or(|at| at.elapsed() >= WARN_EVERY) {
            self.warned_at = Some(Instant::now());
            tracing::warn!(
                limit = self.limit,
                "the API has reached its limit of connections, so it closes some for new ones: use smaller connection \
                 pools, or raise the node's memory or its open-file limit"
            );
        }
    }
}

/// A connection's slot under the limit. Dropping it makes room for another connection.
pub(super) struct Slot {
    id: u64,
    activity: Arc<Activity>,
    open: Arc<OpenConnections>,
    _permit: OwnedSemaphorePermit,
}

impl Slot {
    pub(super) const fn activity(&self) -> &Arc<Activity> {
        &self.activity
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        self.open.lock().remove(&self.id);
    }
}

/// What a connection is doing.
pub(super) struct Activity {
    phase: Mutex<Phase>,
    closing: Notify,
    needs_room: Arc<AtomicBool>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    /// No complete request head has arrived since this moment.
    Idle(Instant),
    /// Idle, and chosen to make room.
    Closing,
    Responding,
    /// The response is complete, but part of it may still be in a buffer.
    Flushing,
}

impl Activity {
    fn new(needs_room: Arc<AtomicBool>) -> Self {
        Self { phase: Mutex::new(Phase::Idle(Instant::now())), closing: Notify::new(), needs_room }
    }

    /// Whether the response that is ready must be this connection's last one, to make room for a new connection.
    pub(super) fn gives_way(&self) -> bool {
        // Reading first keeps the cache line shared.
        self.needs_room.load(Ordering::Relaxed) && self.needs_room.swap(false, Ordering::Relaxed)
    }

    /// Whether no response is in progress.
    pub(super) fn is_idle(&self) -> bool {
        self.idle_since().is_some()
    }

    /// A request has arrived. That saves a connection which was about to be closed.
    pub(super) fn requested(&self) {
        *self.phase.lock() = Phase::Responding;
    }

    pub(super) fn responded(&self) {
        *self.phase.lock() = Phase::Flushing;
    }

    pub(super) fn flushed(&self) {
        let mut phase = self.phase.lock();
        if *phase == Phase::Flushing {
            *phase = Phase::Idle(Instant::now());
        }
    }

    /// Returns when the connection must be closed. Poll it in the task that serves the connection, so that no request
    /// can begin before the connection is dropped.
    pub(super) async fn must_close(&self) {
        while *self.phase.lock() != Phase::Closing {
            self.closing.notified().await;
        }
    }

    fn idle_since(&self) -> Option<Instant> {
        match *self.phase.lock() {
            Phase::Idle(since) => Some(since),
            Phase::Closing | Phase::Responding | Phase::Flushing => None,
        }
    }

    fn close_if_idle(&self) {
        let mut phase = self.phase.lock();
        if matches!(*phase, Phase::Idle(_)) {
            *phase = Phase::Closing;
            self.closing.notify_one();
        }
    }
}
