//! [`Plan`]: the complete description of a run, as data that can be saved, minimised and run again.

mod fault;
mod latency;
mod nanos;
mod target;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::seat::Seat;
pub use fault::{Corruption, Fault, MemberAct, STOP_LASTING};
pub use latency::Latency;
use nanos::nanos;
pub use target::{CrashPoint, Direction, DiskLoss, PartitionShape, Target};

/// Everything that determines a run. Times are in nanoseconds since its start. A file may also give them as
/// durations, such as `"200ms"`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Plan<O> {
    /// The seed of all random numbers. At most 2^63 - 1, the largest integer of TOML.
    pub seed: u64,
    /// Selects other random numbers for the engine, while the world keeps those of `seed`. Zero
    /// selects those of `seed`. The minimiser tries several values, because a smaller plan may fail
    /// only with other latencies.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub dice: u64,
    /// A number that the world may use to vary its behaviour. Zero is the original behaviour, so
    /// that old plans run as before.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub variant: u64,
    /// Whether rarely taken branches are taken more often: see [`quorate_core::buggify()`].
    #[serde(default = "yes", skip_serializing_if = "is_yes")]
    pub rare: bool,
    /// The number of nodes, 1 to 64.
    pub nodes: u8,
    /// When the calm phase begins: faults end and the cluster must make progress.
    #[serde(deserialize_with = "nanos")]
    pub calm_at: u64,
    /// How long the calm phase may last without [progress](crate::Context::advanced), once the last delayed
    /// datagram has arrived and the last stalled disk has answered. Default 30 s.
    #[serde(deserialize_with = "nanos", default = "calm_lasting")]
    pub calm_lasting: u64,
    /// The latency of messages without a fault. Default: about 1 ms.
    #[serde(default = "about_a_millisecond")]
    pub latency: Latency,
    /// The time from a write to its sync, and from the sync to the notification of the node. Default: about 1 ms.
    #[serde(default = "about_a_millisecond")]
    pub disk: Latency,
    /// The faults, in order of time.
    #[serde(default = "Vec::new", skip_serializing_if = "Vec::is_empty")]
    pub faults: Vec<PlannedFault>,
    /// The client operations, in order of time.
    #[serde(default = "Vec::new", skip_serializing_if = "Vec::is_empty")]
    pub operations: Vec<PlannedOperation<O>>,
}

/// Why a plan cannot be read, written or run.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum PlanError {
    /// The text is not a plan of this version.
    #[error("not a plan of this version: {0}")]
    Unreadable(String),
    /// The plan has a number above 2^63 - 1, or operations that TOML cannot represent.
    #[error("the plan cannot be written as TOML: {0}")]
    Unwritable(String),
    /// The number of nodes is not between 1 and 64.
    #[error("`nodes` is {nodes}; choose 1 to {max}", max = Seat::COUNT_MAX)]
    Nodes {
        /// The number of nodes in the plan.
        nodes: u8,
    },
    /// The target of a fault does not exist.
    #[error("fault {index} targets {seat}, but the last node of the plan is {last}")]
    Stranger {
        /// The index of the fault in the plan.
        index: usize,
        /// The target of the fault.
        seat: Seat,
        /// The last node of the plan.
        last: Seat,
    },
    /// A duration is longer than a year.
    #[error("`{field}` is {nanos} ns; choose at most one year")]
    Endless {
        /// The field of the plan.
        field: &'static str,
        /// The duration in nanoseconds.
        nanos: u64,
    },
}

impl<O: Serialize + DeserializeOwned> Plan<O> {
    /// The plan as TOML.
    ///
    /// # Errors
    ///
    /// [`PlanError::Unwritable`] if TOML cannot represent the plan.
    pub fn to_toml(&self) -> Result<String, PlanError> {
        toml::to_string(self).map_err(|error| PlanError::Unwritable(error.to_string()))
    }

    /// Reads a plan from TOML and checks it.
    pub fn from_toml(text: &str) -> Result<Self, PlanError> {
        let plan: Self =
            toml::from_str(text).map_err(|error| PlanError::Unreadable(error.to_string()))?;
        plan.check()?;
        Ok(plan)
    }
}

impl<O> Plan<O> {
    /// Checks whether the plan can be run. Plans from [`Plan::from_toml`] and
    /// [`Swarm`](crate::Swarm) always can.
    ///
    /// A set of nodes in a fault may name nodes that do not exist; they are ignored.
    pub fn check(&self) -> Result<(), PlanError> {
        let nodes = self.nodes;
        if !(1..=Seat::COUNT_MAX).contains(&nodes) {
            return Err(PlanError::Nodes { nodes });
        }
        check_duration("calm_at", self.calm_at)?;
        check_duration("latency", self.latency.longest())?;
        check_duration("disk", self.disk.longest())?;
        for (index, PlannedFault { fault, .. }) in self.faults.iter().enumerate() {
            if let Some(Target::Seat(seat)) = fault.target()
                && seat.0 >= nodes
            {
                return Err(PlanError::Stranger { index, seat, last: Seat(nodes - 1) });
            }
            if let Fault::Delay { latency, .. } | Fault::SlowLink { latency, .. } = fault {
                check_duration("latency", latency.longest())?;
            }
        }
        Ok(())
    }
}

/// Limits every duration to a year, so that sums of several durations do not overflow.
const fn check_duration(field: &'static str, nanos: u64) -> Result<(), PlanError> {
    const YEAR: u64 = 365 * 24 * 3600 * 1_000_000_000;
    if nanos > YEAR { Err(PlanError::Endless { field, nanos }) } else { Ok(()) }
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde hands out references")]
const fn is_zero(number: &u64) -> bool {
    *number == 0
}

const fn calm_lasting() -> u64 {
    30_000_000_000
}

const fn about_a_millisecond() -> Latency {
    Latency::Exponential { low: 200_000, mean: 800_000 }
}

const fn yes() -> bool {
    true
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde hands out references")]
const fn is_yes(flag: &bool) -> bool {
    *flag
}

/// A fault and its start.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlannedFault {
    /// When the fault begins.
    #[serde(deserialize_with = "nanos")]
    pub at: u64,
    /// The fault.
    #[serde(flatten)]
    pub fault: Fault,
}

/// A client operation and its earliest start.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlannedOperation<O> {
    /// The earliest start.
    #[serde(deserialize_with = "nanos")]
    pub at: u64,
    /// The operation.
    #[serde(flatten)]
    pub operation: O,
}

#[cfg(test)]
mod tests {
    use super::*;

    const SCENARIO: &str = r#"
        seed = 1
        nodes = 3
        calm_at = "1m 5s"
        disk = { kind = "bimodal", fast = "50us", slow = 7, chance = 1 }
        faults = [
            { at = "1.5s", fault = "crash", target = "leader", down = "200ms" },
            { at = "2s", fault = "partition", shape = { kind = "ring" }, lasting = "3s" },
        ]"#;

    #[test]
    fn a_plan_by_hand_has_durations_names_and_defaults() {
        let plan = Plan::<()>::from_toml(SCENARIO).unwrap();
        assert_eq!((plan.calm_at, plan.calm_lasting), (65_000_000_000, 30_000_000_000));
        assert_eq!(plan.disk, Latency::Bimodal { fast: 50_000, slow: 7, chance: 1 });
        let crash =
            Fault::Crash { target: Target::Leader, disk: DiskLoss::Nothing, down: 200_000_000 };
        assert_eq!(plan.faults[0], PlannedFault { at: 1_500_000_000, fault: crash });
        assert_eq!(plan.faults[1].fault.lasting(), Some(3_000_000_000));
        assert_eq!(Plan::from_toml(&plan.to_toml().unwrap()), Ok(plan));
    }

    #[test]
    fn a_time_that_cannot_be_read_shows_the_right_form() {
        for wrong in [r#""200""#, r#""soon""#, "-1", "0.2", r#""400years""#] {
            let error = Plan::<()>::from_toml(&SCENARIO.replace(r#""200ms""#, wrong)).unwrap_err();
            assert!(error.to_string().contains(r#"a duration such as "200ms""#), "{error}");
        }
    }

    #[test]
    fn invalid_plans_are_rejected_with_a_clear_message() {
        let plan: Plan<()> =
            crate::swarm::Swarm { nodes: (3, 3), ..crate::swarm::Swarm::default() }.plan(1);
        let text = Plan { faults: Vec::new(), ..plan }.to_toml().unwrap();
        let refused = |text: String| Plan::<()>::from_toml(&text).unwrap_err().to_string();
        assert_eq!(
            refused(text.replace("nodes = 3", "nodes = 65")),
            "`nodes` is 65; choose 1 to 64"
        );
        let stranger = "\n[[faults]]\nat = 1\nfault = \"D6\"\ntarget = \"n3\"\n";
        assert_eq!(
            refused(text.clone() + stranger),
            "fault 0 targets n3, but the last node of the plan is n2"
        );
        let slow = "\n[[faults]]\nat = 1\nfault = \"N7\"\nfrom = [\"n0\"]\nto = [\"n1\"]\n\
            latency = { kind = \"exponential\", low = 0, mean = 9223372036854775807 }\n";
        assert_eq!(
            refused(text.clone() + slow),
            "`latency` is 9223372036854775807 ns; choose at most one year"
        );
        let later = refused(format!("format = 2\n{text}"));
        assert!(later.starts_with("not a plan of this version: "), "{later}");
        assert!(later.contains("unknown field `format`"), "{later}");
    }
}
