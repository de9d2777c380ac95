//! Why a master failed to start, and why it stopped.

use quorate_core::NodeId;
use quorate_tokio::{BindError, DataDirError, JournalError};

/// Why a master failed to start. Nothing is left running, and no port is bound.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum MultiMasterStartError {
    /// The data directory cannot be used. Most likely another process uses it.
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    /// The journal cannot be opened.
    #[error(transparent)]
    Journal(#[from] JournalError),
    /// The data directory was opened and then failed.
    #[error("the data directory failed: {0}")]
    Disk(String),
    /// A later release has written the journal.
    #[error("this release cannot read the journal ({0}); start the release that wrote it")]
    Unreadable(String),
    /// The data directory belongs to another master.
    #[error("the data directory belongs to {theirs}, not to {ours}: give each master its own")]
    OtherMaster {
        /// The requested name.
        ours: NodeId,
        /// The name in the data directory.
        theirs: NodeId,
    },
    /// The port cannot be bound.
    #[error(transparent)]
    Bind(#[from] BindError),
}

/// Why a master ended.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum End {
    /// It was stopped, or its last handle was dropped.
    Asked,
    /// The disk failed or is full. Repair the disk and start the master again.
    Disk(String),
    /// Another process uses the same name.
    DuplicateId,
    /// quorate has a bug. The log shows where it panicked.
    Panicked,
    /// The tokio runtime on which it was started has shut down.
    RuntimeEnded,
}
