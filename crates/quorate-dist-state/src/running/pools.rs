//! [`Pools`]: the state that all handles of one link share.

use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::{Arc, OnceLock};

use super::collection::unknown_fields::warnings::FieldWarnings;
use super::lifecycle::Lifecycle;
use super::outage_checks::NextCheck;
use super::session_pool::SessionPool;
use super::update_queue::UpdateQueues;

/// What all handles of one [`Link`](crate::running::Link) share: the sessions for retried writes, the queues of
/// concurrent updates, the outage checks of watches, and the progress of a shutdown.
#[derive(Debug, Default)]
pub struct Pools {
    lifecycle: Lifecycle,
    sessions: Arc<SessionPool>,
    updates: UpdateQueues,
    next_check: NextCheck,
    field_warnings: FieldWarnings,
}

// A caller's code never runs in the middle of a change to the pools, so a panic leaves them intact.
impl UnwindSafe for Pools {}
impl RefUnwindSafe for Pools {}

impl Pools {
    /// For a store in which a session gets slower with each write: none is used for more than `writes`.
    #[must_use]
    pub fn with_session_writes_max(writes: u64) -> Self {
        Self { sessions: Arc::new(SessionPool::new(writes)), ..Self::default() }
    }

    /// For quorate's own links: the progress of the shutdown.
    pub const fn lifecycle(&self) -> &Lifecycle {
        &self.lifecycle
    }

    pub(super) const fn sessions(&self) -> &Arc<SessionPool> {
        &self.sessions
    }

    pub(super) const fn next_check(&self) -> &NextCheck {
        &self.next_check
    }

    pub(super) const fn field_warnings(&self) -> &FieldWarnings {
        &self.field_warnings
    }

    pub(super) const fn updates(&self) -> &UpdateQueues {
        &self.updates
    }
}

/// The pools of a link that has none. They are created on first use, because `State::over` is `const`.
pub(super) struct SparePools(OnceLock<Arc<Pools>>);

impl SparePools {
    pub(super) const fn new() -> Self {
        Self(OnceLock::new())
    }

    pub(super) fn get(&self) -> &Arc<Pools> {
        self.0.get_or_init(Arc::default)
    }
}

/// Creates the pools if necessary, so that the clone shares them.
impl Clone for SparePools {
    fn clone(&self) -> Self {
        Self(Arc::clone(self.get()).into())
    }
}
