//! Leadership without an election: a source outside the cluster names the master.
//!
//! [`Mastership`] decides which node leads, and explains why that is safe.
//! [`Replicated`](crate::Replicated) combines it with the log and a state machine.

mod io;
mod leadership_impl;
mod mastership;
mod message;
mod next_step;

pub use io::{MastershipInput, MastershipOutput};
pub use mastership::Mastership;
pub use message::{MastershipMessage, Stance};
