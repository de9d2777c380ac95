//! Minimiser: removes faults, operations and nodes.

use super::best_plan::Search;
use crate::plan::{Fault, PartitionShape, Plan, Target};
use crate::seat::{Seat, SeatSet};

/// Tries to keep only the last few faults and operations, because the cause of a violation mostly
/// lies right before it. A success saves hundreds of runs.
pub(super) fn keep_last<O: Clone + PartialEq>(search: &mut Search<'_, O>) {
    let dice = std::mem::replace(&mut search.dice, KEPT_DICE);
    let start = search.best.clone();
    let mut sizes: Vec<(usize, usize)> = KEPT_MAX
        .iter()
        .flat_map(|faults| KEPT_MAX.map(|operations| (*faults, operations)))
        .collect();
    sizes.sort_by_key(|(faults, operations)| (2 * faults + operations, *faults));
    for (faults, operations) in sizes {
        if faults > start.faults.len() || operations > start.operations.len() {
            continue;
        }
        let mut candidate = start.clone();
        candidate.faults.drain(..start.faults.len() - faults);
        candidate.operations.drain(..start.operations.len() - operations);
        if search.attempt(candidate) || search.is_over() {
            break;
        }
    }
    search.dice = dice;
}

const KEPT_MAX: [usize; 6] = [0, 1, 2, 4, 8, 16];
const KEPT_DICE: u32 = 3;

/// Removes faults.
pub(super) fn faults<O: Clone + PartialEq>(search: &mut Search<'_, O>) {
    drop_chunks(search, |plan| &mut plan.faults);
}

/// Removes operations.
pub(super) fn operations<O: Clone + PartialEq>(search: &mut Search<'_, O>) {
    drop_chunks(search, |plan| &mut plan.operations);
}

/// Removes chunks of a list, large ones first, starting at the front, because early items matter
/// least. This is the complement step of delta debugging (Zeller and Hildebrandt 2002);
/// [`keep_last`] has already tried subsets.
fn drop_chunks<O: Clone + PartialEq, T>(
    search: &mut Search<'_, O>,
    list: impl Fn(&mut Plan<O>) -> &mut Vec<T>,
) {
    let mut chunk = list(&mut search.best).len();
    while chunk > 0 {
        let mut from = 0;
        while from < list(&mut search.best).len() && !search.is_over() {
            let mut candidate = search.best.clone();
            let items = list(&mut candidate);
            let to = (from + chunk).min(items.len());
            items.drain(from..to);
            // After a success the next chunk is at the same position.
            if !search.attempt(candidate) {
                from = to;
            }
        }
        chunk /= 2;
    }
}

/// Tries to run the plan with fewer nodes, starting with one.
pub(super) fn nodes<O: Clone + PartialEq>(search: &mut Search<'_, O>) {
    let mut nodes = 1;
    while nodes < search.best.nodes && !search.is_over() {
        let mut candidate = search.best.clone();
        candidate.nodes = nodes;
        candidate.faults.retain(|planned| reaches(&planned.fault, nodes));
        if search.attempt(candidate) {
            return;
        }
        nodes += 1;
    }
}

/// Whether the fault can affect one of the first `nodes` nodes.
fn reaches(fault: &Fault, nodes: u8) -> bool {
    let some = |set: SeatSet| !set.within(SeatSet::first(nodes)).is_empty();
    let is_there = |target| !matches!(target, Target::Seat(Seat(seat)) if seat >= nodes);
    match fault {
        Fault::Loss { from, to, .. } | Fault::Delay { from, to, .. } => some(*from) && some(*to),
        Fault::Partition { shape: PartitionShape::Halves { left }, .. } => some(*left),
        Fault::Partition { shape: PartitionShape::Clients { cut }, .. } => some(*cut),
        fault => fault.target().is_none_or(is_there),
    }
}
