//! Lends a lock, a run of a job or the primary role to Python. The guard stays in its Rust task, so no Python object can
//! keep it alive by accident.

use std::future::pending;
use std::ops::Deref;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use pyo3::prelude::*;
use quorate_lock::Lock;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore, oneshot, watch};
use tokio::time::Instant;

use crate::bridge::{Call, Caller};
use crate::fork_safety::{Owned, lock};
use crate::state::State;
use crate::value::{CallResult, Raise, Value};

/// Work that Python has been asked to do.
#[pyclass(frozen)]
pub(crate) struct Loan {
    open: Owned<Mutex<Option<OpenLoan>>>,
    #[pyo3(get)]
    token: u64,
    /// Only for a run on a cron schedule: its due time in seconds since 1970, and the prefix of its keys.
    #[pyo3(get)]
    run: Option<(f64, String)>,
    fenced: Option<State>,
}

struct OpenLoan {
    is_held: Box<dyn Fn() -> bool + Send>,
    done: oneshot::Sender<Option<String>>,
    _turn: OwnedSemaphorePermit,
}

#[pymethods]
impl Loan {
    fn is_held(&self) -> Result<bool, Raise> {
        Ok(lock(self.open.get()?).as_ref().is_some_and(|open| (open.is_held)()))
    }

    /// The state, fenced by the lock.
    fn state(&self) -> Result<State, Raise> {
        self.fenced.as_ref().expect("only checks have no lock").duplicate()
    }

    /// Reports that the work has ended, with its error if it has one.
    fn finish(&self, error: Option<String>) -> Result<(), Raise> {
        // This frees the turn first. An error means that nobody waits for the work any more.
        let done = lock(self.open.get()?).take().map(|open| open.done);
        if let Some(done) = done {
            let _ = done.send(error);
        }
        Ok(())
    }
}

/// A Python function that is called repeatedly, but never before its previous call has ended.
#[derive(Clone)]
pub(crate) struct Borrower {
    pub(crate) caller: Caller,
    turn: Arc<Semaphore>,
    /// A lock was lost before its function had ended.
    orphaned: Arc<Notify>,
    wind_down: watch::Receiver<bool>,
}

impl Borrower {
    pub(crate) fn new(caller: Caller) -> Self {
        let turn = Arc::new(Semaphore::new(1));
        let orphaned = Arc::default();
        Self { caller, turn, orphaned, wind_down: watch::channel(false).1 }
    }

    /// Runs `offer` whenever the function could be called: the event loop turns, and no orphaned call is running.
    pub(crate) fn offer<F: Future<Output = CallResult> + Send>(
        what: String,
        max_stall: Option<Duration>,
        offer: impl Fn(Self) -> F + Send + 'static,
    ) -> Call {
        let (sender, wind_down) = watch::channel(false);
        Call::with_events(Some(sender), move |caller| async move {
            let borrower = Self { wind_down, ..Self::new(caller) };
            loop {
                let offered = offer(borrower.clone());
                tokio::select! {
                    biased;
                    () = borrower.caller.stalled(max_stall) => drop(give_up(&what)),
                    outcome = offered => return outcome,
                    () = borrower.stuck() => tracing::warn!("{what} was lost, and waits for its function to return"),
                }
                tokio::select! {
                    biased;
                    () = borrower.winds_down() => return Ok(Value::NONE),
                    _ = async { tokio::join!(borrower.caller.turned(), borrower.turn()) } => {}
                }
            }
        })
    }

    /// Returns when the function is still running a second after it has lost its lock.
    async fn stuck(&self) {
        loop {
            self.orphaned.notified().await;
            if tokio::time::timeout(Duration::from_secs(1), self.turn()).await.is_err() {
                return;
            }
        }
    }

    /// Returns when Python has asked the offer to end.
    pub(crate) fn winds_down(&self) -> impl Future<Output = ()> + Send + use<> {
        let mut wind_down = self.wind_down.clone();
        async move {
            if wind_down.wait_for(|is_asked| *is_asked).await.is_err() {
                pending::<()>().await;
            }
        }
    }

    /// Waits until the function is not running.
    pub(crate) async fn turn(&self) -> OwnedSemaphorePermit {
        self.turn.clone().acquire_owned().await.expect("the semaphore is never closed")
    }

    /// Sends `event`, and waits for the function's result.
    pub(crate) async fn ask(self, event: &'static str) -> Result<(), String> {
        let (open, done) = self.open(Box::new(|| false)).await;
        self.caller.send(event, Value::Loan(Loan { open, token: 0, run: None, fenced: None }));
        result(done).await
    }

    /// Sends `begin`, perhaps `ending`, and finally `lost`, which follows even if this future is dropped.
    pub(crate) async fn lend(
        self,
        guard: impl Deref<Target = Lock<quorate::State>> + Send + Sync + 'static,
        run: Option<(f64, String)>,
        timeout: Duration,
    ) -> Result<(), String> {
        let guard = Arc::new(guard);
        let weak = Arc::downgrade(&guard);
        let is_held = move || weak.upgrade().is_some_and(|guard| guard.until() > Instant::now());
        let (open, done) = self.open(Box::new(is_held)).await;
        let fenced = Some(guard.state().within(timeout).into());
        self.caller.send("begin", Value::Loan(Loan { open, token: guard.token().0, run, fenced }));
        let _lost = Lost(&self);
        // Declared last, so that the loan is void before Python hears of it.
        let guard = guard;
        let ending = async {
            tokio::select! {
                biased;
                () = guard.ends() => {}
                () = self.winds_down() => {}
            }
            self.caller.send("ending", Value::NONE);
            pending().await
        };
        tokio::select! {
            biased;
            result = result(done) => result,
            never = ending => never,
        }
    }

    async fn open(
        &self,
        is_held: Box<dyn Fn() -> bool + Send>,
    ) -> (Owned<Mutex<Option<OpenLoan>>>, oneshot::Receiver<Option<String>>) {
        let (done, result) = oneshot::channel();
        let open = OpenLoan { is_held, done, _turn: self.turn().await };
        (Owned::new(Mutex::new(Some(open))), result)
    }
}

async fn result(done: oneshot::Receiver<Option<String>>) -> Result<(), String> {
    match done.await {
        Ok(None) => Ok(()),
        Ok(Some(error)) => Err(error),
        Err(_) => Err("its event loop is gone".to_owned()),
    }
}

/// Logs a stall, and returns the message.
pub(crate) fn give_up(what: &str) -> String {
    let text = format!(
        "gave up {what}, because the event loop was blocked for longer than max_stall. Move blocking work to \
         in_thread, or raise max_stall"
    );
    tracing::error!("{text}");
    text
}

/// Sends `lost` when it is dropped.
struct Lost<'a>(&'a Borrower);

impl Drop for Lost<'_> {
    fn drop(&mut self) {
        self.0.caller.send("lost", Value::NONE);
        if self.0.turn.available_permits() == 0 {
            self.0.orphaned.notify_waiters();
        }
    }
}
