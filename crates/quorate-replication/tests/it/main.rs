//! Tests of the replicated log.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]

mod detached_snapshots;
mod format;
mod invariants;
mod lag;
mod large_states;
mod lease;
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
mod witness;

#[cfg(feature = "tokio")]
#[path = "../../../quorate-core/tests/support/clocks.rs"]
mod clocks;
#[cfg(feature = "tokio")]
#[path = "../../../quorate-core/tests/support/loopback.rs"]
mod loopback;
mod support;
