//! [`Supervisor`]: makes sure that no background task panics unnoticed.

use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::Poll;

use crate::box_future::BoxFuture;
use crate::panic_message::panic_message;

/// Supervises the tasks that should live as long as their node, transport or connection. Nobody awaits them, so a runtime
/// alone would discard their panics. Clones share their state.
#[derive(Clone, Default)]
pub struct Supervisor(Arc<Mutex<Supervised>>);

#[derive(Default)]
struct Supervised {
    first_panic: Option<TaskPanic>,
    listeners: Vec<Listener>,
}

type Listener = Arc<dyn Fn(&TaskPanic) + Send + Sync>;

/// The panic of a supervised task.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("the task for {activity} has panicked: {message}")]
pub struct TaskPanic {
    /// What the task did, such as `discovering peers`.
    pub activity: &'static str,
    /// The message of the panic.
    pub message: String,
}

impl Supervisor {
    /// Wraps `task`, which the caller then spawns.
    pub fn supervise(
        &self,
        activity: &'static str,
        task: impl Future<Output = ()> + Send + 'static,
    ) -> BoxFuture<'static, ()> {
        // With one type for all tasks, the runtime's code for them is compiled only once.
        self.supervise_boxed(activity, Box::pin(task))
    }

    fn supervise_boxed(
        &self,
        activity: &'static str,
        task: BoxFuture<'static, ()>,
    ) -> BoxFuture<'static, ()> {
        let supervisor = self.clone();
        Box::pin(async move {
            if let Err(message) = catch_panic(task).await {
                supervisor.report(&TaskPanic { activity, message });
            }
        })
    }

    /// Calls `listener` for each later panic, and at once if a task has panicked already.
    pub fn on_panic(&self, listener: impl Fn(&TaskPanic) + Send + Sync + 'static) {
        let listener: Listener = Arc::new(listener);
        let mut state = self.lock();
        state.listeners.push(Arc::clone(&listener));
        let earlier = state.first_panic.clone();
        drop(state);
        if let Some(panic) = earlier {
            listener(&panic);
        }
    }

    /// The first panic of any task.
    #[must_use]
    pub fn first_panic(&self) -> Option<TaskPanic> {
        self.lock().first_panic.clone()
    }

    fn report(&self, panic: &TaskPanic) {
        let mut state = self.lock();
        state.first_panic.get_or_insert_with(|| panic.clone());
        let listeners = state.listeners.clone();
        drop(state);
        for listener in listeners {
            listener(panic);
        }
    }

    fn lock(&self) -> MutexGuard<'_, Supervised> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl fmt::Debug for Supervisor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Supervisor").field(&self.first_panic()).finish()
    }
}

/// The result of `work`, or the message of its panic. Nothing of `work` is used after a panic.
pub async fn catch_panic<W: Future>(work: W) -> Result<W::Output, String> {
    let mut work = pin!(work);
    std::future::poll_fn(|context| {
        match catch_unwind(AssertUnwindSafe(|| work.as_mut().poll(context))) {
            Ok(polled) => polled.map(Ok),
            Err(panic) => Poll::Ready(Err(panic_message(&*panic).to_owned())),
        }
    })
    .await
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;
    use std::task::{Context, Waker};

    use super::*;

    fn run(task: impl Future<Output = ()>) {
        assert!(pin!(task).poll(&mut Context::from_waker(Waker::noop())).is_ready());
    }

    #[test]
    fn a_listener_learns_of_earlier_and_later_panics() {
        let supervisor = Supervisor::default();
        run(supervisor.supervise("resting", async {}));
        assert_eq!(supervisor.first_panic(), None);

        run(supervisor.supervise("reading", async { panic!("a bug") }));
        let (sender, activities) = mpsc::channel();
        supervisor.on_panic(move |panic| sender.send(panic.activity).unwrap());
        run(supervisor.supervise("writing", async { panic!("another bug") }));
        assert_eq!(Vec::from_iter(activities.try_iter()), ["reading", "writing"]);
        let first = supervisor.first_panic().unwrap();
        assert_eq!(first.to_string(), "the task for reading has panicked: a bug");
    }
}
