//! Campaign profiles: how long runs are, how many operations they have, and which faults.

use quorate_core::Rng;
use quorate_sim_engine::{FaultKind, FaultSet, Plan, Swarm};

use crate::campaign::scenarios::Scenario;
use crate::campaign::workload;
use crate::clients::operation::KvOperation;
use crate::settings::{FLIPPED_VALUES, STATE_MACHINE, STREAMED, WITNESS};

/// How long runs are, how many operations they have, and which faults.
#[derive(Debug, Clone)]
pub struct Profile {
    /// Nodes, duration, faults.
    pub swarm: Swarm,
    /// The most clients, at least 2.
    pub clients_max: u8,
    /// The shortest and the longest mean time between two operations, in nanoseconds.
    pub operation_gap: (u64, u64),
    /// The most operations, apart from those around faults.
    pub operations_max: usize,
    /// One more than the most operations around each fault, at least 1.
    pub operations_per_fault: u64,
    /// The most events. A run that needs more makes no progress, which is a violation.
    pub events_max: u64,
    /// Other profiles, each for every n-th seed. The first profile that fits applies.
    pub now_and_then: Vec<(u64, Self)>,
    /// The share of runs in which the last node is a witness, in millionths.
    pub witnesses: u32,
    /// A named scenario that replaces the random plan, and its number of nodes.
    pub scenario: Option<(&'static Scenario, u8)>,
}

const MILLISECOND: u64 = 1_000_000;
const SECOND: u64 = 1_000_000_000;

impl Profile {
    /// Runs of a few seconds with many faults: for many seeds, and to find seeded bugs fast.
    #[must_use]
    pub fn short() -> Self {
        Self {
            swarm: Swarm {
                calm_at: (2 * SECOND, 6 * SECOND),
                gap: (SECOND / 4, 3 * SECOND),
                ..Swarm::default()
            },
            clients_max: 5,
            operation_gap: (10 * MILLISECOND, 100 * MILLISECOND),
            operations_max: 300,
            operations_per_fault: 12,
            events_max: 2_000_000,
            now_and_then: Vec::new(),
            witnesses: 200_000,
            scenario: None,
        }
    }

    /// Runs of a few minutes with pauses between the faults: for long simulated times.
    #[must_use]
    pub fn long() -> Self {
        Self {
            swarm: Swarm {
                calm_at: (60 * SECOND, 300 * SECOND),
                gap: (5 * SECOND, 60 * SECOND),
                ..Swarm::default()
            },
            clients_max: 8,
            operation_gap: (200 * MILLISECOND, 2 * SECOND),
            operations_max: 1_000,
            operations_per_fault: 20,
            events_max: 20_000_000,
            now_and_then: Vec::new(),
            witnesses: 200_000,
            scenario: None,
        }
    }

    /// Runs of a few seconds around the bootstrap of the cluster: many nodes, some of them not
    /// first members, and faults from the start.
    #[must_use]
    pub fn bootstrap() -> Self {
        Self {
            swarm: Swarm {
                nodes: (5, 7),
                calm_at: (SECOND, 6 * SECOND),
                gap: (SECOND / 10, SECOND),
                kinds: BOOTSTRAP_FAULTS,
                ..Swarm::default()
            },
            clients_max: 2,
            operation_gap: (200 * MILLISECOND, SECOND),
            operations_max: 10,
            operations_per_fault: 1,
            events_max: 2_000_000,
            now_and_then: Vec::new(),
            witnesses: 0,
            scenario: None,
        }
    }

    /// Mostly short runs. Every 8th seed is a long run, and every 32nd a quiet one.
    #[must_use]
    pub fn mixed() -> Self {
        let long = Self::long();
        Self {
            events_max: long.events_max,
            now_and_then: vec![(32, Self::quiet()), (8, long), (16, Self::bootstrap())],
            ..Self::short()
        }
    }

    /// Runs of 5 to 15 minutes with a little message loss and clock drift. No node may be declared
    /// dead.
    #[must_use]
    pub fn quiet() -> Self {
        Self {
            swarm: Swarm {
                calm_at: (300 * SECOND, 900 * SECOND),
                kinds: FaultSet::only(FaultKind::Loss).union(FaultSet::only(FaultKind::Drift)),
                loss_max: 100_000,
                ..Self::long().swarm
            },
            operations_max: 300,
            operation_gap: (2 * SECOND, 5 * SECOND),
            ..Self::long()
        }
    }

    /// Runs without faults, as a baseline for correctness and speed.
    #[must_use]
    pub fn fair() -> Self {
        let mut profile = Self::short();
        profile.swarm.kinds = FaultSet::NONE;
        profile
    }

    /// Sets the number of nodes of all runs.
    pub fn set_nodes(&mut self, nodes: u8) {
        self.swarm.nodes = (nodes, nodes);
        if let Some((_, known)) = &mut self.scenario {
            *known = nodes;
        }
        for (_, other) in &mut self.now_and_then {
            other.set_nodes(nodes);
        }
    }

    /// The plan of `seed`.
    #[must_use]
    pub fn plan(&self, seed: u64) -> Plan<KvOperation> {
        if let Some((scenario, nodes)) = self.scenario
            && let Some(plan) = scenario.plan(seed, nodes)
        {
            return plan;
        }
        let other = self.now_and_then.iter().find(|(every, _)| seed % every == every - 1);
        if let Some((_, other)) = other {
            return other.plan(seed);
        }
        let mut plan: Plan<KvOperation> = self.swarm.plan(seed);
        let has_witness = plan.nodes > 2 && Rng::stream(seed, "witness").chance(self.witnesses);
        plan.variant = if has_witness { WITNESS } else { 0 };
        let kinds = self.swarm.draw_kinds(seed);
        let mut rng = Rng::stream(seed, "variant");
        for (bit, share) in
            [(STREAMED, 500_000), (STATE_MACHINE, 300_000), (FLIPPED_VALUES, 500_000)]
        {
            if rng.chance(share) {
                plan.variant |= bit;
            }
        }
        self.swarm.add_host_pause(&mut plan);
        plan.operations = workload::draw(self, kinds, &plan);
        plan
    }
}

/// The faults that could cause a second bootstrap: lost, late and repeated messages, and lost
/// promises.
const BOOTSTRAP_FAULTS: FaultSet = FaultSet::only(FaultKind::Loss)
    .union(FaultSet::only(FaultKind::Delay))
    .union(FaultSet::only(FaultKind::Reorder))
    .union(FaultSet::only(FaultKind::Copies))
    .union(FaultSet::only(FaultKind::Partition))
    .union(FaultSet::only(FaultKind::Reset))
    .union(FaultSet::only(FaultKind::Crash))
    .union(FaultSet::only(FaultKind::CrashAll))
    .union(FaultSet::only(FaultKind::CrashAtPoint))
    .union(FaultSet::only(FaultKind::Pause))
    .union(FaultSet::only(FaultKind::Restart))
    .union(FaultSet::only(FaultKind::Unsynced))
    .union(FaultSet::only(FaultKind::Stall));

impl Default for Profile {
    /// Short runs.
    fn default() -> Self {
        Self::short()
    }
}
