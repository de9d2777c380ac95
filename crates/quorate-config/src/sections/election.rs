//! The section `[election]`: timeouts, the leader lease and the timing presets.

use std::time::Duration;

use quorate_core::Member;
use serde::{Deserialize, Serialize};

/// Leader election.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ElectionConfig {
    /// A preset of consistent timings. Default `lan`.
    pub timing: Timing,
    /// The heartbeat interval of the leader; absent: set by the timing.
    #[serde(with = "humantime_serde")]
    pub heartbeat: Option<Duration>,
    /// The shortest election timeout; absent: set by the timing.
    #[serde(with = "humantime_serde")]
    pub timeout_min: Option<Duration>,
    /// The longest election timeout; absent: set by the timing.
    #[serde(with = "humantime_serde")]
    pub timeout_max: Option<Duration>,
    /// How long a voter with a higher priority must be healthy and up to date before the leader
    /// transfers leadership to it; absent: set by the timing.
    #[serde(with = "humantime_serde")]
    pub stabilisation: Option<Duration>,
    /// How long a leader may answer `lease` reads without a round trip, counted from when it
    /// appended the newest committed entry of its term; absent: set by the timing; zero: never.
    /// Must be the same on all nodes.
    #[serde(with = "humantime_serde")]
    pub lease: Option<Duration>,
    /// How much faster one node's clock may run than another's, in millionths; at most 500,000.
    /// Default 10,000, which is 1 %. Must be the same on all nodes.
    pub drift: u32,
    /// Priority as leader, 0 to 255. A voter with a higher one campaigns earlier, and receives
    /// leadership from a lower one. 0: leads only if no other node can. Default 100.
    pub priority: u8,
}

impl Default for ElectionConfig {
    fn default() -> Self {
        Self {
            timing: Timing::default(),
            heartbeat: None,
            timeout_min: None,
            timeout_max: None,
            stabilisation: None,
            lease: None,
            drift: 10_000,
            priority: Member::PRIORITY_DEFAULT,
        }
    }
}

/// A preset of consistent timings.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Timing {
    /// Heartbeat 20 ms, election timeout 75 to 150 ms: one rack, quiet machines.
    Fast,
    /// Heartbeat 50 ms, election timeout 270 to 320 ms: one site.
    #[default]
    Lan,
    /// Heartbeat 300 ms, election timeout 1.5 to 3 s: several sites.
    Wan,
    /// As `wan`: for unstable nodes while a site is being set up.
    Seed,
    /// As `lan`: for a developer's machine.
    Dev,
}

impl Timing {
    /// The name in a configuration file.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Fast => "fast",
            Self::Lan => "lan",
            Self::Wan => "wan",
            Self::Seed => "seed",
            Self::Dev => "dev",
        }
    }

    /// How long a leader may answer `lease` reads without a round trip.
    pub(crate) const fn lease(self) -> Duration {
        Duration::from_millis(match self {
            Self::Fast => 60,
            Self::Lan | Self::Dev => 120,
            Self::Wan | Self::Seed => 1_200,
        })
    }

    pub(crate) const fn election(self) -> quorate_election::Config {
        match self {
            Self::Fast => quorate_election::Config::fast(),
            Self::Lan | Self::Dev => quorate_election::Config::steady(),
            Self::Wan | Self::Seed => quorate_election::Config::wan(),
        }
    }
}
