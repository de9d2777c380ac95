//! Restores a backup into a new data directory, as a new cluster of one node.

use std::path::Path;

use quorate_core::{
    Ballot, BootEpoch, Disk, DiskId, Identity, LeaseTiming, NodeId, Recovered, entropy,
};
use quorate_machine::NamedStateMachine;
use quorate_storage::internal::examine_with;
use quorate_storage::{Examined, FileDisk, OpenError};

use crate::backup_format::{Backup, backup_snapshot};
use crate::data_dir::{Contents, StateSource};
use crate::error::OfflineError;
use crate::load_state::streaming;
use crate::numbering::Numbering;
use crate::recovery::Recovery;

/// Prepares a new cluster with the state of `backup`. Its only member is `node`, with the new data
/// directory `path`. Nothing is written before [`Recovery::carry_out`]. If that fails or is interrupted, no
/// node starts on the directory until a backup is restored there.
///
/// `earlier` has the same meaning as in [`Recovery::prepare`].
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

/// Like [`restore`], for a backup from a program with a state machine of its own. Only that program can
/// restore it. Fails in the same cases. Unlike a recovery, it only warns of stored fields that this build drops,
/// because the backup still has them.
pub fn restore_with(
    path: impl AsRef<Path>,
    node: NodeId,
    backup: &Backup,
    earlier: u32,
    state_machine: Option<NamedStateMachine>,
) -> Result<Recovery, OfflineError> {
    restore_to(Box::new(FileDisk::open(path)?), node, backup, earlier, state_machine)
}

/// Like [`restore_with`], for any disk. Fails in the same cases.
pub fn restore_to(
    mut disk: Box<dyn Disk>,
    node: NodeId,
    backup: &Backup,
    earlier: u32,
    state_machine: Option<NamedStateMachine>,
) -> Result<Recovery, OfflineError> {
    let Examined { damage, recovered, .. } = examine_with(&mut *disk, &streaming());
    match damage {
        // The restore removes all journal files.
        None if recovered != Recovered::default() => return Err(OfflineError::Used),
        None | Some(OpenError::RestoreUnfinished) => {}
        Some(damage) => return Err(damage.into()),
    }
    let identity = Identity {
        node,
        cluster: backup.cluster(),
        boot: BootEpoch::default(),
        disk: DiskId(entropy().max(1)),
        lease: LeaseTiming::default(),
    };
    let snapshot = backup_snapshot(backup).metadata();
    let recovered = Recovered {
        ballot: Ballot { term: snapshot.last.term, vote: None },
        commit: snapshot.last.index,
        snapshot: Some(snapshot.clone()),
        ..Recovered::default()
    };
    let state = StateSource::Backup(backup_snapshot(backup).clone());
    let contents = Contents { identity, recovered, state, torn: None };
    let recovery = Recovery::of(disk, contents, Numbering::Persistent { earlier }, state_machine)?;
    Ok(recovery.on_new_disk(backup.multi_master.clone()))
}
