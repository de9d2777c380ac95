//! [`Clusters`]: checks which clusters exist, who leads them, and who belongs to them.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate::NodeId;
use quorate::status::{ClusterId, Configuration, NodeStatus, Term};

use super::conditions::Conditions;
use super::findings::{Findings, Invariant};
use super::pods::{Kind, Pod, Pods};

#[derive(Default)]
pub(crate) struct Clusters {
    /// The service's clusters, the oldest first.
    known: Vec<ClusterId>,
    /// How many of them the operator has asked for.
    permitted: usize,
    /// Whether no ordinary node has ever been a member.
    is_ephemeral_from_the_start: bool,
    of_staging: Option<ClusterId>,
    leaders: BTreeMap<(ClusterId, Term), NodeId>,
    /// The latest configuration of a leader of the newest cluster.
    configuration: Configuration,
    /// When a leader or its configuration last changed.
    changed_at: Duration,
    /// When any node of the service last knew a leader.
    led_at: Duration,
    /// When no running pod had the data of the newest cluster, at the latest.
    without_data_at: Duration,
}

impl Clusters {
    /// The newest cluster of the service.
    pub(crate) fn current(&self) -> Option<ClusterId> {
        self.known.last().copied()
    }

    /// Allows one more cluster than exist now.
    pub(crate) const fn permit_one(&mut self) {
        self.permitted = self.known.len() + 1;
    }

    pub(crate) const fn configuration(&self) -> &Configuration {
        &self.configuration
    }

    pub(crate) const fn changed_at(&self) -> Duration {
        self.changed_at
    }

    pub(crate) const fn led_at(&self) -> Duration {
        self.led_at
    }

    pub(crate) const fn without_data_at(&self) -> Duration {
        self.without_data_at
    }

    /// Checks the status of a pod's node. Returns whether it leads, and has a new configuration.
    pub(crate) fn saw(
        &mut self,
        pod: &Pod,
        status: &NodeStatus,
        now: Duration,
        findings: &mut Findings,
    ) -> bool {
        let Some(cluster) = status.cluster else { return false };
        if pod.kind == Kind::Staging {
            self.saw_staging(pod, cluster, findings);
            return false;
        }
        if !self.known.contains(&cluster) {
            self.without_data_at = now;
            self.saw_new_cluster(pod, cluster, findings);
        }
        if status.leader.is_some() {
            self.led_at = now;
        }
        if status.leader.as_ref() != Some(&status.node) {
            return false;
        }
        self.saw_leader(cluster, status, now, findings);
        let newest = self.leaders.keys().rfind(|(of, _)| Some(*of) == self.current());
        if newest != Some(&(cluster, status.term)) || status.configuration == self.configuration {
            return false;
        }
        self.configuration = status.configuration.clone();
        self.changed_at = now;
        findings.note(format_args!("members: {}", describe(&self.configuration)));
        if self.is_ephemeral_from_the_start && !self.configuration.removed.is_empty() {
            findings.violate(
                Invariant::Rest,
                "no ephemeral node is removed permanently",
                format_args!("{:?}", self.configuration.removed),
            );
        }
        true
    }

    fn saw_staging(&mut self, pod: &Pod, cluster: ClusterId, findings: &mut Findings) {
        if self.known.contains(&cluster) {
            let detail = format_args!("{} of staging has joined production", pod.name);
            findings.violate(Invariant::NothingLost, "two installations stay apart", detail);
        } else {
            self.of_staging = Some(cluster);
        }
    }

    fn saw_new_cluster(&mut self, pod: &Pod, cluster: ClusterId, findings: &mut Findings) {
        self.known.push(cluster);
        if self.known.len() == 1 {
            self.is_ephemeral_from_the_start = pod.template.is_ephemeral;
        }
        findings.note(format_args!("{} belongs to cluster number {}", pod.name, self.known.len()));
        if self.of_staging == Some(cluster) {
            let detail = format_args!("{} of production has joined staging", pod.name);
            findings.violate(Invariant::NothingLost, "two installations stay apart", detail);
        } else if self.known.len() > self.permitted {
            let detail = format_args!("{} is in a new one", pod.name);
            findings.violate(Invariant::NothingLost, "only an operator creates a cluster", detail);
        }
    }

    fn saw_leader(
        &mut self,
        cluster: ClusterId,
        status: &NodeStatus,
        now: Duration,
        findings: &mut Findings,
    ) {
        let NodeStatus { node, term, .. } = status;
        match self.leaders.insert((cluster, *term), node.clone()) {
            None => {
                self.changed_at = now;
                findings.note(format_args!("{node} leads term {term}"));
            }
            Some(other) if other != *node => {
                let detail = format_args!("{other} and {node} lead term {term}");
                findings.violate(Invariant::OneWriter, "a term has one leader", detail);
            }
            Some(_) => {}
        }
    }

    pub(super) fn check_pods(
        &mut self,
        pods: &Pods,
        conditions: &Conditions,
        findings: &mut Findings,
    ) {
        let now = conditions.now();
        let mut has_data = false;
        for (_, pod) in pods.present().filter(|(_, pod)| pod.kind == Kind::Node) {
            let cluster = pod.probe(now).and_then(|probe| probe.cluster);
            has_data |= pod.is_running() && cluster.is_some() && cluster == self.current();
            if pod.is_ready(now) && cluster.is_some() && cluster != self.current() {
                let detail = format_args!("{} is ready in an earlier one", pod.name);
                findings.violate(
                    Invariant::NothingLost,
                    "all ready pods are in one cluster",
                    detail,
                );
            }
        }
        if !has_data {
            self.without_data_at = now;
        }
    }
}

/// The members, with a star for each vote.
fn describe(configuration: &Configuration) -> String {
    let members = configuration.members.iter();
    let names =
        members.map(|(id, member)| format!("{id}{}", if member.kind.votes() { "*" } else { "" }));
    let joint = if configuration.is_joint() { " (joint)" } else { "" };
    format!("{}{joint}", names.collect::<Vec<_>>().join(" "))
}
