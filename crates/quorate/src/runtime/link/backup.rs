//! Copies the shared state of a running node.

use std::time::Duration;

use quorate_dist_state::running::CopyState;
use quorate_machine::NodeMachine;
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
        let snapshot = encoding.await.map_err(|_| BackupError::Incomplete)?.map_err(|error| {
            if self.inner.dry_runs.is_some() {
                BackupError::StateMachine(error.0)
            } else {
                BackupError::TooLarge
            }
        })?;
        Ok(Backup::new(cluster, newest, snapshot))
    }
}
