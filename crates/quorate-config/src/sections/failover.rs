//! The section `[failover]`: the role of this node, and when the primary is replaced.

use std::time::Duration;

use quorate_failover::{FailoverPolicy, FailoverRole, HANDOVER};
use serde::{Deserialize, Serialize};

use crate::secret::Secret;

/// Failover: one of the nodes is the primary.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct FailoverConfig {
    /// Enable failover on this node. Needs the shared state.
    pub enabled: bool,
    /// The part that this node takes: primary, secondary or standby. Default secondary.
    pub role: FailoverRole,
    /// Whether this node may take over by itself. Default on. Off: failover is manual.
    pub auto_failover_enabled: bool,
    /// The number of intervals without a sign of life after which the primary is replaced. Default 3.
    pub failure_threshold: u32,
    /// The interval; absent: 250 ms, 500 ms or 5 s for `election.timing` `fast`, `lan` or `wan`, or more for
    /// a longer election timeout. With `failover.command`, it and the threshold default to a lease of 9.4 s.
    #[serde(with = "humantime_serde")]
    pub health_check_interval: Option<Duration>,
    /// How long the home must be ready before the role returns to it. Default 60 s.
    #[serde(with = "humantime_serde")]
    pub recovery_wait_time: Duration,
    /// The nodes with the same text here have one primary. Default empty. Name the service if several services
    /// share the cluster.
    pub group: String,
    /// A shell command that `quorated` runs while this node is the primary.
    pub command: Option<Secret>,
    /// A shell command that stops that program, in place of SIGTERM.
    pub stop: Option<Secret>,
    /// How long the program may take to stop in a planned move. Default 10 s.
    #[serde(with = "humantime_serde")]
    pub stop_timeout: Duration,
}

impl Default for FailoverConfig {
    fn default() -> Self {
        let policy = FailoverPolicy::default();
        Self {
            enabled: false,
            role: FailoverRole::default(),
            auto_failover_enabled: policy.auto_failover_enabled,
            failure_threshold: policy.failure_threshold,
            health_check_interval: None,
            recovery_wait_time: policy.recovery_wait_time,
            group: String::new(),
            command: None,
            stop: None,
            stop_timeout: HANDOVER,
        }
    }
}
