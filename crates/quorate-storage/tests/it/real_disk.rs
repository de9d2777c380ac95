//! Tests of the journal on the file system.

use quorate_core::{Disk, LogId};
use quorate_storage::{DataDirError, FileDisk, Journal, Options};

use crate::model::{ballot, entries, snapshot, state_after};

#[test]
fn a_journal_in_a_directory_is_recovered() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("data/n1");
    let options = || Options::default().segment_bytes(4096);
    let mut records = Vec::new();
    for life in 0..4 {
        let disk = FileDisk::open(&path).unwrap();
        let (mut journal, recovered) = Journal::open(Box::new(disk), options()).unwrap();
        assert_eq!(recovered, state_after(&records));
        for i in 0..40 {
            let sum = state_after(&records);
            let base = sum.snapshot.map_or(0, |snapshot| snapshot.last.index.0);
            let tip = sum.entries.last().map_or(base, |entry| entry.id.index.0);
            let record = match i {
                30 => snapshot(LogId::new(1, tip - 5), 5_000, life),
                _ if i % 4 == 3 => ballot(life * 40 + i),
                _ => entries(1, tip + 1, tip + 2, 100),
            };
            journal.write(&record).unwrap();
            records.push(record);
        }
        journal.sync().unwrap();
    }
}

#[test]
fn a_locked_data_directory_is_refused_until_it_is_free() {
    let directory = tempfile::tempdir().unwrap();
    let first = FileDisk::open(directory.path()).unwrap();
    let refused = FileDisk::open(directory.path());
    assert!(matches!(&refused, Err(DataDirError::Locked { path }) if path == directory.path()));
    assert!(refused.unwrap_err().to_string().contains("locked by another process"));
    drop(first);
    FileDisk::open(directory.path()).unwrap();
}

#[test]
fn a_file_name_cannot_leave_the_data_directory() {
    let directory = tempfile::tempdir().unwrap();
    let mut disk = FileDisk::open(directory.path()).unwrap();
    for name in ["", "../x", "/etc/x", "a/b", "lock", ".", ".."] {
        assert!(disk.open(name).is_err(), "{name}");
        assert!(disk.remove(name).is_err(), "{name}");
    }
    disk.open("a").unwrap();
    disk.rename("a", "b").unwrap();
    disk.sync_names().unwrap();
    assert_eq!(disk.names().unwrap(), ["b"]);
}

#[cfg(unix)]
#[test]
fn only_the_owner_can_read_the_data() {
    use std::os::unix::fs::MetadataExt as _;
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("data");
    let disk = FileDisk::open(&path).unwrap();
    Journal::open(Box::new(disk), Options::default()).unwrap();
    assert_eq!(path.metadata().unwrap().mode() & 0o777, 0o700);
    let files: Vec<_> = path.read_dir().unwrap().map(|file| file.unwrap()).collect();
    assert!(!files.is_empty());
    for file in files {
        assert_eq!(file.metadata().unwrap().mode() & 0o777, 0o600, "{:?}", file.path());
    }
}

#[test]
fn removing_a_file_leaves_its_hard_links_intact() {
    let directory = tempfile::tempdir().unwrap();
    let data = directory.path().join("data");
    let backup = directory.path().join("backup");
    let mut disk = FileDisk::open(&data).unwrap();
    std::fs::write(data.join("snapshot"), "state").unwrap();
    std::fs::hard_link(data.join("snapshot"), &backup).unwrap();
    disk.remove("snapshot").unwrap();
    disk.await_room();
    assert_eq!(std::fs::read_to_string(backup).unwrap(), "state");
}
