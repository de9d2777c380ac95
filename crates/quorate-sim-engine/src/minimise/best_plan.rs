//! Minimiser: the best plan so far, and the test whether a smaller one still fails.

use super::{Goal, GoesOn, Minimised, Run};
use crate::plan::Plan;
use crate::world::Violation;

/// The state of the search.
pub(super) struct Search<'a, O> {
    run: Run<'a, O>,
    goes_on: GoesOn<'a>,
    runs: u64,
    runs_max: u64,
    is_over: bool,
    /// The violation to reproduce.
    wanted: Violation,
    pub(super) best: Plan<O>,
    violation: Violation,
    /// When the best plan fails.
    pub(super) nanos: u64,
    /// How many random numbers each candidate is tried with.
    pub(super) dice: u32,
    /// The original length of the calm phase, restored at the end.
    calm_lasting: u64,
    /// The last value of [`Plan::dice`] that was tried; zero means the random numbers of the seed.
    dice_last: u64,
}

impl<'a, O: Clone + PartialEq> Search<'a, O> {
    /// Starts the search at `plan`; `None` if the plan does not fail.
    pub(super) fn new(
        mut run: Run<'a, O>,
        goes_on: GoesOn<'a>,
        runs_max: u64,
        plan: &Plan<O>,
    ) -> Option<Self> {
        let report = run(plan);
        let violation = report.violation?;
        let mut best = plan.clone();
        if report.nanos < plan.calm_at {
            // The violation precedes the calm phase, so runs can end where the phase would begin.
            best.calm_lasting = 0;
        }
        Some(Self {
            run,
            goes_on,
            runs: 1,
            runs_max,
            is_over: false,
            wanted: violation.clone(),
            best,
            calm_lasting: plan.calm_lasting,
            violation,
            nanos: report.nanos,
            dice: 1,
            dice_last: plan.dice,
        })
    }

    /// Whether the limit of the search is reached.
    pub(super) const fn is_over(&self) -> bool {
        self.is_over
    }

    pub(super) const fn size(&self) -> (usize, usize, u8, u64) {
        let plan = &self.best;
        (plan.faults.len(), plan.operations.len(), plan.nodes, plan.calm_at)
    }

    pub(super) const fn reaches(&self, goal: Goal) -> bool {
        self.best.faults.len() <= goal.faults && self.best.operations.len() <= goal.operations
    }

    /// Replaces the best plan by `candidate` if the candidate fails in the same way, with its own
    /// random numbers or with some others.
    pub(super) fn attempt(&mut self, mut candidate: Plan<O>) -> bool {
        for turn in 0..self.dice {
            if turn > 0 {
                self.dice_last += 1;
                candidate.dice = self.dice_last;
            }
            if self.fails(&candidate) {
                self.best = candidate;
                self.truncate();
                return true;
            }
        }
        false
    }

    /// As [`Self::attempt`], but with random numbers that were not tried before.
    pub(super) fn attempt_with_new_dice(&mut self, mut candidate: Plan<O>) -> bool {
        self.dice_last += 1;
        candidate.dice = self.dice_last;
        let fails = self.fails(&candidate);
        if fails {
            self.best = candidate;
            self.truncate();
        }
        fails
    }

    /// Whether `candidate` violates the same invariant. Then also stores the violation and its
    /// time.
    fn fails(&mut self, candidate: &Plan<O>) -> bool {
        if self.is_over || self.runs >= self.runs_max || !(self.goes_on)() {
            self.is_over = true;
            return false;
        }
        self.runs += 1;
        let report = (self.run)(candidate);
        match report.violation {
            Some(violation) if is_same(&violation, &self.wanted) => {
                self.violation = violation;
                self.nanos = report.nanos;
                true
            }
            _ => false,
        }
    }

    /// Removes faults and operations after the violation, if the plan still fails without them.
    /// Even they can matter: copies of disks are kept only if some fault restores one, and the
    /// steps of wrong clocks are spread over the length of the run.
    /// Leaves some time after the violation, because a smaller plan may fail a little later.
    pub(super) fn truncate(&mut self) {
        let nanos = self.nanos;
        if nanos >= self.best.calm_at {
            return;
        }
        let mut shorter = self.best.clone();
        shorter.faults.retain(|planned| planned.at <= nanos);
        shorter.operations.retain(|planned| planned.at <= nanos);
        let slack = (nanos / 4).max(SLACK);
        shorter.calm_at = shorter.calm_at.min(nanos.saturating_add(slack));
        if shorter != self.best && self.fails(&shorter) {
            self.best = shorter;
        }
    }

    pub(super) fn finish(self) -> Minimised<O> {
        Minimised {
            plan: Plan { calm_lasting: self.calm_lasting, ..self.best },
            violation: self.violation,
            nanos: self.nanos,
            runs: self.runs,
            is_unfinished: self.is_over,
        }
    }
}

/// Half a second.
const SLACK: u64 = 500_000_000;

/// Whether both violations have the same cause. Panics are compared by the first line of their
/// messages, without numbers; other violations by their invariants.
fn is_same(one: &Violation, other: &Violation) -> bool {
    let words = |violation: &Violation| -> String {
        let line = violation.message.lines().next().unwrap_or_default();
        line.chars().filter(|letter| !letter.is_ascii_digit()).collect()
    };
    one.invariant == other.invariant
        && (one.invariant != Violation::PANIC || words(one) == words(other))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn panics_are_compared_by_message_other_violations_by_invariant() {
        let panic = |text: &str| Violation::new(Violation::PANIC, text);
        assert!(is_same(&panic("index 3 of 2\nmore"), &panic("index 17 of 5")));
        assert!(!is_same(&panic("index 3 of 2"), &panic("overflow")));
        assert!(is_same(&Violation::new("E1", "n1"), &Violation::new("E1", "n2")));
        assert!(!is_same(&Violation::new("E1", "n1"), &Violation::new("E3", "n1")));
    }
}
