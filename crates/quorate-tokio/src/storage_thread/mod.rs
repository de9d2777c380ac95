//! The storage thread: writes records to the journal with group commit, and reports them when they
//! are durable.

mod group_commit;

use std::error::Error;
use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use crossbeam_channel::{Receiver, RecvTimeoutError, Sender};
use quorate_core::{BootClock, Clock, Durability, Instant, Record, Token};
use quorate_storage::{Journal, WriteError};

use crate::histogram::DurationHistogram;
#[cfg(feature = "simulated")]
use crate::simulated::{DiskWork, SimulatedHost};
use crate::storage_thread::group_commit::Batch;

/// A journal on its own thread. Records are submitted without waiting. When a batch is durable, its
/// last token is reported.
///
/// With [`Durability::Memory`] a batch of log entries and commit indexes is reported as soon as the
/// operating system has it. The sync follows within about 100 ms. Other records, and those of
/// [`submit_to_disk`](Self::submit_to_disk), are reported only when they are durable.
///
/// The thread takes all waiting records, writes them, syncs once and reports once. The slower the
/// disk, the larger the batches. Large snapshots and files for new segments are written in pieces
/// between the batches.
///
/// # Bound
///
/// [`submit`](Self::submit) never waits and never drops a record, because the node relies on each
/// submitted record. Therefore the queue has no limit of its own. [`StorageStats::queued_bytes`] is
/// its length, and the caller must accept less work when it grows. A node does so with its limit on
/// uncommitted bytes.
///
/// # Failure
///
/// An error is the last report. After it nothing is written, and queued records are dropped without
/// a report. The node must stop. Once the thread has ended, submissions fail with [`StorageEnded`].
/// The thread cannot be restarted on the same journal, because the content of the disk is
/// unknown after a failed sync.
#[derive(Debug)]
pub struct StorageThread {
    /// Dropping the sender ends the thread after all submitted records.
    queue: Sender<Job>,
    thread: Thread,
    gauges: Arc<Gauges>,
}

#[derive(Debug)]
enum Thread {
    Real(JoinHandle<Journal>),
    /// The simulator calls the worker.
    #[cfg(feature = "simulated")]
    Simulated(SimulatedHost, usize),
}

/// Why the storage thread ended. Records after the last reported token may or may not be durable.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StorageError {
    /// The disk is full. Records up to the last reported token are durable. Free some space and
    /// start the node again.
    #[error("the disk is full; free some space and start the node again")]
    DiskFull {
        /// The error of the journal.
        source: WriteError,
    },
    /// The journal or its disk failed. Stop the node. Opening the journal again recovers the
    /// durable records.
    #[error("the storage thread stopped")]
    Failed {
        /// The error of the journal.
        source: WriteError,
    },
    /// The thread panicked, which is a bug. Stop the node.
    #[error("the storage thread panicked, which is a bug: see the log for the position")]
    Panicked,
}

/// The thread has ended and reported the reason. The record is not written.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the storage thread has exited; stop the node")]
pub struct StorageEnded;

/// Counters and the current state of the storage thread.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct StorageStats {
    /// Durable batches, each with one sync.
    pub batches: u64,
    /// Durable records.
    pub records: u64,
    /// Durable bytes, approximately.
    pub bytes: u64,
    /// Submitted records that are not durable yet.
    pub queued_records: u64,
    /// Submitted bytes that are not durable yet, approximately.
    pub queued_bytes: u64,
    /// Duration of the last sync.
    pub sync_last: Duration,
    /// Duration of the longest sync.
    pub sync_longest: Duration,
    /// When the current write and sync began, on the boot clock; `None` if there is none. An old
    /// value means that the disk hangs.
    pub syncing_since: Option<Instant>,
}

impl StorageThread {
    /// Starts the thread. `durability` says when entries are reported. `on_done` runs on the
    /// thread, with the last token of each durable batch, or with the error that ended the thread.
    /// It delays the next batch, and must not wait for the caller of [`stop`](Self::stop).
    ///
    /// # Errors
    ///
    /// An error of the operating system if it cannot start a thread.
    pub fn start(
        journal: Journal,
        durability: Durability,
        on_done: impl Fn(Result<Token, StorageError>) + Send + 'static,
    ) -> io::Result<Self> {
        let (queue, jobs) = crossbeam_channel::unbounded();
        let gauges = Arc::new(Gauges::default());
        let worker = Worker::new(journal, durability, Arc::clone(&gauges), on_done);
        #[cfg(feature = "simulated")]
        if let Some(host) = SimulatedHost::current() {
            let index =
                host.attach_journal(Box::new(SimulatedWorker { worker, jobs, unreported: None }));
            return Ok(Self { queue, thread: Thread::Simulated(host, index), gauges });
        }
        let thread = thread::Builder::new()
            .name("quorate-storage".to_owned())
            .spawn(move || worker.run(&jobs))?;
        Ok(Self { queue, thread: Thread::Real(thread), gauges })
    }

    /// Submits a record. Each token must be higher than the one before. Never waits.
    pub fn submit(&self, token: Token, record: Record) -> Result<(), StorageEnded> {
        let on_disk = !matches!(record, Record::Entries(_) | Record::Commit(_));
        self.enqueue(Work::Write(token, record), on_disk)
    }

    /// As [`submit`](Self::submit), but the record and all before it are reported only when they
    /// are durable, even with [`Durability::Memory`].
    pub fn submit_to_disk(&self, token: Token, record: Record) -> Result<(), StorageEnded> {
        self.enqueue(Work::Write(token, record), true)
    }

    fn enqueue(&self, work: Work, on_disk: bool) -> Result<(), StorageEnded> {
        let bytes = match &work {
            Work::Write(_, record) => record_bytes(record),
            Work::Task(_) => 0,
        };
        self.gauges.queued(bytes);
        #[cfg(feature = "simulated")]
        if let Thread::Simulated(host, _) = &self.thread {
            host.submitted();
        }
        self.queue.send(Job { work, bytes, on_disk }).map_err(|_| {
            self.gauges.unqueued(1, bytes);
            StorageEnded
        })
    }

    /// The current counters. They are read one after the other, so they may differ by a few
    /// records.
    #[must_use]
    pub fn stats(&self) -> StorageStats {
        self.gauges.snapshot()
    }

    /// Makes all submitted records durable, reports them, ends the thread and returns the journal;
    /// `None` if the thread panicked. An unfinished snapshot is discarded; the journal still has
    /// its entries.
    ///
    /// Blocks on the disk. If the thread is dropped instead, it does the same in the background.
    #[must_use = "dropping the journal closes it and unlocks its data directory"]
    pub fn stop(self) -> Option<Journal> {
        drop(self.queue);
        match self.thread {
            Thread::Real(thread) => thread.join().ok(),
            #[cfg(feature = "simulated")]
            Thread::Simulated(host, index) => host.detach_journal(index).map(|disk| disk.stop()),
        }
    }

    /// Like dropping the thread, but blocks for up to `limit` until the journal is closed. A simulated process does not
    /// wait, because it drops its tasks when it crashes.
    pub fn close_within(self, limit: Duration) {
        drop(self.queue);
        match self.thread {
            Thread::Real(thread) => {
                let end = BootClock.now() + limit;
                while !thread.is_finished() && BootClock.now() < end {
                    thread::park_timeout(Duration::from_millis(1));
                }
                if thread.is_finished() {
                    drop(thread.join());
                }
            }
            #[cfg(feature = "simulated")]
            Thread::Simulated(..) => {}
        }
    }
}

/// Runs `task` on the journal, in order with the records. Nothing is reported for it, unless it fails. That ends the
/// thread like the failure of a record.
pub fn run_on_journal(
    storage: &StorageThread,
    task: impl FnOnce(&mut Journal) -> Result<(), WriteError> + Send + 'static,
) -> Result<(), StorageEnded> {
    storage.enqueue(Work::Task(Box::new(task)), false)
}

/// How long the syncs of the log take. The histogram keeps counting.
#[must_use]
pub fn sync_durations(storage: &StorageThread) -> DurationHistogram {
    storage.gauges.sync_durations.clone()
}

/// A submitted record with its size in the queue.
struct Job {
    work: Work,
    bytes: u64,
    /// Whether it is reported only when it is durable.
    on_disk: bool,
}

enum Work {
    Write(Token, Record),
    Task(Box<Task>),
}

type Task = dyn FnOnce(&mut Journal) -> Result<(), WriteError> + Send;

struct Worker<F: Fn(Result<Token, StorageError>)> {
    journal: Journal,
    durability: Durability,
    /// When the last sync ended.
    synced: Instant,
    /// When the last piece of background work was written.
    background_work_at: Instant,
    /// When segments were last recycled in a step of their own.
    recycled_at: Instant,
    gauges: Arc<Gauges>,
    report: Report<F>,
}

/// Calls `on_done`. Also reports a panic of the thread, because a node that waits for a token
/// forever would look alive.
struct Report<F: Fn(Result<Token, StorageError>)>(F);

impl<F: Fn(Result<Token, StorageError>)> Drop for Report<F> {
    fn drop(&mut self) {
        if thread::panicking() {
            (self.0)(Err(StorageError::Panicked));
        }
    }
}

impl<F: Fn(Result<Token, StorageError>)> Worker<F> {
    fn new(journal: Journal, durability: Durability, gauges: Arc<Gauges>, on_done: F) -> Self {
        let now = BootClock.now();
        let report = Report(on_done);
        Self {
            journal,
            durability,
            synced: now,
            background_work_at: now,
            recycled_at: now,
            gauges,
            report,
        }
    }

    fn run(mut self, jobs: &Receiver<Job>) -> Journal {
        let mut is_marked = true;
        let mut is_idle = false;
        loop {
            let is_unsynced = self.journal.is_unsynced();
            let has_background_work = self.journal.has_background_work();
            let next = if has_background_work {
                let is_due = is_idle || self.journal.is_background_work_due();
                jobs.recv_timeout(if is_due { Duration::ZERO } else { PAUSE })
            } else if is_unsynced {
                jobs.recv_timeout(SYNC_EVERY)
            } else if self.journal.has_more_to_recycle() {
                jobs.recv_timeout(RECYCLE_EVERY)
            } else if is_marked {
                jobs.recv().map_err(|_| RecvTimeoutError::Disconnected)
            } else {
                jobs.recv_timeout(MARK_DURABLE_AFTER)
            };
            let stopping = matches!(next, Err(RecvTimeoutError::Disconnected));
            is_idle = next.is_err();
            is_marked = is_idle && (stopping || !(is_unsynced || has_background_work));
            let result = match next {
                Ok(first) => self.batch(first, jobs),
                Err(_) if is_marked => self.mark_durable(),
                Err(_) => Ok(()),
            };
            let result = result
                .and_then(|()| if stopping { Ok(()) } else { self.do_deferred_work(is_idle) });
            if let Err(error) = result {
                // Entries that were reported before their sync must survive a later power failure.
                // After a disk failure the journal refuses this sync.
                let _ = self.journal.sync();
                tracing::error!(name: "storage.failed", %error, source = ?error.source(), "storage thread stopped");
                (self.report.0)(Err(explain(error)));
                break;
            }
            if stopping {
                break;
            }
        }
        self.journal
    }

    /// Called in a pause and before a clean stop: syncs all records and writes a durable mark.
    fn mark_durable(&mut self) -> Result<(), WriteError> {
        let began = self.gauges.begin();
        let result = self.journal.mark_durable();
        self.gauges.end(began, &Batch::default(), false);
        match result {
            // Nothing was lost. The next record reports the full disk.
            Err(WriteError::Full { .. }) => Ok(()),
            result => result,
        }
    }

    fn sync(&mut self) -> Result<(), WriteError> {
        let began = BootClock.now();
        self.journal.sync()?;
        self.synced = BootClock.now();
        // A simulated disk spends its time between the calls, so its worker measures that.
        if self.synced > began {
            self.gauges.sync_durations.record(self.synced - began);
        }
        Ok(())
    }

    fn recycle_if_due(&mut self) -> Result<(), WriteError> {
        if !self.journal.has_more_to_recycle() || BootClock.now() - self.recycled_at < RECYCLE_EVERY
        {
            return Ok(());
        }
        let began = self.gauges.begin();
        let result = self.journal.recycle_more();
        self.gauges.end(began, &Batch::default(), false);
        self.recycled_at = began;
        result
    }

    /// Work after the report of a batch: a delayed sync, or the next piece of background work.
    fn do_deferred_work(&mut self, is_idle: bool) -> Result<(), WriteError> {
        self.recycle_if_due()?;
        let is_sync_due = self.journal.is_unsynced() && BootClock.now() - self.synced >= SYNC_EVERY;
        let is_due = || {
            is_idle
                || self.journal.is_background_work_due()
                || BootClock.now() - self.background_work_at >= BACKGROUND_WORK_EVERY
        };
        let has_due_work = self.journal.has_background_work() && is_due();
        if !is_sync_due && !has_due_work {
            return Ok(());
        }
        let began = self.gauges.begin();
        let mut worked = Ok(false);
        if has_due_work {
            worked = self.do_background_work();
            self.background_work_at = BootClock.now();
        }
        let synced = worked
            .and_then(|wants_sync| if is_sync_due || wants_sync { self.sync() } else { Ok(()) });
        self.gauges.end(began, &Batch::default(), false);
        synced
    }

    /// Returns whether a snapshot was completed. The caller then syncs its mark at once, so that no
    /// batch has to wait for the removal of the replaced files.
    fn do_background_work(&mut self) -> Result<bool, WriteError> {
        match self.journal.do_background_work() {
            Err(WriteError::Full { source }) => {
                tracing::warn!(
                    name: "storage.no_room", error = %source,
                    "no space for a snapshot, so the log keeps growing: free some space before the disk is full"
                );
                Ok(false)
            }
            result => result.map(|last| last.is_some()),
        }
    }
}

/// A worker without a thread, for a simulator.
#[cfg(feature = "simulated")]
struct SimulatedWorker<F: Fn(Result<Token, StorageError>)> {
    worker: Worker<F>,
    jobs: Receiver<Job>,
    unreported: Option<UnreportedBatch>,
}

/// A batch that a [`SimulatedWorker`] has written, but not reported yet.
#[cfg(feature = "simulated")]
struct UnreportedBatch {
    began: Instant,
    batch: Batch,
    /// The result of its flush and sync so far.
    synced: Result<(), WriteError>,
}

#[cfg(feature = "simulated")]
impl<F: Fn(Result<Token, StorageError>) + Send> DiskWork for SimulatedWorker<F> {
    fn write(&mut self) {
        let Ok(first) = self.jobs.try_recv() else { return };
        let began = self.worker.gauges.begin();
        let batch = self.worker.write(first, &self.jobs, Duration::ZERO);
        // The bytes reach the disk now, so that a power failure before the sync can lose or tear them.
        let synced = self.worker.journal.flush();
        self.unreported = Some(UnreportedBatch { began, batch, synced });
    }

    fn sync(&mut self) {
        let Some(UnreportedBatch { batch, synced, .. }) = &mut self.unreported else { return };
        if synced.is_ok() {
            *synced =
                self.worker.sync_batch(batch).and_then(|()| self.worker.do_deferred_work(true));
        }
        while synced.is_ok() && self.worker.journal.has_background_work() {
            *synced = self.worker.do_deferred_work(true);
        }
    }

    fn report(&mut self) -> bool {
        let Some(UnreportedBatch { began, batch, synced }) = self.unreported.take() else {
            return false;
        };
        self.worker.gauges.sync_durations.record(BootClock.now() - began);
        if let Err(error) = self.worker.report_batch(began, batch, synced) {
            (self.worker.report.0)(Err(explain(error)));
            // Ignore all later records.
            self.jobs = crossbeam_channel::never();
        }
        !self.jobs.is_empty()
    }

    fn stop(mut self: Box<Self>) -> Journal {
        loop {
            self.sync();
            if self.unreported.is_none() && self.jobs.is_empty() {
                // After an error, the journal stays unsynced.
                let _ = self.worker.sync();
                return self.worker.journal;
            }
            self.report();
            self.write();
        }
    }
}

fn explain(error: WriteError) -> StorageError {
    let is_full = |kind| matches!(kind, ErrorKind::StorageFull | ErrorKind::QuotaExceeded);
    match error {
        source @ WriteError::Full { .. } => StorageError::DiskFull { source },
        // btrfs needs space to overwrite, and may report only at a sync that it has none.
        WriteError::Disk { source } if is_full(source.kind()) => {
            StorageError::DiskFull { source: WriteError::Full { source } }
        }
        source => StorageError::Failed { source },
    }
}

/// How long the queue must be empty before a durable mark is written. Long enough that a steady
/// trickle of records causes no marks.
const MARK_DURABLE_AFTER: Duration = Duration::from_secs(1);

/// How long the queue must be empty before background work begins. The work then continues until a
/// record arrives. The pause is longer than a write takes through a cluster; otherwise each sync of
/// that write could wait for background work. Work that is due doesn't wait for a pause.
const PAUSE: Duration = Duration::from_millis(20);

/// The longest delay of background work while the queue is never empty. If only the growth of the
/// log counted, a large snapshot could take hours while all records are small, and the next start
/// would have to read them all.
const BACKGROUND_WORK_EVERY: Duration = Duration::from_millis(50);

/// The time between two steps of recycling the long log that a large snapshot has replaced.
const RECYCLE_EVERY: Duration = Duration::from_millis(200);

/// The longest time between the report of an entry and its sync, with [`Durability::Memory`].
const SYNC_EVERY: Duration = Duration::from_millis(100);

#[derive(Debug, Default)]
struct Gauges {
    batches: AtomicU64,
    records: AtomicU64,
    bytes: AtomicU64,
    queued_records: AtomicU64,
    queued_bytes: AtomicU64,
    sync_last: AtomicU64,
    sync_longest: AtomicU64,
    sync_durations: DurationHistogram,
    /// Nanoseconds on the boot clock; zero while idle.
    syncing_since: AtomicU64,
}

impl Gauges {
    fn queued(&self, bytes: u64) {
        self.queued_records.fetch_add(1, Ordering::Relaxed);
        self.queued_bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    fn unqueued(&self, records: u64, bytes: u64) {
        self.queued_records.fetch_sub(records, Ordering::Relaxed);
        self.queued_bytes.fetch_sub(bytes, Ordering::Relaxed);
    }

    fn begin(&self) -> Instant {
        let began = BootClock.now();
        self.syncing_since.store(began.as_nanos(), Ordering::Relaxed);
        began
    }

    fn end(&self, began: Instant, batch: &Batch, durable: bool) {
        let took = u64::try_from((BootClock.now() - began).as_nanos()).unwrap_or(u64::MAX);
        self.syncing_since.store(0, Ordering::Relaxed);
        if durable {
            self.unqueued(batch.records, batch.bytes);
            self.batches.fetch_add(1, Ordering::Relaxed);
            self.records.fetch_add(batch.records, Ordering::Relaxed);
            self.bytes.fetch_add(batch.bytes, Ordering::Relaxed);
            self.sync_last.store(took, Ordering::Relaxed);
            self.sync_longest.fetch_max(took, Ordering::Relaxed);
        }
    }

    fn snapshot(&self) -> StorageStats {
        let read = |gauge: &AtomicU64| gauge.load(Ordering::Relaxed);
        let since = read(&self.syncing_since);
        StorageStats {
            batches: read(&self.batches),
            records: read(&self.records),
            bytes: read(&self.bytes),
            queued_records: read(&self.queued_records),
            queued_bytes: read(&self.queued_bytes),
            sync_last: Duration::from_nanos(read(&self.sync_last)),
            sync_longest: Duration::from_nanos(read(&self.sync_longest)),
            syncing_since: (since > 0).then(|| Instant::from_nanos(since)),
        }
    }
}

/// The approximate size of a record: its payload and 64 bytes.
fn record_bytes(record: &Record) -> u64 {
    const SHARE: usize = 64;
    let payload = match record {
        Record::Entries(entries) => entries.iter().map(|entry| entry.size_bytes()).sum(),
        Record::Snapshot(snapshot) => snapshot.state.len(),
        Record::Rejected(rejected) => rejected.entries.iter().map(|entry| entry.size_bytes()).sum(),
        Record::Identity(_)
        | Record::Ballot(_)
        | Record::BootstrapPromise(_)
        | Record::Commit(_)
        | Record::Settled(_)
        | Record::Reset(_) => 0,
    };
    (SHARE + payload) as u64
}

#[cfg(test)]
mod tests {
    use quorate_core::{Ballot, LogIndex, Term};
    use quorate_storage::{Options, SimDisk};

    use super::*;

    #[test]
    fn only_a_batch_that_begins_with_a_commit_index_waits_for_more_records() {
        let (journal, _) = Journal::open(SimDisk::new().attach(), Options::default()).unwrap();
        let mut worker = Worker::new(journal, Durability::Fsync, Arc::default(), drop);
        let job = |record| Job { work: Work::Write(Token(1), record), bytes: 0, on_disk: true };
        let commit = || job(Record::Commit(LogIndex(0)));
        let ballot = || job(Record::Ballot(Ballot { term: Term(1), vote: None }));
        let (queue, jobs) = crossbeam_channel::unbounded();

        let began = BootClock.now();
        let patience = Duration::from_millis(50);
        assert_eq!(worker.write(commit(), &jobs, patience).records, 1);
        assert!(BootClock.now() - began >= patience);

        let began = BootClock.now();
        let patience = Duration::from_secs(60);
        assert_eq!(worker.write(ballot(), &jobs, patience).records, 1);
        queue.send(commit()).unwrap();
        assert_eq!(worker.write(ballot(), &jobs, patience).records, 2);
        queue.send(ballot()).unwrap();
        assert_eq!(worker.write(commit(), &jobs, patience).records, 2);
        assert!(BootClock.now() - began < patience);
    }

    #[test]
    fn a_sync_without_space_is_reported_as_a_full_disk() {
        let disk = |kind: ErrorKind| WriteError::Disk { source: kind.into() };
        assert!(matches!(explain(disk(ErrorKind::StorageFull)), StorageError::DiskFull { .. }));
        assert!(matches!(explain(disk(ErrorKind::Other)), StorageError::Failed { .. }));
    }
}
