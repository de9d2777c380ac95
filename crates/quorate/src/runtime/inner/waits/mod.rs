//! [`Waits`]: the callers that wait for a change in the state of this node.

mod lock_waiters;
mod newest_state;
mod watch_buffer;

use self::lock_waiters::LockTurns;
use self::newest_state::NewestStateCalls;
use self::watch_buffer::Changes;

pub use self::lock_waiters::LockStats;
pub(crate) use self::watch_buffer::{Reading, change_size};

/// Watches, waiters for locks, and reads of the newest state. The node's loop wakes them.
#[derive(Default)]
pub(crate) struct Waits {
    keys: Changes,
    locks: LockTurns,
    newest_state: NewestStateCalls,
}

impl Waits {
    pub(crate) const fn keys(&self) -> &Changes {
        &self.keys
    }

    pub(crate) const fn locks(&self) -> &LockTurns {
        &self.locks
    }

    pub(crate) const fn newest_state(&self) -> &NewestStateCalls {
        &self.newest_state
    }
}
