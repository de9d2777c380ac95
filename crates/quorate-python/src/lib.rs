//! `quorate._native`, the private half of the Python package. `docs/guides/python.md` describes the public half.
//!
//! No Rust thread ever enters the interpreter. Python starts a `Call`, and Rust sends its events and its result to the
//! `Queue` of an event loop, or to a thread that is waiting for them. A held GIL therefore never stops the node, and the
//! interpreter can exit at any time.
#![cfg(unix)]

mod attempts;
mod blocking;
mod bridge;
mod config;
mod connect;
mod connection;
mod ctl;
mod database;
mod fork_safety;
mod job;
mod job_commands;
mod loan;
mod log;
mod merged;
mod mirror;
mod node;
mod offer;
mod queue;
mod registration;
mod shared_task;
mod state;
mod transaction;
mod update;
mod value;
mod watch;
mod watchdog;

#[pyo3::pymodule(gil_used = false)]
mod _native {
    #[pymodule_export]
    use super::attempts::Attempts;
    #[pymodule_export]
    use super::blocking::{Inbox, LockBlock};
    #[pymodule_export]
    use super::bridge::Call;
    #[pymodule_export]
    use super::config::{Config, check_environment, variables};
    #[pymodule_export]
    use super::connect::{connect, connect_url};
    #[pymodule_export]
    use super::connection::{finish_all_jobs, stop_all};
    #[pymodule_export]
    use super::ctl::quoratectl;
    #[pymodule_export]
    use super::database::Database;
    #[pymodule_export]
    use super::fork_safety::{descriptors, note_fork, process_id};
    #[pymodule_export]
    use super::job::check_schedule;
    #[pymodule_export]
    use super::loan::Loan;
    #[pymodule_export]
    use super::log::log_lines;
    #[pymodule_export]
    use super::merged::Merged;
    #[pymodule_export]
    use super::mirror::Mirror;
    #[pymodule_export]
    use super::node::Node;
    #[pymodule_export]
    use super::queue::Queue;
    #[pymodule_export]
    use super::registration::Registration;
    #[pymodule_export]
    use super::state::State;
    #[pymodule_export]
    use super::transaction::TxAttempt;
    #[pymodule_export]
    use super::update::UpdateAttempt;
    #[pymodule_export]
    use super::watch::Watch;
    #[pymodule_export]
    use super::watchdog::Watchdog;
}
