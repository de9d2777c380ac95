//! The advice about the primary.

use super::Advice;
use crate::problem::Problem;
use crate::text::{plain, sentence};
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
