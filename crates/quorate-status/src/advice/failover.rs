//! The advice about the primary.

use std::collections::BTreeSet;

use quorate_core::NodeId;

use super::Advice;
use crate::problem::Problem;
use crate::text::{join, plain, sentence};
use crate::view::View;

const NO_PRIMARY: &str = "No node is primary";

pub(super) const ADD_SECONDARY: &str = "Make another data node ready to take over: it must run with failover enabled, \
                                        not as a standby, and its service must work.";

pub(super) fn no_primary(view: &View<'_>) -> Advice {
    let Some(failover) = &view.facts.failover else {
        return Advice::new(NO_PRIMARY, reported(view, Problem::NoPrimary));
    };
    let mut advice = failing(view);
    // The role comes and goes with each attempt. A title that did so too would never settle, and so never be logged.
    if !failover.keeps_failing {
        advice.title = Some(NO_PRIMARY.to_owned());
    }
    let choice = if failover.needs_order { failover.ready.first() } else { None };
    // A failure explains why the role is moving, or why no node is ready: their programs pause, and need no start.
    if failover.failure.is_none() || failover.is_detecting || choice.is_some() {
        advice.steps.push(sentence(&failover.reason));
    }
    if let Some(best) = choice {
        let resume = if failover.is_paused { "`quoratectl resume`, or " } else { "" };
        advice.steps.push(format!("Run {resume}`quoratectl switchover {best}`."));
    }
    advice
}

pub(super) fn failing(view: &View<'_>) -> Advice {
    let failure = view.facts.failover.as_ref().and_then(|failover| failover.failure.as_ref());
    let step = failure.map(|(node, error)| {
        let error = sentence(&plain(error));
        format!("The work of the primary failed on {node}: {error} Fix that; the work is retried after a pause.")
    });
    Advice::new("The work of the primary keeps failing", step)
}

pub(super) fn failed_programs(view: &View<'_>, nodes: &BTreeSet<NodeId>) -> Advice {
    let failure = view.facts.failover.as_ref().and_then(|failover| failover.failure.as_ref());
    let step = |id: &NodeId| {
        let error = failure.filter(|(node, _)| node == id);
        let error = error
            .map_or_default(|(_, error)| format!(" Its last error: {}", sentence(&plain(error))));
        format!(
            "{id} takes over only if no other node can.{error} Deploy a fixed release and restart {id}, or try it again with \
             `quoratectl switchover {id}`."
        )
    };
    let title = format!("The program of {} failed and hasn't served since", join(nodes, "and"));
    Advice::new(title, nodes.iter().map(step))
}

pub(super) fn missing_commands(nodes: &BTreeSet<NodeId>) -> Advice {
    let nodes = join(nodes, "and");
    Advice::new(
        format!("As the primary, {nodes} would not run the program that other nodes run"),
        [format!(
            "Give {nodes} the `failover.command` of the others, or `failover.role = \"standby\"`."
        )],
    )
}

pub(super) fn failed_stops(view: &View<'_>, nodes: &BTreeSet<NodeId>) -> Advice {
    let own =
        view.facts.symptoms.iter().filter(|(problem, _)| *problem == Problem::StopCommandFailed);
    let others = nodes.iter().filter(|id| *id != view.me).map(|id| {
        format!(
            "Check that {id} has nothing left of the program. To see why: {}",
            view.command_at(id, "status")
        )
    });
    let title = format!("failover.stop has failed on {}", join(nodes, "and"));
    Advice::new(title, own.map(|(_, step)| step.clone()).chain(others))
}

pub(super) fn slow_disks(nodes: &BTreeSet<NodeId>) -> Advice {
    let nodes = join(nodes, "and");
    Advice::new(
        format!("The disk of {nodes} syncs too slowly for the primary's lease"),
        [format!(
            "The primary lost its role while syncs were slow. Give {nodes} a faster disk, or raise \
             `failover.health_check_interval` on all nodes."
        )],
    )
}

pub(super) fn paused(view: &View<'_>) -> Advice {
    let with_recoveries = view.facts.failover.as_ref().is_some_and(|it| it.are_recoveries_paused);
    let more = if with_recoveries { ", and no recovery runs" } else { "" };
    Advice::untitled([format!(
        "failover is paused, so no node replaces a failed primary{more}: `quoratectl resume`"
    )])
}

/// The step on a node without failover, after a member has reported `problem`.
pub(super) fn reported(view: &View<'_>, problem: Problem) -> Option<String> {
    let id = view.members().ids().find(|id| view.reports(id, problem))?;
    let why = view.command_at(id, "status");
    Some(format!("{id} reports a problem with failover. To see why: {why}"))
}
