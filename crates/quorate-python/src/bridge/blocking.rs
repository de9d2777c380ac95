//! Calls that block their Python thread.
//!
//! A signal handler can raise an exception between any two steps of Python code, including the first step of a
//! `finally` block or of an `__exit__` method. Whatever must happen in spite of that therefore happens here, where
//! handlers run only when we ask for it.

use std::sync::Mutex;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use pyo3::exceptions::{PyException, PyGeneratorExit};
use pyo3::prelude::*;
use pyo3::types::PyTuple;
use tokio::task::AbortHandle;

use crate::bridge::call::{Call, Caller};
use crate::bridge::fork_safety::{Owned, lock};
use crate::bridge::loan::Loan;
use crate::bridge::value::{CallResult, Raise, Value};

/// A call that one thread waits for. Dropping it cancels the call.
pub(crate) struct Running(Owned<Task>);

struct Task {
    messages: Messages,
    handle: AbortHandle,
}

/// The mutex only lets a thread use the receiver after it has released the GIL.
type Messages = Mutex<mpsc::Receiver<(&'static str, Value)>>;

/// The messages that matter to a thread. It learns of the other events from its [`Loan`].
enum Message {
    Begin(Loan),
    End(CallResult),
}

impl Message {
    fn of(kind: &'static str, value: Value) -> Option<Self> {
        match (kind, value) {
            (_, Value::Loan(loan)) => Some(Self::Begin(loan)),
            ("ending" | "lost", _) => None,
            ("ok", value) => Some(Self::End(Ok(value))),
            (class, Value::Text(text)) => Some(Self::End(Err(Raise(class, text)))),
            (kind, _) => unreachable!("no call sends {kind} to a thread"),
        }
    }
}

impl Running {
    pub(crate) fn start(call: &Call) -> Result<Self, Raise> {
        let (sender, receiver) = mpsc::channel();
        let handle = call.spawn(Caller::Thread(sender))?;
        Ok(Self(Owned::new(Task { messages: Mutex::new(receiver), handle })))
    }

    pub(crate) fn result(&self, py: Python<'_>) -> PyResult<Value> {
        loop {
            if let Message::End(result) = self.next(py)? {
                return Ok(result?);
            }
        }
    }

    /// Waits for a message, and runs Python's signal handlers meanwhile.
    fn next(&self, py: Python<'_>) -> PyResult<Message> {
        loop {
            // In each round, because a handler may have forked.
            let messages = &self.0.get()?.messages;
            match py.detach(|| lock(messages).recv_timeout(SIGNALS_EVERY)) {
                Ok((kind, value)) => {
                    if let Some(message) = Message::of(kind, value) {
                        return Ok(message);
                    }
                }
                Err(RecvTimeoutError::Timeout) => py.check_signals()?,
                Err(RecvTimeoutError::Disconnected) => unreachable!("a call ends with its result"),
            }
        }
    }
}

impl Drop for Task {
    fn drop(&mut self) {
        self.handle.abort();
    }
}

/// How often a waiting thread lets Python handle signals.
const SIGNALS_EVERY: Duration = Duration::from_millis(20);

/// Starts a call for a background thread, which handles no signals. The call continues if this is dropped.
#[pyclass(frozen)]
pub(crate) struct Inbox(Owned<Messages>);

#[pymethods]
impl Inbox {
    #[new]
    fn new(call: &Call) -> Result<Self, Raise> {
        let (sender, receiver) = mpsc::channel();
        call.spawn(Caller::Thread(sender))?;
        Ok(Self(Owned::new(Mutex::new(receiver))))
    }

    /// Waits for the next run of a job. Returns `None` once the job has ended.
    fn next_loan(&self, py: Python<'_>) -> Result<Option<Loan>, Raise> {
        let messages = self.0.get()?;
        let next = || lock(messages).iter().find_map(|(kind, value)| Message::of(kind, value));
        match py.detach(next) {
            Some(Message::Begin(loan)) => Ok(Some(loan)),
            Some(Message::End(result)) => result.map(|_| None),
            None => Ok(None),
        }
    }
}

/// The base class of a `with` block that holds a lock. It releases the lock in `__exit__`, or else when it is dropped.
#[pyclass(frozen, subclass)]
pub(crate) struct LockBlock(Mutex<Option<Holding>>);

struct Holding {
    call: Running,
    loan: Py<Loan>,
    name: String,
    fence: ScopeEntry,
}

/// An entry that Python adds to the tuple in a context variable: see `_scope.py`.
#[derive(FromPyObject)]
struct ScopeEntry(Py<PyAny>, Py<PyAny>);

impl ScopeEntry {
    /// As `_scope.leave`, but no signal handler can interrupt it and leave the thread fenced forever.
    fn leave(&self, py: Python<'_>) -> PyResult<()> {
        let Self(variable, entry) = self;
        let entries: Vec<Bound<'_, PyAny>> = variable.bind(py).call_method0("get")?.extract()?;
        let others: Vec<_> = entries.into_iter().filter(|other| !other.is(entry)).collect();
        variable.call_method1(py, "set", (PyTuple::new(py, others)?,)).map(drop)
    }
}

#[pymethods]
impl LockBlock {
    /// The arguments belong to the `__init__` of the subclass.
    #[new]
    #[pyo3(signature = (*_arguments))]
    const fn new(_arguments: &Bound<'_, PyAny>) -> Self {
        Self(Mutex::new(None))
    }

    /// Runs a call of `State::lock` until the lock arrives.
    #[pyo3(name = "_acquire")]
    fn acquire(
        &self,
        py: Python<'_>,
        call: &Call,
        name: String,
        fence: ScopeEntry,
    ) -> PyResult<Py<Loan>> {
        let call = Running::start(call)?;
        match call.next(py)? {
            Message::Begin(loan) if loan.is_held()? => {
                let loan = Py::new(py, loan)?;
                *lock(&self.0) = Some(Holding { call, loan: loan.clone_ref(py), name, fence });
                Ok(loan)
            }
            Message::End(Err(error)) if error.0 != "LockLost" => Err(error.into()),
            // The block has not begun, so nothing was done under the lock.
            Message::Begin(_) | Message::End(_) => {
                let text = format!("the lock {name:?} expired as it arrived: raise its ttl");
                Err(Raise("Failed", text).into())
            }
        }
    }

    /// Releases the lock in the background.
    #[pyo3(name = "_abandon")]
    fn abandon(&self, py: Python<'_>) -> PyResult<()> {
        self.take().map_or(Ok(()), |holding| holding.fence.leave(py))
    }

    /// Waits for the release. If that is interrupted, the release continues in the background.
    #[pyo3(signature = (_kind, error, _traceback, /))]
    fn __exit__(
        &self,
        py: Python<'_>,
        _kind: &Bound<'_, PyAny>,
        error: Option<Bound<'_, PyAny>>,
        _traceback: &Bound<'_, PyAny>,
    ) -> PyResult<()> {
        let Some(Holding { call, loan, name, fence }) = self.take() else { return Ok(()) };
        fence.leave(py)?;
        // A forked child must not release the lock of its parent.
        let Ok(was_held) = loan.get().is_held() else { return Ok(()) };
        if error.as_ref().is_some_and(is_interruption) {
            loan.get().interrupt();
        }
        loan.get().finish(None)?;
        while !matches!(call.next(py)?, Message::End(_)) {}
        if was_held {
            return Ok(());
        }
        let text = format!("the lock {name:?} was lost, and somebody else may hold it");
        let lost = PyErr::from(Raise("LockLost", text));
        if let Some(error) = error {
            // An exit or an interrupt must reach its handler, and `LockLost` has said it already.
            if !error.is_instance_of::<PyException>() || error.is_instance(&lost.get_type(py))? {
                return Ok(());
            }
            lost.set_cause(py, Some(PyErr::from_value(error)));
        }
        Err(lost)
    }
}

impl LockBlock {
    fn take(&self) -> Option<Holding> {
        lock(&self.0).take()
    }
}

/// As in `Lock._note_exception`.
fn is_interruption(error: &Bound<'_, PyAny>) -> bool {
    !error.is_instance_of::<PyException>() && !error.is_instance_of::<PyGeneratorExit>()
}
