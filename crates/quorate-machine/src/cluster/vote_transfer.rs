//! Vote transfer in clusters that cannot afford to lose a node. With a single voter no other node
//! could take over, and with two voters neither has a quorum alone. So a node that stops or
//! transfers its leadership first gives up its vote and stays as a replica. That lets two nodes be
//! restarted one after the other.
//!
//! 1. One joint change makes this node a replica and the other node the only voter. Until the
//!    change is committed both must hold every write, and a crash of either node stops the cluster
//!    until it is back.
//! 2. If this node leads, it transfers its leadership as soon as the new configuration alone
//!    counts: it takes no more writes, and the target has the whole log when it is told to
//!    campaign.
//!
//! The autopilot gives the vote back later, unless `cluster.lone_voter` is set.

use std::time::Duration;

use quorate_core::{Member, MemberKind, NodeId};

use crate::cluster::peers::Peers;
use crate::replica::raft::RaftReplica;

/// The votes of the cluster, as a node sees them that may have to give its vote away.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Votes<'a> {
    pub(crate) raft: &'a RaftReplica,
    pub(crate) peers: &'a Peers,
    /// Whether the autopilot manages the members.
    pub(crate) is_managed: bool,
    /// Whether this node stops.
    pub(crate) is_stopping: bool,
}

impl<'a> Votes<'a> {
    /// Whether the configuration has taken this node's vote away, and it still votes or leads until
    /// the change is complete.
    pub(crate) fn is_given_away(self) -> bool {
        let configuration = self.raft.configuration();
        let me = self.raft.me();
        let is_left_out = configuration.members.get(me).is_some_and(|me| !me.kind.votes());
        is_left_out && (configuration.votes(me) || self.raft.is_leading())
    }

    /// Whether the others would have no quorum if this node stopped now, but will have one if it
    /// waits.
    pub(crate) fn are_needed(self) -> bool {
        self.is_given_away()
            || self.has_one_to_return()
            || self.successors().next().is_some()
            || self.are_needed_for_change()
    }

    /// Whether a change of the voters is in progress that needs this node.
    fn are_needed_for_change(self) -> bool {
        let configuration = self.raft.configuration();
        let me = self.raft.me();
        let others = |id: &NodeId| id != me && self.raft.reaches(id);
        configuration.is_joint()
            && configuration.votes(me)
            && configuration.voters().any(others)
            && !configuration.has_quorum(others)
    }

    /// Whether the only other voter is reachable and needs this node's vote: to take it away, or to
    /// be elected first.
    pub(crate) fn has_one_to_return(self) -> bool {
        let mut voters = self.raft.configuration().voters();
        !self.raft.is_leading()
            && self.are_two()
            && voters.all(|id| self.raft.reaches(id) && !self.leaves(id))
    }

    /// Whether `id` has announced that it stops.
    fn leaves(self, id: &NodeId) -> bool {
        id != self.raft.me() && self.peers.has_left(id)
    }

    /// Whether this node and one other data node are the only voters, and the autopilot manages
    /// them.
    fn are_two(self) -> bool {
        let configuration = self.raft.configuration();
        let leads = |id: &NodeId| configuration.kind(id).is_some_and(MemberKind::leads);
        self.is_managed
            && !configuration.is_joint()
            && leads(self.raft.me())
            && configuration.voters().count() == 2
            && configuration.voters().all(leads)
    }

    /// Members that could take over this leader's vote: the replicas if it is the only voter, and
    /// if it stops, the only other voter. The lowest name comes last.
    pub(crate) fn successors(self) -> impl Iterator<Item = (&'a NodeId, &'a Member)> {
        let configuration = self.raft.configuration();
        let me = self.raft.me();
        let leads = self.raft.is_leading();
        let is_alone = leads && configuration.voters().eq([me]);
        let shares = leads && self.is_stopping && self.are_two();
        let members = configuration.members.iter().rev().filter(move |(id, _)| *id != me);
        members.filter(move |(id, member)| {
            let could = match member.kind {
                MemberKind::Replica => is_alone,
                MemberKind::Voter | MemberKind::Lagging => shares,
                MemberKind::Learner | MemberKind::Observer | MemberKind::Witness => false,
            };
            could && self.raft.reaches(id) && !self.leaves(id)
        })
    }
}

/// How long a vote may take to move: far longer than the membership change takes between two healthy nodes.
pub(crate) const VOTE_MOVES_MAX: Duration = Duration::from_secs(3);
