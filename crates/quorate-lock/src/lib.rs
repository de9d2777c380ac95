//! Locks that extend themselves, and jobs that run on one node only.
//!
//! Everything here works over any [`LockService`](quorate_core::LockService): the shared state of
//! quorate, its client, or another store. [`MemoryLocks`] is a service within one process, for tests
//! and for programs that run only once.
//!
//! # Example
//!
//! ```toml
//! [dependencies]
//! quorate-lock = { path = "../quorate/crates/quorate-lock" }
//! tokio = { version = "1", features = ["macros", "rt-multi-thread", "sync"] }
//! ```
//!
//! ```
//! use std::time::Duration;
//!
//! use quorate_lock::{Job, MemoryLocks};
//!
//! #[tokio::main]
//! async fn main() -> Result<(), Box<dyn std::error::Error>> {
//!     let job = Job::new(MemoryLocks::new(), "report").every(Duration::from_secs(3600));
//!     let done = &tokio::sync::Notify::new();
//!     let job = job.run(|lock| async move {
//!         println!("the report, with token {}", lock.token());
//!         done.notify_one();
//!     });
//!     tokio::select! {
//!         ended = job => ended?,
//!         () = done.notified() => {} // ends the job, because its future is dropped
//!     }
//!     Ok(())
//! }
//! ```
//!
//! `examples/examples/nightly_job.rs` runs a job on one of three nodes.
//!
//! # Invariants
//!
//! - **Z1** A holder relies on a lock for at most 0.8 of its time to live since the moment before the
//!   last confirmed acquire or extension was sent.
//! - **Z2** A dropped [`Lock`] is released, even if the service does not respond at first.
//! - **Z3** A job runs only under its lock. When the lock is lost, its future is dropped.
//! - **Z4** A run that did not end is repeated, and one that ended is not repeated within its period.
//! - **Z5** Each due time of a calendar has one run that succeeds. A later attempt repeats no recorded step.
//!
//! # Not here
//!
//! The queue of a lock (`quorate-dist-state`) and the choice of a primary (`quorate-failover`).
//!
//! # Sources
//!
//! Gray and Cheriton 1989 (leases); Burrows 2006 (Chubby: sequencers, which are fencing tokens).

#[cfg(feature = "cron")]
mod calendar;
mod conformance;
mod job;
#[cfg(feature = "cron")]
mod ledger;
mod lock;
mod memory;
mod panics;
mod renewal;
#[cfg(feature = "cron")]
mod run;
#[cfg(feature = "cron")]
mod scheduled;

pub use conformance::{check_lock_service, check_lock_service_pair};
pub use job::Job;
pub use lock::{Keeper, Lock, hold, keep};
pub use memory::MemoryLocks;
pub use quorate_core::{Lease, certain};
pub use renewal::{reached, refresh, renew, repeat};
#[cfg(feature = "cron")]
pub use run::{Run, RunError};
#[cfg(feature = "cron")]
pub use scheduled::{Missed, Scheduled};
