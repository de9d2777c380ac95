//! The simulated clients of the cluster.
//!
//! They carry out the operations of a plan, with timeouts and retries, and record the history that is checked for
//! linearizability at the end of the run.

mod describe;
pub(crate) mod final_checks;
pub(crate) mod key_value;
pub(crate) mod linearization_points;
pub(crate) mod locks;
pub(crate) mod operation;
mod revision_swaps;
mod second_writes;
mod side_requests;
mod try_outcome;
