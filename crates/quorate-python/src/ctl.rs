//! `quoratectl`, for the wheel's console script.

use std::ffi::OsString;

use pyo3::prelude::*;

/// Runs one command, and returns its exit code.
#[pyfunction]
pub(crate) fn quoratectl(py: Python<'_>, launcher: Vec<OsString>, arguments: Vec<OsString>) -> u8 {
    py.detach(|| quorate_ctl::run(launcher, arguments))
}
