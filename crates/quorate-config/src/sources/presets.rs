//! Expands `ha.preset` and `ha.strategy` into the options that they imply.

use toml::Value;

use super::layers::{Layers, Origin};
use crate::error::ConfigError;
use crate::option_table::find;
use crate::sections::ha::Preset;

impl Layers {
    /// Adds the settings that the preset, the strategy and failover imply. Settings that the user made
    /// stay as they are.
    pub(crate) fn add_implied(&mut self) -> Result<(), ConfigError> {
        let chosen = |layers: &Self, name| {
            let (value, origin) = layers.get(name)?;
            Some((value.as_str()?.to_owned(), origin))
        };
        let preset = chosen(self, "ha.preset")
            .and_then(|(name, _)| Preset::ALL.into_iter().find(|preset| preset.name() == name));
        if let Some(preset) = preset {
            self.add_preset(preset)?;
        }
        match chosen(self, "ha.strategy") {
            Some((name, origin)) if name == "active_passive" => {
                self.require(&name, "failover.enabled", Value::Boolean(true), origin)?;
                self.require(&name, "replication.mode", "master_slave".into(), origin)?;
            }
            Some((name, origin)) if name == "active_active" => {
                self.require(&name, "failover.enabled", Value::Boolean(false), origin)?;
                self.require(&name, "replication.mode", "multi_master".into(), origin)?;
                self.add("state.enabled", Value::Boolean(true), origin)?;
            }
            // `Config` refuses other names.
            _ => {}
        }
        // Failover keeps its lock in the shared state.
        if let Some((Value::Boolean(true), origin)) = self.get("failover.enabled") {
            self.add("state.enabled", Value::Boolean(true), origin)?;
        }
        Ok(())
    }

    fn add_preset(&mut self, preset: Preset) -> Result<(), ConfigError> {
        self.add("state.enabled", Value::Boolean(true), Origin::Preset)?;
        self.add("failover.enabled", Value::Boolean(true), Origin::Preset)?;
        // A node that only joins has no part in the creation of the cluster.
        if !matches!(self.get("cluster.join"), Some((Value::Boolean(true), _))) {
            let min_nodes = Value::Integer(preset.min_nodes().into());
            self.add("cluster.min_nodes", min_nodes, Origin::Preset)?;
        }
        if preset == Preset::Distributed {
            self.add("election.timing", "wan".into(), Origin::Preset)?;
        }
        Ok(())
    }

    /// Sets `name`, unless it is set already.
    fn add(&mut self, name: &str, value: Value, origin: Origin) -> Result<(), ConfigError> {
        if self.get(name).is_some() { Ok(()) } else { self.set(name, value, origin) }
    }

    /// Sets `name` because of a strategy. Only the value of a preset may differ from `value`.
    fn require(
        &mut self,
        strategy: &str,
        name: &str,
        value: Value,
        origin: Origin,
    ) -> Result<(), ConfigError> {
        match self.get(name) {
            Some((other, from)) if from != Origin::Preset && *other != value => {
                let key = find(name).and_then(|key| key.flat).unwrap_or(name);
                Err(ConfigError::Strategy {
                    strategy: strategy.to_owned(),
                    other: format!("{key} = {}", other.to_string().trim_matches('"')),
                })
            }
            _ => self.set(name, value, origin),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::builder::ConfigBuilder;
    use crate::config::Config;
    use crate::sections::election::Timing;
    use crate::sections::replication::ReplicationMode;

    fn from_environment(variables: &[(&str, &str)]) -> ConfigBuilder {
        let owned = variables.iter().map(|(name, text)| ((*name).into(), (*text).into()));
        Config::builder().environment(owned.collect::<Vec<(String, String)>>())
    }

    #[test]
    fn a_preset_lies_below_every_other_source() {
        let config = Config::builder().preset(Preset::Distributed).build().unwrap();
        assert!(config.failover.enabled && config.state.enabled);
        assert_eq!((config.election.timing, config.min_nodes()), (Timing::Wan, 3));
        let config = from_environment(&[("HA_PRESET", "Full-HA"), ("HA_MIN_NODES", "2")]);
        assert_eq!(config.build().unwrap().min_nodes(), 2);
        let config = Config::builder().preset(Preset::Distributed).timing(Timing::Fast);
        assert_eq!(config.build().unwrap().election.timing, Timing::Fast);
        let joining = Config::builder().preset(Preset::FullHa).seeds(["127.0.0.1:1"]).join();
        assert!(joining.build().is_ok(), "the preset creates no cluster then");
        let error = from_environment(&[("HA_PRESET", "full")]).build().unwrap_err().to_string();
        assert!(error.contains("full_ha") && error.contains("ha.preset"), "{error}");
    }

    #[test]
    fn a_strategy_sets_its_parts_and_refuses_others() {
        let passive = from_environment(&[("HA_STRATEGY", "active_passive")]).build().unwrap();
        assert!(passive.failover.enabled && passive.state.enabled);
        for (strategy, other, value) in [
            ("active_passive", "REPLICATION_MODE", "multi_master"),
            ("active_passive", "FAILOVER_ENABLED", "false"),
            ("active_active", "REPLICATION_MODE", "master_slave"),
            ("active_active", "FAILOVER_ENABLED", "true"),
        ] {
            let config = from_environment(&[("HA_STRATEGY", strategy), (other, value)]);
            let error = config.build().unwrap_err().to_string();
            let names = [format!("HA_STRATEGY = {strategy}"), format!("{other} = {value}")];
            assert!(names.iter().all(|name| error.contains(name)), "{error}");
        }
        let active =
            from_environment(&[("HA_STRATEGY", "active_active"), ("HA_PRESET", "full_ha")]);
        match active.build() {
            Ok(config) => {
                assert_eq!(config.replication.mode, ReplicationMode::MultiMaster);
                assert!(!config.failover.enabled, "the preset enables it, but yields");
            }
            // Without the feature `multi-master`.
            Err(error) => assert!(matches!(error, ConfigError::NotInThisVersion { .. }), "{error}"),
        }
    }

    #[test]
    fn without_seeds_a_node_creates_a_cluster_alone_also_with_failover() {
        let config =
            from_environment(&[("FAILOVER_ENABLED", "true"), ("CLUSTER_SEED_NODES", "[]")]);
        let config = config.build().unwrap();
        assert_eq!((config.min_nodes(), config.notes()), (1, Vec::new()));
        let config = from_environment(&[("FAILOVER_ENABLED", "true"), ("HA_MIN_NODES", "2")]);
        let notes = config.build().unwrap().notes().concat();
        assert!(notes.contains("cluster.min_nodes to 1"), "{notes}");
    }
}
