//! [`Attempts`]: an update or a transaction, whose loop runs in Rust and asks Python for each run of its function.

use std::sync::{Arc, Mutex};

use pyo3::prelude::*;
use tokio::sync::{mpsc, oneshot};

use crate::bridge::call::Call;
use crate::bridge::fork_safety::{Owned, lock};
use crate::bridge::shared_task::SharedTask;
use crate::bridge::value::{CallResult, Raise, Value};

/// Leaving its `with` block cancels the call, which frees the keys for other callers. `__exit__` is native, so that no
/// signal handler can prevent that.
#[pyclass(frozen)]
pub(crate) struct Attempts(Mutex<Option<Owned<Running>>>);

struct Running {
    task: SharedTask,
    due: Due,
    messages: Arc<tokio::sync::Mutex<mpsc::Receiver<CallResult>>>,
}

/// The attempt that Python has yet to take.
type Due = Arc<Mutex<Option<Value>>>;

impl Attempts {
    pub(crate) fn start<F>(call: impl FnOnce(Function) -> F) -> Self
    where
        F: Future<Output = Result<(), quorate::Error>> + Send + 'static,
    {
        let (sender, messages) = mpsc::channel(1);
        let due = Due::default();
        let call = call(Function { due: due.clone(), messages: sender.clone() });
        let task = SharedTask::spawn(async move {
            let result = call.await.map(|()| Value::Bool(false)).map_err(Raise::of_key);
            // An error means that Python has left the block.
            let _ = sender.send(result).await;
        });
        let running = Running { task, due, messages: Arc::new(messages.into()) };
        Self(Mutex::new(Some(Owned::new(running))))
    }

    /// `None` outside of the block.
    fn with<T>(&self, step: impl FnOnce(&Running) -> T) -> Result<Option<T>, Raise> {
        lock(&self.0).as_ref().map(|running| running.get().map(step)).transpose()
    }
}

#[pymethods]
impl Attempts {
    /// Returns `true` when an attempt has become due, and `false` once the outcome of the last one is final.
    fn next(&self) -> Result<Call, Raise> {
        let messages = self.with(|running| running.messages.clone())?;
        let messages = messages.expect("Python is inside the block");
        Ok(Call::new(async move {
            let message = messages.lock().await.recv().await;
            message.ok_or_else(Raise::panicked)?
        }))
    }

    /// The attempt that is due, unless it has been taken.
    fn take(&self) -> Result<Option<Value>, Raise> {
        Ok(self.with(|running| lock(&running.due).take())?.flatten())
    }

    /// Lets the call take or pass on the turn of its key right now, instead of in Rust's thread.
    fn advance(&self) -> Result<(), Raise> {
        self.with(|running| running.task.advance()).map(drop)
    }

    fn is_open(&self) -> bool {
        matches!(self.with(|_| ()), Ok(Some(())))
    }

    const fn __enter__(this: Py<Self>) -> Py<Self> {
        this
    }

    #[pyo3(signature = (*_exception))]
    fn __exit__(&self, _exception: &Bound<'_, PyAny>) {
        *lock(&self.0) = None;
    }
}

/// The Python function of an update or a transaction.
#[derive(Clone)]
pub(crate) struct Function {
    due: Due,
    messages: mpsc::Sender<CallResult>,
}

impl Function {
    /// Hands an attempt to Python, and waits for its response. Without one, the call ends at its deadline.
    pub(crate) async fn run<T>(self, attempt: impl FnOnce(Response<T>) -> Value) -> T {
        let (sender, response) = oneshot::channel();
        *lock(&self.due) = Some(attempt(Response(Owned::new(Mutex::new(Some(sender))))));
        // An error means that an earlier notice is still waiting, or that Python has left the block.
        let _ = self.messages.try_send(Ok(Value::Bool(true)));
        if let Ok(response) = response.await {
            return response;
        }
        std::future::pending().await
    }
}

/// Takes the result of one run of a [`Function`].
pub(crate) struct Response<T>(Owned<Mutex<Option<oneshot::Sender<T>>>>);

impl<T> Response<T> {
    pub(crate) fn send(&self, result: T) -> Result<(), Raise> {
        if let Some(sender) = lock(self.0.get()?).take() {
            // An error means that the attempt is over. `Attempts::next` says what follows.
            let _ = sender.send(result);
        }
        Ok(())
    }
}
