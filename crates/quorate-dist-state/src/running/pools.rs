//! [`Pools`]: the state that all handles of one link share.

use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::{Arc, Weak};

use quorate_lock::internal::ProcessJobs;

use super::contention::claims::Claims;
use super::contention::turns::Turns;
use super::lifecycle::{Lifecycle, LifecycleHooks, NoHooks};
use super::outage_checks::NextCheck;
use super::registered_keys::RegisteredKeys;
use super::session_pool::SessionPool;
use super::shutdown_steps::ShutdownSteps;
use super::update_queue::UpdateQueues;

/// What all handles of one [`Link`](crate::running::Link) share: the [`Lifecycle`], the sessions for retried writes, the
/// queues of concurrent updates and transactions, and the outage checks of watches. Clones share them too.
#[derive(Debug, Clone)]
pub struct Pools {
    lifecycle: Lifecycle,
    shared: Arc<Shared>,
    /// Whether a handle has created these pools, so that its link doesn't know their lifecycle.
    are_spare: bool,
}

#[derive(Debug)]
struct Shared {
    key_sessions: Arc<SessionPool>,
    command_sessions: Arc<SessionPool>,
    updates: UpdateQueues,
    turns: Turns,
    claims: Claims,
    next_check: NextCheck,
    jobs: ProcessJobs,
    registered_keys: Arc<RegisteredKeys>,
}

/// Identifies pools without keeping them alive.
pub(super) struct PoolsId(Weak<Shared>);

// A caller's code never runs in the middle of a change to the pools, so a panic leaves them intact.
impl UnwindSafe for Pools {}
impl RefUnwindSafe for Pools {}

impl Default for Pools {
    fn default() -> Self {
        new_pools(ShutdownSteps::default(), Arc::new(NoHooks), None)
    }
}

impl Pools {
    /// The health and the shutdown of this process.
    #[must_use]
    pub const fn lifecycle(&self) -> &Lifecycle {
        &self.lifecycle
    }

    /// The pools of a handle whose link has none.
    pub(super) fn spare() -> Self {
        Self { are_spare: true, ..Self::default() }
    }

    pub(super) fn with_lifecycle_of(self, wrapped: Self) -> Self {
        Self { shared: self.shared, ..wrapped }
    }

    pub(super) const fn are_spare(&self) -> bool {
        self.are_spare
    }

    pub(super) fn are_shared_with(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.shared, &other.shared)
    }

    pub(super) fn id(&self) -> PoolsId {
        PoolsId(Arc::downgrade(&self.shared))
    }

    pub(super) fn have_id(&self, id: &PoolsId) -> bool {
        Arc::as_ptr(&self.shared) == id.0.as_ptr()
    }

    pub(super) fn registered_keys(&self) -> &Arc<RegisteredKeys> {
        &self.shared.registered_keys
    }

    pub(super) fn key_sessions(&self) -> &Arc<SessionPool> {
        &self.shared.key_sessions
    }

    pub(super) fn command_sessions(&self) -> &Arc<SessionPool> {
        &self.shared.command_sessions
    }

    pub(super) fn next_check(&self) -> &NextCheck {
        &self.shared.next_check
    }

    pub(super) fn updates(&self) -> &UpdateQueues {
        &self.shared.updates
    }

    pub(super) fn turns(&self) -> &Turns {
        &self.shared.turns
    }

    pub(super) fn jobs(&self) -> &ProcessJobs {
        &self.shared.jobs
    }

    pub(super) fn claims(&self) -> &Claims {
        &self.shared.claims
    }
}

/// The pools of one of quorate's own links. `session_writes_max` is for a store in which a session gets slower with each
/// write.
pub fn new_pools(
    steps: ShutdownSteps,
    hooks: Arc<dyn LifecycleHooks>,
    session_writes_max: Option<u64>,
) -> Pools {
    let shared = Shared {
        key_sessions: Arc::new(SessionPool::for_keys(session_writes_max.unwrap_or(u64::MAX))),
        command_sessions: Arc::new(SessionPool::for_commands()),
        updates: UpdateQueues::default(),
        turns: Turns::default(),
        claims: Claims::default(),
        next_check: NextCheck::default(),
        jobs: ProcessJobs::default(),
        registered_keys: Arc::default(),
    };
    Pools { lifecycle: Lifecycle::new(steps, hooks), shared: Arc::new(shared), are_spare: false }
}
