//! Measures the CPU time of a simulated node.

#![expect(clippy::disallowed_methods, reason = "a benchmark reads clocks")]

use std::cell::Cell;
use std::time::{Duration, Instant as Clock};

use quorate_core::Instant;
use quorate_sim_gossip::{Gossiper, Incoming, MemberRecord, NodeStart, StepOutput};
use rustix::time::{ClockId, clock_gettime};

/// Measures each call of a node: the protocol, its codec, and the copy of sent data, but not the
/// simulated network.
#[derive(Debug)]
pub(crate) struct Timed<G> {
    node: G,
    /// The time and number of calls without an output to which they could be added.
    unreported: Cell<(u64, u64)>,
}

impl<G> Timed<G> {
    fn time<T>(
        &mut self,
        port: &mut StepOutput,
        call: impl FnOnce(&mut G, &mut StepOutput) -> T,
    ) -> T {
        let start = Clock::now();
        let value = call(&mut self.node, port);
        let (nanos, calls) = self.unreported.take();
        port.busy(nanos + start.elapsed().as_nanos() as u64, calls + 1);
        value
    }
}

impl<G: Gossiper> Gossiper for Timed<G> {
    type Setting = G::Setting;

    fn start(setting: &G::Setting, node_start: NodeStart<'_>) -> Self {
        Self { node: G::start(setting, node_start), unreported: Cell::default() }
    }

    fn introduce(setting: &G::Setting, nodes: &mut [&mut Self], now: Instant) {
        let mut nodes: Vec<&mut G> = nodes.iter_mut().map(|timed| &mut timed.node).collect();
        G::introduce(setting, &mut nodes, now);
    }

    fn received(&mut self, now: Instant, came: Incoming<'_>, port: &mut StepOutput) {
        self.time(port, |node, port| node.received(now, came, port));
    }

    fn wake(&mut self, now: Instant, port: &mut StepOutput) {
        self.time(port, |node, port| node.wake(now, port));
    }

    fn deadline(&self) -> Option<Instant> {
        let start = Clock::now();
        let deadline = self.node.deadline();
        let (nanos, calls) = self.unreported.get();
        self.unreported.set((nanos + start.elapsed().as_nanos() as u64, calls + 1));
        deadline
    }

    fn leave(&mut self, now: Instant, port: &mut StepOutput) {
        self.time(port, |node, port| node.leave(now, port));
    }

    fn held(&self, node: u32) -> Option<MemberRecord> {
        self.node.held(node)
    }

    fn sum(&self) -> Option<u64> {
        self.node.sum()
    }

    fn datagram_max(setting: &G::Setting) -> usize {
        G::datagram_max(setting)
    }

    fn suspicion_min(setting: &G::Setting) -> Duration {
        G::suspicion_min(setting)
    }
}

/// Runs `work`, and returns its value and the share of the time in which this thread had a
/// processor. Clocks also run while other threads use the processor, so measured times are
/// multiplied by this share.
pub(crate) fn with_share<T>(work: impl FnOnce() -> T) -> (T, f64) {
    let start = Clock::now();
    let cpu = thread_nanos();
    let value = work();
    let wall = start.elapsed().as_nanos() as u64;
    let cpu = thread_nanos() - cpu;
    (value, (cpu as f64 / wall.max(1) as f64).min(1.0))
}

/// The time of an empty measurement in nanoseconds: the minimum of many rounds.
pub(crate) fn overhead() -> f64 {
    let round = || {
        let sum: u128 = (0..ROUND).map(|_| Clock::now().elapsed().as_nanos()).sum();
        sum as f64 / f64::from(ROUND)
    };
    (0..ROUNDS).map(|_| round()).fold(f64::INFINITY, f64::min)
}

fn thread_nanos() -> u64 {
    let time = clock_gettime(ClockId::ThreadCPUTime);
    time.tv_sec as u64 * 1_000_000_000 + time.tv_nsec as u64
}

const ROUND: u32 = 10_000;
const ROUNDS: u32 = 50;
