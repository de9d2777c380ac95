//! Tests of the test kit itself: it injects the faults that it promises, and finds planted bugs.

pub(crate) mod false_passes;
pub(crate) mod faults;
pub(crate) mod flawed_link;
mod link_suite;
mod pods;
pub(crate) mod replicas;
mod report;
pub(crate) mod upgrade;
