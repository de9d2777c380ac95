//! Exit codes of `quorated`, for service managers and scripts.

use std::io::ErrorKind;
use std::process::ExitCode;

use quorate::errors::{DataDirError, OpenError, StartError, StopReason};
use quorate::internal::KeyringError;
use quorate::merged;
use quorate_machine::NodeError;

/// Why a node stopped without an error.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum End {
    /// A signal asked it to stop.
    Requested,
    /// Its data was restored from an old copy, has diverged, or was recovered. It must join the cluster again.
    Rejoin,
}

/// The exit code of a failed process, and its error message.
pub(crate) type Failure = (Exit, String);

/// Why the process failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Exit {
    /// Wrong flags or configuration. A restart does not help.
    Usage = 64,
    /// The data directory is damaged and the other nodes cannot replace its data, or another
    /// release wrote it.
    Damaged = 65,
    /// Another process uses the data directory.
    Locked = 66,
    /// Another node uses this node id.
    DuplicateId = 67,
    /// The data directory belongs to another node.
    Foreign = 68,
    /// An address, a port, a certificate or the keyring file is not available, perhaps only temporarily, so a
    /// restart can help.
    Unavailable = 69,
    /// Any other reason: the data directory cannot be used at the moment, or a bug.
    Internal = 70,
}

impl Exit {
    pub(crate) fn of_api(error: &quorate_api::ApiStartError) -> Self {
        match error {
            quorate_api::ApiStartError::Node(error) => Self::of_start(error),
            _ => Self::Unavailable,
        }
    }

    fn of_start(error: &StartError) -> Self {
        match error {
            // The keyring is often on the disk of the data directory, which may not be mounted yet.
            StartError::Keyring(KeyringError::File { .. })
            | StartError::Bind(_)
            | StartError::Tls(_) => Self::Unavailable,
            StartError::NothingEnabled
            | StartError::Config(_)
            | StartError::Tags(_)
            | StartError::NoDataDir
            | StartError::NoSrv { .. }
            | StartError::Keyring(_)
            | StartError::Id(_) => Self::Usage,
            StartError::DataDir(error)
            | StartError::Merged(merged::MultiMasterStartError::DataDir(error)) => {
                Self::of_data_dir(error)
            }
            StartError::Journal(error)
            | StartError::Merged(merged::MultiMasterStartError::Journal(error)) => {
                Self::of_journal(error)
            }
            StartError::Merged(merged::MultiMasterStartError::Unreadable(_))
            | StartError::LostPower { .. }
            | StartError::Node(NodeError::Snapshot(_) | NodeError::StateMachine(_)) => {
                Self::Damaged
            }
            StartError::Merged(merged::MultiMasterStartError::OtherMaster { .. })
            | StartError::Node(
                NodeError::OtherNode { .. } | NodeError::OfWitness | NodeError::HoldsData,
            ) => Self::Foreign,
            _ => Self::Internal,
        }
    }

    const fn of_journal(error: &OpenError) -> Self {
        match error {
            // The data is intact: with free space or a working disk the node starts.
            OpenError::Full { .. } | OpenError::Disk { .. } => Self::Internal,
            _ => Self::Damaged,
        }
    }

    fn of_data_dir(error: &DataDirError) -> Self {
        match error {
            DataDirError::Locked { .. } => Self::Locked,
            // The path is wrong.
            DataDirError::Unusable { source, .. }
                if matches!(source.kind(), ErrorKind::NotADirectory | ErrorKind::InvalidInput) =>
            {
                Self::Usage
            }
            // The disk may return: it is full, read-only or not mounted, or has another owner.
            _ => Self::Internal,
        }
    }

    pub(crate) const fn of_stop(reason: &StopReason) -> Self {
        match reason {
            StopReason::DuplicateId(_) => Self::DuplicateId,
            StopReason::Stranded => Self::Damaged,
            _ => Self::Internal,
        }
    }
}

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> Self {
        Self::from(exit as u8)
    }
}
