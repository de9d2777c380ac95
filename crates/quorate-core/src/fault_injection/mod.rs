//! Switches for the simulator: rare branches (buggify) and seeded bugs. Without the `rare` and `mutants` features they
//! are constants, which the optimiser removes.

pub(crate) mod buggify;
#[cfg(feature = "mutants")]
pub(crate) mod mutants;
