//! [`Runner`]: runs the servers and tasks of a service, and shuts them down gracefully, in a fixed order.

pub(crate) mod jobs;
pub(crate) mod jobs_for;

use std::collections::BTreeMap;
use std::future::pending;
use std::pin::{Pin, pin};
use std::task::{Context, Poll};
use std::time::Duration;
use std::{fmt, io};

use futures_util::FutureExt as _;
use quorate_core::{BoxFuture, Unanswered};
use quorate_lock::internal::Stoppable as _;
use quorate_lock::{BoxedWork, JobSource, Runnable};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::oneshot;
use tokio::task::{Id, JoinSet};
use tokio::time::{sleep, timeout};
use tracing::Instrument as _;

use self::jobs_for::{NewOffer, jobs_for};
use crate::collections::Collection;
use crate::error::BoxError;
use crate::state::State;

/// Runs the servers, jobs and other tasks of a service, together with its node: see [`State::runner`].
///
/// A shutdown begins on request, when a task fails or panics, when a server returns, or when the node stops. It has
/// four steps:
///
/// 1. Readiness fails, registrations are withdrawn, and `ends()` of all locks and of the primary returns. From now on, a
///    wait for a lock ends once it has lasted 10 s.
/// 2. After the [grace period](Self::drain_grace), in which load balancers notice that, each [`Shutdown`] resolves.
/// 3. Tasks and servers get the [drain timeout](Self::drain_timeout) to finish, and are then aborted. They can still
///    read, write and take locks. Watches end as soon as all jobs and the primary have finished.
/// 4. The runner waits up to 1 s for the release of locks and registrations. The node in this process, if any, stops.
///
/// Use one runner for a node or connection. A shutdown is permanent, and applies to all its handles.
///
/// If the backend is down, jobs and the primary spend about 10 s more trying to record their state and release their
/// locks.
#[must_use = "a runner starts nothing until it is run"]
pub struct Runner {
    state: State,
    tasks: Vec<(Task, BoxFuture<'static, Result<(), BoxError>>)>,
    /// Dropping them resolves the `Shutdown` of each server.
    servers: Vec<oneshot::Sender<()>>,
    grace: Option<Duration>,
    timeout: Duration,
}

#[derive(Debug)]
struct Task {
    name: String,
    is_server: bool,
}

/// Resolves when a server should stop accepting connections and finish its open requests.
#[derive(Debug)]
pub struct Shutdown(oneshot::Receiver<()>);

/// Why a service did not end with a requested, complete shutdown.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum RunnerError {
    /// A task or server returned an error.
    #[error("`{name}` failed: {source}")]
    Failed {
        /// Its name.
        name: String,
        /// Its error.
        source: BoxError,
    },
    /// A task or server panicked.
    #[error("`{name}` panicked")]
    Panicked {
        /// Its name.
        name: String,
    },
    /// A server returned before it was asked to.
    #[error("the server `{name}` returned before the shutdown")]
    ServerReturned {
        /// Its name.
        name: String,
    },
    /// The node in this process failed, or did not stop in time.
    #[error(transparent)]
    Node(Unanswered),
    /// Tasks did not finish within the drain timeout, and were aborted.
    #[error("aborted `{}` at the drain timeout: let each task end with the shutdown, or raise `drain_timeout`", names.join("`, `"))]
    TimedOut {
        /// Their names.
        names: Vec<String>,
    },
    /// A second signal cut the shutdown short.
    #[error("a second signal interrupted the shutdown")]
    Interrupted,
    /// The signal handlers could not be installed.
    #[error("cannot listen for signals: {0}")]
    Signals(#[from] io::Error),
}

impl Runner {
    pub(crate) fn new(state: State) -> Self {
        Self { state, tasks: Vec::new(), servers: Vec::new(), grace: None, timeout: DRAIN_TIMEOUT }
    }

    /// Adds a [job](State::job), with or without a schedule, or the primary's work for a `Failover`. `work` is called with
    /// the lock whenever it is this instance's turn, under the contract of [`Job::try_run`](quorate_lock::Job::try_run).
    ///
    /// ```
    /// # use quorate_dist_state::{Error, Runner, State};
    /// # fn add(state: State) -> Runner {
    /// let carts = state.collection::<u32>("cart/");
    /// state.runner().job(state.job("sweeper"), async move |_| {
    ///     carts.delete("abandoned").await?;
    ///     Ok::<_, Error>(())
    /// })
    /// # }
    /// ```
    ///
    /// `work` owns what it captures, and is cloned for each attempt, like a handler of axum. Put whatever must last from one
    /// attempt to the next, or can't be cloned, into an `Arc`.
    ///
    /// It may return any error. If the compiler can't infer which, end it with `anyhow::Ok(())` or `Ok::<_, Error>(())`.
    #[doc(alias = "primary")]
    pub fn job<J, F, W, E>(self, job: J, work: F) -> Self
    where
        J: Runnable,
        F: FnOnce(J::Argument) -> W + Clone + Send + 'static,
        W: Future<Output = Result<(), E>> + Send + 'static,
        E: Into<BoxError>,
    {
        let name = job.task_name().to_owned();
        self.task(name, job.into_task(boxed(work)))
    }

    /// Runs a job for each key of `collection`, such as one for each tenant. `work` gets the key and the lock, and is otherwise
    /// like that of [`job`](Self::job).
    ///
    /// ```
    /// # use quorate_dist_state::{Error, Runner, State};
    /// # fn add(state: State) -> Runner {
    /// let tenants = state.collection::<bool>("tenant/");
    /// state.runner().jobs_for(state.spread("tenants"), &tenants, async |tenant, lock| {
    ///     println!("serving {tenant}");
    ///     lock.ends().await;
    ///     Ok::<_, Error>(())
    /// })
    /// # }
    /// ```
    ///
    /// `jobs` is a spread, or a closure that also gives each job a schedule or other settings: see [`JobSource`].
    ///
    /// A job is named by its full key, such as `tenant/ada`, and starts when that appears. A change of the value doesn't
    /// affect it. When the key is deleted, the job ends as in a shutdown, and is then [forgotten](quorate_lock::Jobs::forget).
    /// So is any other job below the prefix that has no key and that this process doesn't offer.
    ///
    /// If a job is refused, for example because its name is too long, that is logged and tried again every minute. The runner
    /// fails if no key has got valid settings from `jobs`, if the prefix doesn't end with a separator such as `/`, or if it
    /// overlaps that of another call.
    #[doc(alias = "tenant")]
    pub fn jobs_for<J, T, F, W, E>(self, jobs: J, collection: &Collection<T>, work: F) -> Self
    where
        J: JobSource<State>,
        T: Serialize + DeserializeOwned + Send + Sync + 'static,
        F: FnOnce(String, <J::Job as Runnable>::Argument) -> W + Clone + Send + 'static,
        W: Future<Output = Result<(), E>> + Send + 'static,
        E: Into<BoxError>,
    {
        let prefix = collection.prefix().to_owned();
        let name = format!("jobs for {prefix}");
        let new_offer: NewOffer = Box::new(move |name, stop| {
            let job = jobs.job(name.to_owned());
            if job.task_name() != name {
                let why = format!(
                    "the closure of `jobs_for` must name the job {name:?}, and not {:?}",
                    job.task_name()
                );
                return Err(Unanswered::Refused(why));
            }
            job.check()?;
            let key = name[prefix.len()..].to_owned();
            let work = work.clone();
            Ok(job.or_until(stop).into_task(boxed(move |lock| work(key, lock))))
        });
        let task = jobs_for(self.state.clone(), collection.clone(), new_offer, pending());
        self.task(name, task)
    }

    /// Adds a task, such as a registration, which ends by itself at a shutdown. A loop of your own should end with
    /// [`State::stopping`]. A task may return `Ok` at any time.
    pub fn task<E: Into<BoxError>>(
        self,
        name: impl Into<String>,
        task: impl Future<Output = Result<(), E>> + Send + 'static,
    ) -> Self {
        self.add(Task { name: name.into(), is_server: false }, task)
    }

    /// Adds a server. It must run until its [`Shutdown`] resolves; in axum, pass that to `with_graceful_shutdown`.
    pub fn server<S, E>(
        mut self,
        name: impl Into<String>,
        serve: impl FnOnce(Shutdown) -> S + Send + 'static,
    ) -> Self
    where
        S: IntoFuture<Output = Result<(), E>, IntoFuture: Send>,
        E: Into<BoxError>,
    {
        let (sender, shutdown) = oneshot::channel();
        self.servers.push(sender);
        self.add(Task { name: name.into(), is_server: true }, async move {
            let serving = serve(Shutdown(shutdown)).into_future();
            serving.await
        })
    }

    fn add<E: Into<BoxError>>(
        mut self,
        task: Task,
        future: impl Future<Output = Result<(), E>> + Send + 'static,
    ) -> Self {
        self.tasks.push((task, Box::pin(async { future.await.map_err(Into::into) })));
        self
    }

    /// How long servers still accept connections after readiness has failed. The default is the option
    /// `api.drain_grace` on a node, and zero without one.
    pub const fn drain_grace(mut self, grace: Duration) -> Self {
        self.grace = Some(grace);
        self
    }

    /// How long tasks and servers may take to finish after the grace period. Default 25 s, which is enough for a job to use
    /// its default time to finish.
    pub const fn drain_timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }

    /// Runs everything until SIGTERM or Ctrl-C, and then shuts down. SIGHUP is left to the service.
    ///
    /// # Errors
    ///
    /// Any end other than a requested, complete shutdown. A second signal aborts all tasks at once.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future aborts the tasks, and leaves the node running. A shutdown that has begun is not undone.
    pub async fn run_until_signal(self) -> Result<(), RunnerError> {
        let lifecycle = self.state.lifecycle();
        let first = lifecycle.hooks().stop_signal()?;
        let (sender, requested) = oneshot::channel::<()>();
        let signals = async {
            first.await;
            let second = lifecycle.hooks().stop_signal();
            drop(sender);
            second?.await;
            Err(RunnerError::Interrupted)
        };
        let mut running = Running::default();
        tokio::select! {
            biased;
            result = self.run(requested, &mut running) => result,
            interrupted = signals => running.error.map_or(interrupted, Err),
        }
    }

    /// Runs everything until `stop` resolves, and then shuts down.
    ///
    /// # Errors
    ///
    /// Any end other than a requested, complete shutdown.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future aborts the tasks, and leaves the node running. A shutdown that has begun is not undone.
    pub async fn run_until(self, stop: impl Future + Send) -> Result<(), RunnerError> {
        self.run(stop, &mut Running::default()).await
    }

    async fn run(self, stop: impl Future + Send, running: &mut Running) -> Result<(), RunnerError> {
        let Self { state, tasks, servers, grace, timeout: drain_timeout } = self;
        let lifecycle = state.lifecycle();
        let steps = lifecycle.steps();
        let _runner = steps.add_runner();
        let grace = if servers.is_empty() {
            Duration::ZERO
        } else {
            grace.unwrap_or_else(|| lifecycle.hooks().claim_drain_grace())
        };
        // The node waits for the tasks even if it is stopped from elsewhere.
        let delay = lifecycle.delay_stop(grace.saturating_add(drain_timeout));
        running.start(tasks);
        tokio::select! {
            biased;
            () = running.until_failure() => {}
            _ = stop => {}
            () = lifecycle.stopping() => {}
        }
        tracing::info!(?grace, "shutting down");
        if steps.has_several_runners() && !lifecycle.is_stopping() {
            tracing::warn!(
                "this shutdown also stops the other runners of this node or connection. To stop one instance of a \
                 test, give each its own `MemoryStore::connect`"
            );
        }
        lifecycle.begin_stop();
        running.serve_for(grace).await;
        drop(servers);
        tokio::join!(biased; running.drain(drain_timeout), steps.drain_after_work(drain_timeout));
        steps.close().await;
        drop(delay);
        let late = |_| {
            Err(Unanswered::Unknown("the node did not stop in time: check its disk".to_owned()))
        };
        // If the node has failed, that is also why the tasks have.
        timeout(STOP_TIMEOUT.saturating_add(lifecycle.hooks().leave_timeout()), lifecycle.stop())
            .await
            .unwrap_or_else(late)
            .map_err(RunnerError::Node)?;

        running.error.take().map_or(Ok(()), Err)
    }
}

fn boxed<A, F, W, E>(work: F) -> BoxedWork<A>
where
    F: FnOnce(A) -> W + Clone + Send + 'static,
    W: Future<Output = Result<(), E>> + Send + 'static,
    E: Into<BoxError>,
{
    Box::new(move |argument| {
        let attempt = work.clone()(argument);
        Box::pin(attempt.map(|result| result.map_err(Into::into)))
    })
}

#[derive(Default)]
struct Running {
    set: JoinSet<Result<(), BoxError>>,
    names: BTreeMap<Id, Task>,
    /// The first error.
    error: Option<RunnerError>,
}

impl Running {
    fn start(&mut self, tasks: Vec<(Task, BoxFuture<'static, Result<(), BoxError>>)>) {
        for (task, future) in tasks {
            let span = tracing::info_span!("quorate.task", name = task.name);
            let id = self.set.spawn(future.instrument(span)).id();
            self.names.insert(id, task);
        }
    }

    async fn until_failure(&mut self) {
        while self.error.is_none() {
            if !self.join_next(false).await {
                return pending().await;
            }
        }
    }

    /// Waits for the grace period, or until no server is left.
    async fn serve_for(&mut self, grace: Duration) {
        let mut grace = pin!(sleep(grace));
        while self.names.values().any(|task| task.is_server) {
            tokio::select! {
                biased;
                () = &mut grace => break,
                _ = self.join_next(false) => {}
            }
        }
    }

    /// Waits for all tasks to finish, and aborts those that take longer than `drain_timeout`.
    async fn drain(&mut self, drain_timeout: Duration) {
        let all_finished = async { while self.join_next(true).await {} };
        if timeout(drain_timeout, all_finished).await.is_err() {
            let names = self.names.values().map(|task| task.name.clone()).collect();
            self.fail(RunnerError::TimedOut { names });
            // A task that blocks its thread cannot be aborted.
            let _ = timeout(ABORT_TIMEOUT, self.set.shutdown()).await;
        }
    }

    /// Waits for the end of one task; `false` if there is none.
    async fn join_next(&mut self, may_servers_return: bool) -> bool {
        let Some(joined) = self.set.join_next_with_id().await else { return false };
        let id = joined.as_ref().map_or_else(tokio::task::JoinError::id, |(id, _)| *id);
        let Some(Task { name, is_server }) = self.names.remove(&id) else { return true };
        match joined {
            Ok((_, Ok(()))) if is_server && !may_servers_return => {
                self.fail(RunnerError::ServerReturned { name });
            }
            Ok((_, Ok(()))) => tracing::debug!(name, "a task has ended"),
            Ok((_, Err(source))) => self.fail(RunnerError::Failed { name, source }),
            Err(_) => self.fail(RunnerError::Panicked { name }),
        }
        true
    }

    fn fail(&mut self, error: RunnerError) {
        tracing::error!("{error}");
        self.error.get_or_insert(error);
    }
}

impl Future for Shutdown {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        if self.0.is_terminated() {
            Poll::Ready(())
        } else {
            Pin::new(&mut self.0).poll(cx).map(drop)
        }
    }
}

impl fmt::Debug for Runner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.tasks.iter().map(|(task, _)| task)).finish()
    }
}

const ABORT_TIMEOUT: Duration = Duration::from_secs(1);
const DRAIN_TIMEOUT: Duration = Duration::from_secs(25);

/// A node needs at most 10 s for its primary, and a moment for its disk.
const STOP_TIMEOUT: Duration = Duration::from_secs(30);
