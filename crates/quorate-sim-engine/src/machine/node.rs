//! Runs a machine with its journal as a [`Program`] of the engine.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::fmt::Debug;
use std::rc::Rc;

use bytes::Bytes;
use quorate_core::{
    ClusterTime, Configuration, Entry, Instant, Lane, LogId, LogIndex, Machine, Outbox, Payload,
    PersistBarrier, Record, Snapshot, Term, Token,
};
use quorate_storage::Journal;

use super::actions::{Action, To};
use super::{Actions, MachineEvent, Start};
use crate::effects::{Copies, Effects};
use crate::seat::Seat;
use crate::trace::hash::digest;
use crate::world::{Halt, Input, Program, Violation};

/// The machines of a run by seat; `None` while a process is down.
pub(super) type Machines<M> = Rc<RefCell<Vec<Option<M>>>>;

/// Converts an event into an input of the machine; `None` to ignore the event.
type InputOf<M> = Box<dyn Fn(MachineEvent<'_>) -> Option<<M as Machine>::Input>>;
/// Converts an output of the machine into actions.
type OutputOf<M> = Box<dyn Fn(<M as Machine>::Output, &mut Actions)>;

/// The functions that connect a machine to the engine.
pub(super) struct Adapter<M: Machine> {
    pub(super) input: InputOf<M>,
    pub(super) output: OutputOf<M>,
    pub(super) leads: Box<dyn Fn(&M) -> bool>,
}

/// The process of a node in a [`super::MachineWorld`]: a machine with its journal.
pub struct MachineNode<M: Machine> {
    seat: Seat,
    nodes: u8,
    machines: Machines<M>,
    adapter: Rc<Adapter<M>>,
    /// An identical copy that gets the same inputs. Different outputs reveal that the machine is
    /// not deterministic.
    twin: Option<M>,
    outbox: Outbox<M::Output>,
    actions: Actions,
    barrier: PersistBarrier<Action>,
    journal: Journal,
    queue: VecDeque<Record>,
    /// How many records this process requested, wrote and synced.
    wanted: u64,
    written: u64,
    synced: u64,
    /// The log index of the last saved bytes.
    saved: LogIndex,
    /// The violated rule of [`Machine`].
    pub(super) broken: Option<Violation>,
}

impl<M: Machine> Debug for MachineNode<M> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("MachineNode").field("seat", &self.seat).finish_non_exhaustive()
    }
}

/// The rules of [`Machine`] that are checked in every run.
const PATIENCE: &str = "patience";
const PROGRESS: &str = "progress";
const DETERMINISM: &str = "determinism";

/// Every 32nd save is a snapshot, which lets the journal delete older records.
const SAVES: u64 = 32;

impl<M: Machine> MachineNode<M>
where
    M::Output: Debug,
{
    pub(super) fn new(
        start: &Start,
        machines: Machines<M>,
        adapter: Rc<Adapter<M>>,
        twin: Option<M>,
        journal: Journal,
    ) -> Self {
        let recovered = &start.recovered;
        let last = recovered.entries.last().map(|entry| entry.id.index);
        let kept = recovered.snapshot.as_ref().map(|snapshot| snapshot.last.index);
        Self {
            seat: start.me,
            nodes: start.nodes,
            machines,
            adapter,
            twin,
            outbox: Outbox::new(),
            actions: Actions::default(),
            barrier: PersistBarrier::new(Token(0)),
            journal,
            queue: VecDeque::new(),
            wanted: 0,
            written: 0,
            synced: 0,
            saved: last.max(kept).unwrap_or_default(),
            broken: None,
        }
    }

    /// Lets the machine and its copy take a step, and carries out the outputs.
    fn step(&mut self, out: &mut Effects<Bytes>, act: impl Fn(&mut M, &mut Outbox<M::Output>)) {
        let machines = Rc::clone(&self.machines);
        let mut machines = machines.borrow_mut();
        let Some(machine) = &mut machines[usize::from(self.seat.0)] else { return };
        act(machine, &mut self.outbox);
        if let Some(twin) = &mut self.twin {
            let mut other = Outbox::new();
            act(twin, &mut other);
            let first = format!("{:?}", self.outbox.as_slice());
            let second = format!("{:?}", other.as_slice());
            if first != second || machine.deadline() != twin.deadline() {
                let text = format!("two copies with equal inputs returned {first} and {second}");
                self.violate(DETERMINISM, &text);
            }
        }
        let mut outputs = std::mem::take(&mut self.outbox);
        for output in outputs.drain() {
            (self.adapter.output)(output, &mut self.actions);
        }
        self.outbox = outputs;
        self.carry_out(out);
    }

    /// Wakes the machine before its deadline, which must have no effect. The copy is not woken, so
    /// a hidden effect shows as a difference between the two.
    fn wake_early(&mut self, now: Instant) {
        let mut machines = self.machines.borrow_mut();
        let Some(machine) = &mut machines[usize::from(self.seat.0)] else { return };
        let deadline = machine.deadline();
        if deadline.is_some_and(|due| due <= now) {
            return;
        }
        machine.wake(now, &mut self.outbox);
        let after = machine.deadline();
        drop(machines);
        if !self.outbox.is_empty() || after != deadline {
            let outputs: Vec<_> = self.outbox.drain().collect();
            let text = format!(
                "a wake before the deadline {deadline:?} returned {outputs:?} and left the deadline {after:?}"
            );
            self.violate(PATIENCE, &text);
        }
    }

    fn violate(&mut self, law: &str, text: &str) {
        let violation = Violation::new(law, format!("{} {text}", self.seat));
        self.broken.get_or_insert(violation);
    }

    /// Carries out the actions. Each waits until all earlier records are durable.
    fn carry_out(&mut self, out: &mut Effects<Bytes>) {
        for action in std::mem::take(&mut self.actions.items) {
            match action {
                Action::Persist(record) => self.persist(*record, out),
                Action::Save(bytes) => self.save(bytes, out),
                Action::Overtake { to, bytes } => send(to, Copies::Any, &bytes, out),
                action => {
                    let seat = self.seat;
                    let nodes = self.nodes;
                    self.barrier.push(action, |action| perform(seat, nodes, action, out));
                }
            }
        }
    }

    fn persist(&mut self, record: Record, out: &mut Effects<Bytes>) {
        self.wanted += 1;
        self.barrier.depend_on(Token(self.wanted));
        self.queue.push_back(record);
        out.persist();
    }

    fn save(&mut self, bytes: Bytes, out: &mut Effects<Bytes>) {
        self.saved = self.saved.next();
        let id = LogId { term: Term(1), index: self.saved };
        let time = ClusterTime::ZERO;
        let record = if self.saved.0.is_multiple_of(SAVES) {
            let configuration = Configuration::default();
            Record::Snapshot(Snapshot { last: id, time, configuration, state: bytes })
        } else {
            Record::Entries(vec![Entry { id, time, payload: Payload::Command(bytes) }])
        };
        self.persist(record, out);
    }
}

/// Carries out an action that no longer has to wait.
fn perform(from: Seat, nodes: u8, action: Action, out: &mut Effects<Bytes>) {
    match action {
        Action::Send { to: To::One(to), copies, bytes } => send(to, copies, &bytes, out),
        Action::Send { to: To::All, copies, bytes } => {
            for to in (0..nodes).map(Seat).filter(|to| *to != from) {
                send(to, copies, &bytes, out);
            }
        }
        Action::Datagram { to, bytes } => out.datagram(to, |buffer| add_checksum(&bytes, buffer)),
        Action::Reply { id, answer } => out.reply(id, answer),
        Action::Overtake { .. } | Action::Persist(_) | Action::Save(_) => {}
    }
}

fn send(to: Seat, copies: Copies, bytes: &[u8], out: &mut Effects<Bytes>) {
    out.send(to, Lane::Live, copies, |buffer| add_checksum(bytes, buffer));
}

/// The length of the checksum in front of each message.
pub(super) const CHECKSUM_BYTES: usize = 8;

fn add_checksum(bytes: &[u8], buffer: &mut Vec<u8>) {
    buffer.extend_from_slice(&digest(bytes).to_le_bytes());
    buffer.extend_from_slice(bytes);
}

/// Verifies the checksum and returns the message; `None` if it is corrupted.
fn verify_checksum(bytes: &[u8]) -> Option<&[u8]> {
    let (checksum, bytes) = bytes.split_first_chunk::<CHECKSUM_BYTES>()?;
    (u64::from_le_bytes(*checksum) == digest(bytes)).then_some(bytes)
}

impl<M: Machine> Program for MachineNode<M>
where
    M::Output: Debug,
{
    type Request = u32;
    type Answer = Bytes;

    fn input(&mut self, now: Instant, input: Input<'_, u32>, out: &mut Effects<Bytes>) {
        self.wake_early(now);
        let event = match input {
            Input::Message { from, bytes } => match verify_checksum(bytes) {
                Some(bytes) => MachineEvent::Message { from, bytes },
                None => return out.hang_up(from),
            },
            Input::Datagram { from, bytes } => match verify_checksum(bytes) {
                Some(bytes) => MachineEvent::Message { from, bytes },
                None => return,
            },
            Input::PeerConnected(peer) => MachineEvent::Connected(peer),
            Input::PeerLost { peer, .. } => MachineEvent::Lost(peer),
            Input::Persisted => {
                let seat = self.seat;
                let nodes = self.nodes;
                let records = self.synced;
                self.barrier.release(Token(records), |action| perform(seat, nodes, action, out));
                MachineEvent::Persisted { records }
            }
            Input::Stop => MachineEvent::Stopping,
            Input::Request { id, request } => MachineEvent::Asked { id, number: request },
        };
        let adapter = Rc::clone(&self.adapter);
        if (adapter.input)(event).is_some() {
            self.step(out, |machine, outbox| {
                if let Some(input) = (adapter.input)(event) {
                    machine.handle(now, input, outbox);
                }
            });
        }
    }

    fn wake(&mut self, now: Instant, out: &mut Effects<Bytes>) {
        self.step(out, |machine, outbox| machine.wake(now, outbox));
        if let Some(due) = self.deadline().filter(|due| *due <= now) {
            self.violate(PROGRESS, &format!("was woken at {now}, but its deadline is still {due}"));
        }
    }

    fn deadline(&self) -> Option<Instant> {
        let machines = self.machines.borrow();
        machines[usize::from(self.seat.0)].as_ref().and_then(Machine::deadline)
    }

    fn write(&mut self) -> Result<(), Halt> {
        while let Some(record) = self.queue.pop_front() {
            self.journal.write(&record).map_err(|error| Halt(error.to_string()))?;
            self.written += 1;
        }
        Ok(())
    }

    fn sync(&mut self) -> Result<(), Halt> {
        let synced = self.journal.sync().and_then(|()| self.journal.do_background_work());
        synced.map_err(|error| Halt(error.to_string()))?;
        self.synced = self.written;
        Ok(())
    }

    fn leads(&self) -> bool {
        let machines = self.machines.borrow();
        machines[usize::from(self.seat.0)]
            .as_ref()
            .is_some_and(|machine| (self.adapter.leads)(machine))
    }
}
