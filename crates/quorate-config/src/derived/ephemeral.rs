//! The options of ephemeral nodes.

use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::config::{ClusterConfig, Config, ReplicationMode};
use crate::error::ConfigError;

/// Ephemeral nodes, which never return once they have stopped. See `docs/operations/ephemeral.md`.
///
/// In a file, these options belong to the section `cluster`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct EphemeralConfig {
    /// Whether this node is ephemeral: the option `cluster.ephemeral`. Default off.
    #[serde(rename = "ephemeral")]
    pub enabled: bool,
    /// How long a stopping node waits until it has handed over its vote and is removed. Default 20 s.
    #[serde(with = "humantime_serde")]
    pub leave_timeout: Duration,
}

impl Default for EphemeralConfig {
    fn default() -> Self {
        Self { enabled: false, leave_timeout: Duration::from_secs(20) }
    }
}

impl EphemeralConfig {
    /// Removes these options from the sections of a file.
    pub(crate) fn take(sections: &mut toml::Table) -> toml::Table {
        let Some(toml::Value::Table(cluster)) = sections.get_mut("cluster") else {
            return toml::Table::new();
        };
        ["ephemeral", "leave_timeout"]
            .into_iter()
            .filter_map(|name| cluster.remove_entry(name))
            .collect()
    }

    /// Adds these options to the sections of a file.
    pub(crate) fn add_to(&self, sections: &mut toml::Table) {
        if let Some(toml::Value::Table(cluster)) = sections.get_mut("cluster") {
            cluster.extend(toml::Table::try_from(self).unwrap_or_default());
        }
    }
}

impl Config {
    /// How long this node may be unreachable before it is replaced; `None` unless it is ephemeral.
    #[doc(hidden)]
    #[must_use]
    pub fn ephemeral_replace_after(&self) -> Option<Duration> {
        let ClusterConfig { replace_after, stabilisation, .. } = self.cluster;
        let is_set = self.origin("cluster.replace_after").is_some()
            || replace_after != ClusterConfig::default().replace_after;
        self.ephemeral
            .enabled
            .then(|| if is_set { replace_after } else { stabilisation.max(Duration::from_secs(5)) })
    }

    /// How many empty ephemeral nodes must see each other before their peer discovery lets them create a cluster.
    #[doc(hidden)]
    #[must_use]
    pub fn ephemeral_min_nodes(&self) -> u32 {
        // A node with seeds may be the first one of a rollout that adds the discovery.
        self.cluster.min_nodes.unwrap_or(if self.cluster.seeds.is_empty() { 1 } else { 3 })
    }

    /// The data directory of an ephemeral node that has no other.
    #[doc(hidden)]
    #[must_use]
    pub fn temporary_data_dir(&self) -> Option<PathBuf> {
        let is_plain = |c: char| c.is_alphanumeric() || matches!(c, '.' | '_' | '-');
        let name: String =
            self.cluster.name.chars().take(48).map(|c| if is_plain(c) { c } else { '_' }).collect();
        self.ephemeral
            .enabled
            .then(|| std::env::temp_dir().join(format!("quorate-{name}-{}", self.cluster.port)))
    }

    /// Checks that an ephemeral node can find its cluster. A program may plug in its discovery after `build`.
    #[doc(hidden)]
    pub fn check_ephemeral_peers(&self) -> Result<(), ConfigError> {
        let fix = "`cluster.ephemeral` needs seeds or peer discovery to find the other nodes";
        match self.ephemeral.enabled && !self.finds_peers() {
            true => Err(ConfigError::Missing { key: "cluster.seeds", fix }),
            false => Ok(()),
        }
    }

    pub(crate) fn check_ephemeral(&self) -> Result<(), ConfigError> {
        let conflicts = [
            (self.cluster.witness, "cluster.witness", "a witness cannot hand over its vote"),
            (
                self.cluster.lone_voter,
                "cluster.lone_voter",
                "the number of voters follows the number of nodes",
            ),
            (
                !self.cluster.autopilot,
                "cluster.autopilot = false",
                "the autopilot replaces the nodes",
            ),
            (
                self.replication.mode == ReplicationMode::MultiMaster,
                "replication.mode = multi_master",
                "a node could leave with writes that no other master has",
            ),
        ];
        let conflict = conflicts.into_iter().find(|(is_set, ..)| *is_set && self.ephemeral.enabled);
        conflict
            .map_or(Ok(()), |(_, option, why)| Err(ConfigError::NotWithEphemeral { option, why }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_option_sets_the_defaults_and_refuses_what_cannot_work() {
        let build = |text: &str| {
            Config::builder().file(&format!("[cluster]\nephemeral = true\n{text}")).build()
        };
        let config = build("name = '../shop'\nleave_timeout = '9s'").unwrap();
        assert_eq!(config.node.data_dir, Some(std::env::temp_dir().join("quorate-.._shop-7946")));
        assert_eq!(
            (config.ephemeral.leave_timeout.as_secs(), config.ephemeral_replace_after()),
            (9, Some(Duration::from_secs(5)))
        );
        assert!(
            config
                .options()
                .any(|option| option.name == "cluster.ephemeral" && option.value == "true")
        );
        assert!(
            config
                .check_ephemeral_peers()
                .unwrap_err()
                .to_string()
                .contains("needs seeds or peer discovery")
        );
        assert_eq!(
            build("replace_after = '60s'").unwrap().ephemeral_replace_after(),
            Some(Duration::from_secs(60))
        );
        for (text, option) in [
            ("witness = true", "cluster.witness"),
            ("lone_voter = true", "cluster.lone_voter"),
            ("autopilot = false", "cluster.autopilot"),
            ("[replication]\nmode = 'multi_master'", "replication.mode"),
        ] {
            let error = build(text).unwrap_err().to_string();
            assert!(error.contains(option) && error.contains("cluster.ephemeral"), "{error}");
        }
    }
}
