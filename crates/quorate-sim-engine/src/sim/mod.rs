//! [`Sim`]: the event loop of the simulator.

mod calm_phase;
mod clients;
mod commands;
mod disk;
mod faults;
mod messages;
mod node;
mod process;
mod streams;
mod tracing;

use std::fmt;
use std::panic::{self, AssertUnwindSafe};

use quorate_core::{Rng, enable_buggify};

use crate::context::{ClientMessage, Context, end_rare_branches};
use crate::effects::Effects;
use crate::event_queue::{Event, EventQueue};
use crate::fault_kind::FaultSet;
use crate::network::Network;
use crate::plan::Plan;
use crate::report::Report;
use crate::seat::{Seat, SeatSet};
use crate::slots::Slots;
use crate::trace::event::TraceKind;
use crate::trace::hash::TraceHash;
use crate::trace::recorder::Recorder;
use crate::world::{Answer, Request, Violation, World};
use faults::Active;
use node::Node;

/// A run of a [`World`] under a [`Plan`].
pub struct Sim<'a, W: World> {
    world: W,
    plan: &'a Plan<W::Operation>,
    time: u64,
    queue: EventQueue,
    network: Network,
    nodes: Vec<Node<W::Program>>,
    messages: Slots<Message>,
    asks: Slots<ClientMessage<Request<W>>>,
    answers: Slots<ClientMessage<Answer<W>>>,
    /// Messages held back until a partition ends.
    held: Vec<Message>,
    active: Vec<Active>,
    /// The seats that the world has partitioned from the others.
    partitioned: SeatSet,
    /// The kinds of clock faults that were injected. They last until the calm phase.
    clock_faults: FaultSet,
    /// Whether a fault of the plan may restore an older copy of a disk.
    keeps_images: bool,
    effects: Effects<Answer<W>>,
    context: Context<Request<W>>,
    trace: TraceHash,
    events: u64,
    /// Events since simulated time last advanced.
    at_once: u64,
    event_limit: u64,
    violation: Option<Violation>,
    is_over: bool,
    is_beyond: bool,
    /// The node that violated an invariant.
    violator: Option<Seat>,
    recorder: Option<Recorder>,
    /// The number of the last message in the trace.
    sent: u64,
    rngs: Rngs,
}

/// Independent random streams, each with its own name, so that an additional draw from one does not
/// change the others.
#[derive(Debug)]
struct Rngs {
    boot: Rng,
    crash: Rng,
    disk: Rng,
    streams: Rng,
    targets: Rng,
    harm: Rng,
    clients: Rng,
    calm: Rng,
    rare: Rng,
}

/// More events without progress of time mean that a program does not move its deadline when it is
/// woken.
const AT_ONCE_MAX: u64 = 100_000;

/// A message in flight.
#[derive(Debug)]
struct Message {
    from: Seat,
    to: Seat,
    /// The process incarnation that a stream leads to; `None` if any may receive the message.
    life: Option<u32>,
    is_datagram: bool,
    /// When the message was sent, and its number in the trace.
    sent: u64,
    number: u64,
    bytes: Vec<u8>,
}

impl<W: World> fmt::Debug for Sim<'_, W> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Sim")
            .field("seed", &self.plan.seed)
            .field("time", &self.time)
            .field("events", &self.events)
            .finish_non_exhaustive()
    }
}

impl<'a, W: World> Sim<'a, W> {
    /// Prepares the run of `plan`.
    ///
    /// # Panics
    ///
    /// If the plan has no node or more than [`Seat::COUNT_MAX`]. Other plans that [`Plan::check`]
    /// rejects may panic during the run or never end.
    pub fn new(world: W, plan: &'a Plan<W::Operation>) -> Self {
        let seed = if plan.dice == 0 { plan.seed } else { other_dice(plan.seed, plan.dice) };
        assert!((1..=Seat::COUNT_MAX).contains(&plan.nodes), "a run has 1 to 64 nodes");
        let mut sim = Self {
            world,
            plan,
            time: 0,
            queue: EventQueue::default(),
            network: Network::new(plan.nodes, plan.latency, seed),
            nodes: (0..plan.nodes).map(|_| Node::new()).collect(),
            messages: Slots::new(),
            asks: Slots::new(),
            answers: Slots::new(),
            held: Vec::new(),
            active: Vec::new(),
            partitioned: SeatSet::NONE,
            clock_faults: FaultSet::NONE,
            keeps_images: plan.faults.iter().any(|planned| planned.fault.restores_disk()),
            effects: Effects::new(),
            context: Context::new(Rng::stream(seed, "clients")),
            trace: TraceHash::new(),
            events: 0,
            at_once: 0,
            event_limit: u64::MAX,
            violation: None,
            is_over: false,
            is_beyond: false,
            violator: None,
            recorder: None,
            sent: 0,
            rngs: Rngs {
                boot: Rng::stream(seed, "boot"),
                crash: Rng::stream(seed, "crash"),
                disk: Rng::stream(seed, "disk"),
                streams: Rng::stream(seed, "streams"),
                targets: Rng::stream(seed, "targets"),
                harm: Rng::stream(seed, "harm"),
                clients: Rng::stream(seed, "client links"),
                calm: Rng::stream(seed, "calm"),
                rare: Rng::stream(seed, "rare branches"),
            },
        };
        sim.schedule();
        sim
    }

    /// Records all events. Recording is slow, but does not change the run or its hash.
    #[must_use]
    pub fn with_trace(self) -> Self {
        self.with_tail(usize::MAX)
    }

    /// Records only the last `events` events.
    #[must_use]
    pub fn with_tail(mut self, events: usize) -> Self {
        self.recorder = Some(Recorder::new(self.plan.nodes, events));
        self.context.keep_notes();
        self
    }

    /// Reports a violation after `events` events, for worlds that normally need fewer.
    #[must_use]
    pub const fn with_event_limit(mut self, events: u64) -> Self {
        self.event_limit = events;
        self
    }

    fn schedule(&mut self) {
        for seat in (0..self.plan.nodes).map(Seat) {
            self.nodes[seat.index()].is_gone = self.world.is_vacant(seat);
            self.queue.add(0, Event::Restart { seat, life: 0 });
        }
        let faults = self.plan.faults.iter().enumerate();
        let faults = faults.map(|(index, fault)| (fault.at, Event::Fault { index: index as u32 }));
        let operations = self.plan.operations.iter().enumerate();
        let operations =
            operations.map(|(index, op)| (op.at, Event::Operation { index: index as u32 }));
        self.queue.plan(faults.chain(operations));
        self.queue.add(self.plan.calm_at, Event::Calm);
        let end = self.plan.calm_at.saturating_add(self.plan.calm_lasting);
        self.queue.add(end, Event::Over);
    }

    /// Runs to the end or to the first violation.
    pub fn run(mut self) -> (Report, W) {
        self.advance();
        self.conclude()
    }

    /// As [`Self::run`], but reports a panic in the code of a node as a violation with the id
    /// [`Violation::PANIC`].
    pub fn run_caught(mut self) -> (Report, W) {
        // Unwind safe, because only the trace and the counters are read afterwards.
        if let Err(payload) = panic::catch_unwind(AssertUnwindSafe(|| self.advance())) {
            let message = quorate_core::internal::panic_message(&*payload);
            self.violation = Some(Violation::new(Violation::PANIC, message));
        }
        self.conclude()
    }

    fn advance(&mut self) {
        enable_buggify(self.plan.rare.then(|| self.rngs.rare.next_u64()));
        while !self.is_over
            && let Some((time, event)) = self.queue.next()
        {
            self.at_once = if time == self.time { self.at_once + 1 } else { 0 };
            self.time = time;
            self.context.time = time;
            self.events += 1;
            self.trace.mix(time);
            self.handle_event(event);
            self.carry_out_requests();
            if !self.context.commands.is_empty() {
                self.run_commands();
                self.carry_out_requests();
            }
            if self.violation.is_some() {
                break;
            }
            if self.at_once > AT_ONCE_MAX {
                let message = format!("{AT_ONCE_MAX} events without progress of simulated time");
                self.violation = Some(Violation::new("progress", message));
                break;
            }
            if self.events >= self.event_limit && !self.is_over {
                let message = format!("the run did not end within {} events", self.events);
                self.violation = Some(Violation::new("progress", message));
                break;
            }
        }
    }

    fn conclude(mut self) -> (Report, W) {
        end_rare_branches(&mut self.context);
        if self.violation.is_none() && !self.is_beyond {
            self.violation = self.world.finished().err();
        }
        if let Some(Violation { invariant, message }) = self.violation.clone() {
            let seat = self.violator;
            self.record(|_| TraceKind::Violated { invariant, message, seat });
        }
        let report = Report {
            seed: self.plan.seed,
            hash: self.trace.value(),
            events: self.events,
            nanos: self.time,
            tally: self.context.tally,
            violation: self.violation,
            is_beyond: self.is_beyond,
            trace: self.recorder.map_or_default(|kept| kept.into_events(&self.world)),
        };
        (report, self.world)
    }

    fn handle_event(&mut self, event: Event) {
        self.trace.mix(code(event));
        match event {
            Event::Deliver { slot } => self.deliver(slot),
            Event::Ask { slot } => self.asked(slot),
            Event::Answer { slot } => self.answered(slot),
            Event::Wake { seat } => self.wake(seat),
            Event::Disk { seat, life } => self.disk_ready(seat, life),
            Event::Dial { from, to, life } => self.dial(from, to, life),
            Event::Connected { from, to, stream } => self.connected(from, to, stream),
            Event::Lost { from, to, stream, refused } => self.lost(from, to, stream, refused),
            Event::Stalled { from, to, stream } => self.stalled(from, to, stream),
            Event::Operation { index } => self.operation(index),
            Event::Timer { token } => self.world.timer(token, &mut self.context),
            Event::Fault { index } => self.fault(index),
            Event::End { index } => self.fault_ends(index),
            Event::Roll { index, seat } => self.roll(index, seat),
            Event::Strobe { index, seat } => self.strobe(index, seat),
            Event::Restart { seat, life } => self.boot(seat, life),
            Event::Stopped { seat, life, down } => self.stopped(seat, life, down),
            Event::Resume { seat } => self.resume(seat),
            Event::Calm => self.calm(),
            Event::Over => self.over(),
        }
        if self.world.is_beyond() {
            // A violation in the same event is a consequence of the excessive loss.
            self.violation = None;
            self.is_beyond = true;
            self.is_over = true;
        }
        if self.context.is_calm && self.world.is_satisfied() {
            self.is_over = true;
        }
    }

    /// Ends the calm phase, unless the world has advanced within its time limit.
    fn over(&mut self) {
        let end = self.context.advanced_at.saturating_add(self.plan.calm_lasting);
        if end > self.time {
            self.queue.add(end, Event::Over);
            return;
        }
        self.is_over = true;
        if self.context.is_calm && !self.world.is_satisfied() {
            self.violation = Some(self.world.unsatisfied());
        }
    }

    /// Adds a record to the trace, if one is recorded.
    fn record(&mut self, what: impl FnOnce(&W) -> TraceKind) {
        if let Some(recorder) = &mut self.recorder {
            recorder.add(self.time, what(&self.world));
        }
    }

    const fn seats(&self) -> SeatSet {
        SeatSet::first(self.plan.nodes)
    }
}

/// The seed of the engine's random numbers for a [`Plan::dice`] other than zero.
const fn other_dice(seed: u64, dice: u64) -> u64 {
    let mut hash = TraceHash::new();
    hash.mix(seed);
    hash.mix(dice);
    hash.value() as u64
}

/// Encodes an event for the trace hash, without the parts that are hashed elsewhere.
fn code(event: Event) -> u64 {
    let pair = |a: Seat, b: Seat| u64::from(a.0) << 8 | u64::from(b.0) << 16;
    match event {
        Event::Deliver { .. } => 1,
        Event::Ask { .. } => 2,
        Event::Answer { .. } => 3,
        Event::Wake { seat } => 4 | u64::from(seat.0) << 8,
        Event::Disk { seat, .. } => 5 | u64::from(seat.0) << 8,
        Event::Dial { from, to, .. } => 6 | pair(from, to),
        Event::Connected { from, to, .. } => 7 | pair(from, to),
        Event::Lost { from, to, refused, .. } => 8 | pair(from, to) | u64::from(refused) << 24,
        Event::Stalled { from, to, .. } => 9 | pair(from, to),
        Event::Operation { index } => 10 | u64::from(index) << 8,
        Event::Timer { token } => 11 ^ token << 8,
        Event::Fault { index } => 12 | u64::from(index) << 8,
        Event::End { index } => 13 | u64::from(index) << 8,
        Event::Restart { seat, .. } => 14 | u64::from(seat.0) << 8,
        Event::Resume { seat } => 15 | u64::from(seat.0) << 8,
        Event::Roll { index, seat } => 18 | u64::from(seat.0) << 8 | u64::from(index) << 16,
        Event::Strobe { index, seat } => 19 | u64::from(seat.0) << 8 | u64::from(index) << 16,
        Event::Stopped { seat, .. } => 20 | u64::from(seat.0) << 8,
        Event::Calm => 16,
        Event::Over => 17,
    }
}
