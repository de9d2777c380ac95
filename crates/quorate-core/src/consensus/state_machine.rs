//! The replicated state machine, to which committed commands are applied.

use bytes::Bytes;

use crate::id::LogId;
use crate::time::ClusterTime;

/// The ID and the time of the entry that is being applied.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Applied {
    /// The ID of the entry.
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
    /// Applies a committed command and returns the response for its client. A command that cannot be
    /// decoded must leave the state unchanged on all replicas.
    fn apply(&mut self, at: Applied, command: &[u8]) -> Bytes;

    /// Encodes the whole state.
    fn snapshot(&self) -> Bytes;

    /// Like [`snapshot`](Self::snapshot), but `None` if the state cannot be saved now. The node then keeps its log, and
    /// tries again later.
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
    /// Replicas compare digests every few seconds. A replica whose digest differs from that of a quorum treats its
    /// state as damaged. If the state is large, update the digest with each change instead of computing it from the
    /// whole state. A constant switches the comparison off.
    fn digest(&self) -> u64;
}

/// The state could not be restored and is unchanged.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("the state cannot be read: {0}")]
pub struct RestoreError(pub String);
