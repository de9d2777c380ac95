//! Masters of merged data under all faults of the engine that leave the disks intact.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]

use std::cell::Cell;
use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;

use quorate_core::{
    ClusterTime, Entry, Instant, LogId, Machine, NodeId, Outbox, Payload, Record, choose_mutant,
};
use quorate_multi_master::{
    Actor, Change, ConsistencyLevel, Input, Key, MultiMaster, Output, RequestId, Store, Value,
    Write, WriteId,
};
use quorate_sim::machine::{self, Actions, Ask, MachineEvent, MachineWorld, Start};
use quorate_sim::{Hunt, Seat, Swarm, hunt};
use quorate_testnet::seeds;

const SECOND: u64 = 1_000_000_000;
const HOUR: u64 = 3_600_000_000;

/// A master that numbers its changes, as its journal requires.
struct Journaled {
    master: MultiMaster,
    changes: u64,
    /// The error of the wall clock, in microseconds.
    wall_offset: u64,
    /// The outputs of the start, until the first wake.
    first: Vec<Output>,
}

#[derive(Debug)]
enum Out {
    Persist(u64, Change),
    Other(Output),
}

impl Journaled {
    fn start(start: &Start) -> Self {
        let mut store = Store::default();
        for entry in &start.recovered.entries {
            if let Payload::Command(bytes) = &entry.payload {
                store.apply(&quorate_wire::decode(bytes).unwrap());
            }
        }
        let mut master = MultiMaster::new(id(start.me), Actor(start.seed), store, start.now);
        let mut out = Outbox::new();
        let list = (0..start.nodes).map(|seat| id(Seat(seat))).collect();
        master.handle(start.now, Input::Masters(list), &mut out);
        Self {
            master,
            changes: start.recovered.entries.len() as u64,
            wall_offset: HOUR * u64::from(start.me.0),
            first: out.drain().collect(),
        }
    }

    fn number(&mut self, outputs: impl IntoIterator<Item = Output>, out: &mut Outbox<Out>) {
        for output in outputs {
            out.push(match output {
                Output::Persist(change) => {
                    self.changes += 1;
                    Out::Persist(self.changes, change)
                }
                other => Out::Other(other),
            });
        }
    }

    fn content(&self) -> Vec<(Key, WriteId)> {
        let cells = self.master.store().cells();
        let cells = cells.filter(|(_, cell)| *cell.value() != Value::Deleted);
        cells.map(|(key, cell)| (key.clone(), cell.id())).collect()
    }
}

impl Machine for Journaled {
    type Input = Input;
    type Output = Out;

    fn handle(&mut self, now: Instant, mut input: Input, out: &mut Outbox<Out>) {
        if let Input::Write { wall, .. } = &mut input {
            *wall = now.as_nanos() / 1_000 + self.wall_offset;
        }
        let mut inner = Outbox::new();
        self.master.handle(now, input, &mut inner);
        let first = std::mem::take(&mut self.first);
        self.number(first.into_iter().chain(inner.drain()), out);
    }

    fn wake(&mut self, now: Instant, out: &mut Outbox<Out>) {
        let mut inner = Outbox::new();
        self.master.wake(now, &mut inner);
        let first = std::mem::take(&mut self.first);
        self.number(first.into_iter().chain(inner.drain()), out);
    }

    fn deadline(&self) -> Option<Instant> {
        if self.first.is_empty() { self.master.deadline() } else { Some(Instant::ZERO) }
    }
}

fn id(seat: Seat) -> NodeId {
    NodeId::new(&seat.to_string()).unwrap()
}

/// The write that a client's number stands for. Every second one is an addition.
fn write(number: u32) -> Write {
    let name = format!("k{}", number % 7).into();
    match number % 6 {
        0 => Write::Set { name, value: number.to_string().into() },
        2 => Write::Delete { name },
        4 => Write::Insert { name, element: (number % 5).to_string().into() },
        _ => Write::Add { name: "sum".into(), by: 1 },
    }
}

fn world() -> MachineWorld<Journaled> {
    let seat = |id: &NodeId| Seat(id.as_str().trim_start_matches('n').parse().unwrap());
    let input = |event: MachineEvent<'_>| match event {
        MachineEvent::Message { from, bytes } => {
            Some(Input::Received { from: id(from), message: quorate_wire::decode(bytes).ok()? })
        }
        MachineEvent::Connected(peer) => Some(Input::Connected(id(peer))),
        MachineEvent::Lost(peer) => Some(Input::Lost(id(peer))),
        MachineEvent::Asked { id, number } => Some(Input::Write {
            id: RequestId(id),
            write: write(number),
            level: ConsistencyLevel::Quorum,
            wall: 0,
            within: Duration::from_secs(2),
        }),
        MachineEvent::Persisted { .. } | MachineEvent::Stopping => None,
    };
    let output = move |output, actions: &mut Actions| match output {
        Out::Persist(index, change) => {
            let payload = Payload::Command(quorate_wire::encode(&change).unwrap().into());
            let entry = Entry { id: LogId::new(1, index), time: ClusterTime::ZERO, payload };
            actions.persist(Record::Entries(vec![entry]));
        }
        Out::Other(Output::Send { to, message }) => {
            actions.send(seat(&to), quorate_wire::encode(&message).unwrap());
        }
        Out::Other(Output::Answer { id, outcome }) => {
            actions.reply(id.0, [u8::from(outcome.is_ok())]);
        }
        Out::Other(_) => {}
    };
    let added = Rc::new(Cell::new(0));
    let confirmed = Rc::clone(&added);
    MachineWorld::new(Journaled::start, input, output)
        .always("a confirmed addition is counted", move |live| {
            let is_added = |number| matches!(write(number), Write::Add { .. });
            let new = live.answers().iter().filter(|it| it.answer[0] == 1 && is_added(it.number));
            added.set(added.get() + new.count() as i64);
            true
        })
        .eventually("all masters are equal and have each confirmed addition", move |core| {
            let mut masters = core.iter().map(|(_, master)| master);
            let Some(first) = masters.next() else { return false };
            let is_equal = masters.all(|master| {
                master.master.store().seen() == first.master.store().seen()
                    && master.content() == first.content()
            });
            is_equal && first.master.store().count("sum") >= confirmed.get()
        })
}

fn simulate(seeds: Range<u64>) -> Hunt<Ask> {
    let swarm = Swarm { calm_at: (5 * SECOND, 20 * SECOND), ..Swarm::default() };
    hunt(machine::plans(&swarm, seeds), |_| world())
}

#[test]
fn masters_converge_under_the_faults_of_the_engine() {
    let hunt = simulate(seeds(200));
    assert!(hunt.found.is_none(), "{hunt}");
}

#[test]
fn a_seeded_bug_is_found() {
    choose_mutant(Some("merged-gap-raises-seen"));
    let found = simulate(0..200).found;
    choose_mutant(None);
    assert!(found.is_some(), "the engine does not find the seeded bug");
}
