//! The operations on locks.

use bytes::Bytes;
use quorate_core::FencingToken;
use serde::{Deserialize, Serialize};

use crate::digest::Digest;

/// Call 0, to which the operations without a call number apply. Before format 4, it is the only call of a ticket.
pub const DEFAULT_CALL: u64 = 0;

/// An operation on a lock.
// Logs store the variants by position. 0.1.3 also sends the first three, for a named owner without a guard.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum LockOp {
    /// Takes a ticket for call 0 of `owner`: see [`AcquireCall`](Self::AcquireCall). Before format 4, nothing changes
    /// if `owner` has a ticket of this lock already: the response is that ticket.
    Acquire {
        /// The name of the lock.
        name: Bytes,
        /// The owner. Calls that must exclude each other need different owners.
        owner: Bytes,
        /// The lock expires this long after it was acquired or extended.
        ttl_ms: u64,
        /// How long the ticket may wait for the lock; 0 to refuse the command if the lock is held.
        wait_ms: u64,
    },
    /// Restarts the TTL of call 0, if its ticket holds the lock. If the ticket never had a call 0, this extends all its
    /// calls.
    Extend {
        /// The name of the lock.
        name: Bytes,
        /// The ticket of the holder.
        ticket: FencingToken,
    },
    /// Ends call 0, which holds the lock or waits for it. If the ticket never had a call 0, this ends the whole ticket,
    /// which lets operators release any lock.
    Release {
        /// The name of the lock.
        name: Bytes,
        /// The ticket.
        ticket: FencingToken,
    },
    /// Only lets time pass. The leader proposes it when a ticket expires and no other command arrives.
    Expire,
    /// Takes a ticket for one call of `owner`. If `owner` has a ticket of this lock already, the call joins that
    /// ticket. If the call is already part of that ticket, it is renewed. Releases before format 4 cannot read it.
    AcquireCall {
        /// The name of the lock.
        name: Bytes,
        /// The owner. All its calls can hold the lock at the same time.
        owner: Bytes,
        /// The number of the call, above 0. Each call has a new one, and its retries reuse it.
        call: u64,
        /// The call ends this long after it acquired or extended the lock.
        ttl_ms: u64,
        /// How long the call may wait for the lock; 0 to refuse the command if another owner holds the lock.
        wait_ms: u64,
    },
    /// Restarts the TTL of one call, if its ticket holds the lock. Releases before format 4 cannot read it.
    ExtendCall {
        /// The name of the lock.
        name: Bytes,
        /// The ticket of the holder.
        ticket: FencingToken,
        /// The call.
        call: u64,
    },
    /// Ends one call, which holds the lock or waits for it. Its ticket ends with the last of its calls. Releases
    /// before format 4 cannot read it.
    ReleaseCall {
        /// The name of the lock.
        name: Bytes,
        /// The ticket.
        ticket: FencingToken,
        /// The call.
        call: u64,
    },
}

impl LockOp {
    /// Extends the lock `name` for one call of the holder of `ticket`.
    #[must_use]
    pub const fn extend(name: Bytes, ticket: FencingToken, call: u64) -> Self {
        match call {
            DEFAULT_CALL => Self::Extend { name, ticket },
            _ => Self::ExtendCall { name, ticket, call },
        }
    }

    /// Releases the lock `name` for one call of the holder of `ticket`.
    #[must_use]
    pub const fn release(name: Bytes, ticket: FencingToken, call: u64) -> Self {
        match call {
            DEFAULT_CALL => Self::Release { name, ticket },
            _ => Self::ReleaseCall { name, ticket, call },
        }
    }

    pub(crate) fn digest(&self, digest: Digest) -> Digest {
        match self {
            Self::Acquire { name, owner, ttl_ms, wait_ms } => {
                digest.word(1).bytes(name).bytes(owner).word(*ttl_ms).word(*wait_ms)
            }
            Self::Extend { name, ticket } => digest.word(2).bytes(name).word(ticket.0),
            Self::Release { name, ticket } => digest.word(3).bytes(name).word(ticket.0),
            Self::Expire => digest.word(4),
            Self::AcquireCall { name, owner, call, ttl_ms, wait_ms } => {
                let digest = digest.word(5).bytes(name).bytes(owner);
                digest.word(*call).word(*ttl_ms).word(*wait_ms)
            }
            Self::ExtendCall { name, ticket, call } => {
                digest.word(6).bytes(name).word(ticket.0).word(*call)
            }
            Self::ReleaseCall { name, ticket, call } => {
                digest.word(7).bytes(name).word(ticket.0).word(*call)
            }
        }
    }

    /// The same operation in its numbered form. Operations without a number apply to call 0.
    pub(crate) fn numbered(self) -> Self {
        match self {
            Self::Acquire { name, owner, ttl_ms, wait_ms } => {
                Self::AcquireCall { name, owner, call: DEFAULT_CALL, ttl_ms, wait_ms }
            }
            Self::Extend { name, ticket } => Self::ExtendCall { name, ticket, call: DEFAULT_CALL },
            Self::Release { name, ticket } => {
                Self::ReleaseCall { name, ticket, call: DEFAULT_CALL }
            }
            numbered => numbered,
        }
    }

    /// The lowest format that has the operation.
    pub(crate) const fn format(&self) -> u32 {
        match self {
            Self::Acquire { .. } | Self::Extend { .. } | Self::Release { .. } | Self::Expire => 3,
            Self::AcquireCall { .. } | Self::ExtendCall { .. } | Self::ReleaseCall { .. } => 4,
        }
    }

    /// The name of the lock; `None` if the operation concerns all locks.
    #[must_use]
    pub const fn name(&self) -> Option<&Bytes> {
        match self {
            Self::Acquire { name, .. }
            | Self::Extend { name, .. }
            | Self::Release { name, .. }
            | Self::AcquireCall { name, .. }
            | Self::ExtendCall { name, .. }
            | Self::ReleaseCall { name, .. } => Some(name),
            Self::Expire => None,
        }
    }
}
