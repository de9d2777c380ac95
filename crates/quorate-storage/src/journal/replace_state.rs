//! Replaces the whole state of a journal by a snapshot, for offline recovery.

use quorate_core::{Ballot, BootstrapPromise, Identity, Snapshot, SnapshotSource};

use crate::error::WriteError;
use crate::format::checkpoint::Checkpoint;
use crate::format::segment::Head;
use crate::format::snapshot;
use crate::journal::Journal;

impl Journal {
    /// Closes the journal, and keeps its disk locked.
    #[doc(hidden)]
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
        pledge: BootstrapPromise,
        snapshot: &Snapshot,
    ) -> Result<(), WriteError> {
        self.replace_from(identity, ballot, pledge, &snapshot.clone().into())
    }

    /// Like [`replace`](Self::replace), for a snapshot that may be lazy.
    #[doc(hidden)]
    pub fn replace_from(
        mut self,
        identity: Identity,
        ballot: Ballot,
        pledge: BootstrapPromise,
        snapshot: &SnapshotSource,
    ) -> Result<(), WriteError> {
        self.sync()?;
        let last = snapshot.last();
        let tip = self.terms.tip();
        // The new snapshot file must not overwrite the one that the old state needs.
        if last.index <= tip {
            return Err(WriteError::Misplaced {
                first: last.index,
                tip,
                commit: self.state.commit,
            });
        }
        snapshot::writer::write(&mut *self.disk, snapshot)?;
        self.format = self.format.max(snapshot.format());
        self.state = Checkpoint::of_snapshot(identity, ballot, pledge, last);
        // The newest segment becomes valid with its name. Its head holds the complete state and
        // names no predecessor.
        self.begin_segment(Head::NO_PREVIOUS, 0)
    }
}
