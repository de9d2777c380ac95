//! Leader election, singleton jobs and locks with fencing tokens for pods, with nothing but the Kubernetes API.
//!
//! [`KubernetesLocks`] implements [`LockService`](quorate_core::LockService) with Leases and `ConfigMap`s. Use it with
//! `quorate-lock` or `quorate-failover` in a plain Deployment that needs no cluster of its own, or let the nodes of
//! `quorate` find each other through it.
//!
//! # Example
//!
//! ```toml
//! # REPOSITORY is the URL of quorate's git repository.
//! [dependencies]
//! quorate-kubernetes = { git = "REPOSITORY" }
//! quorate-lock = { git = "REPOSITORY" }
//! quorate-tokio = { git = "REPOSITORY" }
//! tokio = { version = "1", features = ["macros", "rt-multi-thread"] }
//! ```
//!
//! ```no_run
//! use quorate_kubernetes::KubernetesLocks;
//! use quorate_lock::Job;
//! use quorate_tokio::StopSignals;
//!
//! #[tokio::main]
//! async fn main() -> Result<(), Box<dyn std::error::Error>> {
//!     let mut signals = StopSignals::new()?; // SIGTERM or Ctrl-C
//!     let job = Job::new(KubernetesLocks::connect().await?, "controller");
//!     let job = job.until(async move { signals.next().await });
//!     job.try_run(async |lock| {
//!         println!("this pod leads, with the fencing token {}", lock.token());
//!         lock.ends().await;
//!         Ok(())
//!     })
//!     .await?;
//!     Ok(())
//! }
//! ```
//!
//! The pod's service account needs the permissions in [`RBAC`]. They cover all Leases and `ConfigMap`s of the namespace,
//! because Kubernetes cannot restrict `create` or `watch` to a prefix. If your program selects a version feature of
//! `k8s-openapi` other than `latest`, turn off the default features of this crate.
//!
//! # How it works
//!
//! A lock is a Lease, and a record is a `ConfigMap`. Both carry the label `app.kubernetes.io/managed-by=quorate`. Their
//! names begin with `quorate-`, and every byte other than `a-z` and `0-9` takes three of the 253 characters that a name
//! may have. Each write names the `resourceVersion` that it replaces, so of two racing writers only one succeeds. A renewal
//! instead is a patch that tests the holder's token.
//!
//! The API server doesn't expire Leases. A process takes over a lock once it has seen the Lease unchanged for a whole TTL
//! on its own clock, so wall clocks don't matter. A process that has just started therefore always waits for one TTL.
//! So does its first query for a job whose Lease is overdue. If the TTL is above a minute, that query names the last
//! holder instead.
//!
//! A process sends up to 16 requests at a time, each of which may take 5 s. Renewals wait behind none of them, and a
//! `429` delays only its own request. If nothing at all is answered, the process opens new connections, because the
//! pooled ones may be dead. With a credential plugin, it uses the old ones until the plugin has run again.
//!
//! With a kubeconfig, `HTTPS_PROXY` and `NO_PROXY` apply. Connecting makes `ring` the default crypto provider of rustls,
//! unless your program has installed one before.
//!
//! When a client certificate expires, a request fails, and the process then reads the certificate's file or runs the
//! plugin again, at most every 5 s. The kubeconfig itself is read only once, so renewing a certificate that is embedded
//! in it takes a restart.
//!
//! Fencing tokens come from a counter in the Lease `quorate.tokens`. They never fall below the Unix time in microseconds,
//! so they keep rising in a new namespace or Kubernetes cluster, unless the clocks are set back. **Don't delete these
//! objects while pods are running**, or a lock could have two holders.
//!
//! # Out of scope
//!
//! Kubernetes can't fence your writes, so pass the token to the system that you write to, and have it reject lower ones.
//! Each acquisition costs five requests and each renewal one, which suits dozens of locks rather than thousands. The Lease
//! of a process that crashed stays until its lock is used again.
//!
//! # Sources
//!
//! The Kubernetes documentation: "API Concepts" (resource versions, conflicts and watches), "Leases", "Object Names and
//! IDs", and "API Priority and Fairness".

mod api;
mod connections;
mod locks;
mod objects;
mod renewal;
mod tokens;
mod watch_cache;

pub use locks::KubernetesLocks;

/// A manifest with a service account and the permissions that [`KubernetesLocks`] needs:
///
/// ```yaml
#[doc = include_str!("rbac.yaml")]
/// ```
pub const RBAC: &str = include_str!("rbac.yaml");
