//! Locks and jobs over the lock service in memory.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod admission;
#[cfg(feature = "cron")]
mod commands;
mod conformance;
mod crashes;
mod failures;
mod forgetting;
mod jobs;
mod locks;
mod partial_outages;
#[cfg(feature = "cron")]
mod renewals;
mod scheduled;
mod sources;
mod spread;
mod thread_work;
mod watches;

#[path = "../../../quorate-core/tests/support/clocks.rs"]
mod clocks;
#[path = "../../../quorate-core/tests/support/faulty_store.rs"]
mod faulty_store;
