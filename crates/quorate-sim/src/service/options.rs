//! [`Options`]: the switches of a simulation, which each seed turns on or off.

use quorate_core::Rng;
use quorate_sim_engine::Plan;

/// The names of the options. A plan stores which are on, in the upper bits of its `variant`.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Options(&'static [&'static str]);

/// The lower bits belong to [`Variant`](super::fault_plan::Variant).
const FIRST_BIT: usize = 15;

/// The largest integer of TOML has 63 bits.
const OPTIONS_MAX: usize = 63 - FIRST_BIT;

impl Options {
    pub(super) fn new(names: &'static [&'static str]) -> Self {
        assert!(names.len() <= OPTIONS_MAX, "a simulation has at most {OPTIONS_MAX} options");
        Self(names)
    }

    pub(super) const fn is_empty(self) -> bool {
        self.0.is_empty()
    }

    /// The bits of about half of the options. Adding an option doesn't change the others.
    pub(super) fn draw(self, seed: u64) -> u64 {
        let is_on = |name: &&&str| Rng::stream(seed, &format!("option {name}")).chance(500_000);
        self.0.iter().filter(is_on).fold(0, |bits, name| bits | self.bit(name))
    }

    pub(super) fn bit(self, name: &str) -> u64 {
        let Some(index) = self.0.iter().position(|known| *known == name) else {
            panic!("the simulation has no option `{name}`: list it in `Simulation::options`")
        };
        1 << (FIRST_BIT + index)
    }

    /// The options that are on in `plan`.
    pub(super) fn on_in(self, plan: &Plan<()>) -> Vec<&'static str> {
        self.0.iter().copied().filter(|name| plan.variant & self.bit(name) != 0).collect()
    }
}
