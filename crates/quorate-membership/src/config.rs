//! Membership configuration: cluster name, address, seeds, and failure detection timing.

use std::time::Duration;

use quorate_core::is_address;

use crate::io::Channel;
use crate::retransmission;
use crate::wire::tags::Tags;

/// The configuration of a node's membership.
///
/// Start from a preset, for example [`Config::lan`], and change single fields.
/// [`validate`](Self::validate) checks that the values are consistent. Use the same timing on all
/// nodes of a cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Config {
    /// The name of the cluster. Nodes with different cluster names ignore each other.
    pub cluster_name: String,
    /// The address at which other nodes reach this node's cluster port, `host:port`, TCP and UDP.
    pub address: String,
    /// The nodes to contact first: `host:port`, or a DNS service such as `_name._udp.example.org`
    /// (RFC 2782). Names are resolved periodically. The list may contain this node's own address.
    /// At most [`Self::SEEDS_MAX`] entries.
    pub seeds: Vec<String>,
    /// The time between two probes. A shorter interval detects crashes sooner; each probe costs
    /// about 70 bytes for the ping and its response.
    pub probe_interval: Duration,
    /// The minimum time to wait for a response; it grows with the measured round trips. The ping is
    /// repeated after each timeout. After two timeouts other members are asked for an indirect
    /// ping. After four timeouts the probe has failed.
    pub probe_timeout: Duration,
    /// The number of members that are asked for an indirect ping of a silent member. More members
    /// tolerate more packet loss. Each costs four packets, only when a probe target is silent.
    /// Default 3, as SWIM measured.
    pub indirect_probes: usize,
    /// The number of members that must check a silent member before it is suspected; four fifths of
    /// them must find it silent, too. More observers make a false suspicion less likely. Each costs
    /// six packets, only when a member is silent. Default 5.
    pub observers: usize,
    /// How long a suspected member may pause before it is declared dead. A longer time tolerates
    /// longer pauses and detects crashes later. In a large cluster, dissemination may take longer
    /// than this time; then [`Self::suspicion`] applies.
    pub pause_tolerance: Duration,
    /// Whether to send packets over TCP as well, for networks that drop datagrams.
    pub streams: bool,
    /// The time between two gossip rounds while there are updates to send.
    pub gossip_interval: Duration,
    /// The number of members that receive each gossip round.
    pub gossip_fanout: usize,
    /// The first pause between two announces to a silent seed or lost peer. The pause doubles up to
    /// `announce_max`.
    pub announce_min: Duration,
    /// The longest pause between two announces to a silent seed or lost peer. The node never gives
    /// up.
    pub announce_max: Duration,
    /// How often the host names of seeds and peers are resolved. A name without an address is
    /// resolved sooner, first after `announce_min`.
    pub resolve_every: Duration,
    /// How long a dead or left member is remembered. Must exceed the time that a packet may travel,
    /// and the longest partition that should heal without a seed.
    pub tombstone_horizon: Duration,
    /// How long a leaving node waits for the acknowledgements of the other members.
    pub leave_timeout: Duration,
    /// The maximum number of members, including dead and left ones. About 1 KiB of memory each.
    pub members_max: usize,
}

impl Config {
    /// The maximum number of seeds.
    pub const SEEDS_MAX: usize = 32;

    /// For processes on one machine. A crashed member is suspected within half a second and
    /// declared dead 0.7 s later.
    #[must_use]
    pub const fn local() -> Self {
        Self::paced(200, 50, 700, 20)
    }

    /// For one data centre; the default. Probes every 600 ms, suspects a member about half a second
    /// after an unanswered probe, and declares it dead a second later. (memberlist's LAN profile
    /// probes every second and suspects for 4 s and more.)
    #[must_use]
    pub const fn lan() -> Self {
        Self::paced(600, 100, 1_000, 40)
    }

    /// Across regions. Probes every second, allows round trips up to 300 ms, and declares a crashed
    /// member dead after about 5 s.
    #[must_use]
    pub const fn wan() -> Self {
        Self::paced(1_000, 300, 4_000, 150)
    }

    const fn paced(probe: u64, timeout: u64, tolerance: u64, gossip: u64) -> Self {
        Self {
            cluster_name: String::new(),
            address: String::new(),
            seeds: Vec::new(),
            probe_interval: Duration::from_millis(probe),
            probe_timeout: Duration::from_millis(timeout),
            indirect_probes: 3,
            observers: 5,
            pause_tolerance: Duration::from_millis(tolerance),
            streams: true,
            gossip_interval: Duration::from_millis(gossip),
            gossip_fanout: 3,
            announce_min: Duration::from_secs(1),
            announce_max: Duration::from_secs(30),
            resolve_every: Duration::from_secs(10),
            tombstone_horizon: Duration::from_secs(24 * 60 * 60),
            leave_timeout: Duration::from_secs(2),
            members_max: 8_192,
        }
    }

    /// How long a member is suspected before it is declared dead, with `live` members: long enough
    /// for the suspicion to reach the member and for its refutation to reach all.
    #[must_use]
    pub fn suspicion(&self, live: usize) -> Duration {
        self.pause_tolerance.max(self.gossip_interval * (2 * retransmission::rounds(live)))
    }

    /// The channel for announce number `asked` to a silent peer. Every fourth announce goes over
    /// TCP, in case the network drops datagrams.
    pub(crate) const fn channel_for(&self, asked: u32) -> Channel {
        if self.streams && asked.is_multiple_of(4) { Channel::Stream } else { Channel::Datagram }
    }

    /// Checks that the values are consistent.
    ///
    /// # Errors
    ///
    /// The first inconsistency. Its text names a valid value.
    pub fn validate(&self) -> Result<(), ConfigError> {
        if self.cluster_name.is_empty() {
            return Err(ConfigError::NoName);
        }
        for address in std::iter::once(&self.address).chain(&self.seeds) {
            let service = is_service(address) && *address != self.address;
            if !(is_address(address) || service) {
                return Err(ConfigError::NoAddress { text: address.chars().take(80).collect() });
            }
        }
        self.validate_bounds()?;
        self.validate_pace()
    }

    const fn validate_bounds(&self) -> Result<(), ConfigError> {
        if self.seeds.len() > Self::SEEDS_MAX {
            return Err(ConfigError::TooManySeeds { seeds: self.seeds.len() });
        }
        if self.indirect_probes > PEERS_ASKED_MAX
            || self.gossip_fanout == 0
            || self.gossip_fanout > PEERS_ASKED_MAX
            || self.observers == 0
            || self.observers > PEERS_ASKED_MAX
        {
            return Err(ConfigError::Fanout {
                indirect_probes: self.indirect_probes,
                gossip_fanout: self.gossip_fanout,
                observers: self.observers,
            });
        }
        if self.members_max < 2 {
            return Err(ConfigError::NoRoom { members_max: self.members_max });
        }
        Ok(())
    }

    fn validate_pace(&self) -> Result<(), ConfigError> {
        for (what, period) in [
            ("probe_interval", self.probe_interval),
            ("probe_timeout", self.probe_timeout),
            ("pause_tolerance", self.pause_tolerance),
            ("gossip_interval", self.gossip_interval),
            ("announce_min", self.announce_min),
            ("announce_max", self.announce_max),
            ("resolve_every", self.resolve_every),
            ("tombstone_horizon", self.tombstone_horizon),
            ("leave_timeout", self.leave_timeout),
        ] {
            if period < Duration::from_millis(1) {
                return Err(ConfigError::NoPeriod { what });
            }
            if period > PERIOD_MAX {
                return Err(ConfigError::PeriodTooLong { what });
            }
        }
        let pause_tolerance = self.pause_tolerance;
        let least = self.probe_interval.max(self.probe_timeout * 4);
        if pause_tolerance < least {
            return Err(ConfigError::ToleranceTooShort { pause_tolerance, least });
        }
        let announce_min = self.announce_min;
        let announce_max = self.announce_max;
        if announce_max < announce_min {
            return Err(ConfigError::Backoff { announce_min, announce_max });
        }
        let tombstone_horizon = self.tombstone_horizon;
        let least = pause_tolerance * 20;
        if tombstone_horizon < least {
            return Err(ConfigError::HorizonTooShort { tombstone_horizon, least });
        }
        Ok(())
    }
}

impl Default for Config {
    /// [`Config::lan`] without a name and an address.
    fn default() -> Self {
        Self::lan()
    }
}

/// Why a [`Config`] cannot be used.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ConfigError {
    /// The cluster has no name.
    #[error("cluster_name is empty: set the same name on every node of the cluster")]
    NoName,
    /// An address is invalid.
    #[error("`{text}` is not an address: write host:port, for example 10.0.0.5:7946")]
    NoAddress {
        /// The invalid text, shortened.
        text: String,
    },
    /// The seed list is too long.
    #[error(
        "{seeds} seeds exceed the maximum of 32: list only a few nodes that are usually running"
    )]
    TooManySeeds {
        /// The number of seeds.
        seeds: usize,
    },
    /// The number of members contacted at a time is out of range.
    #[error(
        "indirect_probes is {indirect_probes}, gossip_fanout {gossip_fanout} and observers \
         {observers}: set at most 16 each, and at least 1 for the last two; the defaults are 3, 3 \
         and 5"
    )]
    Fanout {
        /// The configured number of members asked for an indirect ping.
        indirect_probes: usize,
        /// The configured number of members per gossip round.
        gossip_fanout: usize,
        /// The configured number of observers.
        observers: usize,
    },
    /// The view has no room for a second member.
    #[error("members_max is {members_max}: set at least 2; the default is 8192")]
    NoRoom {
        /// The configured maximum.
        members_max: usize,
    },
    /// A period is too short.
    #[error("{what} is shorter than 1 ms: use the value of a preset")]
    NoPeriod {
        /// The name of the field.
        what: &'static str,
    },
    /// A period is too long.
    #[error("{what} is longer than 10 years: use the value of a preset")]
    PeriodTooLong {
        /// The name of the field.
        what: &'static str,
    },
    /// A suspected member could not refute in time.
    #[error(
        "pause_tolerance is {pause_tolerance:?}, shorter than probe_interval or 4 x probe_timeout: \
         set at least {least:?}"
    )]
    ToleranceTooShort {
        /// The configured tolerance.
        pause_tolerance: Duration,
        /// The smallest valid value.
        least: Duration,
    },
    /// The first pause exceeds the longest pause.
    #[error(
        "announce_min is {announce_min:?}, longer than announce_max, {announce_max:?}: swap them"
    )]
    Backoff {
        /// The configured first pause.
        announce_min: Duration,
        /// The configured longest pause.
        announce_max: Duration,
    },
    /// An old update could bring back a dead member.
    #[error(
        "tombstone_horizon is {tombstone_horizon:?}, shorter than 20 x pause_tolerance: set at \
         least {least:?}"
    )]
    HorizonTooShort {
        /// The configured horizon.
        tombstone_horizon: Duration,
        /// The smallest valid value.
        least: Duration,
    },
}

/// Whether `text` has the form of a DNS service name.
fn is_service(text: &str) -> bool {
    text.len() <= Tags::ADDRESS_MAX
        && text.starts_with('_')
        && ["._tcp.", "._udp."].iter().any(|kind| text.contains(kind))
}

/// The longest valid period: ten years.
const PERIOD_MAX: Duration = Duration::from_secs(10 * 365 * 24 * 60 * 60);

/// More members at a time cost packets without improving detection.
const PEERS_ASKED_MAX: usize = 16;
