//! Replaces the whole state of a journal by a snapshot, for offline recovery.

use quorate_core::internal::SnapshotSource;
use quorate_core::{Ballot, BootstrapPromise, Identity, Snapshot};

use crate::error::WriteError;
use crate::format::checkpoint::Checkpoint;
use crate::format::segment::Head;
use crate::format::snapshot;
use crate::journal::Journal;

impl Journal {
    /// Closes the journal, and keeps its disk locked.
    #[must_use]
    pub fn into_disk(self) -> Box<dyn quorate_core::Disk> {
        self.disk
    }

    /// Replaces the whole state of the journal and closes it. For tools that repair a data
    /// directory while its node is stopped.
    ///
    /// After a crash at any moment recovery finds either the old state, or exactly this identity,
    /// ballot, bootstrap promise and snapshot. The files of the old state are kept until the
    /// journal is opened again.
    ///
    /// # Errors
    ///
    /// [`WriteError::Misplaced`] unless the snapshot ends after the log. After [`WriteError::Disk`]
    /// only opening the journal again shows which state is valid. After any other error it is the
    /// old one.
    pub fn replace(
        self,
        identity: Identity,
        ballot: Ballot,
        promise: BootstrapPromise,
        snapshot: &Snapshot,
    ) -> Result<(), WriteError> {
        replace_from(self, identity, ballot, promise, &snapshot.clone().into())
    }
}

/// Like [`replace`](Journal::replace), for a snapshot that may be lazy.
pub fn replace_from(
    mut journal: Journal,
    identity: Identity,
    ballot: Ballot,
    promise: BootstrapPromise,
    snapshot: &SnapshotSource,
) -> Result<(), WriteError> {
    journal.sync()?;
    let last = snapshot.last();
    let tip = journal.terms.tip();
    // The new snapshot file must not overwrite the one that the old state needs.
    if last.index <= tip {
        return Err(WriteError::Misplaced { first: last.index, tip, commit: journal.state.commit });
    }
    snapshot::writer::write(&mut *journal.disk, snapshot)?;
    journal.format = journal.format.max(snapshot.format());
    journal.state = Checkpoint::of_snapshot(identity, ballot, promise, last);
    // The newest segment becomes valid with its name. Its head holds the complete state and
    // names no predecessor.
    journal.begin_segment(Head::NO_PREVIOUS, 0)
}
