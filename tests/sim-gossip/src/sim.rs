//! [`MembershipSim`]: the event loop of a membership simulation.

use std::time::Duration;

use quorate_core::{Instant, Rng};

use crate::beliefs::{BeliefChange, Beliefs};
use crate::checks::{CheckedInvariants, Checks, InvariantViolation};
use crate::event_queue::{Event, EventQueue, PacketsInFlight};
use crate::gossiper::{Belief, Gossiper, Incoming, StepOutput, Transport, number_of};
use crate::links::{LinkRngs, Links};
use crate::seat::{Seat, Stall};
use crate::tally::Tally;

/// Simulates thousands of nodes in one network.
#[derive(Debug)]
pub struct MembershipSim<G: Gossiper> {
    pub(crate) seed: u64,
    pub(crate) setting: G::Setting,
    pub(crate) links: Links,
    pub(crate) now: Instant,
    pub(crate) seats: Vec<Seat<G>>,
    /// For each address, the node that has it or had it last. Node `n` starts at address `n`.
    pub(crate) addresses: Vec<u32>,
    pub(crate) beliefs: Beliefs,
    pub(crate) checks: Checks,
    pub(crate) start_rng: Rng,
    pub(crate) queue: EventQueue,
    rngs: LinkRngs,
    packets: PacketsInFlight,
    port: StepOutput,
    tally: Tally,
    /// The number of running processes, and the time up to which [`Tally::node_nanos`] is counted.
    running: u64,
    counted_to: Instant,
    violation: Option<InvariantViolation>,
}

impl<G: Gossiper> MembershipSim<G> {
    /// A simulation without nodes.
    #[must_use]
    pub fn new(seed: u64, setting: G::Setting, links: Links) -> Self {
        let checks = Checks::new(CheckedInvariants::NONE, G::suspicion_min(&setting));
        Self {
            seed,
            setting,
            links,
            now: Instant::ZERO,
            seats: Vec::new(),
            addresses: Vec::new(),
            beliefs: Beliefs::default(),
            checks,
            start_rng: Rng::stream(seed, "crowd births"),
            queue: EventQueue::default(),
            rngs: LinkRngs::new(seed),
            packets: PacketsInFlight::default(),
            port: StepOutput::default(),
            tally: Tally::default(),
            running: 0,
            counted_to: Instant::ZERO,
            violation: None,
        }
    }

    /// Sets the invariants to check from now on. M1 to M3 require that a node is checked from its
    /// start.
    pub const fn check_invariants(&mut self, promises: CheckedInvariants) {
        self.checks.promises = promises;
    }

    /// Changes the quality of the links.
    pub const fn set_links(&mut self, links: Links) {
        self.links = links;
    }

    /// The simulated time.
    #[must_use]
    pub const fn now(&self) -> Instant {
        self.now
    }

    /// The settings that all nodes share.
    #[must_use]
    pub const fn setting(&self) -> &G::Setting {
        &self.setting
    }

    /// The number of nodes, running or not.
    #[must_use]
    pub const fn nodes(&self) -> u32 {
        self.seats.len() as u32
    }

    /// Whether the process of `node` runs and has not begun to leave.
    #[must_use]
    pub fn runs(&self, node: u32) -> bool {
        self.beliefs.runs(node)
    }

    /// The process of `node`, if it runs.
    #[must_use]
    pub fn node(&self, node: u32) -> Option<&G> {
        self.seats[node as usize].node.as_ref()
    }

    /// The last belief that `observer` reported about `about`.
    #[must_use]
    pub fn belief(&self, observer: u32, about: u32) -> Belief {
        self.beliefs.belief(observer, about)
    }

    /// The number of wrong beliefs of running nodes about nodes of the same cluster. A belief is
    /// wrong if a running node is not seen as alive, or a stopped node still counts as a member.
    #[must_use]
    pub const fn wrong_beliefs(&self) -> u64 {
        self.beliefs.wrong_beliefs()
    }

    /// How many running nodes have a wrong belief about `node`.
    #[must_use]
    pub fn wrong_beliefs_about(&self, node: u32) -> u32 {
        self.beliefs.wrong_beliefs_about(node)
    }

    /// Whether the membership views of all running nodes of each cluster have the same hash.
    #[must_use]
    pub fn agrees(&self) -> bool {
        let mut sums = std::collections::BTreeMap::new();
        (0..self.nodes()).filter(|node| self.runs(*node)).all(|node| {
            let sum = self.node(node).and_then(Gossiper::sum);
            sum.is_none() || *sums.entry(self.beliefs.cluster(node)).or_insert(sum) == sum
        })
    }

    /// Records all changes of belief about `node` from now on.
    pub fn watch(&mut self, node: u32) {
        self.beliefs.watch(node);
    }

    /// Takes the recorded changes of belief about watched nodes, in order of time.
    pub fn belief_changes(&mut self) -> Vec<BeliefChange> {
        std::mem::take(&mut self.beliefs.belief_changes)
    }

    /// How many running nodes were declared dead by any node.
    #[must_use]
    pub fn live_declared_dead(&self) -> usize {
        self.beliefs.live_declared_dead.len()
    }

    /// The counters since the start.
    pub fn tally(&mut self) -> Tally {
        self.count_time();
        self.tally
    }

    /// Runs the simulation for `time`.
    ///
    /// # Errors
    ///
    /// The first violation of an invariant. The simulation cannot continue after it.
    pub fn run_for(&mut self, time: Duration) -> Result<(), InvariantViolation> {
        self.run_while(time, |_| true).map(|_| ())
    }

    /// Runs for at most `time`, as long as `goes_on` is true. Returns whether `goes_on` ended the
    /// run. `goes_on` is called after each event, so it should be cheap.
    ///
    /// # Errors
    ///
    /// The first violation of an invariant. The simulation cannot continue after it.
    pub fn run_while(
        &mut self,
        time: Duration,
        goes_on: impl Fn(&Self) -> bool,
    ) -> Result<bool, InvariantViolation> {
        let end = self.now + time;
        if !goes_on(self) {
            return Ok(true);
        }
        while let Some((at, event)) = self.queue.pop(end) {
            self.now = at;
            let stepped = self.handle_event(event);
            if let Some(broken) = self.violation.take() {
                return Err(broken);
            }
            if stepped && !goes_on(self) {
                return Ok(true);
            }
        }
        self.now = end;
        Ok(false)
    }

    /// Handles an event. Returns whether a node took a step.
    fn handle_event(&mut self, event: Event) -> bool {
        match event {
            Event::Wake(node) => self.wake(node),
            Event::Deliver(slot) => self.deliver(slot),
            Event::Resume(node) => self.resume(node),
        }
    }

    fn wake(&mut self, node: u32) -> bool {
        let seat = &mut self.seats[node as usize];
        if seat.wake_at != self.now {
            return false;
        }
        seat.wake_at = Instant::FAR;
        if let Some((Stall::Frozen, _)) = seat.stall {
            return false;
        }
        let Some(process) = &mut seat.node else { return false };
        self.tally.events += 1;
        process.wake(self.now, &mut self.port);
        self.stepped(node);
        true
    }

    fn deliver(&mut self, slot: u32) -> bool {
        let packet = self.packets.get(slot);
        let node = self.addresses[packet.to as usize];
        let seat = &mut self.seats[node as usize];
        let process = match &mut seat.node {
            Some(process) if number_of(seat.address) == Some(packet.to) => process,
            // The node is down, or has moved to another address.
            _ => {
                self.tally.lost += 1;
                self.packets.done(slot);
                return false;
            }
        };
        if seat.stall.is_some() {
            if seat.inbox.len() < BUFFER_MAX {
                seat.inbox.push(slot);
            } else {
                self.tally.overflowed += 1;
                self.packets.done(slot);
            }
            return false;
        }
        self.tally.events += 1;
        process.received(self.now, packet.incoming(), &mut self.port);
        self.packets.done(slot);
        self.stepped(node);
        true
    }

    /// Ends the stall of a node, unless it was extended.
    fn resume(&mut self, node: u32) -> bool {
        let now = self.now;
        let seat = &mut self.seats[node as usize];
        let Some((how, _)) = seat.stall.filter(|(_, until)| *until <= now) else { return false };
        seat.stall = None;
        let inbox = std::mem::take(&mut seat.inbox);
        let outbox = std::mem::take(&mut seat.outbox);
        for slot in outbox {
            let packet = self.packets.take(slot);
            self.dispatch(node, packet.to, packet.incoming());
            self.packets.back(packet.bytes);
        }
        if let Some(process) = &mut self.seats[node as usize].node {
            if how == Stall::Frozen {
                process.wake(now, &mut self.port);
            }
            for slot in inbox {
                self.tally.events += 1;
                process.received(now, self.packets.get(slot).incoming(), &mut self.port);
                self.packets.done(slot);
            }
        }
        self.stepped(node);
        true
    }

    /// Lets the process of `node`, if it runs, take a step.
    pub(crate) fn act_on(&mut self, node: u32, act: impl FnOnce(&mut G, &mut StepOutput)) {
        if let Some(process) = &mut self.seats[node as usize].node {
            act(process, &mut self.port);
            self.stepped(node);
        }
    }

    /// Carries out the output of a step and schedules the next wake.
    pub(crate) fn stepped(&mut self, node: u32) {
        let mut port = std::mem::take(&mut self.port);
        self.tally.renamed += port.renamed;
        self.tally.refused += port.refused;
        self.tally.busy_nanos += port.busy_nanos;
        self.tally.calls += port.calls;
        for (about, belief) in port.news.drain(..) {
            self.learned(node, about, belief);
        }
        if self.checks.promises.views {
            for about in port.touched.drain(..) {
                self.check(node, about);
            }
        }
        self.transmit(node, &port);
        if port.gone {
            self.end(node);
        }
        port.clear();
        port.is_checked = self.checks.promises.views;
        self.port = port;
        self.schedule_wake(node);
    }

    /// Schedules the next wake of `node`, unless an earlier one is scheduled. That wake will
    /// schedule the next.
    pub(crate) fn schedule_wake(&mut self, node: u32) {
        let seat = &mut self.seats[node as usize];
        if matches!(seat.stall, Some((Stall::Frozen, _))) {
            return;
        }
        let Some(due) = seat.node.as_ref().and_then(Gossiper::deadline) else { return };
        let due = due.max(self.now);
        if due < seat.wake_at {
            seat.wake_at = due;
            self.queue.push(due, Event::Wake(node));
        }
    }

    fn learned(&mut self, observer: u32, about: u32, belief: Belief) {
        if self.beliefs.cluster(observer) != self.beliefs.cluster(about) {
            if self.checks.promises.views {
                let what =
                    format!("n{observer:04} sees n{about:04} of another cluster as {belief:?}");
                self.broken("M4", what, &[observer, about]);
            }
            return;
        }
        let before = self.beliefs.learn(self.now, observer, about, belief);
        let lives = self.beliefs.runs(about);
        match belief {
            Belief::Dead if !lives => self.tally.true_deaths += 1,
            Belief::Dead => self.declared_dead(observer, about),
            Belief::Unreachable if lives && before != belief => self.tally.false_alarms += 1,
            Belief::Unreachable | Belief::Alive | Belief::Left | Belief::Unknown => {}
        }
        if self.checks.promises.views {
            self.check(observer, about);
        }
    }

    fn declared_dead(&mut self, observer: u32, about: u32) {
        let own = &self.seats[observer as usize];
        let other = &self.seats[about as usize];
        // The observer still knew the previous incarnation, which did end.
        let held = own.node.as_ref().and_then(|node| node.held(about));
        if held.is_some_and(|held| held.boot < other.boot) {
            self.tally.true_deaths += 1;
            return;
        }
        let healthy = own.group == other.group && !other.has_stalled;
        self.tally.false_deaths += 1;
        if healthy {
            self.tally.healthy_deaths += 1;
            *self.beliefs.live_declared_dead.entry(about).or_default() += 1;
        }
        if healthy && self.checks.promises.no_false_deaths {
            let what = format!("n{observer:04} declares n{about:04} dead, but it runs");
            self.broken("M7", what, &[observer, about]);
        }
    }

    fn check(&mut self, observer: u32, about: u32) {
        let held = self.seats[observer as usize].node.as_ref().and_then(|node| node.held(about));
        match held {
            None => self.checks.forgot(observer, about),
            Some(held) => {
                if let Err((invariant, what)) = self.checks.held(self.now, observer, about, held) {
                    self.broken(invariant, what, &[observer, about]);
                }
            }
        }
    }

    pub(crate) fn broken(&mut self, invariant: &'static str, message: String, of: &[u32]) {
        let broken = self.violation_of(invariant, message, of);
        self.violation.get_or_insert(broken);
    }

    /// Describes a violation, with the last record changes of the nodes in `of`.
    pub(crate) fn violation_of(
        &self,
        invariant: &'static str,
        message: String,
        of: &[u32],
    ) -> InvariantViolation {
        let tail = self.checks.tail(of);
        InvariantViolation { invariant, seed: self.seed, at: self.now, message, tail }
    }

    fn transmit(&mut self, node: u32, port: &StepOutput) {
        let from = self.seats[node as usize].address;
        let is_blocked = matches!(self.seats[node as usize].stall, Some((Stall::Blocked, _)));
        let mut start = 0;
        for send in &port.sends {
            let incoming = Incoming { from, over: send.over, bytes: &port.bytes[start..send.end] };
            start = send.end;
            let to = number_of(send.to).filter(|to| (*to as usize) < self.addresses.len());
            let Some(to) = to else {
                self.tally.lost += 1;
                continue;
            };
            if !is_blocked {
                self.dispatch(node, to, incoming);
            } else if self.seats[node as usize].outbox.len() < BUFFER_MAX {
                let slot = self.packets.put(to, incoming);
                self.seats[node as usize].outbox.push(slot);
            } else {
                self.tally.overflowed += 1;
            }
        }
    }

    /// Puts a packet of `node` on the network.
    fn dispatch(&mut self, node: u32, to: u32, incoming: Incoming<'_>) {
        let Incoming { over, bytes, .. } = incoming;
        self.tally.packets += 1;
        self.tally.bytes += bytes.len() as u64;
        self.tally.streams += u64::from(over == Transport::Stream);
        if self.checks.promises.views
            && over == Transport::Datagram
            && bytes.len() > G::datagram_max(&self.setting)
        {
            let what = format!("n{node:04} sends a datagram of {} bytes", bytes.len());
            self.broken("M5", what, &[node]);
        }
        if let Some((late, anybody)) = self.rngs.replay(&self.links, self.seats.len()) {
            let anybody = number_of(self.seats[anybody].address).unwrap_or(to);
            let slot = self.packets.put(anybody, incoming);
            self.queue.push(self.now + late, Event::Deliver(slot));
        }
        let target = self.addresses[to as usize] as usize;
        let cut = self.seats[target].group != self.seats[node as usize].group;
        // Random numbers are also drawn for packets that a partition drops, so that the partition
        // does not change later draws.
        match self.rngs.travel(&self.links, over) {
            Some(time) if !cut => {
                let slot = self.packets.put(to, incoming);
                self.queue.push(self.now + time, Event::Deliver(slot));
            }
            _ => self.tally.lost += 1,
        }
    }

    /// Stops the process of `node`.
    pub(crate) fn end(&mut self, node: u32) {
        self.count_time();
        let seat = &mut self.seats[node as usize];
        if seat.node.take().is_some() {
            self.running -= 1;
        }
        seat.stall = None;
        seat.wake_at = Instant::FAR;
        let inbox = std::mem::take(&mut seat.inbox);
        for slot in inbox.into_iter().chain(std::mem::take(&mut seat.outbox)) {
            self.packets.done(slot);
        }
        if self.beliefs.runs(node) {
            self.beliefs.set_runs(node, false);
        }
    }

    /// Counts `count` new processes.
    pub(crate) fn began(&mut self, count: u64) {
        self.count_time();
        self.running += count;
    }

    fn count_time(&mut self) {
        let passed = self.now.since(self.counted_to).as_nanos();
        self.tally.node_nanos += passed * u128::from(self.running);
        self.counted_to = self.now;
    }
}

/// How many packets can wait in each direction of a stalled process; more are dropped. A socket
/// buffer of 208 KiB holds about as many, including the kernel's overhead per packet.
const BUFFER_MAX: usize = 256;
