//! [`PausedRuntime`]: a tokio runtime with a clock that only the engine moves.

use std::future::poll_fn;
use std::io;
use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use quorate_core::Instant as LocalTime;
use tokio::runtime::{Builder, Runtime};
use tokio::time::{self, Instant};

/// The runtime of one process: one thread, and a paused clock.
#[derive(Debug)]
pub(super) struct PausedRuntime {
    pub(super) runtime: Runtime,
    idle: Arc<Idle>,
    /// The start on the runtime's clock, which begins at an arbitrary time, and on the engine's.
    started: (Instant, LocalTime),
}

/// Detects when the runtime becomes idle, which tokio has no API for.
#[derive(Debug, Default)]
struct Idle(Mutex<IdleState>);

#[derive(Debug, Default)]
struct IdleState {
    is_reached: bool,
    /// While the runtime looks for its next timer: the time at which the search began.
    since: Option<Instant>,
    waker: Option<Waker>,
}

/// How far ahead the search for the next timer looks. A task that another runtime wakes, as through a channel of the
/// outside world, runs up to this much later.
const AHEAD_MAX: Duration = Duration::from_millis(100);

impl PausedRuntime {
    /// Starts a runtime at `now`. It calls `thread_started` when a task starts a thread.
    pub(super) fn new(
        now: LocalTime,
        thread_started: impl Fn() + Send + Sync + 'static,
    ) -> io::Result<Self> {
        let idle = Arc::new(Idle::default());
        let parks = Arc::clone(&idle);
        let unparks = Arc::clone(&idle);
        let mut builder = Builder::new_current_thread();
        // Decides the order of an unbiased `select!`, and in which a `watch` channel wakes its receivers.
        #[cfg(tokio_unstable)]
        builder.rng_seed(tokio::runtime::RngSeed::from_bytes(&now.as_nanos().to_le_bytes()));
        let runtime = builder
            .enable_time()
            .start_paused(true)
            .on_thread_start(thread_started)
            .on_thread_park(move || parks.parks())
            .on_thread_unpark(move || unparks.unparks())
            .build()?;
        let started = {
            let _context = runtime.enter();
            (Instant::now(), now)
        };
        Ok(Self { runtime, idle, started })
    }

    /// Moves the clock to `now`, calls `first`, and runs all tasks until each of them waits.
    pub(super) fn run<T>(&self, now: LocalTime, first: impl FnOnce() -> T) -> T {
        let now = self.started.0 + now.since(self.started.1);
        self.runtime.block_on(async {
            // Returns after the timers that are due have woken their tasks.
            time::advance(now.saturating_duration_since(Instant::now())).await;
            let result = first();
            self.idle.reached(None).await;
            result
        })
    }

    /// Moves the clock to `now`, and calls `read` with that clock. No task runs.
    pub(super) fn peek<T>(&self, now: LocalTime, read: impl FnOnce() -> T) -> T {
        let now = self.started.0 + now.since(self.started.1);
        let _context = self.runtime.enter();
        // The first poll moves the clock. The rest of that future only yields to the tasks.
        let advance = pin!(time::advance(now.saturating_duration_since(Instant::now())));
        let _ = advance.poll(&mut Context::from_waker(Waker::noop()));
        read()
    }

    /// Returns when the next timer is due, at most [`AHEAD_MAX`] from now. This moves the clock to that time, so no
    /// other input may reach the process before then.
    pub(super) fn next_timer(&self) -> LocalTime {
        self.runtime.block_on(async {
            // An idle, paused runtime moves its clock to the next timer. We notice that before the timer's task runs.
            let mut last = pin!(time::sleep(AHEAD_MAX));
            poll_fn(|cx| Poll::Ready(last.as_mut().poll(cx).is_ready())).await;
            self.idle.reached(Some(Instant::now())).await;
            self.started.1 + self.started.0.elapsed()
        })
    }
}

impl Idle {
    fn lock(&self) -> MutexGuard<'_, IdleState> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits until the runtime is idle. With `since`, also waits until it has moved its clock past that time.
    async fn reached(&self, since: Option<Instant>) {
        *self.lock() = IdleState { is_reached: false, since, waker: None };
        poll_fn(|cx| self.poll(cx)).await;
    }

    fn poll(&self, cx: &Context<'_>) -> Poll<()> {
        let mut state = self.lock();
        if state.is_reached {
            return Poll::Ready(());
        }
        state.waker = Some(cx.waker().clone());
        Poll::Pending
    }

    /// No task can run now.
    fn parks(&self) {
        let mut state = self.lock();
        if state.since.is_none() {
            state.end();
        }
    }

    /// The clock may have moved.
    fn unparks(&self) {
        let mut state = self.lock();
        if state.since.is_some_and(|since| Instant::now() > since) {
            state.end();
        }
    }
}

impl IdleState {
    fn end(&mut self) {
        self.is_reached = true;
        if let Some(waker) = self.waker.take() {
            waker.wake();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timers_fire_at_their_time_and_not_before() {
        let start = LocalTime::from_millis(30);
        let end = LocalTime::from_millis(10_000);
        let runtime = PausedRuntime::new(start, || {}).unwrap();
        let fired = Arc::new(Mutex::new(0));
        let log = Arc::clone(&fired);
        runtime.runtime.spawn(async move {
            for pause in [70, 1, 900, 5_000] {
                time::sleep(Duration::from_millis(pause)).await;
                *log.lock().unwrap() += 1;
            }
        });
        let mut now = start;
        let mut seen = Vec::new();
        while now < end {
            let before = *fired.lock().unwrap();
            runtime.run(now, || {});
            if *fired.lock().unwrap() > before {
                seen.push(now.since(start).as_millis());
            }
            now = runtime.next_timer();
        }
        assert_eq!(seen, [70, 71, 971, 5_971]);
    }
}
