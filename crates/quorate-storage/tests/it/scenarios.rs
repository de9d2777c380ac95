//! Scenarios: torn writes, recycling, snapshots, missing files, format and power failures.

use quorate_core::{LogId, LogIndex, Record, Rng, Snapshot};
use quorate_storage::internal::compact;
use quorate_storage::{
    BitPlace, CrashMode, Damage, Fault, Journal, OpenError, Options, SimDisk, WriteError,
};

use crate::model::{ballot, entries, snapshot, state_after};
use crate::world::World;

#[test]
fn a_batch_is_one_write_and_one_sync() {
    let mut world = World::new(1, 8 << 20);
    let before = world.disk.counters();
    for i in 1..=500 {
        world.write(entries(1, i, i, 200));
    }
    world.write(ballot(4));
    world.sync();
    let after = world.disk.counters();
    assert_eq!((after.writes - before.writes, after.syncs - before.syncs), (1, 1));
    world.sync();
    assert_eq!(world.disk.counters(), after, "a sync without records does nothing");
}

#[test]
fn a_torn_tail_is_reported() {
    let mut world = World::new(1, 4096);
    world.write(ballot(1));
    world.sync();
    world.write(ballot(2));
    // The power fails between the write and the sync, with half of the record on the disk.
    world.disk.inject(Fault::WriteFails);
    assert!(world.journal().sync().is_err());
    world.crash(CrashMode::LoseNone);
    let recovered = world.open();
    assert_eq!(recovered, state_after(&[ballot(1)]));
    let torn = world.journal().opened().torn.clone().expect("the tail was torn");
    assert!(torn.segment.starts_with("journal-") && torn.offset > 0);
    world.crash(CrashMode::LoseAll);
    world.open();
    assert_eq!(world.journal().opened().torn, None, "reported once");
}

/// Such a segment looks like an incomplete copy, so recovery must not take its length for damage.
#[test]
fn a_segment_that_a_failed_sync_and_a_power_loss_have_cut_short_loses_nothing() {
    let mut world = World::new(1, 4096);
    world.write(entries(1, 1, 1, 3_000));
    world.sync();
    // The zeros of a spare stay in the page cache, and the next start keeps that spare.
    world.disk.inject(Fault::SyncFails);
    assert!(world.journal().do_background_work().is_err());
    world.crash(CrashMode::LoseNone);
    world.open();
    world.write(entries(1, 2, 2, 1_500));
    world.sync();
    world.write(entries(1, 3, 3, 1_500));
    world.journal().flush().unwrap();
    world.crash(CrashMode::Torn);

    let newest = segments(&world.disk).pop().unwrap();
    let length = world.disk.durable(&newest).unwrap().len() as u64;
    assert_eq!(world.open().entries.len(), 2);
    let torn = world.journal().opened().torn.clone().expect("the tail was torn");
    assert!(length < torn.offset + 1_500, "the file ends within the record");
}

#[test]
fn after_a_durable_mark_damage_to_the_last_batch_is_detected() {
    for settled in [false, true] {
        let mut world = World::new(1, 4096);
        let name = segments(&world.disk).remove(0);
        let before = world.disk.durable(&name).unwrap();
        world.write(ballot(1));
        world.sync();
        let after = world.disk.durable(&name).unwrap();
        let offset = (0..after.len()).find(|at| before[*at] != after[*at]).unwrap() as u64;
        if settled {
            world.journal().mark_durable().unwrap();
            let counters = world.disk.counters();
            world.journal().mark_durable().unwrap();
            assert_eq!(world.disk.counters(), counters, "a second mark is not written");
        }
        assert!(world.disk.flip_bit(&BitPlace { name, offset, bit: 0 }));
        world.crash(CrashMode::LoseAll);
        let opened = Journal::open(world.disk.attach(), world.options.clone());
        let refused = matches!(opened, Err(OpenError::Damaged { damage: Damage::Record, .. }));
        assert_eq!(refused, settled);
    }
}

#[test]
fn recycling_bounds_the_number_of_files() {
    let mut world = World::new(1, 1024);
    let mut most = 0;
    for i in 1..=400 {
        world.write(entries(1, i, i, 100));
        if i % 10 == 0 {
            world.write(snapshot(LogId::new(1, i - 2), 50, i));
        }
        world.sync();
        most = most.max(world.disk.names().len());
    }
    assert!(most <= 9, "{most} files");
    world.crash(CrashMode::LoseAll);
    let recovered = world.open();
    assert_eq!(recovered.entries.len(), 2);
}

#[test]
fn a_ballot_outlives_the_segment_it_was_written_to() {
    let mut world = World::new(1, 1024);
    world.write(ballot(9));
    for i in 1..=60 {
        world.write(entries(1, i, i, 100));
    }
    world.write(snapshot(LogId::new(1, 60), 10, 1));
    assert_eq!(world.sync_and_reboot().ballot, state_after(&[ballot(9)]).ballot);
    assert_eq!(segments(&world.disk).len(), 1, "the segment of the ballot was recycled");
}

#[test]
fn a_record_larger_than_a_segment_gets_its_own() {
    let mut world = World::new(1, 1024);
    world.write(entries(1, 1, 1, 30_000));
    world.write(entries(1, 2, 2, 10));
    world.sync();
    for _ in 0..2 {
        world.crash(CrashMode::LoseAll);
        assert_eq!(world.open().entries.len(), 2);
    }
    world.write(snapshot(LogId::new(1, 2), 10, 1));
    world.sync_and_reboot();
    assert!(world.disk.used() < 10_000, "the large segment is not kept as a spare");
}

#[test]
fn a_snapshot_ahead_of_the_log_replaces_it() {
    let mut world = World::new(1, 1024);
    world.write(entries(1, 1, 10, 10));
    world.write(snapshot(LogId::new(3, 50), 10, 1));
    let gap = world.journal().write(&entries(3, 11, 11, 10));
    assert!(matches!(gap, Err(WriteError::Misplaced { tip: LogIndex(50), .. })));
    world.write(entries(3, 51, 52, 10));
    let recovered = world.sync_and_reboot();
    assert_eq!(recovered.entries[0].id, LogId::new(3, 51));
    assert_eq!(recovered.commit, LogIndex(50));
}

/// The pieces do not end at the boundaries of the checksums.
#[test]
fn a_snapshot_written_in_pieces_is_read_back_unchanged() {
    let mut world = World::with_pieces(1, 1 << 16, 300_000);
    world.write(entries(1, 1, 3, 10));
    let Record::Snapshot(plain) = snapshot(LogId::new(1, 2), 0, 1) else { unreachable!() };
    let state: Vec<u8> = (0..2_500_000_u32).map(|place| (place / 7) as u8).collect();
    world.write(Record::Snapshot(Snapshot { state: state.clone().into(), ..plain }));
    while world.journal().has_background_work() {
        world.do_background_work();
    }
    let recovered = world.sync_and_reboot();
    assert!(recovered.snapshot.is_some_and(|snapshot| snapshot.state == state));
    assert_eq!(recovered.entries.len(), 1);
}

/// A snapshot of the leader replaces the log while the node writes one of its own.
#[test]
fn a_background_snapshot_is_discarded_when_a_newer_one_arrives() {
    let mut world = World::with_pieces(1, 1 << 16, 100);
    world.write(entries(1, 1, 9, 10));
    world.write(snapshot(LogId::new(1, 5), 1_000, 1));
    world.do_background_work();
    world.write(snapshot(LogId::new(3, 7), 1_000, 2));
    world.do_background_work();
    assert!(!world.journal().has_background_work());
    assert!(world.disk.names().iter().all(|name| !name.ends_with(".tmp")));
    assert_eq!(world.sync_and_reboot().snapshot.unwrap().last, LogId::new(3, 7));
}

#[test]
fn a_snapshot_that_conflicts_with_the_log_drops_the_log() {
    let mut world = World::new(1, 1024);
    world.write(entries(1, 1, 10, 10));
    world.write(snapshot(LogId::new(2, 5), 10, 1));
    assert_eq!(world.sync_and_reboot().entries, []);
}

#[test]
fn a_snapshot_of_the_log_keeps_later_entries() {
    let mut world = World::new(1, 1024);
    world.write(entries(1, 1, 10, 10));
    world.write(snapshot(LogId::new(1, 5), 10, 1));
    let older = snapshot(LogId::new(1, 4), 10, 1);
    world.journal().write(&older).unwrap();
    let recovered = world.sync_and_reboot();
    assert_eq!(recovered.entries.len(), 5);
    assert_eq!(recovered.snapshot.unwrap().last, LogId::new(1, 5), "older snapshots are skipped");
}

/// Its node passes it on outside of the order of the records, so the log may have been replaced meanwhile.
#[test]
fn compaction_ignores_a_snapshot_of_entries_that_the_journal_lacks() {
    let mut world = World::new(1, 1024);
    world.write(entries(1, 1, 10, 10));
    for last in [LogId::new(2, 5), LogId::new(1, 11)] {
        let Record::Snapshot(snapshot) = snapshot(last, 10, 1) else { unreachable!() };
        compact(world.journal(), &snapshot.into()).unwrap();
        while world.journal().has_background_work() {
            world.do_background_work();
        }
    }
    let recovered = world.sync_and_reboot();
    assert_eq!(
        (recovered.snapshot, recovered.entries.len(), recovered.commit),
        (None, 10, LogIndex::ZERO)
    );
}

#[test]
fn committed_entries_are_never_overwritten() {
    let mut world = World::new(1, 4096);
    world.write(entries(1, 1, 10, 10));
    world.write(Record::Commit(LogIndex(6)));
    for (bad, first) in [(entries(2, 6, 9, 1), 6), (entries(2, 12, 12, 1), 12)] {
        match world.journal().write(&bad) {
            Err(WriteError::Misplaced { first: f, tip, commit }) => {
                assert_eq!((f.0, tip.0, commit.0), (first, 10, 6));
            }
            other => panic!("{other:?}"),
        }
    }
    world.write(entries(2, 7, 7, 1));
    assert_eq!(world.sync_and_reboot().entries.len(), 7);
}

#[test]
fn a_missing_or_damaged_file_is_refused_by_name() {
    let aged = || {
        let mut world = World::new(1, 1024);
        for i in 1..=40 {
            world.write(entries(1, i, i, 100));
        }
        world.write(snapshot(LogId::new(1, 12), 10, 1));
        world.sync();
        world.crash(CrashMode::LoseAll);
        world
    };
    let open = |world: &World| Journal::open(world.disk.attach(), world.options.clone());
    let world = aged();
    let names = world.disk.names();
    for name in names.iter().filter(|name| !name.starts_with("spare")) {
        let world = aged();
        world.disk.attach().remove(name).unwrap();
        let refused = open(&world);
        let newest = Some(name) == segments(&world.disk).last();
        assert!(refused.is_err() || newest, "{name} removed: {refused:?}");
        let world = aged();
        assert!(world.disk.flip_bit(&BitPlace { name: name.clone(), offset: 20, bit: 1 }));
        let refused = open(&world).expect_err("damaged");
        let (OpenError::Damaged { segment: culprit, .. }
        | OpenError::SnapshotDamaged { name: culprit }) = &refused
        else {
            panic!("{refused}")
        };
        assert_eq!(culprit, name);
    }
    for name in segments(&world.disk) {
        world.disk.attach().remove(&name).unwrap();
    }
    assert!(matches!(open(&world), Err(OpenError::JournalMissing)));
}

#[test]
fn an_unknown_format_is_refused_with_its_version() {
    let mut world = World::new(1, 1024);
    world.crash(CrashMode::LoseNone);
    let name = segments(&world.disk).remove(0);
    assert!(world.disk.flip_bit(&BitPlace { name, offset: 8, bit: 2 }));
    let refused = Journal::open(world.disk.attach(), world.options.clone());
    assert!(matches!(refused, Err(OpenError::UnknownFormat { version: 6, .. })));
}

#[test]
fn a_snapshot_succeeds_once_a_full_disk_has_space_again() {
    let mut world = World::new(1, 4096);
    world.write(entries(1, 1, 9, 10));
    world.disk.set_capacity(Some(world.disk.used() + 100));
    let refused = world.journal().write(&snapshot(LogId::new(1, 5), 10_000, 1));
    assert!(matches!(refused, Err(WriteError::Full { .. })));
    world.write(ballot(5));
    world.sync();
    world.disk.set_capacity(None);
    world.write(snapshot(LogId::new(1, 5), 10_000, 1));
    assert_eq!(world.sync_and_reboot().entries.len(), 4);
}

#[test]
fn the_size_of_segments_may_change_between_starts() {
    let mut world = World::new(1, 4096);
    for segment_bytes in [1024, 16_384, 512] {
        let next = world.records.len() as u64 + 1;
        for i in next..next + 40 {
            world.write(entries(1, i, i, 50));
        }
        world.sync();
        world.crash(CrashMode::LoseAll);
        world.options = Options::default().segment_bytes(segment_bytes);
        world.open();
    }
}

/// Writes records, snapshots and several segments; `false` when the power fails.
fn run_until_power_failure(world: &mut World) -> bool {
    (1..=24).all(|i| {
        world.try_write(entries(1, i, i, 100))
            && (i % 5 != 0 || world.try_write(ballot(i)))
            && (i % 8 != 0 || world.try_write(snapshot(LogId::new(1, i - 3), 40, i)))
            && (i % 2 != 0 || world.try_sync())
    })
}

#[test]
fn the_power_may_fail_at_any_step() {
    for mode in CrashMode::ALL {
        for step in 0.. {
            let mut world = World::new(step, 512);
            world.disk.cut_power_after(step);
            let whole = run_until_power_failure(&mut world);
            world.crash(mode);
            world.open();
            if whole {
                assert!(step > 100, "only {step} steps");
                break;
            }
        }
    }
}

/// A process ends at any step. The power fails while the next one starts from the page cache.
#[test]
fn the_power_may_fail_at_any_step_of_a_start() {
    for step in 0.. {
        let mut world = World::new(step, 512);
        world.disk.cut_power_after(step);
        let whole = run_until_power_failure(&mut world);
        world.crash(CrashMode::LoseNone);
        let image = world.disk.image();
        for start in 0.. {
            world.disk.restore(&image);
            world.disk.cut_power_after(start);
            let opened = Journal::open(world.disk.attach(), world.options.clone());
            let started = opened.is_ok();
            let records = world.records.clone();
            let durable = world.durable;
            for mode in [CrashMode::LoseAll, CrashMode::LoseSubset] {
                let image = world.disk.image();
                world.crash(mode);
                world.open();
                world.disk.restore(&image);
                world.records = records.clone();
                world.durable = durable;
            }
            if started {
                break;
            }
        }
        if whole {
            break;
        }
    }
}

/// The files of users must stay readable. A change here needs a new format version.
#[test]
fn the_bytes_on_disk_are_unchanged() {
    let mut world = World::new(1, 512);
    world.write(ballot(7));
    world.sync();
    world.journal().mark_durable().unwrap();
    world.write(entries(1, 1, 1, 2));
    world.write(snapshot(LogId::new(1, 1), 3, 9));
    world.sync();
    let hex = |name: &str| {
        let bytes = world.disk.durable(name).unwrap();
        let end = bytes.iter().rposition(|byte| *byte != 0).unwrap() + 1;
        let digits = |chunk: &[u8]| chunk.iter().map(|byte| format!("{byte:02x}")).collect();
        bytes[..end.next_multiple_of(8).min(bytes.len())]
            .chunks(8)
            .map(digits)
            .collect::<Vec<String>>()
    };
    assert_eq!(hex("journal-0000000000000001").join(" "), JOURNAL);
    assert_eq!(hex("snapshot-0000000000000001").join(" "), SNAPSHOT);
}

const JOURNAL: &str = "\
    71756f726a726e6c 020000000a000000 0100000000000000 0000000000000000 0000000000000000 \
    0000000000000000 90d3af7500000000 0000000000000000 0000000000000000 c3428cf106000000 \
    0000000000000000 0000000001000000 010701026e320000 1a94b21b00000000 2000000000000000 \
    0000000003000000 3a65102b09000000 3800000000000000 0000000001000000 0301010101010201 \
    0100000000000000 6316eddb03000000 6000000000000000 2800000002000000 0101010000000000";
const SNAPSHOT: &str = "\
    71756f72736e6170 020000000d000000 0300000000000000 42236eb300000000 01010101026e3100 \
    6400000000c28f70 0b090909";

#[test]
fn journals_and_disks_can_move_to_another_thread() {
    const fn sendable<T: Send>() {}
    sendable::<Journal>();
    sendable::<SimDisk>();
    sendable::<quorate_storage::FileDisk>();
}

/// These faults can lose durable records, so no journal is tested with them.
#[test]
fn the_simulated_disk_supports_lying_syncs_misdirected_writes_and_old_copies() {
    let disk = SimDisk::new();
    let mut attached = disk.attach();
    let mut file = attached.open("a").unwrap();
    attached.sync_names().unwrap();
    file.write_at(0, &[1; 1024]).unwrap();
    file.sync().unwrap();
    let image = disk.image();
    disk.inject(Fault::WriteMisdirected { to: 512 });
    file.write_at(0, &[2; 8]).unwrap();
    file.sync().unwrap();
    assert_eq!(disk.durable("a").unwrap()[..8], [1; 8]);
    assert_eq!(disk.durable("a").unwrap()[512..520], [2; 8]);
    disk.inject(Fault::SyncLies);
    file.write_at(0, &[3; 8]).unwrap();
    file.sync().unwrap();
    disk.inject(Fault::ReadFails);
    assert!(file.read_at(0, &mut [0; 8]).is_err());
    assert_eq!(disk.counters().faults_fired, 3);
    disk.crash(&mut Rng::seeded(1), CrashMode::LoseAll);
    assert_eq!(disk.visible("a").unwrap()[..8], [1; 8]);
    assert!(file.write_at(0, &[4; 8]).is_err(), "a process that has crashed cannot write");
    disk.restore(&image);
    assert_eq!(disk.visible("a").unwrap(), [1; 1024]);
    disk.wipe();
    assert_eq!(disk.names(), [""; 0]);
}

fn segments(disk: &SimDisk) -> Vec<String> {
    disk.names().into_iter().filter(|name| name.starts_with("journal")).collect()
}
