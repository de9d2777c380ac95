//! Carries out a node's [`DiskTask`]s on its journal, for the real driver and the simulated one alike.

use std::io;

use quorate_machine::DecodedState;
use quorate_machine::internal::{DiskTask, StateToLoad};
use quorate_storage::{Journal, OpenError, SnapshotReader, WriteError};

/// Does the part of `task` that must keep its order with the journal's records. Returns the rest, if there is any.
#[doc(hidden)]
pub fn run_disk_task(
    journal: &mut Journal,
    task: DiskTask,
) -> Result<Option<OpenedState>, WriteError> {
    match task {
        DiskTask::Store(snapshot) => journal.compact(&snapshot)?,
        DiskTask::Receive(piece) => journal.receive(&piece)?,
        DiskTask::ReceiveWhole(snapshot) => journal.receive_whole(&snapshot)?,
        DiskTask::Load(state) => {
            let file = journal.open_snapshot(state.snapshot().last);
            return Ok(Some(OpenedState { state, file }));
        }
    }
    Ok(None)
}

/// A leader's snapshot whose file is open, so that another thread can load it.
#[doc(hidden)]
#[derive(Debug)]
pub struct OpenedState {
    state: Box<StateToLoad>,
    file: Result<SnapshotReader, OpenError>,
}

impl OpenedState {
    /// Reads the state. `report` is called often, with the bytes read so far and their total. O(state).
    #[must_use]
    pub fn load(self, report: impl FnMut(u64, u64)) -> DecodedState {
        self.state.load(self.file.map(|file| file.reporting(report)).map_err(io::Error::other))
    }
}
