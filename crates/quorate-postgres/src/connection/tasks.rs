//! [`Tasks`]: spawns the background tasks of one database, and ends its handles if one of them panics.

use quorate_core::internal::Supervisor;
use quorate_core::{StoreFuture, Unanswered};
use quorate_dist_state::internal::{LifecycleHooks, ShutdownSteps};
use tokio::runtime::Handle;

/// A database has no health summary that could report a dead task. A panic therefore begins the shutdown, and the jobs
/// and the runner of this process end with its cause.
#[derive(Debug, Clone)]
pub(crate) struct Tasks {
    runtime: Handle,
    supervisor: Supervisor,
    shutdown: ShutdownSteps,
}

impl Tasks {
    pub(crate) fn on_current_runtime() -> Self {
        let tasks = Self {
            runtime: Handle::current(),
            supervisor: Supervisor::default(),
            shutdown: ShutdownSteps::default(),
        };
        let shutdown = tasks.shutdown.clone();
        tasks.supervisor.on_panic(move |panic| {
            tracing::error!("{panic}. Restart this process");
            shutdown.begin_stop();
        });
        tasks
    }

    pub(crate) fn spawn(
        &self,
        activity: &'static str,
        task: impl Future<Output = ()> + Send + 'static,
    ) {
        self.runtime.spawn(self.supervisor.supervise(activity, task));
    }

    /// For a task whose caller waits for its result.
    pub(crate) const fn runtime(&self) -> &Handle {
        &self.runtime
    }

    pub(crate) const fn shutdown(&self) -> &ShutdownSteps {
        &self.shutdown
    }
}

impl LifecycleHooks for Tasks {
    fn has_stopped(&self) -> bool {
        self.supervisor.first_panic().is_some()
    }

    fn stopped(&self) -> StoreFuture<'_, ()> {
        let result = match self.supervisor.first_panic() {
            Some(panic) => Err(Unanswered::Refused(panic.to_string())),
            None => Ok(()),
        };
        Box::pin(std::future::ready(result))
    }
}
