//! `quorate._native`, the private half of the Python package. `docs/PYTHON.md` describes the public half.
//!
//! No Rust thread ever enters the interpreter. Python starts a `Call`, and Rust puts its events and its result into a
//! `Queue`, whose socket the event loop watches. A held GIL therefore never stops the node, and the interpreter can exit
//! at any time.
#![cfg(unix)]

mod bridge;
mod config;
mod fork_safety;
mod loan;
mod log;
mod node;
mod state;
mod value;

#[pyo3::pymodule(gil_used = false)]
mod _native {
    #[pymodule_export]
    use super::bridge::{Call, Queue};
    #[pymodule_export]
    use super::config::{Config, check_environment, variables};
    #[pymodule_export]
    use super::fork_safety::descriptors;
    #[pymodule_export]
    use super::loan::Loan;
    #[pymodule_export]
    use super::log::log_lines;
    #[pymodule_export]
    use super::node::Node;
    #[pymodule_export]
    use super::state::{State, Watch, check_schedule, connect};
}
