//! The agent of one node: holds the lock of the primary, or waits for it.

mod eligibility;
mod lease_renewal;
mod orders;
mod record_changes;
mod step_down;
mod takeover;

use std::time::Duration;

use quorate_core::{FencingToken, Instant, Lease, Machine, NodeId, Outbox, mutant};

use self::eligibility::Eligibility;
use self::takeover::RenewalCount;
use crate::config::{AgentConfig, FailoverMode, FailoverRole, HANDOVER};
use crate::fitness::Assessment;
use crate::io::{Input, Lock, Output, Reply};
use crate::record::Record;
use crate::view::View;

/// During a takeover, an election or another node's write often fails a call. A long lease must not prolong that gap.
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(1);

/// Makes this node the primary when it is its turn, as a [`Machine`] that emits calls of a lock service.
///
/// There is no coordinator: each node runs one agent, and the lock decides between them.
#[derive(Debug)]
pub struct Agent {
    config: AgentConfig,
    /// How long the program may take to finish.
    handover: Duration,
    /// The epoch whose program may take longer than that, because it could not be stopped.
    prolonged: Option<FencingToken>,
    phase: Phase,
    /// Shows the other nodes that this one can become primary.
    ready: Ready,
    is_wanted: bool,
    is_stopping: bool,
    pub(crate) eligibility: Eligibility,
    pub(crate) view: Option<View>,
    pub(crate) seen_at: Option<Instant>,
    /// When to read the view next; `None` while a read is in flight.
    look_at: Option<Instant>,
    /// When the lock of the primary was first seen to be free.
    pub(crate) free_since: Option<Instant>,
    /// When this agent first saw that no candidate is ready.
    pub(crate) deserted_since: Option<Instant>,
    /// When this agent last saw the order change.
    order_since: Instant,
    /// When this agent last saw a pause end.
    resumed_at: Instant,
    /// The start of the wait for a failback: this node is the home and ready, but another one is primary.
    away_since: Option<Instant>,
    /// The number of the last attempt to acquire the lock.
    attempt: u64,
    /// The earliest moment for the next attempt.
    retry_at: Instant,
    write: Write,
    deadline: Option<Instant>,
}

/// Where this agent stands in acquiring, holding and losing the role.
#[derive(Debug, PartialEq, Eq)]
enum Phase {
    /// Another node may be primary.
    Waiting,
    /// A request for the lock is in flight.
    Acquiring,
    /// The lock is held, but the program does not act yet.
    Confirming { held: Held, is_recorded: bool, renewals: RenewalCount },
    /// The program acts.
    Acting { held: Held, ending_since: Option<Instant> },
    /// The program was told to stop at once, and has not confirmed it yet.
    Lost(FencingToken),
}

/// A held lock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Held {
    ticket: FencingToken,
    lease: Lease,
}

/// The lock `ready/<node>`.
#[derive(Debug, PartialEq, Eq)]
enum Ready {
    /// Not held. The next attempt is due at this moment.
    No(Instant),
    Acquiring,
    Yes(Held),
}

/// The last change of the record. The next one waits for the response, and then for a newer view.
#[derive(Debug, PartialEq, Eq)]
enum Write {
    Seen,
    /// It replaces this version.
    Sent(u64),
    Answered,
}

impl Agent {
    /// Creates an agent that starts at `now`. Call `wake` at once.
    #[must_use]
    pub const fn new(config: AgentConfig, now: Instant) -> Self {
        Self {
            config,
            handover: HANDOVER,
            prolonged: None,
            phase: Phase::Waiting,
            ready: Ready::No(now),
            is_wanted: false,
            is_stopping: false,
            eligibility: Eligibility::NEW,
            view: None,
            seen_at: None,
            look_at: Some(now),
            free_since: None,
            deserted_since: None,
            order_since: now,
            resumed_at: now,
            away_since: None,
            attempt: 0,
            retry_at: now,
            write: Write::Seen,
            deadline: Some(now),
        }
    }

    /// Gives the program this time to finish, in place of [`HANDOVER`].
    #[cfg(feature = "tokio")]
    pub(crate) const fn with_handover(mut self, handover: Duration) -> Self {
        self.handover = handover;
        self
    }

    #[cfg(feature = "tokio")]
    pub(crate) const fn handover(&self) -> Duration {
        self.handover
    }

    /// Lifts the limit of the handover for `epoch`, or restores it.
    #[cfg(feature = "tokio")]
    pub(crate) const fn prolong_handover(&mut self, epoch: Option<FencingToken>) {
        self.prolonged = epoch;
    }

    /// Whether the handover of this primary has no limit. A node that stops gives the role up regardless.
    fn is_handover_prolonged(&self) -> bool {
        !self.is_stopping && self.prolonged.is_some_and(|epoch| self.acting_epoch() == Some(epoch))
    }

    /// The settings.
    #[must_use]
    pub const fn config(&self) -> &AgentConfig {
        &self.config
    }

    /// Whether the program of this node acts as primary.
    #[must_use]
    pub const fn is_primary(&self) -> bool {
        matches!(self.phase, Phase::Acting { .. })
    }

    /// Whether a request for the primary's lock is in flight.
    #[cfg(feature = "tokio")]
    pub(crate) const fn is_acquiring(&self) -> bool {
        matches!(self.phase, Phase::Acquiring)
    }

    /// The epoch in which the program of this node acts.
    pub(crate) const fn acting_epoch(&self) -> Option<FencingToken> {
        match &self.phase {
            Phase::Acting { held, .. } => Some(held.ticket),
            _ => None,
        }
    }

    /// Whether the program of this node acts, and either was not asked to finish or keeps the role after a failed stop.
    pub(crate) fn may_act(&self, now: Instant) -> bool {
        let Phase::Acting { held, ending_since } = &self.phase else { return false };
        let is_kept =
            self.is_handover_prolonged() && self.view.as_ref().is_some_and(View::is_role_kept);
        (ending_since.is_none() || is_kept) && now < self.until(held)
    }

    /// When the program must begin to stop, unless the lock is extended.
    fn until(&self, held: &Held) -> Instant {
        held.lease.stop_at(self.config.policy.time_to_stop())
    }

    /// Whether the program was told to stop at once, and has not done so.
    pub(crate) const fn is_overdue(&self) -> bool {
        matches!(self.phase, Phase::Lost(_))
    }

    pub(crate) const fn me(&self) -> &NodeId {
        &self.config.node
    }

    /// As [`Input::Healthy`], with everything that a node knows about its health.
    #[cfg(feature = "tokio")]
    pub(crate) fn assess(&mut self, now: Instant, own: Assessment, out: &mut Outbox<Output>) {
        self.check_lease(now, out);
        self.eligibility.assess(now, own);
        self.step(now, out);
    }

    pub(crate) fn why_not_eligible(&self) -> Option<&str> {
        let own = self.eligibility.own();
        (!own.is_eligible && self.config.role != FailoverRole::Standby).then_some(&own.cause)
    }

    /// A tenth of an interval: the pause between two ranks, and before a renewal is sent again.
    fn step_time(&self) -> Duration {
        self.config.policy.health_check_interval / 10
    }

    /// The pause before the next read or the next attempt to acquire a lock, if the last one has failed.
    fn retry_pause(&self) -> Duration {
        self.step_time().min(RETRY_PAUSE_MAX)
    }

    /// How long the next read waits for a change. A write without a response is repeated only after that read, and no
    /// change may follow it.
    fn look_wait(&self) -> Duration {
        let interval = self.config.policy.health_check_interval;
        let is_taking_over = matches!(self.phase, Phase::Acquiring | Phase::Confirming { .. });
        if (is_taking_over || self.write != Write::Seen)
            && !mutant!("failover-sleeps-on-lost-write")
        {
            interval.min(RETRY_PAUSE_MAX)
        } else {
            interval
        }
    }

    /// Whether this node could become primary now.
    fn is_candidate(&self) -> bool {
        let may_act = self.config.role != FailoverRole::Standby || mutant!("standby-acts");
        may_act && self.is_wanted && self.eligibility.own().is_eligible && !self.is_stopping
    }

    /// Whether agents may move the role by themselves.
    fn is_automatic(&self, record: &Record) -> bool {
        let is_paused = record.paused && !mutant!("pause-ignored");
        self.config.policy.mode() == FailoverMode::Automatic && !is_paused
    }

    fn owner(&self) -> String {
        let attempt = if mutant!("one-owner-per-life") { 0 } else { self.attempt };
        format!("{}{attempt}", self.life())
    }

    /// The prefix of all owner names that this process uses.
    fn life(&self) -> String {
        let life = if mutant!("one-owner-per-node") { "" } else { &self.config.life };
        format!("{}/{life}/", self.config.node)
    }

    // Inputs.

    fn seen(&mut self, now: Instant, reply: Reply<Box<View>>) {
        let Some(view) = reply else {
            self.look_at = Some(now + self.retry_pause());
            return;
        };
        self.look_at = Some(now);
        self.seen_at = Some(now);
        if self.write == Write::Answered {
            self.write = Write::Seen;
        }
        let is_own =
            view.holder.as_ref().is_some_and(|holder| holder.owner.starts_with(&self.life()));
        if view.holder.is_none() {
            self.free_since.get_or_insert(now);
        } else if !(is_own && matches!(self.phase, Phase::Acquiring | Phase::Confirming { .. })) {
            self.free_since = None;
        }
        if view.ready.is_empty() {
            self.deserted_since.get_or_insert(now);
        } else {
            self.deserted_since = None;
        }
        self.note_order(now, view.record.order.as_ref());
        if !view.record.paused && self.view.as_ref().is_some_and(|last| last.record.paused) {
            self.resumed_at = now;
        }
        let is_home = view.record.home.as_ref() == Some(self.me());
        let is_away = is_home && !is_own && view.holder.is_some();
        if is_away {
            self.away_since.get_or_insert(now);
        } else {
            self.away_since = None;
        }
        self.view = Some(*view);
    }

    fn locked(
        &mut self,
        now: Instant,
        lock: Lock,
        sent: Instant,
        reply: Reply<Option<FencingToken>>,
    ) {
        let interval = self.config.policy.health_check_interval;
        let held = |ticket, interval, retry| {
            let retry = if mutant!("extension-without-retry") { interval } else { retry };
            let lease =
                Lease::new(self.config.policy.lease(), sent).with_intervals(interval, retry);
            Held { ticket, lease }
        };
        match lock {
            Lock::Primary => {
                self.phase = match reply.flatten() {
                    Some(ticket) => Phase::Confirming {
                        held: held(ticket, interval / 2, self.step_time()),
                        is_recorded: false,
                        renewals: RenewalCount::new(sent, interval / 2),
                    },
                    None => Phase::Waiting,
                };
                self.retry_at = now + self.retry_pause();
            }
            Lock::Ready => {
                self.ready = match reply.flatten() {
                    // Every candidate has such a lock, so frequent retries would add to the load of a slow store.
                    Some(ticket) => Ready::Yes(held(ticket, interval, interval / 2)),
                    None => Ready::No(now + self.retry_pause()),
                };
            }
        }
    }

    fn finished(&mut self, out: &mut Outbox<Output>) {
        if let Phase::Acting { held: Held { ticket, .. }, .. } | Phase::Lost(ticket) = self.phase {
            self.release(ticket, out);
        }
    }

    // Rules.

    /// Applies all rules that are due.
    fn step(&mut self, now: Instant, out: &mut Outbox<Output>) {
        self.show_ready(now, out);
        self.interrupt_failback_wait(now);
        self.release_forgotten(out);
        self.take(now, out);
        self.confirm(now, out);
        self.compare_fitness(now);
        self.hand_over(now, out);
        self.extend(now, out);
        self.change_record(now, out);
        if self.look_at.is_some_and(|at| at <= now) {
            let seen = self.view.as_ref().map_or(0, |view| view.seen);
            out.push(Output::Look { seen, wait: self.look_wait() });
            self.look_at = None;
        }
        self.deadline = self.next_deadline(now);
        self.assert_invariants(now);
    }

    fn assert_invariants(&self, now: Instant) {
        if let Phase::Acting { held, .. } = &self.phase {
            debug_assert!(now < self.until(held), "the program acts only within its lease");
            debug_assert!(
                self.deadline.is_some_and(|at| at <= self.until(held)),
                "the agent wakes in time to stop the program"
            );
        }
    }

    fn next_deadline(&self, now: Instant) -> Option<Instant> {
        let mut times = vec![self.look_at, self.allowed_from().map(|at| at + self.rank_delay())];
        match &self.ready {
            Ready::No(at) => times.push(Some(*at)),
            Ready::Yes(held) => times.push(Some(held.lease.renew_at())),
            Ready::Acquiring => {}
        }
        match &self.phase {
            Phase::Waiting => times.push(Some(self.retry_at)),
            Phase::Acquiring | Phase::Lost(_) => {}
            Phase::Confirming { held, .. } => times.push(Some(held.lease.renew_at())),
            Phase::Acting { held, .. } => {
                times.push(Some(held.lease.renew_at()));
                times.push(Some(self.until(held)));
                times.push(self.failover_at());
            }
        }
        times.into_iter().flatten().filter(|at| *at > now).min()
    }

    /// Holds the lock `ready` exactly while this node is a candidate and not primary.
    fn show_ready(&mut self, now: Instant, out: &mut Outbox<Output>) {
        let is_acting = matches!(self.phase, Phase::Acting { .. } | Phase::Lost(_));
        let is_ready = self.is_candidate() && !is_acting;
        let lock = Lock::Ready;
        match &mut self.ready {
            Ready::No(at) if is_ready && *at <= now => {
                self.ready = Ready::Acquiring;
                out.push(Output::TryLock { lock, owner: format!("{}0", self.life()), sent: now });
            }
            Ready::Yes(held) if !is_ready => {
                out.push(Output::Release { lock, ticket: held.ticket });
                self.ready = Ready::No(now);
            }
            Ready::Yes(held) => held.extend(lock, now, out),
            Ready::No(_) | Ready::Acquiring => {}
        }
    }

    /// Releases the lock if this process holds it without knowing, because a response or a release was lost.
    fn release_forgotten(&mut self, out: &mut Outbox<Output>) {
        let holder = self.view.as_ref().and_then(|view| view.holder.as_ref());
        let own = holder.filter(|holder| holder.owner.starts_with(&self.life()));
        if let Some(ticket) = own.map(|holder| holder.ticket)
            && self.phase == Phase::Waiting
        {
            self.release(ticket, out);
        }
    }

    fn release(&mut self, ticket: FencingToken, out: &mut Outbox<Output>) {
        out.push(Output::Release { lock: Lock::Primary, ticket });
        self.phase = Phase::Waiting;
        // The view shows this node as the holder. The next one tells whether the release arrived.
        if let Some(view) = &mut self.view {
            view.holder = None;
        }
    }
}

impl Machine for Agent {
    type Input = Input;
    type Output = Output;

    fn handle(&mut self, now: Instant, input: Input, out: &mut Outbox<Output>) {
        // First, because a late response must not extend a lease that has run out.
        self.check_lease(now, out);
        match input {
            Input::Seen(reply) => self.seen(now, reply),
            Input::Locked { lock, sent, reply } => self.locked(now, lock, sent, reply),
            Input::Extended { lock, ticket, sent, reply } => {
                if let Some(is_held) = reply {
                    self.extended(now, lock, ticket, sent, is_held, out);
                }
            }
            Input::Written { epoch, reply } => {
                // If the view already shows the change that has won, no further change need follow.
                let has_seen_winner = reply == Some(false)
                    && self.view.as_ref().is_some_and(|it| self.write != Write::Sent(it.version))
                    && !mutant!("failover-sleeps-on-lost-write");
                self.write = if has_seen_winner { Write::Seen } else { Write::Answered };
                if let Phase::Confirming { held, is_recorded, .. } = &mut self.phase
                    && reply == Some(true)
                    && epoch == held.ticket
                {
                    *is_recorded = true;
                }
            }
            Input::Wanted(is_wanted) => self.is_wanted = is_wanted,
            Input::Finished => self.finished(out),
            Input::Healthy(is_healthy) => {
                self.eligibility.assess(now, Assessment::FIT.with_report(is_healthy));
            }
            Input::Stop => self.is_stopping = true,
        }
        self.step(now, out);
    }

    fn wake(&mut self, now: Instant, out: &mut Outbox<Output>) {
        if self.deadline.is_some_and(|at| at <= now) {
            self.check_lease(now, out);
            self.step(now, out);
        }
    }

    fn deadline(&self) -> Option<Instant> {
        self.deadline
    }
}
