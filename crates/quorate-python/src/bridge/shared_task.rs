//! [`SharedTask`]: a task of the runtime that a Python thread can advance too.

use std::future::poll_fn;
use std::sync::{Arc, Mutex, Weak};
use std::task::{Context, Poll, Waker};

use futures_util::FutureExt as _;
use futures_util::future::{MaybeDone, maybe_done};
use quorate_core::BoxFuture;
use tokio::task::AbortHandle;

use crate::bridge::fork_safety::lock;
use crate::process::Process;

/// Dropping it cancels the task.
pub(crate) struct SharedTask {
    work: Weak<Mutex<Work>>,
    handle: AbortHandle,
}

struct Work {
    future: MaybeDone<BoxFuture<'static, ()>>,
    /// Wakes the task. Until its first poll, it is scheduled anyway.
    waker: Waker,
}

impl SharedTask {
    pub(crate) fn spawn(future: impl Future<Output = ()> + Send + 'static) -> Self {
        let future = maybe_done(future.boxed());
        let owner = Arc::new(Mutex::new(Work { future, waker: Waker::noop().clone() }));
        let work = Arc::downgrade(&owner);
        let task = Process::current().runtime.spawn(poll_fn(move |context| {
            let mut work = lock(&owner);
            work.waker.clone_from(context.waker());
            work.poll()
        }));
        Self { work, handle: task.abort_handle() }
    }

    /// Does in the calling thread whatever the task can do without waiting.
    pub(crate) fn advance(&self) {
        let _inside = Process::current().runtime.enter();
        if let Some(work) = self.work.upgrade() {
            // If this finishes the work, the idle task ends when `self` is dropped.
            let _ = lock(&work).poll();
        }
    }
}

impl Work {
    fn poll(&mut self) -> Poll<()> {
        self.future.poll_unpin(&mut Context::from_waker(&self.waker))
    }
}

impl Drop for SharedTask {
    fn drop(&mut self) {
        self.handle.abort();
    }
}
