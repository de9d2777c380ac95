//! Health checks for the components of a service, with liveness and readiness probes and automatic recovery.
//!
//! With the `tokio` feature, `Health::start` runs periodic checks of databases, message queues, disks, HTTP servers and
//! commands, as well as closures that can use any client library. Underneath, a sans-I/O [`Monitor`] schedules the
//! checks and derives each component's status from their results.
//!
//! The crate needs no cluster, so any service can depend on it directly. If you embed a node, use `Node::health` from
//! `quorate` instead, which also publishes the status to the other nodes.
//!
//! # Example
//!
//! ```toml
//! # REPOSITORY is the URL of quorate's git repository.
//! [dependencies]
//! quorate-health = { git = "REPOSITORY", features = ["tokio"] }
//! tokio = { version = "1", features = ["macros", "rt-multi-thread"] }
//! ```
//!
//! ```
//! # #[cfg(feature = "tokio")]
//! use quorate_health::{Check, Health, Probe, Recovery};
//!
//! # #[cfg(not(feature = "tokio"))] fn main() {}
//! # #[cfg(feature = "tokio")]
//! #[tokio::main(flavor = "current_thread")]
//! async fn main() {
//!     let health = Health::start();
//!     health.add(Check::postgres("db", "127.0.0.1:5432").critical());
//!     let restart = Recovery::exec("systemctl restart redis");
//!     health.add(Check::redis("cache", "127.0.0.1:6379").recover(restart));
//!     health.add(Check::disk("data", "/var/lib").free_at_least(1 << 30));
//!     assert_eq!(health.overall().total_components, 3);
//!     let (ready, text) = health.answer(Probe::Ready); // for any web framework
//!     assert!(!ready, "{text}"); // the database has not been checked yet
//! }
//! ```
//!
//! [`restart_a_child.rs`](REPOSITORY/blob/HEAD/examples/examples/restart_a_child.rs) restarts a child process when it
//! crashes.
//!
//! # Invariants
//!
//! - **H1** A component becomes unhealthy only after the configured number of consecutive failures, and healthy only
//!   after the configured number of consecutive successes.
//! - **H2** A check has at most one run in progress, and only the result of that run counts.
//! - **H3** After three intervals without a result, a component's status is unknown.
//! - **H4** An unhealthy critical component makes the service unhealthy, an unknown critical component makes it
//!   unknown, and any other problem makes it degraded.
//! - **H5** A component is recovered only while it is unhealthy, by one recovery at a time, and at most 3 times in 10
//!   minutes. Components with the same recovery command share these limits.
//! - **H6** Only a component that is marked `alive` can cause the process to be restarted.
//! - **H7** (with `tokio`) A check that hangs fails at its timeout and delays no other check.
//! - **H8** (with `tokio`) When a command ends, so does everything that it started, even if this process is killed.
//!   Only a successful recovery may leave processes in the background. A process that has detached with `setsid` also
//!   keeps running.
//!
//! # Out of scope
//!
//! `quorate-api` serves the probes over HTTP, `quorate` gossips a node's health to its peers, and `quorate-failover`
//! chooses a primary.
//!
//! # Sources
//!
//! The default thresholds are those of `haproxy` (`fall 3`, `rise 2`). The server checks follow each protocol's
//! documentation, which is cited in the files under `running/servers`.

pub mod internal;
mod monitor;
mod overall;
mod probe;
mod recovery_limit;
#[cfg(feature = "tokio")]
mod running;
mod settings;
mod status;
mod status_transitions;

pub use monitor::{Input, Monitor, Output, Run};
pub use overall::{ComponentHealth, Overall, overall_status};
pub use probe::Probe;
#[cfg(feature = "tokio")]
pub use running::{
    Check, CheckResult, Checker, DiskCheck, Health, InvalidCheck, Recovery, check_checker,
};
pub use settings::Settings;
pub use status::{ComponentType, Finding, HealthStatus};
