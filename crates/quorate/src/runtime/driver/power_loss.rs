//! Power loss detection for `replication.durability = memory`: finds out after a start whether the
//! machine may have lost entries that this node acknowledged.

use std::io;
use std::path::Path;

use quorate_core::Durability;
use quorate_storage::{Journal, SimDisk};
use quorate_tokio::{StateDir, entropy, simulated_disk};

use super::start_error::StartError;

/// A mark in the data directory that entries may count before they are on the disk.
///
/// It names the current boot of the machine. After a crash of the process, the operating system
/// still has all written data. After a reboot of the machine, the last acknowledged entries may be
/// gone.
#[derive(Debug)]
pub(super) enum PowerMark {
    File { directory: StateDir, run: String },
    Simulated(SimDisk),
}

impl PowerMark {
    /// Reads the mark of the last start. Returns the new mark, and whether acknowledged entries may
    /// be lost. Blocks on the disk.
    pub(super) fn open(
        data: Option<&Path>,
        durability: Durability,
    ) -> Result<(Option<Self>, bool), StartError> {
        if let Some(disk) = simulated_disk() {
            return Ok((Some(Self::Simulated(disk.clone())), disk.has_lost_memory()));
        }
        let Some(data) = data else {
            return match durability {
                Durability::Fsync => Ok((None, false)),
                Durability::Memory => Err(StartError::MemoryWithoutFolder),
            };
        };
        let directory = data.join(SUBDIRECTORY);
        if durability == Durability::Fsync && !directory.exists() {
            return Ok((None, false));
        }
        let mut directory = StateDir::open(directory)?;
        let run = machine_boot_id();
        let is_lost = match directory.read::<Option<String>>(FILE) {
            Ok(mark) => mark.flatten().is_some_and(|marked| marked != run),
            // There was a mark, so entries counted early. Its boot is unknown, so assume the worst.
            Err(error) => {
                tracing::warn!(%error, "cannot read the mark of this machine's last boot");
                true
            }
        };
        Ok((Some(Self::File { directory, run }), is_lost))
    }

    /// Writes the mark of this start: after a loss was handled, and before any entry counts early.
    /// Blocks on the disk.
    pub(super) fn leave(&mut self, durability: Durability) -> io::Result<()> {
        let trusts_memory = durability == Durability::Memory;
        match self {
            Self::File { directory, run } => directory.write(FILE, &trusts_memory.then_some(run)),
            Self::Simulated(disk) => {
                disk.trust_memory(trusts_memory);
                Ok(())
            }
        }
    }

    /// Removes the mark if all entries of `journal` are on the disk. Blocks on the disk.
    pub(super) fn end(mut self, journal: &Journal) {
        if journal.is_poisoned() || journal.is_unsynced() {
            return;
        }
        if let Err(error) = self.leave(Durability::Fsync) {
            tracing::warn!(%error, "the next reboot of this machine will count as a power loss");
        }
    }
}

/// An id that is unique for each boot of any machine. If the system has none, a random id of this
/// process.
fn machine_boot_id() -> String {
    crate::platform::boot_id().unwrap_or_else(|| format!("{:016x}", entropy()))
}

/// A subdirectory of the data directory.
const SUBDIRECTORY: &str = "power";
const FILE: &str = "run";

#[cfg(test)]
mod tests {
    use quorate_core::{Ballot, Record};
    use quorate_storage::Options;

    use super::*;

    #[test]
    fn only_a_reboot_without_a_clean_stop_loses_entries() {
        let data = tempfile::tempdir().unwrap();
        let open = |durability| {
            let (mut mark, is_lost) = PowerMark::open(Some(data.path()), durability).unwrap();
            if let Some(mark) = &mut mark {
                mark.leave(durability).unwrap();
            }
            is_lost
        };
        assert!(!open(Durability::Fsync) && !data.path().join(SUBDIRECTORY).exists());

        assert!(!open(Durability::Memory), "a new directory");
        assert!(!open(Durability::Memory), "the process died, and not the machine");
        let in_another_run = || {
            let directory = StateDir::open(data.path().join(SUBDIRECTORY)).unwrap();
            let mut mark = PowerMark::File { directory, run: "another run".to_owned() };
            mark.leave(Durability::Memory).unwrap();
            mark
        };
        drop(in_another_run());
        let (mark, is_lost) = PowerMark::open(Some(data.path()), Durability::Memory).unwrap();
        assert!(is_lost);
        drop(mark);
        assert!(open(Durability::Memory), "still, because the loss was not handled");
        drop(in_another_run());
        assert!(open(Durability::Fsync), "even with fsync from now on");
        assert!(!open(Durability::Fsync), "once is enough");
        let ballot = Record::Ballot(Ballot::default());
        let mut journal = Journal::open(SimDisk::new().attach(), Options::default()).unwrap().0;
        journal.write(&ballot).unwrap();
        in_another_run().end(&journal);
        assert!(open(Durability::Memory), "it stopped before all records were on the disk");
        journal.sync().unwrap();
        in_another_run().end(&journal);
        assert!(!open(Durability::Memory), "it stopped cleanly");

        std::fs::write(data.path().join(SUBDIRECTORY).join(FILE), b"noise").unwrap();
        assert!(open(Durability::Memory), "the mark is unreadable");
        let nowhere = PowerMark::open(None, Durability::Memory);
        assert!(matches!(nowhere, Err(StartError::MemoryWithoutFolder)));
        assert!(PowerMark::open(None, Durability::Fsync).unwrap().0.is_none());
    }
}
