//! The section `[cluster]`: the cluster port, seeds, membership, gossip and encryption.

use std::net::{IpAddr, Ipv4Addr};
use std::path::PathBuf;
use std::time::Duration;

use quorate_machine::AutopilotConfig;
use quorate_membership::Tags;
use serde::{Deserialize, Serialize};

use crate::error::ConfigError;
use crate::secret::Secret;

/// Finding peers, membership and gossip.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ClusterConfig {
    /// Whether the node takes part in a cluster; `None`: if an enabled feature needs it.
    pub enabled: Option<bool>,
    /// The name of the cluster; nodes with another name are refused. Default `quorate`.
    pub name: String,
    /// The address of the cluster port. Default 127.0.0.1.
    pub address: IpAddr,
    /// The cluster port, TCP and UDP. Default 7946.
    pub port: u16,
    /// `host:port` under which peers reach this node; absent: the bound address.
    pub advertise: Option<String>,
    /// `host:port` of nodes through which this node finds the cluster. Without seeds, a node with
    /// an empty data directory creates a cluster of its own, but beyond loopback only with `min_nodes` = 1.
    /// So also set them on the first node once there are others.
    pub seeds: Vec<String>,
    /// The failure domain of this node, such as its availability zone; at most 64 bytes.
    pub zone: Option<String>,
    /// How many nodes create the cluster together; absent: 1 without seeds, 2 with one seed,
    /// otherwise 3.
    pub min_nodes: Option<u32>,
    /// Join an existing cluster, and create one only through `init`. Needs `seeds`; replaces `min_nodes`. Default off.
    pub join: bool,
    /// The highest number of voters, odd. Default 5.
    pub max_voters: u32,
    /// Manage the members automatically while this node leads: new nodes join, learners become
    /// voters up to `max_voters`, and lost voters are replaced. Default on; must be the same on
    /// every node.
    pub autopilot: bool,
    /// Run as a witness, which votes but holds no data. Default off. The data directory can then be
    /// used by a witness only.
    pub witness: bool,
    /// Run as an observer, which holds data but never votes. Default off. Applies only when the
    /// node joins.
    pub observer: bool,
    /// Whether this node never returns once it has stopped, like a pod of a Deployment. Default off. See
    /// [`ephemeral.md`](REPOSITORY/blob/HEAD/docs/operations/ephemeral.md).
    pub ephemeral: bool,
    /// How long an ephemeral node that stops waits until it has handed over its vote and is removed. Default 20 s.
    #[serde(with = "humantime_serde")]
    pub leave_timeout: Duration,
    /// How long a learner must be healthy before it becomes a voter; above zero. Default 5 s.
    #[serde(with = "humantime_serde")]
    pub stabilisation: Duration,
    /// How long a member must be unreachable before a learner replaces it. Longer than a restart
    /// takes, and at least `stabilisation`. Default 60 s.
    #[serde(with = "humantime_serde")]
    pub replace_after: Duration,
    /// For clusters of exactly two nodes. On: one node votes and the other is a replica, so the
    /// loss of the replica stops nothing, but later writes are on one disk. Off: both vote, and the
    /// loss of either stops the cluster. Default off; must be the same on every node.
    pub lone_voter: bool,
    /// The gossip encryption keys, as 64 hexadecimal digits or in base64. The first key encrypts;
    /// all of them decrypt. Empty: gossip is not encrypted.
    pub keyring: Vec<Secret>,
    /// A file with the keys, one per line, the first in use. Changes of the keyring at run time are
    /// written to it. Replaces `keyring`.
    pub keyring_file: Option<PathBuf>,
    /// How a node with keys handles unencrypted gossip. Default `refused`.
    pub plain: PlainGossip,
    /// The gossip timing: how fast the loss of a node is detected; absent: follows
    /// `election.timing`.
    pub timing: Option<GossipTiming>,
    /// How long an unresponsive node may pause before it is declared dead; absent: set by the
    /// timing, 1 s for `lan`. A longer time tolerates longer pauses, and delays the detection of
    /// real failures by as much.
    #[serde(with = "humantime_serde")]
    pub pause_tolerance: Option<Duration>,
    /// A token that clients of the cluster port must present, 16 to 256 bytes; absent: none.
    pub client_token: Option<Secret>,
    /// The previous `client_token`, which works too until all clients have the new one.
    pub old_client_token: Option<Secret>,
    /// PEM file with the certificate authorities of the cluster. With `tls_cert` and `tls_key` all
    /// TCP connections of the cluster port use TLS. Changed files count for new connections.
    pub tls_ca: Option<PathBuf>,
    /// PEM file with the certificate of this node, signed by `tls_ca`.
    pub tls_cert: Option<PathBuf>,
    /// PEM file with the private key of `tls_cert`.
    pub tls_key: Option<PathBuf>,
    /// Allow a cluster port that is reachable from outside without encryption.
    pub insecure: bool,
}

impl Default for ClusterConfig {
    fn default() -> Self {
        Self {
            enabled: None,
            name: "quorate".to_owned(),
            address: IpAddr::V4(Ipv4Addr::LOCALHOST),
            port: 7946,
            advertise: None,
            seeds: Vec::new(),
            zone: None,
            min_nodes: None,
            join: false,
            max_voters: 5,
            autopilot: true,
            witness: false,
            observer: false,
            ephemeral: false,
            leave_timeout: Duration::from_secs(20),
            stabilisation: AutopilotConfig::default().stabilisation,
            replace_after: AutopilotConfig::default().replace_after,
            lone_voter: AutopilotConfig::default().lone_voter,
            keyring: Vec::new(),
            keyring_file: None,
            plain: PlainGossip::default(),
            timing: None,
            pause_tolerance: None,
            client_token: None,
            old_client_token: None,
            tls_ca: None,
            tls_cert: None,
            tls_key: None,
            insecure: false,
        }
    }
}

impl ClusterConfig {
    pub(crate) const fn has_keyring(&self) -> bool {
        !self.keyring.is_empty() || self.keyring_file.is_some()
    }

    pub(crate) fn check_zone(&self) -> Result<(), ConfigError> {
        match &self.zone {
            Some(zone) if zone.len() > Tags::ZONE_MAX || zone.contains(char::is_control) => {
                Err(ConfigError::WrongValue {
                    key: "cluster.zone".to_owned(),
                    value: format!("{zone:?}"),
                    wanted: format!(
                        "one name of at most {} bytes, such as eu-west-1a",
                        Tags::ZONE_MAX
                    ),
                })
            }
            _ => Ok(()),
        }
    }
}

/// How a node with keys handles unencrypted gossip. Lets a running cluster introduce its first key
/// step by step.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum PlainGossip {
    /// Refuse and count it.
    #[default]
    Refused,
    /// Accept it from nodes without keys. Anybody can forge it.
    Accepted,
    /// Accept it, and send unencrypted gossip, too, so that nodes without keys understand it.
    Sent,
}

/// Gossip timing: a faster one detects failures sooner, but tolerates shorter pauses.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum GossipTiming {
    /// Processes on one machine.
    Local,
    /// One data centre.
    Lan,
    /// Several regions.
    Wan,
}

#[cfg(test)]
mod tests {
    use crate::config::Config;

    #[test]
    fn the_zone_comes_from_every_source_and_may_be_empty() {
        let variable = |text: &str| [("QUORATE__CLUSTER__ZONE".to_owned(), text.to_owned())];
        for (config, zone) in [
            (Config::builder().zone("eu-1a"), Some("eu-1a")),
            (Config::builder().flag("zone", "Rack 7"), Some("Rack 7")),
            (Config::builder().file("[cluster]\nzone = 2"), Some("2")),
            (Config::builder().file("zone = ' eu '"), Some("eu")),
            (Config::builder().environment(variable("us")), Some("us")),
            (Config::builder().environment(variable("")), None),
            (Config::builder().flag("zone", ""), None),
        ] {
            assert_eq!(config.build().unwrap().cluster.zone.as_deref(), zone);
        }
        for wrong in [r#""a\nb""#.to_owned(), format!("'{:065}'", 0)] {
            let error = Config::builder().file(&format!("cluster.zone = {wrong}")).build();
            assert!(error.unwrap_err().to_string().contains("at most 64 bytes"), "{wrong}");
        }
        let list = Config::builder().file("cluster.zone = ['a', 'b']").build().unwrap_err();
        assert!(list.to_string().contains("expected a string in `cluster.zone`"), "{list}");
    }
}
