//! The methods that only a remote client has: connecting, and following a write to its consistency level.

use std::time::Duration;

use quorate_core::{ConsistencyLevel, LogId, NodeId, WriteStatus};

use super::Dial;
use crate::state::State;

/// # Remote clients
impl<L: Dial> State<L> {
    /// Builds a client with a token, or for a cluster whose name is not `quorate`.
    #[must_use]
    pub fn builder() -> L::Builder {
        L::builder()
    }

    /// Connects to one of the nodes, within 5 s. `addresses` lists their cluster ports as `host:port`.
    ///
    /// # Errors
    ///
    /// The error names a node and why it could not be reached. The call fails at once if every node refuses
    /// this client permanently.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    ///
    /// # Panics
    ///
    /// Without any address, or outside of a tokio runtime with time and network.
    pub async fn connect<A: Into<String>>(
        addresses: impl IntoIterator<Item = A>,
    ) -> Result<Self, L::Unreachable> {
        L::dial(addresses.into_iter().map(Into::into).collect()).await
    }

    /// The connected node. `None` while the client is connecting.
    #[must_use]
    pub fn node(&self) -> Option<NodeId> {
        self.link.node()
    }

    /// Waits until the write at `log_id` has reached `level`, for at most `wait` and one minute.
    /// Returns early if it can no longer reach the level: check [`WriteStatus::state`].
    ///
    /// # Errors
    ///
    /// [`Indeterminate`](quorate_kv::UnknownOutcome::Indeterminate) if the time is up: call again. `Failed`
    /// means that this call failed, and says nothing about the write.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    pub async fn await_level(
        &self,
        log_id: LogId,
        level: ConsistencyLevel,
        wait: Duration,
    ) -> Result<WriteStatus, L::WriteError> {
        self.link.await_level(log_id, level, wait).await
    }

    /// Returns the state of the write at `log_id`, as known to the leader.
    pub async fn write_status(&self, log_id: LogId) -> Result<WriteStatus, L::ReadError> {
        self.link.write_status(log_id, self.wait).await
    }
}
