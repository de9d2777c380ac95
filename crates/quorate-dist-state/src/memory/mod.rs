//! [`MemoryStore`]: the shared state in the memory of one process, for tests.

mod link;
mod watch;

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use quorate_core::{Applied, BootClock, Clock as _, ClusterTime, Instant, LogId};
use quorate_kv::internal::{STATE_BYTES_DEFAULT, all_changes};
use quorate_kv::{Command, EXPIRE_MAX, Limits, LockOp, Op, Rejection, Reply, Store};
use quorate_lock::internal::follow_tokio_clock;

use self::link::MemoryLink;
use crate::link::change_numbers::HolderChanges;
use crate::link::watch_buffer::{Reading, WatchBuffer};
use crate::state::State;

/// The shared state in memory, for tests. It is the store that every node runs, with the same limits, but it needs no port,
/// file or thread, and **stores nothing permanently**. Clones share it.
///
/// If tokio's clock is paused, TTLs, locks, jobs and the primary run on that clock:
///
/// ```
/// use std::time::Duration;
///
/// use quorate_dist_state::{Error, MemoryStore};
///
/// #[tokio::main(flavor = "current_thread", start_paused = true)]
/// async fn main() -> Result<(), Error> {
///     let state = MemoryStore::new().connect();
///     let codes = state.collection::<u32>("code/").with_ttl(Duration::from_secs(3600));
///     codes.set("alice", &4711).await?;
///     tokio::time::sleep(Duration::from_secs(3600)).await;
///     assert_eq!(codes.get("alice").await?, None);
///     Ok(())
/// }
/// ```
#[derive(Clone)]
pub struct MemoryStore(Arc<Shared>);

struct Shared {
    log: Mutex<Log>,
    /// Also wakes the readers of a lock's name.
    changes: WatchBuffer,
    began: Instant,
}

/// The store, and the last entry that it has applied.
struct Log {
    store: Store,
    holders: HolderChanges,
    index: u64,
    time: ClusterTime,
}

impl MemoryStore {
    /// An empty store. Create it on the thread of the test.
    #[must_use]
    pub fn new() -> Self {
        tracing::warn!(
            "the shared state is only in memory: nothing is stored, and no other process sees it"
        );
        follow_tokio_clock();
        let mut store = Store::new(Limits::default());
        store.begin_format(4);
        let holders = HolderChanges::default();
        let mut log = Log { store, holders, index: 0, time: ClusterTime::ZERO };
        let changes = WatchBuffer::default();
        // The first expiry activates TTLs.
        log.expire_keys(Vec::new(), &changes);
        Self(Arc::new(Shared { log: Mutex::new(log), changes, began: BootClock.now() }))
    }

    /// A handle with a shutdown of its own, like that of a separate process. Its clones share that shutdown.
    ///
    /// # Panics
    ///
    /// Outside of a tokio runtime.
    #[must_use]
    pub fn connect(&self) -> State {
        MemoryLink::connect(self.clone())
    }

    /// The log at the present time. No task runs in the background, so this is where everything expires.
    fn log(&self) -> MutexGuard<'_, Log> {
        let mut log = self.0.log.lock();
        log.time = log.time.max(ClusterTime::ZERO + BootClock.now().since(self.0.began));
        log.expire(&self.0.changes);
        log
    }

    /// Applies a client's command, unless a leader would refuse it.
    fn write(&self, command: Command) -> Result<(Reply, LogId), Rejection> {
        let mut log = self.log();
        log.store.limits().check(&command.op)?;
        log.store.has_room_for(&command.op, STATE_BYTES_DEFAULT)?;
        match log.apply(command, &self.0.changes) {
            (Reply::Rejected(why), _) => Err(why),
            applied => Ok(applied),
        }
    }

    /// Returns when a key or lock of `reading` may have changed, or else after `wait`.
    async fn wait_for(&self, reading: &Reading, wait: Duration) {
        let wait = self.log().next_expiry_in().map_or(wait, |expiry| expiry.min(wait));
        // An error means that the time is up.
        let _ = tokio::time::timeout(wait, reading.changed()).await;
    }
}

impl Default for MemoryStore {
    fn default() -> Self {
        Self::new()
    }
}

impl fmt::Debug for MemoryStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MemoryStore").finish_non_exhaustive()
    }
}

impl Log {
    fn apply(&mut self, command: Command, changes: &WatchBuffer) -> (Reply, LogId) {
        self.index += 1;
        let id = LogId::new(1, self.index);
        let op = command.op.clone();
        let before = self.store.revision();
        let locks_before = self.store.lock_image();
        let session_keys = self.store.keys_of_ending(&op);
        let reply = self.store.apply(Applied { id, time: self.time }, command);
        if self.store.revision() != before {
            changes.add(all_changes(&self.store, &op, &reply, session_keys));
            changes.reached(self.store.revision());
        }
        let tickets = self.store.changed_tickets();
        self.holders.add(id.index, &locks_before, &self.store.lock_image(), tickets.iter());
        changes.wake(tickets.iter().map(|(name, _)| name.clone()));
        (reply, id)
    }

    /// Applies the commands with which a leader ends overdue keys, sessions and locks.
    fn expire(&mut self, changes: &WatchBuffer) {
        let at = self.time;
        while self.key_deadline().is_some_and(|deadline| deadline <= at) {
            let overdue = self.store.key_deadlines().into_iter().flat_map(|all| all.overdue(at));
            let keys = overdue.take(EXPIRE_MAX).collect();
            self.expire_keys(keys, changes);
        }
        loop {
            let (sessions, _) = self.store.sessions_to_expire(at, |_, _| true);
            if sessions.is_empty() {
                break;
            }
            self.apply(Command { tag: None, op: Op::ExpireSessions { sessions, at } }, changes);
        }
        if self.store.lock_deadline().is_some_and(|deadline| deadline <= at) {
            self.apply(Command { tag: None, op: Op::Lock(LockOp::Expire) }, changes);
        }
    }

    fn expire_keys(&mut self, keys: Vec<bytes::Bytes>, changes: &WatchBuffer) {
        let op = Op::ExpireKeys { keys, wall_ms: None, downtime_ms: 0 };
        self.apply(Command { tag: None, op }, changes);
    }

    fn key_deadline(&self) -> Option<ClusterTime> {
        self.store.key_deadlines()?.earliest()
    }

    fn next_expiry_in(&self) -> Option<Duration> {
        let deadlines =
            [self.key_deadline(), self.store.session_deadline(), self.store.lock_deadline()];
        let next = deadlines.into_iter().flatten().min()?;
        // Never zero, because a paused clock advances only while all tasks sleep.
        Some(Duration::from_micros(next.0.saturating_sub(self.time.0).max(1)))
    }
}
