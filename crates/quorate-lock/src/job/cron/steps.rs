//! [`Run`]: one run of a cron job, and its steps, whose results outlast a failed attempt.

use std::collections::BTreeSet;
use std::fmt;
use std::ops::Deref;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use parking_lot::Mutex;
use quorate_core::{LockService, Unanswered};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::task::JoinSet;

use crate::guard::Lock;
use crate::job::main_loop::Attempt;
use crate::job::record::{OpenRun, Record, StepResult, to_json};
use crate::job::record_writer::{RecordError, RecordWriter};
use crate::work::RunError;

/// One run of a job at one due time, with the [`Lock`] of the job.
pub struct Run<S> {
    lock: Arc<Lock<S>>,
    writer: Arc<RecordWriter>,
    job: Arc<str>,
    due: u64,
    attempt: u32,
    names: Arc<Mutex<StepNames>>,
}

impl<S> Clone for Run<S> {
    fn clone(&self) -> Self {
        Self {
            lock: Arc::clone(&self.lock),
            writer: Arc::clone(&self.writer),
            job: Arc::clone(&self.job),
            due: self.due,
            attempt: self.attempt,
            names: Arc::clone(&self.names),
        }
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
    pub(super) fn new(job: Arc<str>, attempt: Attempt<S>) -> (Self, Steps) {
        let Attempt { lock, writer, due, number } = attempt;
        let names = Arc::default();
        let run = Self { lock, writer, job, due, attempt: number, names: Arc::clone(&names) };
        (run, Steps(names))
    }

    /// The time at which this run was due. It may be long ago, after an outage. For a run that an operator has
    /// asked for, it is when the run began.
    #[must_use]
    pub fn due(&self) -> SystemTime {
        UNIX_EPOCH + Duration::from_millis(self.due)
    }

    /// The number of this attempt, from 1. A new attempt follows an error, a panic or the death of the node.
    #[must_use]
    pub const fn attempt(&self) -> u32 {
        self.attempt
    }

    /// An idempotency key for `step`, which is the same in every attempt and different for each run. Pass it to a
    /// service that deduplicates requests, such as a payment API.
    ///
    /// The same `step` always gives the same key, so in a loop, name the item: `run.key(&format!("pay/{id}"))`.
    #[must_use]
    pub fn key(&self, step: &str) -> String {
        format!("{}/{}/{step}", self.job, self.due)
    }
}

impl<S: LockService> Run<S> {
    /// Runs a part of the work and records its result. A later attempt of this run, here or on another node, gets the
    /// result without repeating the work. If a node dies during a step, the step runs again: see [`key`](Self::key).
    ///
    /// The name identifies the step, so each step of a run needs its own: in a loop, use `pay/{id}` instead of `pay`.
    /// Reusing the name of a finished or running step fails the attempt. A step that failed can be tried again.
    ///
    /// Results are stored as JSON, so a later attempt gets `None` for `Some(())` or `Some(None)`.
    ///
    /// Keep a run below 1,000 steps, and their results small, because each step rewrites the record of all earlier ones.
    /// A step whose result cannot be stored, because it is NaN or the record would exceed 768 KiB, still counts as
    /// finished. This attempt gets the result, but a later one fails at that step. Once the names of such steps take
    /// another 128 KiB, further steps fail: without running, unless they had already begun.
    ///
    /// To process many items, handle a batch per step. Cut the batches from a list that an earlier step has returned,
    /// because a `HashMap` has another order in each attempt.
    ///
    /// # Errors
    ///
    /// The error of `work`, that `name` is in use, that the attempt has ended, that the run has too many steps, or that
    /// a recorded result is unreadable.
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
        let writer = Arc::clone(&self.writer);
        let mut record = in_task(async move { writer.record().await }).await?;
        let run = own_run(&self.names, &mut record)?;
        let unreadable = |why: &dyn fmt::Display| {
            format!(
                "the step `{name}` has finished, but its result cannot be read: {why}. Cancel the run to go on"
            )
        };
        if run.steps_without_result.contains(name) {
            return Err(unreadable(&"it could not be stored").into());
        }
        if let Some(result) = run.steps.remove(name) {
            return Ok(serde_json::from_str(result.0.get()).map_err(|why| unreadable(&why))?);
        }
        warn_of_many_steps(&self.job, run);
        check_room(run, name)?;
        // Each running step would otherwise keep its own copy.
        drop(record);
        let result = work().await.map_err(Into::into)?;
        // A later attempt must be able to read the value back, which NaN, for example, does not allow.
        let value = serde_json::value::to_raw_value(&result)
            .and_then(|text| serde_json::from_str::<T>(text.get()).map(|_| StepResult(text)));
        self.finish(name, value).await?;
        Ok(result)
    }

    /// Records that the step `name` has finished, with its result if that can be kept.
    async fn finish(
        &self,
        name: &str,
        value: serde_json::Result<StepResult>,
    ) -> Result<(), RunError> {
        if let Ok(value) = &value
            && self.record_result(name, value.clone()).await?.is_ok()
        {
            return Ok(());
        }
        self.record_without_result(name).await?;
        // The store has accepted a write again, so a refusal may have had another cause than the result, such as an API
        // server that had not loaded its permissions yet.
        let recorded = match value {
            Ok(value) => self.record_result(name, value).await?,
            Err(error) => Err(error.to_string()),
        };
        if let Err(error) = recorded {
            tracing::warn!(
                step = name,
                error,
                "cannot store the result of a step, so the run cannot be retried past it"
            );
        }
        Ok(())
    }

    /// The inner error says why the record was refused with this result.
    async fn record_result(
        &self,
        name: &str,
        value: StepResult,
    ) -> Result<Result<(), String>, RunError> {
        let step = name.to_owned();
        let add = on_own_run(&self.names, move |run| {
            run.steps_without_result.remove(&step);
            run.steps.insert(step, value);
            Ok(())
        });
        let writer = Arc::clone(&self.writer);
        match in_task(async move { writer.try_change(add).await }).await? {
            Err(RecordError::Store(Unanswered::Refused(why))) => Ok(Err(why)),
            added => added?.map(Ok),
        }
    }

    /// Waits for as long as the store refuses all writes.
    async fn record_without_result(&self, name: &str) -> Result<(), RunError> {
        let step = name.to_owned();
        let add = on_own_run(&self.names, move |run| {
            // Concurrent steps may have taken the room. This one then counts as unfinished, as after a crash.
            check_room(run, &step)?;
            run.steps_without_result.insert(step);
            Ok(())
        });
        let writer = Arc::clone(&self.writer);
        in_task(async move { writer.change(add).await }).await??
    }
}

/// A change of the record that applies `edit` to the open run, unless the attempt has ended by then.
fn on_own_run<E: FnOnce(&mut OpenRun) -> Result<(), RunError>>(
    names: &Arc<Mutex<StepNames>>,
    edit: E,
) -> impl FnOnce(&mut Record) -> Result<(), RunError> + use<E> {
    let names = Arc::clone(names);
    move |record| own_run(&names, record).and_then(edit)
}

/// The open run, unless the attempt with these steps has ended.
fn own_run<'a>(
    names: &Mutex<StepNames>,
    record: &'a mut Record,
) -> Result<&'a mut OpenRun, RunError> {
    let run = record.run.as_mut().filter(|_| !names.lock().has_ended);
    Ok(run.ok_or(HAS_ENDED)?)
}

/// Runs a use of the record in a task, which is aborted if the caller is dropped.
///
/// Steps take turns at the record. A step that the work has stopped polling, as `buffer_unordered` does while its
/// consumer is busy, would otherwise keep its turn, and block all the others.
async fn in_task<T: Send + 'static>(
    access: impl Future<Output = T> + Send + 'static,
) -> Result<T, RunError> {
    let mut task = JoinSet::new();
    task.spawn(access);
    Ok(task.join_next().await.ok_or(HAS_ENDED)??)
}

fn warn_of_many_steps(job: &str, run: &OpenRun) {
    if run.steps.len() + run.steps_without_result.len() == STEPS_ADVISED_MAX {
        tracing::warn!(
            job,
            "a run has more than {STEPS_ADVISED_MAX} steps, which makes each of them slow: {ADVICE}"
        );
    }
}

/// Fails unless the record has room to note that the step `name` has finished, because the store would refuse that forever.
fn check_room(run: &OpenRun, name: &str) -> Result<(), String> {
    if to_json(&run.steps_without_result).len() + to_json(&name).len() > NAMES_BYTES_MAX {
        return Err(format!("the run has too many steps to record another one: {ADVICE}"));
    }
    Ok(())
}

const ADVICE: &str = "handle a batch of items in each step";

/// With short results, this many steps write about 40 MiB in all, and twice as many four times that.
const STEPS_ADVISED_MAX: usize = 1_000;

/// Together with the results and the history, this stays within the 1 MiB of a value.
const NAMES_BYTES_MAX: usize = 128 << 10;

const HAS_ENDED: &str = "this attempt of the job has ended, so it can run no more steps";

/// The names of the steps in one attempt.
#[derive(Debug, Default)]
struct StepNames {
    /// The steps that are running or have finished.
    used: BTreeSet<String>,
    /// The error for a name that was used twice. It fails the attempt even if the work ignores it.
    reuse: Option<String>,
    has_ended: bool,
}

/// The steps of an attempt, which ends when this is dropped.
pub(super) struct Steps(Arc<Mutex<StepNames>>);

impl Steps {
    pub(super) fn check(self) -> Result<(), String> {
        self.0.lock().reuse.take().map_or(Ok(()), Err)
    }
}

impl Drop for Steps {
    fn drop(&mut self) {
        self.0.lock().has_ended = true;
    }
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
