//! Deterministic simulation of the whole product: a service that uses the features of quorate together, on real nodes and
//! clients, with an orchestrator and an operator.
//!
//! This crate tests quorate itself. Run it with `cargo xtask sim --scenario product`; the module [`product`] describes
//! it. A run replays exactly only in a build with `--cfg tokio_unstable`, which that command uses.
//!
//! # Example
//!
//! ```
//! let run = quorate_sim_deployment::run(7);
//! assert!(run.violation.is_none(), "{run}");
//! ```
//!
//! # Invariants
//!
//! - **I1** One writer: once a later attempt has begun, an earlier one neither runs nor writes, whichever handle it uses.
//! - **I2** Nothing acknowledged is lost or doubled, except in a disaster, for which more members must be down or
//!   unreachable at once than the manual allows. All ready pods belong to one cluster.
//! - **I3** A read shows a state that existed, and a mirror catches up or fails.
//! - **I4** A command that returned `Ok` is obeyed.
//! - **I5** The status and `can-stop` are true, and an outage yields an error and a remedy.
//! - **I6** A graceful stop costs nothing: no failed request, no counted failure and no timeout.
//! - **I7** After the faults, everything works and comes to rest.
//! - **I8** A key with a TTL exists until its deadline, and never afterwards.
//! - **I9** A job, role, lock or key that is free and wanted is taken promptly, however long its intervals are.
//!
//! # Out of scope
//!
//! Threads, TLS, the HTTP API, PostgreSQL and state machines of your own.

pub mod product;

use std::fmt;
use std::time::Duration;

/// The seeded bugs that this simulation finds: a few for each invariant.
pub const MUTANTS: &[&str] = &[
    "can-stop-judges-raft",
    "downtime-extends-ttl",
    "drain-fails-lock-waits",
    "failover-sleeps-on-lost-write",
    "failure-keeps-lock",
    "forget-trusts-the-watch",
    "hint-repeats",
    "interruption-is-failure",
    "job-not-recorded",
    "mirror-splits-transaction",
    "pause-loses-cluster",
    "program-outlives-role",
    "received-piece-zeroed",
    "request-undoes-pause",
    "scope-does-not-fence",
    "spread-keeps-dead-members",
    "spread-never-hands-over",
    "streamed-replay-skips-commands",
    "summary-judges-raft",
    "transaction-reruns-unknown-commit",
    "transaction-skips-read-check",
    "update-restarts-ttl",
    "watch-without-gap",
    "work-outlives-lock",
];

/// The result of one seed. It displays as the timeline of the run.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Run {
    /// What went wrong first.
    pub violation: Option<String>,
    /// The steps, pods, leaders and configurations, with their times.
    pub timeline: Vec<String>,
    /// How many pods were started.
    pub pods: usize,
    /// How many calls succeeded.
    pub calls: u64,
    /// The longest that a write was held up during rollouts and scaling without a fault.
    pub longest_pause: Duration,
}

/// Runs the simulation that `seed` describes, up to its first violation.
#[must_use]
pub fn run(seed: u64) -> Run {
    product::search(&product::plan(seed, &[])).run
}

impl fmt::Display for Run {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for line in &self.timeline {
            writeln!(f, "{line}")?;
        }
        f.write_str(self.violation.as_deref().unwrap_or("no invariant was violated"))
    }
}
