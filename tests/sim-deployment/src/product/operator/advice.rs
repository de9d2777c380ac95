//! The operator reads the health summary of each ephemeral node, and runs the command that it names.

use std::time::Duration;

use quorate::status::Problem;
use tokio::task::JoinSet;

use super::Operator;
use crate::product::world::data::Totals;
use crate::product::world::pods::{Kind, PodId};
use crate::product::world::{Action, Invariant, World, seconds};

/// Counted like an action, but no campaign needs to have one.
const UNPLANNED_DISASTER: &str = "an unplanned disaster";

/// A command in a pod's summary that concerns that pod.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Advice {
    Init,
    Recover,
    Delete,
}

/// The advice of a summary that was asked for after `since`.
pub(super) fn advice_of(world: &World, pod: PodId, since: Duration) -> Option<Advice> {
    let pod = &world.pods[pod];
    let (_, verdict) = pod.container.as_ref()?.verdict.as_ref().filter(|(at, _)| *at > since)?;
    verdict.problems.iter().find_map(|problem| match problem.code {
        Problem::NeedsRecovery if problem.node.as_ref() == Some(&pod.name) => Some(Advice::Recover),
        Problem::Superseded => Some(Advice::Delete),
        Problem::NeedsInit => Some(Advice::Init),
        _ => None,
    })
}

/// Whether a cluster has just been created, so that a summary may still ask for one.
fn is_stale(world: &World) -> bool {
    let now = world.conditions.now();
    let is_new = world.clusters.without_data_at() + SURVEY_AGE_MAX >= now;
    is_new && world.clusters.led_at() + seconds(1) >= now
}

/// A summary rests on a survey that may be this old.
const SURVEY_AGE_MAX: Duration = seconds(8);

impl Operator {
    pub(super) async fn follow_advice(&mut self) {
        let Some((pod, advice)) = self.next_advice() else { return };
        self.note(format_args!("{} advises {advice:?}", self.name_of(pod)));
        self.check_cause(advice);
        if self.is_installed || advice == Advice::Recover {
            self.world.lock().conditions.set_disaster(true);
        }
        match advice {
            Advice::Init => self.init().await,
            Advice::Recover => self.recover(pod).await,
            Advice::Delete => {
                self.world.count(Action::DeleteOldPod);
                self.delete(pod);
            }
        }
        self.advice_from = self.world.now();
    }

    /// A new cluster may be needed only after a planned disaster, or if too many members were down or unreachable.
    fn check_cause(&self, advice: Advice) {
        let world = &mut *self.world.lock();
        let is_planned = self.doomed_cluster.is_some_and(|it| world.clusters.current() == Some(it));
        let is_explained = match advice {
            Advice::Init if !self.is_installed || is_stale(world) => true,
            Advice::Delete => world.conditions.is_disaster(),
            _ if is_planned => true,
            _ => {
                if !world.conditions.is_disaster() {
                    world.findings.count(UNPLANNED_DISASTER);
                }
                // The rest of the step would strike at a cluster that has no redundancy yet.
                world.trap = None;
                let wrote_at = world.clusters.current().and_then(|it| world.data.wrote_at(it));
                // Without any fault, the cluster must survive even the steps that go beyond the manual.
                world.lost_members.have_exceeded_limit(&world.pods, wrote_at.unwrap_or_default())
                    && world.conditions.has_faulted_since(Duration::ZERO)
            }
        };
        if !is_explained {
            let claim = "a step within the documented limits loses no data";
            let detail = format_args!("the status advises {advice:?}");
            world.findings.violate(Invariant::NothingLost, claim, detail);
        }
    }

    /// The manual says to check first that the missing pods are really gone, and not just unreachable.
    fn next_advice(&self) -> Option<(PodId, Advice)> {
        let world = &*self.world.lock();
        let now = world.conditions.now();
        let replicas = world.pods.running(Kind::Node);
        let are_all_reachable = world.conditions.is_calm()
            && !world.conditions.has_faulted_since(now)
            && !world.pods.is_any_partitioned()
            && replicas.iter().all(|pod| world.pods[*pod].probe(now).is_some());
        if !are_all_reachable {
            return None;
        }
        let since = self.advice_from.max(now.saturating_sub(seconds(2)));
        replicas.into_iter().find_map(|pod| Some((pod, advice_of(world, pod, since)?)))
    }

    pub(super) fn name_of(&self, pod: PodId) -> String {
        self.world.lock().pods[pod].name.to_string()
    }

    /// Creates the very first cluster, which is safe even during faults.
    pub(super) async fn init_first_cluster(&mut self) {
        if self.world.lock().conditions.is_calm() {
            return;
        }
        self.world.lock().clusters.permit_one();
        let pod = self.shuffled_replicas()[0];
        let result = self.exec(pod, |node| async move { node.init().await }).await;
        self.note(format_args!("init on {} returns {result:?}", self.name_of(pod)));
    }

    /// Runs `init` on one pod, or by mistake on all of them at once.
    async fn init(&mut self) {
        self.check_init();
        let mut pods = self.shuffled_replicas();
        if self.rng.chance(500_000) {
            pods.truncate(1);
        }
        let backup = self.backup.clone();
        self.permit_cluster(backup.as_ref().map_or_default(|(_, totals)| *totals));
        let mut calls = JoinSet::new();
        for pod in pods {
            let backup = backup.clone();
            calls.spawn(self.exec(pod, |node| async move {
                match backup {
                    Some((backup, _)) => node.init_from(backup).await,
                    None => node.init().await,
                }
            }));
        }
        for result in calls.join_all().await {
            self.note(format_args!("init returns {result:?}"));
            if let Some(Ok(_)) = result {
                self.world.count(if self.backup.take().is_some() {
                    Action::Restore
                } else {
                    Action::Init
                });
            }
        }
    }

    async fn recover(&mut self, pod: PodId) {
        self.check_recovery(pod);
        self.permit_cluster(self.survives);
        let result = self.exec(pod, |node| async move { node.recover_live().await }).await;
        self.note(format_args!("recover returns {result:?}"));
        if let Some(Ok(())) = result {
            self.world.count(Action::Recover);
            self.survives = Totals::default();
        }
    }

    /// Checks the advice `init` against the truth.
    fn check_init(&self) {
        let World { clusters, conditions, findings, .. } = &mut *self.world.lock();
        let data_for = conditions.now() - clusters.without_data_at();
        if data_for > SURVEY_AGE_MAX {
            let detail = format_args!("a pod has had the data for {data_for:.0?}");
            findings.violate(Invariant::TrueStatus, "`init` is advised only without data", detail);
        }
    }

    /// Checks the advice to recover on `chosen` against the truth.
    fn check_recovery(&self, chosen: PodId) {
        let World { pods, clusters, conditions, findings, .. } = &mut *self.world.lock();
        let now = conditions.now();
        let Some(own) = pods[chosen].status(now) else { return };
        let has_newer_data = |pod: &PodId| {
            pods[*pod]
                .status(now)
                .is_some_and(|other| other.cluster == own.cluster && other.tip > own.tip)
        };
        if pods.running(Kind::Node).iter().any(has_newer_data) {
            findings.violate(
                Invariant::TrueStatus,
                "a recovery is advised on the newest data",
                &own.node,
            );
        }
        // A leader notices its loss up to a second after its followers.
        if clusters.led_at() + seconds(20) > now {
            findings.violate(
                Invariant::TrueStatus,
                "a recovery is advised only without a leader",
                &own.node,
            );
        }
    }

    /// Allows a new cluster, which must begin with `totals`. A command beside a working cluster must refuse instead.
    fn permit_cluster(&self, totals: Totals) {
        let World { pods, clusters, data, conditions, .. } = &mut *self.world.lock();
        let now = conditions.now();
        let has_leader =
            |pod: &PodId| pods[*pod].status(now).is_some_and(|status| status.leader.is_some());
        if !pods.running(Kind::Node).iter().any(has_leader) {
            clusters.permit_one();
            data.expect_in_next_cluster(totals);
        }
    }
}
