//! Clocks for tests that must not depend on the speed of the machine. The tests of several crates include this file.
//!
//! Both functions run a test and all its tasks on the calling thread, and control tokio's clock together with
//! `BootClock`. Other threads keep the real clocks, so neither suits a test of a complete node, which has a thread of
//! its own.

#![allow(dead_code, reason = "most crates need only one of the two clocks")]

use std::pin::{Pin, pin};
use std::sync::mpsc;
use std::time::Duration;

use quorate_core::{BootClock, Clock as _, Instant, Rng, SimulatedMachine, since_1970};
use tokio::runtime::{Builder, Runtime};

/// Runs `test` in simulated time, which passes as fast as the CPU allows. Use it for code without I/O.
///
/// # Panics
///
/// If the test is still running after ten simulated minutes.
pub(crate) fn in_simulated_time<T>(test: impl Future<Output = T>) -> T {
    const STEP: Duration = Duration::from_millis(1);
    const TEST_MAX: Duration = Duration::from_secs(600);
    const YEAR_2026: Duration = Duration::from_secs(1_767_225_600);

    let mut clocks = Clocks::new(Instant::from_millis(1_000), YEAR_2026);
    let mut test = pin!(test);
    for _ in 0..TEST_MAX.as_millis() {
        // A task that yields in a loop is never idle, so each step ends after a fixed number of turns.
        let turns = async {
            for _ in 0..8 {
                tokio::task::yield_now().await;
            }
        };
        if let Some(result) = clocks.step(STEP, test.as_mut(), turns) {
            return result;
        }
    }
    panic!("the test is still running after {TEST_MAX:?} of simulated time");
}

/// Runs `test` on clocks that follow the real time, but stand still while the process is stalled. Use it for code with
/// real sockets or child processes, whose timeouts would otherwise expire during a stall.
///
/// The clocks fall behind with each stall, so the test must not compare a duration with that of another process.
pub(crate) fn without_stalls<T>(test: impl Future<Output = T>) -> T {
    const TICK: Duration = Duration::from_millis(2);
    /// A longer gap between two ticks is a stall, of which only this much counts.
    const STEP_MAX: Duration = Duration::from_millis(20);

    let mut last = BootClock.now();
    let mut clocks = Clocks::new(last, since_1970());
    let (tick, mut ticks) = tokio::sync::mpsc::channel(1);
    let (_running, ended) = mpsc::channel::<()>();
    // While a blocking task runs, tokio waits for I/O instead of advancing its paused clock to the next timer.
    clocks.runtime.spawn_blocking(move || {
        while ended.recv_timeout(TICK) == Err(mpsc::RecvTimeoutError::Timeout) {
            // An error means that the last tick has not been taken yet.
            let _ = tick.try_send(());
        }
    });
    let mut test = pin!(test);
    loop {
        // tokio's timers have a resolution of one millisecond.
        let passed = Duration::from_millis(BootClock.now().since(last).as_millis() as u64);
        last += passed;
        if let Some(result) = clocks.step(passed.min(STEP_MAX), test.as_mut(), ticks.recv()) {
            return result;
        }
    }
}

/// A runtime with a paused clock, and the matching `BootClock`.
struct Clocks {
    runtime: Runtime,
    machine: SimulatedMachine,
}

impl Clocks {
    fn new(now: Instant, since_1970: Duration) -> Self {
        let runtime = Builder::new_current_thread().enable_all().start_paused(true).build();
        let machine = SimulatedMachine { now, since_1970, rng: Rng::seeded(1) };
        Self { runtime: runtime.expect("a runtime"), machine }
    }

    /// Advances the clocks by `time`, and then runs `test` until `end`. Returns its result if it has finished.
    fn step<T>(
        &mut self,
        time: Duration,
        test: Pin<&mut impl Future<Output = T>>,
        end: impl Future,
    ) -> Option<T> {
        self.machine.now += time;
        self.machine.since_1970 += time;
        let step = async {
            tokio::time::advance(time).await;
            tokio::select! {
                biased;
                result = test => Some(result),
                _ = end => None,
            }
        };
        self.machine.run(|| self.runtime.block_on(step))
    }
}
