//! The section `[node]`: the node ID and the data directory.

use std::path::PathBuf;

use quorate_core::NodeId;
use serde::{Deserialize, Serialize};

/// The node itself.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct NodeConfig {
    /// The permanent node id; absent: generated once and kept in the data directory.
    pub id: Option<NodeId>,
    /// The directory of the journal and snapshots.
    pub data_dir: Option<PathBuf>,
}
