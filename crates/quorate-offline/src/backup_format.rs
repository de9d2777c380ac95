//! Backups of the shared state, and new clusters from them.

use std::path::Path;

use quorate_core::entropy;
use quorate_core::{
    Ballot, BootEpoch, ClusterId, Disk, DiskId, Identity, LeaseTiming, NodeId, Recovered, Snapshot,
};
use quorate_dist_state::Revision;
use quorate_machine::NamedStateMachine;
use quorate_storage::{Examined, FileDisk, Journal, OpenError, Opened};
use quorate_wire::Limit;
use serde::{Deserialize, Serialize};

use crate::error::OfflineError;
use crate::recovery::Recovery;

/// The shared state of a cluster at one moment: see `State::backup` in the crate `quorate`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Backup {
    /// The cluster.
    cluster: ClusterId,
    /// All writes up to this revision are included, and perhaps later ones.
    revision: Revision,
    snapshot: Snapshot,
}

/// Why bytes are not a backup.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum InvalidBackup {
    /// The file has another format.
    #[error("this is not a quorate backup, or a newer release wrote it")]
    Format,
    /// The checksum is wrong.
    #[error("the backup is incomplete or damaged: its checksum is wrong")]
    Checksum,
}

/// The first bytes of each backup, with the version of the format.
const HEAD: &[u8] = b"quorate backup 1\n";

impl Backup {
    /// The backup of `cluster` with this snapshot.
    #[doc(hidden)]
    #[must_use]
    pub const fn new(cluster: ClusterId, revision: Revision, snapshot: Snapshot) -> Self {
        Self { cluster, revision, snapshot }
    }

    /// All writes up to this revision are included, and perhaps later ones.
    #[must_use]
    pub const fn revision(&self) -> Revision {
        self.revision
    }

    /// The state.
    #[doc(hidden)]
    #[must_use]
    pub const fn snapshot(&self) -> &Snapshot {
        &self.snapshot
    }

    /// The backup as a file: a head, the encoded state and a checksum.
    ///
    /// # Errors
    ///
    /// [`OfflineError::TooLarge`] above 1 GiB.
    pub fn to_bytes(&self) -> Result<Vec<u8>, OfflineError> {
        let mut bytes = HEAD.to_vec();
        let encoded = Limit::Record.encode_into(self, &mut bytes);
        encoded.map_err(|_| OfflineError::TooLarge)?;
        let checksum = crc32c::crc32c(&bytes);
        bytes.extend_from_slice(&checksum.to_le_bytes());
        Ok(bytes)
    }

    /// Reads a backup.
    ///
    /// # Errors
    ///
    /// [`InvalidBackup`].
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, InvalidBackup> {
        if !bytes.starts_with(HEAD) {
            return Err(InvalidBackup::Format);
        }
        let (content, checksum) = bytes.split_last_chunk::<4>().ok_or(InvalidBackup::Checksum)?;
        if crc32c::crc32c(content) != u32::from_le_bytes(*checksum) {
            return Err(InvalidBackup::Checksum);
        }
        Limit::Record.decode(&content[HEAD.len()..]).map_err(|_| InvalidBackup::Format)
    }
}

/// Prepares a new cluster with the state of `backup`. Its only member is `node`, with the new data
/// directory `path`. Nothing is written before [`Recovery::carry_out`]. If that fails or is interrupted, no
/// node starts on the directory until a backup is restored there.
///
/// `earlier` is that of [`Recovery::prepare`].
///
/// # Errors
///
/// [`OfflineError::Used`] if the directory has data.
pub fn restore(
    path: impl AsRef<Path>,
    node: NodeId,
    backup: &Backup,
    earlier: u32,
) -> Result<Recovery, OfflineError> {
    restore_with(path, node, backup, earlier, None)
}

/// As [`restore`], for a backup from a program with a state machine of its own. Only that program can
/// restore it.
///
/// # Errors
///
/// As `restore`.
pub fn restore_with(
    path: impl AsRef<Path>,
    node: NodeId,
    backup: &Backup,
    earlier: u32,
    state_machine: Option<NamedStateMachine>,
) -> Result<Recovery, OfflineError> {
    restore_to(Box::new(FileDisk::open(path)?), node, backup, earlier, state_machine)
}

/// As [`restore_with`], for any disk.
///
/// # Errors
///
/// As `restore`.
pub fn restore_to(
    mut disk: Box<dyn Disk>,
    node: NodeId,
    backup: &Backup,
    earlier: u32,
    state_machine: Option<NamedStateMachine>,
) -> Result<Recovery, OfflineError> {
    let Examined { damage, recovered, .. } = Journal::examine(&mut *disk);
    match damage {
        // The restore removes all journal files.
        None if recovered != Recovered::default() => return Err(OfflineError::Used),
        None | Some(OpenError::RestoreUnfinished) => {}
        Some(damage) => return Err(damage.into()),
    }
    let identity = Identity {
        node,
        cluster: backup.cluster,
        boot: BootEpoch::default(),
        disk: DiskId(entropy().max(1)),
        lease: LeaseTiming::default(),
    };
    let recovered = Recovered {
        ballot: Ballot { term: backup.snapshot.last.term, vote: None },
        commit: backup.snapshot.last.index,
        snapshot: Some(backup.snapshot.clone()),
        ..Recovered::default()
    };
    let found = (identity, recovered, Opened::default());
    Ok(Recovery::of(disk, found, Some(earlier), state_machine)?.on_new_disk())
}
