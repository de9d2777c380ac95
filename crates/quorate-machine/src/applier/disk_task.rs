//! Work with the snapshot file of a large state, for a driver that
//! [streams such states](crate::internal::stream_large_states).

use std::io::{self, Read};
use std::mem::discriminant;

use quorate_core::internal::{SnapshotPiece, SnapshotSource};
use quorate_core::{RestoreError, Snapshot};
use quorate_kv::Limits;
use quorate_kv::internal::ImageItems;

use super::Applier;
use super::background_work::{Done, WorkResult};
use super::split_snapshot::SplitSnapshot;
use crate::state_machine::{NamedStateMachine, Unreadable};

/// The driver passes each task to its journal, in order with the records.
#[derive(Debug, Clone)]
pub enum DiskTask {
    /// Write a snapshot of this node's state in the background.
    Store(SnapshotSource),
    /// Write the next piece of the leader's snapshot.
    Receive(SnapshotPiece),
    /// Write all pieces of the snapshot with which this node creates a cluster.
    ReceiveWhole(SnapshotSource),
    /// Open the snapshot of the last record, and answer with [`StateToLoad::load`].
    Load(Box<StateToLoad>),
}

/// Compares only the kind of task, because a state is too large to compare.
impl PartialEq for DiskTask {
    fn eq(&self, other: &Self) -> bool {
        discriminant(self) == discriminant(other)
    }
}

impl Eq for DiskTask {}

/// A detached snapshot that replaces the state of the node.
#[derive(Debug, Clone)]
pub struct StateToLoad {
    pub(crate) snapshot: Snapshot,
    /// The state machine of this program.
    pub(crate) own: Option<NamedStateMachine>,
    /// The keys of the former state.
    pub(crate) replaced: ImageItems,
}

impl StateToLoad {
    /// The detached snapshot.
    #[must_use]
    pub const fn snapshot(&self) -> &Snapshot {
        &self.snapshot
    }

    /// Frees the former state, and then reads the new one from `file`. O(state).
    #[must_use]
    pub fn load(self, file: io::Result<impl Read>) -> WorkResult {
        let Self { snapshot, own, replaced } = self;
        drop(replaced);
        WorkResult(Done::Snapshot(snapshot.last, load(&snapshot, own, file)))
    }
}

fn load(
    snapshot: &Snapshot,
    own: Option<NamedStateMachine>,
    file: io::Result<impl Read>,
) -> Result<Box<Applier>, Unreadable> {
    let unreadable = |why| RestoreError(format!("cannot load the leader's snapshot: {why}"));
    let file = file.map_err(|error| unreadable(error.to_string()))?;
    let state = SplitSnapshot::read(snapshot, file).map_err(|error| unreadable(error.0))?;
    let mut applier = Applier::new(Limits::default()).with(own);
    applier.install_split(state)?;
    Ok(Box::new(applier))
}
