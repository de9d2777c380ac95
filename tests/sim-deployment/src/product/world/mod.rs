//! [`World`]: the pods, and the checks of everything that they and the operator report.

pub(super) mod bank;
pub(super) mod clusters;
pub(super) mod codes;
pub(super) mod conditions;
pub(super) mod data;
mod findings;
pub(super) mod invoices;
pub(super) mod job_status;
mod lost_members;
pub(super) mod pods;
pub(super) mod rounds;
pub(super) mod shards;
pub(super) mod tenants;
pub(super) mod trap;
pub(super) mod work;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use quorate::health::HealthStatus;
use quorate::parts::MemoryLocks;
use quorate_core::internal::shrink_limits;
use quorate_sim::Fault;
use quorate_sim::service::internal::{Cue, Stage};

use bank::Bank;
use clusters::Clusters;
use codes::Codes;
use conditions::Conditions;
use data::Data;
pub(super) use findings::{Action, Findings, Invariant};
use invoices::Invoices;
use job_status::JobStatusChecks;
use lost_members::LostMembers;
pub(super) use pods::{GRACE_PERIOD, SEATS};
use pods::{PodId, Pods};
use rounds::Round;
use shards::Shards;
use tenants::Tenants;
use trap::Trap;
use work::Works;

/// A handle to the world of a run. Never hold its lock across an `await`.
#[derive(Clone, Default)]
pub(super) struct Shared(Arc<Mutex<World>>);

impl Shared {
    /// A run has only one thread, so waiting for the lock would be a deadlock. A panic is reported with its seed.
    #[track_caller]
    pub(super) fn lock(&self) -> MutexGuard<'_, World> {
        self.0.try_lock().expect("the caller has not locked the world already")
    }

    pub(super) fn now(&self) -> Duration {
        self.lock().conditions.now()
    }

    pub(super) fn has(&self, option: &str) -> bool {
        self.lock().conditions.has(option)
    }

    pub(super) fn violate(&self, invariant: Invariant, claim: &str, detail: impl fmt::Display) {
        self.lock().findings.violate(invariant, claim, detail);
    }

    pub(super) fn count(&self, action: Action) {
        self.lock().findings.count(action.name());
    }
}

impl fmt::Debug for Shared {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.lock().pods.fmt(f)
    }
}

/// The parts check themselves. Each gets the [`Conditions`] to read, and the [`Findings`] to write to.
#[derive(Default)]
pub(super) struct World {
    pub(super) conditions: Conditions,
    pub(super) findings: Findings,
    pub(super) pods: Pods,
    pub(super) clusters: Clusters,
    pub(super) lost_members: LostMembers,
    pub(super) works: Works,
    pub(super) job_status: JobStatusChecks,
    pub(super) data: Data,
    pub(super) bank: Bank,
    pub(super) codes: Codes,
    pub(super) shards: Shards,
    pub(super) tenants: Tenants,
    pub(super) invoices: Invoices,
    pub(super) rounds: BTreeMap<u32, Round>,
    /// The outside store, for registries and for the primary.
    pub(super) store: MemoryLocks,
    /// What the critical check finds on each pod that is not healthy.
    pub(super) sick: BTreeMap<PodId, HealthStatus>,
    pub(super) trap: Option<Trap>,
    pub(super) is_finished: bool,
}

impl World {
    pub(super) fn begin(&mut self, stage: &Stage<'_>) {
        self.conditions.begin(stage);
        self.pods.begin(&self.conditions);
    }

    pub(super) fn tick(&mut self, stage: &Stage<'_>) {
        self.conditions.tick(stage);
        self.findings.set_time(stage.now);
        self.pods.tick(&mut self.conditions, &mut self.findings);
        self.lost_members.tick(stage, &self.pods, self.clusters.configuration());
        // No node can notice a pause of 1 ms, so the seeded bug that follows one is armed from here.
        if stage.lasting.iter().any(|it| matches!(it.fault, Fault::Pause { .. })) {
            shrink_limits([stage.options, &["after-a-pause"]].concat());
        }
        self.follow_outage();
        self.clusters.check_pods(&self.pods, &self.conditions, &mut self.findings);
    }

    /// Whatever has cost the majority has an effect until there is a leader again.
    fn follow_outage(&mut self) {
        let now = self.conditions.now();
        let led_at = self.clusters.led_at();
        if now > led_at + seconds(1) && !self.conditions.is_quiet_since(led_at) {
            self.conditions.disturb();
        }
    }

    pub(super) fn take_cues(&mut self) -> Vec<Cue> {
        let mut cues = self.findings.take_notes();
        cues.append(&mut self.pods.take_cues());
        cues
    }
}

/// The date on which each run begins, since the Unix epoch.
pub(super) const FIRST_DAY: Duration = seconds(1_767_225_600);

pub(super) const fn seconds(count: u64) -> Duration {
    Duration::from_secs(count)
}

pub(super) const fn millis(count: u64) -> Duration {
    Duration::from_millis(count)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[should_panic(expected = "has not locked the world already")]
    fn locking_the_world_twice_panics_instead_of_hanging() {
        let shared = Shared::default();
        let _world = shared.lock();
        shared.now();
    }
}
