//! The section `[health]`: the health checks.

use serde::{Deserialize, Serialize};

use crate::secret::Secret;

/// Health checks. They need the feature `health` of this crate, which `quorated` has.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct HealthConfig {
    /// Whether to run the checks; absent: yes.
    pub enabled: Option<bool>,
    /// Whether the checks repair what has failed; absent: yes.
    pub recovery: Option<bool>,
    /// The checks, each as its name and an inline TOML table: `db={ url = "postgres://127.0.0.1:5432" }`. A command or a
    /// URL may contain a password, so they are secrets.
    pub checks: Vec<Secret>,
}
