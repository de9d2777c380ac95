//! Tests of the masters.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]

mod clients;
mod cluster;
mod convergence;
mod membership;
#[cfg(feature = "tokio")]
mod running;
mod size_limit;
mod slow_line;

#[cfg(feature = "tokio")]
#[path = "../../../quorate-core/tests/support/loopback.rs"]
mod loopback;
