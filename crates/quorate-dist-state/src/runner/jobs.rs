//! The entry points for jobs, which `quorate-lock` runs over the locks and keys of a [`State`], and for their shutdown.

use std::sync::Arc;

use quorate_core::BoxFuture;
use quorate_lock::{Job, Jobs, Spread};

use super::Runner;
use crate::lifecycle::Lifecycle;
use crate::state::State;

/// # Jobs and shutdown
impl State {
    /// A job that runs in one process only. Call it in each process that may run the job.
    /// [`jobs.md`](REPOSITORY/blob/HEAD/docs/guides/jobs.md) has
    /// examples.
    pub fn job(&self, name: impl AsRef<str>) -> Job<Self> {
        let job = self.process().jobs().include(Job::new(self.for_lock(), name));
        match self.process().node() {
            Some(node) => job.on(node.as_str()),
            None => job,
        }
    }

    /// A set of jobs that spread evenly over the processes that offer them. A process whose critical check fails hands them
    /// over after 10 s, unless all others fail too.
    pub fn spread(&self, name: impl AsRef<str>) -> Spread<Self> {
        let lifecycle = self.lifecycle();
        let is_healthy = Arc::new(move || lifecycle.is_healthy());
        let state = self.delaying_stop(false);
        self.process().jobs().spread(name.as_ref(), is_healthy, move |job| state.job(job))
    }

    /// Lists and controls the jobs of the cluster.
    pub fn jobs(&self) -> Jobs<Self> {
        self.process().jobs().operator(Jobs::new(self.unfenced()))
    }

    /// Creates a runner, to which you add the servers, jobs and tasks of this service.
    pub fn runner(&self) -> Runner {
        Runner::new(self.delaying_stop(false))
    }

    /// Returns when the shutdown begins, or the node or connection has failed. This is cancel safe.
    pub fn stopping(&self) -> BoxFuture<'_, ()> {
        Box::pin(async { self.lifecycle().stopping().await })
    }

    /// The health and the shutdown of this process, and of its node or connection.
    #[must_use]
    pub fn lifecycle(&self) -> Lifecycle {
        self.process().lifecycle().clone()
    }
}
