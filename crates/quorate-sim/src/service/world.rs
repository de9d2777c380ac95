//! [`ServiceWorld`]: the outside world, the calls on their way, and the conditions.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use quorate_core::Rng;
use quorate_sim_engine::internal::{LocalClock, digest, random_majority, shorten};

use super::outside::{Answer, Call};
use super::paused_runtime::PausedRuntime;
use super::process::{End, Process};
use super::watch::Watch;
use super::{Observed, Test};
use crate::{
    Boot, BootRefused, Carrier, Context, Effects, Fault, Label, Latency, OperationOutcome, Plan,
    Seat, SeatSet, TraceKind, Violation, World,
};

/// The world of one run.
pub(super) struct ServiceWorld<'a> {
    test: &'a Test,
    watch: &'a Arc<Watch>,
    outside: Box<dyn Observed>,
    /// Gives the outside world its clock.
    runtime: PausedRuntime,
    /// The latency without a fault, and the faults that change it.
    latency: Latency,
    slow: Vec<Slow>,
    /// Calls and answers on their way, by the token of their timer.
    travelling: BTreeMap<u64, Travelling>,
    calls: u64,
    arrived: u64,
    /// The number of the last process on each seat.
    lives: BTreeMap<Seat, u32>,
    active: Rc<Cell<Option<Seat>>>,
    found: Option<Violation>,
    is_settled: bool,
    processes: u8,
    /// Whether all processes have run for [`MEETING`] without a fault.
    have_met: bool,
}

/// A call on its way to the outside world, or its answer on the way back.
struct Travelling {
    call: u64,
    seat: Seat,
    /// The number of its process.
    life: u32,
    what: Parcel,
}

enum Parcel {
    Call(Call),
    Answer(Answer),
}

/// A latency fault.
struct Slow {
    from: SeatSet,
    to: SeatSet,
    latency: Latency,
    until: u64,
}

/// How long a run lasts at least after its last fault, so that late effects are seen: 5 s.
const SETTLING: u64 = 5_000_000_000;
/// How long the nodes of a new cluster need to learn that all run the same release: 1 s.
const MEETING: u64 = 1_000_000_000;
/// The timer for the end of that time.
const SETTLED: u64 = u64::MAX;

impl<'a> ServiceWorld<'a> {
    pub(super) fn new(test: &'a Test, watch: &'a Arc<Watch>, plan: &Plan<()>) -> Self {
        Self {
            test,
            watch,
            outside: (test.outside)(),
            runtime: PausedRuntime::new(LocalClock::new().show(0), || {})
                .expect("a runtime without I/O needs nothing"),
            latency: plan.latency,
            slow: Vec::new(),
            travelling: BTreeMap::new(),
            calls: 0,
            arrived: 0,
            lives: BTreeMap::new(),
            active: Rc::default(),
            found: None,
            is_settled: false,
            processes: plan.nodes,
            have_met: false,
        }
    }

    /// Sends a call or an answer on its way.
    fn send(&mut self, travelling: Travelling, cx: &mut Context<Answer>) {
        let is_call = matches!(travelling.what, Parcel::Call(_));
        let seat = travelling.seat;
        let is_slow = |slow: &&Slow| {
            let seats = if is_call { slow.from } else { slow.to };
            slow.until > cx.time() && seats.contains(seat)
        };
        let latency = self.slow.iter().rfind(is_slow).map_or(self.latency, |slow| slow.latency);
        let token = travelling.call << 1 | u64::from(is_call);
        let delay = latency.draw(cx.rng());
        cx.after(delay, token);
        self.travelling.insert(token, travelling);
    }

    /// A call takes effect.
    fn arrive(&mut self, operation: u64, call: Call, cx: &mut Context<Answer>) -> Answer {
        let now = LocalClock::new().show(cx.time());
        let answer = self.runtime.run(now, || (call.act)(&mut *self.outside));
        self.arrived += 1;
        let (order, outside) = (self.arrived, &self.outside);
        cx.note(|| TraceKind::TookEffect {
            operation,
            order,
            object: shorten(format!("{outside:?}")),
        });
        self.found = self.violated();
        answer
    }

    /// The first condition that is violated now.
    fn violated(&self) -> Option<Violation> {
        let broken = self.test.always.iter().find(|(_, holds)| !holds(&*self.outside));
        broken.map(|(text, _)| Violation::new(text, format!("{:?}", self.outside)))
    }

    /// The first condition that does not hold at the end.
    fn missed(&self) -> Option<&str> {
        let mut missed = self.test.finally.iter().filter(|(_, holds)| !holds(&*self.outside));
        missed.next().map(|(text, _)| text.as_str())
    }
}

impl World for ServiceWorld<'_> {
    type Program = Process;
    type Operation = ();

    fn boot(&mut self, boot: Boot, out: &mut Effects<Call>) -> Result<Process, BootRefused> {
        self.lives.insert(boot.seat, boot.life);
        let (active, watch) = (Rc::clone(&self.active), Arc::clone(self.watch));
        Process::start(&boot, &self.test.service, active, watch, out)
            .map_err(|error| BootRefused::Never(error.to_string()))
    }

    /// A call has left its process.
    fn answered(&mut self, sender: u64, call: Call, cx: &mut Context<Answer>) {
        let (seat, life) = (Seat(sender as u8), (sender >> 8) as u32);
        self.active.set(Some(seat));
        self.calls += 1;
        let operation = self.calls;
        cx.note(|| TraceKind::Began {
            operation,
            client: seat.to_string(),
            label: format!("call at {}", call.place),
        });
        self.send(Travelling { call: operation, seat, life, what: Parcel::Call(call) }, cx);
    }

    fn timer(&mut self, token: u64, cx: &mut Context<Answer>) {
        if token == SETTLED {
            self.is_settled = true;
        }
        // After a violation the outside world stays as it is.
        if self.found.is_some() {
            return;
        }
        let Some(Travelling { call, seat, life, what }) = self.travelling.remove(&token) else {
            return;
        };
        match what {
            Parcel::Call(arriving) => {
                let what = Parcel::Answer(self.arrive(call, arriving, cx));
                self.send(Travelling { call, seat, life, what }, cx);
            }
            Parcel::Answer(answer) if self.lives.get(&seat) == Some(&life) => {
                cx.ask(seat, call, answer);
            }
            Parcel::Answer(_) => cx.note(|| TraceKind::Ended {
                operation: call,
                outcome: OperationOutcome::Unknown,
                label: "its process has crashed".to_owned(),
            }),
        }
    }

    fn stepped(
        &mut self,
        seat: Seat,
        process: &mut Process,
        cx: &mut Context<Answer>,
    ) -> Result<(), Violation> {
        let all = SeatSet::first(self.processes);
        self.have_met |= cx.alive() == all && cx.quiet_for() >= MEETING;
        for line in process.log.take() {
            cx.note(|| TraceKind::Note { text: shorten(format!("{seat} logs: {line}")) });
        }
        if let Some(End::Panicked(message)) = process.end() {
            return Err(Violation::new(Violation::PANIC, message));
        }
        if self.found.is_none() && process.calls.tell(&mut *self.outside) {
            self.found = self.violated();
        }
        let found = self.watch.progress().threads().or_else(|| self.found.clone());
        found.map_or(Ok(()), Err)
    }

    /// The digest shows the first difference of two runs.
    fn describe(&self, bytes: &[u8], _: Carrier) -> Label {
        let text = format!("{} bytes, digest {:x}", bytes.len(), digest(bytes));
        Label { is_routine: true, ..Label::new(text.clone(), text) }
    }

    fn struck(&mut self, fault: &Fault, _: Option<Seat>, cx: &mut Context<Answer>) {
        if let Fault::Delay { from, to, latency, .. } | Fault::SlowLink { from, to, latency } =
            *fault
        {
            let until = cx.time().saturating_add(fault.lasting().unwrap_or(u64::MAX));
            self.slow.push(Slow { from, to, latency, until });
        }
    }

    fn core(&mut self, nodes: u8, rng: &mut Rng) -> SeatSet {
        // A cluster exists only once all its first members have met.
        if self.have_met && !self.test.all_return {
            random_majority(nodes, rng)
        } else {
            SeatSet::first(nodes)
        }
    }

    fn calm(&mut self, _: SeatSet, cx: &mut Context<Answer>) {
        self.slow.clear();
        cx.after(SETTLING, SETTLED);
    }

    fn is_satisfied(&self) -> bool {
        self.found.is_some() || self.is_settled && self.missed().is_none()
    }

    fn unsatisfied(&self) -> Violation {
        let text = self.missed().unwrap_or("progress");
        Violation::new(text, format!("not reached after the last fault: {:?}", self.outside))
    }

    fn finished(&mut self) -> Result<(), Violation> {
        self.found.take().map_or(Ok(()), Err)
    }
}
