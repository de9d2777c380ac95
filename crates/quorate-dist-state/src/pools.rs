//! [`Pools`]: the state that all handles of one link share.

use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::{Arc, Weak};

use quorate_lock::internal::ProcessJobs;

use crate::collections::contention::claims::Claims;
use crate::collections::contention::turns::Turns;
use crate::collections::update_queue::UpdateQueues;
use crate::keys::outage_checks::NextCheck;
use crate::keys::registered_keys::RegisteredKeys;
use crate::keys::sessions::pool::SessionPool;
use crate::runner::lifecycle::{Lifecycle, LifecycleHooks, NoHooks};
use crate::runner::shutdown_steps::ShutdownSteps;

/// What all handles of one [`Link`](crate::Link) share: the [`Lifecycle`], the sessions for retried writes, the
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
pub(crate) struct PoolsId(Weak<Shared>);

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
    pub(crate) fn spare() -> Self {
        Self { are_spare: true, ..Self::default() }
    }

    pub(crate) fn with_lifecycle_of(self, wrapped: Self) -> Self {
        Self { shared: self.shared, ..wrapped }
    }

    pub(crate) const fn are_spare(&self) -> bool {
        self.are_spare
    }

    pub(crate) fn are_shared_with(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.shared, &other.shared)
    }

    pub(crate) fn id(&self) -> PoolsId {
        PoolsId(Arc::downgrade(&self.shared))
    }

    pub(crate) fn have_id(&self, id: &PoolsId) -> bool {
        Arc::as_ptr(&self.shared) == id.0.as_ptr()
    }

    pub(crate) fn registered_keys(&self) -> &Arc<RegisteredKeys> {
        &self.shared.registered_keys
    }

    pub(crate) fn key_sessions(&self) -> &Arc<SessionPool> {
        &self.shared.key_sessions
    }

    pub(crate) fn command_sessions(&self) -> &Arc<SessionPool> {
        &self.shared.command_sessions
    }

    pub(crate) fn next_check(&self) -> &NextCheck {
        &self.shared.next_check
    }

    pub(crate) fn updates(&self) -> &UpdateQueues {
        &self.shared.updates
    }

    pub(crate) fn turns(&self) -> &Turns {
        &self.shared.turns
    }

    pub(crate) fn jobs(&self) -> &ProcessJobs {
        &self.shared.jobs
    }

    pub(crate) fn claims(&self) -> &Claims {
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
