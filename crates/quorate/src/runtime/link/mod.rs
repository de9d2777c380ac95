//! The shared state through the node in this process (`embedded`, and the files for its topics), or through the backend
//! that a URL names (`connect`).

mod backup;
pub(crate) mod connect;
mod embedded;
mod locks;
mod prefix_changes;
mod read_in_loop;
mod state_machine;
mod watches;
mod witness_polls;

pub use self::backup::BackupError;
pub use self::connect::connect;
pub(crate) use self::embedded::Embedded;
pub use self::read_in_loop::StateCopy;
pub use self::state_machine::{ApplyError, StateMachineHandle};
pub(crate) use self::watches::NodeWatch;
pub(crate) use self::witness_polls::{poll_leader, serve_poll};
