//! [`Attempts`]: an update or a transaction, whose loop runs in Rust and asks Python for each run of its function.

use std::sync::{Arc, Mutex};

use pyo3::prelude::*;
use tokio::sync::{mpsc, oneshot};
use tokio::task::AbortHandle;

use crate::bridge::Call;
use crate::fork_safety::{Owned, Process, lock};
use crate::value::{CallResult, Raise, Value};

/// Leaving its `with` block cancels the call, which frees the keys for other callers. `__exit__` is native, so that no
/// signal handler can prevent that.
#[pyclass(frozen)]
pub(crate) struct Attempts(Mutex<Option<Owned<Task>>>);

struct Task {
    messages: Arc<tokio::sync::Mutex<mpsc::Receiver<CallResult>>>,
    handle: AbortHandle,
}

impl Attempts {
    pub(crate) fn start<F>(call: impl FnOnce(Function) -> F) -> Self
    where
        F: Future<Output = Result<(), quorate::Error>> + Send + 'static,
    {
        let (sender, messages) = mpsc::channel(1);
        let call = call(Function(sender.clone()));
        let task = Process::current().runtime.spawn(async move {
            let result = call.await.map(|()| Value::NONE).map_err(Raise::of_key);
            // An error means that Python has left the block.
            let _ = sender.send(result).await;
        });
        let task = Task { messages: Arc::new(messages.into()), handle: task.abort_handle() };
        Self(Mutex::new(Some(Owned::new(task))))
    }
}

#[pymethods]
impl Attempts {
    /// The next attempt, or `None` if the outcome of the last one is final.
    fn next(&self) -> Result<Call, Raise> {
        let task = lock(&self.0);
        let messages = task.as_ref().expect("Python is inside the block").get()?.messages.clone();
        Ok(Call::new(
            async move { messages.lock().await.recv().await.ok_or_else(Raise::panicked)? },
        ))
    }

    fn is_open(&self) -> bool {
        lock(&self.0).as_ref().is_some_and(|task| task.get().is_ok())
    }

    const fn __enter__(this: Py<Self>) -> Py<Self> {
        this
    }

    #[pyo3(signature = (*_exception))]
    fn __exit__(&self, _exception: &Bound<'_, PyAny>) {
        *lock(&self.0) = None;
    }
}

impl Drop for Task {
    fn drop(&mut self) {
        self.handle.abort();
    }
}

/// The Python function of an update or a transaction.
#[derive(Clone)]
pub(crate) struct Function(mpsc::Sender<CallResult>);

impl Function {
    /// Hands an attempt to Python, and waits for its response. Without one, the call ends at its deadline.
    pub(crate) async fn run<T>(self, attempt: impl FnOnce(Response<T>) -> Value) -> T {
        let (sender, response) = oneshot::channel();
        // If this fails, it drops `sender`.
        let _ = self.0.send(Ok(attempt(Response(Owned::new(Mutex::new(Some(sender))))))).await;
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
