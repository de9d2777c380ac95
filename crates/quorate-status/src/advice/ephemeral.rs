//! The advice for ephemeral nodes.

use quorate_core::NodeId;
use quorate_machine::internal::Survey;
use quorate_machine::{NodeStatus, Remedy, is_ephemeral};

use crate::view::View;

/// What an operator must do about an ephemeral node without a leader, if anything.
pub(crate) fn remedy(view: &View<'_>) -> Option<Remedy> {
    let discovery = view.facts.discovery.as_ref()?;
    let has_cluster = view.status.cluster.is_some();
    match discovery.survey.as_ref()?.remedy()? {
        _ if !has_cluster && discovery.obstacle.is_some() => None,
        Remedy::Init if has_cluster => None,
        remedy => Some(remedy),
    }
}

/// The steps for a node without a leader; `None` unless it is ephemeral. A [`remedy`] is a problem with steps of its own.
pub(super) fn without_leader(view: &View<'_>) -> Option<Vec<String>> {
    let discovery = view.facts.discovery.as_ref()?;
    if remedy(view).is_some() {
        return Some(Vec::new());
    }
    let looking = match (&discovery.obstacle, &discovery.survey) {
        _ if view.status.cluster.is_some() => None,
        (Some(obstacle), _) => Some(obstacle.clone()),
        (None, Some(survey)) => beside_cluster(survey),
        (None, None) => discovery.awaits_source.then(|| AWAITS_SOURCE.to_owned()),
    };
    let waiting = || {
        missing_voters(view).map_or_else(|| WAIT.to_owned(), |missing| format!("{missing} {WAIT}"))
    };
    Some(vec![looking.unwrap_or_else(waiting)])
}

const AWAITS_SOURCE: &str = "Peer discovery has not succeeded yet, so this node cannot look for its cluster. If that lasts, \
                             fix the error that it reports.";

const WAIT: &str = "Wait: if no leader is elected within 30 s, the status names the next step.";

pub(super) const INIT: [&str; 2] = [
    "No running node has data. That is expected in a new installation, and after all nodes were stopped or lost.",
    "If no other node is running, create an empty cluster on one node: `quoratectl init`. To restore a backup instead: \
     `quoratectl init --from - <FILE`",
];

pub(super) fn recover_on(node: &NodeId, view: &View<'_>) -> Vec<String> {
    vec![
        missing_voters(view).unwrap_or_else(|| "No node has had a leader for 30 s.".into()),
        format!(
            "If the missing voters are permanently gone, run `quoratectl recover --live` on {node}, which has the newest \
             data. Writes that only they had are lost."
        ),
    ]
}

pub(super) fn beside_successor(view: &View<'_>) -> Option<Vec<String>> {
    let status = view.status;
    let survey = view.facts.discovery.as_ref()?.survey.as_ref()?;
    let other = survey.successor_of(status.cluster?)?;
    Some(vec![
        format!(
            "{} at {} belongs to another cluster with this name, which this node cannot join.",
            other.node, other.address
        ),
        format!(
            "If that cluster has replaced this one, after `init` or a recovery, delete {} and its data. If it is \
             unrelated, give it another `cluster.name`.",
            status.node
        ),
    ])
}

/// The advice for an empty node that has found a cluster, but hasn't joined it.
fn beside_cluster(survey: &Survey) -> Option<String> {
    let other = survey.in_a_cluster().next()?;
    Some(format!(
        "{} at {} has the data of the cluster {}. This node joins that cluster once its leader has sent the state, unless a \
         registry names another one. If the cluster gets no leader within 30 s, the status names the next step.",
        other.node, other.address, other.cluster?
    ))
}

fn missing_voters(view: &View<'_>) -> Option<String> {
    let missing = view.members().voters().filter(|id| !view.runs(id));
    let missing: Vec<&str> = missing.map(NodeId::as_str).collect();
    (!missing.is_empty()).then(|| format!("These voters are missing: {}.", missing.join(", ")))
}

/// The warning if only some of the voters are ephemeral.
pub(crate) fn mixed_voters(status: &NodeStatus) -> Option<String> {
    let mut has_ephemeral = false;
    let mut others = Vec::new();
    for id in status.configuration.voters() {
        match status.neighbours.get(id) {
            Some(peer) if is_ephemeral(&peer.tags) => has_ephemeral = true,
            Some(_) => others.push(id.as_str()),
            None => {}
        }
    }
    (has_ephemeral && !others.is_empty()).then(|| {
        format!("only some voters are ephemeral, and {} will not hand over a vote when stopped: set `cluster.ephemeral` on all nodes", others.join(", "))
    })
}
