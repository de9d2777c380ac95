//! The traits that users implement: the state machine, the clock, the log as an election sees it.

use std::future::Future;
use std::pin::Pin;

use bytes::Bytes;

use crate::consensus::configuration::Configuration;
use crate::id::{LogId, LogIndex, NodeId};
use crate::time::{ClusterTime, Instant};

/// A boxed future, which keeps traits with asynchronous methods object-safe.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// The log as an election sees it. The election borrows the log for each decision, because a cached
/// copy could be out of date.
pub trait LogView {
    /// The id of the last entry, durable or not.
    fn tip(&self) -> LogId;

    /// The configuration in force: that of the newest configuration entry, committed or not.
    fn configuration(&self) -> &Configuration;

    /// The commit index: entries up to here are known to be committed.
    fn commit(&self) -> LogIndex;

    /// The last index that is durable on the node's own disk. The default is for a log in memory.
    fn held(&self) -> LogIndex {
        LogIndex::ZERO
    }

    /// Whether `id` may campaign and lead: by the configuration in force, or by an earlier
    /// configuration if the later ones are not known to be committed.
    ///
    /// Earlier configurations count because only the removed node itself may have the removal in
    /// its log. Until the removal is committed, possibly no other node can win an election (Ongaro
    /// 2014, section 4.2.2). The default is for a log with a fixed configuration.
    fn may_lead(&self, id: &NodeId) -> bool {
        self.configuration().may_lead(id)
    }
}

/// The id and the time of the entry that is being applied.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Applied {
    /// The id of the entry.
    pub id: LogId,
    /// The cluster time of the entry.
    pub time: ClusterTime,
}

/// A deterministic state machine that reads encoded commands: all replicas compute the same state from the same
/// entries. `quorate_raft::StateMachine` has typed commands, and encodes them for you.
///
/// The state may depend only on the arguments: never on a clock, on randomness or on the iteration
/// order of a hash map.
pub trait RawStateMachine: Send {
    /// Applies a committed command and returns the answer for its client. A command that cannot be
    /// decoded must leave the state unchanged on all replicas.
    fn apply(&mut self, at: Applied, command: &[u8]) -> Bytes;

    /// Encodes the whole state.
    fn snapshot(&self) -> Bytes;

    /// Like [`snapshot`](Self::snapshot), but `None` if the state cannot be saved now. The node then keeps its log, and
    /// asks again later.
    fn try_snapshot(&self) -> Option<Bytes> {
        Some(self.snapshot())
    }

    /// Replaces the state with a state that [`snapshot`](Self::snapshot) encoded.
    ///
    /// # Errors
    ///
    /// [`RestoreError`]; the state is unchanged.
    fn restore(&mut self, snapshot: &[u8]) -> Result<(), RestoreError>;

    /// A digest of the state. At the same index all replicas must have the same digest, also while
    /// they run different releases.
    ///
    /// Replicas compare digests every few seconds. A replica with another digest than a quorum
    /// treats its state as damaged. If the state is large, update the digest with each change
    /// instead of computing it from the whole state. A constant switches the comparison off.
    fn digest(&self) -> u64;
}

/// The state could not be restored and is unchanged.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("the state cannot be read: {0}")]
pub struct RestoreError(pub String);

/// A driver's clock: monotonic, with an arbitrary start. It goes on while the machine is suspended.
pub trait Clock: Send + Sync {
    /// The current time.
    fn now(&self) -> Instant;
}
