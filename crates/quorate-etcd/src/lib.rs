//! An etcd backend for quorate's distributed locks, singleton jobs and failover.
//!
//! [`EtcdLocks`] implements [`LockService`](quorate_core::LockService) with etcd leases. Use it with `quorate-lock` or
//! `quorate-failover`, instead of embedding `quorate`, if you already operate etcd and your service doesn't need
//! quorate's shared state.
//!
//! # Example
//!
//! ```toml
//! # REPOSITORY is the URL of quorate's git repository.
//! [dependencies]
//! quorate-etcd = { git = "REPOSITORY" }
//! quorate-lock = { git = "REPOSITORY" }
//! quorate-tokio = { git = "REPOSITORY" }
//! tokio = { version = "1", features = ["macros", "rt-multi-thread"] }
//! ```
//!
//! ```no_run
//! use quorate_etcd::EtcdLocks;
//! use quorate_lock::Job;
//! use quorate_tokio::StopSignals;
//!
//! #[tokio::main]
//! async fn main() -> Result<(), Box<dyn std::error::Error>> {
//!     let etcd = EtcdLocks::connect(["http://10.0.0.1:2379", "http://10.0.0.2:2379"])?;
//!     let mut signals = StopSignals::new()?; // SIGTERM or Ctrl-C
//!     let job = Job::new(etcd, "count").until(async move { signals.next().await });
//!     job.try_run(async |lock| {
//!         println!("only this node counts: {}", lock.token());
//!         lock.ends().await;
//!         Ok(())
//!     })
//!     .await?;
//!     Ok(())
//! }
//! ```
//!
//! Failover is slower over etcd than in a quorate cluster. The primary has to keep its role through an etcd leader
//! election, which can take 2 s with etcd's default settings, so a failed primary is replaced after about 10 s instead
//! of 1.5 s.
//!
//! # One cluster
//!
//! A lock could have a holder in each of two clusters, and a member that loses its disk may start one of its own. A process
//! therefore uses the cluster to which more than half of its addresses belong, and ignores any other until it restarts.
//! List the client URLs that the members advertise, because then an address counts even while its member is down. Behind a
//! load balancer, a process can't see all members, and uses the cluster that responds first.
//!
//! # Out of scope
//!
//! This backend has no fenced writes, so it can't stop a holder that was paused from writing after its lock has
//! expired. Pass the lock's fencing token to the system that you write to, and have that system reject lower tokens.
//!
//! Passwords are not supported. Authenticate with a [client certificate](EtcdLocks::connect_tls) instead.
//!
//! # Sources
//!
//! The etcd API reference: the `etcdserverpb` messages of version 3.

pub mod api;
mod cluster_check;
mod cluster_choice;
mod error;
mod locks;
mod own_locks;
mod request_stream;
mod retries_and_hedging;
mod tls;

pub use locks::EtcdLocks;
pub use tls::EtcdTls;
