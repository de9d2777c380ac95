//! Simulates replicated state machines and whole clusters.
//!
//! [`state_machine()`] and [`replicas()`] run your own state machine on quorate's consensus under faults, and
//! `upgrade()` (with the feature `service`) deploys a new build of it. The other items are the proofs of quorate itself: [`run_seed`] simulates complete nodes and checks their invariants, and
//! [`exhaust()`] model checks the election and the replication.

mod reference_copy;
mod replica;
mod replicas;
mod state_machine;
#[cfg(feature = "service")]
mod upgrade;

pub use quorate_sim_cluster::*;
pub use quorate_sim_models::*;
pub use replica::{Replica, ReplicaInput, ReplicaMessage, ReplicaOutput};
pub use replicas::replicas;
pub use state_machine::state_machine;
#[cfg(feature = "service")]
pub use upgrade::{Rollout, upgrade};
