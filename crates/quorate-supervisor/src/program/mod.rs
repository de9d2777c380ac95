//! Runs `failover.command`, and stops it before the lease ends, whatever happens to `quorated`.
//!
//! `quorated` has a [`Program`], which starts the `supervisor` process and exchanges `messages` with it over the standard
//! input of that process. The supervisor carries out the `stop_sequence`, and a `guard` process stands in if it is killed.

mod guard;
mod handle;
mod messages;
mod simple_command;
mod spec;
mod stop_command;
mod stop_sequence;
mod supervisor;

pub use handle::Program;
pub use messages::{ProgramOrder, Report};
pub use spec::ProgramSpec;
pub use supervisor::supervise_program;
