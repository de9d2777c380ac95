//! The configurations of membership, bootstrap, the autopilot, elections and replication.

use std::time::Duration;

use quorate_election::BootstrapConfig;
use quorate_machine::AutopilotConfig;

use crate::config::Config;
use crate::sections::cluster::GossipTiming;
use crate::sections::election::Timing;
use crate::sections::limits::LimitsConfig;
use crate::sections::store::StoreUse;

impl Config {
    /// Whether the node takes part in a cluster, either explicitly or because an enabled feature
    /// needs it.
    #[must_use]
    pub fn cluster_enabled(&self) -> bool {
        self.cluster.enabled.unwrap_or(self.state.enabled)
    }

    /// How many nodes create the cluster together; 1 with `cluster.join` or `cluster.ephemeral`, where seeds never
    /// create one.
    #[must_use]
    pub fn min_nodes(&self) -> u32 {
        if self.cluster.join || self.cluster.ephemeral {
            return 1;
        }
        let has_source = self.store.uses.contains(&StoreUse::Peers);
        self.cluster.min_nodes.unwrap_or_else(|| match self.cluster.seeds.len() {
            0 if has_source => self.cluster.max_voters.min(3),
            0 => 1,
            1 => 2,
            _ => 3,
        })
    }

    /// Whether this node has a way to find others.
    pub(crate) fn finds_peers(&self) -> bool {
        !self.cluster.seeds.is_empty() || self.store.uses.contains(&StoreUse::Peers)
    }

    /// The membership configuration; `bound` is the address of the cluster port.
    #[must_use]
    pub fn membership_config(&self, bound: &str) -> quorate_membership::Config {
        let timing = self.cluster.timing.unwrap_or(match self.election.timing {
            Timing::Fast | Timing::Dev => GossipTiming::Local,
            Timing::Lan => GossipTiming::Lan,
            Timing::Wan | Timing::Seed => GossipTiming::Wan,
        });
        let preset = match timing {
            GossipTiming::Local => quorate_membership::Config::local(),
            GossipTiming::Lan => quorate_membership::Config::lan(),
            GossipTiming::Wan => quorate_membership::Config::wan(),
        };
        quorate_membership::Config {
            cluster_name: self.cluster.name.clone(),
            address: self.cluster.advertise.clone().unwrap_or_else(|| bound.to_owned()),
            seeds: self.cluster.seeds.clone(),
            pause_tolerance: self.cluster.pause_tolerance.unwrap_or(preset.pause_tolerance),
            ..preset
        }
    }

    /// The bootstrap configuration. A node that may create a cluster alone does so without delay.
    #[must_use]
    pub fn bootstrap_config(&self) -> BootstrapConfig {
        let config = BootstrapConfig::new(self.min_nodes() as usize);
        let is_alone = self.cluster.seeds.is_empty() && self.min_nodes() == 1;
        if is_alone { BootstrapConfig { settle: Duration::ZERO, ..config } } else { config }
    }

    /// The autopilot's configuration; `None` if it is disabled.
    #[must_use]
    pub fn autopilot_config(&self) -> Option<AutopilotConfig> {
        self.cluster.autopilot.then_some(AutopilotConfig {
            max_voters: self.cluster.max_voters as usize,
            stabilisation: self.cluster.stabilisation,
            replace_after: self.cluster.replace_after,
            lone_voter: self.cluster.lone_voter,
        })
    }

    /// The election's configuration.
    #[must_use]
    pub fn election_config(&self) -> quorate_election::Config {
        let preset = self.election.timing.election();
        let is_default = preset == quorate_election::Config::steady();
        let config = self.with_election_options(preset);
        if is_default && !self.has_room_for(&config) {
            // Explicit options win, so the preset yields to shorter timeouts with a wider range.
            return self.with_election_options(quorate_election::Config::lan());
        }
        config
    }

    /// Whether the timeouts of `config` agree with each other and with the options of failover.
    fn has_room_for(&self, config: &quorate_election::Config) -> bool {
        let longest = config.election_max;
        let keeps_primary =
            || self.failover_policy_for(longest).check_with_elections(longest).is_ok();
        config.validate().is_ok() && (!self.failover.enabled || keeps_primary())
    }

    fn with_election_options(
        &self,
        mut config: quorate_election::Config,
    ) -> quorate_election::Config {
        config.heartbeat = self.election.heartbeat.unwrap_or(config.heartbeat);
        config.election_min = self.election.timeout_min.unwrap_or(config.election_min);
        config.election_max = self.election.timeout_max.unwrap_or(config.election_max);
        // Adapt the preset: a longer timeout alone must not make the configuration invalid.
        let preset = config.stabilisation.max(config.election_max);
        config.stabilisation = self.election.stabilisation.unwrap_or(preset);
        config.priority = self.election.priority;
        config
    }

    /// The replication's configuration.
    #[must_use]
    pub fn replication_config(&self) -> quorate_replication::Config {
        let compact_log_bytes = usize::try_from(self.storage.compact_bytes).unwrap_or(usize::MAX);
        quorate_replication::Config {
            compact_log_bytes,
            // Large snapshots go to the disk as they arrive. The program's state machine comes on top of the cap.
            snapshot_bytes: 2 * LimitsConfig::STATE_BYTES_MAX,
            compare_every: quorate_replication::Config::COMPARE_EVERY,
            lease: self.lease(),
            drift_millionths: self.election.drift,
            single_copy_after: self
                .replication
                .single_copy_after
                .unwrap_or_else(|| self.default_single_copy_after()),
            ..Default::default()
        }
    }

    /// How long a leader may answer `lease` reads without a round trip; zero on systems without a
    /// clock that counts suspend.
    pub(crate) fn lease(&self) -> Duration {
        if cfg!(any(target_os = "linux", target_os = "android")) {
            // Adapt the preset: a shorter timeout alone must not make the configuration invalid.
            let preset = self.election.timing.lease().min(self.election_config().election_min);
            self.election.lease.unwrap_or(preset)
        } else {
            Duration::ZERO
        }
    }
}

/// Whether `init` may create a cluster on this node: it can lead, and forms no cluster by itself.
#[must_use]
pub const fn takes_init(config: &Config) -> bool {
    let cluster = &config.cluster;
    let waits = cluster.ephemeral || (cluster.join && !cluster.seeds.is_empty());
    waits && !cluster.witness && !cluster.observer
}

/// Whether this node forms a cluster with other empty nodes, without `init`.
#[must_use]
pub fn forms_cluster(config: &Config) -> bool {
    config.min_nodes() > 1 && !config.cluster.witness && !config.cluster.observer
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_timeouts_yield_to_explicit_options_and_keep_the_lease() {
        for (file, timeouts) in [
            ("", (270, 320)),
            ("election.timeout_min = '200ms'", (200, 320)),
            ("election.timeout_max = '1s'", (270, 1_000)),
            ("election.timeout_max = '200ms'", (150, 200)),
            ("election.stabilisation = '300ms'", (150, 300)),
            ("failover.health_check_interval = '480ms'", (150, 300)),
            ("election = { timeout_min = '500ms', timeout_max = '700ms' }", (500, 700)),
        ] {
            let config = Config::builder().file(file).enable_failover().build().expect(file);
            let quorate_election::Config { election_min, election_max, .. } =
                config.election_config();
            assert_eq!((election_min.as_millis(), election_max.as_millis()), timeouts, "{file}");
            // Nodes with different leases refuse each other.
            #[cfg(target_os = "linux")]
            assert_eq!(config.lease(), Duration::from_millis(120), "{file}");
        }
    }
}
