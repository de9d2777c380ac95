//! Ends a process that a job keeps alive after it was told to stop.
//!
//! Nothing can cancel a function that blocks the event loop, holds the GIL, or hangs in a thread pool that the
//! interpreter's exit waits for. This needs no help from Python, because Python may never run again.

use std::io::Write as _;
use std::time::Duration;

use pyo3::prelude::*;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use crate::fork_safety::{Owned, Process};
use crate::state::seconds;

/// Watches one call of `serve`.
#[pyclass(frozen)]
pub(crate) struct Watchdog(Owned<watch::Sender<Serving>>);

#[derive(Clone, Copy, Default)]
struct Serving {
    /// The signal that Python has handled.
    signal: Option<i32>,
    has_returned: bool,
}

#[pymethods]
impl Watchdog {
    /// Install Python's handlers first: tokio's handlers call them, and are removed along with them. tokio installs its
    /// own only once in a process, so later watchdogs depend on `notice`.
    #[new]
    fn new(finish_within: f64) -> PyResult<Self> {
        let process = Process::current();
        let _inside = process.runtime.enter();
        let mut terminate = signal(SignalKind::terminate())?;
        let mut interrupt = signal(SignalKind::interrupt())?;
        let (sender, mut serving) = watch::channel(Serving::default());
        process.runtime.spawn(async move {
            let signal = tokio::select! {
                biased;
                seen = serving.wait_for(|it| it.signal.is_some() || it.has_returned) => {
                    seen.ok().and_then(|it| it.signal)
                }
                _ = terminate.recv() => Some(SignalKind::terminate().as_raw_value()),
                _ = interrupt.recv() => Some(SignalKind::interrupt().as_raw_value()),
            };
            let Some(signal) = signal else { return };
            sleep(seconds(finish_within) + GRACE).await;
            if !serving.borrow().has_returned || process.connections.has_stragglers() {
                exit(128 + signal);
            }
        });
        Ok(Self(Owned::new(sender)))
    }

    fn notice(&self, signal: i32) {
        self.update(|serving| serving.signal = Some(signal));
    }

    fn served(&self) {
        self.update(|serving| serving.has_returned = true);
    }
}

impl Watchdog {
    fn update(&self, change: impl FnOnce(&mut Serving)) {
        // A forked child has no watchdog.
        if let Ok(serving) = self.0.get() {
            serving.send_modify(change);
        }
    }
}

/// Watches the interpreter's exit while it waits for its thread pools, which is until `pools_ended`.
pub(crate) async fn watch_exit(pools_ended: impl Future<Output = ()>) {
    let connections = &Process::current().connections;
    if timeout(GRACE, pools_ended).await.is_err() && connections.has_stragglers() {
        exit(1);
    }
}

fn exit(code: i32) -> ! {
    // Not through the log, which Python would have to read.
    let _ =
        writeln!(std::io::stderr(), "quorate: a job keeps the process from stopping; exiting now");
    std::process::exit(code)
}

/// How long a stuck process lives after the time to finish. It covers an orderly shutdown.
const GRACE: Duration = Duration::from_secs(10);
