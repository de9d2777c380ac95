//! [`MemoryLink`]: one process's connection to a [`MemoryStore`].

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use quorate_core::{BootClock, Clock as _, ConsistencyLevel, StoreFuture, Unanswered};
use quorate_kv::internal::{answer_query, check_query};
use quorate_kv::{
    Command, Failure, Found, LockError, NotDone, Op, Query, ReadLevel, Revision, Seen, TicketState,
    UnknownOutcome, WriteResponse,
};
use tokio::runtime::Handle;
use tokio::task::yield_now;

use super::{MemoryStore, MemoryWatch};
use crate::error::Error;
use crate::link::changes::Changes;
use crate::link::{Link, TakeLock, TakenLock};
use crate::locks::take_lock::{LockQueue, QueuePlace, TurnStatus, take_lock};
use crate::pools::Pools;
use crate::pools::new_pools;
use crate::runner::lifecycle::LifecycleHooks;
use crate::runner::shutdown_steps::ShutdownSteps;

/// The [`Link`] of a handle from [`MemoryStore::connect`]. Each read and write yields once, so that concurrent callers
/// interleave as they do over a network. Like a node, it refuses writes after its shutdown. A test can still read its results.
#[derive(Debug, Clone)]
pub struct MemoryLink {
    store: MemoryStore,
    seen: Arc<AtomicU64>,
    pools: Pools,
    runtime: Handle,
}

impl MemoryLink {
    pub(super) fn new(store: MemoryStore) -> Self {
        let runtime = Handle::current();
        let hooks = MemoryHooks { has_stopped: Arc::default(), runtime: runtime.clone() };
        let pools = new_pools(ShutdownSteps::default(), Arc::new(hooks), None);
        Self { store, seen: Arc::default(), pools, runtime }
    }

    fn saw(&self, revision: Revision) {
        self.seen.fetch_max(revision.0, Ordering::Relaxed);
    }
}

impl Link for MemoryLink {
    type WriteError = NotDone;
    type ReadError = NotDone;
    type Released = Result<bool, NotDone>;
    type Watch = MemoryWatch;

    async fn write(
        &self,
        command: Command,
        level: Option<ConsistencyLevel>,
        _: Duration,
    ) -> Result<WriteResponse, NotDone> {
        yield_now().await;
        if self.pools.lifecycle().has_stopped() {
            return Err(NotDone::Failed(Failure::Stopping));
        }
        if command.op.state_machine_op().is_some() || matches!(command.op, Op::ExpireKeys { .. }) {
            let why = "the shared state in memory does not accept this command".to_owned();
            return Err(NotDone::Failed(Failure::Unsupported(why)));
        }
        match self.store.write(command) {
            Ok((reply, log_id)) => {
                self.saw(reply.revision().unwrap_or_default());
                let reached = match level {
                    Some(ConsistencyLevel::Strong) => ConsistencyLevel::Strong,
                    _ => ConsistencyLevel::Quorum,
                };
                Ok(WriteResponse { reply, log_id, reached, acked: Vec::new() })
            }
            Err(why) if why.is_unknown() => Err(NotDone::Unknown(UnknownOutcome::Session(why))),
            Err(why) => Err(NotDone::Failed(Failure::Rejected(why))),
        }
    }

    async fn read(
        &self,
        query: Query,
        level: ReadLevel,
        _: Duration,
    ) -> Result<(Found, Revision), NotDone> {
        yield_now().await;
        let log = self.store.log();
        check_query(&query, log.store.limits())
            .map_err(|why| NotDone::Failed(Failure::Rejected(why)))?;
        let revision = log.store.revision();
        if matches!(level, ReadLevel::Session { seen } if seen > revision) {
            return Err(NotDone::Failed(Failure::Behind));
        }
        self.saw(revision);
        Ok((answer_query(&log.store, &query, log.time), revision))
    }

    async fn take_lock(&self, call: TakeLock) -> Result<TakenLock, LockError> {
        take_lock(self, call).await
    }

    fn watch(&self, prefix: Bytes, seen: Seen) -> MemoryWatch {
        MemoryWatch::new(self.store.clone(), prefix, seen)
    }

    fn changes(&self, prefix: Bytes, since: Seen) -> Changes {
        Changes::new(self.watch(prefix, since), since)
    }

    async fn changed(&self, prefix: &str, seen: u64, wait: Duration) -> Result<u64, Unanswered> {
        let end = BootClock.now() + wait;
        let reading = self.store.0.changes.read(Bytes::copy_from_slice(prefix.as_bytes()));
        loop {
            let mut hasher = DefaultHasher::new();
            for holder in self.store.log().store.lock_image().holders(prefix.as_bytes()) {
                holder.hash(&mut hasher);
            }
            reading.last().hash(&mut hasher);
            // 0 is the number of a caller that has seen nothing.
            let number = hasher.finish() | 1;
            let left = end.since(BootClock.now());
            if number != seen || left.is_zero() {
                return Ok(number);
            }
            self.store.wait_for(&reading, left).await;
        }
    }

    fn seen(&self) -> Revision {
        Revision(self.seen.load(Ordering::Relaxed))
    }

    fn released(result: Result<bool, NotDone>) -> Self::Released {
        result
    }

    fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.runtime.spawn(task);
    }

    fn resends_writes(&self) -> bool {
        false
    }

    fn read_error(error: NotDone) -> Error {
        error.into()
    }

    fn pools(&self) -> Option<&Pools> {
        Some(&self.pools)
    }
}

impl LockQueue for MemoryLink {
    async fn turn(&self, place: &QueuePlace, wait: Duration) -> Result<TurnStatus, LockError> {
        let end = BootClock.now() + wait;
        let name = Bytes::from(place.name.clone());
        let reading = self.store.0.changes.read(name.clone());
        loop {
            let state = self.store.log().store.lock_image().state_of(&name, place.ticket);
            let left = end.since(BootClock.now());
            match state {
                TicketState::Holds => return Ok(TurnStatus::Holds { since: None }),
                TicketState::Gone => return Ok(TurnStatus::NotYet),
                _ if left.is_zero() => return Ok(TurnStatus::NotYet),
                _ => self.store.wait_for(&reading, left).await,
            }
        }
    }

    fn lock_error(error: NotDone) -> LockError {
        match error {
            NotDone::Failed(failure) => LockError::Failed(failure),
            NotDone::Unknown(_) => LockError::Unknown { waited: Duration::ZERO },
        }
    }
}

struct MemoryHooks {
    has_stopped: Arc<AtomicBool>,
    runtime: Handle,
}

impl LifecycleHooks for MemoryHooks {
    fn stop<'a>(&'a self, steps: &'a ShutdownSteps) -> StoreFuture<'a, ()> {
        steps.begin_stop();
        let steps = steps.clone();
        let has_stopped = Arc::clone(&self.has_stopped);
        let stopping = self.runtime.spawn(async move {
            steps.close().await;
            has_stopped.store(true, Ordering::SeqCst);
        });
        Box::pin(async { stopping.await.map_err(|_| Unanswered::Stopped) })
    }

    fn has_stopped(&self) -> bool {
        self.has_stopped.load(Ordering::SeqCst)
    }
}
