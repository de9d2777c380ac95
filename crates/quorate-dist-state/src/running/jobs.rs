//! The entry points for jobs, which `quorate-lock` runs over the locks and keys of a [`State`].

use quorate_lock::{Job, Jobs};

use super::State;
use super::link::Link;

impl<L: Link> State<L> {
    /// A job that runs in one process only. Call it in each process that may run the job. `docs/guides/jobs.md` has
    /// examples.
    pub fn job(&self, name: impl AsRef<str>) -> Job<Self> {
        let job = Job::new(self.for_lock(), name);
        match self.link.node_here() {
            Some(node) => job.on(node.as_str()),
            None => job,
        }
    }

    /// Lists and controls the jobs of the cluster.
    pub fn jobs(&self) -> Jobs<Self> {
        Jobs::new(Self { under: None, ..self.clone() })
    }
}

/// As [`jobs`](State::jobs), but it reads the local replica, so that metrics work without a leader.
pub fn jobs_as_known_here<L: Link>(state: &State<L>) -> Jobs<State<L>> {
    State { finds_locally: true, ..state.clone() }.jobs()
}
