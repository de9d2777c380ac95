//! Carries out a node's [`DiskTask`]s on its journal, for the real driver and the simulated one alike.

use std::io;

use quorate_machine::WorkResult;
use quorate_machine::internal::{DiskTask, StateToLoad};
use quorate_storage::internal::{
    SnapshotReader, compact, open_snapshot, receive_piece, receive_whole,
};
use quorate_storage::{Journal, OpenError, WriteError};

/// Does the part of `task` that must keep its order with the journal's records. Returns the rest, if there is any.
pub fn run_disk_task(
    journal: &mut Journal,
    task: DiskTask,
) -> Result<Option<OpenedState>, WriteError> {
    match task {
        DiskTask::Store(snapshot) => compact(journal, &snapshot)?,
        DiskTask::Receive(piece) => receive_piece(journal, &piece)?,
        DiskTask::ReceiveWhole(snapshot) => receive_whole(journal, &snapshot)?,
        DiskTask::Load(state) => {
            let file = open_snapshot(journal, state.snapshot().last);
            return Ok(Some(OpenedState { state, file }));
        }
    }
    Ok(None)
}

/// A leader's snapshot whose file is open, so that another thread can load it.
#[derive(Debug)]
pub struct OpenedState {
    state: Box<StateToLoad>,
    file: Result<SnapshotReader, OpenError>,
}

impl OpenedState {
    /// Reads the state. `report` is called often, with the bytes read so far and their total. O(state).
    #[must_use]
    pub fn load(self, report: impl FnMut(u64, u64)) -> WorkResult {
        self.state.load(self.file.map(|file| file.reporting(report)).map_err(io::Error::other))
    }
}
