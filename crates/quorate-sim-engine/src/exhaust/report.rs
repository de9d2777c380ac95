//! The results of the model checker: counts and counterexamples.

use std::fmt;

use crate::world::Violation;

/// The size of the search.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Counts {
    /// Distinct states.
    pub states: u64,
    /// Actions followed, including those to known states.
    pub transitions: u64,
    /// Actions that led beyond the bounds of the world and were not followed.
    pub beyond: u64,
    /// States without a successor.
    pub finals: u64,
    /// The most actions on a shortest path to a state.
    pub depth: u32,
}

impl fmt::Display for Counts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} states, {} transitions ({} more left the bounds), depth {}, {} final",
            self.states, self.transitions, self.beyond, self.depth, self.finals
        )
    }
}

/// The shortest sequence of actions to a state that violates an invariant.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Counterexample {
    /// The violation.
    pub violation: Violation,
    /// A description of each action, in order.
    pub actions: Vec<String>,
    /// For each action, its index among the actions of its state, for [`replay`](super::replay).
    pub path: Vec<u32>,
}

impl fmt::Display for Counterexample {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Violation { invariant, message } = &self.violation;
        write!(f, "{invariant} violated after {} actions: {message}", self.actions.len())?;
        for (number, action) in self.actions.iter().enumerate() {
            write!(f, "\n  {:>2}. {action}", number + 1)?;
        }
        Ok(())
    }
}

/// The result of [`explore`](super::explore).
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Exploration {
    /// The size of the search.
    pub counts: Counts,
    /// Whether all states within the bounds were visited; false if a limit or a violation ended the
    /// search.
    pub complete: bool,
    /// The counterexample that ended the search.
    pub broken: Option<Counterexample>,
}

impl fmt::Display for Exploration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let extent = if self.complete { "all states visited" } else { "stopped early" };
        write!(f, "{extent}: {}", self.counts)?;
        if let Some(broken) = &self.broken {
            write!(f, "\n{broken}")?;
        }
        Ok(())
    }
}
