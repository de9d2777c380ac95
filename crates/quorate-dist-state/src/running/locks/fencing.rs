//! Fencing: a handle whose writes take effect only while its locks are held.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorate_core::internal::GuardStatus;
use quorate_core::{BootClock, Clock as _, Fenced, FencingToken, Instant};
use quorate_kv::internal::DEFAULT_CALL;
use quorate_kv::{Command, Failure, NotDone, Op, Ran, Rejection, Reply, UnknownOutcome};

use super::bytes;
use super::failover_fencing::FailoverStore;
use crate::running::State;
use crate::running::link::Link;

/// The locks on which the writes of a handle depend.
pub(in crate::running) struct Fence {
    own: FencingLock,
    /// The locks under which `own` was acquired. Each counts until its holder releases it.
    outer: Vec<FencingLock>,
}

#[derive(Clone)]
struct FencingLock {
    name: Bytes,
    ticket: FencingToken,
    /// The store of the lock, if that is not the shared state.
    external: Option<Arc<FailoverStore>>,
    guard: Option<Arc<GuardStatus>>,
}

impl Fence {
    fn locks(&self) -> impl Iterator<Item = &FencingLock> {
        self.outer.iter().filter(|lock| !lock.is_released()).chain([&self.own])
    }
}

impl FencingLock {
    fn is_released(&self) -> bool {
        self.guard.as_ref().is_some_and(|guard| guard.is_released())
    }
}

impl<L: Link> Fenced for State<L> {
    fn under_lock(&self, name: &str, ticket: FencingToken) -> Self {
        self.fenced_by(name, ticket, None)
    }

    fn under_guard(&self, name: &str, ticket: FencingToken, guard: Arc<GuardStatus>) -> Self {
        self.fenced_by(name, ticket, Some(guard))
    }
}

impl<L: Link> State<L> {
    fn fenced_by(&self, name: &str, ticket: FencingToken, guard: Option<Arc<GuardStatus>>) -> Self {
        let own = FencingLock { name: bytes(name), ticket, external: self.external.clone(), guard };
        let inherited = self.under.iter().chain(&self.acquired_under).flat_map(|it| it.locks());
        // A lock that is acquired again replaces its earlier ticket.
        let outer = inherited.filter(|lock| lock.name != own.name).cloned().collect();
        let under = Some(Arc::new(Fence { own, outer }));
        // The program may keep this handle for longer than the lock.
        let state = self.delaying_stop(false);
        Self { under, acquired_under: None, external: None, call: DEFAULT_CALL, ..state }
    }

    /// The same handle, fenced by the locks of `other` too.
    pub(in crate::running) fn with_fence_of(&self, other: &Self) -> Self {
        let Some(Fence { own, outer }) = other.under.as_deref() else { return self.clone() };
        let is_replaced =
            |lock: &FencingLock| other.fencing_locks().any(|newer| newer.name == lock.name);
        let kept = self.fencing_locks().filter(|lock| !is_replaced(lock));
        let fence = Fence { own: own.clone(), outer: kept.chain(outer).cloned().collect() };
        Self { under: Some(Arc::new(fence)), ..self.clone() }
    }

    /// Whether every lock that fences `other` also fences this handle.
    pub(in crate::running) fn has_fence_of(&self, other: &Self) -> bool {
        other.fencing_locks().all(|needed| {
            self.fencing_locks()
                .any(|lock| lock.name == needed.name && lock.ticket == needed.ticket)
        })
    }

    fn fencing_locks(&self) -> impl Iterator<Item = &FencingLock> {
        self.under.iter().flat_map(|fence| fence.locks())
    }

    /// Sends `command` with the locks of `fence` as its conditions.
    pub(in crate::running) async fn write_fenced(
        &self,
        fence: &Fence,
        mut command: Command,
        mut wait: Duration,
    ) -> Result<Ran, L::WriteError> {
        let outlives_lock =
            matches!(command.op, Op::Lock(_) | Op::KeepAlive { .. } | Op::CloseSession { .. });
        let mut is_wrapped = false;
        for (name, ticket) in self.tickets(fence, &mut wait).await? {
            let (fenced, has_wrapped) = command.under_lock(name, ticket);
            command = fenced;
            is_wrapped |= has_wrapped;
        }
        let mut ran = tokio::select! {
            biased;
            ran = self.link.write(command, self.level, wait) => ran?,
            _ = self.fence_lost(), if !outlives_lock => return Err(NotDone::Unknown(UnknownOutcome::Deadline).into()),
        };
        if is_wrapped && let Reply::Txn { replies, .. } = &mut ran.reply {
            ran.reply = replies.swap_remove(0);
        }
        Ok(ran)
    }

    /// The tickets in the shared state that stand for the locks of `fence`. Getting them reduces `wait`.
    pub(in crate::running) async fn tickets<'a>(
        &self,
        fence: &'a Fence,
        wait: &mut Duration,
    ) -> Result<Vec<(&'a Bytes, FencingToken)>, NotDone> {
        let mut tickets = Vec::new();
        for FencingLock { name, ticket, external, .. } in fence.locks() {
            let Some(external) = external else {
                tickets.push((name, *ticket));
                continue;
            };
            let deadline = BootClock.now() + *wait;
            tokio::select! {
                biased;
                proxy = external.proxy_ticket(&self.link, name, *ticket, *wait) => tickets.push((name, proxy?)),
                lost = self.fence_lost() => return Err(lost),
            }
            *wait = deadline.since(BootClock.now());
        }
        Ok(tickets)
    }

    /// Returns when a call that begins now [should end](Self::has_outlasted_fence), with the error for one that has
    /// written nothing.
    pub(in crate::running) async fn fence_lost(&self) -> NotDone {
        if self.under.is_none() {
            return pending().await;
        }
        loop {
            // Boxed, so that the futures of calls without a fence stay small.
            Box::pin(self.sleep(RESPONSE_WITHIN)).await;
            if self.is_fence_lost() {
                return NotDone::Failed(Failure::Rejected(Rejection::LockLost));
            }
        }
    }

    /// Whether a call that began at `began` should stop waiting, because one of its locks is lost.
    pub(in crate::running) fn has_outlasted_fence(&self, began: Instant) -> bool {
        self.is_fence_lost() && BootClock.now() >= began + RESPONSE_WITHIN
    }

    fn is_fence_lost(&self) -> bool {
        let mut guards = self.fencing_locks().filter_map(|lock| lock.guard.as_ref());
        guards.any(|guard| guard.is_lost(BootClock.now()))
    }
}

/// How long a call under a lost lock waits for the store, whose response would give it a definite outcome.
const RESPONSE_WITHIN: Duration = Duration::from_secs(1);
