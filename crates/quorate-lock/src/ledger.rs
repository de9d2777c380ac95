//! The record of a job's runs, beside its lock in the store.

use std::collections::{BTreeMap, BTreeSet};

use quorate_core::{LockService, Unanswered};
use serde::{Deserialize, Serialize};
use tokio::sync::Mutex;

/// The record of a job. Times are in milliseconds since 1970.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
pub(crate) struct Record {
    /// All due times up to this one are done, or were skipped.
    pub(crate) done: u64,
    /// The run that has begun and not ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) run: Option<Begun>,
    /// When the last run ended that succeeded, and on which node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) last: Option<Ended>,
    /// The next due time. `quoratectl jobs` shows it.
    #[serde(default)]
    pub(crate) next: Option<u64>,
}

#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
pub(crate) struct Begun {
    pub(crate) due: u64,
    /// The first attempt is 1.
    pub(crate) attempt: u32,
    pub(crate) node: String,
    /// The fencing token of the attempt. So two nodes never write equal records.
    pub(crate) token: u64,
    /// The results of finished steps.
    #[serde(default)]
    pub(crate) steps: BTreeMap<String, serde_json::Value>,
    /// Why the last attempt failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) error: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
pub(crate) struct Ended {
    pub(crate) due: u64,
    pub(crate) at: u64,
    pub(crate) node: String,
}

/// The record in the store, changed by the holder of the job's lock alone.
pub(crate) struct Ledger<S> {
    service: S,
    key: String,
    known: Mutex<Known>,
}

struct Known {
    record: Record,
    /// The record as the store has it. Another release may write more than this one reads.
    text: Vec<u8>,
}

/// Why a change is not in the store.
#[derive(Debug, thiserror::Error)]
pub(crate) enum LedgerError {
    #[error("another node has taken over the job")]
    Moved,
    #[error("the store refuses the record of the job: {0}")]
    Refused(String),
}

impl<S: LockService> Ledger<S> {
    /// Reads the record of the job `name`. A new one begins with `now`, so that no earlier time is due.
    pub(crate) async fn open(
        service: S,
        (name, key): (&str, String),
        now: u64,
    ) -> Result<Self, LedgerError> {
        let (text, version) = read(&service, &key).await?.unwrap_or_default();
        let record = if version == 0 {
            Record::default()
        } else {
            serde_json::from_slice(&text)
                .map_err(|why| LedgerError::Refused(format!("a later release wrote it: {why}")))?
        };
        let ledger = Self { service, key, known: Mutex::new(Known { record, text }) };
        if version == 0 {
            add_name(&ledger.service, name).await?;
            ledger.change(|record| record.done = now).await?;
        }
        Ok(ledger)
    }

    pub(crate) async fn record(&self) -> Record {
        self.known.lock().await.record.clone()
    }

    /// Changes the record, and returns when the store has the change.
    pub(crate) async fn change(
        &self,
        edit: impl FnOnce(&mut Record) + Send,
    ) -> Result<(), LedgerError> {
        let mut known = self.known.lock().await;
        let mut record = known.record.clone();
        edit(&mut record);
        let text = serde_json::to_vec(&record);
        let text = text.map_err(|why| LedgerError::Refused(why.to_string()))?;
        loop {
            let stored = read(&self.service, &self.key).await?;
            let (found, version) = stored.unwrap_or_default();
            // An earlier try may have taken effect without an answer.
            if found == text {
                break;
            }
            if found != known.text {
                return Err(LedgerError::Moved);
            }
            match self.service.compare_and_swap(&self.key, version, text.clone()).await {
                Ok(true) => break,
                Ok(false) => {}
                Err(Unanswered::Refused(why)) => return Err(LedgerError::Refused(why)),
                Err(error) => {
                    tracing::debug!(%error, key = self.key, "the record of a job is not stored yet");
                    tokio::time::sleep(crate::job::RETRY).await;
                }
            }
        }
        *known = Known { record, text };
        Ok(())
    }
}

/// Adds a job to the list of all jobs. Keys of quorate itself cannot be listed otherwise.
async fn add_name(service: &impl LockService, name: &str) -> Result<(), LedgerError> {
    loop {
        let (text, version) = read(service, NAMES).await?.unwrap_or_default();
        let mut names: BTreeSet<String> = serde_json::from_slice(&text).unwrap_or_default();
        if !names.insert(name.to_owned()) {
            return Ok(());
        }
        let text =
            serde_json::to_vec(&names).map_err(|why| LedgerError::Refused(why.to_string()))?;
        match service.compare_and_swap(NAMES, version, text).await {
            Err(Unanswered::Refused(why)) => return Err(LedgerError::Refused(why)),
            // Look again: another job may have been added meanwhile.
            Ok(_) => {}
            Err(_) => tokio::time::sleep(crate::job::RETRY).await,
        }
    }
}

/// The names of all jobs with a calendar, as a JSON list.
const NAMES: &str = "\0quorate/jobs";

async fn read(
    service: &impl LockService,
    key: &str,
) -> Result<Option<(Vec<u8>, u64)>, LedgerError> {
    loop {
        match service.get(key).await {
            Ok(found) => return Ok(found),
            Err(Unanswered::Refused(why)) => return Err(LedgerError::Refused(why)),
            Err(_) => tokio::time::sleep(crate::job::RETRY).await,
        }
    }
}
