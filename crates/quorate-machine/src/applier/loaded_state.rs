//! [`LoadedState`]: the state with which a node starts.

use std::io::Read;

use quorate_core::internal::state_bytes_of;
use quorate_core::{Entry, Payload, Snapshot, mutant};
use quorate_kv::Limits;

use super::Applier;
use super::journal_size::JournalSize;
use super::split_snapshot::SplitSnapshot;
use crate::state_machine::{NamedStateMachine, Unreadable};

/// Empty at first. If the recovered snapshot is detached, the driver loads its state from the disk.
#[derive(Debug)]
pub struct LoadedState {
    pub(crate) applier: Applier,
    pub(crate) journal: JournalSize,
    /// The version of the state machine in the snapshot on the disk.
    pub(crate) version: Option<u32>,
}

impl LoadedState {
    /// An empty state, with the state machine of this program.
    #[must_use]
    pub fn new(limits: Limits, own: Option<NamedStateMachine>) -> Self {
        let applier = Applier::new(limits).with(own);
        Self { applier, journal: JournalSize::default(), version: None }
    }

    /// Loads the snapshot on the disk, whose state is in `file`.
    ///
    /// # Errors
    ///
    /// As [`Applier::install`], or `file` has failed.
    pub fn read_snapshot(
        &mut self,
        detached: &Snapshot,
        file: impl Read,
    ) -> Result<(), Unreadable> {
        self.install(SplitSnapshot::read(detached, file)?, state_bytes_of(detached))
    }

    /// Installs the snapshot on the disk, whose encoded state has `bytes`.
    pub(crate) fn install(
        &mut self,
        snapshot: SplitSnapshot,
        bytes: u64,
    ) -> Result<(), Unreadable> {
        self.applier.install_split(snapshot)?;
        self.journal.restart(bytes);
        self.version = self.applier.active_version();
        Ok(())
    }

    /// Applies the next entry on the disk.
    ///
    /// # Errors
    ///
    /// As [`Applier::apply`].
    pub fn apply(&mut self, entry: &Entry) -> Result<(), Unreadable> {
        if mutant!("streamed-replay-skips-commands") && matches!(entry.payload, Payload::Command(_))
        {
            return self.apply(&Entry { payload: Payload::Noop, ..entry.clone() });
        }
        self.journal.add(entry, self.applier.store());
        self.applier.apply(entry)?;
        self.version = self.version.or_else(|| self.applier.active_version());
        Ok(())
    }

    /// The state.
    #[must_use]
    pub fn into_applier(self) -> Applier {
        self.applier
    }
}
