//! The section `[storage]`: the segment size and the snapshot threshold.

use serde::{Deserialize, Serialize};

/// The journal.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct StorageConfig {
    /// Size of a journal segment in bytes. Default 16 MiB.
    pub segment_bytes: u64,
    /// The size of the log in bytes that triggers a snapshot. Default 8 MiB.
    pub compact_bytes: u64,
}

impl Default for StorageConfig {
    fn default() -> Self {
        Self { segment_bytes: 16 << 20, compact_bytes: 8 << 20 }
    }
}
