//! The advice about members that are missing, removed or out of reach.

use std::collections::BTreeSet;

use quorate_core::NodeId;

use super::Advice;
use super::certificates::renewals;
use crate::text::join;
use crate::view::View;

pub(super) fn unreachable(view: &View<'_>, nodes: &BTreeSet<NodeId>) -> Advice {
    let verb = if nodes.len() == 1 { "is" } else { "are" };
    // The others are known to run, and their links are a problem of their own.
    let silent = join(nodes.iter().filter(|id| !view.cut_off.contains_key(*id)), "and");
    let start = format!(
        "Start {silent} again. If a node exits immediately, the last line of its log says why. If it \
         is running, fix its network. If it hangs, kill it first."
    );
    let step = if silent.is_empty() { None } else { bring_back(view, &silent, start) };
    Advice::new(format!("{} {verb} not responding", join(nodes, "and")), step)
}

pub(super) fn stopped(view: &View<'_>, nodes: &BTreeSet<NodeId>) -> Advice {
    let names = join(nodes, "and");
    let verb = if nodes.len() == 1 { "was" } else { "were" };
    let remove: Vec<_> = nodes.iter().map(|id| format!("`quoratectl remove {id}`")).collect();
    let start = format!(
        "Start {names} again, or remove any node that is permanently gone: {}",
        remove.join(", ")
    );
    Advice::new(format!("{names} {verb} stopped"), bring_back(view, &names, start))
}

/// `None` if the steps for a lost quorum cover the missing nodes.
fn bring_back(view: &View<'_>, names: &str, start: String) -> Option<String> {
    let votes = view.votes();
    if view.status.leader.is_none() && votes.writable == votes.reachable {
        return None;
    }
    if view.facts.config.cluster.ephemeral {
        return Some(format!(
            "Start another node if none is starting. It replaces {names} automatically."
        ));
    }
    Some(start)
}

pub(super) fn hanging_disks(nodes: &BTreeSet<NodeId>) -> Advice {
    let names = join(nodes, "and");
    let title = if nodes.len() == 1 {
        format!("The disk of {names} hangs")
    } else {
        format!("The disks of {names} hang")
    };
    let step = |id| {
        format!(
            "the disk of `{id}` has not completed a write for several seconds (its log, `dmesg`, `iostat -x`): \
             repair it, and keep its data, which may be the only copy of the newest writes"
        )
    };
    Advice::new(title, nodes.iter().map(step))
}

pub(super) fn broken_links(view: &View<'_>) -> Advice {
    let View { me, facts, cut_off, .. } = view;
    // Nodes that refuse each other have no connection, either.
    let is_refused = !facts.refusals.is_empty()
        || renewals(view.status, facts.date).iter().any(|it| it.has_expired);
    let mut steps = Vec::new();
    for (id, address) in cut_off {
        let fix = format!(
            ": allow TCP and UDP between them, or correct the option cluster.advertise of {id}"
        );
        let fix = if is_refused { "" } else { &fix };
        steps.push(format!("`{id}` is running, but {me} cannot connect to it at {address}{fix}"));
    }
    for [one, other] in &view.cut_links {
        if !cut_off.contains_key(one) && !cut_off.contains_key(other) {
            steps.push(format!(
                "`{one}` and `{other}` are running, but cannot connect to each other: allow TCP and UDP between them"
            ));
        }
    }
    Advice::untitled(steps)
}

pub(super) fn removed(view: &View<'_>) -> Advice {
    let me = view.me;
    // Name the API of another node, because this one reaches no leader.
    let api = view.other_api().unwrap_or_else(|| "HOST:PORT".to_owned());
    let step = format!(
        "Stop {me} permanently{ONCE_DELIVERED}, or add it again: `quoratectl --api {api} add {me}`"
    );
    Advice::new(format!("{me} was removed from the cluster"), [step])
}

pub(super) fn still_running(id: &NodeId) -> String {
    format!(
        "`{id}` is running, but was removed from the cluster: stop it{ONCE_DELIVERED}, or run `quoratectl add {id}`"
    )
}

/// When a removed node may be stopped. Until then, it may have the only copy of acknowledged writes.
const ONCE_DELIVERED: &str =
    " (with multi-master data, once its `quoratectl merged` shows a lag of 0 for a member)";
