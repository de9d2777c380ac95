//! Inspection of damaged directories and of directories in use.

use quorate_core::{LogId, LogIndex};
use quorate_offline::{BootstrapAbort, OfflineError, Recovery, inspect, lock};
use quorate_storage::{DataDirError, FileDisk, Journal, Options};

use crate::common::{records, write};
use crate::test_node::id;

#[test]
fn u5_a_damaged_directory_is_inspected_but_not_changed() {
    let temporary = tempfile::tempdir().expect("a temporary directory");
    let path = temporary.path();
    assert!(matches!(inspect(path), Err(OfflineError::Unused)));
    assert!(matches!(lock(path), Err(OfflineError::Unused)));
    assert!(matches!(inspect(path.join("absent")), Err(OfflineError::DataDir(_))));
    assert!(matches!(lock(path.join("absent")), Err(OfflineError::DataDir(_))));
    assert!(!path.join("absent").exists(), "it is not created");

    write(Box::new(FileDisk::open(path).expect("it is free")), &records());
    let segment =
        std::fs::read_dir(path).expect("it is there").map(|it| it.expect("a file").path());
    let segment = segment.filter(|it| it.to_string_lossy().contains("journal-")).max();
    let segment = segment.expect("there is a journal");
    let whole = std::fs::read(&segment).expect("it can be read");
    let used = whole.iter().rposition(|byte| *byte != 0).expect("it is not empty");
    let mut damaged = 0;
    for at in (0..used).step_by(7) {
        let mut bytes = whole.clone();
        bytes[at] ^= 0x10;
        std::fs::write(&segment, &bytes).expect("it can be written");
        let found = inspect(path).expect("it is described");
        if found.damage.is_some() {
            damaged += 1;
            let refused = Recovery::prepare(lock(path).expect("it is free"), 0);
            assert!(matches!(refused, Err(OfflineError::Damaged(_))), "{refused:?}");
            let refused = BootstrapAbort::prepare(lock(path).expect("it is free"));
            assert!(matches!(refused, Err(OfflineError::Damaged(_))), "{refused:?}");
        }
        // The first record holds the identity.
        if at > used / 2 {
            assert_eq!(found.identity.map(|it| it.node), Some(id("a")), "byte {at}");
        }
        assert!(std::fs::read(&segment).expect("it can be read") == bytes, "it was changed");
    }
    assert!(damaged > 10, "{damaged}");
}

#[test]
fn u5_a_directory_in_use_is_inspected_but_not_changed() {
    let temporary = tempfile::tempdir().expect("a temporary directory");
    let disk = FileDisk::open(temporary.path()).expect("it is free");
    let (mut journal, _) = Journal::open(Box::new(disk), Options::default()).expect("it is new");
    for record in &records() {
        journal.write(record).expect("it fits");
    }
    journal.sync().expect("the disk works");
    let found = inspect(temporary.path()).expect("it can be read");
    assert!(found.in_use && found.damage.is_none());
    assert_eq!((found.tip, found.commit), (LogId::new(3, 6), LogIndex(4)));
    let refused = lock(temporary.path()).map(drop);
    assert!(matches!(refused, Err(OfflineError::DataDir(DataDirError::Locked { .. }))));
    drop(journal);
    assert!(!inspect(temporary.path()).expect("it can be read").in_use);
    assert!(lock(temporary.path()).is_ok());
}
