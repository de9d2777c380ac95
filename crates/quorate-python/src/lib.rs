//! `quorate._native`, the private half of the Python package. `docs/guides/python.md` describes the public half.
//!
//! No Rust thread ever enters the interpreter. Python starts a `Call`, and Rust sends its events and its result to the
//! `Queue` of an event loop, or to a thread that is waiting for them. A held GIL therefore never stops the node, and the
//! interpreter can exit at any time.
#![cfg(unix)]

mod bridge;
mod connection;
mod ctl;
mod keys;
mod node;
mod process;
mod state;
mod work;

#[pyo3::pymodule(gil_used = false)]
mod _native {
    #[pymodule_export]
    use super::bridge::blocking::{Inbox, LockBlock};
    #[pymodule_export]
    use super::bridge::call::Call;
    #[pymodule_export]
    use super::bridge::fork_safety::{descriptors, note_fork, process_id};
    #[pymodule_export]
    use super::bridge::loan::Loan;
    #[pymodule_export]
    use super::bridge::log::log_lines;
    #[pymodule_export]
    use super::bridge::queue::Queue;
    #[pymodule_export]
    use super::connection::cluster::{connect, connect_url};
    #[pymodule_export]
    use super::connection::database::Database;
    #[pymodule_export]
    use super::connection::watchdog::Watchdog;
    #[pymodule_export]
    use super::connection::{finish_all_jobs, stop_all};
    #[pymodule_export]
    use super::ctl::quoratectl;
    #[pymodule_export]
    use super::keys::attempts::Attempts;
    #[pymodule_export]
    use super::keys::mirror::Mirror;
    #[pymodule_export]
    use super::keys::read_back::{first_difference, json_depth};
    #[pymodule_export]
    use super::keys::registration::Registration;
    #[pymodule_export]
    use super::keys::rows::sub_prefix;
    #[pymodule_export]
    use super::keys::transaction::TxAttempt;
    #[pymodule_export]
    use super::keys::unknown_fields::with_unknown_fields;
    #[pymodule_export]
    use super::keys::update::UpdateAttempt;
    #[pymodule_export]
    use super::keys::watch::Watch;
    #[pymodule_export]
    use super::node::Node;
    #[pymodule_export]
    use super::node::config::{
        Config, check_environment, file_variables, read_variable, variables,
    };
    #[pymodule_export]
    use super::node::merged::Merged;
    #[pymodule_export]
    use super::state::State;
    #[pymodule_export]
    use super::work::job::check_schedule;
}
