//! Locks and jobs over the lock service in memory.

mod conformance;
mod jobs;
mod locks;
#[cfg(feature = "cron")]
mod scheduled;
mod sources;
