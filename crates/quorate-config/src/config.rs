//! [`Config`]: the typed configuration. [`ConfigBuilder::build`](crate::ConfigBuilder::build) only returns one that has
//! passed validation.

use std::net::Ipv4Addr;

use quorate_replication::ConsistencyLevel;
use serde::{Deserialize, Serialize};

use crate::derived::ephemeral::temporary_data_dir;
use crate::error::ConfigError;
use crate::missing_options::ProgramDefaults;
use crate::option_table::KEYS;
use crate::sections::api::ApiConfig;
use crate::sections::arbiter::ArbiterConfig;
use crate::sections::cluster::ClusterConfig;
use crate::sections::election::ElectionConfig;
use crate::sections::failover::FailoverConfig;
use crate::sections::ha::HaConfig;
use crate::sections::health::HealthConfig;
use crate::sections::limits::LimitsConfig;
use crate::sections::node::NodeConfig;
use crate::sections::replication::ReplicationConfig;
use crate::sections::state::{StateConfig, StateMachineConfig};
use crate::sections::storage::StorageConfig;
use crate::sections::store::StoreConfig;
use crate::sources::host_names::address_to_bind;
use crate::sources::layers::{Layers, Origin};
use crate::sources::lenient_parsing::plain_error;

/// A consistent configuration of a node. Everything is disabled by default.
#[derive(Debug, Clone)]
pub struct Config {
    /// Presets and strategies.
    pub ha: HaConfig,
    /// The node itself.
    pub node: NodeConfig,
    /// Finding peers, membership and gossip.
    pub cluster: ClusterConfig,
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
    /// The cap on the size of the shared state.
    pub limits: LimitsConfig,
    /// The journal.
    pub storage: StorageConfig,
    /// The HTTP API; used by `quorated` and by the crate `quorate-api`.
    pub api: ApiConfig,
    pub(crate) layers: Layers,
    pub(crate) program_defaults: ProgramDefaults,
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
    limits: LimitsConfig,
    storage: StorageConfig,
    api: ApiConfig,
}

impl Config {
    pub(crate) fn from_layers(
        mut layers: Layers,
        program_defaults: ProgramDefaults,
    ) -> Result<Self, ConfigError> {
        layers.check_secrets()?;
        layers.add_implied()?;
        let cluster_port = ClusterConfig::default().port;
        let api_port = ApiConfig::default().port;
        layers.resolve_address("cluster", cluster_port, address_to_bind)?;
        layers.resolve_address("api", api_port, address_to_bind)?;
        let unreadable = |error: toml::de::Error| {
            ConfigError::Syntax(layers.without_secrets(&plain_error(&error.to_string())))
        };
        let sections = Sections::deserialize(layers.tables()).map_err(unreadable)?;
        let mut config = Self {
            ha: sections.ha,
            node: sections.node,
            cluster: sections.cluster,
            election: sections.election,
            state: sections.state,
            failover: sections.failover,
            replication: sections.replication,
            arbiter: sections.arbiter,
            store: sections.store,
            state_machine: sections.state_machine,
            health: sections.health,
            limits: sections.limits,
            storage: sections.storage,
            api: sections.api,
            layers,
            program_defaults,
        };
        config.api.advertise =
            config.api.advertise.as_deref().map(|url| without_brackets(&without_scheme(url)));
        config.cluster.advertise = config.cluster.advertise.as_deref().map(without_brackets);
        // Kubernetes passes an empty name for a missing label.
        let zone = config.cluster.zone.as_deref().map(str::trim).filter(|zone| !zone.is_empty());
        config.cluster.zone = zone.map(str::to_owned);
        if config.node.data_dir.is_none() {
            let of_program = config.program_defaults.data_dir.clone();
            config.node.data_dir = of_program.or_else(|| temporary_data_dir(&config));
        }
        config.check()?;
        Ok(config)
    }

    /// The default level of multi-master writes: `replication.consistency` if it was set, and otherwise `eventual`, which
    /// keeps both sides of a partition writable.
    #[must_use]
    pub fn multi_master_consistency(&self) -> ConsistencyLevel {
        let level = self.replication.consistency;
        let is_set = self.origin("replication.consistency").is_some()
            || level != ReplicationConfig::default().consistency;
        if is_set { level } else { ConsistencyLevel::Eventual }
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
            limits: self.limits.clone(),
            storage: self.storage.clone(),
            api: self.api.clone(),
        };
        toml::Table::try_from(sections).unwrap_or_default()
    }

    /// The origin of an option; `None` for a default.
    pub(crate) fn origin(&self, option: &str) -> Option<Origin> {
        self.layers.origin(option)
    }
}

/// The options of the API that are set.
pub fn api_options(config: &Config) -> Vec<&'static str> {
    let names = KEYS.iter().map(|key| key.name).filter(|name| name.starts_with("api."));
    names.filter(|name| config.layers.origin(name).is_some()).collect()
}

/// `host:port` of a URL, with its path if it has one.
fn without_scheme(address: &str) -> String {
    let rest = address.split_once("://").map_or(address, |(_, rest)| rest);
    rest.trim_end_matches('/').to_owned()
}

/// `host:port` without brackets around an IPv4 address. Kubernetes manifests add them, because they cannot know
/// whether a pod has an IPv6 address.
fn without_brackets(address: &str) -> String {
    let inner = address.strip_prefix('[').and_then(|rest| rest.split_once(']'));
    let ipv4 = inner.filter(|(host, _)| host.parse::<Ipv4Addr>().is_ok());
    ipv4.map_or_else(|| address.to_owned(), |(host, port)| format!("{host}{port}"))
}
