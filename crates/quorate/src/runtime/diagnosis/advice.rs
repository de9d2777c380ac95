//! Problems that need attention, each in one sentence with its fix.

use quorate_core::{Instant, MemberKind, NodeId, since_1970};
use quorate_election::BootstrapStatus;
use quorate_machine::{NodeState, NodeStatus};

use super::certificate_expiry::{Renewal, renewals};
use super::ephemeral;
use super::warning_tags::{DATA_DIR, FULL, HANGS, NO_LEADER};
use crate::runtime::handles::{Cluster, Node};

impl Cluster {
    /// Suggestions and problems, each in one sentence. The [health summary](Self::verdict) weighs them,
    /// and adds the nodes that are not responding.
    #[must_use]
    pub fn advice(&self) -> Vec<String> {
        let node = self.node.clone();
        let renewals = renewals(&node.status(), since_1970());
        let problems = problems(&node, &renewals);
        let expired = renewals.into_iter().filter(|cert| cert.has_expired).map(|cert| cert.text);
        self.size_advice().into_iter().chain(problems).chain(expired).collect()
    }
}

/// The problems, without certificates that have expired: these come first in a health summary.
pub(super) fn problems(node: &Node, renewals: &[Renewal]) -> Vec<String> {
    let status = node.status();
    let now = node.now();
    // Nodes that refuse each other have no connection, either.
    let is_refused = !node.inner.symptoms.refusals().recent(now).is_empty()
        || renewals.iter().any(|it| it.has_expired);
    let mut advice = if status.committed_configuration().voters().next().is_none() {
        without_cluster(node, &status)
    } else {
        of_members(&status, node.config().cluster.autopilot)
    };
    advice.splice(0..0, node.inner.symptoms.outside_problems());
    advice.extend(of_links(&status, now, is_refused));
    advice.extend(of_peers(&status));
    advice.extend(ephemeral::mixed_voters(&status));
    if node.lacks_datagrams() {
        let open = "gossip arrives over TCP only: allow UDP to the cluster port as well";
        advice.push(open.to_owned());
    }
    advice.extend(renewals.iter().filter(|it| !it.has_expired).map(|it| it.text.clone()));
    advice
}

/// Why this node is in no cluster yet.
fn without_cluster(node: &Node, status: &NodeStatus) -> Vec<String> {
    let me = &status.node;
    let cluster = &node.config().cluster;
    let silent = node.inner.symptoms.silent_seeds().join(", ");
    let silent = (!silent.is_empty()).then(|| format!("these seeds are not responding: {silent}"));
    if node.config().ephemeral.enabled {
        return ephemeral::without_leader(&node.inner, status).into_iter().chain(silent).collect();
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
        why @ BootstrapStatus::OnlyJoins => {
            let seeds = cluster.seeds.join(", ");
            format!("{why}. Start a node at one of its seeds ({seeds}), or correct `cluster.seeds`")
        }
        why @ BootstrapStatus::Joining(_) => {
            let mut others = status.neighbours.keys().filter(|id| *id != me);
            let api = others.find_map(|id| api_address(status, id));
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

/// Members that lack data, and nodes that wait to become members.
fn of_members(status: &NodeStatus, has_autopilot: bool) -> Vec<String> {
    let members = &status.configuration;
    let nodes = status.nodes();
    let mut problems = Vec::new();
    for (id, state) in &nodes {
        if !has_autopilot && members.member(id).is_none() && *state == NodeState::Joining {
            problems.push(format!(
                "`{id}` is waiting to join, because `cluster.autopilot` is off: `quoratectl add {id}`"
            ));
        }
    }
    for (id, disk) in &status.another_disk {
        problems.push(format!(
            "`{id}` has returned with a new disk, {disk}: it cannot vote until it has joined again"
        ));
    }
    for (id, member) in &members.members {
        if member.kind == MemberKind::Replica && nodes.get(id) == Some(&NodeState::Unreachable) {
            problems.push(format!(
                "replica `{id}` is unreachable: strong writes fail, other writes have one copy fewer"
            ));
        } else if member.kind == MemberKind::Lagging {
            problems.push(format!(
                "voter `{id}` is lagging, so writes do not wait for it: check this node"
            ));
        }
    }
    for id in status.change_waits_for() {
        problems.push(format!(
            "a membership change is waiting for `{id}`, which is unreachable: start this node"
        ));
    }
    problems
}

/// Nodes that are running, but cannot reach each other.
fn of_links(status: &NodeStatus, now: Instant, is_refused: bool) -> Vec<String> {
    let me = &status.node;
    let cut_off = status.cut_off(now);
    let mut problems = Vec::new();
    for (id, address) in &cut_off {
        let fix = format!(
            ": allow TCP and UDP between them, or correct the option cluster.advertise of {id}"
        );
        let fix = if is_refused { "" } else { &fix };
        problems
            .push(format!("`{id}` is running, but {me} cannot connect to it at {address}{fix}"));
    }
    for [one, other] in status.cut_links(now) {
        if !cut_off.contains_key(&one) && !cut_off.contains_key(&other) {
            problems.push(format!(
                "`{one}` and `{other}` are running, but cannot connect to each other: allow TCP and UDP between them"
            ));
        }
    }
    let deaf = status.without_gossip(now);
    let deaf = deaf.iter().map(|id| format!("`{id}`")).collect::<Vec<_>>().join(", ");
    if !deaf.is_empty() {
        problems.push(format!(
            "there are connections to {deaf}, but their gossip cannot be read: compare the options \
             cluster.keyring and cluster.name, unless the node is still loading a large state"
        ));
    }
    problems
}

/// The problems that each node reports through gossip.
fn of_peers(status: &NodeStatus) -> Vec<String> {
    let members = &status.configuration;
    let mut problems = Vec::new();
    for (id, peer) in &*status.neighbours {
        let is_other = *id != status.node && peer.state.is_live();
        if is_other && members.removed.contains(id) {
            problems.push(format!(
                "`{id}` is running, but was removed from the cluster: stop it{ONCE_DELIVERED}, or run `quoratectl add {id}`"
            ));
        }
        // If this node has no leader either, each node reports that for itself.
        let is_left_out = is_other && status.leader.is_some() && members.member(id).is_some();
        if is_left_out && peer.tags.extra.contains_key(NO_LEADER) {
            let why = ask(api_address(status, id).as_deref(), "status", &format!("on {id}"));
            problems.push(format!(
                "`{id}` is running, but cannot reach a leader, so its clients fail. To see why: {why}"
            ));
        }
        match disk_of(status, id) {
            Some(FULL) => problems.push(format!(
                "the disk of `{id}` is almost full (`df`, `df -i`): free some space, or {id} will stop"
            )),
            Some(HANGS) if peer.state.is_live() => problems.push(format!(
                "the disk of `{id}` has not completed a write for several seconds (its log, `dmesg`, `iostat -x`): \
                 repair it, and keep its data, which may be the only copy of the newest writes"
            )),
            _ => {}
        }
    }
    problems
}

/// When a removed node may be stopped. Until then, it may have the only copy of acknowledged writes.
pub(super) const ONCE_DELIVERED: &str =
    " (with multi-master data, once its `GET /v1/merged` shows `lag_writes` 0 for a member)";

/// The problem that `id` reports of its disk.
pub(super) fn disk_of<'a>(status: &'a NodeStatus, id: &NodeId) -> Option<&'a str> {
    status.neighbours.get(id)?.tags.extra.get(DATA_DIR).map(String::as_str)
}

/// The address of the API of `id`, if that node has announced it.
pub(super) fn api_address(status: &NodeStatus, id: &NodeId) -> Option<String> {
    let address = &status.neighbours.get(id)?.tags.api_address;
    (!address.is_empty()).then(|| address.clone())
}

/// The command that queries another node. If its API is only reachable locally, `place` says where to run it.
pub(super) fn ask(api: Option<&str>, command: &str, place: &str) -> String {
    match api {
        Some(api) => format!("`quoratectl --api {api} {command}`"),
        None => format!("run `quoratectl {command}` {place}"),
    }
}
