//! The check before each stop of a rolling restart.

use quorate_core::{NodeId, mutant};
use quorate_machine::NodeState;
use quorate_machine::internal::left_to_copy;

use crate::advice::certificates::{CLUSTER_CERTIFICATE, renewals};
use crate::availability::{Availability, Need};
use crate::facts::Facts;
use crate::problem::Problem;
use crate::text::join;
use crate::view::View;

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
    #[error("without it the others have no quorum: {} cannot connect to each other", join(.nodes, "and"))]
    Apart {
        /// Voters that run, but lack connections to each other.
        nodes: Vec<NodeId>,
    },
    /// The node's own certificate has expired, or its files are unusable.
    #[error(
        "it could not return, because its certificate has expired or its files are unusable: correct them first"
    )]
    Certificate,
    /// Without the node there would be no working primary.
    #[error(
        "without it the service has no primary: make sure that another node is ready, and switch over to that one"
    )]
    Primary,
    /// The node is the primary, and its stop command has lately failed.
    #[error(
        "its stop command has failed, so its program could keep running beside the next primary's: stop the program manually, and let the role move first"
    )]
    ProgramNotStopped,
    /// The critical checks fail on all other data nodes.
    #[error("it is the last node on which the service works: repair another one first")]
    Service,
    /// The default level is `strong`, which needs every data voter and replica.
    #[error(
        "`replication.consistency` is strong, so writes fail while it is down: accept that, or lower the level"
    )]
    StrongWrites,
    /// Too few masters would be left for the default level of multi-master writes.
    #[error(
        "without it too few masters are left for multi-master writes at their default level: wait for the other data nodes, add one, or lower `replication.consistency`"
    )]
    MultiMasterWrites,
}

fn listed(unwell: &[NodeId]) -> String {
    if unwell.is_empty() {
        return String::new();
    }
    let names = join(unwell, "and");
    format!(
        ": {names} cannot be reached, is behind, is stopping, or has a problem that the health summary names"
    )
}

/// The reasons not to stop `node`. `keeps_up` tells whether the leader has just heard that a member has the newest writes.
pub fn stop_guards(
    facts: &Facts,
    node: &NodeId,
    keeps_up: impl Fn(&NodeId) -> bool,
) -> Vec<StopGuard> {
    let view = &View::new(facts);
    let availability = Availability::new(view);
    let is_gone = |id: &&NodeId| !keeps_up(id) || !is_reliable(view, id);
    let gone: Vec<&NodeId> = view.members().ids().filter(is_gone).chain([node]).collect();

    let mut guards = Vec::new();
    if view.members().is_joint() {
        guards.push(StopGuard::Changing);
    }
    for need in availability.outages(&gone, Some(node)) {
        guards.push(match need {
            Need::Quorum => quorum_guard(view, node, |id| availability.can_vote(id, &gone)),
            // The stop makes nothing worse, and may be the repair.
            _ if !availability.provides(node, need) || mutant!("can-stop-judges-raft") => continue,
            Need::Primary => StopGuard::Primary,
            Need::Service => StopGuard::Service,
            Need::StrongWrites => StopGuard::StrongWrites,
            Need::MultiMasterWrites => StopGuard::MultiMasterWrites,
        });
    }
    if availability.primary() == Some(node) && view.reports(node, Problem::StopCommandFailed) {
        guards.push(StopGuard::ProgramNotStopped);
    }
    if cannot_return(view, node) {
        guards.push(StopGuard::Certificate);
    }
    guards
}

fn is_reliable(view: &View<'_>, id: &NodeId) -> bool {
    let has_problem =
        Problem::GOSSIPED.iter().any(|it| it.rule().is_unreliable && view.reports(id, *it));
    let is_copying = view.tags(id).and_then(left_to_copy).is_some_and(|writes| writes > 0);
    let is_joining = view.state(id) == Some(NodeState::Joining);
    // With an expired certificate, a node keeps its connections, but gets none to a node that has restarted.
    !has_problem && !is_copying && !is_joining && !has_expired(view, id)
}

fn quorum_guard(view: &View<'_>, node: &NodeId, can_vote: impl Fn(&NodeId) -> bool) -> StopGuard {
    let others = || view.members().voters().filter(|id| *id != node);
    let unwell: Vec<_> = others().filter(|id| !can_vote(id)).cloned().collect();
    let is_apart =
        |id: &&NodeId| view.cut_links.iter().any(|it| it.contains(id) && !it.contains(node));
    let nodes: Vec<_> = others().filter(is_apart).cloned().collect();
    if unwell.is_empty() && !nodes.is_empty() {
        StopGuard::Apart { nodes }
    } else {
        StopGuard::Quorum { unwell }
    }
}

/// Whether `id` is running, but could not start or connect again with its current certificate files.
fn cannot_return(view: &View<'_>, id: &NodeId) -> bool {
    view.reports(id, Problem::ClusterTlsUnusable)
        || view.reports(id, Problem::ApiTlsUnusable)
        || (view.tags(id).is_some() && has_expired(view, id))
}

fn has_expired(view: &View<'_>, id: &NodeId) -> bool {
    let renewals = renewals(view.status, view.facts.date);
    renewals.iter().any(|it| it.node == *id && it.option == CLUSTER_CERTIFICATE && it.has_expired)
}
