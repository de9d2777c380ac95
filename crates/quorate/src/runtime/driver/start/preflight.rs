//! The checks that a node passes before it touches its disk or the network, and the gossip tags that it starts with.

use quorate_config::{Config, ConfigError, ReplicationMode};
use quorate_core::MemberKind;
use quorate_membership::Tags;
use quorate_tokio::Resolver;

use crate::runtime::driver::builder::NodeBuilder;
use crate::runtime::driver::peer_discovery;
use crate::runtime::driver::start_error::StartError;

impl NodeBuilder {
    /// The checks of [`start`](Self::start) that need no file, port or other machine. `quorated --check-config` runs them.
    /// Returns the error with which `start` would fail.
    #[doc(hidden)]
    pub fn check(&self) -> Result<(), StartError> {
        let Self { config, parts, .. } = self;
        parts.check(config)?;
        if !config.cluster_enabled() {
            return Err(StartError::NothingEnabled);
        }
        // The public fields may have changed since `build`.
        config.check()?;
        check_features(config)?;
        if let Some(own) = &parts.own {
            own.check_start().map_err(StartError::StateMachine)?;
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

/// The tags with which the node starts.
pub(super) fn gossip_tags(config: &Config, api: Option<String>, has_peer_source: bool) -> Tags {
    let mut tags = Tags {
        priority: config.election.priority,
        api_address: api.or_else(|| config.api.advertise.clone()).unwrap_or_default(),
        kind: match (config.cluster.witness, config.cluster.observer) {
            (true, _) => MemberKind::Witness,
            (false, true) => MemberKind::Observer,
            (false, false) => MemberKind::Voter,
        },
        ..Tags::default()
    };
    if has_peer_source {
        peer_discovery::forbid_bootstrap(config, &mut tags);
    }
    if let Some(replace_after) = config.ephemeral_replace_after() {
        quorate_machine::make_ephemeral(&mut tags, replace_after);
    }
    tags
}

/// Another crate may have enabled a feature of `quorate-config` that this crate lacks.
fn check_features(config: &Config) -> Result<(), ConfigError> {
    let is_merged = config.replication.mode == ReplicationMode::MultiMaster;
    let (key, feature) = if is_merged && !cfg!(feature = "multi-master") {
        ("replication.mode", "multi-master")
    } else if !config.health.checks.is_empty() && !cfg!(feature = "health") {
        ("health.checks", "health")
    } else {
        return Ok(());
    };
    Err(ConfigError::NotInThisVersion { key: key.to_owned(), part: format!("feature `{feature}`") })
}
