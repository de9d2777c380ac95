//! Builds the plan of a scenario.

use quorate_core::Rng;
use quorate_sim_engine::{
    Direction, DiskLoss, Fault, Latency, PartitionShape, Plan, PlannedFault, PlannedOperation,
    Seat, SeatSet,
};

use crate::campaign::scenarios::ACTS;
use crate::clients::operation::KvOperation;
use crate::settings::Settings;

pub(crate) const SECOND: u64 = 1_000_000_000;
const MILLISECOND: u64 = 1_000_000;

/// A plan under construction, and the random numbers for its details.
#[derive(Debug)]
pub(crate) struct Script {
    pub(crate) rng: Rng,
    plan: Plan<KvOperation>,
}

impl Script {
    /// An empty plan with a seed that gives fitting settings.
    pub(crate) fn new(name: &str, seed: u64, nodes: u8, fits: fn(&Settings) -> bool) -> Self {
        let mut rng = Rng::stream(seed, name);
        let mut seeds = Rng::stream(seed, "settings that fit");
        // A seed in a plan must fit into 63 bits. About one in ten fits the scenario.
        let mut drawn = (0..TRIES_MAX).map(|_| seeds.next_u64() >> 16);
        let seed = drawn.find(|seed| fits(&Settings::draw(*seed, nodes, true)));
        let seed = seed.unwrap_or_else(|| panic!("no settings fit the scenario {name}"));
        let low = rng.between(MILLISECOND / 10, MILLISECOND / 2);
        let mean = rng.between(MILLISECOND / 10, MILLISECOND);
        let plan = Plan {
            seed,
            dice: 0,
            variant: 0,
            rare: false,
            nodes,
            calm_at: 0,
            calm_lasting: 30 * SECOND,
            latency: Latency::Exponential { low, mean },
            disk: Latency::Exponential { low: MILLISECOND / 5, mean },
            faults: Vec::new(),
            operations: Vec::new(),
        };
        Self { rng, plan }
    }

    pub(crate) fn finish(mut self) -> Plan<KvOperation> {
        self.plan.faults.sort_by_key(|planned| planned.at);
        self.plan.operations.sort_by_key(|planned| planned.at);
        self.plan
    }

    pub(crate) const fn nodes(&self) -> u8 {
        self.plan.nodes
    }

    pub(crate) fn seats(&self) -> Vec<Seat> {
        (0..self.plan.nodes).map(Seat).collect()
    }

    pub(crate) fn some_seat(&mut self) -> Seat {
        Seat(self.rng.below(self.plan.nodes.into()) as u8)
    }

    /// At least one node, and fewer than half of them.
    pub(crate) fn minority(&mut self) -> SeatSet {
        let mut seats = self.seats();
        self.rng.shuffle(&mut seats);
        let most = (seats.len().saturating_sub(1) / 2).max(1);
        let count = 1 + self.rng.index(most);
        seats.into_iter().take(count).collect()
    }

    /// Splits the nodes into `count` groups.
    pub(crate) fn zones(&mut self, count: usize) -> Vec<SeatSet> {
        let mut seats = self.seats();
        self.rng.shuffle(&mut seats);
        let zone = |n: usize| seats.iter().skip(n).step_by(count).copied().collect();
        (0..count).map(zone).collect()
    }

    /// Up to a second, so that the faults of different runs strike at different moments.
    pub(crate) const fn jitter(&mut self) -> u64 {
        self.rng.below(SECOND)
    }

    /// How a power loss treats unsynced data.
    pub(crate) const fn power_loss(&mut self) -> DiskLoss {
        [DiskLoss::Nothing, DiskLoss::All, DiskLoss::Some, DiskLoss::Torn][self.rng.index(4)]
    }

    pub(crate) fn at(&mut self, at: u64, fault: Fault) {
        self.plan.faults.push(PlannedFault { at, fault });
    }

    /// Partitions a minority from the other nodes.
    pub(crate) fn cut_some(&mut self, at: u64, lasting: u64) {
        let shape = PartitionShape::Halves { left: self.minority() };
        let way = [Direction::Both, Direction::In, Direction::Out][self.rng.index(3)];
        self.at(at, Fault::Partition { shape, way, hold: false, lasting });
    }

    /// Sets the latency between two groups, in milliseconds.
    pub(crate) fn distance(&mut self, one: SeatSet, other: SeatSet, (low, high): (u64, u64)) {
        let low = self.rng.between(low, (low + high) / 2) * MILLISECOND;
        let latency = Latency::Exponential { low, mean: (high - low / MILLISECOND) * 100_000 };
        for (from, to) in [(one, other), (other, one)] {
            self.at(1, Fault::SlowLink { from, to, latency });
        }
    }

    pub(crate) const fn calm_at(&mut self, at: u64) {
        self.plan.calm_at = at;
    }

    /// Clients that read and write all the time. Each has a session, and retries operations that
    /// are not answered within a second.
    pub(crate) fn steady_load(&mut self) {
        let mut at = 3 * SECOND;
        // The calm phase ends all retries, so the last operations begin 6 s before it.
        while at < self.plan.calm_at.saturating_sub(6 * SECOND) {
            let client = self.rng.below(CLIENTS) as u8;
            let act = ACTS[self.rng.index(ACTS.len())];
            let plain = KvOperation::plain(client, act, self.rng.below(8) as u8, 1_000);
            // A refused try costs no time: 100 retries last for the two seconds of an election.
            let operation = KvOperation { retries: 100, tagged: true, ..plain };
            self.plan.operations.push(PlannedOperation { at, operation });
            at += 1 + self.rng.below(2 * GAP);
        }
    }
}

/// The most seeds to try.
const TRIES_MAX: usize = 10_000;
const CLIENTS: u64 = 4;
/// The mean time between two operations.
const GAP: u64 = 50 * MILLISECOND;
