//! Simulates replicated state machines.
//!
//! [`state_machine()`] and [`replicas()`] run your own state machine on quorate's consensus under faults, and
//! `upgrade()` (with the feature `service`) deploys a new build of it.

mod reference_copy;
mod replica;
mod replicas;
mod state_machine;
#[cfg(feature = "service")]
mod upgrade;

pub use replica::{Replica, ReplicaInput, ReplicaMessage, ReplicaOutput};
pub use replicas::replicas;
pub use state_machine::state_machine;
#[cfg(feature = "service")]
pub use upgrade::{Rollout, upgrade};
