//! [`Watch`]: tracks which process is running, so that an endless loop can be reported.

use std::sync::{Mutex, MutexGuard, PoisonError};

use quorate_sim_engine::{Seat, Violation};

use super::subscriber::Log;

/// The progress of the runs, for the thread that waits for them.
#[derive(Debug, Default)]
pub(super) struct Watch {
    progress: Mutex<Progress>,
    pub(super) log: Log,
}

/// What runs now.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct Progress {
    pub(super) runs: u64,
    pub(super) seed: u64,
    pub(super) seat: Option<Seat>,
    /// The steps of all processes so far.
    steps: u64,
    /// Whether a service started a thread, which cannot be simulated.
    has_threads: bool,
    /// The runs that have been spent on minimising a failure.
    pub(super) reductions: u64,
}

impl Progress {
    /// The violation of a service that started a thread.
    pub(super) fn threads(&self) -> Option<Violation> {
        let text = "the service started a thread, with `spawn_blocking` or `tokio::fs`. Threads \
            cannot be simulated: call the function directly, and model files behind `Outside`.";
        self.has_threads.then(|| Violation::new("no threads", text))
    }
}

impl Watch {
    fn lock(&self) -> MutexGuard<'_, Progress> {
        self.progress.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// A run that minimises a failure begins.
    pub(super) fn reduce(&self) {
        self.lock().reductions += 1;
    }

    /// The run of `seed` begins.
    pub(super) fn run(&self, seed: u64) {
        let mut progress = self.lock();
        progress.runs += 1;
        progress.seed = seed;
    }

    /// The process on `seat` begins a step.
    pub(super) fn step(&self, seat: Seat) {
        self.log.step(seat);
        let mut progress = self.lock();
        progress.steps += 1;
        progress.seat = Some(seat);
    }

    /// The checks at the end of a run begin. They may take long.
    pub(super) fn check(&self) {
        self.lock().seat = None;
    }

    /// The service started a thread.
    pub(super) fn thread_started(&self) {
        self.lock().has_threads = true;
    }

    pub(super) fn progress(&self) -> Progress {
        *self.lock()
    }
}
