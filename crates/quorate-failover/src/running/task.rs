//! The task that drives one agent.

use std::collections::VecDeque;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use quorate_core::{
    BootClock, Clock as _, FencingToken, LockService, Machine as _, NodeId, Outbox, Unanswered,
};
use quorate_lock::{Keeper, Lock as Guard};
use tokio::sync::{Notify, mpsc, oneshot, watch};
use tokio::task::{JoinError, JoinSet};
use tokio::time::{Instant, timeout, timeout_at};

use super::host::Host;
use super::lock_service_calls::Group;
use super::role::Role;
use crate::agent::Agent;
use crate::config::HANDOVER;
use crate::fitness::Assessment;
use crate::io::{Input, Lock, Output};
use crate::status::FailoverStatus;
use crate::view::View;

/// A request to the task.
pub(super) enum Command<S> {
    /// The caller waits for the role.
    Wait(oneshot::Sender<Granted<S>>),
    /// A caller has given up.
    Left,
    Healthy(bool),
    /// The epoch whose handover has no limit, if any.
    ProlongHandover(Option<FencingToken>),
    /// The state of failover in a view that the caller has just read, or in the last view of the agent.
    Status(Option<Box<View>>, oneshot::Sender<FailoverStatus>),
    /// The caller wants to use the lock service.
    Group(oneshot::Sender<Group<S>>),
    Problem(oneshot::Sender<Option<Unanswered>>),
    Stop,
}

/// The role of the primary, for a waiting program.
pub(super) struct Granted<S> {
    pub(super) guard: Guard<S>,
    pub(super) role: watch::Receiver<Role>,
    /// Ends the role although the guard may still exist.
    pub(super) revoke: Arc<Notify>,
    pub(super) node: NodeId,
    pub(super) group: Group<S>,
}

/// A program that acts as primary.
struct Program {
    keeper: Keeper,
    /// `None` once the role is lost.
    role: Option<watch::Sender<Role>>,
    revoke: Arc<Notify>,
    revoked_at: Option<Instant>,
}

/// The response for the agent, and the reason if the service gave none.
type Answer = (Option<Input>, Option<Unanswered>);

pub(super) struct Task<S> {
    group: Group<S>,
    agent: Agent,
    host: Option<Box<dyn Host>>,
    /// The program's own report.
    is_reported_healthy: bool,
    /// The latest recheck, while it runs.
    recheck: JoinSet<()>,
    out: Outbox<Output>,
    waiters: VecDeque<oneshot::Sender<Granted<S>>>,
    program: Option<Program>,
    /// The program has finished, and wants to know when the lock is released.
    finished: Option<Keeper>,
    calls: JoinSet<Answer>,
    /// The task ends only after these.
    releases: JoinSet<Answer>,
    /// Why the service does not respond.
    trouble: Option<Unanswered>,
    /// Why the latest renewal of the role has failed.
    renewal_error: Option<String>,
    /// The attempts in a row to acquire the role that got no response.
    failed_acquisitions: u64,
    is_stopping: bool,
    has_service_stopped: bool,
    /// Set if a call of the lock service has panicked, which stops the agent.
    panic: Option<Unanswered>,
    has_handles: bool,
}

impl<S: LockService + Clone + 'static> Task<S> {
    pub(super) fn new(group: Group<S>, agent: Agent, host: Option<Box<dyn Host>>) -> Self {
        Self {
            group,
            agent,
            host,
            is_reported_healthy: true,
            recheck: JoinSet::new(),
            out: Outbox::new(),
            waiters: VecDeque::new(),
            program: None,
            finished: None,
            calls: JoinSet::new(),
            releases: JoinSet::new(),
            trouble: None,
            renewal_error: None,
            failed_acquisitions: 0,
            is_stopping: false,
            has_service_stopped: false,
            panic: None,
            has_handles: true,
        }
    }

    /// Runs until the node or the service stops, or no handle and no program is left.
    pub(super) async fn run(
        mut self,
        mut commands: mpsc::Receiver<Command<S>>,
        failure: Arc<OnceLock<Unanswered>>,
    ) {
        let service = self.group.service.clone();
        let mut service_stopping = service.stopping();
        let lease = self.agent.config().policy.lease();
        // If the process exited before the release, the next primary would have to wait for the lease to expire.
        let delay = service.delay_stop(self.agent.handover() + lease);
        let sleep_max = if self.host.is_some() {
            SLEEP_MAX.min(lease / ASSESSMENTS)
        } else {
            quorate_lock::internal::check_interval(SLEEP_MAX)
        };
        while !self.is_stopping || self.program.is_some() {
            let left = self.agent.deadline().map(|at| at.since(BootClock.now()));
            tokio::select! {
                // The deadline is first, so that many commands cannot delay it.
                biased;
                // Tokio's timers stop in suspend, so read the clock often.
                () = tokio::time::sleep(left.unwrap_or(sleep_max).min(sleep_max)) => {
                    self.update_health();
                    self.agent.wake(BootClock.now(), &mut self.out);
                    self.perform();
                }
                () = &mut service_stopping, if !self.is_stopping => {
                    self.has_service_stopped = true;
                    self.stop();
                }
                command = commands.recv(), if self.has_handles => self.command(command),
                Some(answer) = self.calls.join_next() => self.answered(answer),
                Some(answer) = self.releases.join_next() => self.answered(answer),
                Some(_) = self.recheck.join_next() => {
                    self.agent.eligibility.end_recheck();
                    self.assess(self.assessment());
                }
                () = finished(self.program.as_mut(), lease) => {
                    self.finished = self.program.take().map(|program| program.keeper);
                    self.tell(Input::Finished);
                }
            }
            // A stop doesn't wait forever for a guard whose role is gone.
            if self.is_stopping
                && let Some(program) = self.program.as_mut().filter(|it| it.role.is_none())
            {
                program.revoked_at.get_or_insert_with(Instant::now);
            }
            if !self.has_handles && self.program.is_none() && !self.is_stopping {
                self.stop();
            }
        }
        drop(service_stopping);
        self.leave(lease).await;
        drop(delay);
        if let Some(panic) = self.panic {
            failure.get_or_init(|| panic);
        } else if self.has_service_stopped
            && let Err(error) = self.group.service.stopped().await
        {
            failure.get_or_init(|| error);
        }
    }

    /// Waits until the locks are released, so that others can take over, and withdraws this node as a candidate.
    async fn leave(&mut self, lease: Duration) {
        let group = self.group.clone();
        let node = self.agent.me().clone();
        self.releases.spawn(async move { (None, group.withdraw(&node, lease).await.err()) });
        if self.agent.is_acquiring()
            && let Some(ticket) = self.acquired_ticket().await
        {
            self.perform_one(Output::Release { lock: Lock::Primary, ticket }, lease);
        }
        self.calls.abort_all();
        while self.releases.join_next().await.is_some() {}
    }

    /// Waits for the request for the primary's lock that is in flight, and discards all other responses.
    async fn acquired_ticket(&mut self) -> Option<FencingToken> {
        while let Some(answer) = self.calls.join_next().await {
            if let Ok((Some(Input::Locked { lock: Lock::Primary, reply, .. }), _)) = answer {
                return reply.flatten();
            }
        }
        None
    }

    fn answered(&mut self, answer: Result<Answer, JoinError>) {
        if let Err(error) = &answer
            && error.is_panic()
        {
            self.panic = Some(Unanswered::Refused(format!("the lock service has failed: {error}")));
        }
        // Without a response the agent would wait forever, so it stops.
        let (input, error) = answer.unwrap_or((None, Some(Unanswered::Stopped)));
        self.note_role_call(input.as_ref(), error.as_ref());
        // The locks may work while the record is refused, so only reading it ends a refusal.
        let is_refused = matches!(self.trouble, Some(Unanswered::Refused(_)));
        if error.is_some() || !is_refused || matches!(input, Some(Input::Seen(_))) {
            self.note(error);
        }
        if let Some(input) = input {
            self.tell(input);
        }
    }

    /// Keeps track of the calls for the primary's lock, so that the log can say why this node isn't primary.
    fn note_role_call(&mut self, input: Option<&Input>, error: Option<&Unanswered>) {
        match (input, error) {
            (Some(Input::Extended { lock: Lock::Primary, reply: Some(false), .. }), _) => {
                self.renewal_error = Some("its lock has expired or was released".to_owned());
            }
            (Some(Input::Extended { lock: Lock::Primary, .. }), _) => {
                self.renewal_error = error.map(Unanswered::to_string);
            }
            (Some(Input::Locked { lock: Lock::Primary, .. }), None) => self.failed_acquisitions = 0,
            (Some(Input::Locked { lock: Lock::Primary, .. }), Some(error)) => {
                self.failed_acquisitions += 1;
                if self.failed_acquisitions == WARN_AT_FAILURES {
                    tracing::warn!(%error, "cannot acquire the primary role; retrying");
                }
            }
            _ => {}
        }
    }

    fn command(&mut self, command: Option<Command<S>>) {
        match command {
            // The dropped sender tells the caller that this node stops.
            Some(Command::Wait(_)) if self.is_stopping => {}
            Some(Command::Wait(waiter)) => {
                self.waiters.push_back(waiter);
                self.tell(Input::Wanted(true));
            }
            Some(Command::Left) => {
                self.waiters.retain(|waiter| !waiter.is_closed());
                self.tell(Input::Wanted(!self.waiters.is_empty()));
            }
            Some(Command::Healthy(is_healthy)) => {
                self.is_reported_healthy = is_healthy;
                self.update_health();
            }
            Some(Command::ProlongHandover(epoch)) => self.agent.prolong_handover(epoch),
            Some(Command::Status(view, answer)) => {
                let now = BootClock.now();
                let mut status = match view {
                    Some(view) => self.agent.status_in(now, &view, true),
                    None => self.agent.status(now),
                };
                if status.primary_node.is_none()
                    && let Some(trouble) = &self.trouble
                {
                    status.reason = format!("{} ({trouble})", status.reason);
                }
                // An error means that the caller has given up.
                let _ = answer.send(status);
            }
            Some(Command::Group(answer)) => drop(answer.send(self.group.clone())),
            Some(Command::Problem(answer)) => drop(answer.send(self.trouble.clone())),
            Some(Command::Stop) => self.stop(),
            // A program may keep running with only its guard.
            None => self.has_handles = false,
        }
    }

    /// Gives up the role. The callers that wait for it learn that this node stops.
    fn stop(&mut self) {
        self.is_stopping = true;
        self.waiters.clear();
        self.tell(Input::Stop);
    }

    /// Remembers why the service does not respond.
    fn note(&mut self, error: Option<Unanswered>) {
        let Some(error) = error else {
            self.trouble = None;
            return;
        };
        if matches!(error, Unanswered::Refused(_)) && self.trouble.as_ref() != Some(&error) {
            tracing::warn!(%error, "failover is not working");
        }
        self.trouble = Some(error.clone());
        if error == Unanswered::Stopped && !self.is_stopping {
            self.has_service_stopped = true;
            self.stop();
        }
    }

    fn update_health(&mut self) {
        let assessment = self.assessment();
        if assessment != *self.agent.eligibility.own() {
            self.assess(assessment);
        }
    }

    fn assessment(&self) -> Assessment {
        let lease = self.agent.config().policy.lease();
        let holder = self.agent.view.as_ref().and_then(|view| view.holder.as_ref()?.node());
        let has_other_primary = holder.is_some_and(|holder| holder != *self.agent.me());
        let of_host = self.host.as_ref().map(|host| host.assess(lease, has_other_primary));
        of_host.unwrap_or(Assessment::FIT).with_report(self.is_reported_healthy)
    }

    fn assess(&mut self, assessment: Assessment) {
        self.agent.assess(BootClock.now(), assessment, &mut self.out);
        self.perform();
    }

    fn update_host(&mut self) {
        let Some(host) = &mut self.host else { return };
        if let Some(view) = &self.agent.view {
            let epoch = self.agent.acting_epoch().filter(|_| self.agent.may_act(BootClock.now()));
            host.follow(epoch, view.record.are_recoveries_paused());
        }
        if self.agent.eligibility.begin_recheck() {
            // A check that is slower than an order lasts must not prevent every move, so its latest result counts.
            let recheck = timeout(HANDOVER, host.recheck());
            self.recheck = JoinSet::new();
            self.recheck.spawn(async { recheck.await.unwrap_or_default() });
        }
    }

    fn tell(&mut self, input: Input) {
        self.update_health();
        self.agent.handle(BootClock.now(), input, &mut self.out);
        self.perform();
    }

    fn perform(&mut self) {
        let lease = self.agent.config().policy.lease();
        while !self.out.is_empty() {
            let outputs: Vec<Output> = self.out.drain().collect();
            for output in outputs {
                self.perform_one(output, lease);
            }
        }
        self.update_host();
    }

    fn perform_one(&mut self, output: Output, lease: Duration) {
        match output {
            Output::Begin { ticket, until } => self.begin(ticket, until),
            Output::Extended { until } => {
                if let Some(program) = &self.program
                    && program.revoked_at.is_none()
                {
                    program.keeper.extended(until);
                    if let Some(role) = &program.role {
                        role.send_modify(|role| role.until = until);
                    }
                }
            }
            Output::End => {
                tracing::info!("the program should finish, because this node gives up the role");
                if let Some(program) = &self.program {
                    if let Some(role) = &program.role {
                        role.send_modify(|role| role.is_ending = true);
                    }
                    program.keeper.end();
                }
            }
            Output::Lost => {
                let error = self.renewal_error.take();
                let cause = error.as_deref().unwrap_or("no renewal was acknowledged in time");
                tracing::warn!(cause, "this node has lost the primary role");
                if let Some(program) = &mut self.program {
                    program.keeper.lost();
                    if let Some(role) = program.role.take() {
                        role.send_modify(|role| role.is_ending = true);
                    }
                }
            }
            Output::Release { lock: Lock::Primary, ticket } => {
                let group = self.group.clone();
                let node = self.agent.me().clone();
                let keeper = self.finished.take();
                self.releases.spawn(async move {
                    let answer = group.release(Lock::Primary, &node, lease, ticket).await;
                    let error = answer.clone().err();
                    if let Some(keeper) = keeper {
                        keeper.released(answer);
                    }
                    (None, error)
                });
            }
            output => {
                let group = self.group.clone();
                let node = self.agent.me().clone();
                let is_release = matches!(output, Output::Release { .. });
                let calls = if is_release { &mut self.releases } else { &mut self.calls };
                calls.spawn(group.call(node, lease, output));
            }
        }
    }

    fn begin(&mut self, ticket: FencingToken, until: quorate_core::Instant) {
        tracing::info!(epoch = %ticket, "this node is the primary");
        let service = self.group.service.clone();
        let (guard, keeper) = Guard::new(service, self.group.primary(), ticket, until);
        let (sender, role) = watch::channel(Role { until, is_ending: false });
        let revoke = Arc::new(Notify::new());
        self.program = Some(Program {
            keeper,
            role: Some(sender),
            revoke: Arc::clone(&revoke),
            revoked_at: None,
        });
        let node = self.agent.me().clone();
        let group = self.group.clone();
        let mut granted = Granted { guard, role, revoke, node, group };
        // If all callers have given up, the dropped guard ends the role.
        while let Some(waiter) = self.waiters.pop_front() {
            match waiter.send(granted) {
                Ok(()) => break,
                Err(back) => granted = back,
            }
        }
        let is_wanted = !self.waiters.is_empty();
        self.agent.handle(BootClock.now(), Input::Wanted(is_wanted), &mut self.out);
    }
}

/// Returns when the program has dropped its guard. If the role is revoked, whoever still has the guard gets a third of the
/// `lease` to stop, as after any other loss of the role. This is cancel safe.
async fn finished(program: Option<&mut Program>, lease: Duration) {
    let Some(program) = program else { return std::future::pending().await };
    if program.revoked_at.is_none() {
        tokio::select! {
            biased;
            () = program.keeper.dropped() => return,
            () = program.revoke.notified() => program.keeper.lost(),
        }
    }
    let revoked_at = *program.revoked_at.get_or_insert_with(Instant::now);
    let _ = timeout_at(revoked_at + lease / 3, program.keeper.dropped()).await;
}

/// The longest sleep without reading the boot clock.
const SLEEP_MAX: Duration = Duration::from_millis(500);

/// How often the host's health is assessed within one lease.
const ASSESSMENTS: u32 = 32;

/// Fewer failed acquisitions are normal while the store elects a leader.
const WARN_AT_FAILURES: u64 = 3;
