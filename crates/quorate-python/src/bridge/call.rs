//! The bridge to Python: a [`Call`] runs in Rust, and reports to its [`Caller`].

use std::sync::{Arc, Mutex, OnceLock, mpsc};
use std::time::Duration;

use pyo3::prelude::*;
use quorate_core::BoxFuture;
use tokio::sync::watch;
use tokio::task::AbortHandle;
use tokio::time::{sleep, timeout};

use crate::bridge::blocking::Running;
use crate::bridge::fork_safety::{Owned, lock};
use crate::bridge::queue::{Mailbox, Queue};
use crate::bridge::value::{CallResult, Raise, Value};
use crate::process::Process;

/// Where the events and the result of a running call go.
#[derive(Clone)]
pub(crate) enum Caller {
    /// An event loop, which tells its calls apart by their IDs.
    Loop { mailbox: Arc<Mailbox>, id: u64 },
    /// A thread that waits for this call alone.
    Thread(mpsc::Sender<(&'static str, Value)>),
}

impl Caller {
    /// `kind` is `ok`, an event, or a class of errors.
    pub(crate) fn send(&self, kind: &'static str, value: Value) {
        match self {
            Self::Loop { mailbox, id } => mailbox.push((*id, kind, value)),
            // An error means that the thread no longer waits.
            Self::Thread(sender) => drop(sender.send((kind, value))),
        }
    }

    /// Returns when the caller is able to handle an event.
    pub(crate) async fn turned(&self) {
        if let Self::Loop { mailbox, .. } = self {
            mailbox.turned().await;
        }
    }

    /// Returns when the event loop has been blocked for `limit`.
    pub(crate) async fn stalled(&self, limit: Option<Duration>) {
        let Some(limit) = limit else { return std::future::pending().await };
        loop {
            sleep(PING.min(limit / 4)).await;
            if timeout(limit, self.turned()).await.is_err() {
                return;
            }
        }
    }
}

/// How often a holder checks that its event loop turns.
const PING: Duration = Duration::from_millis(250);

/// An operation that sends any number of events, and then exactly one result.
#[pyclass(frozen)]
pub(crate) struct Call(Owned<CallState>);

struct CallState {
    begin: Mutex<Option<Begin>>,
    task: OnceLock<AbortHandle>,
    wind_down: Option<watch::Sender<bool>>,
}

type Begin = Box<dyn FnOnce(Caller) -> BoxFuture<'static, CallResult> + Send>;

impl Call {
    pub(crate) fn new(future: impl Future<Output = CallResult> + Send + 'static) -> Self {
        Self::with_events(None, |_| future)
    }

    /// `begin` runs at once when Python starts the call.
    pub(crate) fn with_events<F: Future<Output = CallResult> + Send + 'static>(
        wind_down: Option<watch::Sender<bool>>,
        begin: impl FnOnce(Caller) -> F + Send + 'static,
    ) -> Self {
        let begin: Begin = Box::new(|caller| Box::pin(begin(caller)));
        Self(Owned::new(CallState {
            begin: Mutex::new(Some(begin)),
            task: OnceLock::new(),
            wind_down,
        }))
    }

    pub(crate) fn spawn(&self, caller: Caller) -> Result<AbortHandle, Raise> {
        let call = self.0.get()?;
        let runtime = &Process::current().runtime;
        let begin = lock(&call.begin).take().expect("a call starts only once");
        let _inside = runtime.enter();
        let future = begin(caller.clone());
        let reply = Reply(Some(caller));
        let task = runtime.spawn(async move { reply.send(future.await) });
        Ok(call.task.get_or_init(|| task.abort_handle()).clone())
    }
}

#[pymethods]
impl Call {
    /// Starts the call for an event loop.
    fn start(&self, queue: &Queue, id: u64) -> Result<(), Raise> {
        self.spawn(Caller::Loop { mailbox: queue.mailbox()?, id }).map(drop)
    }

    /// Runs the call, and blocks until it has ended. An exception from a signal handler cancels it.
    fn wait(&self, py: Python<'_>) -> PyResult<Value> {
        Running::start(self)?.result(py)
    }

    /// Drops the future, which releases whatever it holds.
    fn cancel(&self) {
        if let Ok(call) = self.0.get()
            && let Some(task) = call.task.get()
        {
            task.abort();
        }
    }

    /// Asks a job to end after its current run.
    fn wind_down(&self) {
        if let Ok(call) = self.0.get()
            && let Some(wind_down) = &call.wind_down
        {
            wind_down.send_replace(true);
        }
    }
}

/// Sends a result even after a panic, so that no caller waits forever.
struct Reply(Option<Caller>);

impl Reply {
    fn send(mut self, outcome: CallResult) {
        let Some(caller) = self.0.take() else { return };
        match outcome {
            Ok(value) => caller.send("ok", value),
            Err(Raise(class, text)) => caller.send(class, Value::Text(text)),
        }
    }
}

impl Drop for Reply {
    fn drop(&mut self) {
        if let Some(caller) = self.0.take() {
            let Raise(class, text) = Raise::panicked();
            caller.send(class, Value::Text(text));
        }
    }
}
