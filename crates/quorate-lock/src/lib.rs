//! Self-renewing distributed locks with fencing tokens, and jobs that run on one node at a time.
//!
//! A [`Lock`] is the guard of a held lock, whose lease is renewed in the background until you release or drop it. A
//! [`Job`] uses a lock to run work on one node, continuously, periodically or (with the `cron` feature) on a cron
//! schedule. If that node fails, another takes over. A [`Spread`] balances many jobs over the nodes, and
//! [`Jobs`] lets operators list, pause, run and cancel jobs.
//!
//! Both work over any [`LockService`](quorate_core::LockService). `quorate` and `quorate-client` already provide them
//! for a quorate cluster, so depend on this crate directly to use another backend, such as `quorate-postgres` or
//! `quorate-etcd`. [`MemoryLocks`] is an in-process backend for tests and single-instance deployments, and
//! [`check_lock_service`] is a conformance suite for a backend of your own.
//!
//! The same stores can also serve the nodes of a cluster: [`Registry`] lets them find each other, and [`LockMaster`]
//! nominates their leader.
//!
//! # Example
//!
//! ```toml
//! # REPOSITORY is the URL of quorate's git repository.
//! [dependencies]
//! quorate-lock = { git = "REPOSITORY" }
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
//!     let done = tokio::sync::Notify::new();
//!     let job = job.try_run(async |lock| {
//!         println!("the report, with token {}", lock.token());
//!         done.notify_one();
//!         Ok(())
//!     });
//!     tokio::select! {
//!         ended = job => ended?,
//!         () = done.notified() => {} // dropping the future stops the job
//!     }
//!     Ok(())
//! }
//! ```
//!
//! [`nightly_job.rs`](REPOSITORY/blob/HEAD/examples/examples/nightly_job.rs) runs a job on one of three nodes.
//!
//! # Invariants
//!
//! - **Z1** A holder relies on a lock for at most 0.8 of its TTL, counted from just before it sent the last acquire or
//!   extension that was acknowledged.
//! - **Z2** A dropped [`Lock`] is released, even if the service does not respond at first.
//! - **Z3** A job runs only while it holds its lock. When the lock is lost, the job's future is dropped.
//! - **Z4** A run that did not finish is repeated, and one that finished is not repeated within its period.
//! - **Z5** Each due time of a cron schedule starts at most one run, whatever the clocks say. A later attempt of a run
//!   repeats no recorded step.
//! - **Z6** A request to run a job now is neither lost nor doubled by a crash.
//! - **Z7** An attempt that did not succeed gives up the lock, so no later attempt has its token.
//!
//! # Out of scope
//!
//! Queueing the waiters of a lock is up to the lock service; `quorate-kv` does it for a quorate cluster. To
//! choose a primary, use `quorate-failover`.
//!
//! # Sources
//!
//! - Gray and Cheriton 1989: leases.
//! - Burrows 2006: Chubby's sequencers, which are fencing tokens.

mod change_hints;
mod conformance;
mod guard;
pub mod internal;
mod job;
mod leader_nomination;
mod memory;
mod node_discovery;
mod paused_time;
mod renewal;
mod runnable;
mod scope;
mod store_id;
mod work;

pub use conformance::lock_service::{check_lock_service, check_lock_service_pair};
pub use conformance::sources::{check_master_source, check_peer_source};
pub use guard::{Keeper, Lock, hold, keep};
pub use job::{
    CurrentRun, Job, JobError, JobSource, JobState, JobStatus, Jobs, LastSuccess, Outcome, PastRun,
    Spread,
};
#[cfg(feature = "cron")]
pub use job::{Missed, Run, Scheduled, check_schedule};
pub use leader_nomination::LockMaster;
pub use memory::MemoryLocks;
pub use node_discovery::Registry;
pub use quorate_core::{Lease, certain};
pub use renewal::{reached, refresh, renew, repeat};
pub use runnable::{BoxedWork, Runnable};
pub use store_id::store_id;
pub use work::RunError;
