//! The flags of `quorated`. Their names also work at the top of a file.

use std::net::IpAddr;

use quorate_core::bare;

use super::layers::{Layers, Origin};
use crate::error::ConfigError;
use crate::option_table::{KEYS, Key};
use crate::sections::ha::Preset;

/// The options that a flag sets. `flag` is spelled as in a file.
fn set_by(flag: &str) -> impl Iterator<Item = &'static Key> {
    KEYS.iter().filter(move |key| key.flag.is_some_and(|own| own.replace('-', "_") == flag))
}

/// Whether `name` is a flag.
pub(crate) fn is_flag(name: &str) -> bool {
    set_by(name).next().is_some()
}

impl Layers {
    /// Sets the options of a flag.
    pub(crate) fn set_by_flag(
        &mut self,
        flag: &str,
        text: &str,
        origin: Origin,
    ) -> Result<(), ConfigError> {
        match flag {
            "bind" => self.set_endpoint("cluster", text, origin)?,
            "api_bind" => self.set_endpoint("api", text, origin)?,
            "preset" => {
                let name = bare(text).to_ascii_lowercase().replace('-', "_");
                let is_preset = Preset::ALL.iter().any(|preset| preset.name() == name);
                let is_timing = ["fast", "lan", "wan", "seed", "dev"].contains(&name.as_str());
                if !is_preset && !is_timing {
                    let names =
                        "simple_failover, full_ha, distributed, fast, lan, wan, seed or dev";
                    let key = "preset".to_owned();
                    let wanted = names.to_owned();
                    return Err(ConfigError::WrongValue { key, value: text.to_owned(), wanted });
                }
                let option = if is_timing { "election.timing" } else { "ha.preset" };
                self.set_text(option, text, origin)?;
            }
            "enable" => {
                for part in text.split([',', ' ', '\n']).map(bare).filter(|part| !part.is_empty()) {
                    let part = part.to_ascii_lowercase();
                    if !["cluster", "state", "failover"].contains(&part.as_str()) {
                        let key = "enable".to_owned();
                        let wanted = "cluster, state or failover".to_owned();
                        return Err(ConfigError::WrongValue { key, value: part, wanted });
                    }
                    self.set_text(&format!("{part}.enabled"), "true", origin)?;
                }
            }
            _ => {
                let option = set_by(flag).next().map_or(flag, |key| key.name);
                self.set_text(option, text, origin)?;
            }
        }
        if ["seeds", "bind", "min_nodes", "store_for"].contains(&flag) {
            self.set_text("cluster.enabled", "true", origin)?;
            self.set_text("state.enabled", "true", origin)?;
        }
        Ok(())
    }

    /// Sets the address of a section, and its port if `text` has one.
    fn set_endpoint(
        &mut self,
        section: &str,
        text: &str,
        origin: Origin,
    ) -> Result<(), ConfigError> {
        let text = bare(text);
        let is_address = text.trim_matches(['[', ']']).parse::<IpAddr>().is_ok();
        let (host, port) = match text.rsplit_once(':') {
            Some((host, port)) if !is_address => (host, Some(port)),
            _ => (text, None),
        };
        self.set_text(&format!("{section}.address"), host, origin)?;
        if let Some(port) = port {
            self.set_text(&format!("{section}.port"), port, origin)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use crate::config::Config;
    use crate::error::ConfigError;
    use crate::sections::election::Timing;
    use crate::sections::ha::Preset;

    fn file(text: &str) -> Result<Config, ConfigError> {
        Config::builder().file(text).build()
    }

    #[test]
    fn the_names_of_flags_work_in_files() {
        let text = "bind = '10.0.0.1'\nseeds = ['10.0.0.1', '10.0.0.2:8000']\ninsecure-cluster = 'yes'\n\
                    preset = 'wan'\napi-bind = '127.0.0.1:81'\nenable = 'state, failover'\nmin_nodes = 3";
        let config = file(text).unwrap();
        assert_eq!(config.cluster_bind().to_string(), "10.0.0.1:7946");
        assert_eq!(config.cluster.seeds, ["10.0.0.1:7946", "10.0.0.2:8000"]);
        assert_eq!((config.api.port, config.election.timing), (81, Timing::Wan));
        assert!(config.failover.enabled && config.min_nodes() == 3);
        assert_eq!(file("preset = 'full_ha'").unwrap().ha.preset, Some(Preset::FullHa));
        for (text, choices) in [("preset = 'full'", "full_ha"), ("enable = 'all'", "failover")] {
            assert!(file(text).unwrap_err().to_string().contains(choices), "{text}");
        }
    }
}
