//! The loop of every job: it waits for the lock, and then carries out what the [`Rules`] decide.

use std::collections::BTreeSet;
use std::future::pending;
use std::sync::{Arc, PoisonError};
use std::time::Duration;

use quorate_core::{LockService, Unanswered, entropy, mutant, reserved_names};
use tokio::sync::{Notify, watch};
use tokio::time::sleep;
use tracing::Instrument as _;

use super::Job;
use super::clocks::Clocks;
use super::failures::{backoff, catch};
use super::ledger::{Ledger, LedgerError, Stored};
use super::owner_name::owner_name;
use super::record::{Commands, OpenRun, Outcome, Record};
use super::rules::{Ending, Found, Rules, Schedule, Step};
use super::store::{Store, edit};
use super::tenancy::Tenancy;
use crate::guard::Lock;

/// What the work gets.
#[cfg_attr(not(feature = "cron"), expect(dead_code))]
pub(super) struct Attempt<S> {
    pub(super) lock: Arc<Lock<S>>,
    pub(super) ledger: Arc<Ledger<S>>,
    pub(super) due: u64,
    pub(super) number: u32,
}

/// Offers to run `job` until it is shut down.
pub(super) async fn offer<S, F, W>(job: Job<S>, rules: Rules, mut work: F) -> Result<(), Unanswered>
where
    S: LockService + Clone + 'static,
    F: FnMut(Attempt<S>) -> W + Send,
    W: Future<Output = Result<(), String>> + Send,
{
    let Job { service, name, node, ttl, timeout, finish_within, until, .. } = job;
    let default = if rules.is_continuous() { RESTART } else { FINISH_WITHIN };
    let finish_within = finish_within.unwrap_or(default);
    let store = Store::new(service, &name);
    let offer = Offer {
        store,
        rules,
        node,
        ttl,
        timeout,
        finish_within,
        is_stopping: watch::Sender::new(false),
    };
    let until = until
        .into_inner()
        .unwrap_or_else(PoisonError::into_inner)
        .unwrap_or_else(|| Box::pin(pending()));
    let mut is_signalled = false;
    let shutdown = async {
        tokio::select! {
            biased;
            () = until => is_signalled = true,
            () = offer.store.service.stopping() => {}
        }
        offer.is_stopping.send_replace(true);
        pending().await
    };
    let ended = tokio::select! {
        biased;
        never = shutdown => never,
        ended = Box::pin(offer.serve(&mut work)) => ended,
    };
    match ended {
        Ok(()) if is_signalled => Ok(()),
        Ok(()) | Err(Unanswered::Stopped) => offer.store.service.stopped().await,
        Err(error) => Err(error),
    }
}

/// The part of one process in a job.
struct Offer<S> {
    store: Store<S>,
    rules: Rules,
    node: Option<String>,
    ttl: Duration,
    timeout: Option<Duration>,
    finish_within: Duration,
    is_stopping: watch::Sender<bool>,
}

impl<S: LockService + Clone + 'static> Offer<S> {
    async fn serve<F, W>(&self, work: &mut F) -> Result<(), Unanswered>
    where
        F: FnMut(Attempt<S>) -> W + Send,
        W: Future<Output = Result<(), String>> + Send,
    {
        let instance = entropy();
        let mut clocks = Clocks::new();
        let mut pause = Duration::ZERO;
        for number in 0_u64.. {
            let acquire = async {
                if !pause.is_zero() {
                    sleep(pause).await;
                }
                Tenancy::acquire(
                    &self.store,
                    owner_name(self.node.as_deref(), instance, number),
                    self.ttl,
                )
                .await
            };
            let tenancy = tokio::select! {
                biased;
                () = self.stopping() => break,
                tenancy = acquire => tenancy?,
            };
            let _delay =
                self.store.service.delay_stop(self.finish_within.saturating_add(RECORD_WITHIN * 2));
            let holder = Holder { offer: self, tenancy: &tenancy, commands_changed: Notify::new() };
            let held = holder.hold(work, &mut clocks).await;
            tenancy.release().await;
            pause = match held {
                Ok(pause) => pause,
                Err(LedgerError::Store(error)) => return Err(error),
                Err(error) => {
                    tracing::error!(job = &*self.store.job, %error, "this node is giving up the job for a while");
                    backoff(if matches!(error, LedgerError::Moved) { 1 } else { 5 })
                }
            };
        }
        Ok(())
    }

    async fn stopping(&self) {
        // The sender is `self`, so this never fails.
        let _ = self.is_stopping.subscribe().wait_for(|is_stopping| *is_stopping).await;
    }
}

/// An offer while it holds the lock. Its methods end with the pause before this process competes for the lock again.
struct Holder<'a, S> {
    offer: &'a Offer<S>,
    tenancy: &'a Tenancy<S>,
    commands_changed: Notify,
}

impl<S: LockService + Clone + 'static> Holder<'_, S> {
    fn job(&self) -> &str {
        &self.offer.store.job
    }

    async fn hold<F, W>(&self, work: &mut F, clocks: &mut Clocks) -> Result<Duration, LedgerError>
    where
        F: FnMut(Attempt<S>) -> W + Send,
        W: Future<Output = Result<(), String>> + Send,
    {
        let shutdown = async {
            self.offer.stopping().await;
            self.tenancy.end();
            // A store that does not respond must not delay the shutdown without limit.
            sleep(self.offer.finish_within.saturating_add(RECORD_WITHIN)).await;
            tracing::warn!(
                job = self.job(),
                "could not record the end of an attempt before the shutdown"
            );
        };
        // Runs don't wait for the contended index, but a job that stops at once must still be listed.
        let registered = async { Ok::<_, LedgerError>(self.register().await?) };
        let held = async { tokio::try_join!(biased; self.follow(work, clocks), registered) };
        tokio::select! {
            biased;
            () = shutdown => Ok(Duration::ZERO),
            held = held => held.map(|(pause, ())| pause),
            Err(error) = self.watch_commands() => Err(error.into()),
        }
    }

    /// Adds the job to the index.
    async fn register(&self) -> Result<(), Unanswered> {
        let store = &self.offer.store;
        let add = |names: &mut BTreeSet<String>| _ = names.insert(self.job().to_owned());
        store.patiently(|| Box::pin(edit(&store.service, reserved_names::JOB_INDEX, add))).await
    }

    async fn watch_commands(&self) -> Result<(), Unanswered> {
        let store = &self.offer.store;
        let key = reserved_names::job_commands(self.job());
        let mut seen = 0;
        loop {
            let now = store.patiently(|| store.service.changed(&key, seen, WATCH_FOR)).await?;
            if std::mem::replace(&mut seen, now) != now {
                self.commands_changed.notify_one();
            }
        }
    }

    async fn commands(&self) -> Result<Commands, Unanswered> {
        let (text, _) = self.offer.store.read(&reserved_names::job_commands(self.job())).await?;
        Ok(serde_json::from_slice(&text).unwrap_or_default())
    }

    /// Runs `step` unless the lock is lost first.
    async fn while_held<T>(&self, step: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            () = self.tenancy.lock.lost(), if !mutant!("job-outlives-lock") => {
                tracing::warn!(job = self.job(), "this node has lost the job's lock");
                None
            }
            done = step => Some(done),
        }
    }

    async fn follow<F, W>(&self, work: &mut F, clocks: &mut Clocks) -> Result<Duration, LedgerError>
    where
        F: FnMut(Attempt<S>) -> W + Send,
        W: Future<Output = Result<(), String>> + Send,
    {
        let Some(ledger) = self.while_held(self.take_over(clocks)).await else {
            return Ok(Duration::ZERO);
        };
        let Some(ledger) = ledger?.map(Arc::new) else { return Ok(YIELD_FOR) };
        while let Some(commands) = self.while_held(self.commands()).await {
            let commands = commands?;
            let before = ledger.record().await;
            let mut decided = before.clone();
            if self.tenancy.lock.is_ending() {
                break;
            }
            if clocks.should_yield(self.job(), &self.offer.rules, &before, commands) {
                return Ok(YIELD_FOR);
            }
            let step = self.offer.rules.next_step(&mut decided, commands, clocks.read());
            let goes_on = match step {
                Step::Wait(wait) if decided == before => self.idle(wait, clocks).await,
                step => {
                    let carried_out =
                        self.carry_out((step, commands), (&before, decided), &ledger, work, clocks);
                    self.while_held(carried_out).await.transpose()? == Some(true)
                }
            };
            if !goes_on {
                break;
            }
        }
        Ok(Duration::ZERO)
    }

    /// Waits for `wait`, a new command or a step of the wall clock. Returns whether to keep the lock.
    async fn idle(&self, wait: Duration, clocks: &mut Clocks) -> bool {
        tokio::select! {
            biased;
            () = self.tenancy.lock.told_to_end(true) => false,
            () = self.commands_changed.notified() => true,
            () = clocks.sleep(wait) => true,
        }
    }

    /// Writes the first record of this holder. Returns `None` if it should yield instead.
    async fn take_over(&self, clocks: &mut Clocks) -> Result<Option<Ledger<S>>, LedgerError> {
        let Offer { store, rules, .. } = self.offer;
        let stored = Stored::read(store, matches!(rules.schedule, Schedule::Every(_))).await?;
        let commands = self.commands().await?;
        let token = self.tenancy.lock.token();
        let before = stored.record.clone().unwrap_or_default();
        clocks.take_over();
        if clocks.should_yield(self.job(), rules, &before, commands) {
            return Ok(None);
        }
        let found = Found { record: stored.record.clone(), last: stored.last, commands };
        let first = rules.take_over(found, token.0, clocks.read().wall);
        let ledger = Ledger::open(store.clone(), &stored, first.clone()).await?;
        tracing::info!(job = self.job(), %token, "this node runs the job");
        report(self.job(), &before, &first);
        Ok(Some(ledger))
    }

    /// Stores the decision and acts on it. Returns whether to keep the lock.
    async fn carry_out<F, W>(
        &self,
        (step, commands): (Step, Commands),
        (before, mut decided): (&Record, Record),
        ledger: &Arc<Ledger<S>>,
        work: &mut F,
        clocks: &mut Clocks,
    ) -> Result<bool, LedgerError>
    where
        F: FnMut(Attempt<S>) -> W + Send,
        W: Future<Output = Result<(), String>> + Send,
    {
        let Offer { store, rules, node, .. } = self.offer;
        if let (Step::Attempt, Some(run)) = (step, &mut decided.run) {
            run.node = node.clone().unwrap_or_default();
            run.token = self.tenancy.lock.token().0;
            clocks.attempt_begins();
        }
        ledger.change(|record| record.clone_from(&decided)).await?;
        report(self.job(), before, &decided);
        let (Step::Attempt, Some(run)) = (step, &decided.run) else { return Ok(true) };
        if run.request.is_some() {
            let key = reserved_names::job_commands(self.job());
            let clear =
                |commands: &mut Commands| _ = commands.run.take_if(|id| Some(*id) == run.request);
            store.patiently(|| Box::pin(edit(&store.service, &key, clear))).await?;
        }
        // A shutdown may have begun during these writes.
        let (ending, has_returned) = if self.tenancy.lock.is_ending() {
            (Ending::Interrupted, false)
        } else {
            self.attempt(run, commands.paused, ledger, work).await?
        };
        let rests = ending == Ending::Succeeded && rules.is_continuous();
        let ending = if ending == Ending::Succeeded && mutant!("job-not-recorded") {
            Ending::Interrupted
        } else {
            ending
        };
        let before = ledger.record().await;
        let now = clocks.read().wall;
        ledger.change(|record| rules.end_attempt(record, ending, now)).await?;
        report(self.job(), &before, &ledger.record().await);
        clocks.attempt_ends();
        if rests {
            let _ = tokio::time::timeout(RESTART, self.tenancy.lock.told_to_end(true)).await;
        }
        // Work that was dropped may have left tasks behind, and only a new token fences those off.
        Ok(has_returned)
    }

    /// Calls the work. Also returns whether it ended by itself.
    async fn attempt<F, W>(
        &self,
        run: &OpenRun,
        was_paused: bool,
        ledger: &Arc<Ledger<S>>,
        work: &mut F,
    ) -> Result<(Ending, bool), LedgerError>
    where
        F: FnMut(Attempt<S>) -> W + Send,
        W: Future<Output = Result<(), String>> + Send,
    {
        let (Offer { timeout, finish_within, .. }, lock) = (self.offer, &self.tenancy.lock);
        let attempt = Attempt {
            lock: lock.clone(),
            ledger: ledger.clone(),
            due: run.due,
            number: run.attempt,
        };
        let span = tracing::info_span!("quorate.job", name = self.job(), attempt = run.attempt);
        let interrupted = async {
            lock.told_to_end(false).await;
            sleep(*finish_within).await;
        };
        let timed_out = async {
            let Some(timeout) = timeout else { return pending().await };
            sleep(*timeout).await;
            Ending::Failed(format!("timed out after {timeout:?}"))
        };
        Ok(tokio::select! {
            biased;
            result = catch(async { work(attempt).await }.instrument(span)) => {
                (result.flatten().map_or_else(Ending::Failed, |()| Ending::Succeeded), true)
            }
            ending = timed_out => (ending, false),
            () = interrupted => (Ending::Interrupted, false),
            cancelled = self.obey(run, was_paused) => cancelled.map(|()| (Ending::Cancelled, false))?,
            Err(error) = self.forgive(ledger) => return Err(error),
        })
    }

    /// Follows the commands during an attempt. Returns when the run is cancelled.
    /// `was_paused` is true if an operator asked for this attempt during a pause.
    async fn obey(&self, run: &OpenRun, mut was_paused: bool) -> Result<(), Unanswered> {
        loop {
            self.commands_changed.notified().await;
            let commands = self.commands().await?;
            if commands.cancel == Some(run.due) {
                return Ok(());
            }
            if commands.paused && !was_paused && self.offer.rules.is_continuous() {
                self.tenancy.end();
            }
            was_paused = commands.paused;
        }
    }

    /// Forgets the failures of a continuous job once it has run for a while.
    async fn forgive(&self, ledger: &Ledger<S>) -> Result<(), LedgerError> {
        if self.offer.rules.is_continuous() {
            sleep(FORGIVE_AFTER).await;
            ledger
                .change(|record| {
                    record.run.iter_mut().for_each(|run| (run.failures, run.error) = (0, None));
                })
                .await?;
        }
        Ok(())
    }
}

/// Logs what went wrong between two records.
fn report(job: &str, before: &Record, after: &Record) {
    if after.missed > before.missed {
        let missed = after.missed - before.missed;
        let first_ms = before.next;
        tracing::warn!(
            job,
            missed,
            first_ms,
            "due times were missed: the job was down, paused or still running"
        );
    }
    let failures = before.run.as_ref().map_or(0, |run| run.failures);
    match (&after.run, after.history.first().filter(|past| Some(*past) != before.history.first())) {
        (Some(run), _) if run.failures > failures => {
            let attempt = run.attempt;
            let error = run.error.as_deref();
            tracing::warn!(job, attempt, error, "a run of the job failed and will be retried");
        }
        (_, Some(past)) if past.outcome == Outcome::GaveUp => {
            let attempts = past.attempts;
            let error = past.error.as_deref();
            tracing::error!(job, attempts, error, "a run of the job failed and was given up");
        }
        (_, Some(past)) if past.outcome != Outcome::Succeeded => {
            tracing::info!(job, outcome = ?past.outcome, due_ms = past.due_ms, "a run of the job did not finish");
        }
        _ => {}
    }
}

/// The pause before a continuous job runs again, and its default time to finish.
const RESTART: Duration = Duration::from_secs(1);

/// Leaves time to record and release within the 30 s that Kubernetes gives a pod.
const FINISH_WITHIN: Duration = Duration::from_secs(20);

/// How long a shutdown waits for the store to record an attempt.
const RECORD_WITHIN: Duration = Duration::from_secs(3);

const FORGIVE_AFTER: Duration = Duration::from_secs(60);
const WATCH_FOR: Duration = Duration::from_secs(50);
const YIELD_FOR: Duration = Duration::from_secs(1);
