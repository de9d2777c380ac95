//! Deterministic simulation of ephemeral quorate nodes under an orchestrator such as Kubernetes.
//!
//! Every pod has a new name, a new address and an empty disk, which the fixed machines of `quorate-sim-engine` cannot
//! model. The pods run the production [`NodeMachine`](quorate_machine::NodeMachine), journal and recovery. A seed chooses
//! the rollouts, scaling steps, kills, partitions and container restarts.
//!
//! This crate tests quorate itself. Run it with `cargo xtask sim --scenario deployment`.
//!
//! # What is checked
//!
//! The history of each cluster is linearizable, a term has one leader, and fencing tokens rise, also across recoveries.
//! No cluster is created unless an operator asks for it, and no node is removed permanently. After each step that stays
//! within the documented limits, writes succeed again, and the members and voters follow the pods.

mod clients;
mod pod;
mod steps;
mod violation;
mod world;

use std::fmt;
use std::time::Duration;

use world::World;

/// The seeded bugs that this simulation finds.
pub const MUTANTS: &[&str] = &[
    "learner-leaves-at-once",
    "leaves-during-joint",
    "only-the-leaver-is-replaced",
    "recovery-beside-a-leader",
    "recovery-beside-another-cluster",
    "seeds-create-ephemeral",
    "single-voter-grows-to-two",
    "suspects-block-recovery",
    "third-seat-dropped",
    "tokens-start-over",
];

/// The result of one seed. It displays as the timeline of the run.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Run {
    /// What went wrong.
    pub violation: Option<String>,
    /// The steps, pods, leaders and configurations, with their times.
    pub timeline: Vec<String>,
    /// How many pods were started.
    pub pods: usize,
    /// How many calls succeeded.
    pub calls: u64,
    /// The longest time between two acknowledged writes during rollouts and scaling without a fault.
    pub longest_pause: Duration,
}

/// Runs the deployment that `seed` describes.
#[must_use]
pub fn run(seed: u64) -> Run {
    let mut world = World::new(seed);
    let violation =
        steps::play(&mut world, seed).and_then(|()| world.clients.check_history()).err();
    let calls = world.clients.succeeded;
    let longest_pause = world.longest_pause;
    Run { violation, pods: world.pods.len(), timeline: world.timeline, calls, longest_pause }
}

impl fmt::Display for Run {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for line in &self.timeline {
            writeln!(f, "{line}")?;
        }
        f.write_str(self.violation.as_deref().unwrap_or("no invariant was violated"))
    }
}
