//! Property tests, one for each invariant of the crate.

use proptest::prelude::*;
use quorate_core::{
    BootEpoch, ClusterId, ClusterTime, Configuration, DiskId, Entry, Identity, LeaseTiming, LogId,
    LogIndex, MemberKind, Payload, Record, Recovered, RolledBackEntries,
};
use quorate_storage::{
    BitPlace, CrashMode, Fault, Journal, OpenError, Options, SimDisk, WriteError,
};

use crate::model::{ballot, command, entries, node, snapshot};
use crate::world::World;

fn mode() -> impl Strategy<Value = CrashMode> {
    prop::sample::select(CrashMode::ALL.to_vec())
}

/// A journal with several segments and a snapshot. All records are durable.
fn with_history(seed: u64) -> World {
    let mut world = World::new(seed, 1024);
    for i in 0..30 {
        world.write(entries(1, i * 3 + 1, i * 3 + 3, 20));
        if i == 20 {
            world.write(snapshot(LogId::new(1, 40), 300, 7));
        }
        world.write(ballot(i));
        if i % 3 == 0 {
            world.sync();
        }
    }
    world.sync();
    world
}

fn identity() -> Record {
    Record::Identity(Identity {
        node: node("n1"),
        cluster: ClusterId(7),
        boot: BootEpoch(9),
        disk: DiskId(1),
        lease: LeaseTiming::NONE,
    })
}

/// A state with another snapshot and cluster.
pub(crate) fn replacement(index: u64) -> Recovered {
    let Record::Snapshot(snapshot) = snapshot(LogId::new(9, index), 300, 5) else { unreachable!() };
    let Record::Ballot(ballot) = ballot(9) else { unreachable!() };
    let identity = Identity {
        node: node("n1"),
        cluster: ClusterId(8),
        boot: BootEpoch(3),
        disk: DiskId(4),
        lease: LeaseTiming::NONE,
    };
    Recovered {
        identity: Some(identity),
        ballot,
        commit: snapshot.last.index,
        snapshot: Some(snapshot),
        ..Recovered::default()
    }
}

fn replace(journal: Journal, by: &Recovered) -> Result<(), WriteError> {
    let Recovered { identity, ballot, promise, snapshot, .. } = by.clone();
    journal.replace(identity.unwrap(), ballot, promise, &snapshot.unwrap())
}

#[test]
fn j8_a_replacement_cannot_overwrite_a_snapshot_that_is_in_use() {
    let mut world = with_history(1);
    let before = world.sum();
    let result = replace(world.journal.take().unwrap(), &replacement(40));
    assert!(matches!(result, Err(WriteError::Misplaced { .. })), "{result:?}");
    assert_eq!(world.open(), before);
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 96, ..ProptestConfig::default() })]

    #[test]
    fn j1_a_synced_record_survives_every_crash(seed in any::<u64>(), mode in mode()) {
        let mut world = with_history(seed);
        for i in 0..world.rng.below(4) {
            world.write(entries(2, 91 + i, 91 + i, 300));
        }
        world.crash(mode);
        world.open();
    }

    /// Random writes, syncs, faults and crashes, also during a start. The segments are so small
    /// that they are changed and recycled all the time.
    #[test]
    fn j2_a_start_recovers_a_prefix_of_the_written_records(
        seed in any::<u64>(),
        segment_bytes in prop::sample::select(vec![512_u64, 1024, 4096]),
        piece_bytes in prop::sample::select(vec![50, 400, 1 << 20]),
    ) {
        let mut world = World::with_pieces(seed, segment_bytes, piece_bytes);
        for _ in 0..120 {
            world.step();
        }
        world.disk.set_capacity(None);
        world.restart();
    }

    /// After one flipped bit the start either refuses the journal or recovers everything.
    #[test]
    fn j3_damage_before_the_tail_is_refused_and_nothing_is_changed(
        seed in any::<u64>(),
        settled in any::<bool>(),
    ) {
        let mut world = with_history(seed);
        if settled {
            world.journal().mark_durable().unwrap();
        } else {
            // The new start makes everything durable that it recovers.
            world.crash(CrashMode::LoseAll);
            world.open();
        }
        let sum = world.sum();
        let image = world.disk.image();
        for _ in 0..40 {
            world.disk.restore(&image);
            let place = world.disk.flip_random_bit(&mut world.rng).unwrap();
            let found = world.disk.image();
            match Journal::open(world.disk.attach(), world.options.clone()) {
                Ok((_, recovered)) => prop_assert_eq!(&recovered, &sum, "{:?}", place),
                Err(OpenError::Disk { .. } | OpenError::Full { .. }) => prop_assert!(false),
                Err(_) => {
                    let after = world.disk.image();
                    world.disk.restore(&found);
                    let before: Vec<_> = content(&world.disk);
                    world.disk.restore(&after);
                    prop_assert_eq!(content(&world.disk), before);
                }
            }
        }
    }

    /// Parts of an unsynced batch that reached the disk are cut off, in any order.
    #[test]
    fn j3_a_torn_tail_is_cut_off(seed in any::<u64>()) {
        let mut world = World::new(seed, 16_384);
        world.write(ballot(1));
        world.sync();
        for i in 1..=12 {
            let size = world.rng.below(900) as usize;
            world.write(entries(2, i, i, size));
        }
        // The batch was written to the file, but the power fails before the sync.
        world.disk.cut_power_after(1);
        prop_assert!(world.journal().sync().is_err());
        world.crash(CrashMode::LoseSubset);
        world.open();
    }

    /// Records of the same size are written to the same positions after each restart. Old records
    /// must not appear behind new ones.
    #[test]
    fn j4_old_records_in_a_recycled_segment_are_not_read(seed in any::<u64>(), mode in mode()) {
        let mut world = World::new(seed, 1024);
        for life in 1..8 {
            for i in 0..world.rng.between(1, 12) {
                world.write(ballot(life * 64 + i));
                if world.rng.chance(300_000) {
                    world.sync();
                }
            }
            world.crash(mode);
            world.open();
        }
    }

    #[test]
    fn j5_after_a_disk_failure_no_record_is_accepted(
        seed in any::<u64>(),
        fault in prop::sample::select(vec![Fault::SyncFails, Fault::WriteFails]),
        mode in mode(),
    ) {
        let mut world = with_history(seed);
        world.write(ballot(99));
        world.disk.inject(fault);
        let disk_failed = matches!(world.journal().sync(), Err(WriteError::Disk { .. }));
        prop_assert!(disk_failed);
        for _ in 0..2 {
            let refused = world.journal().write(&ballot(100));
            prop_assert!(matches!(refused, Err(WriteError::Poisoned)));
            let refused = world.journal().sync();
            prop_assert!(matches!(refused, Err(WriteError::Poisoned)));
            let refused = world.journal().mark_durable();
            prop_assert!(matches!(refused, Err(WriteError::Poisoned)));
        }
        world.crash(mode);
        world.open();
    }

    /// A process ends after a failed fsync, the next one recovers from the page cache, and then the
    /// power fails.
    #[test]
    fn j6_the_state_that_a_start_returns_is_durable(seed in any::<u64>(), lost in any::<bool>()) {
        let mut world = with_history(seed);
        world.write(ballot(99));
        world.write(entries(2, 91, 92, 100));
        if lost {
            world.disk.inject(Fault::SyncFails);
        } else {
            world.disk.cut_power_after(1);
        }
        prop_assert!(world.journal().sync().is_err());
        world.crash(CrashMode::LoseNone);
        let first = world.open();
        world.crash(CrashMode::LoseAll);
        prop_assert_eq!(world.open(), first);
    }

    #[test]
    fn j8_replacing_the_state_is_atomic(
        seed in any::<u64>(),
        mode in mode(),
        operations in 0_u64..24,
    ) {
        let mut world = with_history(seed);
        let before = world.sum();
        let wanted = replacement(200);
        let journal = world.journal.take().unwrap();
        world.disk.cut_power_after(operations);
        let result = replace(journal, &wanted);
        world.crash(mode);
        let (_, after) = Journal::open(world.disk.attach(), world.options.clone()).unwrap();
        prop_assert!(after == wanted || after == before, "{:?}", after);
        prop_assert!(after == wanted || result.is_err(), "a completed replacement is lost");
        // A later start finds the same state.
        let (_, again) = Journal::open(world.disk.attach(), world.options.clone()).unwrap();
        prop_assert_eq!(after, again);
    }

    #[test]
    fn j10_damage_is_put_aside_as_a_whole(
        seed in any::<u64>(),
        mode in mode(),
        operations in 0_u64..24,
    ) {
        let mut world = with_history(seed);
        world.write(identity());
        world.write(members(91, &three_voters()));
        world.write(Record::Commit(LogIndex(91)));
        world.sync();
        world.crash(CrashMode::LoseAll);
        let refuses = |disk: &SimDisk| {
            Journal::examine(&mut *disk.attach()).damage.is_some()
        };
        while !refuses(&world.disk) {
            world.disk.flip_random_bit(&mut world.rng);
        }
        let kept = |(name, _): &(String, Vec<u8>)| {
            name.starts_with("journal") || name.starts_with("snapshot")
        };
        let before: Vec<_> = content(&world.disk).into_iter().filter(kept).collect();
        let open = || {
            let options = world.options.clone();
            Journal::open_or_put_aside(world.disk.attach(), options, DiskId(2))
        };
        world.disk.cut_power_after(operations);
        let first = open().map(|(_, recovered)| recovered);
        world.disk.crash(&mut world.rng.clone(), mode);
        let opened = open();
        // The damaged files may not say which other nodes have the data. Then nothing is changed.
        let Ok((_, recovered)) = opened else {
            let left: Vec<_> = content(&world.disk).into_iter().filter(kept).collect();
            prop_assert_eq!(left, before);
            // A flipped bit in the version looks like a journal of a later release.
            let says_why = matches!(
                opened,
                Err(OpenError::Irreplaceable { .. } | OpenError::UnknownFormat { .. })
            );
            prop_assert!(says_why, "{:?}", opened);
            return Ok(());
        };
        let Record::Identity(known) = identity() else { unreachable!() };
        let empty = Recovered {
            identity: Some(Identity { disk: DiskId(2), ..known }),
            ..Recovered::default()
        };
        prop_assert_eq!(&recovered, &empty);
        prop_assert!(first.is_err() || first.unwrap() == empty);
        let aside = content(&world.disk).into_iter().filter_map(|(name, bytes)| {
            let (_, old) = name.strip_prefix("aside-")?.split_once('-')?;
            Some((old.to_owned(), bytes))
        });
        prop_assert_eq!(aside.collect::<Vec<_>>(), before);
        let examined = Journal::examine_aside(&mut *world.disk.attach()).unwrap();
        prop_assert_eq!(examined.len(), 1);
        prop_assert!(examined[0].1.damage.is_some());
    }

    #[test]
    fn j10_a_new_journal_replaces_the_old_one_atomically(
        seed in any::<u64>(),
        mode in mode(),
        operations in 0_u64..24,
    ) {
        let mut world = with_history(seed);
        let before = world.sum();
        let Record::Identity(identity) = identity() else { unreachable!() };
        world.disk.cut_power_after(operations);
        let journal = world.journal();
        let done = journal.write(&Record::Reset(identity.clone())).is_ok();
        if done {
            prop_assert!(journal.write(&ballot(99)).is_err(), "no record can follow");
            journal.sync().unwrap();
            journal.mark_durable().unwrap();
        }
        world.crash(mode);
        let seen = Journal::examine(&mut *world.disk.attach()).recovered;
        let after = Journal::open(world.disk.attach(), world.options.clone()).unwrap().1;
        prop_assert_eq!(&seen, &after);
        let wanted = Recovered { identity: Some(identity), ..Recovered::default() };
        prop_assert!(after == wanted || (!done && after == before), "{:?}", after);
    }

    #[test]
    fn j11_records_are_written_between_the_pieces_of_a_snapshot(
        seed in any::<u64>(),
        mode in mode(),
        batches in 0_u64..16,
    ) {
        let mut world = World::with_pieces(seed, 1 << 16, 100);
        world.write(entries(1, 1, 20, 30));
        world.sync();
        world.write(snapshot(LogId::new(1, 15), 1_000, 7));
        for index in 21..21 + batches {
            let before = world.disk.counters().bytes_written;
            world.write(entries(1, index, index, 30));
            world.sync();
            world.do_background_work();
            let written = world.disk.counters().bytes_written - before;
            prop_assert!(written <= 300, "{} bytes at once", written);
        }
        world.crash(mode);
        let recovered = world.open();
        // 10 pieces, the rename, and one more batch that makes the mark durable.
        let is_due = batches > 11;
        prop_assert!(recovered.snapshot.is_some() || !is_due);
        let first = recovered.entries.first().map(|entry| entry.id.index.0);
        prop_assert_eq!(first, Some(if recovered.snapshot.is_some() { 16 } else { 1 }));
    }

    /// Without any pause a snapshot keeps up with the log, and no record waits for a whole new
    /// file.
    #[test]
    fn j11_background_writes_keep_up_with_the_records(bytes in 10..2_000_usize) {
        let mut world = World::with_pieces(1, 1 << 16, 1_000);
        world.write(entries(1, 1, 1, 10));
        world.write(snapshot(LogId::new(1, 1), 50_000, 7));
        let mut log = 0;
        let mut most = 0;
        let mut is_whole = false;
        for index in 2..2 + 300_000 / bytes as u64 {
            let before = world.disk.counters().bytes_written;
            world.write(entries(1, index, index, bytes));
            world.sync();
            let between = world.disk.counters().bytes_written;
            if world.journal().is_background_work_due() {
                world.do_background_work();
            }
            let after = world.disk.counters().bytes_written;
            most = most.max(between - before).max(after - between);
            is_whole |= world.records.iter().any(|record| matches!(record, Record::Snapshot(_)));
            log += bytes;
            prop_assert!(is_whole || log < 55_000, "{} bytes of log, and no snapshot", log);
        }
        prop_assert!(most < 8_000, "{} bytes at once", most);
    }

    #[test]
    fn j8_examining_a_journal_changes_nothing_and_finds_the_state_of_a_start(
        seed in any::<u64>(),
        flip in any::<bool>(),
    ) {
        let mut world = with_history(seed);
        world.crash(CrashMode::LoseNone);
        if flip {
            world.disk.flip_random_bit(&mut world.rng);
        }
        let names = world.disk.names();
        let counters = world.disk.counters();
        let examined = Journal::examine(&mut *world.disk.attach());
        prop_assert_eq!((names, counters), (world.disk.names(), world.disk.counters()));
        match Journal::open(world.disk.attach(), world.options.clone()) {
            Ok((journal, recovered)) => {
                prop_assert!(examined.damage.is_none());
                prop_assert_eq!(&examined.opened, journal.opened());
                prop_assert_eq!(examined.recovered, recovered);
            }
            Err(error) => {
                let damage = examined.damage.map(|damage| damage.to_string());
                prop_assert_eq!(damage, Some(error.to_string()));
            }
        }
    }

    #[test]
    fn j7_a_full_disk_loses_no_record_and_does_not_prevent_a_start(
        seed in any::<u64>(),
        mode in mode(),
    ) {
        let mut world = World::new(seed, 1024);
        world.disk.set_capacity(Some(world.disk.used() + world.rng.below(3_000)));
        let refused = loop {
            let next = world.records.len() as u64 + 1;
            let record = entries(1, next, next, 50);
            match world.journal().write(&record) {
                Ok(()) => world.records.push(record),
                Err(error) => break error,
            }
        };
        let full = matches!(refused, WriteError::Full { .. });
        prop_assert!(full);
        world.sync();
        world.crash(mode);
        // Starts may be interrupted, too.
        for _ in 0..3 {
            let operations = world.rng.below(14);
            world.disk.cut_power_after(operations);
            let opened = Journal::open(world.disk.attach(), world.options.clone());
            prop_assert!(!matches!(opened, Err(OpenError::Full { .. })), "after {}", operations);
            drop(opened);
            world.crash(mode);
        }
        let recovered = world.open();
        prop_assert_eq!(recovered.entries.len(), world.records.len());
        world.disk.set_capacity(None);
        for _ in 0..30 {
            let next = world.records.len() as u64 + 1;
            world.write(entries(1, next, next, 50));
        }
        world.sync_and_reboot();
    }
}

/// The log needs two more segments, in the space of the snapshot.
#[test]
fn j7_on_a_full_disk_records_take_the_space_of_an_unfinished_snapshot() {
    for with_chores in [false, true] {
        let mut world = World::with_pieces(1, 4096, 1_000);
        world.write(entries(1, 1, 1, 10));
        world.write(snapshot(LogId::new(1, 1), 50_000, 7));
        for _ in 0..12 {
            world.do_background_work();
        }
        world.disk.set_capacity(Some(world.disk.used()));
        for index in 2..100 {
            world.write(entries(1, index, index, 50));
            if with_chores && world.journal().is_background_work_due() {
                world.do_background_work();
            }
        }
        assert!(world.disk.names().iter().all(|name| !name.starts_with("snapshot")));
    }
}

#[test]
fn j9_rolled_back_entries_are_durable_before_the_log_drops_them() {
    for seed in 0..300 {
        let mut world = World::new(seed, 4096);
        world.write(entries(1, 1, 5, 20));
        world.sync();
        let at = LogId::new(2, 3);
        let dropped = (3..=5).map(|index| command(1, index, 20)).collect();
        let operations = world.rng.below(12);
        world.disk.cut_power_after(operations);
        let _ = world.try_write(Record::Rejected(RolledBackEntries { at, entries: dropped }))
            && world.try_write(entries(2, 3, 4, 20))
            && world.try_sync();
        world.crash_somehow();
        let recovered = world.open();
        let holds = recovered.entries.iter().any(|entry| entry.id == LogId::new(1, 5));
        assert!(holds || recovered.rejected.len() == 1, "seed {seed}, after {operations}");
    }
}

/// The next segment proves that the last records of a sealed segment were durable.
#[test]
fn j3_damage_at_the_end_of_a_sealed_segment_is_refused() {
    let mut world = World::new(1, 1024);
    let sealed = world.disk.names().into_iter().find(|name| name.starts_with("journal")).unwrap();
    let before = world.disk.visible(&sealed).unwrap();
    // This entry keeps the segment from being recycled.
    world.write(entries(1, 1, 1, 10));
    while world.disk.names().iter().filter(|name| name.starts_with("journal")).count() == 1 {
        let next = world.records.len() as u64;
        world.write(ballot(next));
    }
    world.sync();
    let after = world.disk.visible(&sealed).unwrap();
    let last = (0..after.len()).rev().find(|at| before[*at] != after[*at]).unwrap() as u64;
    assert!(world.disk.flip_bit(&BitPlace { name: sealed, offset: last, bit: 0 }));
    let refused = Journal::open(world.disk.attach(), world.options.clone());
    assert!(matches!(refused, Err(OpenError::Damaged { .. })));
}

/// Three voters with different disks.
fn three_voters() -> Configuration {
    let mut three_voters = Configuration::of_voters(["n1", "n2", "n3"].map(node));
    for (place, member) in three_voters.members.values_mut().enumerate() {
        member.disk = DiskId(place as u64 + 1);
    }
    three_voters
}

fn members(index: u64, members: &Configuration) -> Record {
    let payload = Payload::Configuration(members.clone());
    Record::Entries(vec![Entry { id: LogId::new(1, index), time: ClusterTime(index), payload }])
}

/// A damaged journal stays in place if it may hold the only copy of confirmed writes.
#[test]
fn j10_the_only_copy_is_not_put_aside() {
    let mut both = three_voters();
    both.members.get_mut(&node("n3")).unwrap().kind = MemberKind::Witness;
    let alone = both.with_in_sync(|voter| *voter == node("n1")).unwrap();
    let nameless = Configuration::of_voters(["n1", "n2", "n3"].map(node));
    let cases = [
        (vec![&both], 1, None),
        (vec![&both, &alone], 2, Some("the only one")),
        (vec![&both, &alone], 1, Some("the only one")),
        // The other node has all data only after the second configuration is committed.
        (vec![&alone, &both], 1, Some("the only one")),
        (vec![&alone, &both], 2, None),
        (vec![&nameless], 1, Some("does not name the disks")),
    ];
    for (number, (configurations, commit, refused)) in cases.into_iter().enumerate() {
        let mut world = World::new(1, 4096);
        world.write(identity());
        for (place, configuration) in configurations.into_iter().enumerate() {
            world.write(members(place as u64 + 1, configuration));
        }
        world.write(Record::Commit(LogIndex(commit)));
        world.sync();
        let name = world.disk.names().into_iter().find(|it| it.starts_with("journal")).unwrap();
        let before = world.disk.visible(&name).unwrap();
        world.write(ballot(9));
        world.sync();
        world.journal().mark_durable().unwrap();
        let after = world.disk.visible(&name).unwrap();
        let offset = (0..after.len()).find(|at| before[*at] != after[*at]).unwrap() as u64;
        assert!(world.disk.flip_bit(&BitPlace { name, offset, bit: 0 }));
        world.crash(CrashMode::LoseAll);
        let opened =
            Journal::open_or_put_aside(world.disk.attach(), world.options.clone(), DiskId(9));
        let why = opened.err().map(|error| error.to_string());
        let is_right = match refused {
            None => why.is_none(),
            Some(refused) => why.as_ref().is_some_and(|why| why.contains(refused)),
        };
        assert!(is_right, "case {number}: {why:?}");
    }
}

/// A state that diverges again and again must not fill the disk.
#[test]
fn j10_no_more_than_two_journals_are_put_aside() {
    let mut world = World::new(1, 4096);
    let Record::Identity(identity) = identity() else { unreachable!() };
    for _ in 0..2 {
        world.journal().write(&Record::Reset(identity.clone())).unwrap();
        world.journal = None;
        let opened = Journal::open(world.disk.attach(), world.options.clone()).unwrap();
        world.journal = Some(opened.0);
    }
    world.journal().write(&ballot(9)).unwrap();
    let refused = world.journal().write(&Record::Reset(identity)).unwrap_err();
    assert!(matches!(refused, WriteError::NoMoreAside), "{refused}");
    world.journal().sync().unwrap();
    world.journal = None;
    let recovered = Journal::open(world.disk.attach(), world.options.clone()).unwrap().1;
    assert_eq!(recovered.ballot.term.0, 9, "the journal is unchanged");
}

fn content(disk: &SimDisk) -> Vec<(String, Vec<u8>)> {
    disk.names().into_iter().map(|name| (name.clone(), disk.visible(&name).unwrap())).collect()
}

/// A later record proves that an earlier one was durable, without a durable mark.
#[test]
fn j3_damage_before_the_last_batch_is_refused() {
    let disk = SimDisk::new();
    let options = || Options::default().segment_bytes(4096);
    let (mut journal, _) = Journal::open(disk.attach(), options()).unwrap();
    let name = disk.names().into_iter().find(|name| name.starts_with("journal")).unwrap();
    let before = disk.visible(&name).unwrap();
    journal.write(&ballot(1)).unwrap();
    journal.sync().unwrap();
    let after = disk.visible(&name).unwrap();
    journal.write(&ballot(2)).unwrap();
    journal.sync().unwrap();
    let image = disk.image();
    let changed: Vec<usize> = (0..before.len()).filter(|at| before[*at] != after[*at]).collect();
    assert!(changed.len() > 10);
    for at in changed {
        disk.restore(&image);
        assert!(disk.flip_bit(&BitPlace { name: name.clone(), offset: at as u64, bit: 2 }));
        let refused = Journal::open(disk.attach(), options());
        let Err(OpenError::Damaged { segment, offset, .. }) = refused else {
            panic!("byte {at}: {refused:?}")
        };
        assert!(segment == name && offset <= at as u64);
    }
    disk.restore(&image);
    let (_, recovered) = Journal::open(disk.attach(), options()).unwrap();
    assert_eq!(Record::Ballot(recovered.ballot), ballot(2));
}
