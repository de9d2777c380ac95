//! [`RecordWriter`]: how the holder of a job reads and writes its record, by compare-and-swap.

use std::sync::Arc;

use quorate_core::internal::reserved_names;
use quorate_core::{LockService, Unanswered};
use tokio::sync::Mutex;

use super::record::{Record, to_json};
use super::store_retries::RetryingStore;

/// The record of a job, as its holder knows it.
pub(super) struct RecordWriter {
    store: RetryingStore<Arc<dyn LockService>>,
    known: Mutex<Known>,
}

struct Known {
    record: Record,
    /// The version of the record in the store, or of an earlier one of this holder.
    version: u64,
    /// `None` unless the job is periodic.
    last_run_key: Option<LastRunKey>,
    /// Stays set after a cancelled write, which the store may have applied.
    is_writing: bool,
}

/// The separate key of a periodic job, which repeats the record's `done`: 0.1.3 trusts it over the record.
#[derive(Clone, Copy)]
struct LastRunKey {
    done: u64,
    version: u64,
}

/// What a new holder reads.
pub(super) struct Stored {
    pub(super) record: Option<Record>,
    /// The time in the [`LastRunKey`], if the job is periodic and has finished a run.
    pub(super) last_run_began: Option<u64>,
    record_version: u64,
    /// `None` unless the job is periodic.
    last_run_key_version: Option<u64>,
}

/// What a write does if the store refuses it.
#[derive(Clone, Copy, PartialEq, Eq)]
enum OnRefusal {
    Retry,
    Fail,
}

/// What a write does if the key has another version than expected.
#[derive(Clone, Copy)]
enum OnConflict {
    Fail,
    /// Overwrites a record of this holder, which a cancelled write may have left. Fails for any other value.
    OverwriteOwnRecord {
        holder: Option<u64>,
    },
}

impl OnConflict {
    fn may_overwrite(self, found: &[u8]) -> bool {
        match self {
            Self::Fail => false,
            Self::OverwriteOwnRecord { holder } => {
                Record::parse(found).is_ok_and(|found| found.holder == holder)
            }
        }
    }
}

/// Why the holder cannot continue.
#[derive(Debug, thiserror::Error)]
pub(super) enum RecordError {
    #[error("another node or a restore has changed the job's record")]
    Conflict,
    #[error("the job's record is damaged or from a later release: {0}")]
    Unreadable(#[from] serde_json::Error),
    #[error(transparent)]
    Store(#[from] Unanswered),
}

impl Stored {
    pub(super) async fn read(
        store: &RetryingStore<impl LockService>,
        is_periodic: bool,
    ) -> Result<Self, RecordError> {
        let (text, version) = store.read(&reserved_names::job_record(&store.job)).await?;
        let record = if version > 0 { Some(Record::parse(&text)?) } else { None };
        let mut last_run_began = None;
        let mut last_run_key_version = None;
        if is_periodic {
            let (text, version) = store.read(&reserved_names::job_last_run(&store.job)).await?;
            last_run_began = String::from_utf8_lossy(&text).parse().ok();
            last_run_key_version = Some(version);
        }
        Ok(Self { record, last_run_began, record_version: version, last_run_key_version })
    }
}

impl RecordWriter {
    /// Replaces what is `stored` with the first record of a new holder.
    pub(super) async fn open(
        store: RetryingStore<Arc<dyn LockService>>,
        stored: &Stored,
        first: Record,
    ) -> Result<Self, RecordError> {
        let done = stored.last_run_began.unwrap_or(0);
        let last_run_key = stored.last_run_key_version.map(|version| LastRunKey { done, version });
        let known = Known {
            record: Record::default(),
            version: stored.record_version,
            last_run_key,
            is_writing: false,
        };
        let writer = Self { store, known: Mutex::new(known) };
        writer.change(|record| *record = first).await?;
        Ok(writer)
    }

    pub(super) async fn record(&self) -> Record {
        self.known.lock().await.record.clone()
    }

    /// Changes the record, and returns when the store has the change. If this is cancelled, the next change overwrites it.
    pub(super) async fn change<T>(
        &self,
        edit: impl FnOnce(&mut Record) -> T + Send,
    ) -> Result<T, RecordError> {
        self.write(edit, OnRefusal::Retry).await
    }

    /// Like [`change`](Self::change), but fails if the record gets too large or the store refuses it.
    #[cfg(feature = "cron")]
    pub(super) async fn try_change<T>(
        &self,
        edit: impl FnOnce(&mut Record) -> T + Send,
    ) -> Result<T, RecordError> {
        self.write(edit, OnRefusal::Fail).await
    }

    async fn write<T>(
        &self,
        edit: impl FnOnce(&mut Record) -> T + Send,
        on_refusal: OnRefusal,
    ) -> Result<T, RecordError> {
        let mut known = self.known.lock().await;
        let mut record = known.record.clone();
        let result = edit(&mut record);
        if record == known.record {
            return Ok(result);
        }
        let text = to_json(&record);
        if on_refusal == OnRefusal::Fail {
            check_storable(&text)?;
        }
        // After a success this key comes first, so that a successor never repeats a run that the record shows as
        // finished. Otherwise it comes last, because a successor takes a key that is ahead of the record for a success.
        let done = record.done;
        if !record.last_run_was_unsuccessful() {
            self.write_last_run_key(&mut known, done).await?;
        }
        let key = reserved_names::job_record(&self.store.job);
        let follows_cancelled_write = std::mem::replace(&mut known.is_writing, true);
        let on_conflict = if known.last_run_key.is_some() && !follows_cancelled_write {
            // The store must have gone back in time, and the last-run key with it.
            OnConflict::Fail
        } else {
            OnConflict::OverwriteOwnRecord { holder: record.holder }
        };
        known.version = self.replace(&key, known.version, &text, on_conflict, on_refusal).await?;
        known.record = record;
        known.is_writing = false;
        self.write_last_run_key(&mut known, done).await?;
        Ok(result)
    }

    /// Does nothing if the job has no such key, or the key is current.
    async fn write_last_run_key(&self, known: &mut Known, done: u64) -> Result<(), RecordError> {
        let Some(last) = known.last_run_key.filter(|last| last.done != done) else { return Ok(()) };
        let key = reserved_names::job_last_run(&self.store.job);
        let text = done.to_string().into_bytes();
        let version =
            self.replace(&key, last.version, &text, OnConflict::Fail, OnRefusal::Retry).await?;
        known.last_run_key = Some(LastRunKey { done, version });
        Ok(())
    }

    /// Replaces `version` of `key` with `text`, and retries until the outcome is known. Returns the new version.
    async fn replace(
        &self,
        key: &str,
        mut version: u64,
        text: &[u8],
        on_conflict: OnConflict,
        on_refusal: OnRefusal,
    ) -> Result<u64, RecordError> {
        let mut retries = self.store.retries();
        loop {
            let is_swapped =
                match self.store.service.compare_and_swap(key, version, text.to_vec()).await {
                    Err(error @ Unanswered::Refused(_)) if on_refusal == OnRefusal::Fail => {
                        return Err(error.into());
                    }
                    swapped => retries.after(swapped).await?,
                };
            let (found, found_version) = self.store.read(key).await?;
            // An attempt may have taken effect without a response.
            if found == text {
                return Ok(found_version);
            }
            // The swap succeeded, so another node must have written the key since then.
            if is_swapped == Some(true) {
                return Err(RecordError::Conflict);
            }
            let is_conflict = found_version != version;
            if is_conflict && !on_conflict.may_overwrite(&found) {
                return Err(RecordError::Conflict);
            }
            version = found_version;
        }
    }
}

/// Checks that an encoded record fits into the store, and that every release can read it back.
fn check_storable(text: &[u8]) -> Result<(), Unanswered> {
    if text.len() > RECORD_BYTES_MAX {
        return Err(Unanswered::Refused("the job's record would exceed 768 KiB".to_owned()));
    }
    if serde_json::from_slice::<serde_json::Value>(text).is_err() {
        return Err(Unanswered::Refused("the value is nested too deeply".to_owned()));
    }
    Ok(())
}

/// This leaves room for the history within the 1 MiB that the cluster and Kubernetes allow.
const RECORD_BYTES_MAX: usize = 768 << 10;
