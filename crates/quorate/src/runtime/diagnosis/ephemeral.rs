//! The advice for ephemeral nodes.

use std::sync::Arc;
use std::time::Duration;

use quorate_core::{BootClock, Clock as _, NodeId, mutant};
use quorate_machine::internal::Survey;
use quorate_machine::{NodeState, NodeStatus, Remedy, is_ephemeral};

use crate::runtime::handles::ephemeral::survey::survey;
use crate::runtime::inner::Inner;

/// Repeats the survey on which the advice depends while this node has no leader, until the node stops.
pub(crate) async fn keep_surveying(inner: Arc<Inner>) {
    let surveys = async {
        loop {
            update_survey(&inner).await;
            tokio::time::sleep(SURVEY_EVERY).await;
        }
    };
    tokio::select! {
        biased;
        _ = inner.stop.ended().wait() => {}
        () = surveys => {}
    }
}

async fn update_survey(inner: &Arc<Inner>) {
    let leaderless_for = || inner.published.leaderless_for(BootClock.now());
    let is_needed = match inner.published.status().cluster {
        Some(_) => leaderless_for() >= ELECTION_MAX,
        // A survey of nobody would find no data, and advise an `init` beside a running cluster.
        None => !inner.discovery.awaits_source() || mutant!("new-pod-advises-init"),
    };
    let result = if is_needed { Some(survey(inner).await) } else { None };
    let failure = result.as_ref().and_then(|result| result.as_ref().err().cloned());
    inner.symptoms.set_outside_problem("survey", failure);

    let survey = result.and_then(Result::ok);
    let remedy = survey.as_ref().and_then(Survey::remedy);
    inner.discovery.set_survey(survey);
    if let Some(tag) = inner.published.status().remedy_tag(leaderless_for(), remedy.as_ref()) {
        inner.send(tag).await;
    }
}

const SURVEY_EVERY: Duration = Duration::from_secs(1);

/// An ordinary election is over by then, and needs no survey.
const ELECTION_MAX: Duration = Duration::from_secs(3);

/// The steps for a node without a leader.
pub(super) fn without_leader(inner: &Inner, status: &NodeStatus) -> Vec<String> {
    if let Some(obstacle) = inner.discovery.obstacle()
        && status.cluster.is_none()
    {
        return vec![obstacle];
    }
    let survey = inner.discovery.survey();
    if survey.is_none() && status.cluster.is_none() && inner.discovery.awaits_source() {
        let step = "Peer discovery has not succeeded yet, so this node cannot look for its cluster. If that lasts, fix \
                    the error that it reports.";
        return vec![step.to_owned()];
    }
    let missing = missing_voters(status);
    match survey.as_ref().and_then(|survey| survey.remedy()) {
        Some(Remedy::Init) if status.cluster.is_none() => vec![
            "No running node has data. That is expected in a new installation, and after all nodes were stopped or lost.".into(),
            "If no other node is running, create an empty cluster on one node: `quoratectl init`. To restore a backup instead: \
             `quoratectl init --from - <FILE`".into(),
        ],
        Some(Remedy::Recover(node)) => vec![
            missing.unwrap_or_else(|| "No node has had a leader for 30 s.".into()),
            format!(
                "If the missing voters are permanently gone, run `quoratectl recover --live` on {node}, which has the newest data. \
                 Writes that only they had are lost."
            ),
        ],
        remedy => {
            let other = survey.and_then(|survey| match remedy {
                Some(Remedy::Replace) => beside_successor(&survey, status),
                _ => beside_cluster(&survey, status),
            });
            let wait = "Wait: if no leader is elected within 30 s, the status names the next step.";
            other.unwrap_or_else(|| {
                vec![missing.map_or_else(|| wait.to_owned(), |missing| format!("{missing} {wait}"))]
            })
        }
    }
}

fn beside_successor(survey: &Survey, status: &NodeStatus) -> Option<Vec<String>> {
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
fn beside_cluster(survey: &Survey, status: &NodeStatus) -> Option<Vec<String>> {
    if status.cluster.is_some() {
        return None;
    }
    let other = survey.in_a_cluster().next()?;
    Some(vec![format!(
        "{} at {} has the data of the cluster {}. This node joins that cluster once its leader has sent the state, unless a \
         registry names another one. If the cluster gets no leader within 30 s, the status names the next step.",
        other.node, other.address, other.cluster?
    )])
}

fn missing_voters(status: &NodeStatus) -> Option<String> {
    let nodes = status.nodes();
    let is_missing = |id: &&NodeId| {
        matches!(nodes.get(*id), None | Some(NodeState::Unreachable | NodeState::Leaving))
    };
    let missing: Vec<&str> =
        status.configuration.voters().filter(is_missing).map(NodeId::as_str).collect();
    (!missing.is_empty()).then(|| format!("These voters are missing: {}.", missing.join(", ")))
}

/// The warning if only some of the voters are ephemeral.
pub(super) fn mixed_voters(status: &NodeStatus) -> Option<String> {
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
