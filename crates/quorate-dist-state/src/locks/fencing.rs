//! Fencing: writes that take effect only while certain locks are held.
//!
//! A call is fenced by the locks of its handle, as from `Lock::state`, and by those of the [`Scope`] in which it begins.
//! This file decides which locks those are, and `fenced_calls` makes the calls depend on them.

use std::any::Any;
use std::sync::{Arc, Weak};

use super::{Lock, bytes};
use bytes::Bytes;
use quorate_core::internal::GuardStatus;
use quorate_core::{Fenced, FencingToken};
use quorate_kv::internal::DEFAULT_CALL;
use quorate_lock::internal::Scope;

use super::failover_fencing::FailoverStore;
use crate::process::Process;
use crate::state::State;

/// The locks on which a write depends. It is never empty.
pub(crate) type Fence = Arc<[FencingLock]>;

#[derive(Clone)]
pub(crate) struct FencingLock {
    pub(crate) name: Bytes,
    pub(crate) ticket: FencingToken,
    /// The store of the lock, if that is not the shared state.
    pub(crate) external: Option<Arc<FailoverStore>>,
    pub(crate) guard: Option<Arc<GuardStatus>>,
    /// A lock that is inherited from a scope or from another handle counts only until its clean release.
    is_inherited: bool,
}

impl FencingLock {
    pub(crate) fn still_counts(&self) -> bool {
        !(self.is_inherited && self.guard.as_ref().is_some_and(|guard| guard.is_released()))
    }

    fn inherited(&self) -> Self {
        Self { is_inherited: true, ..self.clone() }
    }

    fn is_same(&self, other: &Self) -> bool {
        self.name == other.name && self.ticket == other.ticket
    }
}

/// What a [`Scope`] knows about a lock of the shared state.
struct ScopeFence {
    /// Only the handles of this process are known to reach the state that has the lock.
    process: Weak<Process>,
    /// The locks under which `own` was acquired.
    outer: Vec<FencingLock>,
    own: FencingLock,
}

impl Fenced for State {
    fn under_lock(&self, name: &str, ticket: FencingToken) -> Self {
        self.fenced_by(self.own_lock(name, ticket))
    }

    fn under_guard(&self, name: &str, ticket: FencingToken, guard: Arc<GuardStatus>) -> Self {
        self.fenced_by(FencingLock { guard: Some(guard), ..self.own_lock(name, ticket) })
    }
}

/// # Fencing
///
/// The work of a job, of the primary and of [`exclusively`](Self::exclusively) is *fenced*: once its lock is lost, its
/// writes fail with [`LockLost`](quorate_kv::ErrorKind::LockLost). That goes for every handle of the same node or
/// connection. A fenced write uses at least the level `Quorum`.
impl State {
    /// The same handle, for writes that don't depend on any lock, even if work under a lock makes them.
    #[must_use]
    pub fn unfenced(&self) -> Self {
        Self { under: None, acquired_under: None, takes_scope: false, ..self.clone() }
    }

    /// The handle for all steps of a call that begins now. It keeps the current scope, wherever the call is polled.
    pub(crate) fn in_scope(&self) -> Self {
        self.with_fence(self.current_fence())
    }

    /// The same handle, fenced by exactly `fence`.
    pub(crate) fn with_fence(&self, fence: Option<Fence>) -> Self {
        Self { under: fence, takes_scope: false, ..self.clone() }
    }

    /// The locks that fence a call which begins now.
    pub(crate) fn current_fence(&self) -> Option<Fence> {
        Scope::with_current(|scope| self.fence_in(scope)).unwrap_or_else(|| self.own_fence())
    }

    /// The locks that fence this handle outside of any scope.
    pub(crate) fn own_fence(&self) -> Option<Fence> {
        let under = self.under.as_ref()?;
        if under.iter().all(FencingLock::still_counts) {
            return Some(Arc::clone(under));
        }
        fence_of(self.fencing_locks().cloned().collect())
    }

    fn fence_in(&self, scope: &Scope) -> Option<Fence> {
        if !self.takes_scope {
            return self.own_fence();
        }
        let mut locks = Vec::new();
        for scoped in scope.locks() {
            if let Some(fence) = scoped.fence.downcast_ref::<ScopeFence>()
                && Arc::as_ptr(self.process()) == fence.process.as_ptr()
            {
                let own =
                    FencingLock { guard: Some(scoped.status.clone()), ..fence.own.inherited() };
                add(&mut locks, fence.outer.iter().cloned().chain([own]));
            }
        }
        // The handle of a lost lock stays fenced, even in the scope of that lock's next acquisition.
        locks.retain(|scoped| !self.fencing_locks().any(|own| own.is_same(scoped)));
        locks.extend(self.fencing_locks().cloned());
        fence_of(locks)
    }

    /// As [`LockService::fence`](quorate_core::LockService::fence).
    pub(crate) fn scope_fence(
        &self,
        name: &str,
        ticket: FencingToken,
    ) -> Arc<dyn Any + Send + Sync> {
        let own = self.own_lock(name, ticket);
        let process = Arc::downgrade(self.process());
        Arc::new(ScopeFence { process, outer: self.outer_locks(), own })
    }

    fn fenced_by(&self, own: FencingLock) -> Self {
        let mut locks = self.outer_locks();
        add(&mut locks, [own]);
        // The program may keep this handle for longer than the lock.
        let state = self.delaying_stop(false);
        Self {
            under: fence_of(locks),
            acquired_under: None,
            takes_scope: true,
            external: None,
            call: DEFAULT_CALL,
            ..state
        }
    }

    fn own_lock(&self, name: &str, ticket: FencingToken) -> FencingLock {
        let external = self.external.clone();
        FencingLock { name: bytes(name), ticket, external, guard: None, is_inherited: false }
    }

    /// The locks that a lock of this handle inherits.
    fn outer_locks(&self) -> Vec<FencingLock> {
        let fences = self.under.iter().chain(&self.acquired_under);
        fences.flat_map(|fence| fence.iter().map(FencingLock::inherited)).collect()
    }

    /// The same handle, fenced by the locks of `other` too.
    pub(crate) fn with_fence_of(&self, other: &Self) -> Self {
        let mut locks = self.fencing_locks().map(FencingLock::inherited).collect();
        add(&mut locks, other.fencing_locks().cloned());
        Self { under: fence_of(locks), ..self.clone() }
    }

    /// Whether every lock that fences `other` also fences this handle.
    pub(crate) fn has_fence_of(&self, other: &Self) -> bool {
        other.fencing_locks().all(|needed| self.fencing_locks().any(|lock| lock.is_same(needed)))
    }

    pub(crate) fn fencing_locks(&self) -> impl Iterator<Item = &FencingLock> {
        self.under.iter().flat_map(|fence| fence.iter()).filter(|lock| lock.still_counts())
    }
}

/// The handle for all steps of a call that begins now.
pub fn in_current_scope(state: &State) -> State {
    state.in_scope()
}

/// As [`Collection::under`](crate::Collection::under), for a whole handle.
pub fn under_lock(state: &State, lock: &Lock) -> State {
    state.with_fence_of(&lock.state())
}

/// The handle for one call of another language, which keeps track of its `scope` itself.
pub fn in_scope_of(state: &State, scope: &Scope) -> State {
    state.with_fence(state.fence_in(scope))
}

/// Adds the `inner` locks that still count. A lock that was acquired again replaces its earlier ticket.
fn add(locks: &mut Vec<FencingLock>, inner: impl IntoIterator<Item = FencingLock>) {
    for lock in inner.into_iter().filter(FencingLock::still_counts) {
        locks.retain(|earlier| earlier.name != lock.name);
        locks.push(lock);
    }
}

fn fence_of(locks: Vec<FencingLock>) -> Option<Fence> {
    if locks.is_empty() { None } else { Some(locks.into()) }
}
