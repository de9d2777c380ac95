//! One run of a job that has a calendar.

use std::collections::BTreeSet;
use std::fmt;
use std::ops::Deref;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use parking_lot::Mutex;
use quorate_core::LockService;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::Lock;
use crate::ledger::Ledger;

/// The error of a run or of a step: any error, also text.
pub type RunError = Box<dyn std::error::Error + Send + Sync>;

/// One run of a job at one due time, with the [`Lock`] of the job.
pub struct Run<S> {
    pub(crate) lock: Arc<Lock<S>>,
    pub(crate) ledger: Arc<Ledger<S>>,
    pub(crate) job: Arc<str>,
    pub(crate) due: u64,
    pub(crate) attempt: u32,
    pub(crate) names: Arc<Mutex<StepNames>>,
}

impl<S> Clone for Run<S> {
    fn clone(&self) -> Self {
        let Self { lock, ledger, job, due, attempt, names } = self;
        let (lock, ledger, job) = (Arc::clone(lock), Arc::clone(ledger), Arc::clone(job));
        Self { lock, ledger, job, due: *due, attempt: *attempt, names: Arc::clone(names) }
    }
}

impl<S> fmt::Debug for Run<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { job, due, attempt, .. } = self;
        let mut run = f.debug_struct("Run");
        run.field("job", job).field("due", due).field("attempt", attempt).finish_non_exhaustive()
    }
}

impl<S> Deref for Run<S> {
    type Target = Lock<S>;

    fn deref(&self) -> &Lock<S> {
        &self.lock
    }
}

impl<S> Run<S> {
    /// The time at which this run was due. It may be long ago, after an outage.
    #[must_use]
    pub fn due(&self) -> SystemTime {
        UNIX_EPOCH + Duration::from_millis(self.due)
    }

    /// The number of this attempt, from 1. An attempt follows on an error, a panic or the death of the node.
    #[must_use]
    pub const fn attempt(&self) -> u32 {
        self.attempt
    }

    /// A key for `step`, the same at each attempt, and another one for each due time. Give it to a service that
    /// refuses to do the same thing twice, such as an API for payments.
    ///
    /// The same `step` always gives the same key, so in a loop, name the item: `run.key(&format!("pay/{id}"))`.
    #[must_use]
    pub fn key(&self, step: &str) -> String {
        format!("{}/{}/{step}", self.job, self.due)
    }
}

impl<S: LockService> Run<S> {
    /// Runs a part of the work and records its result. A later attempt of this run, here or on another node,
    /// gets the result without the work. If a node dies during a step, the step runs again: see
    /// [`key`](Self::key).
    ///
    /// The name identifies the step, so each step of a run needs its own: in a loop, use `pay/{id}` instead of `pay`.
    /// Reusing the name of a finished or running step fails the attempt. A step that failed can be tried again.
    ///
    /// The results of all steps together should stay below some kilobytes.
    ///
    /// # Errors
    ///
    /// The error of `work`, that `name` is in use, or that the result could not be recorded.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the step counts as unfinished.
    pub async fn step<T, E, W>(&self, name: &str, work: impl FnOnce() -> W) -> Result<T, RunError>
    where
        T: Serialize + DeserializeOwned,
        E: Into<RunError>,
        W: Future<Output = Result<T, E>>,
    {
        let claim = Claim::new(&self.names, name)?;
        let result = self.recorded_or(name, work).await?;
        claim.keep();
        Ok(result)
    }

    /// The recorded result of the step `name`, or else that of `work`, which is then recorded.
    async fn recorded_or<T, E, W>(
        &self,
        name: &str,
        work: impl FnOnce() -> W,
    ) -> Result<T, RunError>
    where
        T: Serialize + DeserializeOwned,
        E: Into<RunError>,
        W: Future<Output = Result<T, E>>,
    {
        let record = self.ledger.record().await;
        let recorded = record.run.and_then(|mut run| run.steps.remove(name));
        // A new version of the program may expect another type. Then the step runs again.
        if let Some(result) = recorded.and_then(|result| serde_json::from_value(result).ok()) {
            return Ok(result);
        }
        let result = work().await.map_err(Into::into)?;
        let value = serde_json::to_value(&result)?;
        let name = name.to_owned();
        let add = |record: &mut crate::ledger::Record| {
            if let Some(run) = &mut record.run {
                run.steps.insert(name, value);
            }
        };
        self.ledger.change(add).await?;
        Ok(result)
    }
}

/// The names of the steps in one attempt.
#[derive(Debug, Default)]
pub(crate) struct StepNames {
    /// The steps that are running or have finished.
    used: BTreeSet<String>,
    /// The error for a name that was used twice. It fails the attempt even if the work ignores it.
    pub(crate) reuse: Option<String>,
}

/// Reserves the name of a running step. Dropping it frees the name for another try.
struct Claim<'a> {
    names: &'a Mutex<StepNames>,
    name: &'a str,
}

impl<'a> Claim<'a> {
    fn new(names: &'a Mutex<StepNames>, name: &'a str) -> Result<Self, String> {
        let mut known = names.lock();
        if known.used.insert(name.to_owned()) {
            return Ok(Self { names, name });
        }
        let error = format!(
            "the step `{name}` is used twice in one run, and the second one did not run: give each step its own \
             name, such as `{name}/{{id}}`"
        );
        known.reuse = Some(error.clone());
        Err(error)
    }

    /// The step has finished, so its name stays in use.
    const fn keep(self) {
        std::mem::forget(self);
    }
}

impl Drop for Claim<'_> {
    fn drop(&mut self) {
        self.names.lock().used.remove(self.name);
    }
}
