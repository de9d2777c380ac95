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
}

struct Flawed<T>(T, Defect);

impl Disk for Flawed<Box<dyn Disk>> {
    fn names(&self) -> io::Result<Vec<String>> {
        self.0.names()
    }

    fn open(&mut self, name: &str) -> io::Result<Box<dyn DiskFile>> {
        if self.1 == Defect::OpenTruncates {
            let _ = self.0.remove(name);
        }
        Ok(Box::new(Flawed(self.0.open(name)?, self.1)))
    }

    fn rename(&mut self, from: &str, to: &str) -> io::Result<()> {
        if self.1 == Defect::RenameKeepsTheTarget {
            self.0.remove(from)
        } else {
            self.0.rename(from, to)
        }
    }

    fn remove(&mut self, name: &str) -> io::Result<()> {
        self.0.remove(name)
    }

    fn sync_names(&mut self) -> io::Result<()> {
        if self.1 == Defect::NamesAreNotSynced { Ok(()) } else { self.0.sync_names() }
    }
}

impl DiskFile for Flawed<Box<dyn DiskFile>> {
    fn size(&self) -> io::Result<u64> {
        self.0.size()
    }

    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        let read = self.0.read_at(offset, buffer);
        if self.1 == Defect::ShortReadsSucceed { Ok(()) } else { read }
    }

    fn write_at(&mut self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let offset = if self.1 == Defect::WritesAppend { self.size()? } else { offset };
        self.0.write_at(offset, bytes)
    }

    fn sync(&mut self) -> io::Result<()> {
        if self.1 == Defect::SyncDoesNothing { Ok(()) } else { self.0.sync() }
    }
}

fn check(defect: Defect) -> Result<(), String> {
    let disk = SimDisk::new();
    check_disk(|| {
        disk.crash(&mut Rng::seeded(1), CrashMode::LoseAll);
        Ok(Box::new(Flawed(disk.attach(), defect)))
    })
}

#[test]
fn files_and_the_simulated_disk_pass() {
    let directory = tempfile::tempdir().unwrap();
    assert_eq!(check_disk(|| Ok(Box::new(FileDisk::open(directory.path()).unwrap()))), Ok(()));
    assert_eq!(check(Defect::None), Ok(()));
}

#[test]
fn each_planted_defect_is_named() {
    for (defect, rule) in [
        (Defect::SyncDoesNothing, "durable after `sync`"),
        (Defect::NamesAreNotSynced, "durable after `sync_names`"),
        (Defect::OpenTruncates, "`open` must keep"),
        (Defect::WritesAppend, "exactly its bytes"),
        (Defect::ShortReadsSucceed, "past the end"),
        (Defect::RenameKeepsTheTarget, "replace an existing file"),
    ] {
        let found = check(defect).unwrap_err();
        assert!(found.contains(rule), "{defect:?}: {found}");
    }
}
