//! The advice for ephemeral nodes.

use quorate_core::{Instant, NodeId};
use quorate_machine::{Remedy, is_ephemeral};

use crate::{NodeState, NodeStatus};

/// The steps for a node without a leader. From the moment that an operator must act, there are two.
pub(super) fn without_leader(status: &NodeStatus, now: Instant) -> Vec<String> {
    let nodes = status.nodes();
    let is_missing = |id: &&NodeId| {
        matches!(nodes.get(*id), None | Some(NodeState::Unreachable | NodeState::Leaving))
    };
    let missing: Vec<&str> =
        status.configuration.voters().filter(is_missing).map(NodeId::as_str).collect();
    let missing =
        (!missing.is_empty()).then(|| format!("These voters are missing: {}.", missing.join(", ")));
    let steps: [String; 2] = match status.remedy(now) {
        Some(Remedy::Init) => [
            "No running node has data. That is expected in a new installation, and after all nodes were stopped or lost.".into(),
            "If no other node is running, create an empty cluster on one node: `quoratectl init`".into(),
        ],
        Some(Remedy::Recover(node)) => [
            missing.unwrap_or_else(|| "No node has had a leader for 30 s.".into()),
            format!(
                "If the missing voters are permanently gone, run `quoratectl recover --live` on {node}, which has the newest data. \
                 Writes that only they had are lost."
            ),
        ],
        Some(Remedy::Replace) => [
            "The cluster was recovered on another node, and this one cannot rejoin it.".into(),
            format!("Delete {} and its data. Its replacement joins the recovered cluster.", status.node),
        ],
        _ => {
            let wait = "Wait: if no leader is elected within 30 s, the status names the next step.";
            return vec![missing.map_or_else(|| wait.to_owned(), |missing| format!("{missing} {wait}"))];
        }
    };
    steps.into()
}

/// The warning if only some of the voters are ephemeral.
pub(super) fn mixed_voters(status: &NodeStatus) -> Option<String> {
    let known = status
        .configuration
        .voters()
        .filter_map(|id| Some((id.as_str(), status.neighbours.get(id)?)));
    let (ephemeral, others): (Vec<_>, Vec<_>) =
        known.partition(|(_, peer)| is_ephemeral(&peer.tags));
    let others: Vec<&str> = others.into_iter().map(|(id, _)| id).collect();
    (!ephemeral.is_empty() && !others.is_empty()).then(|| {
        format!("only some voters are ephemeral, and {} will not hand over a vote when stopped: set `cluster.ephemeral` on all nodes", others.join(", "))
    })
}
