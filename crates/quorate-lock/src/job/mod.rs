//! Jobs that run on one node only.
//!
//! All kinds of job share one `record` and one `main_loop`. The process that has the `job_lock` is the job's *holder*.
//! Its decisions are the pure functions in `rules`, and it stores them through the `record_writer`. Operators read the
//! record and write commands through `operator`.

mod admission;
mod clocks;
#[cfg(test)]
#[cfg(feature = "cron")]
mod command_model;
mod commands;
pub(crate) mod copied_store;
#[cfg(feature = "cron")]
mod cron;
pub(crate) mod forgetting;
pub(crate) mod index;
mod job_lock;
mod main_loop;
mod offered_names;
pub(crate) mod operator;
mod owner_name;
pub(crate) mod problems;
mod record;
mod record_writer;
mod rules;
pub(crate) mod source;
pub(crate) mod spread;
mod status;
mod store_retries;
pub(crate) mod thread_work;
mod watches;

use std::fmt;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use futures_util::future::select;
use quorate_core::internal::process_name;
use quorate_core::{BoxFuture, LockService, StoreFuture, Unanswered};

#[cfg(feature = "cron")]
pub use self::cron::scheduled::{Scheduled, check_schedule};
#[cfg(feature = "cron")]
pub use self::cron::steps::Run;
use self::index::JobIndex;
use self::main_loop::Attempt;
use self::offered_names::OfferedName;
pub use self::operator::{JobError, Jobs};
pub use self::record::{Outcome, PastRun};
#[cfg(feature = "cron")]
pub use self::rules::missed_runs::Missed;
use self::rules::{Rules, Schedule};
pub use self::source::JobSource;
use self::source::Stoppable;
pub use self::spread::Spread;
use self::spread::SpreadShare;
pub use self::status::{CurrentRun, JobState, JobStatus, LastSuccess};
use self::thread_work::ThreadWork;
use self::watches::Watches;
use crate::guard::Lock;
use crate::paused_time::check_interval;
use crate::runnable::{BoxedWork, Runnable};
use crate::work::{RunError, described};

/// A job that several nodes offer to run, and that runs on one of them at a time. If that node dies, another one takes
/// over within the TTL of the job's lock.
#[must_use = "a job runs only in `Runner::job` or `try_run`"]
pub struct Job<S> {
    service: S,
    name: String,
    node: Option<String>,
    ttl: Duration,
    every: Option<Duration>,
    timeout: Option<Duration>,
    attempts: Option<u32>,
    finish_within: Option<Duration>,
    index: Arc<JobIndex>,
    watches: Arc<Watches>,
    spread: Option<Arc<SpreadShare>>,
    /// These two are in a mutex only so that a job stays `Sync` and unwind safe.
    until: Mutex<Option<BoxFuture<'static, ()>>>,
    thread: Mutex<Option<ThreadWork>>,
}

// No code of a caller runs while the index or a spread is locked, so a panic leaves them intact.
impl<S: UnwindSafe> UnwindSafe for Job<S> {}
impl<S: RefUnwindSafe> RefUnwindSafe for Job<S> {}

impl<S: fmt::Debug> fmt::Debug for Job<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { service, name, every, .. } = self;
        let mut job = f.debug_struct("Job");
        job.field("service", service)
            .field("name", name)
            .field("every", every)
            .finish_non_exhaustive()
    }
}

impl<S: LockService + Clone + 'static> Job<S> {
    /// The job `name` over `service`. All nodes must give it the same name.
    pub fn new(service: S, name: impl AsRef<str>) -> Self {
        Self {
            service,
            name: name.as_ref().to_owned(),
            node: process_name(),
            ttl: check_interval(TTL),
            every: None,
            timeout: None,
            attempts: None,
            finish_within: None,
            index: Arc::default(),
            watches: Arc::default(),
            spread: None,
            until: Mutex::new(None),
            thread: Mutex::new(None),
        }
    }

    /// Names this process in the job's status and history. The default is the ID of its node, or else `HOST:PID`.
    pub fn on(mut self, node: &str) -> Self {
        self.node = Some(node.to_owned());
        self
    }

    /// Runs the job once in each `period`, counted from the start of its last run. The first run begins at
    /// once. A retry doesn't wait for the period, and a clock that is ahead starts a run early.
    pub const fn every(mut self, period: Duration) -> Self {
        self.every = Some(period);
        self
    }

    /// The time after which another node takes over from a node that died. Default 10 s, and at least 10 ms. The shared
    /// state allows 100 ms to 24 h.
    ///
    /// In memory under tokio's paused clock, the default is an hour, which saves the test most renewals. A job that is
    /// dropped or aborted still releases its lock at once.
    pub const fn takeover(mut self, ttl: Duration) -> Self {
        self.ttl = ttl;
        self
    }

    /// Fails an attempt that takes longer than `timeout`, by dropping its future. By default there is no limit.
    pub const fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = Some(timeout);
        self
    }

    /// Gives up a run after this many failed attempts, and moves on to the next one. Until that begins, [`Jobs::retry`] can
    /// resume it. A job without a schedule waits for that command. By default a run is retried until it succeeds.
    pub const fn attempts(mut self, attempts: u32) -> Self {
        self.attempts = Some(attempts);
        self
    }

    /// How long a running attempt may continue after a shutdown has begun. Then it is dropped, and another node
    /// resumes the run. Default 20 s, or 1 s for a job without a schedule.
    pub const fn finish_within(mut self, time: Duration) -> Self {
        self.finish_within = Some(time);
        self
    }

    /// Shuts the job down when `signal` completes. The job of a node or a runner also shuts down together with it.
    pub fn until(mut self, signal: impl Future + Send + 'static) -> Self {
        self.until = Mutex::new(Some(Box::pin(async {
            signal.await;
        })));
        self
    }

    /// Offers to run the job until it is shut down. Whenever it is this node's turn, `work` is called with the job's
    /// lock: once per [period](Self::every), or else one second after it has returned.
    ///
    /// The lock is held until the future of `work` ends, whatever becomes of its argument.
    ///
    /// - `Ok` means that the run is finished.
    /// - An error, a panic or a [timeout](Self::timeout) is recorded as a failure, and releases the lock. The retry has a
    ///   new token, and the other nodes get a head start for it. The pauses double from 1 s to 5 minutes.
    /// - When [`Lock::ends`] returns, finish soon. An error then means that the run was interrupted: it is not counted,
    ///   and the next holder resumes it.
    /// - If the lock is lost, or the [time to finish](Self::finish_within) is over, the future is dropped.
    /// - The lock fences the writes of `work` to its shared state. Tasks and threads that the work starts keep running
    ///   and aren't fenced, so give them [`Lock::state`].
    ///
    /// # Errors
    ///
    /// [`Unanswered::Refused`] when the job is offered, if the service doesn't accept its [`takeover`](Self::takeover), its
    /// name, that of its spread or its first call for the lock, or if the names of all jobs would exceed 1 MiB. Also with the
    /// cause if the node of this process has failed. All other errors of the service are logged and retried.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future drops the run, which then counts as if its node had died.
    pub fn try_run<F, W>(self, mut work: F) -> impl Future<Output = Result<(), Unanswered>> + Send
    where
        F: FnMut(Arc<Lock<S>>) -> W + Send,
        W: Future<Output = Result<(), RunError>> + Send,
    {
        let schedule = self.every.map_or(Schedule::Continuous, Schedule::Every);
        self.offer(schedule, move |attempt: Attempt<S>| described(work(attempt.lock)))
    }

    fn sharing(self, index: &Arc<JobIndex>, watches: &Arc<Watches>) -> Self {
        Self { index: Arc::clone(index), watches: Arc::clone(watches), ..self }
    }

    fn in_spread(self, spread: Arc<SpreadShare>) -> Self {
        Self { spread: Some(spread), ..self }
    }

    async fn offer<F, W>(self, schedule: Schedule, work: F) -> Result<(), Unanswered>
    where
        F: FnMut(Attempt<S>) -> W + Send,
        W: Future<Output = Result<(), String>> + Send,
    {
        self.check()?;
        let _offered = OfferedName::new(&self.name, self.node.as_deref());
        let rules = Rules { schedule, attempts: self.attempts };
        main_loop::offer(self, rules, work).await
    }
}

impl<S: LockService + Clone + 'static> Runnable for Job<S> {
    type Argument = Arc<Lock<S>>;

    fn task_name(&self) -> &str {
        &self.name
    }

    fn into_task(self, work: BoxedWork<Self::Argument>) -> StoreFuture<'static, ()> {
        Box::pin(self.try_run(work))
    }
}

impl<S: LockService + Clone + 'static> Stoppable<S> for Job<S> {
    fn check(&self) -> Result<(), Unanswered> {
        admission::check_takeover(&self.service, &self.name, self.ttl)
    }

    fn or_until(mut self, signal: BoxFuture<'static, ()>) -> Self {
        match self.until.get_mut().unwrap_or_else(PoisonError::into_inner).take() {
            Some(earlier) => self.until(select(earlier, signal)),
            None => self.until(signal),
        }
    }
}

/// Declares that the work of `job` may outlast its dropped future. `thread` replaces [`Job::finish_within`].
pub fn in_thread<S: LockService + Clone + 'static>(job: Job<S>, thread: ThreadWork) -> Job<S> {
    Job { thread: Mutex::new(Some(thread)), ..job.finish_within(NEVER) }
}

const NEVER: Duration = Duration::from_secs(1 << 30);

/// The default TTL of a job's lock.
const TTL: Duration = Duration::from_secs(10);
