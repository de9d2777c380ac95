//! Restoring a backup. The tests of `quorate` take backups from running nodes.

use quorate_core::{Ballot, Configuration, LogIndex, Payload, Record, Rng, Term};
use quorate_machine::internal::{copy_state, try_encode};
use quorate_offline::internal::{backup_file, backup_snapshot, multi_master, new_backup};
use quorate_offline::{Backup, InvalidBackup, OfflineError, restore_to};
use quorate_storage::{CrashMode, Journal, OpenError, Options, SimDisk};

use crate::common::{DISK_A, OLD, STRIDE, entry, identity, member, put, read, start, value, write};
use crate::test_node::id;

/// The backup of a cluster of one node, in which the key `k` has the value `v`.
fn backup() -> Backup {
    let configuration = Configuration::of_members([(id("a"), member(DISK_A.0))].into());
    let log = vec![
        entry(0, 1, Payload::Configuration(configuration)),
        entry(1, 2, Payload::Noop),
        entry(1, 3, put("k", "v")),
    ];
    let ballot = Record::Ballot(Ballot { term: Term(1), vote: Some(id("a")) });
    let commit = Record::Commit(LogIndex(3));
    let disk = SimDisk::new();
    write(disk.attach(), &[identity("a", OLD, DISK_A), ballot, Record::Entries(log), commit]);
    let node = start("a", &read(&disk)).node;
    let state = copy_state(&node).expect("the node has the whole state");
    new_backup(OLD, node.store().revision(), try_encode(state).expect("it is small"))
}

#[test]
fn u7_a_restored_cluster_has_the_old_state_under_new_ids_and_higher_numbers() {
    let backup = backup();
    let disk = SimDisk::new();
    let restore = restore_to(disk.attach(), id("a"), &backup, 0, None).expect("the disk is empty");
    restore.carry_out().expect("the disk works");

    let restored = read(&disk);
    let node = start("a", &restored);
    assert!(node.node.replicator().is_leading(), "it leads alone");
    assert_eq!(value(&node, "k").as_deref(), Some(&b"v"[..]));
    assert!(node.node.store().revision().0 >= backup.revision().0 + STRIDE);
    let old = backup_snapshot(&backup).metadata().last;
    let new = restored.snapshot.expect("the state").last;
    assert!(new.term > old.term && new.index.0 >= old.index.0 + STRIDE, "{new} after {old}");
    let identity = restored.identity.expect("the directory has an identity");
    assert!(identity.cluster != OLD && identity.disk != DISK_A);
}

#[test]
fn the_streamed_file_is_the_encoded_backup_between_its_header_and_its_checksum() {
    let mut expected = b"quorate backup 1\n".to_vec();
    let snapshot = backup_snapshot(&backup()).clone().into_source(drop).encode();
    quorate_wire::encode_into(&(OLD, backup().revision(), snapshot), &mut expected).unwrap();
    expected.extend(crc32c::crc32c(&expected).to_le_bytes());
    let read = Backup::read_from(&*expected).unwrap();
    assert_eq!(read, backup());
    assert_eq!(read.to_bytes().unwrap(), expected);
}

#[test]
fn a_damaged_cut_or_extended_file_is_no_backup() {
    refuses_all_damage(&backup().to_bytes().unwrap());
    refuses_all_damage(&with_multi_master_data().to_bytes().unwrap());
}

#[test]
fn multi_master_data_survives_the_file() {
    let backup = with_multi_master_data();
    let file = backup.to_bytes().unwrap();
    assert!(file.starts_with(b"quorate backup 2\n") && file.len() == backup_file(&backup).size());
    let backup = Backup::from_bytes(&file).unwrap();
    let disk = SimDisk::new();
    restore_to(disk.attach(), id("a"), &backup, 0, None).unwrap().carry_out().unwrap();
    assert_eq!(multi_master::read(&mut *disk.attach()).unwrap(), b"carts");
    disk.attach().open("merged-backup").unwrap().write_at(0, b"d").unwrap();
    assert!(multi_master::read(&mut *disk.attach()).is_err());
}

fn with_multi_master_data() -> Backup {
    let mut backup = backup();
    multi_master::add_to(&mut backup, "carts".into());
    backup
}

fn refuses_all_damage(file: &[u8]) {
    for at in 0..file.len() {
        let expected = if at < 17 { InvalidBackup::Format } else { InvalidBackup::Checksum };
        let mut damaged = file.to_vec();
        damaged[at] ^= 0x40;
        assert_eq!(Backup::from_bytes(&damaged).expect_err("it is damaged"), expected, "byte {at}");
        assert_eq!(
            Backup::from_bytes(&file[..at]).expect_err("it is cut short"),
            expected,
            "{at} bytes"
        );
    }
    assert_eq!(Backup::from_bytes(&[file, &[0]].concat()), Err(InvalidBackup::Checksum));
}

/// How a restore ends early.
#[derive(Debug, Clone, Copy)]
enum End {
    /// The machine or the process ends after so many changes of the disk.
    Crash(u64, CrashMode),
    /// The disk has room for so many bytes.
    Full(u64),
}

/// Each possible end, on a new disk and on one with an empty journal, as earlier releases left it.
#[test]
#[ignore = "slow"]
fn u8_no_node_starts_on_half_a_restore_and_the_next_restore_works() {
    let backup = with_multi_master_data();
    let restore = |disk: &SimDisk| {
        restore_to(disk.attach(), id("a"), &backup, 0, None).and_then(|it| it.carry_out())
    };
    let crashes = (0..29).flat_map(|after| CrashMode::ALL.map(|mode| End::Crash(after, mode)));
    let full = (0..60).map(|step| End::Full(step * 16));
    let mut refused = 0;
    let mut whole = 0;
    for (seed, end) in (0..).zip(crashes.chain(full)) {
        for has_empty_journal in [false, true] {
            let disk = SimDisk::new();
            let mut rng = Rng::seeded(seed);
            if has_empty_journal {
                let options = Options::default().segment_bytes(512);
                Journal::open(disk.attach(), options).unwrap();
            }
            let before = disk.names();
            match end {
                End::Crash(after, _) => disk.cut_power_after(after),
                End::Full(bytes) => disk.set_capacity(Some(bytes)),
            }
            let done = restore(&disk);
            disk.set_capacity(None);
            if let End::Crash(_, mode) = end {
                disk.crash(&mut rng, mode);
            }
            let left = disk.names();
            match Journal::open(disk.attach(), Options::default()) {
                Err(OpenError::RestoreUnfinished) => {
                    assert!(done.is_err(), "{end:?}: a completed restore is lost");
                    refused += 1;
                    restore(&disk).unwrap_or_else(|error| panic!("{end:?}: {error}"));
                }
                Ok((_, found)) if found.identity.is_none() => {
                    // The restore had not begun.
                    let is_unchanged = left.iter().all(|name| before.contains(name));
                    assert!(done.is_err() && is_unchanged, "{end:?}: {left:?}");
                    restore(&disk).unwrap_or_else(|error| panic!("{end:?}: {error}"));
                }
                opened => {
                    opened.unwrap_or_else(|error| panic!("{end:?}: {error}"));
                    whole += 1;
                }
            }
            let node = start("a", &read(&disk));
            assert_eq!(value(&node, "k").as_deref(), Some(&b"v"[..]), "{end:?}");
            assert_eq!(multi_master::read(&mut *disk.attach()).unwrap(), b"carts", "{end:?}");
            assert!(matches!(restore(&disk), Err(OfflineError::Used)), "{end:?}");
        }
    }
    assert!(refused > 40 && whole > 40, "{refused} refused and {whole} whole: too few to tell");
}
