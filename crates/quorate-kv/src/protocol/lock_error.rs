//! Why a lock was not acquired.

use std::time::Duration;

use super::error_kind::ErrorKind;
use super::failure::Failure;

/// Why a lock was not acquired. In every case but `Unknown` the caller has no place in its queue.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum LockError {
    /// Another owner held the lock until the call timed out.
    #[error("held by {owner}; it expires in {expires_in:?} unless its holder extends it")]
    Held {
        /// The holder.
        owner: String,
        /// The lock expires after this time, unless the holder extends it.
        expires_in: Duration,
    },
    /// The lock became free only after the wait had timed out. Try again.
    #[error("the lock did not become free in time: try again")]
    TimedOut,
    /// Each of these owners would wait for the next one, and the last one for the first one. Release a lock first;
    /// retrying cannot help.
    #[error("waiting would cause a deadlock of {}", owners.join(", "))]
    Deadlock {
        /// The owners; the first one is the caller.
        owners: Vec<String>,
    },
    /// Names that begin with `\0quorate/` are reserved for quorate itself.
    #[error("the name of the lock is reserved: use a name that does not begin with `\\0quorate/`")]
    Reserved,
    /// The cluster refused the call, or could not complete it.
    #[error(transparent)]
    Failed(Failure),
    /// The caller may have a place in the queue. It leaves the queue after the TTL of the
    /// lock at the latest.
    #[error("no response within {waited:?}: the lock may be held until its TTL expires")]
    Unknown {
        /// The time that the call waited.
        waited: Duration,
    },
    /// The lock was lost before the work under it had finished, so the work was dropped.
    #[error("the lock was lost, so the work under it was stopped")]
    Lost,
}

impl LockError {
    /// What a caller can do about the error.
    #[must_use]
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::Held { .. } | Self::TimedOut | Self::Deadlock { .. } => ErrorKind::Contended,
            Self::Reserved => ErrorKind::Rejected,
            Self::Failed(failure) => failure.into(),
            Self::Unknown { .. } => ErrorKind::Unknown,
            Self::Lost => ErrorKind::LockLost,
        }
    }
}
