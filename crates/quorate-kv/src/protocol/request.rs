//! The requests of clients, and the consistency levels of reads.

use std::time::Duration;

use bytes::Bytes;
use quorate_core::{Change, ConsistencyLevel, FencingToken, LogId, NodeId, millis};
use serde::{Deserialize, Serialize};

use super::command::Command;
use super::item::Revision;
use super::key_scan::KeyScan;

/// A request of a client.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Request {
    /// Change the shared state.
    Write {
        /// The command.
        command: Command,
        /// The copies that must be on disk before the write is acknowledged.
        level: ConsistencyLevel,
    },
    /// Read the shared state.
    Read {
        /// The query.
        query: Query,
        /// The required freshness.
        level: ReadLevel,
    },
    /// Change the membership. Acknowledged when the change is complete and committed.
    Change(Change),
    /// Transfer leadership.
    TransferLeadership {
        /// The target; `None` for the best one.
        to: Option<NodeId>,
    },
    /// Wait until the write at `log_id` has reached `level`, or never can.
    AwaitLevel {
        /// Its entry.
        log_id: LogId,
        /// The required copies.
        level: ConsistencyLevel,
    },
    /// Query the status of the write at `log_id`.
    WriteStatus {
        /// Its entry.
        log_id: LogId,
    },
    /// Query the progress of each replica.
    Replicas,
    /// List the rolled-back writes of the queried node that are lost, or may be. Never forwarded.
    Rejected {
        /// A batch to forget before listing.
        settled: Option<LogId>,
    },
}

impl Request {
    /// Whether the request can change the cluster, so that its outcome can be unknown.
    #[must_use]
    pub const fn mutates(&self) -> bool {
        matches!(self, Self::Write { .. } | Self::Change(_) | Self::TransferLeadership { .. })
    }

    /// Whether the response may take as long as the slowest voter.
    #[must_use]
    pub const fn waits_for_copies(&self) -> bool {
        matches!(
            self,
            Self::Write { level: ConsistencyLevel::Strong, .. } | Self::AwaitLevel { .. }
        )
    }
}

/// A query of the shared state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Query {
    /// One key. While `KEY` has a deadline, the virtual key `\0quorate/ttl/KEY` holds its remaining milliseconds as a
    /// decimal number.
    Get {
        /// The key.
        key: Bytes,
    },
    /// Keys under a prefix, in order.
    Range {
        /// The prefix; empty for all.
        prefix: Bytes,
        /// Only keys after this one.
        after: Option<Bytes>,
        /// The maximum number of keys.
        limit: u32,
    },
    /// Only the revision of the state.
    Revision,
    /// A ticket in the queue of a lock.
    Ticket {
        /// The name of the lock.
        name: Bytes,
        /// The ticket.
        ticket: FencingToken,
    },
    /// The locks that are held, under a prefix, in order.
    Locks {
        /// The prefix; empty for all.
        prefix: Bytes,
        /// Only locks after this one.
        after: Option<Bytes>,
    },
    /// A page of keys with their TTLs. The result is [`Found::Listed`](crate::Found::Listed).
    Scan(KeyScan),
    /// Up to [`GET_MANY_MAX`](crate::GET_MANY_MAX) keys. The result is [`Found::Listed`](crate::Found::Listed), with those
    /// that exist in the same order. It is cut off like a page if they are too large.
    GetMany {
        /// The keys.
        keys: Vec<Bytes>,
    },
    /// The number and the size of the keys under a prefix. It takes O(keys).
    Count {
        /// The prefix; empty for all.
        prefix: Bytes,
    },
    /// As [`Locks`](Self::Locks), with the owners that wait for each.
    Queues {
        /// The prefix; empty for all.
        prefix: Bytes,
        /// Only locks after this one.
        after: Option<Bytes>,
    },
}

impl Query {
    /// Whether a node of 0.1.3 can't decode the query. It would never respond, so it must not be sent one.
    #[must_use]
    pub const fn is_new_in_0_2(&self) -> bool {
        match self {
            Self::Get { .. }
            | Self::Range { .. }
            | Self::Revision
            | Self::Ticket { .. }
            | Self::Locks { .. } => false,
            Self::Scan(_) | Self::GetMany { .. } | Self::Count { .. } | Self::Queues { .. } => true,
        }
    }
}

/// The freshness of a read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub enum ReadLevel {
    /// Includes every write acknowledged before the read began. Costs one round trip to a majority.
    #[default]
    Linearizable,
    /// The applied state of the queried node; may be old.
    Local,
    /// As `Linearizable`, but without a round trip while the leader holds a lease. Relies on clocks
    /// that drift apart by no more than `election.drift`.
    Lease,
    /// Includes every write acknowledged more than `max_age_ms` before the read began, except for at most `max_entries`
    /// of them. The node serves the read itself, and queries the leader for the newest revision at most once per
    /// `max_age_ms`.
    Bounded {
        /// The maximum age in milliseconds, by the queried node's clock.
        max_age_ms: u64,
        /// How many of the newest changes may be missing. A node that is slightly behind can then respond at once.
        max_entries: u64,
    },
    /// Includes everything that the caller has seen, at any node. The node serves the read itself as soon as its state
    /// has reached `seen`.
    Session {
        /// The highest revision in any response to the caller.
        seen: Revision,
    },
    /// The leader's state with its uncommitted entries, so the result may be rolled back. Includes
    /// `eventual` writes as soon as they are acknowledged. The cost for the leader grows with the
    /// number of entries that it has not applied yet.
    Dirty,
}

/// The staleness that a [bounded](ReadLevel::Bounded) read may have. A [`Duration`] converts to a maximum age.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Staleness {
    /// The read includes every write that was acknowledged longer ago than this.
    pub max_age: Duration,
    /// How many of the newest of those writes may be missing.
    pub max_entries: u64,
}

impl From<Duration> for Staleness {
    fn from(max_age: Duration) -> Self {
        Self { max_age, max_entries: 0 }
    }
}

impl From<Staleness> for ReadLevel {
    fn from(Staleness { max_age, max_entries }: Staleness) -> Self {
        Self::Bounded { max_age_ms: millis(max_age), max_entries }
    }
}
