//! [`STEPS`]: everything that the operator and bad luck can do to a running service.

use quorate_core::BoxFuture;

use super::{Checked, Operator, disasters, ephemeral, fixed, mistakes, partitions};
use crate::product::options::{
    CLIENT, DISASTERS, FIXED, JOBS, KILLS, LOCKS, MISBEHAVIOUR, MISTAKES, PARTITIONS, PRIMARY,
    REGISTRY, REUSE, ROLLOUTS, SCALING, STOPS,
};
use crate::product::world::conditions::Conditions;

/// A step begins with three settled replicas. The operator returns to that afterwards.
pub(crate) struct Step {
    pub(crate) name: &'static str,
    /// The options that must be on, and those that must be off.
    pub(crate) needs: &'static [&'static str],
    pub(crate) rules_out: &'static [&'static str],
    /// Such a step is only ever the first of a run.
    pub(super) is_long: bool,
    pub(super) begins_with_ordinary_nodes: bool,
    pub(super) play: Play,
}

type Play = for<'a> fn(&'a mut Operator) -> BoxFuture<'a, Checked>;

impl Step {
    /// A step for any kind of node.
    const fn new(name: &'static str, needs: &'static [&'static str], play: Play) -> Self {
        Self {
            name,
            needs,
            rules_out: &[],
            is_long: false,
            begins_with_ordinary_nodes: false,
            play,
        }
    }

    const fn ephemeral(name: &'static str, needs: &'static [&'static str], play: Play) -> Self {
        Self::new(name, needs, play).without(&[FIXED])
    }

    const fn without(self, rules_out: &'static [&'static str]) -> Self {
        Self { rules_out, ..self }
    }

    const fn long(self) -> Self {
        Self { is_long: true, ..self }
    }

    pub(super) fn is_possible(&self, conditions: &Conditions) -> bool {
        self.needs.iter().all(|option| conditions.has(option))
            && !self.rules_out.iter().any(|option| conditions.has(option))
    }
}

/// The seeds take turns, so that a short campaign has every step. The plan turns on the options that the step needs.
pub(crate) const fn first_step(seed: u64) -> &'static Step {
    &STEPS[(seed % STEPS.len() as u64) as usize]
}

macro_rules! play {
    ($function:path) => {
        |operator| Box::pin($function(operator))
    };
}

pub(crate) const STEPS: &[Step] = &[
    Step::ephemeral("a rollout with a surge", &[ROLLOUTS], play!(ephemeral::surge_rollout)),
    Step::ephemeral("a rollout without a surge", &[ROLLOUTS], play!(ephemeral::lean_rollout)),
    Step::ephemeral("a rollout of 25 %", &[ROLLOUTS, SCALING], play!(ephemeral::quarter_rollout)),
    Step::ephemeral(
        "a rollout to another registry",
        &[ROLLOUTS],
        play!(ephemeral::move_to_registry),
    ),
    Step::ephemeral("scaling to 10, 2, 1 and 3", &[SCALING], play!(ephemeral::scale_widely)),
    Step::ephemeral("two of three pods stop together", &[STOPS], play!(ephemeral::stop_two)),
    Step::ephemeral("an eviction of several pods", &[STOPS], play!(ephemeral::evict)),
    Step::ephemeral(
        "a successor is deleted as it is chosen",
        &[STOPS, SCALING],
        play!(ephemeral::stop_successor),
    ),
    Step::ephemeral("a kill", &[KILLS], play!(ephemeral::kill)),
    Step::ephemeral(
        "a kill during a rollout",
        &[KILLS, ROLLOUTS],
        play!(ephemeral::kill_during_rollout),
    ),
    Step::ephemeral(
        "a kill while scaling down",
        &[KILLS, SCALING],
        play!(ephemeral::kill_while_scaling_down),
    ),
    Step::ephemeral(
        "a bad release beside a single pod",
        &[KILLS, SCALING],
        play!(ephemeral::bad_release),
    ),
    Step::ephemeral(
        "a voter stops beside an unreachable one",
        &[STOPS, PARTITIONS],
        play!(ephemeral::stop_beside_partition),
    ),
    Step::ephemeral(
        "a voter dies as a replaceable one returns",
        &[KILLS, PARTITIONS],
        play!(ephemeral::third_seat),
    ),
    Step {
        begins_with_ordinary_nodes: true,
        ..Step::ephemeral("ordinary nodes become ephemeral", &[ROLLOUTS], play!(ephemeral::migrate))
            .long()
    },
    Step::new("a partition", &[PARTITIONS], play!(partitions::at_random)),
    Step::new("a container restart", &[STOPS], play!(fixed::restart_container)),
    Step::new("a rollout of the remote service", &[ROLLOUTS, CLIENT], play!(fixed::roll_out_apps)),
    Step::new("a kill of the remote service", &[KILLS, CLIENT], play!(fixed::kill_app)),
    Step::new("a rolling restart", &[ROLLOUTS, FIXED], play!(fixed::rolling_restart)),
    Step::new(
        "a node takes the address of another",
        &[STOPS, FIXED, REUSE],
        play!(fixed::swap_addresses),
    ),
    Step::new("a machine is replaced", &[KILLS, FIXED], play!(fixed::replace_machine)),
    Step::new("a node loses its disk", &[KILLS, FIXED], play!(fixed::lose_disk)),
    Step::ephemeral(
        "a rollout to a registry without seeds",
        &[MISTAKES],
        play!(mistakes::forget_seeds),
    ),
    Step::ephemeral(
        "a rollout of another cluster name",
        &[MISTAKES],
        play!(mistakes::rename_cluster),
    )
    .without(&[FIXED, REGISTRY]),
    Step::ephemeral(
        "a rollout of another failover store",
        &[MISTAKES, PRIMARY],
        play!(mistakes::change_store),
    )
    .without(&[FIXED, CLIENT]),
    Step::ephemeral(
        "staging gets the addresses of production",
        &[MISTAKES, REGISTRY, REUSE],
        play!(mistakes::install_staging),
    ),
    Step::ephemeral(
        "init and recover beside a cluster",
        &[MISTAKES],
        play!(mistakes::create_second_cluster),
    ),
    Step::ephemeral(
        "recover after a long partition",
        &[MISTAKES, PARTITIONS],
        play!(mistakes::recover_after_partition),
    )
    .long(),
    Step::ephemeral("scaling to zero", &[DISASTERS], play!(disasters::scale_to_zero)),
    Step::ephemeral("the loss of the majority", &[DISASTERS], play!(disasters::lose_majority)),
    Step::ephemeral("a lone survivor", &[DISASTERS], play!(disasters::lone_survivor)),
    Step::ephemeral("an old pod returns", &[DISASTERS], play!(disasters::old_pod_returns)),
    Step::new("an offline recovery", &[DISASTERS, FIXED], play!(disasters::recover_offline)),
    Step::new("an offline restore", &[DISASTERS, FIXED], play!(disasters::restore_offline)),
    Step::new(
        "a partition of a lock's holder",
        &[PARTITIONS, LOCKS],
        play!(partitions::of_lock_holder),
    ),
    Step::new(
        "a partition of a job's holder",
        &[PARTITIONS, JOBS, MISBEHAVIOUR],
        play!(partitions::of_job_holder),
    ),
    Step::new("partitions during updates", &[PARTITIONS], play!(partitions::during_updates)),
];
