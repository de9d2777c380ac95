//! Ends a process that a job keeps alive after it was told to stop.
//!
//! Nothing can cancel a function that blocks the event loop, holds the GIL, or hangs in a thread pool that the
//! interpreter's exit waits for. This needs no help from Python, because Python may never run again.

use std::io::Write as _;
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::time::Duration;

use pyo3::prelude::*;
use signal_hook::SigId;
use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::flag::register_usize;
use signal_hook::low_level::unregister;
use tokio::time::{sleep, timeout};

use crate::bridge::fork_safety::Owned;
use crate::process::Process;
use crate::state::seconds;

/// Watches one call of `serve`.
#[pyclass(frozen)]
pub(crate) struct Watchdog(Owned<Arc<Serving>>);

#[derive(Default)]
struct Serving {
    /// The number of the signal that has arrived, or 0.
    signal: Arc<AtomicUsize>,
    handlers: Vec<SigId>,
    has_returned: AtomicBool,
}

#[pymethods]
impl Watchdog {
    /// Install Python's handlers first: those of `signal_hook` call them, and are removed along with them. It installs
    /// its own only once in a process, so later watchdogs depend on `notice`.
    #[new]
    fn new(finish_within: f64) -> PyResult<Self> {
        let mut serving = Serving::default();
        for signal in [SIGTERM, SIGINT] {
            let flag = Arc::clone(&serving.signal);
            serving.handlers.push(register_usize(signal, flag, signal.unsigned_abs() as usize)?);
        }
        let serving = Arc::new(serving);
        Process::current().runtime.spawn(Arc::clone(&serving).watch(seconds(finish_within)));
        Ok(Self(Owned::new(serving)))
    }

    fn notice(&self, signal: usize) {
        // A forked child has no watchdog.
        if let Ok(serving) = self.0.get() {
            serving.signal.store(signal, SeqCst);
        }
    }

    fn served(&self) {
        if let Ok(serving) = self.0.get() {
            for handler in &serving.handlers {
                unregister(*handler);
            }
            serving.has_returned.store(true, SeqCst);
        }
    }
}

impl Serving {
    /// Polls a flag, because tokio's signals use a pipe that forked children share: one of them could consume the wake-up.
    async fn watch(self: Arc<Self>, finish_within: Duration) {
        while self.signal.load(SeqCst) == 0 && !self.has_returned.load(SeqCst) {
            sleep(POLL).await;
        }
        let Ok(signal @ 1..) = i32::try_from(self.signal.load(SeqCst)) else { return };
        sleep(finish_within + GRACE).await;
        if !self.has_returned.load(SeqCst) || Process::current().connections.has_stragglers() {
            exit(128 + signal);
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

/// How long a stuck process lives after the time to finish. It covers an orderly shutdown. A node stops renewing a job's
/// lock after 3 s of it, so the default lock can't expire before 9.6 s.
const GRACE: Duration = Duration::from_secs(9);

/// How often the watchdog checks for a signal.
const POLL: Duration = Duration::from_millis(250);
