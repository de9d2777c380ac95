//! [`MachineWorld`]: the world in which every node runs the same machine.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt::{self, Debug};
use std::rc::Rc;

use bytes::Bytes;
use quorate_core::Machine;
use quorate_storage::{Journal, OpenError, Options};

use super::node::{Adapter, CHECKSUM_BYTES, MachineNode, Machines};
use super::{Actions, Ask, ClientAnswer, LiveNodes, MachineEvent, Start};
use crate::context::Context;
use crate::effects::Effects;
use crate::plan::Target;
use crate::seat::{Seat, SeatSet};
use crate::trace::event::{Carrier, Label, Observation};
use crate::world::{Boot, BootRefused, Violation, World};

/// A world in which each node runs one machine. Use a new world for each run.
pub struct MachineWorld<M: Machine> {
    start: Box<dyn FnMut(&Start) -> M>,
    adapter: Adapter<M>,
    shared: Option<Rc<Adapter<M>>>,
    machines: Machines<M>,
    checks: Vec<Check<M>>,
    eventually: Vec<(&'static str, Eventually<M>)>,
    shows: Option<Shows<M>>,
    words: Option<Words>,
    asked: BTreeMap<u64, OpenRequest>,
    answers: Vec<ClientAnswer>,
    core: SeatSet,
    has_twins: bool,
}

/// A client request without an answer.
struct OpenRequest {
    seat: Seat,
    number: u32,
    asked_at: u64,
}

type Check<M> = Box<dyn FnMut(&LiveNodes<'_, M>) -> Result<(), Violation>>;
type Eventually<M> = Box<dyn Fn(&LiveNodes<'_, M>) -> bool>;
type Shows<M> = Box<dyn Fn(&M) -> Observation>;
type Words = Box<dyn Fn(&[u8]) -> String>;

impl<M: Machine> Debug for MachineWorld<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MachineWorld").field("core", &self.core).finish_non_exhaustive()
    }
}

fn broken<M>(name: &str, live: &LiveNodes<'_, M>) -> Violation {
    let step = live.stepped().map(|seat| format!("after a step of {seat}"));
    Violation::new(name, step.unwrap_or_default())
}

/// The segment size of the journals.
const SEGMENT_BYTES: u64 = 64 << 10;
/// One process in eight runs beside an identical copy.
const TWINS: u64 = 8;

impl<M: Machine + 'static> MachineWorld<M> {
    /// `start` creates the machine of a process. `input` converts an event into an input (`None`:
    /// ignored). `output` converts an output into actions.
    pub fn new(
        start: impl FnMut(&Start) -> M + 'static,
        input: impl Fn(MachineEvent<'_>) -> Option<M::Input> + 'static,
        output: impl Fn(M::Output, &mut Actions) + 'static,
    ) -> Self {
        let input = Box::new(input);
        let output = Box::new(output);
        Self {
            start: Box::new(start),
            adapter: Adapter { input, output, leads: Box::new(|_| false) },
            shared: None,
            machines: Rc::new(RefCell::new(Vec::new())),
            checks: Vec::new(),
            eventually: Vec::new(),
            shows: None,
            words: None,
            asked: BTreeMap::new(),
            answers: Vec::new(),
            core: SeatSet::NONE,
            has_twins: true,
        }
    }

    /// Adds an invariant that must hold for all live nodes after every step. `name` appears in
    /// violations.
    #[must_use]
    pub fn always(
        self,
        name: &'static str,
        mut holds: impl FnMut(&LiveNodes<'_, M>) -> bool + 'static,
    ) -> Self {
        self.check(move |live| if holds(live) { Ok(()) } else { Err(broken(name, live)) })
    }

    /// As [`Self::always`], but the check describes its violation.
    #[must_use]
    pub fn check(
        mut self,
        check: impl FnMut(&LiveNodes<'_, M>) -> Result<(), Violation> + 'static,
    ) -> Self {
        self.checks.push(Box::new(check));
        self
    }

    /// Adds a liveness condition: it must become true in the calm phase for the quorum without
    /// faults.
    #[must_use]
    pub fn eventually(
        mut self,
        name: &'static str,
        holds: impl Fn(&LiveNodes<'_, M>) -> bool + 'static,
    ) -> Self {
        self.eventually.push((name, Box::new(holds)));
        self
    }

    /// Tells whether a machine believes that it is the leader, so that faults and clients can
    /// target the leader.
    #[must_use]
    pub fn leads(mut self, leads: impl Fn(&M) -> bool + 'static) -> Self {
        self.adapter.leads = Box::new(leads);
        self
    }

    /// Defines the state that timelines show for a machine.
    #[must_use]
    pub fn shows(mut self, shows: impl Fn(&M) -> Observation + 'static) -> Self {
        self.shows = Some(Box::new(shows));
        self
    }

    /// Defines the description of a message for traces and timelines.
    #[must_use]
    pub fn words(mut self, words: impl Fn(&[u8]) -> String + 'static) -> Self {
        self.words = Some(Box::new(words));
        self
    }

    /// Disables the check that the machine is deterministic. Needed for machines that use
    /// [`quorate_core::buggify()`], because the two copies would take its branches at different
    /// times.
    #[must_use]
    pub const fn without_twins(mut self) -> Self {
        self.has_twins = false;
        self
    }

    fn seat_of(&self, target: Target, cx: &mut Context<u32>) -> Option<Seat> {
        let machines = self.machines.borrow();
        let leads = |seat: &Seat| {
            let machine = machines[usize::from(seat.0)].as_ref();
            machine.is_some_and(|machine| {
                self.shared.as_ref().is_some_and(|adapter| (adapter.leads)(machine))
            })
        };
        let fitting: Vec<Seat> = match target {
            Target::Seat(seat) => vec![seat],
            Target::Leader => cx.alive().iter().filter(leads).collect(),
            Target::Follower => cx.alive().iter().filter(|seat| !leads(seat)).collect(),
        };
        // Without a matching node any live node is asked.
        let all: Vec<Seat> = cx.alive().iter().collect();
        cx.rng().pick(&fitting).copied().or_else(|| cx.rng().pick(&all).copied())
    }

    fn holds_of(&self, among: SeatSet, holds: &Eventually<M>) -> bool {
        let machines = self.machines.borrow();
        holds(&LiveNodes { machines: &machines, among, stepped: None, time: 0, answers: &[] })
    }
}

impl<M: Machine + 'static> World for MachineWorld<M>
where
    M::Output: Debug,
{
    type Program = MachineNode<M>;
    type Operation = Ask;
    const OPERATIONS: &'static [&'static str] = &["ask"];

    fn boot(&mut self, boot: Boot, _: &mut Effects<Bytes>) -> Result<MachineNode<M>, BootRefused> {
        let options = Options::default().segment_bytes(SEGMENT_BYTES);
        let opened = Journal::open(boot.disk.attach(), options);
        let (journal, recovered) = opened.map_err(|error| match error {
            OpenError::Full { .. } | OpenError::Disk { .. } => {
                BootRefused::Later(error.to_string())
            }
            error => BootRefused::Never(error.to_string()),
        })?;
        let Boot { seat: me, nodes, life, seed, now, .. } = boot;
        let start = Start { me, nodes, life, seed, now, recovered };
        let machine = (self.start)(&start);
        let has_twin = self.has_twins && seed.is_multiple_of(TWINS);
        let twin = has_twin.then(|| (self.start)(&start));
        let mut machines = self.machines.borrow_mut();
        machines.resize_with(nodes.into(), || None);
        machines[usize::from(me.0)] = Some(machine);
        drop(machines);
        let adapter = self.shared.get_or_insert_with(|| {
            let nothing = Adapter {
                input: Box::new(|_| None),
                output: Box::new(|_, _| {}),
                leads: Box::new(|_| false),
            };
            Rc::new(std::mem::replace(&mut self.adapter, nothing))
        });
        let machines = Rc::clone(&self.machines);
        let adapter = Rc::clone(adapter);
        Ok(MachineNode::new(&start, machines, adapter, twin, journal))
    }

    fn operation(&mut self, index: u32, ask: &Ask, cx: &mut Context<u32>) {
        let Some(seat) = self.seat_of(ask.whom, cx) else { return };
        let id = u64::from(index);
        self.asked.insert(id, OpenRequest { seat, number: ask.number, asked_at: cx.time() });
        cx.began(0);
        cx.ask(seat, id, ask.number);
    }

    fn answered(&mut self, id: u64, answer: Bytes, cx: &mut Context<u32>) {
        let Some(OpenRequest { seat, number, asked_at }) = self.asked.remove(&id) else { return };
        cx.ended(0);
        self.answers.push(ClientAnswer { seat, number, answer, asked_at, at: cx.time() });
    }

    fn refused(&mut self, id: u64, cx: &mut Context<u32>) {
        self.asked.remove(&id);
        cx.ended(0);
    }

    fn stepped(
        &mut self,
        seat: Seat,
        program: &mut MachineNode<M>,
        cx: &mut Context<u32>,
    ) -> Result<(), Violation> {
        if let Some(violation) = program.broken.take() {
            return Err(violation);
        }
        let machines = self.machines.borrow();
        let live = LiveNodes {
            machines: &machines,
            among: cx.alive().with(seat),
            stepped: Some(seat),
            time: cx.time(),
            answers: &self.answers,
        };
        for check in &mut self.checks {
            check(&live)?;
        }
        self.answers.clear();
        Ok(())
    }

    fn crashed(&mut self, seat: Seat, _: &mut Context<u32>) {
        self.machines.borrow_mut()[usize::from(seat.0)] = None;
    }

    fn estrange(&mut self, datagram: &mut Vec<u8>) {
        // Breaks the checksum, as a message of another cluster would.
        if let Some(byte) = datagram.first_mut() {
            *byte ^= 0xff;
        }
    }

    fn calm(&mut self, core: SeatSet, _: &mut Context<u32>) {
        self.core = core;
    }

    fn is_satisfied(&self) -> bool {
        self.eventually.iter().all(|(_, holds)| self.holds_of(self.core, holds))
    }

    fn unsatisfied(&self) -> Violation {
        let mut missed =
            self.eventually.iter().filter(|(_, holds)| !self.holds_of(self.core, holds));
        let name = missed.next().map_or("progress", |(name, _)| *name);
        let core: Vec<String> = self.core.iter().map(|seat| seat.to_string()).collect();
        Violation::new(name, format!("not reached in the calm phase by {}", core.join(", ")))
    }

    fn describe(&self, bytes: &[u8], _: Carrier) -> Label {
        let bytes = bytes.get(CHECKSUM_BYTES..).unwrap_or_default();
        let words = self.words.as_ref().map(|words| words(bytes));
        let text = words.unwrap_or_else(|| format!("{} bytes", bytes.len()));
        Label::new(text.clone(), text)
    }

    fn observe(&self, seat: Seat, _: &MachineNode<M>) -> Option<Observation> {
        let machines = self.machines.borrow();
        let machine = machines[usize::from(seat.0)].as_ref()?;
        self.shows.as_ref().map(|shows| shows(machine))
    }
}
