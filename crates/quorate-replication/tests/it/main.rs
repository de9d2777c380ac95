//! Tests of the replicated log.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]

mod cluster;
mod faults;
mod format;
mod harness;
mod invariants;
mod journal;
mod lag;
mod lease;
mod ledger;
mod levels;
mod limits;
mod membership;
mod mutants;
mod named_master;
mod papers;
#[cfg(feature = "tokio")]
mod running;
mod scenarios;
mod snapshot_resume;
mod state_digests;
mod trio;
mod witness;

#[cfg(feature = "tokio")]
#[path = "../../../quorate-core/tests/support/clocks.rs"]
mod clocks;
#[cfg(feature = "tokio")]
#[path = "../../../quorate-core/tests/support/loopback.rs"]
mod loopback;
