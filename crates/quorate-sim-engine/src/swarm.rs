//! [`Swarm`]: draws a random plan of faults from a seed (swarm testing).

use quorate_core::Rng;

use crate::fault_kind::{FaultKind, FaultSet};
use crate::plan::{
    Corruption, CrashPoint, Direction, DiskLoss, Fault, Latency, MemberAct, PartitionShape, Plan,
    PlannedFault, Target,
};
use crate::seat::{Seat, SeatSet};

const MICROSECOND: u64 = 1_000;
const MILLISECOND: u64 = 1_000_000;
const SECOND: u64 = 1_000_000_000;

/// Draws plans. Each seed disables about half of the fault kinds, then draws how often each of the
/// others occurs. With all faults at once, a run seldom gets far enough to show how two of them
/// interact (Groce et al. 2012, swarm testing).
#[derive(Debug, Clone)]
pub struct Swarm {
    /// The fewest and the most nodes.
    pub nodes: (u8, u8),
    /// The earliest and the latest start of the calm phase, in nanoseconds.
    pub calm_at: (u64, u64),
    /// How long the cluster may take to make progress in the calm phase, in nanoseconds.
    pub calm_lasting: u64,
    /// The kinds of faults to draw from.
    pub kinds: FaultSet,
    /// The highest probability of message loss, in millionths.
    pub loss_max: u32,
    /// The shortest and the longest mean time between two faults of one kind, in nanoseconds.
    pub gap: (u64, u64),
}

impl Default for Swarm {
    fn default() -> Self {
        Self {
            nodes: (3, 5),
            calm_at: (20 * SECOND, 60 * SECOND),
            calm_lasting: 30 * SECOND,
            kinds: FaultSet::ALL,
            loss_max: 500_000,
            gap: (2 * SECOND, 30 * SECOND),
        }
    }
}

impl Swarm {
    /// The plan of `seed`, without client operations.
    #[must_use]
    pub fn plan<O>(&self, seed: u64) -> Plan<O> {
        let mut rng = Rng::stream(seed, "plan");
        let nodes = rng.between(self.nodes.0.into(), self.nodes.1.into()) as u8;
        let calm_at = rng.between(self.calm_at.0, self.calm_at.1);
        let latency = match rng.below(3) {
            0 => Latency::Exponential { low: 20 * MICROSECOND, mean: 100 * MICROSECOND },
            1 => Latency::Exponential { low: 200 * MICROSECOND, mean: MILLISECOND },
            _ => Latency::Exponential { low: MILLISECOND, mean: 5 * MILLISECOND },
        };
        let disk = match rng.below(3) {
            0 => Latency::Exponential { low: 50 * MICROSECOND, mean: 150 * MICROSECOND },
            1 => Latency::Exponential { low: 300 * MICROSECOND, mean: MILLISECOND },
            _ => Latency::Exponential { low: MILLISECOND, mean: 8 * MILLISECOND },
        };
        let kinds = self.draw_kinds(seed);
        let mut faults = Vec::new();
        for kind in kinds.iter() {
            let mut draw = Draw { rng: Rng::stream(seed, kind.id()), nodes, kinds };
            let gap = draw.rng.between(self.gap.0, self.gap.1);
            for _ in 0..(calm_at / gap).max(1) {
                let at = draw.rng.below(calm_at);
                if let Some(mut fault) = draw.fault(kind) {
                    if let Fault::Loss { chance, .. } = &mut fault {
                        *chance = (*chance).min(self.loss_max);
                    }
                    let at = if kind == FaultKind::Skew { 0 } else { at };
                    draw.follow_up(at, &fault, &mut faults);
                    faults.push(PlannedFault { at, fault });
                }
            }
        }
        faults.sort_by_key(|planned| planned.at);
        let operations = Vec::new();
        let calm_lasting = self.calm_lasting;
        Plan {
            seed,
            dice: 0,
            variant: 0,
            rare: true,
            nodes,
            calm_at,
            calm_lasting,
            latency,
            disk,
            faults,
            operations,
        }
    }

    /// In half of the plans with pauses, adds one of all nodes at once, as if they shared a host that stalls.
    pub fn add_host_pause<O>(&self, plan: &mut Plan<O>) {
        let kinds = self.draw_kinds(plan.seed);
        let mut draw = Draw { rng: Rng::stream(plan.seed, "host pause"), nodes: plan.nodes, kinds };
        if !kinds.contains(FaultKind::Pause) || draw.rng.chance(500_000) {
            return;
        }
        let at = draw.rng.below(plan.calm_at);
        let lasting = draw.lasting();
        for seat in SeatSet::first(plan.nodes).iter() {
            let fault = Fault::Pause { target: Target::Seat(seat), lasting };
            plan.faults.push(PlannedFault { at, fault });
        }
        plan.faults.sort_by_key(|planned| planned.at);
    }

    /// The kinds of faults that `seed` enables.
    #[must_use]
    pub fn draw_kinds(&self, seed: u64) -> FaultSet {
        let mut rng = Rng::stream(seed, "swarm");
        let mut drawn = FaultSet::NONE;
        for kind in FaultKind::ALL {
            if rng.chance(500_000) {
                drawn = drawn.union(FaultSet::only(*kind));
            }
        }
        drawn.minus(FaultSet::ALL.minus(self.kinds))
    }
}

/// Draws faults with their arguments.
struct Draw {
    rng: Rng,
    nodes: u8,
    kinds: FaultSet,
}

impl Draw {
    /// Draws a fault of `kind`; `None` for kinds that are part of other faults or injected by the
    /// world.
    fn fault(&mut self, kind: FaultKind) -> Option<Fault> {
        Some(match kind {
            FaultKind::Loss => self.loss(),
            FaultKind::Delay => self.delay(),
            FaultKind::Reorder => self.reorder(),
            FaultKind::Copies => self.copies(),
            FaultKind::Partition => self.partition(),
            FaultKind::Clog => {
                Fault::Clog { target: self.target(), way: self.way(), lasting: self.lasting() }
            }
            FaultKind::SlowLink => self.slow_link(),
            FaultKind::Corrupt => self.corrupt(),
            FaultKind::Overflow => self.overflow(),
            FaultKind::Reset => {
                Fault::Reset { target: self.target(), half: self.rng.chance(400_000) }
            }
            FaultKind::Move => Fault::Move { target: self.target(), down: self.down() },
            FaultKind::Crash => {
                Fault::Crash { target: self.target(), disk: self.disk_loss(), down: self.down() }
            }
            FaultKind::CrashAtPoint => self.crash_at_point(),
            FaultKind::Pause => Fault::Pause { target: self.target(), lasting: self.lasting() },
            FaultKind::Busy => self.busy(),
            FaultKind::Starve => self.starve(),
            FaultKind::CrashAll => self.crash_all(),
            FaultKind::BitRot => self.bit_rot(),
            FaultKind::Misdirect => self.misdirect(),
            FaultKind::SyncLies => Fault::SyncLies { target: self.target() },
            FaultKind::SyncFails => Fault::SyncFails { target: self.target() },
            FaultKind::IoFails => self.io_error(),
            FaultKind::Names => Fault::NamesFail { target: self.target() },
            // Rare, because after a divergence few client answers can be checked.
            FaultKind::MemoryCorruption => {
                let strikes = self.rng.chance(150_000);
                return strikes.then(|| Fault::MemoryCorruption { target: self.target() });
            }
            FaultKind::Full => self.disk_full(),
            FaultKind::Stall => Fault::Stall { target: self.target(), lasting: self.lasting() },
            FaultKind::Skew => Fault::Skew {
                target: Target::Seat(self.seat()),
                by: self.rng.below(3_600 * SECOND),
            },
            FaultKind::Drift => self.clock_drift(),
            FaultKind::Jump => self.clock_jump(),
            FaultKind::Freeze => self.clock_freeze(),
            FaultKind::Suspend => self.suspend(),
            FaultKind::Members => self.member_change(),
            FaultKind::Restart => Fault::Restart { target: self.target(), down: self.down() },
            FaultKind::Unsynced
            | FaultKind::Torn
            | FaultKind::Burst
            | FaultKind::Clients
            | FaultKind::Twin
            | FaultKind::Reconfigure
            | FaultKind::Versions
            | FaultKind::Transfer
            | FaultKind::Force => return None,
        })
    }

    /// Adds faults that find more bugs right after `fault`. A process crashes again soon after its
    /// restart, while messages of its previous life are still in flight. Several clogs overlap and
    /// end in another order. After a partitioned leader has rejoined, its successor is partitioned,
    /// too: the first leader has then just discarded its uncommitted entries.
    fn follow_up(&mut self, at: u64, fault: &Fault, faults: &mut Vec<PlannedFault>) {
        if let Fault::Clog { lasting, .. } = fault
            && self.rng.chance(300_000)
        {
            for seat in self.subset().iter() {
                let at = at + self.rng.below(lasting / 2 + 1);
                let target = Target::Seat(seat);
                let way = self.way();
                let fault = Fault::Clog { target, way, lasting: self.lasting() };
                faults.push(PlannedFault { at, fault });
            }
        }
        if let Fault::Partition {
            shape: PartitionShape::One { target: Target::Leader },
            lasting,
            ..
        } = fault
            && self.rng.chance(300_000)
        {
            let at = at.saturating_add(*lasting) + self.rng.below(SECOND);
            faults.push(PlannedFault { at, fault: fault.clone() });
        }
        // Membership changes come in series: added members are promoted, removed members return.
        if let Fault::Members { .. } = fault {
            for _ in 0..self.rng.below(5) {
                let at = at + self.rng.below(2 * SECOND);
                faults.push(PlannedFault { at, fault: self.member_change() });
            }
            // A change takes two steps. A partition between them is the hardest case.
            if self.kinds.contains(FaultKind::Partition) && self.rng.chance(500_000) {
                let at = at + self.rng.below(30 * MILLISECOND);
                faults.push(PlannedFault { at, fault: self.partition() });
            }
        }
        if let Fault::Crash { target: Target::Seat(_), down, .. } = fault
            && self.rng.chance(500_000)
        {
            let at = at + down + self.rng.below(2 * SECOND);
            faults.push(PlannedFault { at, fault: fault.clone() });
        }
    }

    fn loss(&mut self) -> Fault {
        let (from, to) = self.link();
        let chance = [10_000, 50_000, 200_000, 500_000][self.rng.index(4)];
        Fault::Loss { from, to, chance, lasting: self.lasting() }
    }

    fn delay(&mut self) -> Fault {
        let (from, to) = self.link();
        Fault::Delay { from, to, latency: self.slow(), lasting: self.lasting() }
    }

    const fn reorder(&mut self) -> Fault {
        let chance = [10_000, 100_000, 400_000][self.rng.index(3)];
        let by = [5 * MILLISECOND, 50 * MILLISECOND, SECOND][self.rng.index(3)];
        Fault::Reorder { chance, by, lasting: self.lasting() }
    }

    const fn copies(&mut self) -> Fault {
        let chance = [5_000, 50_000, 300_000][self.rng.index(3)];
        let by = [SECOND, 10 * SECOND, 180 * SECOND][self.rng.index(3)];
        Fault::Copies { chance, by, lasting: self.lasting() }
    }

    fn slow_link(&mut self) -> Fault {
        let (from, to) = self.link();
        Fault::SlowLink { from, to, latency: self.slow() }
    }

    const fn corrupt(&mut self) -> Fault {
        let chance = [1_000, 20_000, 200_000][self.rng.index(3)];
        let harm = [Corruption::Flip, Corruption::Cut, Corruption::Stray, Corruption::Foreign]
            [self.rng.index(4)];
        Fault::Corrupt { chance, harm, lasting: self.lasting() }
    }

    fn overflow(&mut self) -> Fault {
        let (from, to) = self.link();
        let room = self.rng.below(8) as u32;
        Fault::Overflow { from, to, room, lasting: self.lasting() }
    }

    fn crash_at_point(&mut self) -> Fault {
        let target = self.target();
        let point = self.cut_point();
        Fault::CrashAtPoint { target, point, disk: self.disk_loss(), down: self.down() }
    }

    fn busy(&mut self) -> Fault {
        let cost = [200 * MICROSECOND, 2 * MILLISECOND, 20 * MILLISECOND][self.rng.index(3)];
        Fault::Busy { target: self.target(), cost, lasting: self.lasting() }
    }

    fn starve(&mut self) -> Fault {
        let timers = self.rng.chance(500_000);
        Fault::Starve { target: self.target(), timers, lasting: self.lasting() }
    }

    const fn crash_all(&mut self) -> Fault {
        let rolling = self.rng.chance(500_000);
        let gap = if rolling { self.rng.below(2 * SECOND) + 1 } else { 0 };
        Fault::CrashAll { gap, disk: self.power_loss(), down: self.down() }
    }

    fn bit_rot(&mut self) -> Fault {
        let bits = [1, 1, 4, 64][self.rng.index(4)];
        Fault::BitRot { target: self.target(), bits }
    }

    fn misdirect(&mut self) -> Fault {
        let to = self.rng.below(16 << 10);
        Fault::Misdirect { target: self.target(), to }
    }

    fn io_error(&mut self) -> Fault {
        let reading = self.rng.chance(400_000);
        Fault::IoFails { target: self.target(), reading }
    }

    fn disk_full(&mut self) -> Fault {
        let bits = self.rng.between(1, 20);
        let room = self.rng.below(1 << bits);
        Fault::Full { target: self.target(), room, lasting: self.lasting() }
    }

    fn clock_drift(&mut self) -> Fault {
        let millionths = self.rng.below(100_001) as i32 - 50_000;
        Fault::Drift { target: self.target(), millionths }
    }

    fn clock_jump(&mut self) -> Fault {
        let most = [SECOND, 10 * SECOND, 3_600 * SECOND][self.rng.index(3)];
        let by = self.rng.below(most);
        Fault::Jump { target: self.target(), by }
    }

    fn clock_freeze(&mut self) -> Fault {
        let strobe = [0, 0, 5 * MILLISECOND, 100 * MILLISECOND][self.rng.index(4)];
        Fault::Freeze { target: self.target(), strobe, lasting: self.lasting() }
    }

    fn suspend(&mut self) -> Fault {
        let counted = self.rng.chance(500_000);
        Fault::Suspend { target: self.target(), counted, lasting: self.lasting() }
    }

    fn member_change(&mut self) -> Fault {
        use MemberAct::{Add, Prioritise, Promote, Recast, Remove, Replace};
        // Additions come first, so that later changes find learners to promote and members
        // to remove.
        let acts = [
            Add, Add, Add, Promote, Promote, Promote, Remove, Remove, Replace, Prioritise,
            Prioritise, Recast, Recast,
        ];
        Fault::Members { act: acts[self.rng.index(acts.len())], target: self.target() }
    }

    fn seat(&mut self) -> Seat {
        Seat(self.rng.below(self.nodes.into()) as u8)
    }

    fn target(&mut self) -> Target {
        match self.rng.below(5) {
            0 | 1 => Target::Leader,
            2 => Target::Follower,
            _ => Target::Seat(self.seat()),
        }
    }

    fn subset(&mut self) -> SeatSet {
        let bits = self.rng.next_u64();
        (0..self.nodes).filter(|seat| bits >> seat & 1 == 1).map(Seat).collect()
    }

    /// All links, the links of one node, or those between two random sets.
    fn link(&mut self) -> (SeatSet, SeatSet) {
        let all = SeatSet::first(self.nodes);
        let one = SeatSet::only(self.seat());
        match self.rng.below(5) {
            0 | 1 => (all, all),
            2 => (one, all),
            3 => (all, one),
            _ => (self.subset(), self.subset()),
        }
    }

    /// Mostly near the timeouts of the protocols; sometimes much longer.
    const fn lasting(&mut self) -> u64 {
        let most = [200 * MILLISECOND, 2 * SECOND, 6 * SECOND, 20 * SECOND][self.rng.index(4)];
        self.rng.between(MILLISECOND, most)
    }

    const fn down(&mut self) -> u64 {
        let most = [MILLISECOND, 500 * MILLISECOND, 5 * SECOND, 15 * SECOND][self.rng.index(4)];
        self.rng.below(most)
    }

    const fn slow(&mut self) -> Latency {
        let time = [5 * MILLISECOND, 40 * MILLISECOND, 200 * MILLISECOND][self.rng.index(3)];
        if self.rng.chance(500_000) {
            Latency::Exponential { low: time / 4, mean: time }
        } else {
            let chance = [20_000, 200_000][self.rng.index(2)];
            Latency::Bimodal { fast: time / 10, slow: time * 5, chance }
        }
    }

    /// Draws the effect of a crash on the disk of one node, among the enabled kinds of faults.
    const fn disk_loss(&mut self) -> DiskLoss {
        match self.rng.below(20) {
            0 | 1 if self.kinds.contains(FaultKind::Restart) => DiskLoss::Older,
            2..=4 if self.kinds.contains(FaultKind::Restart) => DiskLoss::Wiped,
            _ => self.power_loss(),
        }
    }

    const fn power_loss(&mut self) -> DiskLoss {
        let unsynced = self.kinds.contains(FaultKind::Unsynced);
        let torn = self.kinds.contains(FaultKind::Torn);
        match self.rng.below(4) {
            0 if unsynced => DiskLoss::All,
            1 if unsynced => DiskLoss::Some,
            2 if torn => DiskLoss::Torn,
            _ => DiskLoss::Nothing,
        }
    }

    const fn cut_point(&mut self) -> CrashPoint {
        // The last case gets more draws, because only it interrupts a write or sync half-way.
        match self.rng.below(6) {
            0 => CrashPoint::Effects { count: self.rng.below(12) as u32 },
            1 => CrashPoint::Write,
            2 => CrashPoint::Sync,
            3 => CrashPoint::Persisted { effects: self.rng.below(4) as u32 },
            _ => CrashPoint::DiskChanges { count: self.rng.below(12) as u32 },
        }
    }

    const fn way(&mut self) -> Direction {
        [Direction::Both, Direction::Both, Direction::In, Direction::Out][self.rng.index(4)]
    }

    fn partition(&mut self) -> Fault {
        let shape = match self.rng.below(8) {
            0 => PartitionShape::Halves { left: self.subset() },
            1 => PartitionShape::One { target: Target::Seat(self.seat()) },
            2..5 => PartitionShape::One { target: Target::Leader },
            5 => PartitionShape::Bridge { target: self.target(), left: self.subset() },
            6 => PartitionShape::Ring,
            _ => PartitionShape::Clients { cut: self.subset() },
        };
        let way = self.way();
        let hold = self.rng.chance(500_000);
        Fault::Partition { shape, way, hold, lasting: self.lasting() }
    }
}
