//! Checks for rolling restarts: can a node be stopped without stopping the cluster?

use std::time::Duration;

use quorate_core::{BootClock, Clock as _, Configuration, MemberKind, NodeId, since_1970};
use quorate_dist_state::Failure;
use quorate_machine::NodeState;

use super::impairments::{cannot_return, is_impaired};
use crate::runtime::error::ReadError;
use crate::runtime::handles::{Cluster, NodeLag};

/// A reason not to stop a node now.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum StopGuard {
    /// No leader responds, so the state of the other nodes is unknown.
    #[error("no leader is responding: wait until one is")]
    NoLeader,
    /// A membership change is under way and may need the node.
    #[error("a membership change is in progress: wait for it to complete")]
    Changing,
    /// Without the node the others have no quorum.
    #[error("without it the others have no quorum{}", listed(.unwell))]
    Quorum {
        /// Voters that are stopping, were silent for more than 1 s, or lack writes older than that. Also those with a
        /// stuck state machine, a hanging disk or an unusable certificate, and those that still copy multi-master data.
        unwell: Vec<NodeId>,
    },
    /// Without the node the others cannot elect a leader.
    #[error("without it the others have no quorum: {} cannot connect to each other", names(.nodes).join(" and "))]
    Apart {
        /// Voters that run, but lack connections to each other.
        nodes: Vec<NodeId>,
    },
    /// The node's own certificate has expired, or its files are unusable.
    #[doc(hidden)]
    #[error(
        "it could not return, because its certificate has expired or its files are unusable: correct them first"
    )]
    Certificate,
}

fn names(nodes: &[NodeId]) -> Vec<&str> {
    nodes.iter().map(NodeId::as_str).collect()
}

fn listed(unwell: &[NodeId]) -> String {
    match unwell {
        [] => String::new(),
        _ => format!(
            ": {} cannot be reached, is behind, is stopping, or has a problem that the health summary names",
            names(unwell).join(", ")
        ),
    }
}

impl Cluster {
    /// The reasons not to stop `node` now; empty if the cluster keeps working without it. Check this before each
    /// stop of a rolling restart. `cluster.autopilot` must be the same on all nodes.
    ///
    /// # Errors
    ///
    /// [`ReadError`] if the leader did not respond within `wait`.
    pub async fn stop_guards(
        &self,
        node: &NodeId,
        wait: Duration,
    ) -> Result<Vec<StopGuard>, ReadError> {
        let replication = match self.node.replication().status(wait).await {
            Ok(replication) => replication,
            Err(ReadError::Failed(Failure::NoLeader)) => return Ok(vec![StopGuard::NoLeader]),
            Err(error) => return Err(error),
        };
        let status = self.node.inner.published.status();
        let nodes = status.nodes();
        let silent_max = LAG_MAX.max(self.node.inner.config.election_config().heartbeat * 2);
        let is_well = |id: &NodeId| {
            use NodeState::{Active, Degraded, Leader};
            let is_there = matches!(nodes.get(id), Some(Leader | Active | Degraded));
            let keeps_up = replication.nodes.get(id).is_some_and(|NodeLag { replica, .. }| {
                let is_heard = replica.silent_for.is_some_and(|silent| silent <= silent_max);
                is_heard && replica.durable.lag.age <= LAG_MAX
            });
            let has_problem =
                status.neighbours.get(id).is_some_and(|peer| is_impaired(&peer.tags, since_1970()));
            is_there && keeps_up && !has_problem
        };
        let moves_votes = self.node.inner.config.cluster.autopilot;
        let cut = status.cut_links(BootClock.now());
        let is_cut = |one: &NodeId, other: &NodeId| {
            cut.iter().any(|link| link.contains(one) && link.contains(other) && one != other)
        };
        let mut guards = guards(&status.configuration, node, moves_votes, is_well, is_cut);
        let running = status.neighbours.get(node).filter(|peer| peer.state.is_live());
        if running.is_some_and(|peer| cannot_return(&peer.tags, since_1970())) {
            guards.push(StopGuard::Certificate);
        }
        Ok(guards)
    }
}

fn guards(
    configuration: &Configuration,
    node: &NodeId,
    moves_votes: bool,
    is_well: impl Fn(&NodeId) -> bool,
    is_cut: impl Fn(&NodeId, &NodeId) -> bool,
) -> Vec<StopGuard> {
    let others = || configuration.members.iter().filter(|(id, _)| *id != node);
    // A lagging voter does not count: it may lack committed writes.
    let goes_on = |id: &NodeId| configuration.kind(id) != Some(MemberKind::Lagging) && is_well(id);
    let successor = |kind| others().any(|(id, member)| member.kind == kind && goes_on(id));
    let voters: Vec<&NodeId> = configuration.voters().collect();
    // With two voters, a stopping node first transfers its vote to the other one.
    let transfers_vote = match voters[..] {
        [alone] => alone == node && successor(MemberKind::Replica),
        [_, _] => moves_votes && !configuration.has_witness() && successor(MemberKind::Voter),
        _ => false,
    };
    let mut guards = Vec::new();
    if configuration.is_joint() {
        guards.push(StopGuard::Changing);
    }
    // One of the others must reach a quorum of them.
    let others = || voters.iter().copied().filter(|id| *id != node);
    let leads = |next: &NodeId| {
        let follows = |id: &NodeId| id != node && goes_on(id) && !is_cut(next, id);
        configuration.may_lead(next) && configuration.has_quorum(follows)
    };
    if !transfers_vote && !others().any(|next| goes_on(next) && leads(next)) {
        let unwell: Vec<_> = others().filter(|id| !goes_on(id)).cloned().collect();
        let is_apart = |id: &NodeId| others().any(|other| is_cut(id, other));
        let nodes: Vec<_> = others().filter(|id| is_apart(id)).cloned().collect();
        if unwell.is_empty() && !nodes.is_empty() {
            guards.push(StopGuard::Apart { nodes });
        } else {
            guards.push(StopGuard::Quorum { unwell });
        }
    }
    guards
}

/// How long a healthy node may be silent, and how old the oldest write may be that it lacks.
const LAG_MAX: Duration = Duration::from_secs(1);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_can_stop_if_the_others_go_on() {
        let id = |name: &str| NodeId::new(name).unwrap();
        let of = |kinds: &[(&str, MemberKind)]| {
            let mut all = Configuration::of_voters(kinds.iter().map(|(name, _)| id(name)));
            for (name, kind) in kinds {
                all.members.get_mut(&id(name)).unwrap().kind = *kind;
            }
            all
        };
        use MemberKind::{Lagging, Learner, Replica, Voter, Witness};
        let three = [("a", Voter), ("b", Voter), ("c", Voter)];
        let with_witness = [("a", Voter), ("b", Voter), ("c", Witness)];
        let lagging = [("a", Voter), ("b", Lagging), ("c", Witness)];
        for (kinds, node, unwell, wanted) in [
            (&three[..], "a", "", None),
            (&three, "a", "b", Some("b")),
            // A node that is down already may be stopped.
            (&three, "b", "b", None),
            (&three[..2], "a", "", None),
            (&three[..2], "a", "b", Some("b")),
            (&three[..1], "a", "", Some("")),
            (&with_witness, "a", "", None),
            (&with_witness, "c", "b", Some("b")),
            (&lagging, "a", "", Some("b")),
            (&lagging, "b", "", None),
            (&[("a", Voter), ("b", Replica)], "a", "", None),
            (&[("a", Voter), ("b", Replica)], "a", "b", Some("")),
            (&[("a", Voter), ("b", Replica)], "b", "", None),
            (&[("a", Voter), ("b", Learner)], "a", "", Some("")),
        ] {
            let is_well = |id: &NodeId| id.as_str() != unwell;
            let listed = guards(&of(kinds), &id(node), true, is_well, |_, _| false);
            let unwell = |names: &str| names.split_terminator(' ').map(id).collect();
            let wanted = wanted.map(|names| StopGuard::Quorum { unwell: unwell(names) });
            assert_eq!(listed, wanted.into_iter().collect::<Vec<_>>(), "{node} of {kinds:?}");
        }
        let alone = guards(&of(&three[..2]), &id("a"), false, |_| true, |_, _| false);
        assert_eq!(
            alone,
            [StopGuard::Quorum { unwell: vec![] }],
            "without autopilot the vote does \
            not move"
        );
        // `b` and `c` cannot connect to each other.
        let is_cut = |one: &NodeId, other: &NodeId| {
            one != other && ![one, other].iter().any(|it| it.as_str() == "a" || it.as_str() > "c")
        };
        let five = ["a", "b", "c", "d", "e"].map(|name| (name, Voter));
        for (kinds, node, wanted) in
            [(&three[..], "a", "b c"), (&three, "b", ""), (&five, "a", ""), (&five, "d", "")]
        {
            let listed = guards(&of(kinds), &id(node), true, |_| true, is_cut);
            let nodes = wanted.split_terminator(' ').map(id).collect();
            let wanted = (!wanted.is_empty()).then_some(StopGuard::Apart { nodes });
            assert_eq!(listed, wanted.into_iter().collect::<Vec<_>>(), "{node} of {kinds:?}");
        }
    }
}
