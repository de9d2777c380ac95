//! Tests of the storage thread on simulated and real disks.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use crossbeam_channel::{Receiver, Sender, unbounded};
use proptest::prelude::*;
use quorate_core::{
    Ballot, Clock, ClusterTime, Disk, DiskFile, Durability, Entry, LogId, Payload, Record, Rng,
    Snapshot, Term, Token,
};
use quorate_storage::{CrashMode, Fault, FileDisk, Journal, Options, SimDisk};
use quorate_tokio::{BootClock, StorageEnded, StorageError, StorageThread};

use crate::net::PATIENCE;

type Reports = Receiver<Result<Token, StorageError>>;

fn start(disk: Box<dyn Disk>) -> (StorageThread, Reports) {
    start_with(disk, Durability::Fsync)
}

fn start_with(disk: Box<dyn Disk>, durability: Durability) -> (StorageThread, Reports) {
    let (journal, _) = Journal::open(disk, small()).unwrap();
    let (report, reports) = unbounded();
    let on_done = move |done| report.send(done).unwrap();
    (StorageThread::start(journal, durability, on_done).unwrap(), reports)
}

fn small() -> Options {
    Options::default().segment_bytes(16 << 10)
}

/// A ballot that a test recognises by its term after a crash.
const fn ballot(n: u64) -> Record {
    Record::Ballot(Ballot { term: Term(n), vote: None })
}

/// One entry at `index` with a command of `bytes`.
fn entries(index: u64, bytes: usize) -> Record {
    let payload = Payload::Command(Bytes::from(vec![7; bytes]));
    Record::Entries(vec![Entry { id: LogId::new(1, index), time: ClusterTime::ZERO, payload }])
}

fn recovered_term(disk: Box<dyn Disk>) -> u64 {
    Journal::open(disk, small()).unwrap().1.ballot.term.0
}

fn next(reports: &Reports) -> Result<Token, StorageError> {
    reports.recv_timeout(PATIENCE).expect("a report")
}

#[test]
fn one_sync_makes_all_waiting_records_durable() {
    let (disk, gate) = Gated::new(&SimDisk::new(), "");
    let (thread, reports) = start(Box::new(disk));
    gate.close();
    thread.submit(Token(1), ballot(1)).unwrap();
    gate.someone_waits();
    for n in 2..=100 {
        thread.submit(Token(n), ballot(n)).unwrap();
    }
    let stats = thread.stats();
    assert!(stats.syncing_since.is_some(), "a hanging disk can be seen");
    assert_eq!((stats.queued_records, stats.batches), (100, 0));
    assert!(reports.is_empty(), "nothing is durable yet");

    gate.open();
    assert_eq!(next(&reports).unwrap(), Token(1));
    assert_eq!(next(&reports).unwrap(), Token(100), "only the last token is reported");
    let stats = thread.stats();
    assert_eq!((stats.batches, stats.records, stats.queued_records), (2, 100, 0));
    assert_eq!(stats.queued_bytes, 0);
    assert!(stats.sync_longest >= stats.sync_last && stats.bytes > 0);
    assert!(thread.stop().is_some());
    assert!(reports.is_empty());
}

#[test]
fn with_memory_durability_entries_are_reported_before_their_sync_and_votes_after() {
    let sim = SimDisk::new();
    let (disk, gate) = Gated::new(&sim, "");
    let (thread, reports) = start_with(Box::new(disk), Durability::Memory);
    gate.close();
    thread.submit(Token(1), entries(1, 1)).unwrap();
    assert_eq!(next(&reports).unwrap(), Token(1), "reported although the disk hangs");
    gate.someone_waits();
    thread.submit(Token(2), ballot(7)).unwrap();
    assert!(reports.is_empty());
    gate.open();
    assert_eq!(next(&reports).unwrap(), Token(2));
    // Only durable records survive.
    sim.crash(&mut Rng::seeded(1), CrashMode::LoseAll);
    drop(thread.stop());
    let recovered = Journal::open(sim.attach(), small()).unwrap().1;
    assert_eq!((recovered.entries.len(), recovered.ballot.term), (1, Term(7)));
}

#[test]
fn with_memory_durability_submit_to_disk_waits_for_the_sync() {
    let sim = SimDisk::new();
    let (disk, gate) = Gated::new(&sim, "");
    let (thread, reports) = start_with(Box::new(disk), Durability::Memory);
    gate.close();
    thread.submit_to_disk(Token(1), entries(1, 1)).unwrap();
    gate.someone_waits();
    assert!(reports.is_empty());
    gate.open();
    assert_eq!(next(&reports).unwrap(), Token(1));
    drop(thread.stop());
}

#[test]
fn with_memory_durability_a_full_disk_loses_no_reported_entry() {
    let sim = SimDisk::new();
    let (thread, reports) = start_with(sim.attach(), Durability::Memory);
    thread.submit(Token(1), entries(1, 1)).unwrap();
    assert_eq!(next(&reports).unwrap(), Token(1));
    sim.set_capacity(Some(sim.used()));
    thread.submit(Token(2), Record::Snapshot(snapshot())).unwrap();
    assert!(matches!(next(&reports), Err(StorageError::DiskFull { .. })));
    assert!(thread.stop().is_some_and(|journal| !journal.is_unsynced()));
    sim.crash(&mut Rng::seeded(1), CrashMode::LoseAll);
    assert_eq!(Journal::open(sim.attach(), small()).unwrap().1.entries.len(), 1);
}

#[test]
fn stopping_makes_submitted_records_durable() {
    let directory = tempfile::tempdir().unwrap();
    let (thread, reports) = start(Box::new(FileDisk::open(directory.path()).unwrap()));
    for n in 1..=200 {
        thread.submit(Token(n), ballot(n)).unwrap();
    }
    drop(thread.stop());
    assert_eq!(reports.iter().last().unwrap().unwrap(), Token(200));
    assert_eq!(recovered_term(Box::new(FileDisk::open(directory.path()).unwrap())), 200);
}

#[test]
fn t2_nothing_is_reported_after_a_disk_error() {
    let sim = SimDisk::new();
    let (thread, reports) = start(sim.attach());
    thread.submit(Token(1), ballot(1)).unwrap();
    assert_eq!(next(&reports).unwrap(), Token(1));
    sim.inject(Fault::SyncFails);
    thread.submit(Token(2), ballot(2)).unwrap();
    assert!(matches!(next(&reports), Err(StorageError::Failed { .. })));
    // The thread ends by itself. Until then it may still accept records, which are lost.
    let submit = || {
        std::thread::yield_now();
        thread.submit(Token(3), ballot(3))
    };
    let end = BootClock.now() + PATIENCE;
    let refused = std::iter::repeat_with(submit).find(|it| it.is_err() || BootClock.now() >= end);
    assert_eq!(refused, Some(Err(StorageEnded)));
    assert!(thread.stop().is_some_and(|journal| journal.is_poisoned()));
    assert!(reports.is_empty());
}

#[test]
fn a_full_disk_is_reported_and_earlier_records_are_durable() {
    let sim = SimDisk::new();
    let (disk, gate) = Gated::new(&sim, "");
    let (thread, reports) = start(Box::new(disk));
    gate.close();
    thread.submit(Token(1), ballot(1)).unwrap();
    gate.someone_waits();
    sim.set_capacity(Some(sim.used()));
    thread.submit(Token(2), ballot(2)).unwrap();
    thread.submit(Token(3), entries(1, 1 << 20)).unwrap();
    thread.submit(Token(4), ballot(4)).unwrap();
    gate.open();
    assert_eq!(next(&reports).unwrap(), Token(1));
    assert_eq!(next(&reports).unwrap(), Token(2), "accepted before the disk was full");
    let error = next(&reports).unwrap_err();
    assert!(matches!(error, StorageError::DiskFull { .. }), "{error}");
    assert!(error.to_string().contains("free some space"));
    drop(thread.stop());
    assert!(reports.is_empty(), "reported once");
    assert_eq!(recovered_term(sim.attach()), 2);
}

#[test]
fn records_are_written_during_a_large_snapshot() {
    let sim = SimDisk::new();
    let (disk, gate) = Gated::new(&sim, "snapshot");
    let (thread, reports) = start(Box::new(disk));
    gate.close();
    let large = Snapshot { state: Bytes::from(vec![7; 5 << 20]), ..snapshot() };
    thread.submit(Token(1), entries(1, 1)).unwrap();
    thread.submit(Token(2), Record::Snapshot(large)).unwrap();
    for n in 3..6 {
        gate.someone_waits();
        thread.submit(Token(n), ballot(n)).unwrap();
        gate.admit_one();
        // At most one piece of the snapshot is written before the record.
        while next(&reports).unwrap() < Token(n) {}
    }
    assert!(!has_snapshot(&sim));
    // The snapshot continues while there are no records.
    gate.open();
    let end = BootClock.now() + PATIENCE;
    while !has_snapshot(&sim) {
        assert!(BootClock.now() < end, "the snapshot is never completed");
        std::thread::yield_now();
    }
    drop(thread.stop());
    let recovered = Journal::open(sim.attach(), small()).unwrap().1;
    assert_eq!(recovered.snapshot.map(|it| it.state.len()), Some(5 << 20));
    assert!(recovered.entries.is_empty() && recovered.ballot.term == Term(5));
}

/// If only the growth of the log counted, this would take thousands of records.
#[test]
fn a_large_snapshot_advances_under_constant_small_records() {
    let sim = SimDisk::new();
    let (disk, gate) = Gated::new(&sim, "journal");
    let (thread, _reports) = start(Box::new(disk));
    let three_pieces = Snapshot { state: Bytes::from(vec![7; 700 << 10]), ..snapshot() };
    gate.close();
    thread.submit(Token(1), entries(1, 1)).unwrap();
    thread.submit(Token(2), Record::Snapshot(three_pieces)).unwrap();
    for n in 3..20 {
        gate.someone_waits();
        thread.submit(Token(n), ballot(n)).unwrap();
        let end = BootClock.now() + SLOW_DISK;
        while BootClock.now() < end {
            std::thread::yield_now();
        }
        gate.admit_one();
    }
    assert!(has_snapshot(&sim));
    gate.open();
    drop(thread.stop());
}

/// A sync takes this long on a slow disk, so a piece of the snapshot is due after each.
const SLOW_DISK: Duration = Duration::from_millis(60);

fn has_snapshot(sim: &SimDisk) -> bool {
    sim.names().iter().any(|name| name.starts_with("snapshot") && !name.ends_with(".tmp"))
}

#[test]
fn a_panic_on_the_thread_is_reported() {
    let (disk, _) = Gated::new(&SimDisk::new(), "");
    let (thread, reports) = start(Box::new(Gated { panics: true, ..disk }));
    thread.submit(Token(1), Record::Snapshot(snapshot())).unwrap();
    assert!(matches!(next(&reports), Err(StorageError::Panicked)));
    assert!(thread.stop().is_none());
}

fn snapshot() -> Snapshot {
    Snapshot {
        last: LogId::new(1, 1),
        time: ClusterTime::ZERO,
        configuration: quorate_core::Configuration::default(),
        state: Bytes::from_static(b"state"),
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn t1_a_token_is_reported_only_after_its_record_is_durable(
        operations in 1..120_u64,
        records in 1..40_u64,
        seed: u64,
        mode in prop::sample::select(CrashMode::ALL.to_vec()),
    ) {
        let sim = SimDisk::new();
        let (thread, reports) = start(sim.attach());
        sim.cut_power_after(operations);
        for n in 1..=records {
            let _ = thread.submit(Token(n), ballot(n));
        }
        drop(thread.stop());
        let reports: Vec<_> = reports.iter().collect();
        let reported = reports.iter().flatten().max().map_or(0, |token| token.0);
        let failed = reports.iter().position(Result::is_err);
        prop_assert!(failed.is_none_or(|at| at + 1 == reports.len()), "the error comes last");
        prop_assert!(failed.is_some() || reported == records);
        sim.crash(&mut Rng::seeded(seed), mode);
        prop_assert!(recovered_term(sim.attach()) >= reported);
    }
}

/// A disk on which the syncs of some files can be blocked.
struct Gated {
    inner: Box<dyn Disk>,
    gate: Arc<Gate>,
    /// The prefix of those files.
    prefix: &'static str,
    /// Whether renaming a file panics on the storage thread.
    panics: bool,
}

struct GatedFile {
    inner: Box<dyn DiskFile>,
    gate: Option<Arc<Gate>>,
}

struct Gate {
    /// How many syncs may pass.
    room: parking_lot::Mutex<usize>,
    opened: parking_lot::Condvar,
    waiting: (Sender<()>, Receiver<()>),
}

impl Gated {
    fn new(sim: &SimDisk, prefix: &'static str) -> (Self, Arc<Gate>) {
        let gate = Arc::new(Gate {
            room: parking_lot::Mutex::new(usize::MAX),
            opened: parking_lot::Condvar::new(),
            waiting: unbounded(),
        });
        (Self { inner: sim.attach(), gate: Arc::clone(&gate), prefix, panics: false }, gate)
    }
}

impl Gate {
    fn close(&self) {
        *self.room.lock() = 0;
    }

    fn open(&self) {
        *self.room.lock() = usize::MAX;
        self.opened.notify_all();
    }

    fn admit_one(&self) {
        *self.room.lock() = 1;
        self.opened.notify_all();
    }

    fn someone_waits(&self) {
        self.waiting.1.recv_timeout(PATIENCE).unwrap();
    }

    fn pass(&self) {
        let mut room = self.room.lock();
        if *room == 0 {
            self.waiting.0.send(()).unwrap();
        }
        while *room == 0 {
            let timed_out = self.opened.wait_for(&mut room, PATIENCE + Duration::from_secs(1));
            assert!(!timed_out.timed_out(), "the gate stayed closed");
        }
        *room -= 1;
    }
}

impl Disk for Gated {
    fn names(&self) -> io::Result<Vec<String>> {
        self.inner.names()
    }

    fn open(&mut self, name: &str) -> io::Result<Box<dyn DiskFile>> {
        let gate = name.starts_with(self.prefix).then(|| Arc::clone(&self.gate));
        Ok(Box::new(GatedFile { inner: self.inner.open(name)?, gate }))
    }

    fn rename(&mut self, from: &str, to: &str) -> io::Result<()> {
        assert!(!self.panics || std::thread::current().name() != Some("quorate-storage"), "a bug");
        self.inner.rename(from, to)
    }

    fn remove(&mut self, name: &str) -> io::Result<()> {
        self.inner.remove(name)
    }

    fn sync_names(&mut self) -> io::Result<()> {
        self.inner.sync_names()
    }
}

impl DiskFile for GatedFile {
    fn size(&self) -> io::Result<u64> {
        self.inner.size()
    }

    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        self.inner.read_at(offset, buffer)
    }

    fn write_at(&mut self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.inner.write_at(offset, bytes)
    }

    fn sync(&mut self) -> io::Result<()> {
        if let Some(gate) = &self.gate {
            gate.pass();
        }
        self.inner.sync()
    }
}
