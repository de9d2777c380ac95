//! The tests of quorate-election.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]

mod bootstrap;
mod bootstrap_simulation;
mod cluster;
mod invariants;
mod mutants;
mod raft_paper;
#[cfg(feature = "tokio")]
mod released;
mod rollback_check;
#[cfg(feature = "tokio")]
mod running;
mod scenarios;
mod script;
mod slow;

#[cfg(feature = "tokio")]
#[path = "../../../quorate-core/tests/support/clocks.rs"]
mod clocks;
#[cfg(feature = "tokio")]
#[path = "../../../quorate-core/tests/support/loopback.rs"]
mod loopback;
