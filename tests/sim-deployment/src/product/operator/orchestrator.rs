//! What the operator does through an orchestrator such as Kubernetes: creating, deleting, scaling and rolling out pods.

use std::time::Duration;

use quorate::Node;
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};

use super::{APPS, Checked, FailedCheck, Operator, POLL};
use crate::product::options::CLIENT;
use crate::product::world::pods::{Exec, Kind, PodId, Template};
use crate::product::world::{Invariant, World, millis, seconds};

impl Operator {
    /// The pods with a node that are meant to run, the oldest first.
    pub(super) fn replicas(&self) -> Vec<PodId> {
        self.world.lock().pods.running(Kind::Node)
    }

    pub(super) fn shuffled_replicas(&mut self) -> Vec<PodId> {
        let mut pods = self.replicas();
        self.rng.shuffle(&mut pods);
        pods
    }

    pub(super) fn create_from(&self, kind: Kind, template: Template) -> Result<PodId, FailedCheck> {
        let World { pods, findings, .. } = &mut *self.world.lock();
        let failed = FailedCheck {
            invariant: Invariant::FreeStops,
            claim: "stopping pods free their addresses",
        };
        pods.create(kind, template, findings).ok_or(failed)
    }

    pub(super) fn create(&self, kind: Kind) -> Result<PodId, FailedCheck> {
        self.create_from(kind, self.template)
    }

    /// Creates pods until there are `count`, or no address is free.
    pub(super) fn fill(&self, kind: Kind, count: usize) {
        while self.world.lock().pods.running(kind).len() < count && self.create(kind).is_ok() {}
    }

    /// Deletes a pod gracefully.
    pub(super) fn delete(&self, pod: PodId) {
        let World { pods, findings, .. } = &mut *self.world.lock();
        pods.stop(pod, true, findings);
    }

    /// Deletes a pod without a graceful shutdown.
    pub(super) fn destroy(&self, pod: PodId) {
        let World { pods, conditions, findings, .. } = &mut *self.world.lock();
        conditions.disturb();
        pods.kill(pod, true, findings);
    }

    /// Kills the container of a pod, which keeps its disk.
    pub(super) fn crash(&self, pod: PodId) {
        let World { pods, conditions, findings, .. } = &mut *self.world.lock();
        conditions.disturb();
        pods.kill(pod, false, findings);
    }

    /// Stops the containers of pods gracefully. They keep their disks.
    pub(super) async fn stop(&self, stopped: &[PodId]) {
        for pod in stopped {
            let World { pods, findings, .. } = &mut *self.world.lock();
            pods.stop(*pod, false, findings);
        }
        self.await_exits().await;
    }

    /// Starts a pod that is down.
    pub(super) fn start(&self, pod: PodId) {
        let World { pods, findings, .. } = &mut *self.world.lock();
        pods.start(pod, findings);
    }

    pub(super) async fn await_exits(&self) {
        // The kubelet kills a pod at the end of its grace period.
        self.until(Duration::MAX / 2, |world| !world.pods.is_any_stopping()).await;
    }

    /// Partitions these pods from all others, and ends the previous partition.
    pub(super) fn partition(&mut self, partitioned: &[PodId]) {
        let World { pods, conditions, findings, .. } = &mut *self.world.lock();
        if pods.is_any_partitioned() {
            // A summary repeats a survey that is a few seconds old.
            self.advice_from = conditions.now() + seconds(5);
        }
        pods.partition(partitioned, findings);
    }

    /// Runs a command in the container of `pod`; `None` if that ends or hangs first.
    pub(super) fn exec<T, F>(
        &self,
        pod: PodId,
        command: impl FnOnce(Node) -> F + Send + 'static,
    ) -> impl Future<Output = Option<T>> + Send + 'static
    where
        T: Send + 'static,
        F: Future<Output = T> + Send,
    {
        let (sender, result) = oneshot::channel();
        let exec: Exec =
            Box::new(|node| Box::pin(async { drop(sender.send(command(node).await)) }));
        if let Some(container) = &self.world.lock().pods[pod].container {
            // An error drops the sender, too.
            let _ = container.exec.send(exec);
        }
        async { timeout(seconds(90), result).await.ok()?.ok() }
    }

    /// Replaces missing pods and follows the advice of the status, until writes succeed and the voters follow the pods.
    pub(super) async fn settle(&mut self, count: usize) -> Checked {
        let since = self.world.now();
        let mut end = since + SETTLE_MAX;
        loop {
            self.fill(Kind::Node, count);
            if self.world.has(CLIENT) {
                self.fill(Kind::App, APPS);
            }
            if self.is_settled(count, since) {
                return Ok(());
            }
            let now = self.world.now();
            if !self.world.lock().conditions.is_calm() {
                end = now + SETTLE_MAX;
            } else if now > end {
                return Err(FailedCheck {
                    invariant: Invariant::Rest,
                    claim: "the voters follow the pods",
                });
            }
            self.follow_advice().await;
            sleep(POLL).await;
        }
    }

    fn is_settled(&self, count: usize, since: Duration) -> bool {
        let World { pods, clusters, data, conditions, .. } = &*self.world.lock();
        let Some(cluster) = clusters.current() else { return false };
        let now = conditions.now();
        let replicas = pods.running(Kind::Node);
        let members = clusters.configuration();
        let has_joined = |pod: &PodId| {
            let knows_members =
                pods[*pod].status(now).is_some_and(|it| it.committed_configuration() == members);
            pods[*pod].is_ready(now) && members.member(&pods[*pod].name).is_some() && knows_members
        };
        let has_five_voters = |pod: &PodId| pods[*pod].template.has_five_voters;
        let voters = members.voters().count();
        let are_enough_voters = match count {
            0..=2 => voters >= 1,
            5.. if replicas.iter().all(has_five_voters) => voters == 5,
            _ => voters == 3 || (voters == 5 && replicas.iter().any(has_five_voters)),
        };
        !members.is_joint()
            && members.members.len() == count
            && replicas.len() == count
            && are_enough_voters
            && replicas.iter().all(has_joined)
            && !pods.is_any_stopping()
            && data.wrote_at(cluster) > Some(since)
    }

    pub(super) async fn scale(&mut self, count: usize) -> Checked {
        // The oldest pods have the votes, so they are the hardest choice.
        let pods =
            if self.rng.chance(500_000) { self.replicas() } else { self.shuffled_replicas() };
        for pod in &pods[..pods.len().saturating_sub(count)] {
            self.delete(*pod);
            self.wait(Duration::ZERO, millis(60)).await;
        }
        self.settle(count).await
    }

    /// Makes the next rollout change one setting that pods of two releases may differ in.
    pub(super) const fn change_release(&mut self) {
        let template = &mut self.template;
        match self.rng.below(3) {
            0 => template.has_five_voters = !template.has_five_voters,
            1 => template.has_new_field = !template.has_new_field,
            _ => template.has_new_schedules = !template.has_new_schedules,
        }
    }

    /// Replaces all pods of a kind, within the limits of a rolling update.
    pub(super) async fn roll_out(
        &mut self,
        kind: Kind,
        surge: usize,
        unavailable: usize,
    ) -> Checked {
        let mut old = self.world.lock().pods.running(kind);
        self.rng.shuffle(&mut old);
        let count = old.len();
        let mut advanced_at = self.world.now();
        loop {
            let ready = {
                let World { pods, conditions, .. } = &*self.world.lock();
                old.retain(|pod| pods[*pod].is_running());
                pods.running(kind)
                    .into_iter()
                    .filter(|pod| pods[*pod].is_ready(conditions.now()))
                    .count()
            };
            let Some(&next) = old.last() else { break };
            if ready + unavailable > count {
                self.delete(next);
                advanced_at = self.world.now();
                continue;
            }
            self.fill(kind, count + surge.min(old.len()));
            self.wait(Duration::ZERO, millis(300)).await;
            if self.world.now() > advanced_at + STALLED_MAX {
                let has_faulted = self.world.lock().conditions.has_faulted_since(advanced_at);
                // A fault may have cost the majority. The old pods must go anyway, because they have other settings.
                self.settle(self.replicas().len()).await?;
                if !has_faulted {
                    let claim = "a rollout ends";
                    return Err(FailedCheck { invariant: Invariant::Rest, claim });
                }
                advanced_at = self.world.now();
            }
        }
        let replicas = if kind == Kind::Node { count } else { self.replicas().len() };
        self.settle(replicas).await
    }
}

/// Enough for a recovery, and for the removal of an ordinary member.
const SETTLE_MAX: Duration = seconds(150);

/// How long a rollout may go without replacing a pod.
const STALLED_MAX: Duration = seconds(30);
