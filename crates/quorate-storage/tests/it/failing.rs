//! Fault injection: any single disk operation may fail.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use quorate_core::{Disk, DiskFile, Recovered, Rng};
use quorate_storage::{CrashMode, Journal, OpenError, Options, SimDisk, WriteError};

use crate::invariants::replacement;
use crate::model::{random_record, state_after};
use crate::world::World;

/// Errors of operating systems: a broken disk, a full disk, too many open files.
const ERRORS: [i32; 3] = [EIO, ENOSPC, EMFILE];
const EIO: i32 = 5;
const ENOSPC: i32 = 28;
const EMFILE: i32 = 24;

/// Counts operations and lets one of them fail.
#[derive(Clone)]
struct Countdown {
    left: Arc<AtomicU64>,
    error: i32,
    /// Whether only syncs of names count, and can fail.
    only_name_syncs: bool,
}

impl Countdown {
    fn new(left: u64, error: i32) -> Self {
        Self { left: Arc::new(AtomicU64::new(left)), error, only_name_syncs: false }
    }

    fn tick(&self) -> io::Result<()> {
        if self.only_name_syncs { Ok(()) } else { self.count() }
    }

    fn count(&self) -> io::Result<()> {
        match self.left.load(Relaxed) {
            0 => Ok(()),
            left => {
                self.left.store(left - 1, Relaxed);
                if left == 1 { Err(io::Error::from_raw_os_error(self.error)) } else { Ok(()) }
            }
        }
    }

    fn struck(&self) -> bool {
        self.left.load(Relaxed) == 0
    }
}

struct Failing<T: ?Sized> {
    countdown: Countdown,
    inner: Box<T>,
}

impl Disk for Failing<dyn Disk> {
    fn names(&self) -> io::Result<Vec<String>> {
        self.countdown.tick()?;
        self.inner.names()
    }

    fn open(&mut self, name: &str) -> io::Result<Box<dyn DiskFile>> {
        self.countdown.tick()?;
        let countdown = self.countdown.clone();
        Ok(Box::new(Failing { countdown, inner: self.inner.open(name)? }))
    }

    fn rename(&mut self, from: &str, to: &str) -> io::Result<()> {
        self.countdown.tick()?;
        self.inner.rename(from, to)
    }

    fn remove(&mut self, name: &str) -> io::Result<()> {
        self.countdown.tick()?;
        self.inner.remove(name)
    }

    fn sync_names(&mut self) -> io::Result<()> {
        self.countdown.count()?;
        self.inner.sync_names()
    }
}

impl DiskFile for Failing<dyn DiskFile> {
    fn size(&self) -> io::Result<u64> {
        self.countdown.tick()?;
        self.inner.size()
    }

    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        self.countdown.tick()?;
        self.inner.read_at(offset, buffer)
    }

    fn write_at(&mut self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        if let Err(error) = self.countdown.tick() {
            // A short write: half of the bytes arrive.
            self.inner.write_at(offset, &bytes[..bytes.len() / 2])?;
            return Err(error);
        }
        self.inner.write_at(offset, bytes)
    }

    fn sync(&mut self) -> io::Result<()> {
        self.countdown.tick()?;
        self.inner.sync()
    }
}

/// Writes random records and syncs now and then.
fn write_random_records(world: &mut World, records: u64, serial: u64) {
    for n in 0..records {
        let record = random_record(&mut world.rng, &state_after(&world.records), serial + n);
        let result = world.journal().write(&record);
        world.note(result, Some(record));
        if n % 3 == 0 {
            let result = world.journal().sync();
            world.note(result, None);
        }
        if n % 17 == 0 {
            let result = world.journal().mark_durable();
            world.note(result, None);
        }
    }
}

/// The operation fails during a start or after it. Accepted records stay, durable records survive
/// later crashes, and no start reports damage.
#[test]
fn any_one_operation_may_fail() {
    for error in ERRORS {
        for step in 1.. {
            let mut world = World::new(step, 512);
            write_random_records(&mut world, 30, 1);
            world.crash(CrashMode::LoseNone);
            let countdown = Countdown::new(step, error);
            let disk = Failing { countdown: countdown.clone(), inner: world.disk.attach() };
            match Journal::open(Box::new(disk), world.options.clone()) {
                Ok(opened) => _ = world.check(opened),
                Err(OpenError::Full { .. } | OpenError::Disk { .. }) => world.restart(),
                Err(other) => panic!("error {error} at step {step}: {other}"),
            }
            write_random_records(&mut world, 40, 1_000);
            world.restart();
            write_random_records(&mut world, 10, 2_000);
            if !countdown.struck() {
                assert!(step > 100, "only {step} operations");
                break;
            }
        }
    }
}

/// After a failed fsync it is unknown which names are durable, even if the error was a full disk.
#[test]
fn a_failed_directory_sync_on_a_full_disk_closes_the_journal() {
    let mut struck = 0;
    for step in 1..400 {
        let mut world = World::new(step, 512);
        let countdown = Countdown { only_name_syncs: true, ..Countdown::new(step, ENOSPC) };
        world.crash(CrashMode::LoseNone);
        let disk = Failing { countdown, inner: world.disk.attach() };
        let Ok(opened) = Journal::open(Box::new(disk), world.options.clone()) else { continue };
        world.check(opened);
        for n in 0..60 {
            let record = random_record(&mut world.rng, &state_after(&world.records), n);
            let result = world.journal().write(&record).and_then(|()| world.journal().sync());
            match result {
                Ok(()) => world.records.push(record),
                Err(error) => {
                    assert!(matches!(error, WriteError::Disk { .. }), "step {step}: {error}");
                    struck += 1;
                    break;
                }
            }
        }
    }
    assert!(struck > 20, "{struck}");
}

/// Whichever operation fails, the disk is refused until a restore succeeds.
#[test]
#[ignore = "slow"]
fn j15_any_one_operation_of_a_restore_may_fail() {
    let wanted = replacement(200);
    for error in ERRORS {
        for step in 1.. {
            let disk = SimDisk::new();
            let countdown = Countdown::new(step, error);
            let mut failing = Failing { countdown: countdown.clone(), inner: disk.attach() };
            let is_restored = restore(&mut failing, &wanted).is_ok();
            if !is_restored {
                let opened = Journal::open(disk.attach(), Options::default()).map(|_| ());
                // The first operation creates the mark.
                let is_refused = matches!(opened, Err(OpenError::RestoreUnfinished));
                assert!(is_refused || step == 1, "error {error} at step {step}: {opened:?}");
                restore(&mut *disk.attach(), &wanted).unwrap();
            }
            let (_, found) = Journal::open(disk.attach(), Options::default()).unwrap();
            assert_eq!(found, wanted, "error {error} at step {step}");
            if !countdown.struck() {
                assert!(step > 10, "only {step} operations");
                break;
            }
        }
    }
}

fn restore(disk: &mut dyn Disk, wanted: &Recovered) -> Result<(), WriteError> {
    let identity = wanted.identity.clone().unwrap();
    let snapshot = wanted.snapshot.as_ref().unwrap();
    Journal::begin_restore(disk)?;
    Journal::finish_restore(disk, identity, wanted.ballot.clone(), wanted.promise.clone(), snapshot)
}

/// Several failures, at random moments.
#[test]
#[ignore = "slow"]
fn operations_may_fail_again_and_again() {
    for seed in 0..200 {
        let mut world = World::new(seed, 512);
        let mut rng = Rng::stream(seed, "failures");
        for life in 0..6 {
            world.crash(*rng.pick(&CrashMode::ALL).expect("there are modes"));
            let countdown =
                Countdown::new(rng.between(1, 120), *rng.pick(&ERRORS).expect("there are errors"));
            let disk = Failing { countdown, inner: world.disk.attach() };
            match Journal::open(Box::new(disk), world.options.clone()) {
                Ok(opened) => _ = world.check(opened),
                Err(OpenError::Full { .. } | OpenError::Disk { .. }) => world.restart(),
                Err(other) => panic!("seed {seed}: {other}"),
            }
            write_random_records(&mut world, 20, 1_000 * (life + 1));
        }
    }
}
