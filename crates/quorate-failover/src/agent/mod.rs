//! The agent of one node: holds the lock of the primary, or waits for it.

use std::time::Duration;

use quorate_core::{FencingToken, Instant, Lease, Machine, NodeId, Outbox, mutant};

use crate::config::{AgentConfig, FailoverMode, FailoverRole};
use crate::io::{Input, Lock, Output, Reply};
use crate::record::{Candidate, ChangeKind, LaterFields, Order, Record};
use crate::view::View;

/// Makes this node the primary when it is its turn, as a [`Machine`] that emits calls of a lock service.
///
/// There is no coordinator: each node runs one agent, and the lock decides between them.
#[derive(Debug)]
pub struct Agent {
    config: AgentConfig,
    phase: Phase,
    /// Shows the other nodes that this one can become primary.
    ready: Ready,
    is_wanted: bool,
    is_stopping: bool,
    unhealthy_since: Option<Instant>,
    pub(crate) view: Option<View>,
    pub(crate) seen_at: Option<Instant>,
    /// When to read the view next; `None` while a read is in flight.
    look_at: Option<Instant>,
    /// When the lock of the primary was first seen to be free.
    pub(crate) free_since: Option<Instant>,
    /// When this agent first saw that no candidate is ready.
    pub(crate) deserted_since: Option<Instant>,
    /// The ID of the order in the last view, if it had one.
    order_id: Option<u64>,
    /// When `order_id` last changed.
    order_since: Instant,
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
    Confirming { held: Held, is_recorded: bool },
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

impl Held {
    /// Sends an extension if one is due, without waiting for the response to the previous one.
    fn extend(&mut self, lock: Lock, now: Instant, out: &mut Outbox<Output>) {
        if self.lease.renew_at() <= now {
            self.lease.renewing(now);
            out.push(Output::Extend { lock, ticket: self.ticket, sent: now });
        }
    }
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
    Sent,
    Answered,
}

/// How long the program may take to finish its work before the role is taken away.
pub const HANDOVER: Duration = Duration::from_secs(10);

/// After this many automatic changes within an hour the role does not return home by itself.
const MOVES_MAX: usize = 3;

impl Agent {
    /// Creates an agent that starts at `now`. Call `wake` at once.
    #[must_use]
    pub const fn new(config: AgentConfig, now: Instant) -> Self {
        Self {
            config,
            phase: Phase::Waiting,
            ready: Ready::No(now),
            is_wanted: false,
            is_stopping: false,
            unhealthy_since: None,
            view: None,
            seen_at: None,
            look_at: Some(now),
            free_since: None,
            deserted_since: None,
            order_id: None,
            order_since: now,
            away_since: None,
            attempt: 0,
            retry_at: now,
            write: Write::Seen,
            deadline: Some(now),
        }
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

    /// The epoch in which the program of this node acts.
    pub(crate) const fn acting_epoch(&self) -> Option<FencingToken> {
        match &self.phase {
            Phase::Acting { held, .. } => Some(held.ticket),
            _ => None,
        }
    }

    /// Whether the program of this node acts, and was not asked to finish.
    pub(crate) fn may_act(&self, now: Instant) -> bool {
        matches!(&self.phase, Phase::Acting { held, ending_since: None } if now < self.until(held))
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

    /// A tenth of an interval: the pause before a call is repeated, and between two ranks.
    fn step_time(&self) -> Duration {
        self.config.policy.health_check_interval / 10
    }

    /// Whether this node could become primary now.
    fn is_candidate(&self) -> bool {
        let may_act = self.config.role != FailoverRole::Standby || mutant!("standby-acts");
        let is_healthy = self.unhealthy_since.is_none();
        may_act && self.is_wanted && is_healthy && !self.is_stopping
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
            self.look_at = Some(now + self.step_time());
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
        let order_id = view.record.order.as_ref().map(|order| order.id);
        if order_id != self.order_id {
            self.order_id = order_id;
            self.order_since = now;
        }
        let is_home = view.record.home.as_ref() == Some(self.me());
        let is_away = is_home && !is_own && view.holder.is_some();
        if !is_away || !matches!(self.ready, Ready::Yes(_)) {
            self.away_since = None;
        } else {
            self.away_since.get_or_insert(now);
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
        let retry = self.step_time();
        let held = |ticket, interval| {
            let retry = if mutant!("extension-without-retry") { interval } else { retry };
            let lease =
                Lease::new(self.config.policy.lease(), sent).with_intervals(interval, retry);
            Held { ticket, lease }
        };
        match lock {
            Lock::Primary => {
                self.phase = match reply.flatten() {
                    Some(ticket) => {
                        Phase::Confirming { held: held(ticket, interval / 2), is_recorded: false }
                    }
                    None => Phase::Waiting,
                };
                self.retry_at = now + retry;
            }
            Lock::Ready => {
                self.ready = match reply.flatten() {
                    Some(ticket) => Ready::Yes(held(ticket, interval)),
                    None => Ready::No(now + retry),
                };
            }
        }
    }

    fn extended(
        &mut self,
        now: Instant,
        lock: Lock,
        ticket: FencingToken,
        sent: Instant,
        is_held: bool,
        out: &mut Outbox<Output>,
    ) {
        let held = self.held_mut(lock).filter(|held| held.ticket == ticket);
        let Some(held) = held else { return };
        if is_held {
            held.lease.renewed(if mutant!("lease-from-answer") { now } else { sent });
            let held = *held;
            if lock == Lock::Primary && self.is_primary() {
                out.push(Output::Extended { until: self.until(&held) });
            }
        } else if lock == Lock::Ready {
            self.ready = Ready::No(now);
        } else {
            self.lose(out);
        }
    }

    const fn held_mut(&mut self, lock: Lock) -> Option<&mut Held> {
        match (lock, &mut self.phase, &mut self.ready) {
            (Lock::Primary, Phase::Confirming { held, .. } | Phase::Acting { held, .. }, _)
            | (Lock::Ready, _, Ready::Yes(held)) => Some(held),
            _ => None,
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
        self.release_forgotten(out);
        self.take(now, out);
        self.confirm(now, out);
        self.hand_over(now, out);
        self.extend(now, out);
        self.change_record(now, out);
        if self.look_at.is_some_and(|at| at <= now) {
            let seen = self.view.as_ref().map_or(0, |view| view.seen);
            out.push(Output::Look { seen, wait: self.config.policy.health_check_interval });
            self.look_at = None;
        }
        self.deadline = self.next_deadline(now);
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

    /// When this node may become primary, without regard to its rank (rule R1).
    fn allowed_from(&self) -> Option<Instant> {
        let free = self.free_since?;
        let record = &self.view.as_ref()?.record;
        let me = Some(self.me());
        let lease = self.config.policy.lease();
        let order = record.order.as_ref();
        if order.is_some_and(|order| Some(&order.to) == me) {
            return Some(free);
        }
        // The home counts as the last primary of a new cluster.
        let is_last = record.last_primary().or(record.home.as_ref()) == me;
        if !is_last && !self.is_automatic(record) {
            return None;
        }
        if order.is_some() {
            return Some(free.max(self.order_since) + lease);
        }
        let is_first = record.changes.is_empty();
        Some(if is_first && !is_last { free + lease } else { free })
    }

    /// How long better candidates may try before this node.
    fn rank_delay(&self) -> Duration {
        let ranking = self.view.as_ref().map(View::ranking).unwrap_or_default();
        let better = ranking.iter().take_while(|node| *node != self.me()).count();
        self.step_time() * u32::try_from(better).unwrap_or(u32::MAX)
    }

    /// Tries to acquire the lock when it is this node's turn.
    fn take(&mut self, now: Instant, out: &mut Outbox<Output>) {
        let is_turn = self.allowed_from().is_some_and(|at| at + self.rank_delay() <= now);
        let is_ready = self.is_candidate() && matches!(self.ready, Ready::Yes(_));
        if self.phase == Phase::Waiting && is_ready && is_turn && self.retry_at <= now {
            self.attempt += 1;
            let owner = self.owner();
            out.push(Output::TryLock { lock: Lock::Primary, owner, sent: now });
            self.phase = Phase::Acquiring;
        }
    }

    /// Lets the program act when the record has the new epoch. If the conditions have changed since
    /// [`take`](Self::take), releases the lock.
    fn confirm(&mut self, now: Instant, out: &mut Outbox<Output>) {
        let Phase::Confirming { held, is_recorded } = &self.phase else { return };
        let ticket = held.ticket;
        let until = self.until(held);
        let is_recorded = *is_recorded
            || self.view.as_ref().is_some_and(|view| view.record.epoch() == ticket)
            || mutant!("act-before-record");
        let is_allowed = is_recorded || self.allowed_from().is_some_and(|at| at <= now);
        if !self.is_candidate() || !is_allowed {
            self.release(ticket, out);
        } else if is_recorded && now < until {
            out.push(Output::Begin { ticket, until });
            self.phase = Phase::Acting { held: *held, ending_since: None };
            self.free_since = None;
            self.is_wanted = false;
        }
    }

    /// Asks the program to finish if another node should become primary, or if this node stops (rule R3).
    fn hand_over(&mut self, now: Instant, out: &mut Outbox<Output>) {
        let me = self.config.node.clone();
        let Phase::Acting { held, ending_since } = &mut self.phase else { return };
        // An older view may still have the order that made this node the primary.
        let view = self.view.as_ref().filter(|view| view.record.epoch() == held.ticket);
        let is_replaced = view.is_some_and(|view| {
            let order = view.record.order.as_ref();
            order.is_some_and(|order| order.to != me && view.ready.contains(&order.to))
        });
        if ending_since.is_some() || !(is_replaced || self.is_stopping) {
            return;
        }
        *ending_since = Some(now);
        out.push(Output::End);
        if mutant!("release-before-the-end") {
            out.push(Output::Release { lock: Lock::Primary, ticket: held.ticket });
        }
    }

    /// Extends the lock of the primary. A program that does not finish loses it (rule R2).
    fn extend(&mut self, now: Instant, out: &mut Outbox<Output>) {
        let held = match &mut self.phase {
            Phase::Confirming { held, .. } => held,
            Phase::Acting { held, ending_since } => {
                let is_late = ending_since.is_some_and(|since| since + HANDOVER <= now);
                if is_late && !mutant!("extend-without-end") {
                    return;
                }
                held
            }
            Phase::Waiting | Phase::Acquiring | Phase::Lost(_) => return,
        };
        held.extend(Lock::Primary, now, out);
    }

    /// Stops the program if its lease has run out.
    fn check_lease(&mut self, now: Instant, out: &mut Outbox<Output>) {
        if let Phase::Acting { held, .. } = &self.phase
            && self.until(held) <= now
        {
            self.lose(out);
        }
    }

    fn lose(&mut self, out: &mut Outbox<Output>) {
        self.phase = match &self.phase {
            Phase::Acting { held, .. } => {
                out.push(Output::Lost);
                Phase::Lost(held.ticket)
            }
            Phase::Lost(ticket) => Phase::Lost(*ticket),
            Phase::Waiting | Phase::Acquiring | Phase::Confirming { .. } => Phase::Waiting,
        };
    }

    // The record.

    /// Makes the change of the record that is due, if any. The next one waits for a newer view.
    fn change_record(&mut self, now: Instant, out: &mut Outbox<Output>) {
        if self.write != Write::Seen {
            return;
        }
        let Some(view) = &self.view else { return };
        if let Some(record) = self.changed_record(now, view) {
            out.push(Output::Write { version: view.version, record: Box::new(record) });
            self.write = Write::Sent;
        }
    }

    fn changed_record(&self, now: Instant, view: &View) -> Option<Record> {
        let policy = &self.config.policy;
        let me = self.me();
        let mut record = view.record.clone();
        if let Phase::Confirming { held, is_recorded: false } = &self.phase {
            record.begin(me, held.ticket, view.wall_ms, self.gap(now, &view.record));
            return Some(record);
        }
        let priority = self.config.priority;
        let later = LaterFields::new();
        let own = Candidate { priority, mode: policy.mode(), later };
        let is_home = self.config.role == FailoverRole::Primary && record.home.is_none();
        let is_known = record.candidates.get(me) == Some(&own) && !is_home;
        if self.config.role != FailoverRole::Standby && !is_known {
            record.register(me, own, |node| !view.ready.contains(node));
            if is_home {
                record.home = Some(me.clone());
            }
            return (record != view.record).then_some(record);
        }
        if record.order.is_some() {
            let is_old = self.order_since + HANDOVER + policy.lease() * 2 <= now;
            record.order = None;
            return (is_old && !mutant!("order-without-end")).then_some(record);
        }
        record.order = Some(self.own_order(now, view)?);
        Some(record)
    }

    /// The longest time in milliseconds for which no program acted before this node became primary.
    fn gap(&self, now: Instant, record: &Record) -> u64 {
        let free = self.free_since.map_or(Duration::ZERO, |since| now.since(since));
        // A failed primary may have stopped up to one lease before its lock was free.
        let is_planned = record.order.is_some() || record.changes.is_empty();
        let lease = if is_planned { Duration::ZERO } else { self.config.policy.lease() };
        u64::try_from((free + lease).as_millis()).unwrap_or(u64::MAX)
    }

    /// The order that this agent issues automatically (rules R3 and R4).
    fn own_order(&self, now: Instant, view: &View) -> Option<Order> {
        let policy = &self.config.policy;
        let record = &view.record;
        if !self.is_automatic(record) {
            return None;
        }
        let (to, kind, reason) = if self.is_primary() {
            let is_unhealthy = self.unhealthy_since.is_some_and(|at| at + policy.lease() <= now);
            let reason = match (self.is_stopping, is_unhealthy) {
                (true, _) => "the node of the primary stopped",
                (false, true) => "the primary was unhealthy",
                (false, false) => return None,
            };
            (view.best_except(self.me())?, ChangeKind::Failover, reason)
        } else {
            if now < self.away_since? + policy.recovery_wait_time {
                return None;
            }
            let moves = record.automatic_moves(view.wall_ms);
            if moves >= MOVES_MAX && !mutant!("failback-without-limit") {
                return None;
            }
            (self.me().clone(), ChangeKind::Failback, "the home was ready again")
        };
        let reason = reason.to_owned();
        let later = LaterFields::new();
        Some(Order { to, kind, reason, is_automatic: true, id: view.version, later })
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
                self.write = Write::Answered;
                if let Phase::Confirming { held, is_recorded } = &mut self.phase
                    && reply == Some(true)
                    && epoch == held.ticket
                {
                    *is_recorded = true;
                }
            }
            Input::Wanted(is_wanted) => self.is_wanted = is_wanted,
            Input::Finished => self.finished(out),
            Input::Healthy(true) => self.unhealthy_since = None,
            Input::Healthy(false) => {
                self.unhealthy_since.get_or_insert(now);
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
