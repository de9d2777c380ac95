//! Deterministic simulation of whole quorate clusters, which checks quorate's own invariants after every event.
//!
//! The nodes run the production code: [`quorate_machine::NodeMachine`], the wire codec and the write-ahead log. Only
//! the network, disks, clocks and clients are simulated, with the faults of a plan injected into them.
//!
//! This crate tests quorate itself. Run it with `cargo xtask sim`, or through its re-export in `quorate_sim::cluster`.
//! To test your own service, use `quorate-sim`.
//!
//! # Example
//!
//! ```toml
//! [dependencies]
//! quorate-sim-cluster = { path = "../quorate/crates/quorate-sim-cluster" }
//! ```
//!
//! ```
//! use quorate_sim_cluster::{Profile, run_seed};
//!
//! fn main() {
//!     let outcome = run_seed(7, &Profile::short());
//!     assert!(outcome.failure.is_none());
//! }
//! ```

mod addresses;
mod atlas;
mod audit;
mod checks;
mod clients;
mod content;
mod departures;
mod deprecated;
mod disk_ids;
mod disk_promises;
mod failover;
mod final_checks;
mod lock_clients;
mod marks;
mod meaning;
mod minimise;
mod mutants;
mod node_action;
mod observe;
mod operation;
mod operator;
mod outcome;
mod profile;
mod program;
mod releases;
mod revision_swaps;
mod runner;
mod scenario_run;
mod scenarios;
mod script;
mod second_writes;
mod settings;
mod side_requests;
mod summary;
mod world;

pub use meaning::meaning;
pub use minimise::minimise;
pub use mutants::{MUTANTS, Mutant};
pub use operation::{Act, KvOperation};
pub use profile::Profile;
pub use runner::{Failure, Outcome, run_plan, run_seed, trace_plan};
pub use scenarios::{Scenario, scenarios};
pub use summary::{Summary, run_parallel, run_seeds};
