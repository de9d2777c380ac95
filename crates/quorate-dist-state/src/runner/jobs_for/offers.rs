//! [`Offers`]: the keys that this instance knows of, and its offers of their jobs.

use std::collections::{BTreeMap, BTreeSet};
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;

use quorate_core::{BoxFuture, StoreFuture, Unanswered};
use quorate_lock::internal::{INDEX_BYTES_MAX, JobKeeper};
use tokio::sync::oneshot;
use tokio::task::{JoinError, JoinSet};
use tracing::Instrument as _;

use crate::state::State;

/// Makes the offer of the job for a full key, unless its settings are wrong. The offer must end gracefully after the signal.
pub type NewOffer = Box<
    dyn FnMut(&str, BoxFuture<'static, ()>) -> Result<StoreFuture<'static, ()>, Unanswered> + Send,
>;

type Ended = (String, Result<(), Unanswered>);

/// All keys here are full ones, and so are also the names of their jobs.
pub(super) struct Offers {
    keeper: JobKeeper<State>,
    new_offer: NewOffer,
    keys: BTreeSet<String>,
    /// The keys that wait for [`start_waiting`](Self::start_waiting).
    waiting: BTreeSet<String>,
    /// The keys whose jobs were refused.
    skipped: BTreeSet<String>,
    /// Dropping a sender ends its job. `None` while that job is ending.
    running: BTreeMap<String, Option<oneshot::Sender<()>>>,
    /// The length of all names in `running`.
    running_bytes: usize,
    tasks: JoinSet<Ended>,
    /// `Ok` once any job has had valid settings, and `None` before the first key.
    settings: Option<Result<(), Unanswered>>,
    /// The caller of [`poll_end`](Self::poll_end), while there is no task.
    collector: Option<Waker>,
}

impl Offers {
    pub(super) fn new(keeper: JobKeeper<State>, new_offer: NewOffer) -> Self {
        Self {
            keeper,
            new_offer,
            keys: BTreeSet::new(),
            waiting: BTreeSet::new(),
            skipped: BTreeSet::new(),
            running: BTreeMap::new(),
            running_bytes: 0,
            tasks: JoinSet::new(),
            settings: None,
            collector: None,
        }
    }

    pub(super) fn has_key(&self, key: &str) -> bool {
        self.keys.contains(key)
    }

    /// Settings that are wrong for every key are a mistake of the program, and a rollout must not take that for healthy.
    pub(super) fn check_settings(&self) -> Result<(), Unanswered> {
        self.settings.clone().unwrap_or(Ok(()))
    }

    pub(super) fn add(&mut self, key: String) {
        // A key that returns while its job is ending starts after that end.
        if self.keys.insert(key.clone()) && !self.running.contains_key(&key) {
            self.waiting.insert(key);
            self.start_waiting();
        }
    }

    /// Returns whether the key has a job, whose end [`poll_end`](Self::poll_end) will report.
    pub(super) fn remove(&mut self, key: &str) -> bool {
        self.keys.remove(key);
        self.waiting.remove(key);
        self.skipped.remove(key);
        let Some(stop) = self.running.get_mut(key) else { return false };
        *stop = None;
        true
    }

    pub(super) fn replace(&mut self, keys: BTreeSet<String>) {
        for gone in &self.keys - &keys {
            self.remove(&gone);
        }
        for key in keys {
            self.add(key);
        }
    }

    pub(super) fn retry_skipped(&mut self) {
        self.waiting.append(&mut self.skipped);
        self.start_waiting();
    }

    /// Waits for the end of an offer. Returns whether its key is gone.
    pub(super) fn poll_end(&mut self, context: &mut Context<'_>) -> Poll<bool> {
        let Some(joined) = ready!(self.tasks.poll_join_next(context)) else {
            self.collector = Some(context.waker().clone());
            return Poll::Pending;
        };
        let Some((key, result)) = unless_cancelled(joined) else { return Poll::Ready(false) };
        let was_told_to_end = self.running.remove(&key).flatten().is_none();
        self.running_bytes -= key.len();
        let is_gone = !self.keys.contains(&key);
        match result {
            _ if is_gone => {}
            Err(error) => self.skip(key, &error),
            Ok(()) if was_told_to_end => drop(self.waiting.insert(key)),
            // The job's own `until` has ended it.
            Ok(()) => {}
        }
        self.start_waiting();
        Poll::Ready(is_gone)
    }

    /// Ends all jobs gracefully.
    pub(super) fn end_all(&mut self) -> impl Future<Output = ()> + use<> {
        self.running.clear();
        let mut tasks = std::mem::take(&mut self.tasks);
        async move {
            while let Some(joined) = tasks.join_next().await {
                unless_cancelled(joined);
            }
        }
    }

    /// A huge collection must not fill the memory with offers. At least half of these are refused, and so make way for the next.
    fn start_waiting(&mut self) {
        while self.running_bytes < 2 * INDEX_BYTES_MAX
            && let Some(key) = self.waiting.pop_first()
        {
            self.start(key);
        }
    }

    fn start(&mut self, key: String) {
        let (stop, stopped) = oneshot::channel();
        let offer = (self.new_offer)(&key, Box::pin(async { stopped.await.unwrap_or(()) }));
        if self.settings != Some(Ok(())) {
            self.settings = Some(offer.as_ref().map(drop).map_err(Clone::clone));
        }
        self.running_bytes += key.len();
        self.running.insert(key.clone(), Some(stop));
        let keeper = self.keeper.clone();
        let task = async move {
            let result = async { offer?.await }.await;
            if result.is_err() {
                // If the job can be listed, the health summary reports it as overdue.
                let _ = tokio::time::timeout(LIST_WITHIN, keeper.list(&key)).await;
            }
            (key, result)
        };
        self.tasks.spawn(task.in_current_span());
        if let Some(collector) = self.collector.take() {
            collector.wake();
        }
    }

    fn skip(&mut self, key: String, error: &Unanswered) {
        let skipped = self.skipped.len() + 1;
        if skipped <= REPORTS_MAX || skipped.is_power_of_two() {
            tracing::error!(key, skipped, %error, "this key cannot have a job, and is skipped");
        }
        self.skipped.insert(key);
    }
}

/// Passes a panic on. A task is cancelled only when its runtime shuts down.
fn unless_cancelled(joined: Result<Ended, JoinError>) -> Option<Ended> {
    match joined.map_err(JoinError::try_into_panic) {
        Ok(ended) => Some(ended),
        Err(Ok(panic)) => std::panic::resume_unwind(panic),
        Err(Err(_)) => None,
    }
}

const LIST_WITHIN: Duration = Duration::from_secs(3);

/// Beyond this many skipped keys, only a few more are logged.
const REPORTS_MAX: usize = 10;
