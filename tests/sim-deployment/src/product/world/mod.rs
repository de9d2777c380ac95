//! [`World`]: the pods, and the checks of everything that they and the operator report.

pub(super) mod bank;
pub(super) mod clusters;
pub(super) mod codes;
pub(super) mod conditions;
pub(super) mod data;
mod findings;
pub(super) mod invoices;
pub(super) mod job_status;
pub(super) mod pods;
pub(super) mod shards;
pub(super) mod trap;
pub(super) mod work;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use quorate::NodeId;
use quorate::health::HealthStatus;
use quorate::parts::MemoryLocks;
use quorate_sim::SeatSet;
use quorate_sim::service::internal::{Cue, Stage};

use bank::Bank;
use clusters::Clusters;
use codes::Codes;
use conditions::Conditions;
use data::Data;
pub(super) use findings::{Action, Findings, Invariant};
use invoices::Invoices;
use job_status::JobStatusChecks;
pub(super) use pods::{GRACE_PERIOD, SEATS};
use pods::{PodId, Pods};
use shards::Shards;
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
    pub(super) works: Works,
    pub(super) job_status: JobStatusChecks,
    pub(super) data: Data,
    pub(super) bank: Bank,
    pub(super) codes: Codes,
    pub(super) shards: Shards,
    pub(super) invoices: Invoices,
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
        self.find_lost_members(stage.cut_off);
        self.pods.tick(&mut self.conditions, &mut self.findings);
        self.follow_outage();
        self.clusters.check_pods(&self.pods, &self.conditions, &mut self.findings);
    }

    fn find_lost_members(&mut self, cut_off: &[SeatSet]) {
        let lost = self.pods.take_lost_nodes(cut_off);
        let members = self.clusters.configuration();
        let is_lost = |id: &NodeId| lost.iter().any(|pod| self.pods[*pod].name == *id);
        let is_present = |id: &NodeId| self.pods.present().any(|(_, pod)| pod.name == *id);
        // Once the pods of a majority are gone, no later fault can be the cause.
        let had_quorum = || members.has_quorum(|id| is_lost(id) || is_present(id));
        if members.ids().any(is_lost) && had_quorum() {
            self.conditions.lose_member();
        }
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
