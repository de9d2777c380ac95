//! The bridge to an event loop: a [`Call`] runs in Rust, and reports to a [`Queue`].

use std::io::{Read as _, Write as _};
use std::os::fd::AsRawFd as _;
use std::os::unix::net::UnixStream;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use pyo3::prelude::*;
use quorate_core::BoxFuture;
use tokio::sync::watch;
use tokio::task::AbortHandle;
use tokio::time::{sleep, timeout};

use crate::fork_safety::{Owned, Process, lock};
use crate::value::{CallResult, Raise, Value};

/// The ID of a call, and `ok`, an event or a class of errors, with its value.
type Message = (u64, &'static str, Value);

/// Messages for one event loop. Each call has only a few here at a time, so its callers bound the queue.
#[pyclass(frozen)]
pub(crate) struct Queue(Owned<Arc<Mailbox>>);

pub(crate) struct Mailbox {
    messages: Mutex<Vec<Message>>,
    bell: UnixStream,
    heard: UnixStream,
    turns: watch::Sender<()>,
}

#[pymethods]
impl Queue {
    #[new]
    fn new() -> PyResult<Self> {
        let (bell, heard) = UnixStream::pair()?;
        bell.set_nonblocking(true)?;
        heard.set_nonblocking(true)?;
        let mailbox = Arc::new(Mailbox {
            messages: Mutex::default(),
            bell,
            heard,
            turns: watch::Sender::default(),
        });
        Process::current().log.wake_for_lines(&mailbox);
        Ok(Self(Owned::new(mailbox)))
    }

    /// A socket that is readable when the loop should call `drain`.
    fn fileno(&self) -> Result<i32, Raise> {
        Ok(self.0.get()?.heard.as_raw_fd())
    }

    fn drain(&self) -> Result<Vec<Message>, Raise> {
        let mailbox = self.0.get()?;
        // First, so that a later message leaves the socket readable.
        let _ = (&mailbox.heard).read(&mut [0; 4096]);
        mailbox.turns.send_replace(());
        Ok(std::mem::take(&mut *lock(&mailbox.messages)))
    }
}

impl Mailbox {
    pub(crate) fn wake(&self) {
        // A full socket is readable already.
        let _ = (&self.bell).write(&[1]);
    }
}

/// Sends the events and the result of a running call to Python.
#[derive(Clone)]
pub(crate) struct Caller {
    mailbox: Arc<Mailbox>,
    id: u64,
}

impl Caller {
    pub(crate) fn send(&self, kind: &'static str, value: Value) {
        let mut messages = lock(&self.mailbox.messages);
        messages.push((self.id, kind, value));
        let is_first = messages.len() == 1;
        drop(messages);
        if is_first {
            self.mailbox.wake();
        }
    }

    /// Returns when the event loop has turned.
    pub(crate) async fn turned(&self) {
        let mut turns = self.mailbox.turns.subscribe();
        self.mailbox.wake();
        // The sender is in `self`, so this never fails.
        let _ = turns.changed().await;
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
}

#[pymethods]
impl Call {
    fn start(&self, queue: &Queue, id: u64) -> Result<(), Raise> {
        let call = self.0.get()?;
        let runtime = &Process::current().runtime;
        let begin = lock(&call.begin).take().expect("a call starts only once");
        let caller = Caller { mailbox: queue.0.get()?.clone(), id };
        let _inside = runtime.enter();
        let future = begin(caller.clone());
        let reply = Reply(Some(caller));
        let task = runtime.spawn(async move { reply.send(future.await) });
        call.task.get_or_init(|| task.abort_handle());
        Ok(())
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
            let text = "the call has panicked, so its outcome is unknown. This is a bug in quorate; the details are on \
                        standard error";
            caller.send("Unknown", Value::Text(text.to_owned()));
        }
    }
}
