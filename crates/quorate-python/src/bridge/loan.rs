//! Lends a lock, a run of a job or the primary role to Python. The guard stays in its Rust task, so no Python object can
//! keep it alive by accident.

use std::collections::BTreeMap;
use std::future::pending;
use std::ops::Deref;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use pyo3::prelude::*;
use quorate_health::{Finding, HealthStatus};
use quorate_lock::Lock;
use quorate_lock::internal::Scope;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore, oneshot, watch};
use tokio::time::{Instant, timeout};

use crate::bridge::call::{Call, Caller};
use crate::bridge::fork_safety::{Owned, lock};
use crate::bridge::value::{Raise, Value};
use crate::state::{State, seconds};

/// Work that Python has been asked to do.
#[pyclass(frozen)]
pub(crate) struct Loan {
    terms: Owned<Terms>,
    #[pyo3(get)]
    token: u64,
    /// Only for a run on a cron schedule: its due time in seconds since 1970, and the prefix of its keys.
    #[pyo3(get)]
    run: Option<(f64, String)>,
    /// Only for the job of a key: its full name.
    #[pyo3(get)]
    job: Option<String>,
    fenced: Option<State>,
    /// The lock, for the calls that Python makes in its scope. It is empty for a check.
    scope: Scope,
}

struct Terms {
    /// `None` once Python has returned the loan.
    open: Mutex<Option<OpenLoan>>,
    /// Whether the work should finish.
    is_ending: watch::Sender<bool>,
    /// Closed when the call that has made the loan has ended.
    lender: watch::Receiver<()>,
}

struct OpenLoan {
    is_held: Box<dyn Fn() -> bool + Send>,
    done: oneshot::Sender<Option<Problem>>,
    _turn: OwnedSemaphorePermit,
    _counted: watch::Receiver<()>,
}

/// What went wrong. Only checks have a status other than unhealthy.
struct Problem {
    status: HealthStatus,
    text: String,
}

#[pymethods]
impl Loan {
    pub(crate) fn is_held(&self) -> Result<bool, Raise> {
        Ok(lock(&self.terms.get()?.open).as_ref().is_some_and(|open| (open.is_held)()))
    }

    fn is_ending(&self) -> Result<bool, Raise> {
        let is_ending = *self.terms.get()?.is_ending.borrow();
        Ok(is_ending || !self.is_held()?)
    }

    fn is_returned(&self) -> Result<bool, Raise> {
        Ok(lock(&self.terms.get()?.open).is_none())
    }

    /// The state, fenced by the lock.
    fn state(&self) -> Result<State, Raise> {
        self.fenced.as_ref().expect("only checks have no lock").duplicate()
    }

    /// Whether the lock was released cleanly, so that it no longer fences the tasks that its work has left behind.
    fn is_released(&self) -> bool {
        self.scope.locks().iter().all(|lock| lock.status.is_released())
    }

    /// Reports that the work has not run to its end, so that its tasks stay fenced. Call it before `finish`.
    pub(crate) fn interrupt(&self) {
        for lock in self.scope.locks() {
            lock.status.interrupt();
        }
    }

    /// Returns `true` when the work should finish, or `false` after `wait`.
    fn ends(&self, wait: Option<f64>) -> Result<Call, Raise> {
        let mut is_ending = self.terms.get()?.is_ending.subscribe();
        let wait = wait.map_or(Duration::MAX, seconds);
        Ok(Call::new(async move {
            Ok(Value::Bool(timeout(wait, is_ending.wait_for(|is_ending| *is_ending)).await.is_ok()))
        }))
    }

    /// Tells the threads that still work under the lock to finish.
    fn end(&self) -> Result<(), Raise> {
        self.terms.get()?.is_ending.send_replace(true);
        Ok(())
    }

    /// Reports that the work has ended, with its error if it has one.
    pub(crate) fn finish(&self, error: Option<String>) -> Result<(), Raise> {
        self.give_back(error.map(|text| Problem { status: HealthStatus::Unhealthy, text }))
    }

    /// Like `finish`, for a check.
    fn report(&self, status: &str, text: String) -> Result<(), Raise> {
        let status = match status {
            "healthy" => return self.give_back(None),
            "degraded" => HealthStatus::Degraded,
            "unknown" => HealthStatus::Unknown,
            _ => HealthStatus::Unhealthy,
        };
        self.give_back(Some(Problem { status, text }))
    }

    /// Returns when the lock of `State::lock` has been released or lost.
    fn released(&self) -> Result<Call, Raise> {
        let mut lender = self.terms.get()?.lender.clone();
        Ok(Call::new(async move {
            // Nothing is ever sent.
            let _ = lender.changed().await;
            Ok(Value::NONE)
        }))
    }
}

impl Loan {
    pub(crate) const fn scope(&self) -> &Scope {
        &self.scope
    }

    fn give_back(&self, problem: Option<Problem>) -> Result<(), Raise> {
        // This frees the turn first. An error means that nobody waits for the work any more.
        let done = lock(&self.terms.get()?.open).take().map(|open| open.done);
        if let Some(done) = done {
            let _ = done.send(problem);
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
    lifetime: watch::Sender<()>,
    /// Has a receiver for each call that is running, for whichever job.
    calls: watch::Sender<()>,
    /// Only for the job of a key: its full name, which each event carries.
    job: Option<String>,
}

/// Keeps the turn of each key's job for as long as its function runs, even if the job has ended and starts again.
#[derive(Clone, Default)]
pub(crate) struct Turns(Arc<Mutex<BTreeMap<String, Weak<Semaphore>>>>);

impl Turns {
    fn of(&self, job: &str) -> Arc<Semaphore> {
        let mut turns = lock(&self.0);
        if turns.len().is_power_of_two() {
            turns.retain(|_, turn| turn.strong_count() > 0);
        }
        let turn =
            turns.get(job).and_then(Weak::upgrade).unwrap_or_else(|| Arc::new(Semaphore::new(1)));
        turns.insert(job.to_owned(), Arc::downgrade(&turn));
        turn
    }
}

impl Borrower {
    pub(crate) fn new(caller: Caller) -> Self {
        Self::until(caller, watch::channel(false).1)
    }

    /// The function is asked to finish when `wind_down` becomes true.
    pub(crate) fn until(caller: Caller, wind_down: watch::Receiver<bool>) -> Self {
        let turn = Arc::new(Semaphore::new(1));
        let orphaned = Arc::default();
        let lifetime = watch::Sender::default();
        Self {
            caller,
            turn,
            orphaned,
            wind_down,
            lifetime,
            calls: watch::Sender::default(),
            job: None,
        }
    }

    /// The same function for the job of one key, whose calls may overlap those for other keys.
    pub(crate) fn for_job(&self, job: &str, turns: &Turns) -> Self {
        Self { turn: turns.of(job), job: Some(job.to_owned()), ..self.clone() }
    }

    /// Returns when the function is not running for any job.
    pub(crate) async fn idle(&self) {
        self.calls.closed().await;
    }

    fn send(&self, event: &'static str) {
        self.caller.send(event, self.job.clone().map_or(Value::NONE, Value::Text));
    }

    /// Returns when the function is still running a second after it has lost its lock.
    pub(crate) async fn stuck(&self) {
        loop {
            self.orphaned.notified().await;
            if timeout(Duration::from_secs(1), self.turn()).await.is_err() {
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
    pub(crate) async fn ask(self, event: &'static str) -> Finding {
        let (terms, done) = self.open(Box::new(|| false), watch::Sender::default()).await;
        let loan =
            Loan { terms, token: 0, run: None, job: None, fenced: None, scope: Scope::default() };
        self.caller.send(event, Value::Loan(loan));
        match problem(done).await {
            Some(Problem { status, text }) => Finding::new(status, text),
            None => Finding::healthy(),
        }
    }

    /// Sends `begin`, perhaps `ending`, and finally `lost`, which follows even if this future is dropped. It must run in
    /// the scope of `guard`.
    pub(crate) async fn lend(
        self,
        guard: impl Deref<Target = Lock<quorate::State>> + Send + Sync + 'static,
        run: Option<(f64, String)>,
        timeout: Duration,
    ) -> Result<(), String> {
        let guard = Arc::new(guard);
        let weak = Arc::downgrade(&guard);
        let is_held = move || weak.upgrade().is_some_and(|guard| guard.until() > Instant::now());
        let is_ending = watch::Sender::new(false);
        let (terms, done) = self.open(Box::new(is_held), is_ending.clone()).await;
        let fenced = Some(State::fenced(guard.state().within(timeout)));
        let loan = Loan {
            terms,
            token: guard.token().0,
            run,
            job: self.job.clone(),
            fenced,
            scope: Scope::current(),
        };
        self.caller.send("begin", Value::Loan(loan));
        let _lost = Lost { borrower: &self, is_ending: &is_ending };
        // Declared last, so that the loan is void before Python hears of it.
        let guard = guard;
        let ending = async {
            tokio::select! {
                biased;
                () = guard.ends() => {}
                () = self.winds_down() => {}
            }
            // The event comes first, so that an event loop still sees who is waiting in `ends`.
            self.send("ending");
            is_ending.send_replace(true);
            pending().await
        };
        tokio::select! {
            biased;
            problem = problem(done) => problem.map_or(Ok(()), |problem| Err(problem.text)),
            never = ending => never,
        }
    }

    async fn open(
        &self,
        is_held: Box<dyn Fn() -> bool + Send>,
        is_ending: watch::Sender<bool>,
    ) -> (Owned<Terms>, oneshot::Receiver<Option<Problem>>) {
        let (done, result) = oneshot::channel();
        let open =
            OpenLoan { is_held, done, _turn: self.turn().await, _counted: self.calls.subscribe() };
        let open = Mutex::new(Some(open));
        (Owned::new(Terms { open, is_ending, lender: self.lifetime.subscribe() }), result)
    }
}

async fn problem(done: oneshot::Receiver<Option<Problem>>) -> Option<Problem> {
    done.await.unwrap_or_else(|_| {
        let text = "its event loop is gone".to_owned();
        Some(Problem { status: HealthStatus::Unhealthy, text })
    })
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
struct Lost<'a> {
    borrower: &'a Borrower,
    is_ending: &'a watch::Sender<bool>,
}

impl Drop for Lost<'_> {
    fn drop(&mut self) {
        let Borrower { turn, orphaned, .. } = self.borrower;
        self.borrower.send("lost");
        self.is_ending.send_replace(true);
        if turn.available_permits() == 0 {
            orphaned.notify_waiters();
        }
    }
}
