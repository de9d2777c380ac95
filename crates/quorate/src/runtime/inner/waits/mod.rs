//! [`Waits`]: the callers that wait for a change in the state of this node.

mod lock_waiters;
mod revision_waiters;

use quorate_dist_state::internal::WatchBuffer;

use self::lock_waiters::LockTurns;
use self::revision_waiters::RevisionWaiters;

pub use self::lock_waiters::LockStats;

/// Watches, waiters for locks, and reads of the newest state. The node's loop wakes them.
#[derive(Default)]
pub(crate) struct Waits {
    keys: WatchBuffer,
    locks: LockTurns,
    revision_waiters: RevisionWaiters,
}

impl Waits {
    pub(crate) const fn keys(&self) -> &WatchBuffer {
        &self.keys
    }

    pub(crate) const fn locks(&self) -> &LockTurns {
        &self.locks
    }

    pub(crate) const fn revision_waiters(&self) -> &RevisionWaiters {
        &self.revision_waiters
    }
}
