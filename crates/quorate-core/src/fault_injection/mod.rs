//! Switches for the simulator: rare branches (buggify), small limits and seeded bugs. Without the `rare` and `mutants`
//! features they are constants, which the optimiser removes.

pub(crate) mod buggify;
pub(crate) mod limit;
#[cfg(feature = "mutants")]
pub(crate) mod mutants;
