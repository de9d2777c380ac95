//! The advice for a node without a leader, or without a cluster.

use std::time::Duration;

use quorate_core::NodeId;
use quorate_election::BootstrapStatus;
use quorate_machine::NodeState;

use super::ephemeral;
use crate::availability::{Availability, Need};
use crate::text::{ask, join};
use crate::view::View;

/// What this node does with writes while no leader serves it.
pub(super) fn effect(view: &View<'_>) -> &'static str {
    let has_masters =
        !Availability::new(view).outages(&[], None).contains(&Need::MultiMasterWrites);
    if view.facts.accepts_multi_master_writes && has_masters {
        "accepts only multi-master writes"
    } else {
        "cannot accept writes"
    }
}

pub(super) fn steps(view: &View<'_>) -> Vec<String> {
    if let Some(steps) = ephemeral::without_leader(view) {
        return steps;
    }
    let lost = view.lost_voters();
    // A voter is known to run, so the broken link is what to repair.
    if lost.iter().any(|id| view.cut_off.contains_key(*id)) {
        return Vec::new();
    }
    let emptied: Vec<_> = view.members().voters().filter(|id| view.has_lost_data(id)).collect();
    let is_lasting = view.facts.leaderless_for > START_MAX;
    let missing = view.votes().needed.saturating_sub(view.votes().reachable);
    // With a witness a majority may run, and still lack the newest writes.
    let lacks_data = is_lasting && !emptied.is_empty() && lost.is_empty();
    if !lacks_data && (missing == 0 || (lost.is_empty() && emptied.is_empty())) {
        return wait_for_election(view, &lost);
    }
    let mut steps = if lost.is_empty() { Vec::new() } else { start_voters(view, &lost, missing) };
    if let Some(stopped) = view.in_state(NodeState::Leaving).next() {
        steps.push(format!(
            "A stopped node is still a voter. To scale down, start the stopped nodes again, and retire each one before you \
             stop it: `quoratectl remove {stopped}`. With `cluster.ephemeral`, nodes retire by themselves."
        ));
    }
    // Nodes that refuse each other are not lost, nor are those that start together with this one.
    if view.facts.refusals.is_empty() && is_lasting {
        let how = how_to_recover(view);
        steps.push(match &lost[..] {
            [] => format!(
                "{} started without data. If the old disks exist, mount them and start the nodes again. \
                 Otherwise {how}",
                join(emptied, "and")
            ),
            [_] => format!("If it is permanently lost, {how}"),
            _ => format!("If they are permanently lost, {how}"),
        });
    }
    steps
}

/// Nodes that start together know their leader by then.
const START_MAX: Duration = Duration::from_secs(15);

fn wait_for_election(view: &View<'_>, lost: &[&NodeId]) -> Vec<String> {
    let status = ask(view.other_api().as_deref(), "status", "there");
    let mut steps = vec![format!(
        "Wait: an election takes a few seconds at most. If it takes longer, query another node: {status}"
    )];
    if !lost.is_empty() {
        let names = join(lost, "and");
        steps.push(format!(
            "If no node has a leader, start {names}: the others may lack the newest writes."
        ));
    }
    steps
}

fn start_voters(view: &View<'_>, lost: &[&NodeId], missing: usize) -> Vec<String> {
    let status = ask(view.other_api().as_deref(), "status", "there");
    // Of two equal sides, neither has a leader.
    let sign = if lost.len() < view.votes().needed { "is running" } else { "has a leader" };
    let query =
        format!("Query another node: {status}. If it {sign}, fix the network of {}.", view.me);
    let start = if missing < lost.len() {
        format!("Otherwise start {}: you need at least {missing} of them.", join(lost, "or"))
    } else {
        format!("Otherwise start {}.", join(lost, "and"))
    };
    vec![query, start]
}

fn how_to_recover(view: &View<'_>) -> String {
    let data_dir = view.facts.config.node.data_dir.clone().unwrap_or_default();
    let recover =
        format!("`quoratectl recover --from-this-node --data-dir {}`", data_dir.display());
    let with_data: Vec<_> =
        view.data_members().filter(|id| view.runs(id) && !view.has_lost_data(id)).collect();
    match with_data[..] {
        [] => "restore a backup, because no other node has the data".to_owned(),
        [only] if only == view.me => format!("stop {only} and continue with its data: {recover}"),
        [only] => format!("continue with the data of {only}: its status says how"),
        _ => format!(
            "stop {}, compare their data with `quoratectl inspect`, and continue on the node with the \
             highest `log`: {recover}",
            join(with_data, "and")
        ),
    }
}

/// Why this node is in no cluster yet.
pub(super) fn without_cluster(view: &View<'_>) -> Vec<String> {
    let View { me, status, facts, .. } = *view;
    let cluster = &facts.config.cluster;
    let silent = facts.silent_seeds.join(", ");
    let silent = (!silent.is_empty()).then(|| format!("these seeds are not responding: {silent}"));
    if let Some(steps) = ephemeral::without_leader(view) {
        return steps.into_iter().chain(silent).collect();
    }
    let why = match &status.bootstrap {
        // Only a node with a `PeerSource` is in these states without seeds.
        BootstrapStatus::WaitingForSeeds { .. } | BootstrapStatus::OnlyJoins if cluster.seeds.is_empty() => {
            "peer discovery has found no cluster, and does not let this node create one. Start the nodes of the \
             cluster, or the node that may create it. If all of those are permanently lost, use a new registry"
                .to_owned()
        }
        why @ (BootstrapStatus::WaitingForSeeds { .. }
        | BootstrapStatus::WaitingForNodes { .. }) => {
            format!("start the other nodes of the new cluster ({why})")
        }
        BootstrapStatus::OnlyJoins => return waiting_for_init(silent),
        why @ BootstrapStatus::Joining(_) => {
            let mut others = status.neighbours.keys().filter(|id| *id != me);
            let api = others.find_map(|id| view.api_address(id));
            let api = api.as_deref().unwrap_or("HOST:PORT");
            let add = format!("`quoratectl --api {api} add {me}`");
            if cluster.autopilot {
                format!("not a member of a cluster yet: {why}. If this node was removed, run {add}")
            } else {
                format!("{why}, because `cluster.autopilot` is off: {add}")
            }
        }
        why => format!("not a member of a cluster yet: {why}"),
    };
    std::iter::once(why).chain(silent).collect()
}

/// The steps for a node that only joins, and has heard of no cluster.
fn waiting_for_init(silent: Option<String>) -> Vec<String> {
    let first = silent.map_or_else(
        || "No seed belongs to a cluster.".to_owned(),
        |silent| format!("Start all seeds, or correct `cluster.seeds`: {silent}"),
    );
    let init = "In a new installation, create the cluster once all seeds run: `quoratectl init`. If all nodes have lost \
                their data, restore a backup instead: `quoratectl init --from FILE`";
    vec![first, init.to_owned()]
}
