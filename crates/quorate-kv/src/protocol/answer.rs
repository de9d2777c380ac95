//! The responses to requests. Each request succeeds, fails, or has an unknown outcome.

use bytes::Bytes;
use quorate_core::{
    Configuration, ConsistencyLevel, FencingToken, LogId, NodeId, Replica, RolledBackEntries, Term,
    Unanswered, WriteStatus,
};
use serde::{Deserialize, Serialize};

use super::failure::{Failure, UnknownOutcome};
use super::item::{Item, Listed, Revision};
use super::key_change::{Seen, Watched};
use super::reply::Reply;
use super::write_result::WriteResponse;

/// The response to a request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Answer {
    /// Committed and applied; or, at [`ConsistencyLevel::Eventual`], on the leader's disk.
    Written {
        /// The state machine's result; [`Reply::Pending`] if the command is not applied yet, or if the result
        /// is too large to be sent.
        reply: Reply,
        /// The entry that holds the command.
        at: LogId,
        /// The level reached: the requested one, or a higher one.
        reached: ConsistencyLevel,
        /// The nodes known to hold it on disk.
        acked: Vec<NodeId>,
    },
    /// The result of a read.
    Found {
        /// The data.
        found: Found,
        /// The revision of the state that was read.
        revision: Revision,
    },
    /// The request had no effect and will have none.
    Failed(Failure),
    /// The request may have taken effect, or may still do so.
    Unknown(UnknownOutcome),
    /// The membership was changed.
    Changed {
        /// The entry that completed the change.
        at: LogId,
        /// The new configuration.
        configuration: Configuration,
    },
    /// Leadership was transferred.
    TransferCompleted {
        /// The new leader.
        leader: NodeId,
        /// Its term.
        term: Term,
    },
    /// The state of a write.
    Status(WriteStatus),
    /// The progress of each replica.
    Replicas {
        /// The leader that responded.
        leader: NodeId,
        /// All replicas, including the leader.
        replicas: Vec<Replica>,
    },
    /// The rolled-back writes of the node, ordered by ID.
    Rejected(Vec<RolledBackEntries>),
}

/// A request that did not succeed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NotDone {
    /// The request had no effect and will have none.
    #[error(transparent)]
    Failed(Failure),
    /// The request may have taken effect, or may still do so.
    #[error(transparent)]
    Unknown(UnknownOutcome),
}

impl From<NotDone> for Unanswered {
    fn from(error: NotDone) -> Self {
        match &error {
            NotDone::Failed(failure) => failure.into(),
            NotDone::Unknown(outcome) => Self::Unknown(outcome.to_string()),
        }
    }
}

impl Answer {
    /// Extracts the result from the response with `pick`.
    ///
    /// # Errors
    ///
    /// [`NotDone`]. The outcome is also unknown if the response belongs to another request, which is a bug.
    pub fn result<T>(self, pick: impl FnOnce(Self) -> Option<T>) -> Result<T, NotDone> {
        match self {
            Self::Failed(failure) => Err(NotDone::Failed(failure)),
            Self::Unknown(outcome) => Err(NotDone::Unknown(outcome)),
            answer => pick(answer).ok_or_else(|| {
                tracing::error!("a request got the response to another request: this is a bug");
                NotDone::Unknown(UnknownOutcome::Stopping)
            }),
        }
    }

    /// The result of a [write](crate::Request::Write), as in [`result`](Self::result).
    pub fn into_write_response(self) -> Result<WriteResponse, NotDone> {
        self.result(|answer| match answer {
            Self::Written { reply, at: log_id, reached, acked } => {
                Some(WriteResponse { reply, log_id, reached, acked })
            }
            _ => None,
        })
    }

    /// The revision that the response reveals to its client, if any.
    #[must_use]
    pub const fn revision(&self) -> Option<Revision> {
        match self {
            Self::Found { revision, .. } => Some(*revision),
            Self::Written { reply, .. } => reply.revision(),
            _ => None,
        }
    }

    /// Returns a small response in place of this one, which is too large for the connection or for its full queue.
    /// `None` if this response is small already.
    #[must_use]
    pub fn instead(&self, is_too_large: bool) -> Option<Self> {
        match self {
            // A read changed nothing, so the client can repeat it.
            Self::Found { .. } => Some(Self::Failed(Failure::Overloaded)),
            Self::Written { reply: Reply::Pending, .. }
            | Self::Failed(_)
            | Self::Unknown(_)
            | Self::Changed { .. }
            | Self::TransferCompleted { .. }
            | Self::Status(_)
            | Self::Replicas { .. }
            | Self::Rejected(_) => None,
            Self::Written { at, reached, acked, .. } if is_too_large => Some(Self::Written {
                reply: Reply::Pending,
                at: *at,
                reached: *reached,
                acked: acked.clone(),
            }),
            Self::Written { .. } => Some(Self::Unknown(UnknownOutcome::ForwardLost)),
        }
    }

    /// The approximate size of the keys and values in a read's result.
    #[must_use]
    pub fn bytes(&self) -> usize {
        match self {
            Self::Found { found: Found::Item(Some(item)), .. } => item.value.len(),
            Self::Found { found: Found::Page { items, .. }, .. } => {
                items.iter().map(|(key, item)| key.len() + item.value.len()).sum()
            }
            Self::Found { found: Found::Listed { items, .. }, .. } => {
                items.iter().map(|listed| listed.key.len() + listed.item.value.len()).sum()
            }
            _ => 0,
        }
    }
}

/// The data that a read returned.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Found {
    /// The item of a key; `None` if the key does not exist.
    Item(Option<Item>),
    /// Keys under a prefix.
    Page {
        /// The keys with their items, in order.
        items: Vec<(Bytes, Item)>,
        /// Whether more follow.
        more: bool,
    },
    /// Only the revision.
    Revision,
    /// The state of a ticket.
    Ticket(TicketState),
    /// Held locks, in order.
    Locks {
        /// The locks.
        locks: Vec<LockInfo>,
        /// Whether more follow.
        more: bool,
    },
    /// Never sent. It keeps the later variants at the positions at which 0.1.3 decodes them.
    Unused,
    /// A number that changes with the watched keys and locks.
    Changed(u64),
    /// Changes of watched keys; none if nothing changed in time.
    Watched {
        /// The changes, in order.
        changes: Vec<Watched>,
        /// The client has seen all changes up to here.
        seen: Seen,
    },
    /// Keys with their items and TTLs.
    Listed {
        /// The keys, in the order of the query.
        items: Vec<Listed>,
        /// Whether further keys didn't fit.
        more: bool,
    },
    /// The result of a count.
    Count {
        /// The number of keys.
        keys: u64,
        /// The total length of those keys and their values.
        bytes: u64,
    },
    /// Held locks with their waiters, in order.
    Queues {
        /// The locks.
        locks: Vec<QueuedLock>,
        /// Whether more follow.
        more: bool,
    },
}

/// Where a ticket stands in the queue of its lock.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum TicketState {
    /// The command that created the ticket is not applied yet.
    NotApplied,
    /// Other tickets are ahead.
    Waits,
    /// The ticket holds the lock.
    Holds,
    /// The ticket was released or has expired.
    Gone,
}

/// A held lock.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LockInfo {
    /// The name of the lock.
    pub name: Bytes,
    /// The owner.
    pub owner: Bytes,
    /// The ticket of the holder, which is its fencing token.
    pub ticket: FencingToken,
    /// The lock expires after this time, unless the holder extends it.
    pub expires_in_ms: u64,
    /// How many tickets wait for the lock.
    pub waiters: u64,
}

/// A held lock, and who waits for it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueuedLock {
    /// The lock and its holder.
    pub held: LockInfo,
    /// The owners of the first 100 waiters, the next holder first.
    pub waiting: Vec<Bytes>,
}

/// How many of its waiters a [`QueuedLock`] names.
pub const WAITERS_NAMED_MAX: usize = 100;

impl From<LockInfo> for QueuedLock {
    fn from(held: LockInfo) -> Self {
        Self { held, waiting: Vec::new() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_answer_that_cannot_be_sent_still_tells_whether_the_write_took_effect() {
        let written = |reply| Answer::Written {
            reply,
            at: LogId::new(3, 7),
            reached: ConsistencyLevel::Quorum,
            acked: Vec::new(),
        };
        let large = written(Reply::StateMachine { answer: "x".into(), revision: Revision(5) });
        assert_eq!(large.instead(true), Some(written(Reply::Pending)));
        // A retry in a session gets the whole response.
        assert_eq!(large.instead(false), Some(Answer::Unknown(UnknownOutcome::ForwardLost)));
        assert_eq!(written(Reply::Pending).instead(true), None);
        let found = Answer::Found { found: Found::Revision, revision: Revision(5) };
        assert_eq!(found.instead(false), Some(Answer::Failed(Failure::Overloaded)));
    }
}
