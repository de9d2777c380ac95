//! The implementations of [`Disk`](quorate_core::Disk) that a journal runs on: a data directory, a remote
//! compare-and-swap cell for diskless nodes, and a simulated disk. A conformance suite checks the data directory
//! and the simulated disk.

pub(crate) mod conformance;
pub(crate) mod data_dir_view;
pub(crate) mod diskless;
pub(crate) mod file_disk;
mod path_error;
pub(crate) mod platform;
pub(crate) mod sim_disk;
