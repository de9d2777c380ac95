//! The loop of every job: it waits for the lock, and then carries out what the [`Rules`] decide.

use std::future::pending;
use std::pin::pin;
use std::sync::{Arc, PoisonError};
use std::time::Duration;

use futures_util::FutureExt as _;
use quorate_core::internal::reserved_names;
use quorate_core::{LockService, Unanswered, entropy, mutant};
use tokio::sync::{Notify, watch};
use tokio::time::sleep;
use tracing::Instrument as _;

use super::clocks::{Clocks, warn_of_fast_holder};
use super::commands::Commands;
use super::index::JobIndex;
use super::job_lock::{JobLock, read_commands};
use super::owner_name::owner_name;
use super::record::{OpenRun, Outcome, Record};
use super::record_writer::{RecordError, RecordWriter, Stored};
use super::rules::{AttemptOrder, Inherited, Rules, Schedule, Step, obsolete_retry};
use super::spread::placement::{ASSIGNEE_HEAD_START, Placement};
use super::store_retries::{RetryingStore, edit};
use super::thread_work::ThreadWork;
use super::watches::{WATCH_FOR, Watches};
use super::{Job, admission};
use crate::guard::Lock;
use crate::paused_time::check_interval;
use crate::work::{Ending, FORGIVE_AFTER, run_attempt};

/// What the work of a job gets for one attempt.
#[cfg_attr(not(feature = "cron"), expect(dead_code))]
pub(super) struct Attempt<S> {
    pub(super) lock: Arc<Lock<S>>,
    pub(super) writer: Arc<RecordWriter>,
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
    let Job {
        service,
        name,
        node,
        ttl,
        timeout,
        finish_within,
        index,
        watches,
        spread,
        until,
        thread,
        ..
    } = job;
    let thread = thread.into_inner().unwrap_or_else(PoisonError::into_inner);
    let default = if rules.is_continuous() { RESTART } else { FINISH_WITHIN };
    let finish_within = finish_within.unwrap_or(default);
    let can_retry = rules.attempts.is_none_or(|attempts| attempts > 1);
    let signal = until.into_inner().unwrap_or_else(PoisonError::into_inner);
    let signal = signal.unwrap_or_else(|| Box::pin(pending()));
    let mut stop = pin!(async {
        tokio::select! {
            biased;
            () = signal => Stop::Signalled,
            () = service.stopping() => Stop::WithService,
        }
    });

    let _offered = index.offer(&name);
    let admission = async {
        if let Some(spread) = &spread {
            spread.check_name(&service, &name).await?;
        }
        admission::list(&service, &index, &name).await
    };
    let admitted = tokio::select! {
        biased;
        stop = &mut stop => return stop.conclude(&service, Ok(())).await,
        admitted = Box::pin(admission) => admitted,
    };
    if admitted.is_err() {
        return Stop::WithService.conclude(&service, admitted).await;
    }

    let offer = Offer {
        store: RetryingStore::new(service.clone(), &name),
        rules,
        node,
        ttl,
        timeout,
        finish_within,
        index: Arc::clone(&index),
        watches,
        // `spread` must outlast the offer, or a later job would make this process a second member.
        placement: spread
            .as_ref()
            .map(|spread| spread.offer(&name, can_retry, ttl, service.clone())),
        thread,
        is_stopping: watch::Sender::new(false),
    };
    let mut cause = Stop::WithService;
    let shutdown = async {
        cause = stop.await;
        offer.is_stopping.send_replace(true);
        if let Some(placement) = &offer.placement {
            placement.withdraw();
        }
        pending().await
    };
    let ended = tokio::select! {
        biased;
        never = shutdown => never,
        ended = Box::pin(offer.serve(&mut work)) => ended,
    };
    if let Some(placement) = offer.placement {
        placement.leave().await;
    }
    cause.conclude(&service, ended).await
}

/// Why a job shuts down.
enum Stop {
    Signalled,
    WithService,
}

impl Stop {
    /// The result of an offer that has `ended`.
    async fn conclude(
        self,
        service: &impl LockService,
        ended: Result<(), Unanswered>,
    ) -> Result<(), Unanswered> {
        match (ended, self) {
            (Ok(()), Self::Signalled) => Ok(()),
            (Ok(()) | Err(Unanswered::Stopped), _) => service.stopped().await,
            (Err(error), _) => Err(error),
        }
    }
}

/// One process's offer to run a job. It lasts until the job is shut down, whether or not the process holds the lock.
struct Offer<S> {
    store: RetryingStore<S>,
    rules: Rules,
    node: Option<String>,
    ttl: Duration,
    timeout: Option<Duration>,
    finish_within: Duration,
    index: Arc<JobIndex>,
    watches: Arc<Watches>,
    /// `None` unless the job is part of a spread.
    placement: Option<Placement>,
    /// `None` if dropping the work's future stops it.
    thread: Option<ThreadWork>,
    is_stopping: watch::Sender<bool>,
}

impl<S: LockService + Clone + 'static> Offer<S> {
    /// Competes for the lock, and runs the job whenever it has won, until a shutdown begins.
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
                if let Some(thread) = &self.thread {
                    thread.until_callable(&self.store.job).await;
                }
                let owner = owner_name(self.node.as_deref(), instance, number);
                // Otherwise two broken nodes could pass the job back and forth, past a healthy one that is slower.
                let head_start = if pause.is_zero() { Duration::ZERO } else { HEAD_START };
                let Self { store, watches, ttl, placement, .. } = self;
                JobLock::acquire(store, watches, owner, *ttl, head_start, placement.as_ref()).await
            };
            let job_lock = tokio::select! {
                biased;
                () = self.stopping() => break,
                job_lock = acquire => job_lock?,
                never = warn_of_fast_holder(&self.store), if !self.rules.is_continuous() => match never {},
            };
            let stop_within = self.finish_within.saturating_add(RECORD_WITHIN * 2);
            let _delay = self.store.service.delay_stop(stop_within);
            let holder =
                JobHolder { offer: self, job_lock: &job_lock, commands_changed: Notify::new() };
            let held = holder.hold(work, &mut clocks).await;
            job_lock.release().await;
            pause = match held {
                Ok(pause) => pause,
                Err(RecordError::Store(error)) => return Err(error),
                Err(error) => {
                    tracing::error!(job = &*self.store.job, %error, "this node is giving up the job for a while");
                    if matches!(error, RecordError::Conflict) {
                        PAUSE_AFTER_CONFLICT
                    } else {
                        PAUSE_AFTER_UNREADABLE
                    }
                }
            };
        }
        Ok(())
    }

    /// How long a holder that distrusts its clock stays away. The others first wait for the job's assignee, which it may be.
    fn pause_after_doubt(&self) -> Duration {
        if self.placement.is_some() { YIELD_FOR + ASSIGNEE_HEAD_START } else { YIELD_FOR }
    }

    /// Returns when the job should move to its assignee, if it `may_move` now.
    async fn handover(&self, may_move: bool) {
        match &self.placement {
            Some(placement) if may_move => placement.handover().await,
            _ => pending().await,
        }
    }

    async fn stopping(&self) {
        // The sender is `self`, so this never fails.
        let _ = self.is_stopping.subscribe().wait_for(|is_stopping| *is_stopping).await;
    }
}

/// What the holder does with the job's lock after a step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum AfterStep {
    Keep,
    Release,
    /// Releases the lock, and leaves it to other nodes for a moment.
    Yield,
}

impl AfterStep {
    /// Work that did not succeed may have left tasks behind, and only a new token fences those off. A failure may also be
    /// the fault of this node, so another one should try next.
    fn of_attempt(ending: &Ending) -> Self {
        match ending {
            Ending::Succeeded => Self::Keep,
            Ending::Cancelled | Ending::Interrupted => Self::Release,
            Ending::Failed(_) if mutant!("failure-keeps-lock") => Self::Keep,
            Ending::Failed(_) => Self::Yield,
        }
    }
}

/// A step that the [`Rules`] have chosen, and what it does to the record.
struct Decision {
    step: Step,
    before: Record,
    after: Record,
}

/// An [`Offer`] while it holds the job's lock.
struct JobHolder<'a, S> {
    offer: &'a Offer<S>,
    job_lock: &'a JobLock<S>,
    commands_changed: Notify,
}

impl<S: LockService + Clone + 'static> JobHolder<'_, S> {
    fn job(&self) -> &str {
        &self.offer.store.job
    }

    /// Runs the job while this process holds the lock. Returns how long to pause before competing for it again.
    async fn hold<F, W>(&self, work: &mut F, clocks: &mut Clocks) -> Result<Duration, RecordError>
    where
        F: FnMut(Attempt<S>) -> W + Send,
        W: Future<Output = Result<(), String>> + Send,
    {
        let shutdown = async {
            self.offer.stopping().await;
            self.job_lock.end();
            // A store that does not respond must not delay the shutdown without limit.
            sleep(self.offer.finish_within.saturating_add(RECORD_WITHIN)).await;
            tracing::warn!(
                job = self.job(),
                "could not record the end of an attempt before the shutdown"
            );
        };
        tokio::select! {
            biased;
            () = shutdown => Ok(Duration::ZERO),
            pause = self.follow(work, clocks) => pause,
            Err(error) = self.watch_commands() => Err(error.into()),
        }
    }

    /// Notifies `commands_changed` whenever the commands have changed. Returns only on an error.
    ///
    /// The result of a wait is only a hint, so the commands are read again after each one, even if it has failed.
    async fn watch_commands(&self) -> Result<(), Unanswered> {
        let Offer { store, watches, .. } = self.offer;
        let key = reserved_names::job_commands(self.job());
        let mut watch = watches.watch(&store.service, &key);
        let mut known = None;
        loop {
            watch.changed(check_interval(WATCH_FOR)).await?;
            let stored = Some(watches.in_turn(store.read(&key)).await?);
            if stored != known {
                known = stored;
                self.commands_changed.notify_one();
            }
        }
    }

    async fn commands(&self) -> Result<Commands, Unanswered> {
        read_commands(&self.offer.store, self.offer.placement.as_ref()).await
    }

    /// Runs `step` unless the lock is lost first.
    async fn while_held<T>(&self, step: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            () = self.job_lock.guard.lost() => {
                tracing::warn!(job = self.job(), "this node has lost the job's lock");
                None
            }
            done = step => Some(done),
        }
    }

    /// Takes the job over, and then carries out one decision after the other. Returns the same pause as
    /// [`hold`](Self::hold).
    async fn follow<F, W>(&self, work: &mut F, clocks: &mut Clocks) -> Result<Duration, RecordError>
    where
        F: FnMut(Attempt<S>) -> W + Send,
        W: Future<Output = Result<(), String>> + Send,
    {
        let Some(taken_over) = self.while_held(self.take_over(clocks)).await else {
            return Ok(Duration::ZERO);
        };
        let Some(writer) = taken_over? else { return Ok(self.offer.pause_after_doubt()) };
        let writer = Arc::new(writer);
        while let Some(commands) = self.while_held(self.commands()).await {
            let commands = commands?;
            let before = writer.record().await;
            let is_between_runs = before.run.is_none();
            let must_move = self.offer.handover(is_between_runs).now_or_never().is_some();
            if self.job_lock.guard.is_ending() || must_move {
                break;
            }
            if clocks.should_yield(self.job(), &self.offer.rules, &before, commands) {
                return Ok(self.offer.pause_after_doubt());
            }
            if let Some(due) = obsolete_retry(&before, commands) {
                let dropped = self.edit_commands(move |commands| commands.drop_retry(due));
                self.while_held(dropped).await.transpose()?;
                continue;
            }
            let mut after = before.clone();
            let step = self.offer.rules.next_step(&mut after, commands, clocks.read());
            let after_step = match step {
                Step::Wait(wait) if after == before => {
                    self.idle(wait, is_between_runs, clocks).await
                }
                Step::Wait(_) | Step::Attempt => {
                    let decision = Decision { step, before, after };
                    let carried_out = self.carry_out(decision, &writer, work, clocks);
                    self.while_held(carried_out).await.unwrap_or(Ok(AfterStep::Release))?
                }
            };
            match after_step {
                AfterStep::Keep => {}
                AfterStep::Release => break,
                AfterStep::Yield => return Ok(YIELD_FOR),
            }
        }
        Ok(Duration::ZERO)
    }

    /// Waits until `wait` has passed, a new command arrives, the wall clock jumps, or the job must move.
    async fn idle(&self, wait: Duration, is_between_runs: bool, clocks: &mut Clocks) -> AfterStep {
        tokio::select! {
            biased;
            () = self.job_lock.guard.told_to_end_or_lost() => AfterStep::Release,
            () = self.offer.handover(is_between_runs) => AfterStep::Release,
            () = self.commands_changed.notified() => AfterStep::Keep,
            () = clocks.sleep(wait) => AfterStep::Keep,
        }
    }

    /// Writes the first record of this holder. Returns `None` if it should yield instead.
    async fn take_over(&self, clocks: &mut Clocks) -> Result<Option<RecordWriter>, RecordError> {
        let Offer { store, rules, index, .. } = self.offer;
        let is_periodic = matches!(rules.schedule, Schedule::Every(_));
        let stored = Stored::read(store, is_periodic).await?;
        let commands = self.commands().await?;
        let token = self.job_lock.guard.token();
        let before = stored.record.clone().unwrap_or_default();
        // The job may have been forgotten since it was offered, and a record must never be without its name in the list.
        if before.holder.is_none() {
            index.add(store).await?;
        }
        clocks.take_over();
        if clocks.should_yield(self.job(), rules, &before, commands) {
            return Ok(None);
        }
        let inherited = Inherited {
            record: stored.record.clone(),
            last_run_began: stored.last_run_began,
            commands,
        };
        let first = rules.take_over(inherited, token.0, clocks.read().wall);
        let writer = RecordWriter::open(store.erased(), &stored, first.clone()).await?;
        let instance = self.offer.node.as_deref();
        tracing::info!(job = self.job(), instance, %token, "this node runs the job");
        report(self.job(), &before, &first);
        Ok(Some(writer))
    }

    /// Stores the decision, and then runs the attempt that it calls for, if any.
    async fn carry_out<F, W>(
        &self,
        decision: Decision,
        writer: &Arc<RecordWriter>,
        work: &mut F,
        clocks: &mut Clocks,
    ) -> Result<AfterStep, RecordError>
    where
        F: FnMut(Attempt<S>) -> W + Send,
        W: Future<Output = Result<(), String>> + Send,
    {
        let Decision { step, before, mut after } = decision;
        if step == Step::Attempt
            && let Some(run) = &mut after.run
        {
            run.node = self.offer.node.clone().unwrap_or_default();
            run.token = self.job_lock.guard.token().0;
            clocks.attempt_begins();
        }
        writer.change(|record| record.clone_from(&after)).await?;
        report(self.job(), &before, &after);
        if step != Step::Attempt {
            return Ok(AfterStep::Keep);
        }
        let Some(run) = &after.run else { return Ok(AfterStep::Keep) };
        if let Some(request) = run.request {
            self.edit_commands(|commands| commands.fulfil(request, run.due)).await?;
        }

        // A shutdown may have begun during these writes.
        let ending = if self.job_lock.guard.is_ending() {
            Ending::Interrupted
        } else {
            self.attempt(run, writer, work).await?
        };
        let after_step = AfterStep::of_attempt(&ending);
        let pauses_before_restart = ending == Ending::Succeeded && self.offer.rules.is_continuous();
        self.record_ending(ending, writer, clocks).await?;
        if pauses_before_restart {
            let _ = tokio::time::timeout(RESTART, self.job_lock.guard.told_to_end_or_lost()).await;
        }
        Ok(after_step)
    }

    async fn edit_commands(
        &self,
        change: impl Fn(&mut Commands) + Send + Copy,
    ) -> Result<(), Unanswered> {
        let store = &self.offer.store;
        let key = reserved_names::job_commands(self.job());
        store.patiently(|| Box::pin(edit(&store.service, &key, change))).await
    }

    /// Stores how an attempt has ended.
    async fn record_ending(
        &self,
        mut ending: Ending,
        writer: &RecordWriter,
        clocks: &mut Clocks,
    ) -> Result<(), RecordError> {
        if ending == Ending::Succeeded && mutant!("job-not-recorded") {
            ending = Ending::Interrupted;
        }
        let rules = &self.offer.rules;
        let before = writer.record().await;
        let now = clocks.read().wall;
        writer.change(|record| rules.end_attempt(record, ending, now)).await?;
        report(self.job(), &before, &writer.record().await);
        clocks.attempt_ends();
        Ok(())
    }

    /// Calls the work. Its future is dropped at the timeout, when it is cancelled, or when its time to finish is over.
    async fn attempt<F, W>(
        &self,
        run: &OpenRun,
        writer: &Arc<RecordWriter>,
        work: &mut F,
    ) -> Result<Ending, RecordError>
    where
        F: FnMut(Attempt<S>) -> W + Send,
        W: Future<Output = Result<(), String>> + Send,
    {
        let Offer { timeout, thread, .. } = self.offer;
        let lock = &self.job_lock.guard;
        let attempt = Attempt {
            lock: lock.clone(),
            writer: writer.clone(),
            due: run.due,
            number: run.attempt,
        };
        let span = tracing::info_span!("quorate.job", name = self.job(), attempt = run.attempt);
        let timed_out = async {
            let Some(timeout) = timeout else { return pending().await };
            sleep(*timeout).await;
            Ending::Failed(format!("timed out after {timeout:?}"))
        };
        let work = async { work(attempt).await };
        let is_stopping = || *self.offer.is_stopping.borrow();
        let ending = tokio::select! {
            biased;
            ending = run_attempt(lock, work, is_stopping).instrument(span) => ending,
            ending = timed_out => ending,
            interrupted = self.time_to_finish_is_over(writer) => {
                interrupted?;
                Ending::Interrupted
            }
            cancelled = self.obey_commands(run) => {
                cancelled?;
                Ending::Cancelled
            }
            Err(error) = self.forgive_failures(writer) => return Err(error),
        };
        if let Some(thread) = thread {
            thread.wait_for_return(self.job(), writer, *timeout).await?;
        }
        Ok(ending)
    }

    /// Returns when the work has been told to end, and has had its time to finish.
    async fn time_to_finish_is_over(&self, writer: &RecordWriter) -> Result<(), RecordError> {
        tokio::select! {
            biased;
            () = self.job_lock.guard.told_to_end() => {}
            () = self.offer.handover(self.offer.rules.is_continuous()) => self.job_lock.end(),
        }
        match &self.offer.thread {
            Some(thread) => match thread.follow_finish(self.job(), writer).await? {},
            None => sleep(self.offer.finish_within).await,
        }
        Ok(())
    }

    /// Follows the commands during an attempt. Returns when the run is cancelled.
    async fn obey_commands(&self, run: &OpenRun) -> Result<(), Unanswered> {
        let mut ignored_pause = run.during_pause;
        loop {
            self.commands_changed.notified().await;
            let commands = self.commands().await?;
            match self.offer.rules.order_for_attempt(run, commands, &mut ignored_pause) {
                AttemptOrder::Cancel => return Ok(()),
                AttemptOrder::Finish => self.job_lock.end(),
                AttemptOrder::Continue => {}
            }
        }
    }

    /// Forgets the failures of a continuous job once it has run for a while.
    async fn forgive_failures(&self, writer: &RecordWriter) -> Result<(), RecordError> {
        if !self.offer.rules.is_continuous() {
            return Ok(());
        }
        sleep(FORGIVE_AFTER).await;
        let forgive = |record: &mut Record| {
            if let Some(run) = &mut record.run {
                run.failures = 0;
                run.lost_nodes = 0;
                run.error = None;
            }
        };
        writer.change(forgive).await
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
    let newly_ended = after.history.first().filter(|past| Some(*past) != before.history.first());
    match (&after.run, newly_ended) {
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

/// How long a process stays away from the lock after another node has changed the record under it.
const PAUSE_AFTER_CONFLICT: Duration = Duration::from_secs(1);

/// How long a process that cannot read the record leaves the lock to nodes that may be able to.
const PAUSE_AFTER_UNREADABLE: Duration = Duration::from_secs(16);

/// How long a holder whose attempt has failed, or that distrusts its clock, leaves the lock to other nodes.
const YIELD_FOR: Duration = Duration::from_secs(1);

/// How long a process that has given the job up lets others go first, whenever the lock becomes free again.
const HEAD_START: Duration = Duration::from_millis(500);
