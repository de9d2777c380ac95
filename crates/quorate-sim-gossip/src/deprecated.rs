//! Old names of public items, so that programs written for them still compile.

use crate::beliefs::BeliefChange;
use crate::checks::CheckedInvariants;
use crate::gossiper::Gossiper;
use crate::links::Links;
use crate::scenarios::Scenario;
use crate::sim::MembershipSim;

impl Scenario {
    /// See [`TwoClusters`](Self::TwoClusters).
    #[doc(hidden)]
    #[deprecated(note = "renamed to `TwoClusters`")]
    #[allow(non_upper_case_globals, reason = "the name was that of a variant")]
    pub const Strangers: Self = Self::TwoClusters;

    /// See [`invariants`](Self::invariants).
    #[doc(hidden)]
    #[deprecated(note = "renamed to `invariants`")]
    #[must_use]
    pub const fn promises(self) -> CheckedInvariants {
        self.invariants()
    }
}

impl<G: Gossiper> MembershipSim<G> {
    /// See [`check_invariants`](Self::check_invariants).
    #[doc(hidden)]
    #[deprecated(note = "renamed to `check_invariants`")]
    pub const fn promise(&mut self, invariants: CheckedInvariants) {
        self.check_invariants(invariants);
    }

    /// See [`wrong_beliefs`](Self::wrong_beliefs).
    #[doc(hidden)]
    #[deprecated(note = "renamed to `wrong_beliefs`")]
    #[must_use]
    pub const fn astray(&self) -> u64 {
        self.wrong_beliefs()
    }

    /// See [`wrong_beliefs_about`](Self::wrong_beliefs_about).
    #[doc(hidden)]
    #[deprecated(note = "renamed to `wrong_beliefs_about`")]
    #[must_use]
    pub fn misjudged(&self, node: u32) -> u32 {
        self.wrong_beliefs_about(node)
    }

    /// See [`live_declared_dead`](Self::live_declared_dead).
    #[doc(hidden)]
    #[deprecated(note = "renamed to `live_declared_dead`")]
    #[must_use]
    pub fn buried_alive(&self) -> usize {
        self.live_declared_dead()
    }

    /// See [`belief_changes`](Self::belief_changes).
    #[doc(hidden)]
    #[deprecated(note = "renamed to `belief_changes`")]
    pub fn sightings(&mut self) -> Vec<BeliefChange> {
        self.belief_changes()
    }

    /// See [`set_links`](Self::set_links).
    #[doc(hidden)]
    #[deprecated(note = "renamed to `set_links`")]
    pub const fn set_weather(&mut self, links: Links) {
        self.set_links(links);
    }
}
