//! The defaults that `cluster.ephemeral` changes, and the options that it rules out.

use std::path::PathBuf;
use std::time::Duration;

use crate::config::Config;
use crate::error::ConfigError;
use crate::sections::cluster::ClusterConfig;
use crate::sections::replication::ReplicationMode;

impl Config {
    pub(crate) fn check_ephemeral(&self) -> Result<(), ConfigError> {
        if !self.cluster.ephemeral {
            return Ok(());
        }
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
        for (is_set, option, why) in conflicts {
            if is_set {
                return Err(ConfigError::NotWithEphemeral { option, why });
            }
        }
        Ok(())
    }
}

/// How long this node may be unreachable before it is replaced; `None` unless it is ephemeral.
#[must_use]
pub fn ephemeral_replace_after(config: &Config) -> Option<Duration> {
    if !config.cluster.ephemeral {
        return None;
    }
    let ClusterConfig { replace_after, stabilisation, .. } = config.cluster;
    let is_set = config.origin("cluster.replace_after").is_some()
        || replace_after != ClusterConfig::default().replace_after;
    Some(if is_set { replace_after } else { stabilisation.max(Duration::from_secs(5)) })
}

/// How many empty ephemeral nodes must see each other before their peer discovery lets them create a cluster.
/// `None` if they must create none, because only the user knows whether one node is a whole installation.
#[must_use]
pub fn ephemeral_min_nodes(config: &Config) -> Option<u32> {
    // A node with seeds may be the first one of a rollout that adds the discovery.
    let beside_seeds = (!config.cluster.seeds.is_empty()).then_some(3);
    config.cluster.min_nodes.or(beside_seeds)
}

/// The data directory of an ephemeral node that has no other.
#[must_use]
pub fn temporary_data_dir(config: &Config) -> Option<PathBuf> {
    if !config.cluster.ephemeral {
        return None;
    }
    let is_plain = |c: char| c.is_alphanumeric() || matches!(c, '.' | '_' | '-');
    let name: String =
        config.cluster.name.chars().take(48).map(|c| if is_plain(c) { c } else { '_' }).collect();
    Some(std::env::temp_dir().join(format!("quorate-{name}-{}", config.cluster.port)))
}

/// Checks that an ephemeral node can find its cluster. A program may plug in its discovery after `build`.
pub fn check_ephemeral_peers(config: &Config) -> Result<(), ConfigError> {
    let fix = "`cluster.ephemeral` needs seeds or peer discovery to find the other nodes";
    if config.cluster.ephemeral && !config.finds_peers() {
        return Err(ConfigError::Missing { key: "cluster.seeds", fix });
    }
    Ok(())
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
            (config.cluster.leave_timeout.as_secs(), ephemeral_replace_after(&config)),
            (9, Some(Duration::from_secs(5)))
        );
        assert!(
            config
                .options()
                .any(|option| option.name == "cluster.ephemeral" && option.value == "true")
        );
        assert!(
            check_ephemeral_peers(&config)
                .unwrap_err()
                .to_string()
                .contains("needs seeds or peer discovery")
        );
        assert_eq!(
            ephemeral_replace_after(&build("replace_after = '60s'").unwrap()),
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
