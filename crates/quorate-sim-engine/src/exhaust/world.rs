//! [`SmallWorld`]: the interface between the model checker and a world.

use crate::world::Violation;

/// A world that is small enough to visit all its states.
pub trait SmallWorld {
    /// Everything that affects future actions and checks.
    type State: Clone;
    /// A possible event.
    type Action;

    /// The initial state.
    fn initial(&mut self) -> Self::State;

    /// Adds the possible actions of `state` to `out`. Their order must depend only on `state`.
    fn actions(&mut self, state: &Self::State, out: &mut Vec<Self::Action>);

    /// The state after `action`; `None` if it lies beyond the bounds of the world.
    fn apply(&mut self, state: &Self::State, action: &Self::Action) -> Option<Self::State>;

    /// Checks the invariants in `state`.
    fn check(&self, state: &Self::State) -> Result<(), Violation>;

    /// Describes `action`, as a line of a counterexample.
    fn describe(&self, action: &Self::Action) -> String;

    /// Identifies `state`. States with different futures need different fingerprints; otherwise the
    /// search may miss a violation. Needlessly different fingerprints only cost time.
    fn fingerprint(&mut self, state: &Self::State) -> u128;
}
