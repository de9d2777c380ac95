//! [`Queue`]: carries the messages of calls to an event loop.

use std::io::{Read as _, Write as _};
use std::os::fd::AsRawFd as _;
use std::os::unix::net::UnixStream;
use std::sync::{Arc, Mutex};

use pyo3::prelude::*;
use tokio::sync::watch;

use crate::bridge::fork_safety::{Owned, lock};
use crate::bridge::value::{Raise, Value};
use crate::process::Process;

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

impl Queue {
    pub(crate) fn mailbox(&self) -> Result<Arc<Mailbox>, Raise> {
        self.0.get().cloned()
    }
}

impl Mailbox {
    pub(crate) fn push(&self, message: Message) {
        let mut messages = lock(&self.messages);
        messages.push(message);
        let is_first = messages.len() == 1;
        drop(messages);
        if is_first {
            self.wake();
        }
    }

    /// Returns when the event loop has turned.
    pub(crate) async fn turned(&self) {
        let mut turns = self.turns.subscribe();
        self.wake();
        // The sender is in `self`, so this never fails.
        let _ = turns.changed().await;
    }

    pub(crate) fn wake(&self) {
        // A full socket is readable already.
        let _ = (&self.bell).write(&[1]);
    }
}
