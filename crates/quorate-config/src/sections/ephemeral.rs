//! The options of ephemeral nodes, which a file lists under `[cluster]`.

use std::time::Duration;

use serde::{Deserialize, Serialize};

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
