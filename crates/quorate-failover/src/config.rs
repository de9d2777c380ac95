//! The settings of an agent, and the timing that follows from its policy: the lease and the tolerated silence.

use std::time::Duration;

use quorate_core::{NodeId, certain};
use serde::{Deserialize, Serialize};

/// How long the program may take to finish its work before the role is taken away.
pub const HANDOVER: Duration = Duration::from_secs(10);

/// The role that a node is configured for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum FailoverRole {
    /// The home of the role when the cluster is new. Later `switch_over` decides the home.
    Primary,
    /// Replaces the primary.
    #[default]
    Secondary,
    /// Never becomes primary.
    Standby,
}

/// Whether a node may take over by itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum FailoverMode {
    /// A node takes over when the primary fails.
    #[default]
    Automatic,
    /// Only an operator moves the role.
    Manual,
    /// A mode of a later release.
    #[serde(other)]
    Other,
}

/// When the role moves. Give all nodes the same policy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FailoverPolicy {
    /// Whether this node may take over by itself ([`FailoverMode`]). Default `true`.
    pub auto_failover_enabled: bool,
    /// The number of intervals without a heartbeat after which the primary is replaced. 2 to 100, default 3.
    pub failure_threshold: u32,
    /// The primary renews its lock twice in each interval. Default 500 ms. `Failover::start` uses a longer one if the
    /// lock service needs more time to elect a leader.
    pub health_check_interval: Duration,
    /// How long the home must be ready before the role returns to it. Default 60 s.
    pub recovery_wait_time: Duration,
}

impl Default for FailoverPolicy {
    fn default() -> Self {
        Self {
            auto_failover_enabled: true,
            failure_threshold: 3,
            health_check_interval: Duration::from_millis(500),
            recovery_wait_time: Duration::from_secs(60),
        }
    }
}

/// A policy that cannot work. Nothing was started.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum PolicyError {
    /// The threshold is out of range.
    #[error("failure_threshold is {0}: use 2 to 100")]
    Threshold(u32),
    /// The lease, which is threshold x interval, is out of range.
    #[error("failure_threshold x health_check_interval is {0:?}: use 100 ms to 1 h")]
    Lease(Duration),
    /// A change of the leader behind the lock service would cost the program its role.
    #[error(
        "the primary tolerates {tolerated:?} without a leader, but an election takes up to {needed:?}: \
         raise health_check_interval to {interval:?} or failure_threshold, or lower the election timeout"
    )]
    Election {
        /// How long the primary keeps its role while the lock service does not respond.
        tolerated: Duration,
        /// The longest election, with a reserve of a quarter.
        needed: Duration,
        /// A sufficient interval.
        interval: Duration,
    },
}

impl FailoverPolicy {
    /// How long the lock of the primary lasts without an extension.
    #[must_use]
    pub const fn lease(&self) -> Duration {
        self.health_check_interval.saturating_mul(self.failure_threshold)
    }

    /// How long the program may act after the moment at which the last acknowledged extension was sent.
    ///
    /// The program needs the last third of the lease to stop.
    #[must_use]
    pub fn acting_time(&self) -> Duration {
        certain(self.lease()).saturating_sub(self.time_to_stop())
    }

    /// How long the program may take to stop after it has lost the role.
    pub(crate) fn time_to_stop(&self) -> Duration {
        if quorate_core::mutant!("acting-time-without-reserve") {
            Duration::ZERO
        } else {
            self.lease() / 3
        }
    }

    /// How long the lock service may be unresponsive before the program loses its role.
    #[must_use]
    pub fn tolerated_silence(&self) -> Duration {
        self.acting_time().saturating_sub(self.health_check_interval * 3 / 5)
    }

    /// Checks the policy, regardless of the lock service.
    ///
    /// # Errors
    ///
    /// [`PolicyError::Threshold`] and [`PolicyError::Lease`].
    pub fn check(&self) -> Result<(), PolicyError> {
        if !(2..=100).contains(&self.failure_threshold) {
            return Err(PolicyError::Threshold(self.failure_threshold));
        }
        let lease = self.lease();
        if lease < Duration::from_millis(100) || lease > Duration::from_secs(3600) {
            return Err(PolicyError::Lease(lease));
        }
        Ok(())
    }

    /// Checks the policy for a lock service with leader elections of up to `election_timeout_max`.
    pub fn check_with_elections(&self, election_timeout_max: Duration) -> Result<(), PolicyError> {
        self.check()?;
        let tolerated = self.tolerated_silence();
        let needed = election_timeout_max * 5 / 4;
        if tolerated >= needed {
            return Ok(());
        }
        // The tolerated time grows with the interval. One more millisecond covers the rounding.
        let factor = needed.as_secs_f64() / tolerated.as_secs_f64();
        let interval = self.health_check_interval.mul_f64(factor).as_millis() + 1;
        let interval = Duration::from_millis(u64::try_from(interval).unwrap_or(u64::MAX));
        Err(PolicyError::Election { tolerated, needed, interval })
    }

    /// The same policy, with a longer interval if leader elections of up to `election_timeout_max` need it.
    #[must_use]
    pub fn for_elections(self, election_timeout_max: Duration) -> Self {
        match self.check_with_elections(election_timeout_max) {
            Err(PolicyError::Election { interval, .. }) => {
                Self { health_check_interval: interval, ..self }
            }
            _ => self,
        }
    }

    pub(crate) const fn mode(&self) -> FailoverMode {
        if self.auto_failover_enabled { FailoverMode::Automatic } else { FailoverMode::Manual }
    }
}

/// The settings of one [`Agent`](crate::Agent).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AgentConfig {
    /// The node of the agent.
    pub node: NodeId,
    /// A string without `/` that is different each time the process starts, so that a restarted process does not
    /// mistake its predecessor's lock for its own.
    pub life: String,
    /// The configured role of the node.
    pub role: FailoverRole,
    /// Among otherwise equal nodes the highest priority becomes primary. Default 100.
    pub priority: u8,
    /// When the role moves.
    pub policy: FailoverPolicy,
}
