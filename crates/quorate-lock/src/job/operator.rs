//! [`Jobs`]: lets operators list, pause, run, retry, cancel and forget jobs.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures_util::future::try_join_all;
use quorate_core::internal::reserved_names;
use quorate_core::{LockService, Unanswered, entropy, mutant};

use super::commands::Commands;
use super::forgetting::forget_abandoned;
use super::index::{JobIndex, read_names};
use super::record::Record;
use super::status::{JobState, JobStatus};
use super::store_retries::edit;

/// Lists and controls the jobs in a lock service, from any process.
///
/// A command returns once it is stored. The node that holds the job acts on it a moment later, or else the next one
/// that takes over. Every command can fail as [`get`](Self::get) does.
///
/// # Cancel safety
///
/// A command whose future is dropped may or may not be stored. You can repeat it, but a repeated
/// [`run_now`](Self::run_now) may start a second run.
#[derive(Debug, Clone)]
pub struct Jobs<S> {
    service: S,
    index: Arc<JobIndex>,
}

/// Why a call of [`Jobs`] did not succeed. Except after [`Unanswered::Unknown`], nothing has changed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum JobError {
    /// No job has this name.
    #[error("there is no job named {0:?}")]
    NotFound(String),
    /// The job has no run to cancel.
    #[error("the job {0:?} has no run to cancel")]
    NoRun(String),
    /// The job cannot be forgotten, because a process offers it.
    #[error(
        "a process still offers the job {0:?}: remove the job from the program, wait for its lock to expire, and try again"
    )]
    Offered(String),
    /// The lock service did not respond.
    #[error(transparent)]
    Unanswered(#[from] Unanswered),
    /// The job has no run that was given up and can still be resumed.
    #[error(
        "the job {0:?} has no given-up run to retry. Such a run is kept until the next one begins"
    )]
    NothingToRetry(String),
    /// The job's latest run has not been given up.
    #[error(
        "the latest run of the job {0:?} has not been given up: it continues by itself, or after `resume` if the job is paused"
    )]
    StillOpen(String),
    /// The job is continuous, and its work is running.
    #[error("the continuous job {0:?} is already running: `cancel` restarts it")]
    AlreadyRunning(String),
    /// The job is continuous and paused. A run would never end, and so undo the pause.
    #[error("the continuous job {0:?} is paused: `resume` it first")]
    Paused(String),
}

impl<S: LockService> Jobs<S> {
    /// The jobs in `service`.
    pub fn new(service: S) -> Self {
        Self { service, index: Arc::default() }
    }

    /// All jobs, by name. A job that has only ever run under build 3 of 0.1.0 is listed only if it has a cron
    /// schedule. If the store refuses a job's keys, for example because its name is too long, the job is listed without
    /// its runs, and [`get`](Self::get) returns the cause.
    pub async fn list(&self) -> Result<Vec<JobStatus>, JobError> {
        let names = Vec::from_iter(self.names().await?);
        let mut jobs = Vec::new();
        for names in names.chunks(CONCURRENT_READS) {
            jobs.extend(try_join_all(names.iter().map(|name| self.read_for_list(name))).await?);
        }
        Ok(jobs)
    }

    /// The status of one job.
    ///
    /// # Errors
    ///
    /// [`JobError::NotFound`] and [`JobError::Unanswered`].
    pub async fn get(&self, name: &str) -> Result<JobStatus, JobError> {
        if self.service.holder(&reserved_names::job_lock(name)).await?.is_none()
            && !self.names().await?.contains(name)
        {
            return Err(JobError::NotFound(name.to_owned()));
        }
        Ok(self.read(name).await?)
    }

    /// Lets the current attempt finish and starts no other, even after restarts. A continuous job is stopped as in a
    /// shutdown. Pending requests of [`run_now`](Self::run_now) and [`retry`](Self::retry) are withdrawn.
    pub async fn pause(&self, name: &str) -> Result<(), JobError> {
        self.get(name).await?;
        self.command(name, "pause", Commands::pause).await
    }

    /// Resumes a paused job. The times at which it was due during the pause count as missed, as after an outage.
    pub async fn resume(&self, name: &str) -> Result<(), JobError> {
        self.get(name).await?;
        self.command(name, "resume", |commands| commands.paused = false).await
    }

    /// Retries a waiting run at once, or else asks for one extra run, even while the job is paused. The extra run follows
    /// a run that is under way, and any that is due by then. Pending requests for an extra run merge.
    ///
    /// An extra run has its own steps and idempotency keys. To finish a run that was given up, use
    /// [`retry`](Self::retry). An extra run restarts the period of a periodic job, but doesn't move the due times of a
    /// cron job.
    ///
    /// # Errors
    ///
    /// As [`get`](Self::get). A continuous job has no extra runs, so it may also fail with [`JobError::Paused`] and
    /// [`JobError::AlreadyRunning`].
    pub async fn run_now(&self, name: &str) -> Result<(), JobError> {
        let job = self.get(name).await?;
        if job.is_continuous() && job.state == JobState::Running && !job.is_paused {
            return Err(JobError::AlreadyRunning(name.to_owned()));
        }
        let waiting = waiting_run(&job);
        let id = entropy();
        self.request_attempt(&job, "run", |commands| commands.request_run(id, waiting)).await
    }

    /// Resumes the run that was given up, even while a scheduled job is paused. It keeps its due time, finished steps and
    /// idempotency keys, and gets its [attempts](super::Job::attempts) again. This never starts a new run.
    ///
    /// # Errors
    ///
    /// As [`get`](Self::get), [`JobError::StillOpen`], [`JobError::NothingToRetry`] and [`JobError::Paused`].
    pub async fn retry(&self, name: &str) -> Result<(), JobError> {
        let job = self.get(name).await?;
        if job.run.is_some() {
            return Err(JobError::StillOpen(name.to_owned()));
        }
        let run = job.given_up_run.as_ref();
        let run = run.ok_or_else(|| JobError::NothingToRetry(name.to_owned()))?;
        self.request_attempt(&job, "retry", |commands| {
            commands.request_reopening(run.due_ms, run.attempt);
        })
        .await
    }

    /// Ends the current run, whether it is running or waiting for a retry. Its future is dropped. This never affects a
    /// later run.
    ///
    /// # Errors
    ///
    /// As [`get`](Self::get), and [`JobError::NoRun`].
    pub async fn cancel(&self, name: &str) -> Result<(), JobError> {
        let run = self.get(name).await?.run.ok_or_else(|| JobError::NoRun(name.to_owned()))?;
        self.command(name, "cancel", |commands| commands.cancel = Some(run.due_ms)).await
    }

    /// Removes a job that no program offers any more, with its history and its pending commands.
    ///
    /// This takes 10 s, because a lock is also free while its job changes hands. The job must have no holder in that time.
    ///
    /// # Errors
    ///
    /// As [`get`](Self::get), and [`JobError::Offered`]. If the call is dropped or its outcome is unknown, it may itself
    /// keep the job's lock for 10 s.
    pub async fn forget(&self, name: &str) -> Result<(), JobError> {
        self.get(name).await?;
        log_command(name, "forget");
        forget_abandoned(&self.service, &self.index, name).await
    }

    pub(super) fn listed_by(self, index: Arc<JobIndex>) -> Self {
        Self { index, ..self }
    }

    pub(super) const fn service(&self) -> &S {
        &self.service
    }

    pub(super) fn index(&self) -> &JobIndex {
        &self.index
    }

    /// Stores a `request` that starts an attempt. Continuous work must not start during a pause.
    async fn request_attempt(
        &self,
        job: &JobStatus,
        command: &'static str,
        request: impl Fn(&mut Commands) + Send + Sync,
    ) -> Result<(), JobError> {
        let needs_resume = job.is_continuous() && !mutant!("request-undoes-pause");
        if needs_resume && job.is_paused {
            return Err(JobError::Paused(job.name.clone()));
        }
        // A pause since `job` was read counts as the later command, and so withdraws the request.
        let change = |commands: &mut Commands| {
            if !(needs_resume && commands.paused) {
                request(commands);
            }
        };
        self.command(&job.name, command, change).await
    }

    async fn command(
        &self,
        name: &str,
        command: &'static str,
        change: impl Fn(&mut Commands) + Send,
    ) -> Result<(), JobError> {
        log_command(name, command);
        Ok(edit(&self.service, &reserved_names::job_commands(name), change).await?)
    }

    async fn names(&self) -> Result<BTreeSet<String>, Unanswered> {
        Ok(read_names(&self.service).await?.0)
    }

    /// One job whose keys are refused must not hide the others.
    async fn read_for_list(&self, name: &str) -> Result<JobStatus, Unanswered> {
        match self.read(name).await {
            Err(Unanswered::Refused(_)) => {
                let holder = self.service.holder(&reserved_names::job_lock(name)).await?;
                Ok(JobStatus::new(name, Record::default(), Commands::default(), holder))
            }
            status => status,
        }
    }

    async fn read(&self, name: &str) -> Result<JobStatus, Unanswered> {
        let lock = reserved_names::job_lock(name);
        let record = reserved_names::job_record(name);
        let commands = reserved_names::job_commands(name);
        let (holder, record, commands) = tokio::try_join!(
            biased;
            self.service.holder(&lock),
            self.service.get(&record),
            self.service.get(&commands),
        )?;
        let text = |stored: Option<(Vec<u8>, u64)>| stored.map(|(text, _)| text);
        Ok(JobStatus::parse(name, text(record), text(commands), holder))
    }
}

/// A program's command reaches no HTTP API, so only its own log can tell who has sent it.
fn log_command(job: &str, command: &'static str) {
    tracing::info!(job, command, "sending a command to a job");
}

/// The same jobs, without the type of their service.
pub fn erased_jobs(jobs: Jobs<impl LockService + 'static>) -> Jobs<Arc<dyn LockService>> {
    Jobs { service: Arc::new(jobs.service), index: jobs.index }
}

/// The due time of the run that waits for a retry or for the end of a pause. A run that is only changing hands, as in a
/// rollout, is still under way.
pub(super) fn waiting_run(job: &JobStatus) -> Option<u64> {
    let run = job.run.as_ref()?;
    let is_waiting = run.retry_ms.is_some() || job.state == JobState::Paused;
    is_waiting.then_some(run.due_ms)
}

const CONCURRENT_READS: usize = 32;
