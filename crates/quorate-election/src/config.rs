//! The configuration of an election: timing, priority and safeguards.

use std::time::Duration;

use quorate_core::Member;

/// The timing and the safeguards of a voter.
///
/// Start from a preset and change single fields. All nodes of a cluster should use the same timing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Config {
    /// The interval between a leader's heartbeats. A shorter one allows a shorter `election_min`,
    /// and costs one small message per member and interval.
    pub heartbeat: Duration,
    /// The shortest time without a heartbeat after which a follower campaigns. A voter that hears
    /// its leader refuses other candidates for the same time. At least three heartbeats, so that
    /// two may be lost.
    pub election_min: Duration,
    /// The longest time without a heartbeat after which a follower of priority above 0 campaigns,
    /// and the time after which a leader without a quorum steps down. At least `election_min +
    /// heartbeat`, so that followers rarely campaign at the same time.
    pub election_max: Duration,
    /// The priority of this node until it is a member. From then on
    /// [`Member::priority`](quorate_core::Member) counts instead. Default 100.
    ///
    /// A higher priority campaigns earlier. Priority 0 campaigns only while no other electable
    /// voter has an equally new log. Priorities change timers, never votes.
    /// [`TransferPolicy`](crate::TransferPolicy) moves leadership to the highest priority.
    pub priority: u8,
    /// Ask for pre-votes before raising the term (Ongaro 2014, section 9.6). A node that returns
    /// from a partition then does not depose a working leader. Default on; costs one round trip per
    /// election.
    pub pre_vote: bool,
    /// A leader steps down after `election_max` without contact to a quorum, and a voter keeps a
    /// leader that it has heard within `election_min`. Default on.
    ///
    /// Together, these rules stop voters from staying loyal to a leader that can send but not receive.
    pub check_quorum: bool,
    /// How long another voter must be the better leader before leadership is transferred to it: of
    /// higher priority, healthy, and with the whole log. Default 5 s for `lan`.
    ///
    /// A longer time tolerates unstable connections. At least `election_max`, at most a day.
    pub stabilisation: Duration,
}

impl Config {
    /// For one rack or one host: 20 ms heartbeat, 75 to 150 ms timeout. Needs machines without long
    /// pauses.
    #[must_use]
    pub const fn fast() -> Self {
        Self::paced(20, 75, 150, 2_000)
    }

    /// For one data centre: 50 ms heartbeat, 270 to 320 ms timeout, so that a leader survives a pause of 200 ms. Nodes
    /// use this by default.
    #[must_use]
    pub const fn steady() -> Self {
        Self::paced(50, 270, 320, 5_000)
    }

    /// For one data centre with machines that don't pause: 50 ms heartbeat, 150 to 300 ms timeout (the timeouts of
    /// Ongaro and Ousterhout 2014, section 9.3). Prefer [`steady`](Self::steady).
    #[must_use]
    pub const fn lan() -> Self {
        Self::paced(50, 150, 300, 5_000)
    }

    /// Across regions: 300 ms heartbeat, 1.5 to 3 s timeout, for round trips up to 300 ms.
    #[must_use]
    pub const fn wan() -> Self {
        Self::paced(300, 1_500, 3_000, 15_000)
    }

    const fn paced(
        heartbeat: u64,
        election_min: u64,
        election_max: u64,
        stabilisation: u64,
    ) -> Self {
        Self {
            heartbeat: Duration::from_millis(heartbeat),
            election_min: Duration::from_millis(election_min),
            election_max: Duration::from_millis(election_max),
            priority: Member::PRIORITY_DEFAULT,
            pre_vote: true,
            check_quorum: true,
            stabilisation: Duration::from_millis(stabilisation),
        }
    }

    /// Checks that the values are consistent.
    ///
    /// # Errors
    ///
    /// The first inequality that does not hold, with both sides and a valid value.
    pub fn validate(&self) -> Result<(), ConfigError> {
        let Self { heartbeat, election_min, election_max, .. } = *self;
        if heartbeat.is_zero() {
            return Err(ConfigError::NoHeartbeat);
        }
        let least = heartbeat.saturating_mul(BEATS_PER_TIMEOUT);
        if election_min < least {
            return Err(ConfigError::TimeoutTooShort { heartbeat, election_min, least });
        }
        let least = election_min.saturating_add(heartbeat);
        if election_max < least {
            return Err(ConfigError::SpreadTooSmall {
                heartbeat,
                election_min,
                election_max,
                least,
            });
        }
        if self.stabilisation > STABILISATION_MAX {
            return Err(ConfigError::StabilisationTooLong { stabilisation: self.stabilisation });
        }
        if self.stabilisation < election_max {
            let stabilisation = self.stabilisation;
            return Err(ConfigError::StabilisationTooShort { stabilisation, election_max });
        }
        Ok(())
    }
}

impl Default for Config {
    /// [`Config::lan`].
    fn default() -> Self {
        Self::lan()
    }
}

/// Why a [`Config`] is invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ConfigError {
    /// The heartbeat is zero.
    #[error("heartbeat > 0 does not hold: set heartbeat to 50ms, or use a preset")]
    NoHeartbeat,
    /// `election_min` is too short: followers would campaign between two heartbeats.
    #[error(
        "election_min >= 3 x heartbeat does not hold: {election_min:?} < 3 x {heartbeat:?}; \
         raise election_min to {least:?} or more, or shorten heartbeat"
    )]
    TimeoutTooShort {
        /// The configured heartbeat.
        heartbeat: Duration,
        /// The configured `election_min`.
        election_min: Duration,
        /// The smallest valid `election_min`.
        least: Duration,
    },
    /// `election_max` is too short: followers would campaign at the same time and split the vote.
    #[error(
        "election_max >= election_min + heartbeat does not hold: {election_max:?} < \
         {election_min:?} + {heartbeat:?}; raise election_max to {least:?} or more"
    )]
    SpreadTooSmall {
        /// The configured heartbeat.
        heartbeat: Duration,
        /// The configured `election_min`.
        election_min: Duration,
        /// The configured `election_max`.
        election_max: Duration,
        /// The smallest valid `election_max`.
        least: Duration,
    },
    /// `stabilisation` is too short: an unstable voter would receive leadership.
    #[error(
        "stabilisation >= election_max does not hold: {stabilisation:?} < {election_max:?}; \
         raise stabilisation to {election_max:?} or more"
    )]
    StabilisationTooShort {
        /// The configured `stabilisation`.
        stabilisation: Duration,
        /// The configured `election_max`.
        election_max: Duration,
    },
    /// `stabilisation` is too long: leadership would never be transferred.
    #[error("stabilisation = {stabilisation:?} is more than a day; set at most 24h")]
    StabilisationTooLong {
        /// The configured `stabilisation`.
        stabilisation: Duration,
    },
}

/// Longer than any useful value, and short enough to be doubled without overflow.
const STABILISATION_MAX: Duration = Duration::from_secs(24 * 60 * 60);

/// Two heartbeats may be lost before a follower campaigns.
const BEATS_PER_TIMEOUT: u32 = 3;
