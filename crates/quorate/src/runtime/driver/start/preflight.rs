//! The checks that a node passes before it writes to its disk or uses the network.

use quorate_config::{Config, ConfigError, ReplicationMode};
use quorate_machine::internal::check_start;
use quorate_tokio::Resolver;

use super::gossip_tags::gossip_tags;
use super::new_node;
use crate::runtime::driver::builder::NodeBuilder;
use crate::runtime::driver::start_error::StartError;

impl NodeBuilder {
    /// The checks of [`start`](Self::start) that need no port or other machine, and only list the data directory.
    /// `quorated --check-config` runs them. Returns the error with which `start` would fail.
    pub fn check(&self) -> Result<(), StartError> {
        let Self { config, parts, .. } = self;
        new_node::check(config, parts)?;
        parts.check(config)?;
        if !config.cluster_enabled() {
            return Err(StartError::NothingEnabled);
        }
        // The public fields may have changed since `build`.
        config.check()?;
        check_features(config)?;
        if let Some(state_machine) = &parts.state_machine {
            check_start(state_machine).map_err(StartError::StateMachine)?;
        }
        gossip_tags(config, parts.api.clone(), parts.peers.is_some()).validate()?;
        let srv = config.cluster.seeds.iter().find(|seed| Resolver::is_srv(seed));
        if let Some(seed) = srv
            && !Resolver::knows_srv()
        {
            return Err(StartError::NoSrv { seed: seed.clone() });
        }
        // An arbiter takes the place of the data directory.
        let has_disk = parts.disk.is_some() || config.arbiter.key.is_some();
        if !has_disk && config.node.data_dir.is_none() {
            return Err(StartError::NoDataDir);
        }
        Ok(())
    }
}

/// Another crate may have enabled a feature of `quorate-config` that this crate lacks.
fn check_features(config: &Config) -> Result<(), ConfigError> {
    let is_multi_master = config.replication.mode == ReplicationMode::MultiMaster;
    let (key, feature) = if is_multi_master && !cfg!(feature = "multi-master") {
        ("replication.mode", "multi-master")
    } else if !config.health.checks.is_empty() && !cfg!(feature = "health") {
        ("health.checks", "health")
    } else {
        return Ok(());
    };
    Err(ConfigError::NotInThisVersion { key: key.to_owned(), part: format!("feature `{feature}`") })
}
