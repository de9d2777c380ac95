//! Errors: why a node stopped, and why a call failed.

use quorate_core::DiskLossRisk;
use quorate_dist_state::Error;
use quorate_kv::{Answer, Failure, NotDone, UnknownOutcome};

/// Why a running node stopped.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum StopReason {
    /// It was asked to stop.
    #[error("asked to stop")]
    Asked,
    /// The disk failed, so the node can make no further promises.
    #[error("the journal failed: {0}")]
    Storage(String),
    /// This release cannot read the leader's snapshot, or a command in the log. Upgrade this node.
    #[error("{0}")]
    Snapshot(String),
    /// The disk is full, so the node can make no further promises.
    #[error("the disk is full: free space and start again; nothing acknowledged is lost")]
    DiskFull,
    /// Another process uses this node id.
    #[error("{0}")]
    DuplicateId(String),
    /// The data directory was restored from an old copy. It has a new disk id now: start the node
    /// again, and it rejoins by itself as a node that lost its disk.
    #[error(
        "the data directory was restored from an old copy: start the node again, and it rejoins"
    )]
    RestoredFromOldCopy,
    /// The data directory was restored from an old copy, or its state diverged, and this node
    /// cannot rejoin by itself.
    #[error(
        "the data directory was restored from an old copy, or its state diverged; {}",
        DiskLossRisk::UnnamedDisk.why()
    )]
    Stranded,
    /// The state of this node diverged from the others'. Start the node again. If only its memory was
    /// [damaged](quorate_machine::NodeEvent::StateDamaged), it loads the state from its disk. Otherwise its data was
    /// set aside, and it rejoins by itself as a node that lost its disk.
    #[error(
        "the state of this node diverged from the others', or its memory is damaged: start the node again, and it rejoins"
    )]
    Diverged,
    /// A bug in quorate; the log shows where. Acknowledged writes are on the disk.
    #[error("the node panicked: this is a bug, and the log shows where; start the node again")]
    Panicked,
    /// The tokio runtime of the node has ended. Acknowledged writes are on the disk.
    #[error(
        "the tokio runtime of the node has shut down: start the node on a runtime that outlives it"
    )]
    RuntimeEnded,
    /// The program's state machine panicked. A restart would apply the same command again, so deploy a fixed build.
    #[error("{0}")]
    StateMachinePanicked(String),
    /// [`recover_live`](crate::Node::recover_live) has turned the data directory into a new cluster. Start the node again.
    #[error("the cluster was recovered from this node's data: start the node again")]
    Recovered,
    /// [`recover_live`](crate::Node::recover_live) stopped the node, but did not recover the cluster. Start the node again.
    #[error("the cluster was not recovered ({0}): start the node again")]
    NotRecovered(String),
}

impl StopReason {
    pub(crate) fn of_panic(panic: Box<dyn std::any::Any + Send>) -> Self {
        let panic = panic.downcast::<quorate_machine::internal::StateMachinePanic>();
        panic.map_or(Self::Panicked, |panic| Self::StateMachinePanicked(panic.0))
    }
}

/// Runs `work`, and turns a panic into the reason to stop.
pub(crate) fn catching<T>(work: impl FnOnce() -> T) -> Result<T, StopReason> {
    std::panic::catch_unwind(std::panic::AssertUnwindSafe(work)).map_err(StopReason::of_panic)
}

/// Why a leadership transfer did not succeed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum TransferError {
    /// The leader keeps leading, or there is none.
    #[error(transparent)]
    Failed(Failure),
    /// The target or another node may have taken over: check which node leads.
    #[error(transparent)]
    Unknown(UnknownOutcome),
}

impl From<NotDone> for TransferError {
    fn from(error: NotDone) -> Self {
        match error {
            NotDone::Failed(failure) => Self::Failed(failure),
            NotDone::Unknown(outcome) => Self::Unknown(outcome),
        }
    }
}

/// Extracts the result of a read with `pick`. A read has no effect, so its outcome is never unknown.
pub(crate) fn read_result<T>(
    answer: Answer,
    pick: impl FnOnce(Answer) -> Option<T>,
) -> Result<T, Error> {
    answer.result(pick).map_err(|error| match error {
        NotDone::Failed(failure) => failure.into(),
        NotDone::Unknown(_) => Failure::ForwardLost.into(),
    })
}
