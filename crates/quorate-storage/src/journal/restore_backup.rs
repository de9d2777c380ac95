//! Begins a journal with the state of a backup, on a disk without a journal.
//!
//! The file `restoring-1` is created first, and a journal never opens on a disk that has this file.
//! The last step renames it to the first segment of the journal. So a node starts with the whole
//! state, or not at all.

use quorate_core::internal::SnapshotSource;
use quorate_core::{Ballot, BootstrapPromise, Disk, Identity, Snapshot};

use crate::error::WriteError;
use crate::format::checkpoint::Checkpoint;
use crate::format::file_names::Name;
use crate::format::segment::{self, Head};
use crate::format::{snapshot, version};
use crate::journal::Journal;

/// The generation of the first segment.
const GENERATION: u64 = 1;

impl Journal {
    /// Marks `disk` as not restored yet, durably, and removes the journal files on it. Until
    /// [`Self::finish_restore`] succeeds, opening the journal fails with
    /// [`OpenError::RestoreUnfinished`](crate::OpenError::RestoreUnfinished).
    ///
    /// Call it only on a disk without an identity, or after that error.
    ///
    /// # Errors
    ///
    /// [`WriteError::Full`] or [`WriteError::Disk`]: call it again.
    pub fn begin_restore(disk: &mut dyn Disk) -> Result<(), WriteError> {
        disk.open(&Name::Restoring(GENERATION).text())?;
        disk.sync_names()?;
        for name in disk.names()? {
            match Name::parse(&name) {
                Some(
                    Name::Segment(_) | Name::Spare(_) | Name::Snapshot(_) | Name::Unfinished(_),
                ) => disk.remove(&name)?,
                Some(
                    Name::Fresh(_) | Name::Restoring(_) | Name::Rejected(_) | Name::Rejecting(_),
                )
                | None => {}
            }
        }
        disk.await_room();
        Ok(())
    }

    /// Writes a journal that holds exactly this identity, ballot, bootstrap promise and snapshot, after
    /// [`Self::begin_restore`].
    ///
    /// # Errors
    ///
    /// Any error leaves the disk marked as not restored. Begin again with `begin_restore`.
    pub fn finish_restore(
        disk: &mut dyn Disk,
        identity: Identity,
        ballot: Ballot,
        promise: BootstrapPromise,
        snapshot: &Snapshot,
    ) -> Result<(), WriteError> {
        finish_restore_from(disk, identity, ballot, promise, &snapshot.clone().into())
    }
}

/// Like [`finish_restore`](Journal::finish_restore), for a snapshot that may be lazy.
pub fn finish_restore_from(
    disk: &mut dyn Disk,
    identity: Identity,
    ballot: Ballot,
    promise: BootstrapPromise,
    snapshot: &SnapshotSource,
) -> Result<(), WriteError> {
    snapshot::writer::write(disk, snapshot)?;
    let head = Head {
        version: version::FIRST.max(snapshot.format()),
        generation: GENERATION,
        previous: Head::NO_PREVIOUS,
        base: 0,
        durable: 0,
        checkpoint: Checkpoint::of_snapshot(identity, ballot, promise, snapshot.last()),
    };
    let restoring = Name::Restoring(GENERATION).text();
    let segment = Name::Segment(GENERATION).text();
    segment::create_first(disk, &head, 0, &restoring)?;
    // Otherwise a crash could give the empty file of `begin_restore` the name of the segment.
    disk.sync_names()?;
    let renamed = disk.rename(&restoring, &segment).and_then(|()| disk.sync_names());
    renamed.map_err(|source| {
        // It is unknown which name is durable, so the caller has to restore again.
        let _ = disk.rename(&segment, &restoring);
        source.into()
    })
}
