//! Minimiser: shrinks a failing plan by running the other steps in rounds.

use quorate_core::Rng;

use crate::minimise::best_plan::Search;
use crate::minimise::{Minimised, Minimiser, arguments, sample, subsets, times};
use crate::plan::Plan;

impl<'a, O: Clone + PartialEq> Minimiser<'a, O> {
    /// The smallest failing plan that was found; `None` if `plan` does not fail.
    pub fn minimise(self, plan: &Plan<O>) -> Option<Minimised<O>> {
        let Self { run, simpler, goes_on, runs_max, goal } = self;
        let mut search = Search::new(run, goes_on, runs_max, plan)?;
        search.truncate();
        // With constant latencies and without rare branches, a removal changes less of the
        // remaining run.
        search.dice = DICE_ENOUGH;
        arguments::simplify_latencies(&mut search);
        subsets::keep_last(&mut search);
        let mut rng = Rng::stream(plan.seed, "minimise");
        // Starts with few random numbers to remove most of the plan quickly, then tries more for
        // the rest.
        for dice in DICE {
            search.dice = dice;
            shrink(&mut search);
            sample::sample(&mut search, &mut rng, goal, SAMPLES * dice);
            search.dice = dice.min(DICE_ENOUGH);
            shrink(&mut search);
            if search.reaches(goal) && dice >= DICE_ENOUGH {
                break;
            }
        }
        search.dice = 1;
        arguments::faults(&mut search);
        arguments::operations(&mut search, &simpler);
        arguments::simplify_latencies(&mut search);
        search.dice = DICE_ENOUGH;
        subsets::faults(&mut search);
        subsets::operations(&mut search);
        times::end_soon(&mut search);
        Some(search.finish())
    }
}

/// Removes parts of the plan until no removal helps.
fn shrink<O: Clone + PartialEq>(search: &mut Search<'_, O>) {
    loop {
        let before = search.size();
        subsets::faults(search);
        subsets::operations(search);
        subsets::nodes(search);
        times::earlier(search);
        if search.size() == before || search.is_over() {
            break;
        }
    }
}

/// How many random numbers (values of [`Plan::dice`]) each candidate is tried with, per round.
const DICE: [u32; 4] = [1, 4, 12, 36];

/// How many random samples may fail in a row, per value of `dice` in the round.
const SAMPLES: u32 = 300;

/// Enough values of `dice` once the goal is reached.
const DICE_ENOUGH: u32 = 4;
