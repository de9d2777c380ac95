//! The replication API: the state of writes and the progress of replicas.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use quorate_config::ReplicationMode;
use quorate_core::{LogId, NodeId};
use quorate_dist_state::Error;
use quorate_kv::{Answer, Failure, Request};
use quorate_replication::{ConsistencyLevel, Replica, WriteStatus};

use super::rolled_back_writes::RolledBackWrites;
use crate::runtime::error::read_result;
use crate::runtime::inner::Inner;

/// A handle to the replication; cheap to clone. All its methods are cancel safe.
#[derive(Debug, Clone)]
pub struct Replication {
    inner: Arc<Inner>,
}

/// The replication as the leader sees it.
#[derive(Debug, Clone, PartialEq, serde::Serialize)]
pub struct ReplicationStatus {
    /// The replication mode.
    pub mode: ReplicationMode,
    /// The queried node's default level for writes.
    pub consistency: ConsistencyLevel,
    /// The leader.
    pub master_node: NodeId,
    /// Each replica, the leader included.
    pub nodes: BTreeMap<NodeId, NodeLag>,
}

/// How far a replica is behind the leader.
#[derive(Debug, Clone, PartialEq, serde::Serialize)]
pub struct NodeLag {
    /// The age of the oldest entry that the leader has applied and this replica has not, in
    /// seconds; 0 if there is none.
    pub lag_seconds: f64,
    /// The progress in four positions: sent, received, durable and applied.
    pub replica: Replica,
}

impl Replication {
    pub(crate) const fn new(inner: Arc<Inner>) -> Self {
        Self { inner }
    }

    /// The progress of each replica, as the leader sees it.
    ///
    /// # Errors
    ///
    /// [`Error`], if no leader responded within `wait`.
    pub async fn status(&self, wait: Duration) -> Result<ReplicationStatus, Error> {
        let answer = self.inner.calls.request(Request::Replicas, wait).await;
        let (master_node, replicas) = read_result(answer, |answer| match answer {
            Answer::Replicas { leader, replicas } => Some((leader, replicas)),
            _ => None,
        })?;
        let nodes = replicas.into_iter().map(|replica| {
            let lag_seconds = replica.applied.lag.age.as_secs_f64();
            (replica.id.clone(), NodeLag { lag_seconds, replica })
        });
        let config = self.inner.current_config.get();
        Ok(ReplicationStatus {
            mode: config.replication.mode,
            consistency: config.replication.consistency,
            master_node,
            nodes: nodes.collect(),
        })
    }

    /// Waits until the write at `log_id` has reached `level`, for at most `wait`. Returns at once
    /// if it never can: see [`WriteStatus::state`]. Works across failovers.
    ///
    /// # Errors
    ///
    /// [`Indeterminate`](crate::errors::UnknownOutcome::Indeterminate) if the level is not reached in time: keep
    /// waiting. Any other error is about this call only, not about the write.
    pub async fn await_level(
        &self,
        log_id: LogId,
        level: ConsistencyLevel,
        wait: Duration,
    ) -> Result<WriteStatus, Error> {
        let answer = tokio::select! {
            biased;
            answer = self.inner.calls.request(Request::AwaitLevel { log_id, level }, wait) => answer,
            () = self.inner.stop.steps().stopping() => Answer::Failed(Failure::Stopping),
        };
        Ok(answer.result(status)?)
    }

    /// The state of the write at `log_id`, as the leader knows it. Another term at the same index
    /// is another write.
    ///
    /// # Errors
    ///
    /// [`Error`], if no leader responded within `wait`.
    pub async fn write_status(&self, log_id: LogId, wait: Duration) -> Result<WriteStatus, Error> {
        let answer = self.inner.calls.request(Request::WriteStatus { log_id }, wait).await;
        read_result(answer, status)
    }
}

fn status(answer: Answer) -> Option<WriteStatus> {
    if let Answer::Status(status) = answer { Some(status) } else { None }
}

/// Rolled-back writes of this node, which are lost unless they are written again.
#[must_use]
pub fn rolled_back_writes(replication: &Replication) -> RolledBackWrites {
    RolledBackWrites::new(replication.inner.clone())
}
