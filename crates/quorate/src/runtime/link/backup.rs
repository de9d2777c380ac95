//! Copies the shared state of a running node.

use std::time::Duration;

use quorate_dist_state::running::CopyState;
use quorate_machine::internal::SnapshotError;
use quorate_machine::{DecodedState, NodeInput, NodeMachine};
use quorate_offline::Backup;

use super::embedded::Embedded;
use crate::runtime::error::ReadError;

/// Why there is no backup.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum BackupError {
    /// No leader confirmed the newest revision in time, or this node did not reach it.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// This node is a witness, or is copying the state from another node.
    #[error("this node has no complete copy of the state: query another data node")]
    Incomplete,
    /// The sessions and locks alone take more than 1 GiB.
    #[error("the state is too large for a backup: copy the data directory of a stopped node")]
    TooLarge,
    /// The program's state machine cannot be saved.
    #[error("{0}")]
    StateMachine(String),
    /// The state in this node's memory doesn't match its digest. The node stops with
    /// [`StopReason::Diverged`](crate::errors::StopReason::Diverged), and loads the state from its disk at its next start.
    #[error(
        "the state in this node's memory is damaged: back up another node, and test this machine's memory"
    )]
    Damaged,
}

impl CopyState for Embedded {
    type Backup = Result<Backup, BackupError>;

    async fn backup(&self, wait: Duration) -> Result<Backup, BackupError> {
        if self.inner.config.cluster.witness {
            return Err(BackupError::Incomplete);
        }
        let copy = |machine: &NodeMachine| Some(machine.copy_state());
        let (image, newest) = self.in_newest_state(wait, copy).await?;
        let image = image.ok_or(BackupError::Incomplete)?;
        let cluster = self.inner.published.status().cluster.ok_or(BackupError::Incomplete)?;
        let encoding = quorate_tokio::blocking(move || image.split());
        match encoding.await.map_err(|_| BackupError::Incomplete)? {
            Ok(snapshot) => Ok(Backup::new(cluster, newest, snapshot)),
            Err(SnapshotError::Damaged) => {
                let input = NodeInput::Decoded(DecodedState::DAMAGED);
                // An error means that the node has stopped.
                let _ = self.inner.calls.inputs().send(input.into()).await;
                Err(BackupError::Damaged)
            }
            Err(SnapshotError::Unencodable(error)) if self.inner.dry_runs.is_some() => {
                Err(BackupError::StateMachine(error.0))
            }
            Err(SnapshotError::Unencodable(_)) => Err(BackupError::TooLarge),
        }
    }
}
