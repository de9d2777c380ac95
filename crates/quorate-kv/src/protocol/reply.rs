//! The responses of the store, and the errors of refused commands.

use std::fmt;

use bytes::Bytes;
use quorate_core::FencingToken;
use serde::{Deserialize, Serialize};

use super::command::SessionId;
use super::item::{Item, Revision};
use super::limits::{LOCK_TTL_MS_MAX, LOCK_TTL_MS_MIN, SEQ_WINDOW};
use crate::digest::Digest;

/// The response to a command.
// Sessions in snapshots store the variants by position, so each of them stays.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Reply {
    /// The response to [`Op::Set`](crate::Op::Set), [`Op::SetWithTtl`](crate::Op::SetWithTtl) and [`Op::Keep`](crate::Op::Keep).
    Set {
        /// The revision of this change.
        mod_revision: Revision,
        /// The number of writes to the key since its creation.
        version: u64,
    },
    /// The response to [`Op::Delete`](crate::Op::Delete).
    Deleted {
        /// Whether the key existed.
        deleted: bool,
        /// The revision of the store after the command.
        revision: Revision,
    },
    /// The response to [`Op::CompareAndSwap`](crate::Op::CompareAndSwap) and [`Op::SwapWithTtl`](crate::Op::SwapWithTtl).
    Swapped {
        /// Whether the condition was true, so that the key has the new value.
        swapped: bool,
        /// The item after the command; `None` if the key does not exist, or if this is one of several responses in a
        /// transaction, from format 4 on.
        current: Option<Item>,
        /// The revision of the store after the command.
        revision: Revision,
    },
    /// The response to [`Op::OpenSession`](crate::Op::OpenSession) and [`Op::KeepAlive`](crate::Op::KeepAlive).
    Session {
        /// The session.
        session: SessionId,
        /// The TTL after the last use.
        ttl_ms: u64,
    },
    /// The response to [`Op::CloseSession`](crate::Op::CloseSession).
    Closed {
        /// Whether the session was open.
        closed: bool,
    },
    /// The response to [`Op::ExpireSessions`](crate::Op::ExpireSessions) and [`Op::ExpireKeys`](crate::Op::ExpireKeys).
    Expired {
        /// The number of closed sessions or deleted keys.
        count: u64,
    },
    /// The command was refused. No key changed, and the number of the command can be used again.
    Rejected(Rejection),
    /// There is no response, because the command was acknowledged before it was applied, or because the response is too
    /// large to be sent. The store itself never returns this.
    Pending,
    /// The response to [`Op::Lock`](crate::Op::Lock).
    Lock(LockReply),
    /// The response to [`Op::Txn`](crate::Op::Txn).
    Txn {
        /// Whether all keys were as expected, so that `then` was executed.
        succeeded: bool,
        /// The responses to the executed operations, in order.
        replies: Vec<Self>,
        /// The revision of the store after the command.
        revision: Revision,
    },
    /// The response to [`Op::StateMachine`](crate::Op::StateMachine).
    StateMachine {
        /// The response of the state machine, encoded.
        answer: Bytes,
        /// The revision of the store after the command.
        revision: Revision,
    },
}

/// The response to an operation on a lock.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum LockReply {
    /// The owner has a ticket.
    Acquired {
        /// The ticket.
        ticket: FencingToken,
        /// Whether it holds the lock since this command, for its TTL. Otherwise it waits, or the owner
        /// had it before with [`LockOp::Acquire`](crate::LockOp::Acquire): extend it before you rely on it.
        holds: bool,
    },
    /// Another owner holds the lock, and the command did not want to wait. Nothing changed.
    Held {
        /// The holder.
        owner: Bytes,
        /// Its ticket.
        ticket: FencingToken,
        /// The lock expires after this time, unless the holder extends it.
        expires_in_ms: u64,
    },
    /// Waiting would close a cycle: each of these owners would wait for the next one, and the last
    /// one for the first one. Nothing changed.
    Deadlock {
        /// The owners; the first one is the owner of the command.
        owners: Vec<Bytes>,
    },
    /// The response to [`LockOp::Extend`](crate::LockOp::Extend).
    Extended {
        /// Whether the ticket holds the lock and the call had not ended. Then the call was extended.
        extended: bool,
    },
    /// The response to [`LockOp::Release`](crate::LockOp::Release).
    Released {
        /// Whether the ticket with this call existed.
        released: bool,
    },
    /// The response to [`LockOp::Expire`](crate::LockOp::Expire).
    Expired,
}

impl Reply {
    /// The revision in the response; `None` if the response is not about a key.
    #[must_use]
    pub const fn revision(&self) -> Option<Revision> {
        match self {
            Self::Set { mod_revision: revision, .. }
            | Self::Deleted { revision, .. }
            | Self::Swapped { revision, .. }
            | Self::Txn { revision, .. }
            | Self::StateMachine { revision, .. } => Some(*revision),
            Self::Session { .. }
            | Self::Closed { .. }
            | Self::Expired { .. }
            | Self::Rejected(_)
            | Self::Lock(_)
            | Self::Pending => None,
        }
    }

    /// Replaces each revision in the response. For a store that learns the real revisions of a batch only when it
    /// commits.
    pub fn renumber(&mut self, renumber: &impl Fn(Revision) -> Revision) {
        match self {
            Self::Swapped { current: Some(item), .. } => {
                item.create_revision = renumber(item.create_revision);
                item.mod_revision = renumber(item.mod_revision);
            }
            Self::Txn { replies, .. } => {
                for reply in replies {
                    reply.renumber(renumber);
                }
            }
            _ => {}
        }
        if let Self::Set { mod_revision: revision, .. }
        | Self::Deleted { revision, .. }
        | Self::Swapped { revision, .. }
        | Self::Txn { revision, .. }
        | Self::StateMachine { revision, .. } = self
        {
            *revision = renumber(*revision);
        }
    }

    /// Adds the response to `digest`.
    pub(crate) fn digest(&self, digest: Digest) -> Digest {
        match self {
            Self::Set { mod_revision, version } => {
                digest.word(1).word(mod_revision.0).word(*version)
            }
            Self::Deleted { deleted, revision } => {
                digest.word(2).word(u64::from(*deleted)).word(revision.0)
            }
            Self::Swapped { swapped, current, revision } => {
                let digest = digest.word(3).word(u64::from(*swapped)).word(revision.0);
                match current {
                    None => digest.word(0),
                    Some(item) => item.digest(digest.word(1)),
                }
            }
            Self::Session { session, ttl_ms } => digest.word(4).word(session.0).word(*ttl_ms),
            Self::Closed { closed } => digest.word(5).word(u64::from(*closed)),
            Self::Expired { count } => digest.word(6).word(*count),
            // These responses are never stored, so they are never in the state.
            Self::Rejected(_) | Self::Pending => digest.word(7),
            Self::Lock(reply) => reply.digest(digest.word(8)),
            Self::Txn { succeeded, replies, revision } => {
                let digest = digest.word(9).word(u64::from(*succeeded)).word(revision.0);
                replies.iter().fold(digest.word(replies.len() as u64), |d, reply| reply.digest(d))
            }
            Self::StateMachine { answer, revision } => {
                digest.word(10).bytes(answer).word(revision.0)
            }
        }
    }

    /// The size of the value in the response, which stays in memory while the response is stored.
    pub(crate) fn value_bytes(&self) -> u64 {
        match self {
            Self::Swapped { current: Some(item), .. } => item.value.len() as u64,
            Self::Txn { replies, .. } => replies.iter().map(Self::value_bytes).sum(),
            Self::StateMachine { answer, .. } => answer.len() as u64,
            _ => 0,
        }
    }
}

impl LockReply {
    fn digest(&self, digest: Digest) -> Digest {
        match self {
            Self::Acquired { ticket, holds } => {
                digest.word(1).word(ticket.0).word(u64::from(*holds))
            }
            Self::Held { owner, ticket, expires_in_ms } => {
                digest.word(2).bytes(owner).word(ticket.0).word(*expires_in_ms)
            }
            Self::Deadlock { owners } => {
                owners.iter().fold(digest.word(3), |digest, owner| digest.bytes(owner))
            }
            Self::Extended { extended } => digest.word(4).word(u64::from(*extended)),
            Self::Released { released } => digest.word(5).word(u64::from(*released)),
            Self::Expired => digest.word(6),
        }
    }
}

/// Why a command was refused. It changed no key.
///
/// If the command was a retry, the first attempt may have been applied: see [`is_unknown`](Self::is_unknown).
// Sessions in snapshots store the variants by position, so each of them stays.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[non_exhaustive]
pub enum Rejection {
    /// A size limit is exceeded.
    #[error("the {what} is too large: {size}, the limit is {limit}")]
    TooLarge {
        /// The part that is too large.
        what: LimitKind,
        /// The size in bytes, or the number of elements.
        size: u64,
        /// The limit.
        limit: u64,
    },
    /// The limit of open sessions is reached.
    #[error("{limit} sessions are open, which is the limit: close sessions or let them expire")]
    TooManySessions {
        /// The limit.
        limit: u64,
    },
    /// The tag is invalid.
    #[error(
        "invalid tag: seq must be at least 1 and above acked, and only commands that change a key \
         have a tag"
    )]
    BadTag,
    /// The session was closed, has expired or never existed. It is unknown whether an earlier attempt was applied.
    #[error("the session is not open: it is unknown whether an earlier attempt was applied")]
    SessionExpired,
    /// The response to this number was acknowledged and deleted, or was too large to store. It is unknown whether an
    /// earlier attempt was applied.
    #[error(
        "the response for this sequence number was discarded: it is unknown whether an earlier attempt was applied"
    )]
    SeqForgotten,
    /// The number was used for another command.
    #[error("this number was used for another command: use the next number")]
    SeqReused,
    /// The number is too far above the highest acknowledged number.
    #[error(
        "the number is more than {SEQ_WINDOW} above {acked}, the highest acknowledged number: acknowledge \
         earlier responses first"
    )]
    SeqTooFar {
        /// The highest acknowledged number.
        acked: u64,
    },
    /// The resubmitted command was applied before, so it was not applied again.
    #[error("this write was already applied, so it was not applied again")]
    AlreadyApplied,
    /// The state would be larger than its limit.
    #[error(
        "the state would exceed its limit of {limit} bytes, which is `limits.state_bytes` or what fits into the leader's memory: \
         delete some keys first"
    )]
    Full {
        /// The limit.
        limit: u64,
    },
    /// The key is empty.
    #[error("the key is empty: use a key of at least one byte")]
    NoKey,
    /// The limit of locks that are held or waited for is reached.
    #[error("{limit} locks are held or waited for, which is the limit: release some first")]
    TooManyLocks {
        /// The limit.
        limit: u64,
    },
    /// The TTL of the lock, or the time to wait for it, is out of range.
    #[error(
        "the TTL of a lock must be {LOCK_TTL_MS_MIN} ms to {LOCK_TTL_MS_MAX} ms, and the time to wait for \
         it at most {LOCK_TTL_MS_MAX} ms"
    )]
    LockTime,
    /// The lock of the caller is not held any more, and never will be under this ticket.
    #[error(
        "the lock was lost or its work was interrupted, so nothing was written: acquire it again, or use `unfenced()` \
         for a write that doesn't depend on it, as in a shared background task"
    )]
    LockLost,
    /// A transaction may only set, delete, and compare and swap, each key once.
    #[error("a transaction may only set, delete, and compare and swap, and each key only once")]
    BadTxn,
    /// The cluster has no state machine with the name in the command.
    #[error("the cluster has no state machine of this name")]
    NoStateMachine,
    /// The key or lock belongs to quorate itself. The store never returns this.
    #[error("the name is reserved: use one that does not begin with `\\0quorate/`")]
    Reserved,
    /// The session would have too many keys.
    #[error("{limit} keys are attached to this session, which is the limit: open another session")]
    TooManySessionKeys {
        /// The limit.
        limit: u64,
    },
    /// The TTL of a key is out of range.
    #[error("the TTL of a key must be between 1 ms and ten years")]
    KeyTtl,
    /// The store has applied no [`Op::ExpireKeys`](crate::Op::ExpireKeys), so nothing might ever delete the key.
    #[error("this backend does not expire keys: write the key without a TTL")]
    NoKeyExpiry,
    /// The caller's process has registered the key. The store never returns this.
    #[error(
        "this process has registered the key, and a write would make it permanent: register it again with the new value"
    )]
    Registered,
}

impl Rejection {
    /// Whether an earlier attempt of the same command may have been applied. If so, the client must be told that the
    /// outcome is unknown, not that the command failed.
    #[must_use]
    pub const fn is_unknown(self) -> bool {
        matches!(self, Self::SessionExpired | Self::SeqForgotten)
    }
}

/// The parts of a command with a size limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum LimitKind {
    /// A key, in bytes.
    Key,
    /// A value, in bytes.
    Value,
    /// The list of sessions to expire, in elements.
    Sessions,
    /// The conditions and operations of a transaction.
    Txn,
    /// All keys and values of a transaction, in bytes.
    TxnBytes,
    /// The list of keys to expire or to read, in elements.
    Keys,
    /// The list of keys to read, in bytes.
    KeyBytes,
}

impl fmt::Display for LimitKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Key => "key (bytes)",
            Self::Value => "value (bytes)",
            Self::Sessions => "list of sessions",
            Self::Txn => "transaction (conditions and operations)",
            Self::TxnBytes => "transaction (bytes)",
            Self::Keys => "list of keys",
            Self::KeyBytes => "list of keys (bytes)",
        })
    }
}
