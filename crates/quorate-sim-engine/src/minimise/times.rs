//! Minimiser: shortens runs.

use super::best_plan::Search;
use crate::plan::Plan;

/// Moves faults and operations towards the start, and the calm phase towards them.
pub(super) fn earlier<O: Clone + PartialEq>(search: &mut Search<'_, O>) {
    calm_earlier(search);
    for share in [1, 2, 4] {
        let first = first(&search.best);
        let by = first.saturating_sub(START) / share;
        if by < MILLISECOND || search.is_over() {
            break;
        }
        let mut candidate = search.best.clone();
        shift(&mut candidate, by);
        if search.attempt(candidate) {
            break;
        }
    }
}

/// If the violation occurs in the calm phase, tries an earlier start of the phase.
fn calm_earlier<O: Clone + PartialEq>(search: &mut Search<'_, O>) {
    for tenths in [1, 3, 5, 7, 9] {
        let plan = &search.best;
        let calm_at = plan.calm_at / 10 * tenths;
        let is_calm = search.nanos >= plan.calm_at;
        if !is_calm || search.is_over() {
            return;
        }
        let mut candidate = plan.clone();
        candidate.calm_at = calm_at;
        candidate.faults.retain(|planned| planned.at < calm_at);
        candidate.operations.retain(|planned| planned.at < calm_at);
        if search.attempt(candidate) {
            return;
        }
    }
}

/// Ends the run right after the violation.
pub(super) fn end_soon<O: Clone + PartialEq>(search: &mut Search<'_, O>) {
    if search.nanos < search.best.calm_at {
        search.dice = 1;
        let mut candidate = search.best.clone();
        candidate.calm_at = search.nanos.saturating_add(MILLISECOND);
        search.attempt(candidate);
    }
}

/// When the first fault or operation begins.
fn first<O>(plan: &Plan<O>) -> u64 {
    let faults = plan.faults.iter().map(|planned| planned.at).filter(|at| *at > 0);
    faults.chain(plan.operations.iter().map(|planned| planned.at)).min().unwrap_or(0)
}

pub(super) fn shift<O>(plan: &mut Plan<O>, by: u64) {
    for planned in &mut plan.faults {
        planned.at = planned.at.saturating_sub(by);
    }
    for planned in &mut plan.operations {
        planned.at = planned.at.saturating_sub(by);
    }
    plan.calm_at = plan.calm_at.saturating_sub(by);
}

pub(super) const MILLISECOND: u64 = 1_000_000;
/// The time that most systems need to start.
pub(super) const START: u64 = 300 * MILLISECOND;
