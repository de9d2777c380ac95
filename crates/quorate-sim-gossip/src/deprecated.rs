//! The old names of renamed items, so that programs written for them keep compiling.

use quorate_core::renamed;

use crate::beliefs::BeliefChange;
use crate::checks::CheckedInvariants;
use crate::gossiper::Gossiper;
use crate::links::Links;
use crate::scenarios::Scenario;
use crate::sim::MembershipSim;

impl Scenario {
    renamed!(const Strangers = TwoClusters);
    renamed!(#[must_use] const fn promises(self) -> CheckedInvariants = invariants);
}

impl<G: Gossiper> MembershipSim<G> {
    renamed!(const fn promise(&mut self, invariants: CheckedInvariants) = check_invariants);
    renamed!(#[must_use] const fn astray(&self) -> u64 = wrong_beliefs);
    renamed!(#[must_use] fn misjudged(&self, node: u32) -> u32 = wrong_beliefs_about);
    renamed!(#[must_use] fn buried_alive(&self) -> usize = live_declared_dead);
    renamed!(fn sightings(&mut self) -> Vec<BeliefChange> = belief_changes);
    renamed!(const fn set_weather(&mut self, links: Links) = set_links);
}
