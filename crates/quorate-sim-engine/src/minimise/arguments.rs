//! Minimiser: simplifies the arguments of faults, operations and latencies.

use super::best_plan::Search;
use crate::plan::{Direction, DiskLoss, Fault, Latency, Plan, Target};
use crate::seat::Seat;

/// Tries simpler arguments of each fault until none helps.
pub(super) fn faults<O: Clone + PartialEq>(search: &mut Search<'_, O>) {
    let mut place = 0;
    while place < search.best.faults.len() && !search.is_over() {
        // After a success, stay at the same fault, because it may be simplified further.
        if !simplify_fault(search, place) {
            place += 1;
        }
    }
}

/// Replaces the fault at `place` by the first simpler one with which the plan still fails, if there is one.
fn simplify_fault<O: Clone + PartialEq>(search: &mut Search<'_, O>, place: usize) -> bool {
    for simpler in simpler(&search.best.faults[place].fault) {
        if simpler == search.best.faults[place].fault {
            continue;
        }
        let mut candidate = search.best.clone();
        candidate.faults[place].fault = simpler;
        if search.attempt(candidate) {
            return true;
        }
    }
    false
}

/// Tries the simpler variants of each operation.
pub(super) fn operations<O: Clone + PartialEq>(
    search: &mut Search<'_, O>,
    simpler: &dyn Fn(&O) -> Vec<O>,
) {
    let mut place = 0;
    while place < search.best.operations.len() && !search.is_over() {
        let variants = simpler(&search.best.operations[place].operation);
        if !simplify_operation(search, place, variants) {
            place += 1;
        }
    }
}

/// Replaces the operation at `place` by the first of `variants` with which the plan still fails, if there is one.
fn simplify_operation<O: Clone + PartialEq>(
    search: &mut Search<'_, O>,
    place: usize,
    variants: Vec<O>,
) -> bool {
    for simpler in variants {
        if simpler == search.best.operations[place].operation {
            continue;
        }
        let mut candidate = search.best.clone();
        candidate.operations[place].operation = simpler;
        if search.attempt(candidate) {
            return true;
        }
    }
    false
}

/// Tries constant latencies and a run without [`quorate_core::buggify()`].
pub(super) fn simplify_latencies<O: Clone + PartialEq>(search: &mut Search<'_, O>) {
    let constant = |latency| match latency {
        Latency::Exponential { low, mean } => Latency::Exponential { low: low + mean, mean: 0 },
        Latency::Bimodal { fast, .. } => Latency::Exponential { low: fast, mean: 0 },
    };
    let mut candidate = search.best.clone();
    candidate.latency = constant(candidate.latency);
    if candidate.latency != search.best.latency {
        search.attempt(candidate);
    }
    if search.best.rare {
        search.attempt(Plan { rare: false, ..search.best.clone() });
    }
    let mut candidate = search.best.clone();
    candidate.disk = constant(candidate.disk);
    if candidate.disk != search.best.disk {
        search.attempt(candidate);
    }
}

/// Simpler variants of `fault`. Repeated simplification ends: durations only shrink, and every
/// other argument has one simplest value.
fn simpler(fault: &Fault) -> Vec<Fault> {
    let mut all = simpler_crashes(fault);
    let mut with = |change: &dyn Fn(&mut Fault)| {
        let mut other = fault.clone();
        change(&mut other);
        all.push(other);
    };
    with(&|fault| match fault {
        Fault::Crash { disk, .. }
        | Fault::CrashAtPoint { disk, .. }
        | Fault::CrashAll { disk, .. } => {
            *disk = DiskLoss::Nothing;
        }
        Fault::Partition { hold, .. } => *hold = false,
        _ => {}
    });
    with(&|fault| match fault {
        Fault::Crash { disk, .. }
        | Fault::CrashAtPoint { disk, .. }
        | Fault::CrashAll { disk, .. }
            if *disk != DiskLoss::Nothing =>
        {
            *disk = DiskLoss::All;
        }
        Fault::Partition { way, .. } => *way = Direction::Both,
        Fault::Loss { chance, .. } => *chance = 1_000_000,
        _ => {}
    });
    for time in [shortest, half, whole] {
        with(&|fault| {
            if let Some(lasting) = time_of(fault) {
                *lasting = time(*lasting);
            }
        });
    }
    all
}

/// Replaces a crash of all nodes by a crash of one node, and a chosen crash point by a plain crash.
fn simpler_crashes(fault: &Fault) -> Vec<Fault> {
    let crash = |target, disk, down| Fault::Crash { target, disk, down };
    match *fault {
        Fault::CrashAll { gap, disk, down } => {
            let mut simpler: Vec<Fault> =
                (0..SEATS).map(|seat| crash(Target::Seat(Seat(seat)), disk, down)).collect();
            if gap > 0 {
                simpler.push(Fault::CrashAll { gap: 0, disk, down });
            }
            simpler
        }
        Fault::CrashAtPoint { target, disk, down, .. } => vec![crash(target, disk, down)],
        _ => Vec::new(),
    }
}

/// The nodes to try; most runs have fewer.
const SEATS: u8 = 7;

/// The duration among the arguments of a fault.
const fn time_of(fault: &mut Fault) -> Option<&mut u64> {
    match fault {
        Fault::Loss { lasting, .. }
        | Fault::Delay { lasting, .. }
        | Fault::Reorder { lasting, .. }
        | Fault::Copies { lasting, .. }
        | Fault::Partition { lasting, .. }
        | Fault::Clog { lasting, .. }
        | Fault::Corrupt { lasting, .. }
        | Fault::Overflow { lasting, .. }
        | Fault::Pause { lasting, .. }
        | Fault::Busy { lasting, .. }
        | Fault::Starve { lasting, .. }
        | Fault::Freeze { lasting, .. }
        | Fault::Suspend { lasting, .. }
        | Fault::Full { lasting, .. }
        | Fault::Stall { lasting, .. } => Some(lasting),
        Fault::Crash { down, .. }
        | Fault::CrashAtPoint { down, .. }
        | Fault::CrashAll { down, .. }
        | Fault::Restart { down, .. }
        | Fault::Move { down, .. } => Some(down),
        Fault::Skew { by, .. } | Fault::Jump { by, .. } => Some(by),
        _ => None,
    }
}

fn shortest(time: u64) -> u64 {
    time.min(MILLISECOND)
}

const fn half(time: u64) -> u64 {
    if time < 2 * MILLISECOND { time } else { time / 2 / MILLISECOND * MILLISECOND }
}

/// Rounds down to whole milliseconds, which are easier to read.
const fn whole(time: u64) -> u64 {
    if time < MILLISECOND { time } else { time / MILLISECOND * MILLISECOND }
}

const MILLISECOND: u64 = 1_000_000;
