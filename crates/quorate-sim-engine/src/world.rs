//! The interfaces of the engine: [`Program`] is the process of a node, [`World`] its clients and
//! invariants.

use quorate_core::Instant;
use quorate_core::Rng;
use quorate_storage::SimDisk;

use crate::context::Context;
use crate::effects::Effects;
use crate::plan::{Fault, STOP_LASTING};
use crate::seat::{Seat, SeatSet};
use crate::trace::event::{Carrier, Label, Observation, TraceEvent};

/// A process on a simulated node, from its start to its crash.
pub trait Program {
    /// A client request.
    type Request;
    /// The answer to a client request.
    type Answer;

    /// Handles one input. If [`Self::wake`] was due, the engine has called it before.
    fn input(
        &mut self,
        now: Instant,
        input: Input<'_, Self::Request>,
        out: &mut Effects<Self::Answer>,
    );

    /// Handles the timers that are due at `now`.
    fn wake(&mut self, now: Instant, out: &mut Effects<Self::Answer>);

    /// When to call [`Self::wake`] next, on the node's local clock.
    fn deadline(&self) -> Option<Instant>;

    /// Writes all records requested with [`Effects::persist`] to the file system, without a sync.
    ///
    /// Returning [`Halt`] stops the process.
    fn write(&mut self) -> Result<(), Halt> {
        Ok(())
    }

    /// Syncs the records that [`Self::write`] wrote. Some time later [`Input::Persisted`] follows.
    ///
    /// Returning [`Halt`] stops the process.
    fn sync(&mut self) -> Result<(), Halt> {
        Ok(())
    }

    /// Whether this process believes that it is the leader, so that faults can target the leader.
    fn leads(&self) -> bool {
        false
    }
}

/// An input of a program.
#[derive(Debug)]
pub enum Input<'a, R> {
    /// A message from a peer, received on a stream.
    Message {
        /// The sender.
        from: Seat,
        /// The encoded message.
        bytes: &'a [u8],
    },
    /// A datagram.
    Datagram {
        /// The source address. It may be forged.
        from: Seat,
        /// The encoded datagram.
        bytes: &'a [u8],
    },
    /// The stream to a peer is established.
    PeerConnected(Seat),
    /// The stream to a peer is lost.
    PeerLost {
        /// The peer.
        peer: Seat,
        /// Whether the peer's live host refused or reset the stream. Otherwise the stream timed
        /// out.
        refused: bool,
    },
    /// The process is asked to shut down. It is stopped 200 ms later, unless its world allows more time.
    Stop,
    /// All records synced so far are durable.
    Persisted,
    /// A client request.
    Request {
        /// Identifies the request; the answer needs it.
        id: u64,
        /// The request.
        request: R,
    },
}

/// Why a process stops itself.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Halt(pub String);

/// The arguments with which a process starts.
#[derive(Debug)]
pub struct Boot {
    /// The node.
    pub seat: Seat,
    /// The number of nodes in the run.
    pub nodes: u8,
    /// The node's disk. Attach to it again at each start.
    pub disk: SimDisk,
    /// How many processes ran on this node before.
    pub life: u32,
    /// The seed of the process's random numbers.
    pub seed: u64,
    /// The time on the node's local clock.
    pub now: Instant,
}

/// Why a process does not start.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum BootRefused {
    /// The disk prevents the start for now, such as a full disk. The engine tries again after 1 s.
    Later(String),
    /// The process found its disk damaged. It does not start again.
    Damaged(String),
    /// The process can never start again. This violates an invariant.
    Never(String),
}

/// An invariant was violated.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{invariant}: {message}")]
pub struct Violation {
    /// The id of the invariant, such as `E1`.
    pub invariant: String,
    /// How the invariant was violated.
    pub message: String,
}

impl Violation {
    /// The id for a panic in the code of a node: see [`crate::Sim::run_caught`].
    pub const PANIC: &'static str = "panic";

    /// A violation of `invariant`.
    #[must_use]
    pub fn new(invariant: &str, message: impl Into<String>) -> Self {
        Self { invariant: invariant.to_owned(), message: message.into() }
    }
}

/// The system under test: starts programs, performs client operations, and checks invariants after
/// every event.
///
/// Only [`Self::boot`] has no default.
pub trait World {
    /// The program of each node.
    type Program: Program;
    /// A client operation of a plan.
    type Operation;

    /// The names of the kinds of operations, for the report on which faults met which operations.
    /// At most 64.
    const OPERATIONS: &'static [&'static str] = &[];

    /// Starts the process of a node.
    fn boot(
        &mut self,
        boot: Boot,
        out: &mut Effects<Answer<Self>>,
    ) -> Result<Self::Program, BootRefused>;

    /// Whether `seat` begins without a process, until the world orders a start.
    #[doc(hidden)]
    fn is_vacant(&self, _seat: Seat) -> bool {
        false
    }

    /// How many nanoseconds a process gets to shut down.
    fn stop_within(&self) -> u64 {
        STOP_LASTING
    }

    /// A client begins the operation with number `index` of the plan.
    fn operation(&mut self, _index: u32, _op: &Self::Operation, _cx: &mut Context<Request<Self>>) {}

    /// The answer to the request `id` arrived.
    fn answered(&mut self, _id: u64, _answer: Answer<Self>, _cx: &mut Context<Request<Self>>) {}

    /// The request `id` found no process and had no effect.
    fn refused(&mut self, _id: u64, _cx: &mut Context<Request<Self>>) {}

    /// A timer set with [`Context::after`] fires.
    fn timer(&mut self, _token: u64, _cx: &mut Context<Request<Self>>) {}

    /// Called after each step of the program on `seat`, to check the invariants. A [`Violation`] ends the run.
    fn stepped(
        &mut self,
        _seat: Seat,
        _program: &mut Self::Program,
        _cx: &mut Context<Request<Self>>,
    ) -> Result<(), Violation> {
        Ok(())
    }

    /// The process on `seat` crashed or stopped.
    fn crashed(&mut self, _seat: Seat, _cx: &mut Context<Request<Self>>) {}

    /// A fault of the plan begins. `seat` is its target, if it has one.
    fn struck(&mut self, _fault: &Fault, _seat: Option<Seat>, _cx: &mut Context<Request<Self>>) {}

    /// Whether `fault` may hit `seat` now. A world with durability invariants permits a fault that
    /// [harms a disk](Fault::harms_disk) only while the other disks still hold all acknowledged
    /// data. By default no such fault is permitted.
    fn permits(&self, _seat: Seat, fault: &Fault) -> bool {
        !fault.harms_disk()
    }

    /// The disk of `seat` may have lost data that it had reported as durable.
    fn harmed(&mut self, _seat: Seat) {}

    /// Bits on the disk of `seat` flipped. `is_detectable` says whether later data was synced behind
    /// all of them. By default, this is [`harmed`](Self::harmed).
    fn rotted(&mut self, seat: Seat, _is_detectable: bool) {
        self.harmed(seat);
    }

    /// The disk of `seat` was replaced by an older copy of itself.
    fn set_back(&mut self, seat: Seat) {
        self.harmed(seat);
    }

    /// The disk of `seat` was replaced by an empty one.
    fn wiped(&mut self, seat: Seat) {
        self.harmed(seat);
    }

    /// The node on `seat` will restart at another address.
    fn moved(&mut self, _seat: Seat, _rng: &mut Rng) {}

    /// Changes a datagram into one from another cluster.
    fn estrange(&mut self, _datagram: &mut Vec<u8>) {}

    /// Whether the run has lost more than any invariant covers. The run then ends without a
    /// violation.
    fn is_beyond(&self) -> bool {
        false
    }

    /// Chooses the core of the calm phase: the nodes without faults, which must make progress. By
    /// default a random majority.
    fn core(&mut self, nodes: u8, rng: &mut Rng) -> SeatSet {
        random_majority(nodes, rng)
    }

    /// Whether enough disks are intact for some core to make progress.
    fn is_recoverable(&self) -> bool {
        true
    }

    /// The calm phase begins: the nodes in `core` have no more faults. Start the operations that
    /// must succeed here.
    fn calm(&mut self, _core: SeatSet, _cx: &mut Context<Request<Self>>) {}

    /// Whether the progress required in the calm phase was made. The run then ends.
    fn is_satisfied(&self) -> bool {
        true
    }

    /// The violation to report if there was no progress in time.
    fn unsatisfied(&self) -> Violation {
        Violation::new("E8", "no progress in the calm phase")
    }

    /// Called at the end of the run, for checks that need the whole history.
    fn finished(&mut self) -> Result<(), Violation> {
        Ok(())
    }

    /// Adds records to a trace after the run, such as the time at which each operation took effect.
    fn hindsight(&self, _trace: &[TraceEvent]) -> Vec<TraceEvent> {
        Vec::new()
    }

    /// Describes a message for traces and timelines.
    fn describe(&self, bytes: &[u8], _carrier: Carrier) -> Label {
        let text = format!("{} bytes", bytes.len());
        Label::new(text.clone(), text)
    }

    /// The state of a node for a timeline. Called after each step while a trace is recorded.
    fn observe(&self, _seat: Seat, _program: &Self::Program) -> Option<Observation> {
        None
    }
}

/// The client requests of a world.
pub type Request<W> = <<W as World>::Program as Program>::Request;

/// The answers to the client requests of a world.
pub type Answer<W> = <<W as World>::Program as Program>::Answer;

/// A random majority of the nodes.
pub fn random_majority(nodes: u8, rng: &mut Rng) -> SeatSet {
    let mut seats: Vec<Seat> = (0..nodes).map(Seat).collect();
    rng.shuffle(&mut seats);
    seats.into_iter().take(usize::from(nodes) / 2 + 1).collect()
}
