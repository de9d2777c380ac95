//! Leadership without an election: a source outside the cluster names the master.
//!
//! [`Mastership`] decides which node leads, and explains why that is safe.
//! [`Replicated`](crate::Replicated) combines it with the log and a state machine.
//!
//! A node that was down during a membership change may know too few voters to take over from a failed master. Name one
//! that was running instead.

mod io;
mod leadership_impl;
mod mastership;
mod message;
mod next_step;

pub use io::{MastershipInput, MastershipOutput};
pub use mastership::Mastership;
pub use message::{MastershipMessage, Stance};
