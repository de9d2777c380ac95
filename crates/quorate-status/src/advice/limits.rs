//! The limits of the data: those that refuse writes, and those that soon will.

use quorate_machine::LimitUsage;
use quorate_machine::internal::{is_limit_reached, is_memory_limit, limit_problem};

use crate::problem::Problem;
use crate::view::View;

/// A title and a step for each limit that refuses writes.
pub(crate) fn reached(view: &View<'_>) -> Vec<(String, String)> {
    let own = view.facts.limits.iter().filter(|limit| refuses(view, limit));
    let mut cases: Vec<_> = own.filter_map(limit_problem).collect();
    if let Some(leader) = &view.status.leader
        && leader != view.me
        && view.reports(leader, Problem::LimitReached)
    {
        cases.push((
            format!("The state has reached the memory limit of the leader, {leader}"),
            "Delete keys (`quoratectl kv usage` shows what takes the room), or give the nodes more memory: writes that add data are refused."
                .to_owned(),
        ));
    }
    cases
}

/// The same for the other limits, from 80 % on.
pub(crate) fn near(view: &View<'_>) -> Vec<(String, String)> {
    let others = view.facts.limits.iter().filter(|limit| !refuses(view, limit));
    others.filter_map(limit_problem).collect()
}

fn refuses(view: &View<'_>, limit: &LimitUsage) -> bool {
    let leads = view.status.leader.as_ref() == Some(view.me);
    is_limit_reached(limit) && (leads || !is_memory_limit(limit))
}
