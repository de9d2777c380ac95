//! Jobs that run on one node only.

use std::sync::Arc;
use std::time::Duration;

use quorate_core::{
    BootClock, Clock as _, Instant, Lease, LockService, Unanswered, entropy, millis, mutant,
    since_1970,
};
use tracing::Instrument as _;

use crate::Lock;
use crate::lock::hold;
use crate::panics::{backoff, catch};
use crate::renewal::{refresh, repeat};

/// A job that several nodes offer to run, and one of them runs. If that node dies, another one takes
/// over within the TTL of the job's lock.
#[derive(Debug)]
#[must_use = "a job runs only after `run` was called"]
pub struct Job<S> {
    service: S,
    lock: String,
    record: String,
    owner: String,
    ttl: Duration,
    every: Option<Duration>,
}

impl<S: LockService + Clone + 'static> Job<S> {
    /// The job `name` over `service`. All nodes must give it the same name.
    pub fn new(service: S, name: impl AsRef<str>) -> Self {
        let name = name.as_ref();
        Self {
            service,
            lock: format!("{PREFIX}{name}"),
            record: format!("{PREFIX}{name}/last"),
            owner: format!("{:x}", entropy()),
            ttl: TTL,
            every: None,
        }
    }

    /// The same job, with the name of this node in the lock, so that `GET /v1/locks` shows which node runs it.
    pub fn on(mut self, node: &str) -> Self {
        self.owner = format!("{node}/{}", self.owner);
        self
    }

    /// Runs the job once in each `period`, counted from the start of its last run. The first run begins at
    /// once.
    pub const fn every(mut self, period: Duration) -> Self {
        self.every = Some(period);
        self
    }

    /// The time after which another node takes over from a node that died. Default 10 s.
    pub const fn takeover(mut self, ttl: Duration) -> Self {
        self.ttl = ttl;
        self
    }

    /// Waits until this node is the one that runs the job, and calls `work`. When `work` returns, it is
    /// called again: after one second, or when the next [`period`](Self::every) begins.
    ///
    /// If the job's lock is lost, the future of `work` is dropped, and this node waits again. Tasks and
    /// threads that `work` started go on; only their writes through [`Lock::state`] fail. A run that did
    /// not end is repeated, perhaps on another node. After a panic that happens after growing pauses.
    ///
    /// Returns `Ok` when the service was asked to stop.
    ///
    /// # Errors
    ///
    /// [`Unanswered::Refused`], also with the cause if the node of this process has failed.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future drops the run and lets another node take over.
    pub async fn run<F, W>(self, work: F) -> Result<(), Unanswered>
    where
        F: FnMut(Arc<Lock<S>>) -> W + Send,
        W: Future<Output = ()> + Send,
    {
        self.alone(ByPeriod(work)).await
    }

    /// Waits for the lock of the job, and repeats the work under it, again and again.
    pub(crate) async fn alone(mut self, mut work: impl Repeat<S> + Send) -> Result<(), Unanswered> {
        let owner = std::mem::take(&mut self.owner);
        for number in 0_u64.. {
            self.owner = format!("{owner}/{number}");
            let lock = match self.acquire().await {
                Ok(lock) => Arc::new(lock),
                Err(Unanswered::Stopped) => break,
                Err(error) => return Err(error),
            };
            tracing::info!(lock = self.lock, token = %lock.token(), "this node runs the job");
            tokio::select! {
                biased;
                () = lock.lost(), if !mutant!("job-outlives-lock") => tracing::warn!(lock = self.lock, "lost \
                                                                                                        the \
                                                                                                        job's \
                                                                                                        lock"),
                () = work.repeat(&self, &lock) => {}
            }
        }
        self.service.stopped().await
    }

    #[cfg(feature = "cron")]
    pub(crate) const fn service(&self) -> &S {
        &self.service
    }

    #[cfg(feature = "cron")]
    pub(crate) fn lock_name(&self) -> &str {
        &self.lock
    }

    pub(crate) fn name(&self) -> &str {
        self.lock.strip_prefix(PREFIX).unwrap_or_default()
    }

    /// The node that [`on`](Self::on) has named.
    #[cfg(feature = "cron")]
    pub(crate) fn node(&self) -> &str {
        self.owner.rsplitn(3, '/').nth(2).unwrap_or_default()
    }

    /// Runs `work` again and again, until the lock should end.
    async fn repeat<F, W>(&self, lock: &Arc<Lock<S>>, work: &mut F)
    where
        F: FnMut(Arc<Lock<S>>) -> W + Send,
        W: Future<Output = ()> + Send,
    {
        let mut failures = 0;
        let Some(period) = self.every else {
            loop {
                let wait = self.attempt(lock, work, &mut failures).await;
                if !pause(lock, wait.unwrap_or(RESTART)).await {
                    return;
                }
            }
        };
        // The last run began before this node got the lock. So a wall clock that was ahead then, or is behind
        // now, delays the next run by one period at most.
        let mut began = BootClock.now();
        let mut wait = Duration::ZERO;
        while pause(lock, wait).await {
            wait = match self.service.get(&self.record).await {
                Err(_) => RETRY,
                Ok(last) => {
                    let (text, version) = last.unwrap_or_default();
                    let (now, left) = left_of(period, &text);
                    let left = left.min((began + period).since(BootClock.now()));
                    if left.is_zero() {
                        let begins = BootClock.now();
                        if let Some(wait) = self.attempt(lock, work, &mut failures).await {
                            wait
                        } else {
                            began = begins;
                            if !mutant!("job-not-recorded") {
                                self.record(lock, version, now).await;
                            }
                            Duration::ZERO
                        }
                    } else {
                        // Wall clocks may be set meanwhile, so look again soon.
                        left.min(LOOK_AGAIN)
                    }
                }
            }
        }
    }

    /// Calls `work` once. After a panic, returns the pause before the next attempt.
    async fn attempt<F, W>(
        &self,
        lock: &Arc<Lock<S>>,
        work: &mut F,
        failures: &mut u32,
    ) -> Option<Duration>
    where
        F: FnMut(Arc<Lock<S>>) -> W + Send,
        W: Future<Output = ()> + Send,
    {
        let span = tracing::info_span!("quorate.job", name = self.name(), attempt = *failures + 1);
        let Err(panic) = catch(async { work(Arc::clone(lock)).await }.instrument(span)).await
        else {
            *failures = 0;
            return None;
        };
        *failures += 1;
        let wait = backoff(*failures);
        tracing::error!(
            lock = self.lock,
            panic,
            ?wait,
            "a run of the job failed and will be retried"
        );
        Some(wait)
    }

    /// Records that the run which began at `began` has ended.
    async fn record(&self, lock: &Lock<S>, version: u64, began: u64) {
        loop {
            let value = began.to_string().into();
            match self.service.compare_and_swap(&self.record, version, value).await {
                Ok(_) => return,
                Err(error) => {
                    tracing::debug!(%error, lock = self.lock, "a run is not recorded yet");
                }
            }
            if !pause(lock, RETRY).await {
                tracing::warn!(
                    lock = self.lock,
                    "a finished run was not recorded: it will be repeated"
                );
                return;
            }
        }
    }

    /// Waits for the lock of the job.
    async fn acquire(&self) -> Result<Lock<S>, Unanswered> {
        let mut seen = 0;
        // An attempt without a response may have acquired the lock, and a later one does not extend it.
        let mut in_doubt_since = None;
        loop {
            let sent = in_doubt_since.unwrap_or_else(|| BootClock.now());
            match self.try_lock(sent).await {
                Ok(Some(lock)) => return Ok(lock),
                Ok(None) => {
                    let changed = tokio::select! {
                        biased;
                        changed = self.service.changed(&self.lock, seen, self.ttl) => changed,
                        () = self.service.stopping() => return Err(Unanswered::Stopped),
                    };
                    if let Ok(now) = changed {
                        seen = now;
                        continue;
                    }
                }
                Err(error @ (Unanswered::Stopped | Unanswered::Refused(_))) => return Err(error),
                Err(error) => {
                    tracing::debug!(%error, lock = self.lock, "could not request the job's lock");
                    in_doubt_since = Some(sent);
                }
            }
            tokio::time::sleep(RETRY).await;
        }
    }

    /// Asks for the lock until the service responds. This runs in a task, so that the lock is released if this future is dropped meanwhile.
    async fn try_lock(&self, sent: Instant) -> Result<Option<Lock<S>>, Unanswered> {
        let (service, ttl) = (self.service.clone(), self.ttl);
        let (name, owner) = (self.lock.clone(), self.owner.clone());
        let attempt = tokio::spawn(async move {
            let acquire = || service.try_lock(&name, &owner, ttl);
            let Some(ticket) = repeat(ttl, acquire).await? else { return Ok(None) };
            let extend = || service.extend(&name, ticket);
            let since = refresh(Lease::new(ttl, sent), BootClock.now() + ttl, extend).await?;
            Ok(since.map(|since| {
                let (lock, keeping) = hold(service, (name, ticket), since, ttl);
                tokio::spawn(keeping);
                lock
            }))
        });
        attempt.await.unwrap_or_else(|error| match error.try_into_panic() {
            Ok(panic) => std::panic::resume_unwind(panic),
            Err(_) => Err(Unanswered::Stopped),
        })
    }
}

/// The work of a job, on the node that has its lock.
pub(crate) trait Repeat<S> {
    /// Works until the lock should end.
    fn repeat(&mut self, job: &Job<S>, lock: &Arc<Lock<S>>) -> impl Future<Output = ()> + Send;
}

/// The work of a job without a calendar.
struct ByPeriod<F>(F);

impl<S, F, W> Repeat<S> for ByPeriod<F>
where
    S: LockService + Clone + 'static,
    F: FnMut(Arc<Lock<S>>) -> W + Send,
    W: Future<Output = ()> + Send,
{
    async fn repeat(&mut self, job: &Job<S>, lock: &Arc<Lock<S>>) {
        job.repeat(lock, &mut self.0).await;
    }
}

/// Sleeps for `wait`. Returns `false` as soon as the holder of the lock should finish.
pub(crate) async fn pause<S>(lock: &Lock<S>, wait: Duration) -> bool {
    tokio::select! {
        biased;
        () = lock.ends() => false,
        () = tokio::time::sleep(wait) => true,
    }
}

/// The time now, and the time until the next run, if the last one began at `last`.
fn left_of(period: Duration, last: &[u8]) -> (u64, Duration) {
    let (now, period) = (wall_clock_ms(), millis(period));
    let last = std::str::from_utf8(last).ok().and_then(|text| text.parse::<u64>().ok());
    let left = last.map_or(0, |last| last.saturating_add(period).saturating_sub(now));
    (now, Duration::from_millis(left))
}

/// The milliseconds since 1970, which nodes and later lives of a node share.
pub(crate) fn wall_clock_ms() -> u64 {
    millis(since_1970())
}

/// The locks and the records of jobs have names that users cannot take.
const PREFIX: &str = "\0quorate/job/";

/// The default TTL of a job's lock.
const TTL: Duration = Duration::from_secs(10);

/// The pause before a job without a period runs again.
const RESTART: Duration = Duration::from_secs(1);

/// The pause before a call is tried again.
pub(crate) const RETRY: Duration = Duration::from_millis(100);

/// How long a job sleeps without reading the wall clock.
pub(crate) const LOOK_AGAIN: Duration = Duration::from_secs(10);
