//! Copies the shared state and the multi-master data of a running node.

use std::time::Duration;

use quorate_dist_state::Error;
use quorate_machine::internal::{STATE_DAMAGED, SnapshotError, copy_state, split_snapshot};
use quorate_machine::{NodeInput, NodeMachine};
use quorate_offline::Backup;
use quorate_offline::internal::new_backup;
use quorate_status::internal::has_masters;

use super::embedded::Embedded;

/// Why there is no backup.
#[derive(Debug, Clone, thiserror::Error)]
#[non_exhaustive]
pub enum BackupError {
    /// No leader confirmed the newest revision in time, or this node did not reach it.
    #[error(transparent)]
    Read(#[from] Error),
    /// This node is a witness, is copying the state, or lacks multi-master data that another node has.
    #[error("this node has no complete copy of the state: query another data node")]
    Incomplete,
    /// The sessions and locks alone take more than 1 GiB, or the multi-master data does.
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

impl Embedded {
    pub(crate) async fn backup(&self, wait: Duration) -> Result<Backup, BackupError> {
        if self.inner.config.cluster.witness {
            return Err(BackupError::Incomplete);
        }
        let backup = self.copy_shared_state(wait).await?;
        #[cfg(feature = "multi-master")]
        if let Some(data) = self.inner.merged.get() {
            return add_multi_master_data(backup, data.merged().clone(), wait).await;
        }
        if has_masters(&self.inner.published.status()) {
            return Err(BackupError::Incomplete);
        }
        Ok(backup)
    }

    async fn copy_shared_state(&self, wait: Duration) -> Result<Backup, BackupError> {
        let copy = |machine: &NodeMachine| Some(copy_state(machine));
        let (image, newest) = self.in_newest_state(wait, copy).await?;
        let image = image.ok_or(BackupError::Incomplete)?;
        let cluster = self.inner.published.status().cluster.ok_or(BackupError::Incomplete)?;
        let encoding = quorate_tokio::blocking(move || split_snapshot(image));
        match encoding.await.map_err(|_| BackupError::Incomplete)? {
            Ok(snapshot) => Ok(new_backup(cluster, newest, snapshot)),
            Err(SnapshotError::Damaged) => {
                let input = NodeInput::Decoded(STATE_DAMAGED);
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

#[cfg(feature = "multi-master")]
async fn add_multi_master_data(
    mut backup: Backup,
    data: quorate_multi_master::Merged,
    wait: Duration,
) -> Result<Backup, BackupError> {
    let caught_up = async {
        // The wait for a silent master ends without any change of the data.
        while !data.has_caught_up() {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    tokio::time::timeout(wait, caught_up).await.map_err(|_| BackupError::Incomplete)?;
    if data.writes() > 0 || data.size_bytes() > 0 {
        let encoding =
            quorate_tokio::blocking(move || quorate_multi_master::internal::back_up(&data));
        let encoded = encoding.await.map_err(|_| BackupError::Incomplete)?;
        quorate_offline::internal::multi_master::add_to(
            &mut backup,
            encoded.ok_or(BackupError::TooLarge)?,
        );
    }
    Ok(backup)
}
