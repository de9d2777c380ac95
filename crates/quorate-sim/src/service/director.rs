//! [`Director`]: an outside world that starts and removes processes, as an orchestrator does.

use std::any::Any;
use std::time::Duration;

use quorate_sim_engine::internal::EngineCommand;
use quorate_sim_engine::{Fault, Latency, PartitionShape, Seat, SeatSet};

/// An outside world that decides which processes run. Only the clients start by themselves.
///
/// Unlike a process it never crashes, and it has the true time. It may spawn tasks.
pub trait Director {
    /// Called every 10 ms.
    fn tick(&mut self, stage: &Stage<'_>);

    /// Called after each tick, and after each step of a process.
    fn take_cues(&mut self) -> Vec<Cue>;
}

/// What a [`Director`] knows about its run.
#[derive(Debug)]
pub struct Stage<'a> {
    /// The seed of the run.
    pub seed: u64,
    /// The options that are on.
    pub options: &'a [&'static str],
    /// The time since the run began.
    pub now: Duration,
    /// Whether a fault of the plan is in effect.
    pub has_fault: bool,
    /// The groups of processes that such a fault cuts off from the others. A process that is paused, or whose disk hangs,
    /// is a group of its own. So is one whose round trips exceed the default election timeout for 10 s or more.
    pub cut_off: &'a [SeatSet],
    /// Whether the faults of the plan are over.
    pub is_calm: bool,
    /// Whether the run is taking rare branches, which may refuse requests.
    pub has_rare_branches: bool,
}

/// The groups that `fault` [cuts off](Stage::cut_off) if it hits `target`.
pub(super) fn groups_cut_off(fault: &Fault, target: Option<Seat>, all: SeatSet) -> Vec<SeatSet> {
    use PartitionShape::{Bridge, Halves, One, Ring};
    match *fault {
        Fault::Partition { shape: Halves { left } | Bridge { left, .. }, .. } => {
            vec![left, all.minus(left)]
        }
        Fault::Partition { shape: Ring, .. } => all.iter().map(SeatSet::only).collect(),
        Fault::Partition { shape: One { .. }, .. }
        | Fault::Pause { .. }
        | Fault::Suspend { .. }
        | Fault::Stall { .. } => target.into_iter().map(SeatSet::only).collect(),
        Fault::Delay { from, to, latency, .. } | Fault::SlowLink { from, to, latency } => {
            let slow_both_ways = from.within(to);
            let is_lasting = fault.lasting().is_none_or(|time| time >= LASTING_DELAY);
            let is_too_slow =
                is_lasting && slow_both_ways.len() > 1 && exceeds_election_timeout(latency);
            slow_both_ways.iter().filter(|_| is_too_slow).map(SeatSet::only).collect()
        }
        _ => Vec::new(),
    }
}

/// In nanoseconds. A shorter delay leaves a stopping node at least half of its `leave_timeout`.
const LASTING_DELAY: u64 = 10_000_000_000;

/// Whether the mean round trip breaks the limit that `docs/guides/leadership.md` states.
fn exceeds_election_timeout(latency: Latency) -> bool {
    let mean = match latency {
        Latency::Exponential { low, mean } => Duration::from_nanos(low.saturating_add(mean)),
        Latency::Bimodal { fast, slow, chance } => {
            let share = f64::from(chance.min(1_000_000)) / 1e6;
            Duration::from_nanos(fast).mul_f64(1.0 - share)
                + Duration::from_nanos(slow).mul_f64(share)
        }
    };
    mean * 2 > quorate_election::Config::steady().election_min
}

/// What a [`Director`] wants.
#[derive(Debug)]
pub enum Cue {
    /// A command for the engine.
    Engine(EngineCommand),
    /// From now on, these addresses refuse connections while they have no process. The others stay silent.
    Refuse(SeatSet),
    /// A line for the timeline.
    Note(String),
}

/// Finds the director in an outside world whose type is erased.
pub(super) type AsDirector = fn(&mut dyn Any) -> &mut dyn Director;

pub(super) fn as_director<S: Director + 'static>(outside: &mut dyn Any) -> &mut dyn Director {
    outside.downcast_mut::<S>().expect("a simulation has one type of outside world")
}

#[cfg(test)]
mod tests {
    use super::*;

    const MILLISECOND: u64 = 1_000_000;

    #[test]
    fn a_delay_cuts_off_only_if_a_round_trip_exceeds_270_ms() {
        let all = SeatSet::first(3);
        let groups = |from, latency| {
            groups_cut_off(&Fault::SlowLink { from, to: all, latency }, None, all).len()
        };
        let exponential =
            |mean| Latency::Exponential { low: 35 * MILLISECOND, mean: mean * MILLISECOND };
        let bimodal =
            |chance| Latency::Bimodal { fast: 20 * MILLISECOND, slow: 1_000 * MILLISECOND, chance };
        assert_eq!(groups(all, exponential(100)), 0);
        assert_eq!(groups(all, exponential(101)), 3);
        assert_eq!(groups(all, bimodal(110_000)), 0);
        assert_eq!(groups(all, bimodal(120_000)), 3);
        assert_eq!(groups(SeatSet::first(1), exponential(200)), 0);
    }

    #[test]
    fn a_delay_cuts_off_only_if_it_lasts_10_s() {
        let all = SeatSet::first(3);
        let latency = Latency::Exponential { low: 0, mean: 1_000 * MILLISECOND };
        for (millis, groups) in [(9_999, 0), (10_000, 3)] {
            let delay = Fault::Delay { from: all, to: all, latency, lasting: millis * MILLISECOND };
            assert_eq!(groups_cut_off(&delay, None, all).len(), groups);
        }
    }
}
