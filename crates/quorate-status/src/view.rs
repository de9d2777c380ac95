//! [`View`]: simple questions about the facts, which all conclusions share.

use std::collections::{BTreeMap, BTreeSet};

use quorate_config::ReplicationMode;
use quorate_core::{Configuration, MemberKind, NodeId, majority};
use quorate_machine::{NodeState, NodeStatus};
use quorate_membership::{HealthDigest, Tags};

use crate::facts::Facts;
use crate::problem::Problem;
use crate::tags::{MERGED, REMOVED, has_masters};
use crate::text::ask;

pub(crate) struct View<'a> {
    pub(crate) facts: &'a Facts,
    pub(crate) status: &'a NodeStatus,
    pub(crate) me: &'a NodeId,
    /// The running nodes to which this one can't connect, with their addresses.
    pub(crate) cut_off: BTreeMap<NodeId, String>,
    /// The pairs of running voters that can't connect to each other.
    pub(crate) cut_links: BTreeSet<[NodeId; 2]>,
    states: BTreeMap<NodeId, NodeState>,
}

/// The numbers of voters. A change of the voters doesn't count before it is committed.
#[derive(Clone, Copy)]
pub(crate) struct Votes {
    pub(crate) voters: usize,
    pub(crate) reachable: usize,
    /// The reachable ones whose disks don't hang.
    pub(crate) writable: usize,
    pub(crate) needed: usize,
}

impl<'a> View<'a> {
    pub(crate) fn new(facts: &'a Facts) -> Self {
        let status = &*facts.status;
        Self {
            facts,
            status,
            me: &status.node,
            cut_off: status.cut_off(facts.now),
            cut_links: status.cut_links(facts.now),
            states: status.nodes(),
        }
    }

    pub(crate) const fn members(&self) -> &'a Configuration {
        &self.status.configuration
    }

    pub(crate) fn is_member(&self, id: &NodeId) -> bool {
        self.members().member(id).is_some()
    }

    /// Whether this node was removed. If it was down then, it never gets that log entry, so the leader tells it by gossip.
    pub(crate) fn is_removed(&self) -> bool {
        let names_me = |id| {
            self.tag(id, REMOVED)
                .is_some_and(|names| names.split(',').any(|it| it == self.me.as_str()))
        };
        (self.members().removed.contains(self.me) && !self.is_member(self.me))
            || (self.status.leader.is_none() && self.status.neighbours.keys().any(names_me))
    }

    pub(crate) fn data_members(&self) -> impl Iterator<Item = &'a NodeId> {
        self.members().ids().filter(|id| self.members().kind(id) != Some(MemberKind::Witness))
    }

    pub(crate) fn state(&self, id: &NodeId) -> Option<NodeState> {
        self.states.get(id).copied()
    }

    /// The members, and the nodes that wait to join.
    pub(crate) fn nodes(&self) -> impl Iterator<Item = &NodeId> {
        self.states.keys()
    }

    pub(crate) fn in_state(&self, wanted: NodeState) -> impl Iterator<Item = &NodeId> {
        self.states.iter().filter(move |(_, state)| **state == wanted).map(|(id, _)| id)
    }

    /// Whether this node reaches `id`.
    pub(crate) fn runs(&self, id: &NodeId) -> bool {
        !matches!(self.state(id), None | Some(NodeState::Unreachable | NodeState::Leaving))
    }

    pub(crate) fn can_write(&self, id: &NodeId) -> bool {
        self.runs(id) && !self.reports(id, Problem::DiskHangs)
    }

    pub(crate) fn has_lost_data(&self, id: &NodeId) -> bool {
        self.status.another_disk.contains_key(id) || (id == self.me && self.status.is_repairing)
    }

    /// The voters that are down or partitioned from this node.
    pub(crate) fn lost_voters(&self) -> Vec<&'a NodeId> {
        self.members().voters().filter(|id| !self.runs(id) && !self.has_lost_data(id)).collect()
    }

    pub(crate) fn votes(&self) -> Votes {
        let voters = || self.status.committed_configuration().voters();
        Votes {
            voters: voters().count(),
            reachable: voters().filter(|id| self.runs(id)).count(),
            writable: voters().filter(|id| self.can_write(id)).count(),
            needed: majority(voters().count()),
        }
    }

    /// The tags of `id`, unless gossip says that it is dead or has left.
    pub(crate) fn tags(&self, id: &NodeId) -> Option<&'a Tags> {
        self.status.neighbours.get(id).filter(|peer| peer.state.is_live()).map(|peer| &peer.tags)
    }

    pub(crate) fn tag(&self, id: &NodeId, name: &str) -> Option<&'a str> {
        self.tags(id)?.extra.get(name).map(String::as_str)
    }

    /// Whether `id` is live, and gossips that it has `problem`.
    pub(crate) fn reports(&self, id: &NodeId, problem: Problem) -> bool {
        self.tags(id).is_some() && self.last_reported(id, problem)
    }

    pub(crate) fn last_reported(&self, id: &NodeId, problem: Problem) -> bool {
        let (Some(peer), Some(tag)) = (self.status.neighbours.get(id), problem.rule().tag) else {
            return false;
        };
        peer.tags.extra.get(tag.name).is_some_and(|value| value == tag.value)
    }

    pub(crate) fn is_service_down_on(&self, id: &NodeId) -> bool {
        self.tags(id).is_some_and(|tags| tags.health == HealthDigest::Unhealthy)
            || self.reports(id, Problem::ServiceUnready)
    }

    /// Whether `id` runs without multi-master data, although other members have some.
    pub(crate) fn has_other_mode(&self, id: &NodeId) -> bool {
        // A master's tag may arrive later than its data.
        let takes_part = if id == self.me {
            self.facts.config.replication.mode == ReplicationMode::MultiMaster
        } else {
            !self.facts.silent_masters.contains_key(id)
        };
        has_masters(self.status) && self.runs(id) && self.tag(id, MERGED).is_none() && !takes_part
    }

    /// The address of the API of `id`, if that node has announced it.
    pub(crate) fn api_address(&self, id: &NodeId) -> Option<String> {
        let address = &self.status.neighbours.get(id)?.tags.api_address;
        (!address.is_empty()).then(|| address.clone())
    }

    /// The API of another member, preferably a running one.
    pub(crate) fn other_api(&self) -> Option<String> {
        let others = || self.members().ids().filter(|id| *id != self.me);
        others().filter(|id| self.runs(id)).chain(others()).find_map(|id| self.api_address(id))
    }

    /// How to run a `command` of `quoratectl` against `id`.
    pub(crate) fn command_at(&self, id: &NodeId, command: &str) -> String {
        ask(self.api_address(id).as_deref(), command, &format!("on {id}"))
    }
}
