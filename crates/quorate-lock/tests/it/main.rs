//! Locks and jobs over the lock service in memory.

#[cfg(feature = "cron")]
mod commands;
mod conformance;
mod crashes;
mod failures;
mod faulty_store;
mod jobs;
mod locks;
mod partial_outages;
#[cfg(feature = "cron")]
mod renewals;
mod scheduled;
mod sources;

#[path = "../../../quorate-core/tests/support/clocks.rs"]
mod clocks;
