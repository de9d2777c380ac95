//! Draws the faults of a run.

use quorate_core::Rng;
use quorate_sim_engine::{
    CrashPoint, DiskLoss, Fault, FaultKind, FaultSet, PartitionShape, Plan, PlannedFault, Seat,
    SeatSet, Swarm, Target,
};

use super::options::Options;

/// The settings of a test that affect its plans.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Shape {
    pub(super) processes: u8,
    pub(super) clients: u8,
    /// How long the faults last, in nanoseconds; `None` for 5 to 30 s.
    pub(super) lasting: Option<u64>,
    /// How long the run may go on after the faults; `None` for 30 s.
    pub(super) settling: Option<u64>,
    /// The time between SIGTERM and SIGKILL; `None` for 200 ms.
    pub(super) stop_within: Option<u64>,
    pub(super) has_correct_clocks: bool,
    /// Whether the outside world starts the processes, so that most seats are vacant.
    pub(super) is_directed: bool,
    pub(super) options: Options,
}

/// The bits of [`Plan::variant`]. Without any, faults aim at the process that called the outside world last.
#[derive(Debug, Clone, Copy)]
pub(super) enum Variant {
    AimsAtLeader = 1,
    AimsAtHolder = 2,
    WrongClocks = 4,
    Bootstrap = 8,
    /// All datagrams are lost from [`datagram_loss_begins`] until the faults end.
    NoDatagrams = 16,
}

impl Variant {
    pub(super) const fn is_in(self, plan: &Plan<()>) -> bool {
        plan.variant & self as u64 != 0
    }
}

pub(super) fn datagram_loss_begins(plan: &Plan<()>) -> u64 {
    Rng::stream(plan.seed, "datagram loss").below(plan.calm_at / 2 + 1)
}

impl Shape {
    /// The processes of the service, and then the clients.
    pub(super) const fn seats(self) -> u8 {
        self.processes.saturating_add(self.clients)
    }

    pub(super) fn plan(self, seed: u64) -> Plan<()> {
        let processes = self.processes;
        // A long run has as many faults as a short one.
        let gap = SECOND.max(self.lasting.unwrap_or(0) / 30);
        let swarm = Swarm {
            nodes: (processes, processes),
            calm_at: self.lasting.map_or((5 * SECOND, 30 * SECOND), |lasting| (lasting, lasting)),
            kinds: KINDS.into_iter().map(FaultSet::only).fold(FaultSet::NONE, FaultSet::union),
            gap: (gap, gap.saturating_mul(10)),
            ..Swarm::default()
        };
        let mut plan = Plan { nodes: self.seats(), ..swarm.plan(seed) };
        plan.calm_lasting = self.settling.unwrap_or(plan.calm_lasting);
        let mut rng = Rng::stream(seed, "calls");
        for planned in &mut plan.faults {
            self.adapt(planned, &mut rng);
            if self.is_directed {
                aim_at_a_running_process(&mut planned.fault);
            }
            // A sync that has begun stays stalled even after the faults end, so the stall must end by then.
            if let Fault::Stall { lasting, .. } = &mut planned.fault {
                *lasting = plan.calm_at.saturating_sub(planned.at).min(*lasting);
            }
        }
        swarm.add_host_pause(&mut plan);

        let mut rng = Rng::stream(seed, "variant");
        let aim = [
            Variant::AimsAtLeader as u64,
            Variant::AimsAtLeader as u64,
            Variant::AimsAtHolder as u64,
            0,
        ][rng.index(4)];
        let clocks = rng.chance(300_000) && !self.has_correct_clocks;
        plan.variant = aim
            | (u64::from(clocks) * Variant::WrongClocks as u64)
            | (u64::from(rng.chance(150_000)) * Variant::Bootstrap as u64);
        if rng.chance(250_000) {
            self.add_rolling_restart(&mut plan, &mut rng);
        }
        if rng.chance(100_000) {
            plan.variant |= Variant::NoDatagrams as u64;
        }
        plan.rare = rng.chance(300_000);
        plan.variant |= self.options.draw(seed);
        plan.faults.sort_by_key(|planned| planned.at);
        plan
    }

    fn add_rolling_restart(self, plan: &mut Plan<()>, rng: &mut Rng) {
        let mut at = rng.below(plan.calm_at);
        for seat in (0..self.processes).map(Seat) {
            let down = rng.below(SECOND);
            let fault = Fault::Restart { target: Target::Seat(seat), down };
            plan.faults.push(PlannedFault { at, fault });
            // One process stops at a time, even if it uses all its time to drain.
            at += self.stop_within.unwrap_or(0) + down + rng.between(SECOND / 2, 3 * SECOND);
        }
        if self.stop_within.is_some() && self.lasting.is_none() {
            plan.calm_at = plan.calm_at.max(at);
        }
        plan.faults.retain(|planned| planned.at <= plan.calm_at);
    }

    fn adapt(self, PlannedFault { at, fault }: &mut PlannedFault, rng: &mut Rng) {
        match fault {
            Fault::Partition { hold, shape, .. } => {
                // TCP sends lost segments again.
                *hold = true;
                if let PartitionShape::Clients { .. } = shape {
                    *shape = PartitionShape::One { target: Target::Leader };
                }
            }
            // Locks are unsafe on a machine whose clock stops.
            Fault::Suspend { counted, .. } => *counted = true,
            Fault::Delay { from, to, .. } | Fault::SlowLink { from, to, .. } => {
                for set in
                    [from, to].into_iter().filter(|set| **set == SeatSet::first(self.processes))
                {
                    *set = SeatSet::first(self.seats());
                }
            }
            Fault::CrashAtPoint { target, point, disk, .. } => {
                let seat = Target::Seat(Seat(rng.below(self.processes.into()) as u8));
                // A client must get to record what it has sent.
                if *target == Target::Follower {
                    *target = seat;
                }
                if rng.chance(400_000) {
                    // The power fails between a write and its sync.
                    *point = CrashPoint::Write;
                    *disk = [DiskLoss::All, DiskLoss::Some, DiskLoss::Torn][rng.index(3)];
                    return;
                }
                // The process crashes between two calls, often between its first ones.
                *point = CrashPoint::Effects { count: rng.below(4) as u32 };
                if rng.chance(500_000) {
                    *at = 1;
                    *target = seat;
                }
            }
            _ => {}
        }
    }
}

/// A fault that names a seat would mostly hit a vacant one.
const fn aim_at_a_running_process(fault: &mut Fault) {
    if let Fault::Crash { target, .. }
    | Fault::CrashAtPoint { target, .. }
    | Fault::Restart { target, .. }
    | Fault::Pause { target, .. }
    | Fault::Reset { target, .. }
    | Fault::Drift { target, .. }
    | Fault::Suspend { target, .. }
    | Fault::Stall { target, .. }
    | Fault::Partition {
        shape: PartitionShape::One { target } | PartitionShape::Bridge { target, .. },
        ..
    } = fault
        && matches!(target, Target::Seat(_))
    {
        *target = Target::Follower;
    }
}

const KINDS: [FaultKind; 14] = [
    FaultKind::Crash,
    FaultKind::CrashAtPoint,
    FaultKind::CrashAll,
    FaultKind::Restart,
    FaultKind::Pause,
    FaultKind::Delay,
    FaultKind::SlowLink,
    FaultKind::Partition,
    FaultKind::Reset,
    FaultKind::Drift,
    FaultKind::Suspend,
    FaultKind::Unsynced,
    FaultKind::Torn,
    FaultKind::Stall,
];

pub(super) const SECOND: u64 = 1_000_000_000;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rolling_restart_reaches_each_process_and_lets_it_drain() {
        let shape = Shape { processes: 3, stop_within: Some(30 * SECOND), ..Shape::default() };
        let mut plan = Plan { calm_at: 5 * SECOND, faults: Vec::new(), ..shape.plan(0) };
        shape.add_rolling_restart(&mut plan, &mut Rng::seeded(1));
        let times: Vec<u64> = plan.faults.iter().map(|planned| planned.at).collect();
        let [first, second, third] = times[..] else { panic!("{times:?}") };
        for (begin, end) in [(first, second), (second, third), (third, plan.calm_at)] {
            assert!(end - begin > 30 * SECOND, "{times:?}");
        }
    }
}
