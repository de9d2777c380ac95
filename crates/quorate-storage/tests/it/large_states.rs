//! **J16**: large states are recovered and received as streams.

use std::io::Read as _;

use bytes::Bytes;
use proptest::prelude::*;
use quorate_core::internal::{SnapshotPiece, SnapshotSource, detached_state, is_detached};
use quorate_core::{
    Configuration, Entry, LogId, LogIndex, Payload, Record, Recovered, Rng, Snapshot,
};
use quorate_storage::internal::{
    begin_large_format, compact, detach_above, disk_of, has_compacted, open_snapshot, receive_piece,
};
use quorate_storage::{BitPlace, CrashMode, Journal, OpenError, Options, SimDisk, WriteError};

use crate::model::{command, entries, node, snapshot};
use crate::world::World;

fn options() -> Options {
    Options::default().segment_bytes(1_024)
}

fn open(disk: &SimDisk, options: Options) -> (Journal, Recovered) {
    Journal::open(disk.attach(), options).unwrap()
}

/// The state of the snapshot file and all entries after it, from a journal that may have detached them.
fn stream(journal: &mut Journal, recovered: &Recovered) -> (Option<Bytes>, Vec<Entry>) {
    let Some(detached) = journal.opened().detached.clone() else {
        let state = recovered.snapshot.as_ref().map(|snapshot| snapshot.state.clone());
        return (state, recovered.entries.clone());
    };
    let state = detached.open_file(disk_of(journal)).unwrap().map(|mut file| {
        let mut state = Vec::new();
        file.read_to_end(&mut state).unwrap();
        Bytes::from(state)
    });
    let mut entries = Vec::new();
    let collect = |entry: &Entry| {
        entries.push(entry.clone());
        Ok::<(), OpenError>(())
    };
    detached.read_entries(disk_of(journal), collect).unwrap();
    assert_eq!(entries.len() as u64, detached.entry_count());

    let snapshot = recovered.snapshot.as_ref().unwrap();
    let last = entries.last().map(|entry| entry.id).or_else(|| Some(detached.file()?.0));
    assert_eq!((is_detached(snapshot), Some(snapshot.last)), (true, last));
    assert!(snapshot.last.index <= recovered.commit, "an uncommitted entry was skipped");
    entries.extend(recovered.entries.iter().cloned());
    (state, entries)
}

proptest! {
    #[test]
    fn j16_a_streamed_recovery_yields_the_same_state_and_log(seed in any::<u64>(), bytes in 0..400_u64) {
        let mut world = World::with_pieces(seed, 1_024, 100);
        for _ in 0..150 {
            world.step();
        }
        world.restart();
        let whole = world.sum();
        world.journal = None;
        world.disk.disarm();
        world.disk.set_capacity(None);
        world.disk.crash(&mut world.rng, CrashMode::LoseAll);

        let (mut journal, recovered) = open(&world.disk, detach_above(options(), bytes));
        let state = whole.snapshot.as_ref().map(|snapshot| snapshot.state.clone());
        prop_assert_eq!(stream(&mut journal, &recovered), (state, whole.entries.clone()));
        prop_assert_eq!((recovered.commit, recovered.ballot), (whole.commit, whole.ballot));

        // The journal still knows the skipped entries, so a snapshot among them keeps the later ones.
        if let Some(entry) = world.rng.pick(&whole.entries) {
            journal.write(&snapshot(entry.id, 5, 1)).unwrap();
            journal.sync().unwrap();
            drop(journal);
            let later = whole.entries.iter().filter(|later| later.id.index > entry.id.index);
            prop_assert_eq!(open(&world.disk, options()).1.entries, later.cloned().collect::<Vec<_>>());
        }
    }
}

fn journal_with(records: &[Record]) -> (SimDisk, Journal) {
    let disk = SimDisk::new();
    let (mut journal, _) = open(&disk, options());
    for record in records {
        journal.write(record).unwrap();
    }
    journal.sync().unwrap();
    (disk, journal)
}

#[test]
fn the_detached_snapshot_has_the_members_the_format_and_the_time_of_the_skipped_entries() {
    let members = Configuration::of_voters(["n1", "n2"].map(node));
    let with = |index, payload| Entry { payload, ..command(1, index, 0) };
    let log = vec![with(2, Payload::Configuration(members.clone())), with(3, Payload::Format3)];
    let (disk, journal) = journal_with(&[
        snapshot(LogId::new(1, 1), 5, 1),
        Record::Entries(log),
        entries(1, 4, 9, 100),
        Record::Commit(LogIndex(7)),
        entries(1, 10, 10, 100),
    ]);
    drop(journal);
    let (_, recovered) = open(&disk, detach_above(options(), 50));
    let snapshot = recovered.snapshot.unwrap();
    assert_eq!((snapshot.last, snapshot.time.0), (LogId::new(1, 7), 7));
    assert_eq!((snapshot.format(), snapshot.configuration), (3, members));
    assert_eq!(recovered.entries.len(), 3);
}

#[test]
fn the_log_of_a_witness_is_never_detached() {
    let withheld = |index| Entry { payload: Payload::Withheld, ..command(1, index, 0) };
    let record = |indexes: std::ops::Range<u64>| Record::Entries(indexes.map(withheld).collect());
    let (disk, journal) = journal_with(&[record(1..9), Record::Commit(LogIndex(8)), record(9..11)]);
    drop(journal);
    let (_, recovered) = open(&disk, detach_above(options(), 50));
    assert_eq!((recovered.snapshot, recovered.entries.len()), (None, 10));
}

/// A leader's snapshot of `bytes` in format 4.
fn leaders_snapshot(bytes: usize) -> Snapshot {
    let Record::Snapshot(snapshot) = snapshot(LogId::new(2, 50), 0, 0) else { unreachable!() };
    let state = (0..bytes).map(|at| (at % 251) as u8).chain(Snapshot::FORMAT_4).collect();
    Snapshot { state, ..snapshot }
}

fn pieces(snapshot: &Snapshot, size: usize) -> Vec<SnapshotPiece> {
    let of = SnapshotSource::from(snapshot.clone()).detached();
    let piece = |(number, data)| SnapshotPiece {
        of: of.clone(),
        offset: (number * size) as u64,
        data: Bytes::copy_from_slice(data),
    };
    snapshot.state.chunks(size).enumerate().map(piece).collect()
}

fn receive_all(journal: &mut Journal, pieces: &[SnapshotPiece]) -> Result<(), WriteError> {
    pieces.iter().try_for_each(|piece| receive_piece(journal, piece))?;
    journal.write(&Record::Snapshot(pieces[0].of.clone()))?;
    journal.sync()
}

fn follower() -> (SimDisk, Journal, Recovered) {
    let (disk, journal) = journal_with(&[entries(1, 1, 5, 10), Record::Commit(LogIndex(5))]);
    let before = Journal::examine(&mut *disk.attach()).recovered;
    (disk, journal, before)
}

fn has_unfinished_file(disk: &SimDisk) -> bool {
    disk.names().iter().any(|name| name.ends_with(".tmp"))
}

#[test]
fn j16_a_crash_during_a_transfer_leaves_the_old_log_or_the_whole_snapshot() {
    let new = leaders_snapshot(1_000);
    let mut installed = 0;
    for operations in 0..40 {
        for mode in CrashMode::ALL {
            let (disk, mut journal, before) = follower();
            disk.cut_power_after(operations);
            let is_acknowledged = receive_all(&mut journal, &pieces(&new, 300)).is_ok();
            drop(journal);
            disk.disarm();
            disk.crash(&mut Rng::seeded(operations), mode);
            let (_, after) = open(&disk, options());
            let is_installed = after.snapshot.as_ref() == Some(&new);
            assert!(is_installed || (after == before && !is_acknowledged), "{operations} {mode:?}");
            assert!(!has_unfinished_file(&disk));
            installed += usize::from(is_installed);
        }
    }
    assert!(0 < installed && installed < 40 * CrashMode::ALL.len());
}

#[test]
fn a_snapshot_with_a_missing_piece_is_refused() {
    for missing in 0..4 {
        let (disk, mut journal, before) = follower();
        let mut pieces = pieces(&leaders_snapshot(1_000), 300);
        pieces.remove(missing);
        assert!(matches!(receive_all(&mut journal, &pieces), Err(WriteError::Unencodable)));
        drop(journal);
        assert_eq!(open(&disk, options()).1, before);
    }
}

#[test]
fn a_detached_snapshot_never_replaces_entries_by_its_placeholder() {
    let (disk, mut journal, before) = follower();
    let state = detached_state(1_000, 2);
    let detached = Snapshot { last: LogId::new(1, 5), state, ..leaders_snapshot(0) };
    assert!(journal.write(&Record::Snapshot(detached.clone())).is_err());
    compact(&mut journal, &detached.into()).unwrap();
    assert!(journal.do_background_work().is_err());
    assert_eq!(has_compacted(&journal, LogIndex(5)), Some(false));
    journal.sync().unwrap();
    drop(journal);
    assert_eq!(open(&disk, options()).1, before);
}

#[test]
fn a_full_disk_ends_a_transfer_and_frees_its_file() {
    let (disk, mut journal, before) = follower();
    disk.set_capacity(Some(disk.used() + 5_000));
    let result = receive_all(&mut journal, &pieces(&leaders_snapshot(10_000), 3_000));
    assert!(matches!(result, Err(WriteError::Full { .. })), "{result:?}");
    assert!(!has_unfinished_file(&disk));
    drop(journal);
    assert_eq!(open(&disk, options()).1, before);
}

#[test]
fn a_transfer_outlasts_the_compaction_of_the_old_log_but_not_a_log_that_has_passed_it() {
    let new = leaders_snapshot(1_000);
    let pieces = pieces(&new, 300);
    let (disk, mut journal, _) = follower();
    receive_piece(&mut journal, &pieces[0]).unwrap();
    journal.write(&snapshot(LogId::new(1, 5), 10, 1)).unwrap();
    receive_all(&mut journal, &pieces[1..]).unwrap();
    drop(journal);
    assert_eq!(open(&disk, options()).1.snapshot, Some(new));

    let (disk, mut journal, _) = follower();
    receive_piece(&mut journal, &pieces[0]).unwrap();
    journal.write(&entries(2, 6, 50, 1)).unwrap();
    assert!(has_unfinished_file(&disk));
    journal.write(&Record::Commit(LogIndex(50))).unwrap();
    assert!(!has_unfinished_file(&disk));
}

#[test]
fn a_corrupt_piece_is_never_read() {
    let new = leaders_snapshot(5 << 19);
    let (disk, mut journal, _) = follower();
    // The pieces straddle the checksummed chunks.
    receive_all(&mut journal, &pieces(&new, 700_001)).unwrap();
    let name = disk.names().into_iter().find(|name| name.starts_with("snapshot")).unwrap();
    assert!(disk.flip_bit(&BitPlace { name, offset: 3 << 19, bit: 0 }));

    let mut read = Vec::new();
    let error = open_snapshot(&mut journal, new.last).unwrap().read_to_end(&mut read).unwrap_err();
    assert!(error.to_string().contains("damaged"), "{error}");
    assert!(read == new.state[..1 << 20], "{} bytes", read.len());
    drop(journal);
    let opened = Journal::open(disk.attach(), detach_above(options(), 0));
    assert!(matches!(opened, Err(OpenError::SnapshotDamaged { .. })));
}

#[test]
fn only_a_state_that_has_outgrown_format_4_begins_format_5() {
    let (disk, mut journal, _) = follower();
    receive_all(&mut journal, &pieces(&leaders_snapshot(1_000), 300)).unwrap();
    let newest_version = || {
        let name = disk.names().into_iter().rfind(|name| name.starts_with("journal")).unwrap();
        disk.visible(&name).unwrap()[8]
    };
    assert_eq!(newest_version(), 4);
    begin_large_format(&mut journal).unwrap();
    drop(journal);
    assert!(open(&disk, options()).1.snapshot.is_some());
    assert_eq!(newest_version(), 5);
}

/// A journal whose snapshot has replaced seven large segments.
fn compacted_long_log() -> (SimDisk, Journal) {
    let disk = SimDisk::new();
    let (mut journal, _) = open(&disk, Options::default().segment_bytes(16 << 20));
    for index in 1..=8 {
        journal.write(&entries(1, index, index, 9 << 20)).unwrap();
    }
    journal.write(&snapshot(LogId::new(1, 8), 10, 1)).unwrap();
    journal.sync().unwrap();
    (disk, journal)
}

#[test]
fn a_transfer_takes_the_space_of_segments_that_wait_to_be_recycled() {
    let (disk, mut journal) = compacted_long_log();
    disk.set_capacity(Some(disk.used()));
    receive_all(&mut journal, &pieces(&leaders_snapshot(10_000), 3_000)).unwrap();
}

#[test]
fn a_long_log_is_recycled_in_steps() {
    let (disk, mut journal) = compacted_long_log();
    let segments = || disk.names().iter().filter(|name| name.starts_with("journal")).count();
    assert_eq!(segments(), 4);
    journal.write(&entries(1, 9, 9, 9 << 20)).unwrap();
    journal.sync().unwrap();
    assert_eq!(segments(), 4, "the new segment takes the place of an old one");
    for left in [3, 2, 1] {
        assert!(journal.has_more_to_recycle());
        journal.recycle_more().unwrap();
        assert_eq!(segments(), left);
    }
    assert!(!journal.has_more_to_recycle());
}

#[test]
fn a_start_reads_no_segment_that_only_waits_to_be_recycled() {
    let (disk, mut journal) = compacted_long_log();
    for index in 9..=10 {
        journal.write(&entries(1, index, index, 9 << 20)).unwrap();
        journal.write(&Record::Commit(LogIndex(index))).unwrap();
    }
    journal.write(&entries(1, 11, 11, 10)).unwrap();
    journal.sync().unwrap();
    drop(journal);
    let segments = || disk.names().into_iter().filter(|name| name.starts_with("journal"));
    assert_eq!(segments().count(), 4);
    // A replay would stop at this damage.
    let name = segments().next().unwrap();
    assert!(disk.flip_bit(&BitPlace { name, offset: 1 << 20, bit: 0 }));

    let (mut journal, recovered) = open(&disk, detach_above(Options::default(), 1 << 20));
    let (_, log) = stream(&mut journal, &recovered);
    assert_eq!(log.iter().map(|entry| entry.id.index.0).collect::<Vec<_>>(), [9, 10, 11]);
    assert_eq!((journal.opened().segments, segments().count()), (2, 2));
}
