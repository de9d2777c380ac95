//! [`Context`]: the requests, timers and counters that a [`World`](crate::World) can use during a
//! run.

use std::collections::{BTreeMap, VecDeque};
use std::panic::AssertUnwindSafe;

use quorate_core::{Rng, buggify_counts, enable_buggify};

use crate::engine_command::EngineCommand;
use crate::fault_kind::{FaultCounts, FaultKind, FaultSet};
use crate::seat::{Seat, SeatSet};
use crate::trace::event::TraceKind;

/// Gives a [`World`](crate::World) access to the run: client requests, timers, random numbers,
/// counters.
#[derive(Debug)]
pub struct Context<R> {
    pub(crate) time: u64,
    pub(crate) rng: Rng,
    pub(crate) alive: SeatSet,
    pub(crate) is_calm: bool,
    /// The end of the last fault that may disturb a cluster. Not updated in the calm phase.
    pub(crate) disturbed_until: u64,
    /// When the time limit of the calm phase starts: at the last progress, or at the end of a fault that outlasts it.
    pub(crate) advanced_at: u64,
    pub(crate) asks: Vec<ClientMessage<R>>,
    pub(crate) timers: Vec<(u64, u64)>,
    /// The context only carries the disk in a command, so a panic cannot leave it broken.
    pub(crate) commands: AssertUnwindSafe<VecDeque<EngineCommand>>,
    pub(crate) tally: Tally,
    /// Trace records of the world, if a trace is recorded.
    pub(crate) notes: Option<Vec<TraceKind>>,
}

/// A request on its way to the node on `seat`, or its answer on the way back.
#[derive(Debug)]
pub(crate) struct ClientMessage<T> {
    pub(crate) seat: Seat,
    pub(crate) id: u64,
    pub(crate) body: T,
}

/// Counters of a run: faults, coverage of rare situations and branches.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Tally {
    /// How often each kind of fault was injected.
    pub faults: FaultCounts,
    /// Which kinds of operations ran during which kinds of faults: for each fault, one bit per kind
    /// of operation.
    pub pairs: BTreeMap<FaultKind, u64>,
    /// Coverage marks: how often each rare situation was reached.
    pub marks: BTreeMap<&'static str, u64>,
    /// How often each branch of [`quorate_core::buggify()`] was taken.
    pub rare: BTreeMap<&'static str, u64>,
    /// What the system under test has done, for the summary of a hunt.
    pub coverage: BTreeMap<String, u64>,
    /// Operations in progress, by kind.
    open: Vec<u32>,
    active: FaultSet,
}

impl Tally {
    /// Adds the counts of another run.
    pub fn add(&mut self, other: &Self) {
        self.faults.add(&other.faults);
        for (kind, bits) in &other.pairs {
            *self.pairs.entry(*kind).or_default() |= bits;
        }
        for (mark, count) in &other.marks {
            *self.marks.entry(mark).or_default() += count;
        }
        for (what, count) in &other.coverage {
            *self.coverage.entry(what.clone()).or_default() += count;
        }
        for (branch, count) in &other.rare {
            *self.rare.entry(branch).or_default() += count;
        }
    }

    /// Counts a fault, and its combination with each operation in progress.
    pub(crate) fn struck(&mut self, kind: FaultKind) {
        self.faults.count(kind);
        for (operation, count) in self.open.iter().enumerate() {
            if *count > 0 {
                *self.pairs.entry(kind).or_default() |= 1 << operation;
            }
        }
    }

    pub(crate) const fn set_active(&mut self, active: FaultSet) {
        self.active = active;
    }

    fn began(&mut self, operation: usize) {
        assert!(operation < 64, "a world has at most 64 kinds of operations");
        if self.open.len() <= operation {
            self.open.resize(operation + 1, 0);
        }
        self.open[operation] += 1;
        for kind in self.active.iter() {
            *self.pairs.entry(kind).or_default() |= 1 << operation;
        }
    }

    fn ended(&mut self, operation: usize) {
        if let Some(count) = self.open.get_mut(operation) {
            *count = count.saturating_sub(1);
        }
    }
}

impl<R> Context<R> {
    pub(crate) fn new(rng: Rng) -> Self {
        Self {
            time: 0,
            rng,
            alive: SeatSet::NONE,
            is_calm: false,
            disturbed_until: 0,
            advanced_at: 0,
            asks: Vec::new(),
            timers: Vec::new(),
            commands: AssertUnwindSafe(VecDeque::new()),
            tally: Tally::default(),
            notes: None,
        }
    }

    pub(crate) fn keep_notes(&mut self) {
        self.notes = Some(Vec::new());
    }

    /// Adds a record to the trace if one is recorded: how a client operation begins or ends.
    pub fn note(&mut self, what: impl FnOnce() -> TraceKind) {
        if let Some(notes) = &mut self.notes {
            notes.push(what());
        }
    }

    /// Simulated time in nanoseconds since the start of the run. Nodes see only their local clocks.
    #[must_use]
    pub const fn time(&self) -> u64 {
        self.time
    }

    /// The random numbers of the clients.
    pub const fn rng(&mut self) -> &mut Rng {
        &mut self.rng
    }

    /// The nodes with a process, running or paused.
    #[must_use]
    pub const fn alive(&self) -> SeatSet {
        self.alive
    }

    /// Whether the calm phase has begun.
    #[must_use]
    pub const fn is_calm(&self) -> bool {
        self.is_calm
    }

    /// For how long no fault was active that is worse than 10 % message loss or clock drift. Zero
    /// in the calm phase, because the nodes outside its core stay faulty.
    #[must_use]
    pub const fn quiet_for(&self) -> u64 {
        if self.is_calm { 0 } else { self.time.saturating_sub(self.disturbed_until) }
    }

    /// Reports progress in the calm phase, whose [time limit](crate::Plan::calm_lasting) then starts again. Report only
    /// steps towards a fixed goal, or a run that never gets there never ends.
    pub fn advanced(&mut self) {
        self.limit_calm_from(self.time);
    }

    /// Starts the time limit of the calm phase no earlier than at `moment`.
    pub(crate) fn limit_calm_from(&mut self, moment: u64) {
        self.advanced_at = self.advanced_at.max(moment);
    }

    /// Sends a request to a node. The request or its answer may be lost, so set a timeout with
    /// [`Self::after`]. The world chooses the ids; an answer has the id of its request.
    pub fn ask(&mut self, seat: Seat, id: u64, request: R) {
        self.asks.push(ClientMessage { seat, id, body: request });
    }

    /// Calls [`crate::World::timer`] with `token` after `nanos` nanoseconds.
    pub fn after(&mut self, nanos: u64, token: u64) {
        self.timers.push((self.time.saturating_add(nanos), token));
    }

    /// Counts the start of an operation; `operation` is its kind, as an index into
    /// [`crate::World::OPERATIONS`].
    pub fn began(&mut self, operation: usize) {
        self.tally.began(operation);
    }

    /// Counts the end of an operation of this kind.
    pub fn ended(&mut self, operation: usize) {
        self.tally.ended(operation);
    }

    /// Counts a fault that the world itself injects, such as [`FaultKind::Burst`].
    pub fn struck(&mut self, kind: FaultKind) {
        self.tally.struck(kind);
    }

    /// Whether a lasting fault of this kind is active.
    #[must_use]
    pub const fn is_active(&self, kind: FaultKind) -> bool {
        self.tally.active.contains(kind)
    }

    /// Counts a coverage mark: the run reached a rare situation.
    pub fn mark(&mut self, mark: &'static str) {
        *self.tally.marks.entry(mark).or_default() += 1;
    }

    /// Counts something for [`Tally::coverage`].
    pub fn cover(&mut self, what: &str) {
        match self.tally.coverage.get_mut(what) {
            Some(count) => *count += 1,
            None => {
                self.tally.coverage.insert(what.to_owned(), 1);
            }
        }
    }
}

/// Has the engine carry out `command` after the current event.
pub fn send_command<R>(context: &mut Context<R>, command: EngineCommand) {
    context.commands.push_back(command);
}

/// Takes no more rare branches in this run.
pub fn end_rare_branches<R>(context: &mut Context<R>) {
    for (branch, taken) in buggify_counts().into_iter().filter(|(_, taken)| *taken > 0) {
        *context.tally.rare.entry(branch).or_default() += taken;
    }
    enable_buggify(None);
}

#[cfg(test)]
mod tests {
    use std::panic::{RefUnwindSafe, UnwindSafe};

    use super::*;

    /// Released programs may rely on these traits.
    const _: fn(Context<()>) -> Box<dyn UnwindSafe + RefUnwindSafe> = |context| Box::new(context);
}
