//! [`Waits`]: the callers that wait for a change in the state of this node.

mod lock_waiters;
mod revision_waiters;
mod watch_buffer;

use self::lock_waiters::LockTurns;
use self::revision_waiters::RevisionWaiters;
use self::watch_buffer::Changes;

pub use self::lock_waiters::LockStats;
pub(crate) use self::watch_buffer::{Reading, change_size};

/// Watches, waiters for locks, and reads of the newest state. The node's loop wakes them.
#[derive(Default)]
pub(crate) struct Waits {
    keys: Changes,
    locks: LockTurns,
    revision_waiters: RevisionWaiters,
}

impl Waits {
    pub(crate) const fn keys(&self) -> &Changes {
        &self.keys
    }

    pub(crate) const fn locks(&self) -> &LockTurns {
        &self.locks
    }

    pub(crate) const fn revision_waiters(&self) -> &RevisionWaiters {
        &self.revision_waiters
    }
}
