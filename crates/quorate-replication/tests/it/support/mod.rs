//! The harnesses and simulated clusters on which the tests run.

pub(crate) mod cluster;
pub(crate) mod faults;
pub(crate) mod harness;
pub(crate) mod journal;
pub(crate) mod ledger;
pub(crate) mod trio;
