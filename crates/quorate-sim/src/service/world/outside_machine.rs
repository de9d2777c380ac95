//! [`OutsideMachine`]: the clocks and the randomness of the outside world.

use std::time::Duration;

use quorate_core::{Rng, SimulatedMachine};
use quorate_sim_engine::internal::LocalClock;

use crate::service::panics;
use crate::service::paused_runtime::PausedRuntime;

/// Runs the outside world and the conditions of a test, so that they never read a real clock. Its clocks are always
/// correct. Times are in nanoseconds since the start of the run.
pub(super) struct OutsideMachine {
    runtime: PausedRuntime,
    /// The date at which the run starts.
    started: Duration,
    rng: Rng,
    /// The first panic in a task of the outside world.
    panic: Option<String>,
}

impl OutsideMachine {
    pub(super) fn new(started: Duration, seed: u64) -> Self {
        let runtime = PausedRuntime::new(LocalClock::new().show(0), || {})
            .expect("a runtime without I/O needs nothing");
        Self { runtime, started, rng: Rng::stream(seed, "outside world"), panic: None }
    }

    /// Calls `act` at `time`, and runs the tasks of the outside world until each of them waits.
    pub(super) fn run<T>(&mut self, time: u64, act: impl FnOnce() -> T) -> T {
        let mut machine = self.at(time);
        let now = machine.now;
        // Discard any earlier panic, which came from somewhere else.
        panics::take();
        let result = machine.run(|| self.runtime.run(now, act));
        self.rng = machine.rng;
        if self.panic.is_none() {
            self.panic = panics::take();
        }
        result
    }

    /// Evaluates `condition` at `time`, without any effect on the run.
    pub(super) fn evaluate<T>(&self, time: u64, condition: impl FnOnce() -> T) -> T {
        let mut machine = self.at(time);
        let now = machine.now;
        machine.run(|| self.runtime.peek(now, condition))
    }

    pub(super) fn panic(&self) -> Option<&str> {
        self.panic.as_deref()
    }

    fn at(&self, time: u64) -> SimulatedMachine {
        SimulatedMachine {
            now: LocalClock::new().show(time),
            since_1970: self.started + Duration::from_nanos(time),
            rng: self.rng.clone(),
        }
    }
}
