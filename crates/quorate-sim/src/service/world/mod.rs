//! [`ServiceWorld`]: starts the processes of a run, and connects them to the engine and the outside world.

mod checks;
mod observe;
mod outside_calls;
mod outside_machine;

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use quorate_core::Rng;
use quorate_sim_engine::internal::{
    STOP_LASTING, digest, end_rare_branches, random_majority, send_command,
};
use quorate_sim_engine::{
    Boot, BootRefused, Carrier, Context, Effects, Fault, Label, Latency, Plan, Seat, SeatSet,
    TraceKind, Violation, World,
};
use quorate_tokio::SimulatedHost;

use super::director::{Cue, LastingFault, Stage};
use super::fault_plan::{Variant, datagram_loss_begins};
use super::host::{Machine, Surroundings};
use super::me::Setting;
use super::outside::{Answer, Call};
use super::process::{End, Process};
use super::starts::Starts;
use super::wall_clock::WallClock;
use super::watchdog::Watch;
use super::{Observed, Test};
use outside_calls::{Slow, Travelling};
use outside_machine::OutsideMachine;

/// The world of one run.
pub(super) struct ServiceWorld<'a> {
    test: &'a Test,
    watch: &'a Arc<Watch>,
    plan: &'a Plan<()>,
    /// Whether this is the run without faults, which checks that the service can start at all.
    is_rehearsal: bool,
    outside: Box<dyn Observed>,
    machine: OutsideMachine,
    /// The latency without a fault, and the faults that change it.
    latency: Latency,
    slow: Vec<Slow>,
    /// The faults that the director learns of at its next tick.
    lasting: Vec<LastingFault>,
    /// Calls and answers on their way, by the token of their timer.
    travelling: BTreeMap<u64, Travelling>,
    calls: u64,
    arrived: u64,
    /// The number of the last process on each seat.
    lives: BTreeMap<Seat, u32>,
    /// The processes that have received SIGTERM, and how long each will be down after its exit.
    stopping: BTreeMap<Seat, u64>,
    /// The options that are on.
    options: Vec<&'static str>,
    surroundings: Rc<Surroundings>,
    /// Whether the process at which faults aim was chosen as the plan's variant asks.
    is_aimed: bool,
    /// The last error of each wall clock.
    clock_errors: BTreeMap<Seat, i64>,
    starts: BTreeMap<Seat, Starts>,
    now: u64,
    found: Option<Violation>,
    has_begun: bool,
    is_settled: bool,
    /// Whether all processes have run for [`MEETING`] without a fault.
    have_met: bool,
    bootstraps: bool,
}

pub(super) const STARTS: &str = "the service starts";
pub(super) const CLUSTER_CALLS: &str = "calls to quorate";
pub(super) const OUTSIDE_CALLS: &str = "outside calls";
pub(super) const CONNECTS: &str = "attempts to connect";
pub(super) const CONNECTIONS: &str = "connections";
pub(super) const BOOTSTRAPS: &str = "starts with the real bootstrap";
pub(super) const EXITS: &str = "exits with an error";

/// How long a run lasts at least after its last fault, so that late effects are seen: 5 s.
pub(super) const SETTLING: u64 = 5_000_000_000;
/// How long the nodes of a new cluster need to learn that all run the same release: 1 s.
const MEETING: u64 = 1_000_000_000;
/// The token of the timer that fires at the end of [`SETTLING`].
const SETTLED: u64 = u64::MAX;
/// The token of the director's timer.
const TICK: u64 = u64::MAX - 1;
const TICK_EVERY: u64 = 10_000_000;
/// The token of the timer at which the loss of datagrams begins.
const DATAGRAM_LOSS: u64 = u64::MAX - 2;

impl<'a> ServiceWorld<'a> {
    pub(super) fn new(
        test: &'a Test,
        watch: &'a Arc<Watch>,
        plan: &'a Plan<()>,
        is_rehearsal: bool,
    ) -> Self {
        let mut machine = OutsideMachine::new(test.started, plan.seed);
        Self {
            plan,
            is_rehearsal,
            is_aimed: false,
            clock_errors: BTreeMap::new(),
            starts: BTreeMap::new(),
            now: 0,
            test,
            watch,
            outside: machine.run(0, &test.outside),
            machine,
            latency: plan.latency,
            slow: Vec::new(),
            lasting: Vec::new(),
            travelling: BTreeMap::new(),
            calls: 0,
            arrived: 0,
            lives: BTreeMap::new(),
            stopping: BTreeMap::new(),
            options: test.shape.options.on_in(plan),
            surroundings: Rc::default(),
            has_begun: false,
            found: None,
            is_settled: false,
            have_met: false,
            bootstraps: Variant::Bootstrap.is_in(plan),
        }
    }

    /// Notes what the plan says about the whole run.
    fn begin(&self, cx: &mut Context<Answer>) {
        if !self.test.shape.options.is_empty() {
            let names = self.options.iter().map(ToString::to_string);
            cx.note(|| TraceKind::Options { names: names.collect() });
        }
        if Variant::WrongClocks.is_in(self.plan) {
            cx.note(|| TraceKind::Hazard { name: "wrong clocks".to_owned() });
        }
        if self.test.director.is_some() {
            cx.after(0, TICK);
        }
        if Variant::NoDatagrams.is_in(self.plan) {
            cx.after(datagram_loss_begins(self.plan), DATAGRAM_LOSS);
        }
    }

    fn lose_datagrams(&self, cx: &mut Context<Answer>) {
        self.surroundings.loses_datagrams.set(true);
        cx.cover("outages of UDP");
        cx.note(|| TraceKind::Hazard { name: "an outage of UDP".to_owned() });
        cx.note(|| TraceKind::Note { text: "all datagrams are lost until the faults end".into() });
    }

    /// Lets the director act.
    fn tick(&mut self, cx: &mut Context<Answer>) {
        let Some(director) = self.test.director else { return };
        let was_struck = cx.quiet_for() <= TICK_EVERY && cx.quiet_for() < cx.time();
        let is_quiet = !was_struck && !self.surroundings.loses_datagrams.get();
        let now = Duration::from_nanos(cx.time());
        let stage = Stage {
            seed: self.plan.seed,
            options: &self.options,
            now,
            has_fault: !is_quiet && !cx.is_calm(),
            lasting: &self.lasting,
            is_calm: cx.is_calm(),
            has_rare_branches: self.plan.rare && !cx.is_calm(),
        };
        self.machine.run(cx.time(), || director(&mut *self.outside).tick(&stage));
        self.lasting.retain(|fault| fault.until > now && !cx.is_calm());
        self.follow_cues(cx);
        self.found = self.violated(cx.time());
        cx.after(TICK_EVERY, TICK);
    }

    fn follow_cues(&mut self, cx: &mut Context<Answer>) {
        let Some(director) = self.test.director else { return };
        for cue in director(&mut *self.outside).take_cues() {
            match cue {
                Cue::Engine(command) => send_command(cx, command),
                Cue::Refuse(seats) => self.surroundings.refusing.set(seats),
                Cue::Note(text) => cx.note(|| TraceKind::Note { text }),
            }
        }
    }
}

impl World for ServiceWorld<'_> {
    type Program = Process;
    type Operation = ();

    fn boot(&mut self, boot: Boot, out: &mut Effects<Call>) -> Result<Process, BootRefused> {
        self.lives.insert(boot.seat, boot.life);
        self.starts.entry(boot.seat).or_default().boot();
        let Test { shape, service, client, started, .. } = self.test;
        let run = match client {
            Some(client) if !self.is_service(boot.seat) => client,
            _ => service,
        };
        let start = |host: &SimulatedHost| {
            run(Setting {
                seat: boot.seat,
                seed: boot.seed,
                shape: *shape,
                variant: self.plan.variant,
                host: host.clone(),
                disk: boot.disk.clone(),
            })
        };
        let wall = WallClock::new(*started, self.plan, boot.seat);
        let machine = Machine::new(&boot, wall, Rc::clone(&self.surroundings));
        Process::start(&boot, start, machine, Arc::clone(self.watch), out)
            .map_err(|error| BootRefused::Never(error.to_string()))
    }

    fn is_vacant(&self, seat: Seat) -> bool {
        self.test.director.is_some() && self.is_service(seat)
    }

    fn stop_within(&self) -> u64 {
        self.test.shape.stop_within.unwrap_or(STOP_LASTING)
    }

    fn crashed(&mut self, seat: Seat, _: &mut Context<Answer>) {
        self.stopping.remove(&seat);
    }

    /// A call has left its process.
    fn answered(&mut self, sender: u64, call: Call, cx: &mut Context<Answer>) {
        let seat = Seat(sender as u8);
        let life = (sender >> 8) as u32;
        self.called_outside(seat, cx);
        self.depart(seat, life, call, cx);
    }

    fn timer(&mut self, token: u64, cx: &mut Context<Answer>) {
        self.now = cx.time();
        if token == SETTLED {
            self.is_settled = true;
        }
        // After a violation the outside world stays as it is.
        if self.found.is_some() {
            return;
        }
        match token {
            TICK => self.tick(cx),
            DATAGRAM_LOSS if !cx.is_calm() => self.lose_datagrams(cx),
            _ => self.deliver(token, cx),
        }
    }

    fn stepped(
        &mut self,
        seat: Seat,
        process: &mut Process,
        cx: &mut Context<Answer>,
    ) -> Result<(), Violation> {
        if !std::mem::replace(&mut self.has_begun, true) {
            self.begin(cx);
        }
        self.now = cx.time();
        self.have_met |= cx.alive() == SeatSet::first(self.plan.nodes) && cx.quiet_for() >= MEETING;
        for (seat, seen) in self.watch.log.take() {
            self.observe(seat, seen, cx);
        }
        self.observe_process(seat, process, cx);
        self.follow_cues(cx);
        if let Some(End::Panicked(message)) = process.end() {
            return Err(Violation::new(Violation::PANIC, message));
        }
        if let Some(message) = process.panic.take()
            && !self.test.allows_panics
        {
            return Err(Violation::new(
                Violation::PANIC,
                format!("{message} (in a task of {seat})"),
            ));
        }
        while self.found.is_none() && process.calls.has_told() {
            self.machine.run(cx.time(), || process.calls.tell(&mut *self.outside));
            self.called_outside(seat, cx);
            self.found = self.violated(cx.time());
        }
        let found = self.watch.progress().threads().or_else(|| self.found.clone());
        found.map_or(Ok(()), Err)
    }

    /// The digest shows the first difference of two runs.
    fn describe(&self, bytes: &[u8], _: Carrier) -> Label {
        let text = format!("{} bytes, digest {:x}", bytes.len(), digest(bytes));
        Label { is_routine: true, ..Label::new(text.clone(), text) }
    }

    fn struck(&mut self, fault: &Fault, seat: Option<Seat>, cx: &mut Context<Answer>) {
        if let Fault::Restart { down, .. } = fault
            && let Some(seat) = seat.filter(|seat| cx.alive().contains(*seat))
            && self.test.shape.stop_within.is_some()
        {
            self.stopping.insert(seat, *down);
        }
        let until = cx.time().saturating_add(fault.lasting().unwrap_or(u64::MAX));
        if let Fault::Delay { from, to, latency, .. } | Fault::SlowLink { from, to, latency } =
            *fault
        {
            self.slow.push(Slow { from, to, latency, until });
        }
        if self.test.director.is_some() && fault.lasting().is_some() {
            let since = Duration::from_nanos(cx.time());
            let until = Duration::from_nanos(until);
            self.lasting.push(LastingFault { fault: fault.clone(), target: seat, since, until });
        }
    }

    fn core(&mut self, nodes: u8, rng: &mut Rng) -> SeatSet {
        // A cluster exists only once all its first members have met.
        let all = SeatSet::first(nodes);
        let processes = self.test.shape.processes;
        if self.have_met && !(self.test.all_return || self.is_rehearsal || self.bootstraps) {
            random_majority(processes, rng).union(all.minus(SeatSet::first(processes)))
        } else {
            all
        }
    }

    fn calm(&mut self, _: SeatSet, cx: &mut Context<Answer>) {
        self.slow.clear();
        self.surroundings.loses_datagrams.set(false);
        end_rare_branches(cx);
        for act in &self.test.after_faults {
            self.machine.run(cx.time(), || act(&mut *self.outside));
        }
        cx.after(SETTLING, SETTLED);
    }

    fn is_satisfied(&self) -> bool {
        self.found.is_some() || self.is_settled && (self.is_rehearsal || self.missed().is_none())
    }

    fn unsatisfied(&self) -> Violation {
        let text = self.missed().unwrap_or("progress");
        Violation::new(text, format!("not reached after the last fault: {:?}", self.outside))
    }

    fn finished(&mut self) -> Result<(), Violation> {
        self.watch.check();
        if let Some(violation) = &self.found {
            return Err(violation.clone());
        }
        let found = if self.is_rehearsal { self.never_started() } else { self.failed_at_end() };
        found.map_or(Ok(()), Err)
    }
}
