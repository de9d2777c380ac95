//! [`MemoryLink`]: one process's connection to a [`MemoryStore`].

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use quorate_core::{BootClock, BoxFuture, Clock as _, ConsistencyLevel, StoreFuture, Unanswered};
use quorate_kv::internal::check_query;
use quorate_kv::{
    Command, Failure, Found, LockError, Op, Query, ReadLevel, Revision, Seen, TicketState,
    WriteResponse,
};
use tokio::runtime::Handle;
use tokio::task::yield_now;

use super::MemoryStore;
use super::watch::MemoryWatch;
use crate::backend::Backend;
use crate::error::Error;
use crate::lifecycle::LifecycleHooks;
use crate::lifecycle::shutdown_steps::ShutdownSteps;
use crate::link::change_numbers::change_number;
use crate::link::changes::Changes;
use crate::link::{Link, check_read_wait, check_write_wait};
use crate::locks::queue::{LockQueue, QueuePlace, TurnStatus};
use crate::process::{LinkProfile, Process};
use crate::state::State;

/// Each read and write yields once, so that concurrent callers interleave as they do over a network. Like a node, the link
/// refuses writes after its shutdown. A test can still read its results.
#[derive(Debug)]
pub(super) struct MemoryLink {
    store: MemoryStore,
    has_stopped: Arc<AtomicBool>,
}

impl MemoryLink {
    pub(super) fn connect(store: MemoryStore) -> State {
        let has_stopped = Arc::<AtomicBool>::default();
        let hooks =
            MemoryHooks { has_stopped: Arc::clone(&has_stopped), runtime: Handle::current() };
        let profile =
            LinkProfile { sends_once: true, ends_lock_waits: true, ..LinkProfile::default() };
        let process = Process::new(ShutdownSteps::default(), Arc::new(hooks), profile);
        let link = Arc::new(Self { store, has_stopped });
        Backend::new(link.clone(), Some(link), process).into_state()
    }
}

impl Link for MemoryLink {
    fn write(
        &self,
        command: Command,
        level: Option<ConsistencyLevel>,
        wait: Duration,
    ) -> BoxFuture<'_, Result<WriteResponse, Error>> {
        Box::pin(async move {
            check_write_wait(wait)?;
            yield_now().await;
            if self.has_stopped.load(Ordering::SeqCst) {
                return Err(Failure::Stopping.into());
            }
            if command.op.state_machine_op().is_some()
                || matches!(command.op, Op::ExpireKeys { .. })
            {
                let why = "the shared state in memory does not accept this command".to_owned();
                return Err(Failure::Unsupported(why).into());
            }
            match self.store.write(command) {
                Ok((reply, log_id)) => {
                    let reached = match level {
                        Some(ConsistencyLevel::Strong) => ConsistencyLevel::Strong,
                        _ => ConsistencyLevel::Quorum,
                    };
                    Ok(WriteResponse { reply, log_id, reached, acked: Vec::new() })
                }
                Err(why) => Err(Error::of_rejection(why)),
            }
        })
    }

    fn read(
        &self,
        query: Query,
        level: ReadLevel,
        wait: Duration,
    ) -> BoxFuture<'_, Result<(Found, Revision), Error>> {
        Box::pin(async move {
            check_read_wait(level, wait)?;
            yield_now().await;
            let log = self.store.log();
            check_query(&query, log.store.limits()).map_err(Failure::Rejected)?;
            let revision = log.store.revision();
            if matches!(level, ReadLevel::Session { seen } if seen > revision) {
                return Err(Failure::Behind.into());
            }

            Ok((log.store.query(&query, log.time), revision))
        })
    }

    fn changes(&self, prefix: Bytes, since: Seen) -> Changes {
        Changes::new(MemoryWatch::new(self.store.clone(), prefix, since), since)
    }

    fn changed<'a>(
        &'a self,
        prefix: &'a str,
        seen: u64,
        wait: Duration,
    ) -> BoxFuture<'a, Result<u64, Error>> {
        Box::pin(async move {
            let end = BootClock.now() + wait;
            let prefix = Bytes::copy_from_slice(prefix.as_bytes());
            let reading = self.store.0.changes.read(prefix.clone());
            loop {
                let holders = self.store.log().holders.read(prefix.clone());
                let number = change_number(reading.last(), holders.last());
                let left = end.since(BootClock.now());
                if number != seen || left.is_zero() {
                    return Ok(number);
                }
                self.store.wait_for(&reading, left).await;
            }
        })
    }
}

impl LockQueue for MemoryLink {
    fn turn<'a>(
        &'a self,
        place: &'a QueuePlace,
        wait: Duration,
    ) -> BoxFuture<'a, Result<TurnStatus, LockError>> {
        Box::pin(async move {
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
        })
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
