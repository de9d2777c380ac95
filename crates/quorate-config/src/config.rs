//! The typed configuration. [`ConfigBuilder::build`](crate::ConfigBuilder::build) returns only
//! consistent ones.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use quorate_core::{Durability, Member, NodeId};
use quorate_election::BootstrapConfig;
use quorate_failover::{FailoverPolicy, FailoverRole};
use quorate_machine::AutopilotConfig;
use quorate_replication::ConsistencyLevel;
use serde::{Deserialize, Serialize};

use crate::derived::ephemeral::EphemeralConfig;
use crate::error::ConfigError;
use crate::option_table::KEYS;
use crate::secret::Secret;
use crate::sections::state::StateMachineConfig;
use crate::sections::store::{StoreConfig, StoreUse};
use crate::sources::host_names::address_to_bind;
use crate::sources::layers::{Layers, Origin};
use crate::sources::presets::HaConfig;
use crate::sources::spelling::plain_error;

/// A consistent configuration of a node. Everything is disabled by default.
#[derive(Debug, Clone)]
pub struct Config {
    /// Presets and strategies.
    pub ha: HaConfig,
    /// The node itself.
    pub node: NodeConfig,
    /// Finding peers, membership and gossip.
    pub cluster: ClusterConfig,
    /// Nodes that never return, such as the pods of a Deployment.
    pub ephemeral: EphemeralConfig,
    /// Leader election.
    pub election: ElectionConfig,
    /// The shared state.
    pub state: StateConfig,
    /// Failover.
    pub failover: FailoverConfig,
    /// Replication.
    pub replication: ReplicationConfig,
    /// The external state of an arbiter.
    pub arbiter: ArbiterConfig,
    /// An outside store that takes over parts of the node.
    pub store: StoreConfig,
    /// The program's own state machine.
    pub state_machine: StateMachineConfig,
    /// Health checks.
    pub health: HealthConfig,
    /// The journal.
    pub storage: StorageConfig,
    /// The HTTP API; used by `quorated` and by the crate `quorate-api`.
    pub api: ApiConfig,
    pub(crate) layers: Layers,
}

/// The node itself.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct NodeConfig {
    /// The permanent node id; absent: generated once and kept in the data directory.
    pub id: Option<NodeId>,
    /// The directory of the journal and snapshots.
    pub data_dir: Option<PathBuf>,
}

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
    /// an empty data directory creates a cluster of its own. So also set them on the first node
    /// once there are others.
    pub seeds: Vec<String>,
    /// How many nodes create the cluster together; absent: 1 without seeds, 2 with one seed,
    /// otherwise 3.
    pub min_nodes: Option<u32>,
    /// Join an existing cluster and never create one: for a node with an empty data directory that
    /// belongs to an existing cluster. Needs `seeds`; replaces `min_nodes`. Default off.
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

/// A preset of consistent timings.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Timing {
    /// Heartbeat 20 ms, election timeout 75 to 150 ms: one rack, quiet machines.
    Fast,
    /// Heartbeat 50 ms, election timeout 150 to 300 ms: one site.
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
    const fn lease(self) -> Duration {
        Duration::from_millis(match self {
            Self::Fast => 60,
            Self::Lan | Self::Dev => 120,
            Self::Wan | Self::Seed => 1_200,
        })
    }

    const fn election(self) -> quorate_election::Config {
        match self {
            Self::Fast => quorate_election::Config::fast(),
            Self::Lan | Self::Dev => quorate_election::Config::lan(),
            Self::Wan | Self::Seed => quorate_election::Config::wan(),
        }
    }
}

/// The shared state.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct StateConfig {
    /// Enable the shared state, and with it the cluster.
    pub enabled: bool,
}

/// The replication mode.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum ReplicationMode {
    /// One leader takes all writes, and the others follow its log.
    #[default]
    MasterSlave,
    /// In addition, each data node takes writes of multi-master data, also while it is cut off.
    MultiMaster,
}

impl fmt::Display for ReplicationMode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::MasterSlave => "master_slave",
            Self::MultiMaster => "multi_master",
        })
    }
}

/// Replication.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ReplicationConfig {
    /// The replication mode. Default `master_slave`. Set the same value on all nodes.
    pub mode: ReplicationMode,
    /// The default consistency level of writes. Default `quorum`. `strong` waits for every data
    /// voter, so the loss of one stops all such writes. `eventual` waits for the leader's disk
    /// only, so a failover may lose the write.
    pub consistency: ConsistencyLevel,
    /// When an entry counts as durable on a node. Default `fsync`. With `memory`, it counts once
    /// the operating system has it. After a power loss of its machine a node then rejoins. If a
    /// majority lost power, the last writes may be lost, and an operator must choose the copy to
    /// continue from.
    pub durability: Durability,
    /// How long a data voter may lag or be unreachable before a witness stands in for it and writes
    /// are confirmed by a single copy; absent: the longest election timeout. A longer time delays
    /// writes for longer. A shorter one leaves a node behind after a brief problem; it must catch
    /// up before the other node may fail.
    #[serde(with = "humantime_serde")]
    pub single_copy_after: Option<Duration>,
}

/// An arbiter: a witness that keeps its state under one key of another cluster, and nothing on its
/// own machine. Used by `quorated` only.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ArbiterConfig {
    /// `host:port` of the cluster ports of the other cluster. Empty: this node is no arbiter.
    pub seeds: Vec<String>,
    /// The key, used by this witness only.
    pub key: Option<String>,
    /// The name of the other cluster. Default `quorate`.
    pub cluster_name: String,
    /// The token that the other cluster requires of its clients; absent: none.
    pub client_token: Option<Secret>,
    /// PEM file with the certificate authorities of the other cluster, if it uses TLS.
    pub tls_ca: Option<PathBuf>,
}

/// Health checks. They need the feature `health` of this crate, which `quorated` has.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct HealthConfig {
    /// Whether to run the checks; absent: yes.
    pub enabled: Option<bool>,
    /// Whether the checks repair what has failed; absent: yes.
    pub recovery: Option<bool>,
    /// The checks, each as `NAME=KIND://ADDRESS`, for example `db=postgres://127.0.0.1:5432`.
    pub checks: Vec<String>,
}

/// The journal.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct StorageConfig {
    /// Size of a journal segment in bytes. Default 16 MiB.
    pub segment_bytes: u64,
    /// The size of the log in bytes that triggers a snapshot. Default 8 MiB.
    pub compact_bytes: u64,
}

/// The HTTP API.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ApiConfig {
    /// The address to bind. Default 127.0.0.1.
    pub address: IpAddr,
    /// The port to bind. Default 8080.
    pub port: u16,
    /// `host:port` under which clients reach it, perhaps with a path; absent: the bound address.
    pub advertise: Option<String>,
    /// Allow an API that is reachable from outside without encryption. Every client that reaches it
    /// can change everything.
    pub insecure: bool,
    /// The token that every request must carry, except for probes; absent: no request needs one.
    pub token: Option<Secret>,
    /// A second token, which permits only reads.
    pub read_token: Option<Secret>,
    /// How long the API accepts new connections after SIGTERM, while `/readyz` reports 503: the time
    /// that load balancers need to notice it. Default 0 s.
    #[serde(with = "humantime_serde")]
    pub drain_grace: Duration,
    /// PEM file with the certificate of the API. With `tls_key` the API uses HTTPS only. Changed
    /// files count for new connections.
    pub tls_cert: Option<PathBuf>,
    /// PEM file with the private key of `tls_cert`.
    pub tls_key: Option<PathBuf>,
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
            min_nodes: None,
            join: false,
            max_voters: 5,
            autopilot: true,
            witness: false,
            observer: false,
            stabilisation: AutopilotConfig::default().stabilisation,
            replace_after: AutopilotConfig::default().replace_after,
            lone_voter: AutopilotConfig::default().lone_voter,
            keyring: Vec::new(),
            keyring_file: None,
            plain: PlainGossip::default(),
            timing: None,
            pause_tolerance: None,
            client_token: None,
            tls_ca: None,
            tls_cert: None,
            tls_key: None,
            insecure: false,
        }
    }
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

impl Default for ArbiterConfig {
    fn default() -> Self {
        let cluster_name = ClusterConfig::default().name;
        Self { seeds: Vec::new(), key: None, cluster_name, client_token: None, tls_ca: None }
    }
}

impl Default for StorageConfig {
    fn default() -> Self {
        Self { segment_bytes: 16 << 20, compact_bytes: 8 << 20 }
    }
}

impl Default for ApiConfig {
    fn default() -> Self {
        let address = IpAddr::V4(Ipv4Addr::LOCALHOST);
        Self {
            address,
            port: 8080,
            advertise: None,
            insecure: false,
            token: None,
            read_token: None,
            drain_grace: Duration::ZERO,
            tls_cert: None,
            tls_key: None,
        }
    }
}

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
    /// a longer election timeout.
    #[serde(with = "humantime_serde")]
    pub health_check_interval: Option<Duration>,
    /// How long the home must be ready before the role returns to it. Default 60 s.
    #[serde(with = "humantime_serde")]
    pub recovery_wait_time: Duration,
    /// The nodes with the same text here have one primary. Default empty. Name the service if several services
    /// share the cluster.
    pub group: String,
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
        }
    }
}

/// The sections of a configuration file.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Sections {
    ha: HaConfig,
    node: NodeConfig,
    cluster: ClusterConfig,
    election: ElectionConfig,
    state: StateConfig,
    failover: FailoverConfig,
    replication: ReplicationConfig,
    arbiter: ArbiterConfig,
    store: StoreConfig,
    state_machine: StateMachineConfig,
    health: HealthConfig,
    storage: StorageConfig,
    api: ApiConfig,
}

/// `host:port` of a URL, with its path if it has one.
fn without_scheme(address: &str) -> String {
    let rest = address.split_once("://").map_or(address, |(_, rest)| rest);
    rest.trim_end_matches('/').to_owned()
}

/// `host:port` without brackets around an IPv4 address. A manifest for Kubernetes writes them, because it does not know
/// whether the address of a pod is IPv6.
fn without_brackets(address: &str) -> String {
    let inner = address.strip_prefix('[').and_then(|rest| rest.split_once(']'));
    let ipv4 = inner.filter(|(host, _)| host.parse::<Ipv4Addr>().is_ok());
    ipv4.map_or_else(|| address.to_owned(), |(host, port)| format!("{host}{port}"))
}

impl Config {
    pub(crate) fn from_layers(mut layers: Layers) -> Result<Self, ConfigError> {
        layers.add_implied()?;
        let cluster = ClusterConfig::default().port;
        let api = ApiConfig::default().port;
        layers.resolve_address("cluster", cluster, address_to_bind)?;
        layers.resolve_address("api", api, address_to_bind)?;
        let unreadable = |error: toml::de::Error| {
            ConfigError::Syntax(layers.without_secrets(&plain_error(&error.to_string())))
        };
        let mut tables = layers.tables();
        let ephemeral =
            EphemeralConfig::deserialize(EphemeralConfig::take(&mut tables)).map_err(unreadable)?;
        let sections = Sections::deserialize(tables).map_err(unreadable)?;
        let mut config = Self {
            ha: sections.ha,
            node: sections.node,
            cluster: sections.cluster,
            ephemeral,
            election: sections.election,
            state: sections.state,
            failover: sections.failover,
            replication: sections.replication,
            arbiter: sections.arbiter,
            store: sections.store,
            state_machine: sections.state_machine,
            health: sections.health,
            storage: sections.storage,
            api: sections.api,
            layers,
        };
        config.api.advertise =
            config.api.advertise.as_deref().map(|it| without_brackets(&without_scheme(it)));
        config.cluster.advertise = config.cluster.advertise.as_deref().map(without_brackets);
        config.node.data_dir = config.node.data_dir.take().or_else(|| config.temporary_data_dir());
        config.check()?;
        Ok(config)
    }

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
        if self.cluster.join || self.ephemeral.enabled {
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

    /// The membership configuration; `bound` is the address of the cluster port.
    #[must_use]
    pub fn membership_config(&self, bound: &str) -> quorate_membership::Config {
        let timing = self.cluster.timing.unwrap_or(match self.election.timing {
            Timing::Fast | Timing::Dev => GossipTiming::Local,
            Timing::Lan => GossipTiming::Lan,
            Timing::Wan | Timing::Seed => GossipTiming::Wan,
        });
        let pace = match timing {
            GossipTiming::Local => quorate_membership::Config::local(),
            GossipTiming::Lan => quorate_membership::Config::lan(),
            GossipTiming::Wan => quorate_membership::Config::wan(),
        };
        quorate_membership::Config {
            cluster_name: self.cluster.name.clone(),
            address: self.cluster.advertise.clone().unwrap_or_else(|| bound.to_owned()),
            seeds: self.cluster.seeds.clone(),
            pause_tolerance: self.cluster.pause_tolerance.unwrap_or(pace.pause_tolerance),
            ..pace
        }
    }

    /// The keys in the configuration itself.
    #[cfg(feature = "tokio")]
    #[doc(hidden)]
    pub fn keyring_of_config(&self) -> Result<Vec<quorate_tokio::Key>, ConfigError> {
        let parse = |(n, key): (usize, &Secret)| {
            key.reveal().parse().map_err(|why: quorate_tokio::KeyError| ConfigError::Key {
                position: n + 1,
                why: why.to_string(),
            })
        };
        self.cluster.keyring.iter().enumerate().map(parse).collect()
    }

    /// The bootstrap configuration. A node that may create a cluster alone does so without delay.
    #[must_use]
    pub fn bootstrap_config(&self) -> BootstrapConfig {
        let config = BootstrapConfig::new(self.min_nodes() as usize);
        let alone = self.cluster.seeds.is_empty() && self.min_nodes() == 1;
        if alone { BootstrapConfig { settle: Duration::ZERO, ..config } } else { config }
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

    /// The address to bind the cluster port to.
    #[must_use]
    pub const fn cluster_bind(&self) -> SocketAddr {
        SocketAddr::new(self.cluster.address, self.cluster.port)
    }

    /// The address to bind the API to.
    #[must_use]
    pub const fn api_bind(&self) -> SocketAddr {
        SocketAddr::new(self.api.address, self.api.port)
    }

    /// The API address to publish, if the API listens on `bound`; empty if only this machine can
    /// reach it.
    #[must_use]
    pub fn api_address(&self, bound: SocketAddr) -> String {
        let is_hidden = bound.ip().is_loopback() && !self.cluster.address.is_loopback();
        let bound = if is_hidden { String::new() } else { bound.to_string() };
        self.api.advertise.clone().unwrap_or(bound)
    }

    /// The election's configuration.
    #[must_use]
    pub fn election_config(&self) -> quorate_election::Config {
        let mut config = self.election.timing.election();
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
            compare_every: quorate_replication::Config::COMPARE_EVERY,
            lease: self.lease(),
            drift_millionths: self.election.drift,
            single_copy_after: self
                .replication
                .single_copy_after
                .unwrap_or_else(|| self.election_config().election_max),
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

    /// The options of the API that are set.
    #[doc(hidden)]
    pub fn api_options(&self) -> Vec<&'static str> {
        let names = KEYS.iter().map(|key| key.name).filter(|name| name.starts_with("api."));
        names.filter(|name| self.layers.origin(name).is_some()).collect()
    }

    /// The options with their values, as in a file.
    pub(crate) fn to_table(&self) -> toml::Table {
        let sections = Sections {
            ha: self.ha.clone(),
            node: self.node.clone(),
            cluster: self.cluster.clone(),
            election: self.election.clone(),
            state: self.state.clone(),
            failover: self.failover.clone(),
            replication: self.replication.clone(),
            arbiter: self.arbiter.clone(),
            store: self.store.clone(),
            state_machine: self.state_machine.clone(),
            health: self.health.clone(),
            storage: self.storage.clone(),
            api: self.api.clone(),
        };
        let mut table = toml::Table::try_from(sections).unwrap_or_default();
        self.ephemeral.add_to(&mut table);
        table
    }

    /// The origin of an option; `None` for a default.
    pub(crate) fn origin(&self, option: &str) -> Option<Origin> {
        self.layers.origin(option)
    }
}
