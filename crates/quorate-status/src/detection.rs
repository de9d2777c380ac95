//! Finds the problems in the facts.

use std::collections::{BTreeMap, BTreeSet};

use quorate_core::{MemberKind, NodeId, mutant};
use quorate_machine::internal::left_to_copy;
use quorate_machine::{NodeState, Remedy};

use crate::advice::certificates::renewals;
use crate::advice::ephemeral::{mixed_voters, remedy};
use crate::advice::limits;
use crate::advice::zones::{critical_zone, without_zone};
use crate::availability::{Availability, Need};
use crate::problem::Problem;
use crate::view::{View, Votes};

/// Each problem with the nodes that it concerns, the worst one first. One without nodes concerns the whole cluster.
pub(crate) type Problems = BTreeMap<Problem, BTreeSet<NodeId>>;

pub(crate) fn detect(view: &View<'_>, availability: &Availability<'_>) -> Problems {
    let mut detector = Detector { view, found: Problems::new() };
    if view.facts.stop_reason.is_some() {
        detector.here(Problem::NodeStopped);
    } else if view.is_removed() {
        detector.here(Problem::Removed);
    } else {
        detector.surroundings();
        detector.cluster(availability);
        detector.excuse_holders_of_lost_writes();
    }
    detector.found
}

struct Detector<'a> {
    view: &'a View<'a>,
    found: Problems,
}

impl Detector<'_> {
    fn on<'n>(&mut self, problem: Problem, nodes: impl IntoIterator<Item = &'n NodeId>) {
        for id in nodes {
            self.found.entry(problem).or_default().insert(id.clone());
        }
    }

    fn here(&mut self, problem: Problem) {
        self.on(problem, [self.view.me]);
    }

    fn in_cluster(&mut self, problem: Problem) {
        self.found.entry(problem).or_default();
    }

    /// Adds `problem` for the members that gossip it.
    fn gossiped(&mut self, problem: Problem) {
        let view = self.view;
        self.on(problem, view.members().ids().filter(|id| view.reports(id, problem)));
    }

    /// Such a node refuses the leader's entries, but an operator who is told that it is behind would wipe it.
    fn excuse_holders_of_lost_writes(&mut self) {
        let Some(holders) = self.found.get(&Problem::WritesLost).cloned() else { return };
        let misleading = [
            Problem::Behind,
            Problem::MayBeBehind,
            Problem::MemberStopped,
            Problem::MemberUnreachable,
            Problem::RemovedNodeRunning,
        ];
        for problem in misleading {
            let nodes = self.found.remove(&problem).unwrap_or_default();
            self.on(problem, nodes.difference(&holders));
        }
    }

    /// The problems that a node can have with or without a cluster.
    fn surroundings(&mut self) {
        let view = self.view;
        let View { facts, status, .. } = *view;
        for (problem, _) in &facts.symptoms {
            self.here(*problem);
        }
        if facts.lacks_datagrams {
            self.here(Problem::UdpBlocked);
        }
        self.on(Problem::LinkBroken, view.cut_off.keys().chain(view.cut_links.iter().flatten()));
        self.on(Problem::GossipUnreadable, &status.without_gossip(facts.now));
        let known = || status.neighbours.keys();
        self.on(Problem::DiskHangs, known().filter(|id| view.reports(id, Problem::DiskHangs)));
        // The operator is told to stop such a node, and must not be told to start it again.
        let holds_lost_writes = |id: &&NodeId| {
            view.last_reported(id, Problem::WritesLost)
                && (view.is_member(id) || view.tags(id).is_some())
        };
        self.on(Problem::WritesLost, known().filter(holds_lost_writes));
        // This may be why the node has stopped.
        let full = known().filter(|id| view.last_reported(id, Problem::DiskAlmostFull));
        self.on(Problem::DiskAlmostFull, full);
        self.gossiped(Problem::BackupRefused);
        self.gossiped(Problem::BackupFailed);
        self.gossiped(Problem::OldTokens);
        for renewal in renewals(status, facts.date) {
            let problem = if renewal.has_expired {
                Problem::CertificateExpired
            } else {
                Problem::CertificateExpiring
            };
            self.on(problem, [&renewal.node]);
        }
    }

    fn cluster(&mut self, availability: &Availability<'_>) {
        if self.view.votes().voters == 0 {
            self.here(Problem::NoCluster);
            return self.remedy();
        }
        self.members();
        self.on(Problem::ChecksFailing, self.view.in_state(NodeState::Degraded));
        let outages = availability.outages(&[], None);
        if outages.contains(&Need::MultiMasterWrites) {
            self.in_cluster(Problem::MultiMasterWritesFail);
        }
        if let Some(cause) = why_no_writes(self.view) {
            // The remaining problems would be mere consequences, or out of date.
            return match cause {
                Problem::NoLeader => {
                    self.here(cause);
                    self.remedy();
                }
                Problem::DisksBlockWrites => self.in_cluster(cause),
                _ => self.on(cause, &self.view.status.leader),
            };
        }
        for need in outages {
            self.outage(need, availability.primary());
        }
        self.nodes();
        self.zones();
        self.data();
        self.failover();
    }

    fn outage(&mut self, need: Need, primary: Option<&NodeId>) {
        match (need, primary) {
            // A leader that responds has a quorum, whichever voters this node reaches.
            (Need::Quorum, _) => {}
            (Need::Primary, None) => self.in_cluster(Problem::NoPrimary),
            (Need::Primary, Some(_)) if mutant!("summary-judges-raft") => {}
            (Need::Primary, Some(_)) => self.on(Problem::ServiceDown, primary),
            (Need::Service, _) => self.in_cluster(Problem::ServiceDown),
            (Need::StrongWrites, _) => self.in_cluster(Problem::StrongWritesFail),
            (Need::MultiMasterWrites, _) => self.in_cluster(Problem::MultiMasterWritesFail),
        }
    }

    fn remedy(&mut self) {
        match remedy(self.view) {
            Some(Remedy::Init) => self.in_cluster(Problem::NeedsInit),
            Some(Remedy::Recover(node)) => self.on(Problem::NeedsRecovery, [&node]),
            Some(Remedy::Replace) => self.here(Problem::Superseded),
            _ => {}
        }
    }

    /// Members that are missing, and nodes that should or shouldn't be members.
    fn members(&mut self) {
        let view = self.view;
        let status = view.status;
        let members = view.members();
        let deaf = status.without_gossip(view.facts.now);
        let is_heard_member = |id: &&NodeId| view.is_member(id) && !deaf.contains(id);
        let unreachable = || view.in_state(NodeState::Unreachable);
        let is = |kind| move |id: &&NodeId| members.kind(id) == Some(kind);

        let away = unreachable().filter(|id| is_heard_member(id) && !view.has_lost_data(id));
        self.on(Problem::MemberUnreachable, away);
        self.on(Problem::MemberStopped, view.in_state(NodeState::Leaving).filter(is_heard_member));
        self.on(Problem::ReplicaUnreachable, unreachable().filter(is(MemberKind::Replica)));
        self.on(Problem::VoterLagging, members.ids().filter(is(MemberKind::Lagging)));
        self.on(Problem::DiskReplaced, status.another_disk.keys());
        self.on(Problem::ChangeBlocked, &status.change_waits_for());
        let is_other_live = |id: &&NodeId| *id != view.me && view.tags(id).is_some();
        self.on(Problem::RemovedNodeRunning, members.removed.iter().filter(is_other_live));
        if !view.facts.config.cluster.autopilot {
            let waiting = view.in_state(NodeState::Joining).filter(|id| !view.is_member(id));
            self.on(Problem::WaitingToJoin, waiting);
        }
        if mixed_voters(status).is_some() {
            self.in_cluster(Problem::MixedEphemeral);
        }
    }

    /// What the running nodes say of themselves.
    fn nodes(&mut self) {
        let view = self.view;
        for problem in Problem::GOSSIPED.iter().copied() {
            match problem {
                // A node with failover knows the first three sooner and better. The others have rules of their own.
                Problem::NoPrimary
                | Problem::FailoverImpaired
                | Problem::NoSecondary
                | Problem::WritesLost
                | Problem::LimitReached => {}
                // This node's own tags may be out of date.
                Problem::MemberWithoutLeader
                | Problem::ServiceUnready
                | Problem::MemoryAlmostFull
                | Problem::StopCommandFailed => {
                    let others = view.members().ids().filter(|id| *id != view.me);
                    self.on(problem, others.filter(|id| view.reports(id, problem)));
                }
                _ => self.gossiped(problem),
            }
        }
        if let Some(problem) = view.facts.unready {
            self.here(problem);
        }
    }

    fn zones(&mut self) {
        if critical_zone(self.view).is_some() {
            self.in_cluster(Problem::ZoneHoldsQuorum);
        }
        self.on(Problem::ZoneMissing, without_zone(self.view));
    }

    fn data(&mut self) {
        let view = self.view;
        // The voters of a new cluster are empty too, but only until they have met.
        let is_copying = |id: &&NodeId| {
            let is_learner = view.members().kind(id) == Some(MemberKind::Learner);
            view.tags(id).and_then(left_to_copy).is_some_and(|writes| writes > 0 || is_learner)
        };
        self.on(Problem::MultiMasterBehind, view.data_members().filter(is_copying));
        self.on(Problem::NotMultiMaster, view.data_members().filter(|id| view.has_other_mode(id)));
        if !limits::reached(view).is_empty() {
            self.in_cluster(Problem::LimitReached);
        }
        if !limits::near(view).is_empty() {
            self.in_cluster(Problem::LimitNear);
        }
        if view.status.has_single_copy {
            self.in_cluster(Problem::SingleCopy);
        }
        if view.status.is_behind && view.members().has_witness() {
            self.here(Problem::MayBeBehind);
        }
        for job in &view.facts.jobs {
            self.in_cluster(job.problem.into());
        }
    }

    fn failover(&mut self) {
        let view = self.view;
        let needs_secondary = view.data_members().count() > 1;
        let Some(failover) = &view.facts.failover else {
            if view.members().ids().any(|id| view.reports(id, Problem::NoPrimary)) {
                self.in_cluster(Problem::NoPrimary);
            }
            self.gossiped(Problem::FailoverImpaired);
            if needs_secondary {
                self.gossiped(Problem::NoSecondary);
            }
            return;
        };
        if needs_secondary && failover.ready.is_empty() {
            self.on(Problem::NoSecondary, &failover.primary);
        }
        self.on(Problem::ProgramFailed, &failover.failed);
        if failover.keeps_failing {
            self.in_cluster(Problem::PrimaryFailing);
        }
        if failover.is_paused {
            self.in_cluster(Problem::FailoverPaused);
        }
    }
}

/// Why this node accepts no writes to the shared state at all.
fn why_no_writes(view: &View<'_>) -> Option<Problem> {
    let Votes { reachable, writable, needed, .. } = view.votes();
    match &view.status.leader {
        _ if reachable >= needed && writable < needed => Some(Problem::DisksBlockWrites),
        None => Some(Problem::NoLeader),
        Some(_) if view.facts.is_unheard => Some(Problem::LeaderUnreachable),
        Some(leader) if view.reports(leader, Problem::StateMachineStuck) => {
            Some(Problem::LeaderStuck)
        }
        Some(_) => None,
    }
}
