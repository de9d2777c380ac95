//! Runs checks in parallel, and reports the result and time of each.

mod deadline;
mod programs;
mod run;
mod skips;

use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::{Mutex, PoisonError};
use std::time::Instant;
use std::{panic, thread, vec};

use crate::cargo::{say, target};

pub(crate) use programs::build_tests;
pub(crate) use run::{Finished, Run};
pub(crate) use skips::skip;

/// The checks of one task, from its start to its summary.
#[derive(Debug)]
pub(crate) struct Suite {
    begun: Instant,
    finished: Vec<Finished>,
}

impl Suite {
    pub(crate) fn begin() -> Self {
        skips::forget();
        Self { begun: now(), finished: Vec::new() }
    }

    /// Runs one check, and returns whether it passes.
    pub(crate) fn run(&mut self, check: Run) -> bool {
        let finished = check.run();
        let good = finished.good;
        self.add(finished);
        good
    }

    pub(crate) fn add(&mut self, finished: Finished) {
        self.finished.push(finished);
    }

    /// Runs the checks that mostly wait beside those that keep a core busy, each kind in its order.
    pub(crate) fn run_all(&mut self, waiting: Vec<Run>, busy: Vec<Run>) {
        let waiting = Mutex::new(waiting.into_iter());
        let busy = Mutex::new(busy.into_iter());
        let work = |queue: &Mutex<vec::IntoIter<Run>>| {
            let next = || queue.lock().unwrap_or_else(PoisonError::into_inner).next();
            std::iter::from_fn(next).map(Run::run).collect::<Vec<_>>()
        };
        thread::scope(|scope| {
            let workers = [&waiting, &waiting, &busy, &busy].map(|it| scope.spawn(|| work(it)));
            for worker in workers {
                let finished = worker.join().unwrap_or_else(|error| panic::resume_unwind(error));
                self.finished.extend(finished);
            }
        });
    }

    pub(crate) fn has_failed(&self) -> bool {
        self.finished.iter().any(|check| !check.good)
    }

    pub(crate) fn report_build(&self) {
        say(&format!("built in {} s; logs are in {}", self.seconds(), logs().display()));
    }

    /// Prints the summary, and returns the exit code.
    pub(crate) fn end(self) -> ExitCode {
        let skipped = skips::all();
        for line in skipped.iter() {
            say(line);
        }
        if self.finished.is_empty() && skipped.is_empty() {
            say("no check ran: no name contains the text of `--only`");
        }
        say(&format!("{} checks in {} s", self.finished.len(), self.seconds()));

        let failures = self.finished.iter().filter(|check| !check.good);
        let mut failed: Vec<&str> = failures.map(|check| check.name.as_str()).collect();
        failed.extend(skips::unexpected(&skipped));
        for name in &failed {
            say(&format!("failed: {name}"));
        }
        let passed: usize = self.finished.iter().map(|check| check.passed).sum();
        say(&format!("{passed} passed, {} failed, {} skipped", failed.len(), skipped.len()));
        let good = failed.is_empty() && !self.finished.is_empty();
        if good { ExitCode::SUCCESS } else { ExitCode::FAILURE }
    }

    fn seconds(&self) -> u64 {
        (now() - self.begun).as_secs()
    }
}

/// The directory with the output of each check.
fn logs() -> PathBuf {
    target().join("test-logs")
}

#[expect(clippy::disallowed_methods, reason = "it times programs")]
pub(crate) fn now() -> Instant {
    Instant::now()
}
