//! Group commit: writes all waiting records as one batch, syncs once and reports once.

use std::time::Duration;

use crossbeam_channel::Receiver;
use quorate_core::{Durability, Instant, Record, Token};
use quorate_storage::WriteError;

use crate::storage_thread::{Job, StorageError, Work, Worker};

impl<F: Fn(Result<Token, StorageError>)> Worker<F> {
    /// Writes `first` and the waiting records, up to [`BATCH_BYTES`], and syncs once.
    pub(super) fn batch(&mut self, first: Job, jobs: &Receiver<Job>) -> Result<(), WriteError> {
        let began = self.gauges.begin();
        let batch = self.write(first, jobs, ENTRIES_AFTER_COMMIT);
        let synced = self.sync_batch(&batch);
        self.report_batch(began, batch, synced)
    }

    /// Writes `first` and the waiting records, up to [`BATCH_BYTES`]. If `first` is a commit index, it waits up to
    /// `patience` for the next record.
    pub(super) fn write(&mut self, first: Job, jobs: &Receiver<Job>, patience: Duration) -> Batch {
        let on_disk = self.durability == Durability::Fsync;
        let mut batch = Batch { on_disk, ..Batch::default() };
        let mut next = Some(first);
        while let Some(Job { work, bytes, on_disk }) = next {
            let (written, submitted) = match work {
                Work::Write(token, record) => (self.journal.write(&record), Some((token, record))),
                Work::Task(task) => (task(&mut self.journal), None),
            };
            if let Err(error) = written {
                batch.failed = Some(error);
                break;
            }
            let (token, record) = submitted.unzip();
            batch.add(token, bytes, on_disk);
            // The sync after a snapshot frees the segments that it replaces, so it must not be
            // delayed.
            let is_snapshot = matches!(record, Some(Record::Snapshot(_)));
            if is_snapshot || batch.bytes >= BATCH_BYTES {
                break;
            }
            next = match record {
                Some(Record::Commit(_)) if batch.records == 1 && !patience.is_zero() => {
                    jobs.recv_timeout(patience).ok()
                }
                _ => jobs.try_recv().ok(),
            };
        }
        batch
    }

    /// Even if a record was refused, those before it must be synced. After a disk failure the
    /// journal refuses the sync, so no uncertain record is reported.
    pub(super) fn sync_batch(&mut self, batch: &Batch) -> Result<(), WriteError> {
        match batch.last {
            None => Ok(()),
            Some(_) if batch.on_disk => self.sync(),
            Some(_) => self.journal.flush(),
        }
    }

    /// Reports a durable batch. Returns the error that ends the thread.
    pub(super) fn report_batch(
        &self,
        began: Instant,
        batch: Batch,
        synced: Result<(), WriteError>,
    ) -> Result<(), WriteError> {
        self.gauges.end(began, &batch, synced.is_ok());
        if synced.is_ok()
            && let Some(last) = batch.last
        {
            (self.report.0)(Ok(last));
        }
        match (synced, batch.failed) {
            // The error of the record is the cause. The other one only says that the journal is
            // closed.
            (Err(WriteError::Poisoned) | Ok(()), Some(why)) => Err(why),
            (synced, _) => synced,
        }
    }
}

#[derive(Default)]
pub(super) struct Batch {
    pub(super) records: u64,
    pub(super) bytes: u64,
    last: Option<Token>,
    /// Whether it is reported only when it is durable.
    pub(super) on_disk: bool,
    /// Why the record after the last one was refused.
    failed: Option<WriteError>,
}

impl Batch {
    fn add(&mut self, token: Option<Token>, bytes: u64, on_disk: bool) {
        self.on_disk |= on_disk;
        self.records += 1;
        self.bytes += bytes;
        self.last = token.or(self.last);
    }
}

/// The size at which a batch ends, in bytes. It bounds the delay of the first token in a long
/// queue. Disks reach their full speed with much smaller batches.
const BATCH_BYTES: u64 = 16 << 20;

/// How long a batch that begins with a commit index waits for more. A node submits its commit index just before
/// new entries. If the thread synced between the two, the entries would have to wait for two syncs.
const ENTRIES_AFTER_COMMIT: Duration = Duration::from_millis(1);
