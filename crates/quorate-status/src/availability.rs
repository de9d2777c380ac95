//! Does everything that is enabled work without these nodes? The summary and the check before a stop both ask this.

use std::collections::BTreeSet;

use quorate_core::{MemberKind, NodeId, majority};
use quorate_membership::{HealthDigest, State};
use quorate_replication::ConsistencyLevel;

use crate::problem::Problem;
use crate::tags::{CHECKS, MERGED, PASS, PRIMARY, ROLE, SUCCESSOR, WRITES};
use crate::view::View;

/// Something that the cluster must provide.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Need {
    Quorum,
    /// A primary whose critical checks pass.
    Primary,
    /// Without failover, some node whose critical checks pass.
    Service,
    StrongWrites,
    MultiMasterWrites,
}

pub(crate) struct Availability<'a> {
    view: &'a View<'a>,
    primary: Option<NodeId>,
    /// All needs but the quorum, which takes more than counting.
    requirements: Vec<Requirement>,
}

/// A need that is met while enough of its providers work.
struct Requirement {
    need: Need,
    providers: BTreeSet<NodeId>,
    needed: usize,
}

impl<'a> Availability<'a> {
    pub(crate) fn new(view: &'a View<'a>) -> Self {
        let (primary, service) = match roles(view) {
            Some(roles) => (roles.primary.clone(), Some(primary(view, roles))),
            None => (None, service(view)),
        };
        let requirements = [service, strong_writes(view), multi_master_writes(view)];
        Self { view, primary, requirements: requirements.into_iter().flatten().collect() }
    }

    /// The needs that go unmet without the nodes `gone`. One of them may be `stopping` gracefully, and the others crash.
    pub(crate) fn outages(&self, gone: &[&NodeId], stopping: Option<&NodeId>) -> Vec<Need> {
        let is_met = |Requirement { need, providers, needed }: &Requirement| match &self.primary {
            // A successor doesn't serve before it has the role.
            None if *need == Need::Primary => false,
            Some(primary) if *need == Need::Primary && !gone.contains(&primary) => {
                providers.contains(primary)
            }
            _ => providers.iter().filter(|id| !gone.contains(id)).count() >= *needed,
        };
        let mut outages = Vec::new();
        if !self.has_quorum(gone, stopping) {
            outages.push(Need::Quorum);
        }
        outages.extend(self.requirements.iter().filter(|it| !is_met(it)).map(|it| it.need));
        outages
    }

    pub(crate) const fn primary(&self) -> Option<&NodeId> {
        self.primary.as_ref()
    }

    /// Whether `id` helps to meet `need` now, or stands by for that.
    pub(crate) fn provides(&self, id: &NodeId, need: Need) -> bool {
        self.requirements.iter().any(|it| it.need == need && it.providers.contains(id))
    }

    /// How many nodes may crash, whichever they are, as far as counting tells.
    pub(crate) fn spare(&self) -> usize {
        let votes = self.view.votes();
        let spares =
            self.requirements.iter().map(|it| it.providers.len().saturating_sub(it.needed));
        spares.fold(votes.writable.saturating_sub(votes.needed), usize::min)
    }

    /// Whether `id` can take part in an election without the nodes `gone`.
    pub(crate) fn can_vote(&self, id: &NodeId, gone: &[&NodeId]) -> bool {
        // A lagging voter may lack committed writes.
        let is_lagging = self.view.members().kind(id) == Some(MemberKind::Lagging);
        self.view.can_write(id) && !is_lagging && !gone.contains(&id)
    }

    fn has_quorum(&self, gone: &[&NodeId], stopping: Option<&NodeId>) -> bool {
        let members = self.view.members();
        let is_cut = |one: &NodeId, other: &NodeId| {
            one != other
                && self.view.cut_links.iter().any(|it| it.contains(one) && it.contains(other))
        };
        let can_lead = |leader: &NodeId| {
            let follows = |id: &NodeId| self.can_vote(id, gone) && !is_cut(leader, id);
            follows(leader) && members.may_lead(leader) && members.has_quorum(follows)
        };
        members.voters().any(can_lead) || stopping.is_some_and(|id| self.passes_vote_on(id, gone))
    }

    /// In a cluster of two, a stopping node first gives its vote to the other one.
    fn passes_vote_on(&self, stopping: &NodeId, gone: &[&NodeId]) -> bool {
        let members = self.view.members();
        let has_autopilot = self.view.facts.config.cluster.autopilot;
        let receiver = match members.voters().count() {
            1 => MemberKind::Replica,
            2 if has_autopilot && !members.has_witness() => MemberKind::Voter,
            _ => return false,
        };
        let can_receive =
            |id: &NodeId| members.kind(id) == Some(receiver) && self.can_vote(id, gone);
        members.votes(stopping) && members.ids().any(can_receive)
    }
}

struct Roles {
    primary: Option<NodeId>,
    successors: Vec<NodeId>,
}

/// `None` if no node uses failover. A node without it knows only what the primary gossips.
fn roles(view: &View<'_>) -> Option<Roles> {
    if let Some(failover) = &view.facts.failover {
        return Some(Roles {
            primary: failover.primary.clone(),
            successors: failover.successors.clone(),
        });
    }
    let primary =
        view.data_members().find(|id| view.runs(id) && view.tag(id, ROLE) == Some(PRIMARY))?;
    let successor = view.tag(primary, SUCCESSOR).and_then(|id| NodeId::new(id).ok());
    Some(Roles { primary: Some(primary.clone()), successors: successor.into_iter().collect() })
}

fn primary(view: &View<'_>, Roles { primary, mut successors }: Roles) -> Requirement {
    // A dead node counts as ready until its lease ends. A candidate may also be a client, and not a member.
    successors.retain(|id| view.runs(id) || !view.is_member(id));
    let providers = primary.into_iter().chain(successors).filter(|id| !view.is_service_down_on(id));
    Requirement { need: Need::Primary, providers: providers.collect(), needed: 1 }
}

/// `None` while no node has critical checks or reports that it is unhealthy.
fn service(view: &View<'_>) -> Option<Requirement> {
    let running = || view.data_members().filter(|id| view.runs(id));
    let is_checked = running().any(|id| view.tag(id, CHECKS).is_some());
    if !is_checked && !running().any(|id| view.is_service_down_on(id)) {
        return None;
    }
    let works = |id: &&NodeId| match view.tag(id, CHECKS) {
        _ if view.is_service_down_on(id) => false,
        Some(result) => result == PASS,
        // A node without checks gossips only its overall health.
        None if is_checked => view.tags(id).is_some_and(|it| it.health != HealthDigest::Unknown),
        // A program without checks may report nothing while it is healthy.
        None => true,
    };
    let providers = running().filter(works).cloned().collect();
    Some(Requirement { need: Need::Service, providers, needed: 1 })
}

fn strong_writes(view: &View<'_>) -> Option<Requirement> {
    highest_level(view, WRITES)?;
    let members = view.members();
    let replicas =
        || members.ids().filter(|id| members.kind(id).is_some_and(MemberKind::counts_for_strong));
    // Only the leader has to reach them.
    let is_follower = view.status.leader.as_ref() != Some(view.me);
    let serves_leader = |id: &NodeId| {
        let is_alive =
            view.status.neighbours.get(id).is_some_and(|peer| peer.state == State::Alive);
        let is_excluded = view.has_lost_data(id) || view.reports(id, Problem::MemberWithoutLeader);
        is_follower && is_alive && !is_excluded && !view.runs(id)
    };
    let providers =
        replicas().filter(|id| view.can_write(id) || serves_leader(id)).cloned().collect();
    Some(Requirement { need: Need::StrongWrites, providers, needed: replicas().count() })
}

fn multi_master_writes(view: &View<'_>) -> Option<Requirement> {
    let masters = view.data_members().count();
    let needed = match highest_level(view, MERGED)? {
        ConsistencyLevel::Eventual => 1,
        ConsistencyLevel::Quorum => majority(masters),
        ConsistencyLevel::Strong => masters,
    };
    let works = |id: &&NodeId| {
        view.can_write(id)
            && !view.facts.silent_masters.contains_key(*id)
            && !view.has_other_mode(id)
    };
    let providers = view.data_members().filter(works).cloned().collect();
    Some(Requirement { need: Need::MultiMasterWrites, providers, needed })
}

/// The highest default level that a running member has in this `tag`.
fn highest_level(view: &View<'_>, tag: &str) -> Option<ConsistencyLevel> {
    use ConsistencyLevel::{Eventual, Quorum, Strong};
    let used: Vec<&str> = view.data_members().filter_map(|id| view.tag(id, tag)).collect();
    [Strong, Quorum, Eventual].into_iter().find(|level| used.contains(&level.to_string().as_str()))
}
