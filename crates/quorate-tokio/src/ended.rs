//! A one-time signal with the reason why a task ended.

use std::fmt;
use std::sync::Arc;

use tokio::sync::{Notify, watch};

/// The reason why a task ended. It is set once. Any number of tasks can wait for it, on any
/// runtime, and they are woken in the order in which they began to wait.
// A `watch` channel alone wakes them in a random order, so that simulated runs could not be repeated.
pub struct Ended<E>(watch::Sender<Option<E>>, Arc<Notify>);

impl<E: Clone> Ended<E> {
    /// A signal for a running task.
    #[must_use]
    pub fn new() -> Self {
        Self(watch::Sender::new(None), Arc::default())
    }

    /// Sets the reason, unless it is set already.
    pub fn set(&self, why: E) {
        self.0.send_if_modified(|told| {
            let is_first = told.is_none();
            if is_first {
                *told = Some(why);
            }
            is_first
        });
        self.1.notify_waiters();
    }

    /// Whether the task has ended.
    #[must_use]
    pub fn is_set(&self) -> bool {
        self.0.borrow().is_some()
    }

    /// A receiver for repeated checks. Its value is `None` while the task runs.
    #[must_use]
    pub fn subscribe(&self) -> watch::Receiver<Option<E>> {
        self.0.subscribe()
    }

    /// Waits until the task has ended, and returns the reason. Cancel safe.
    pub async fn wait(&self) -> E {
        loop {
            let set = self.1.notified();
            if let Some(why) = self.0.borrow().clone() {
                return why;
            }
            set.await;
        }
    }
}

impl<E: Clone> Default for Ended<E> {
    fn default() -> Self {
        Self::new()
    }
}

impl<E: fmt::Debug> fmt::Debug for Ended<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Ended").field(&*self.0.borrow()).finish()
    }
}
