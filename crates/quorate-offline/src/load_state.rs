//! Loads a large state from the disk as a stream, for a starting node and for the offline tools.

use quorate_core::Disk;
use quorate_core::internal::large_state_bytes;
use quorate_machine::internal::{LoadedState, Unreadable};
use quorate_storage::internal::{DetachedState, detach_above};
use quorate_storage::{OpenError, Options};

/// Why a state was not loaded.
#[derive(Debug)]
pub enum LoadError {
    /// The disk has failed.
    Disk(OpenError),
    /// This program cannot read the state.
    State(Unreadable),
}

impl From<OpenError> for LoadError {
    fn from(error: OpenError) -> Self {
        Self::Disk(error)
    }
}

/// The options with which the offline tools read a journal.
pub(crate) fn streaming() -> Options {
    detach_above(Options::default(), large_state_bytes())
}

/// Loads `detached` into `state`. `report` is called often, with what is being read, how much of it is done, and its total.
pub fn load_state(
    disk: &mut dyn Disk,
    detached: &DetachedState,
    state: &mut LoadedState,
    mut report: impl FnMut(&'static str, u64, u64),
) -> Result<(), LoadError> {
    if let Some(file) = detached.open_file(disk)? {
        let snapshot = file.snapshot();
        let file = file.reporting(|done, total| report("snapshot", done, total));
        state.read_snapshot(&snapshot, file).map_err(LoadError::State)?;
    }
    let total = detached.entry_count();
    let mut done = 0;
    detached.read_entries(disk, |entry| {
        report("log", done, total);
        done += 1;
        state.apply(entry).map_err(LoadError::State)
    })
}
