//! Errors of the offline tools.

use std::io;

use quorate_core::{ClusterId, RestoreError};
use quorate_kv::OtherStateMachine;
use quorate_machine::internal::Unreadable;
use quorate_storage::{DataDirError, OpenError, WriteError};

use crate::load_state::LoadError;

/// Why a data directory was not read or changed. It is unchanged, except perhaps after
/// [`Self::Write`].
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum OfflineError {
    /// The directory does not exist, is in use, or belongs to another user.
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    /// No node has ever run on it.
    #[error("no node has ever run on this directory: pass the `--data-dir` of a node")]
    Unused,
    /// The journal cannot be read: it is damaged or of another release, or the disk fails.
    #[error("the data directory cannot be read; it was not changed")]
    Damaged(#[from] OpenError),
    /// The state is of another release, or no state at all.
    #[error("the state in the data directory cannot be read: use the release that wrote it")]
    State(#[from] RestoreError),
    /// The data has a state machine that this program does not have.
    #[error(
        "the data belongs to your custom state machine `{}`, and only your program can read it: call \
         `quorate::offline` there, as crates/quorate-offline/README.md shows",
        .0.theirs
    )]
    StateMachine(OtherStateMachine),
    /// The directory has data, which a restored backup would replace.
    #[error("a node has run on this directory: restore the backup to a new directory")]
    Used,
    /// The node has no cluster to recover.
    #[error(
        "this node never had a cluster, so there is nothing to recover: start it, or abort the \
         bootstrap if it hangs"
    )]
    NoCluster,
    /// The node lost its disk, and has received no data since.
    #[error(
        "this data directory has no data, because the node lost its old one: use the directory of another node"
    )]
    NoData,
    /// The node has a cluster, so the bootstrap is over and cannot be aborted.
    #[error(
        "this node has a cluster ({cluster}), so the bootstrap is over: start the node, and abort nothing \
         on the others; if the quorum is permanently lost, recover"
    )]
    Born {
        /// The cluster; [`ClusterId::NONE`] if the node received the log but not yet the cluster's
        /// id.
        cluster: ClusterId,
    },
    /// The directory belongs to a witness, which holds no data.
    #[error(
        "this directory belongs to a witness and holds no data: recover from a data node's directory, or \
         restore a backup if none is left"
    )]
    Witness,
    /// The state is too large for a snapshot.
    #[error("the state is too large for one snapshot")]
    TooLarge,
    /// The state could not be encoded.
    #[error("the state cannot be saved: {}", .0.0)]
    Unsaved(RestoreError),
    /// `earlier` is too high: no log indexes are left above it.
    #[error("that many earlier recoveries would exhaust the log indexes: give a lower number")]
    Spent,
    /// The directory could not be written. It is either unchanged or completely changed: inspect
    /// it.
    #[error(
        "the data directory could not be written; it is unchanged or completely changed: inspect \
         it"
    )]
    Write(#[from] WriteError),
    /// The backup could not be written. If a part of it was, no node starts on the directory until a restore succeeds.
    #[error("the backup is not restored: run the restore again before you start the node")]
    Restore(#[source] WriteError),
    /// The file system failed.
    #[error("the data directory cannot be read or written: check the disk")]
    Disk(#[from] io::Error),
}

impl OfflineError {
    pub(crate) fn of_load(error: LoadError) -> Self {
        match error {
            LoadError::Disk(error) => error.into(),
            LoadError::State(why) => why.into(),
        }
    }
}

impl From<Unreadable> for OfflineError {
    fn from(why: Unreadable) -> Self {
        why.state_machine.map_or(Self::State(why.error), Self::StateMachine)
    }
}
