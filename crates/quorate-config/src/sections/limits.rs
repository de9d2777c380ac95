//! The section `[limits]`: the cap on the size of the shared state, and the memory of a node.

use serde::{Deserialize, Serialize};

use crate::error::ConfigError;

/// Limits at which the cluster refuses writes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct LimitsConfig {
    /// The largest size of the shared state in bytes, from 1 MiB to 8 GiB. Default 512 MiB. A new value takes effect once
    /// all data members run with it.
    pub state_bytes: u64,
    /// The memory that this node may use, in bytes: at least 64 MiB, or 0 for no limit. A leader refuses writes before the
    /// state outgrows it. `None`: the limit of the container or the machine, on Linux.
    pub memory_bytes: Option<u64>,
}

const MEMORY_BYTES_MIN: u64 = 64 << 20;

impl LimitsConfig {
    pub(crate) const STATE_BYTES_MAX: u64 = 8 << 30;

    pub(crate) fn check(&self) -> Result<(), ConfigError> {
        if let Some(bytes @ 1..MEMORY_BYTES_MIN) = self.memory_bytes {
            return Err(ConfigError::WrongValue {
                key: "limits.memory_bytes".to_owned(),
                value: bytes.to_string(),
                wanted: "a size of at least 64MiB, or 0 for no limit".to_owned(),
            });
        }
        if (1 << 20..=Self::STATE_BYTES_MAX).contains(&self.state_bytes) {
            return Ok(());
        }
        Err(ConfigError::WrongValue {
            key: "limits.state_bytes".to_owned(),
            value: self.state_bytes.to_string(),
            wanted: "a size from 1MiB to 8GiB".to_owned(),
        })
    }
}

impl Default for LimitsConfig {
    fn default() -> Self {
        Self { state_bytes: 512 << 20, memory_bytes: None }
    }
}
