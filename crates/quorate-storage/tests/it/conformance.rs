//! `check_disk` accepts the real disks, and finds planted defects.

use std::io;

use quorate_core::{Disk, DiskFile, Rng};
use quorate_storage::{CrashMode, FileDisk, SimDisk, check_disk};

#[derive(Debug, Clone, Copy, PartialEq)]
enum Defect {
    None,
    SyncDoesNothing,
    NamesAreNotSynced,
    OpenTruncates,
    WritesAppend,
    ShortReadsSucceed,
    RenameKeepsTheTarget,
    NamesAreUnsorted,
    RemovedBytesReturn,
    OnlyNewNamesAreSynced,
    LongReadsStopEarly,
    OnlyGrowthIsSynced,
    HandlesRecreateTheirName,
    GapsAreClosed,
    LongWritesStopEarly,
    ZerosAreSkipped,
    LongNamesAreCut,
    /// Only the journal has so many files.
    ListsFourNames,
    /// The trait allows this.
    HandlesFailAfterRename,
}

#[derive(Clone)]
struct FlawedDisk {
    disk: SimDisk,
    defect: Defect,
    has_new_name: bool,
}

impl FlawedDisk {
    fn exists(&self, name: &str) -> io::Result<bool> {
        Ok(self.disk.attach().names()?.iter().any(|other| other == name))
    }
}

impl Disk for FlawedDisk {
    fn names(&self) -> io::Result<Vec<String>> {
        let mut names = self.disk.attach().names()?;
        names.retain(|name| !name.starts_with(REMOVED));
        match self.defect {
            Defect::NamesAreUnsorted => names.reverse(),
            Defect::ListsFourNames => names = names.split_off(names.len().saturating_sub(4)),
            _ => {}
        }
        Ok(names)
    }

    fn open(&mut self, mut name: &str) -> io::Result<Box<dyn DiskFile>> {
        let mut disk = self.disk.attach();
        let removed = format!("{REMOVED}{name}");
        match self.defect {
            Defect::OpenTruncates if self.exists(name)? => disk.remove(name)?,
            Defect::RemovedBytesReturn if self.exists(&removed)? => disk.rename(&removed, name)?,
            Defect::LongNamesAreCut => name = &name[..name.len().min(64)],
            _ => {}
        }
        self.has_new_name |= !self.exists(name)?;
        let file = disk.open(name)?;
        let synced_size = file.size()?;
        Ok(Box::new(FlawedFile { file, disk: self.clone(), name: name.to_owned(), synced_size }))
    }

    fn rename(&mut self, from: &str, to: &str) -> io::Result<()> {
        match self.defect {
            Defect::RenameKeepsTheTarget if self.exists(to)? => self.remove(from),
            _ => self.disk.attach().rename(from, to),
        }
    }

    fn remove(&mut self, name: &str) -> io::Result<()> {
        match self.defect {
            Defect::RemovedBytesReturn => self.rename(name, &format!("{REMOVED}{name}")),
            _ => self.disk.attach().remove(name),
        }
    }

    fn sync_names(&mut self) -> io::Result<()> {
        match self.defect {
            Defect::NamesAreNotSynced => Ok(()),
            Defect::OnlyNewNamesAreSynced if !self.has_new_name => Ok(()),
            _ => self.disk.attach().sync_names(),
        }
    }
}

/// Begins the names of the files that a disk only hides.
const REMOVED: &str = "removed ";

struct FlawedFile {
    file: Box<dyn DiskFile>,
    disk: FlawedDisk,
    name: String,
    synced_size: u64,
}

impl DiskFile for FlawedFile {
    fn size(&self) -> io::Result<u64> {
        self.file.size()
    }

    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        match self.disk.defect {
            Defect::ShortReadsSucceed => self.file.read_at(offset, buffer).or(Ok(())),
            Defect::LongReadsStopEarly if buffer.len() > 1 << 20 => {
                self.file.read_at(offset, &mut buffer[..1 << 20])
            }
            _ => self.file.read_at(offset, buffer),
        }
    }

    fn write_at(&mut self, mut offset: u64, mut bytes: &[u8]) -> io::Result<()> {
        let size = self.size()?;
        let is_overwrite = offset + bytes.len() as u64 <= size;
        match self.disk.defect {
            Defect::WritesAppend => offset = size,
            Defect::GapsAreClosed => offset = offset.min(size),
            Defect::LongWritesStopEarly => bytes = &bytes[..bytes.len().min(4096)],
            Defect::ZerosAreSkipped if is_overwrite && bytes.iter().all(|byte| *byte == 0) => {
                return Ok(());
            }
            Defect::HandlesRecreateTheirName => {
                self.file = self.disk.disk.attach().open(&self.name)?;
            }
            Defect::HandlesFailAfterRename if !self.disk.exists(&self.name)? => {
                return Err(io::ErrorKind::NotFound.into());
            }
            _ => {}
        }
        self.file.write_at(offset, bytes)
    }

    fn sync(&mut self) -> io::Result<()> {
        let size = self.size()?;
        let has_grown = std::mem::replace(&mut self.synced_size, size) < size;
        match self.disk.defect {
            Defect::SyncDoesNothing => Ok(()),
            Defect::OnlyGrowthIsSynced if !has_grown => Ok(()),
            _ => self.file.sync(),
        }
    }
}

fn check(defect: Defect) -> Result<(), String> {
    let disk = SimDisk::new();
    check_disk(|| {
        disk.crash(&mut Rng::seeded(1), CrashMode::LoseAll);
        Ok(Box::new(FlawedDisk { disk: disk.clone(), defect, has_new_name: false }))
    })
}

#[test]
fn files_and_the_simulated_disk_pass() {
    let directory = tempfile::tempdir().unwrap();
    assert_eq!(check_disk(|| Ok(Box::new(FileDisk::open(directory.path()).unwrap()))), Ok(()));
    assert_eq!(check(Defect::None), Ok(()));
}

#[test]
fn the_journal_uses_no_handle_after_renaming_its_file() {
    assert_eq!(check(Defect::HandlesFailAfterRename), Ok(()));
}

#[test]
fn each_planted_defect_is_named() {
    let mut wrong = Vec::new();
    for (defect, rule) in [
        (Defect::SyncDoesNothing, "durable after `sync`"),
        (Defect::NamesAreNotSynced, "durable after `sync_names`"),
        (Defect::OpenTruncates, "`open` must keep"),
        (Defect::WritesAppend, "exactly its bytes"),
        (Defect::ShortReadsSucceed, "past the end"),
        (Defect::RenameKeepsTheTarget, "replace an existing file"),
        (Defect::NamesAreUnsorted, "sorted"),
        (Defect::RemovedBytesReturn, "a removed file"),
        (Defect::OnlyNewNamesAreSynced, "renames and removals must be durable"),
        (Defect::LongReadsStopEarly, "a long read"),
        (Defect::OnlyGrowthIsSynced, "overwritten bytes must be durable"),
        (Defect::HandlesRecreateTheirName, "follow its file or fail"),
        (Defect::GapsAreClosed, "beyond the end"),
        (Defect::LongWritesStopEarly, "a long write"),
        (Defect::ZerosAreSkipped, "zeros"),
        (Defect::LongNamesAreCut, "100 characters"),
        (Defect::ListsFourNames, "the journal"),
    ] {
        let found = check(defect).err();
        if !found.as_ref().is_some_and(|found| found.contains(rule)) {
            wrong.push((defect, found));
        }
    }
    assert_eq!(wrong, []);
}
