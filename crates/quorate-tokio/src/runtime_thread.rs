//! [`RuntimeThread`]: a tokio runtime on a thread of its own.

use std::io;
use std::thread::{self, JoinHandle};
use std::time::Duration;

use tokio::runtime::{Builder, Handle};
use tokio::sync::oneshot;
use tracing::dispatcher;
use tracing::subscriber::NoSubscriber;

/// A runtime that keeps running while the program's runtime is blocked. Dropping it drops its tasks, and waits for that.
#[derive(Debug)]
pub struct RuntimeThread {
    handle: Handle,
    running: Option<(oneshot::Sender<()>, JoinHandle<()>)>,
}

impl RuntimeThread {
    /// Starts the thread. Returns `None` in a simulated process, which has only one.
    pub fn start(name: &str) -> io::Result<Option<Self>> {
        #[cfg(feature = "simulated")]
        if crate::simulated::SimulatedHost::current().is_some() {
            return Ok(None);
        }
        let (stop, stopped) = oneshot::channel();
        let (started, start) = crossbeam_channel::bounded(1);
        // A runtime must not be dropped inside another one, so it never leaves its thread.
        let run = move || match Builder::new_current_thread().enable_all().build() {
            Ok(runtime) => {
                let _ = started.send(Ok(runtime.handle().clone()));
                let _ = runtime.block_on(stopped);
                runtime.shutdown_timeout(BLOCKING_MAX);
            }
            Err(error) => drop(started.send(Err(error))),
        };
        // The caller's subscriber may be local to its thread, as in tests.
        let current = dispatcher::get_default(Clone::clone);
        let subscriber = if current.is::<NoSubscriber>() { None } else { Some(current) };
        let run = move || {
            let _logging = subscriber.as_ref().map(dispatcher::set_default);
            run();
        };
        let thread = thread::Builder::new().name(name.to_owned()).spawn(run)?;
        let handle = start.recv().map_err(io::Error::other)??;
        Ok(Some(Self { handle, running: Some((stop, thread)) }))
    }

    /// Spawns tasks on this thread.
    #[must_use]
    pub const fn handle(&self) -> &Handle {
        &self.handle
    }
}

impl Drop for RuntimeThread {
    fn drop(&mut self) {
        if let Some((stop, thread)) = self.running.take() {
            drop(stop);
            // The panic hook has reported any error.
            let _ = thread.join();
        }
    }
}

/// How long the thread waits for blocking work when it ends.
const BLOCKING_MAX: Duration = Duration::from_secs(1);
