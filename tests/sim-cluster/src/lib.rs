//! Deterministic simulation of whole quorate clusters, which checks quorate's own invariants after every event.
//!
//! The nodes run the production code: [`quorate_machine::NodeMachine`], the wire codec and the write-ahead log. Only
//! the network, disks, clocks and clients are simulated, with the faults of a plan injected into them.
//!
//! This crate tests quorate itself. Run it with `cargo xtask sim`. To test your own service, use `quorate-sim`.

mod campaign;
mod checks;
mod clients;
mod node;
mod settings;
mod world;

pub use campaign::invariant_meanings::meaning;
pub use campaign::minimise::minimise;
pub use campaign::profile::Profile;
pub use campaign::runner::{Failure, Outcome, run_plan, run_seed, trace_plan};
pub use campaign::scenarios::{Scenario, scenarios};
pub use campaign::seeded_bugs::{MUTANTS, Mutant};
pub use campaign::summary::{Summary, run_parallel, run_seeds};
pub use clients::operation::{Act, KvOperation};
