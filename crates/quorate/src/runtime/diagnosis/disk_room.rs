//! The free space that a node needs, which backups on the same disk must leave.

use std::time::Duration;

use quorate_status::Problem;
use quorate_storage::internal::Room;
use quorate_tokio::blocking;

use crate::runtime::handles::Node;

/// `None` if the node has no data directory, or can't read it. This waits for as long as the file system hangs.
pub async fn disk_room(node: Node) -> Option<Room> {
    let directory = node.inner.journal_directory.clone()?;
    let content_max = node.inner.symptoms.journal_bytes_max();
    let segment_bytes = node.inner.config.storage.segment_bytes;
    blocking(move || Room::measure(&directory, content_max, segment_bytes)).await.ok()?.ok()
}

/// What a client has done with a backup from this node.
#[derive(Debug, Clone, Copy)]
pub enum BackupOutcome {
    /// It has stored it.
    Completed,
    /// It has refused it, because the disk lacks room.
    Refused,
    /// It has failed for another reason.
    Failed,
}

/// The health summary shows a backup that was not completed, until the next one.
pub fn report_backup(node: &Node, outcome: BackupOutcome) {
    let symptoms = &node.inner.symptoms;
    symptoms.end_incident(Problem::BackupRefused);
    symptoms.end_incident(Problem::BackupFailed);
    let (problem, text) = match outcome {
        BackupOutcome::Completed => return,
        BackupOutcome::Refused => {
            (Problem::BackupRefused, "a backup was refused for lack of disk space")
        }
        BackupOutcome::Failed => (Problem::BackupFailed, "a backup has failed"),
    };
    symptoms.incident(problem, text, SHOWN_FOR);
}

/// Until the next daily backup, which may come from another node.
const SHOWN_FOR: Duration = Duration::from_secs(26 * 3_600);
