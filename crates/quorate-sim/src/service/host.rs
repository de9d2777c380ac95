//! [`Machine`]: the clock, the network and the disk of a simulated process.

use std::cell::Cell;
use std::net::{IpAddr, Ipv4Addr};
use std::rc::Rc;

use quorate_core::{Instant, Lane, Rng, SimulatedMachine};
use quorate_sim_engine::{Boot, Copies, Effects, Input, Seat, SeatSet};
use quorate_tokio::{Heard, Sent, SimulatedHost};

use super::wall_clock::WallClock;

/// The machine of one process.
#[derive(Debug)]
pub(super) struct Machine {
    clock: SimulatedMachine,
    pub(super) wall: WallClock,
    pub(super) host: SimulatedHost,
    pub(super) surroundings: Rc<Surroundings>,
    /// The vacant addresses that this machine knows to refuse connections.
    refusing: SeatSet,
}

/// What the world shares with all machines of a run.
#[derive(Debug, Default)]
pub(super) struct Surroundings {
    /// The process that is hit by the faults that target the leader.
    pub(super) active: Cell<Option<Seat>>,
    pub(super) loses_datagrams: Cell<bool>,
    /// The vacant addresses that refuse connections.
    pub(super) refusing: Cell<SeatSet>,
}

/// The address of a machine.
pub(super) fn address(seat: Seat) -> IpAddr {
    Ipv4Addr::new(10, 0, 0, seat.0 + 1).into()
}

/// The machine with this address.
const fn seat(address: IpAddr) -> Option<Seat> {
    let IpAddr::V4(address) = address else { return None };
    let [10, 0, 0, number @ 1..=Seat::COUNT_MAX] = address.octets() else { return None };
    Some(Seat(number - 1))
}

impl Machine {
    pub(super) fn new(boot: &Boot, wall: WallClock, surroundings: Rc<Surroundings>) -> Self {
        let rng = Rng::stream(boot.seed, "machine");
        let clock = SimulatedMachine { now: boot.now, since_1970: wall.since_1970(boot.now), rng };
        Self {
            clock,
            wall,
            host: SimulatedHost::new(address(boot.seat)).with_disk(boot.disk.clone()),
            surroundings,
            refusing: SeatSet::NONE,
        }
    }

    /// Runs a part of the process at `now`.
    pub(super) fn run<T>(&mut self, now: Instant, process: impl FnOnce() -> T) -> T {
        let refusing = self.surroundings.refusing.get();
        if refusing != self.refusing {
            for seat in refusing.minus(self.refusing).iter() {
                self.host.hear(address(seat), Heard::Lost { refused: true });
            }
            self.refusing = refusing;
        }
        self.clock.now = now;
        self.clock.since_1970 = self.wall.since_1970(now);
        self.clock.run(|| self.host.run(process))
    }

    /// Hands an input from the network or the disk to the process.
    pub(super) fn hear<R>(&mut self, now: Instant, input: Input<'_, R>) {
        let (from, heard) = match input {
            Input::Message { from, bytes } => (from, Heard::Segment(bytes)),
            Input::Datagram { from, bytes } => (from, Heard::Datagram(bytes)),
            Input::PeerConnected(peer) => (peer, Heard::Reachable),
            Input::PeerLost { peer, refused } => {
                (peer, Heard::Lost { refused: refused || self.refusing.contains(peer) })
            }
            Input::Persisted => {
                let host = self.host.clone();
                return self.run(now, || host.report());
            }
            Input::Stop => return self.host.stop(),
            Input::Request { .. } => return,
        };
        self.host.hear(address(from), heard);
    }

    pub(super) fn write(&mut self) {
        let host = self.host.clone();
        self.run(self.clock.now, || host.write());
    }

    pub(super) fn sync(&mut self) {
        let host = self.host.clone();
        self.run(self.clock.now, || host.sync());
    }

    /// Passes the messages and records of the process on to the engine.
    pub(super) fn pass_on<A>(&self, out: &mut Effects<A>) {
        for sent in self.host.take_sent() {
            match sent {
                Sent::Segment { to, bytes } => {
                    if let Some(to) = seat(to) {
                        out.send(to, Lane::Urgent, Copies::AtMostOnce, |buffer| *buffer = bytes);
                    }
                }
                Sent::Datagram { .. } if self.surroundings.loses_datagrams.get() => {}
                Sent::Datagram { to, bytes } => {
                    if let Some(to) = seat(to) {
                        out.datagram(to, |buffer| *buffer = bytes);
                    }
                }
                Sent::Records => out.persist(),
            }
        }
    }
}
