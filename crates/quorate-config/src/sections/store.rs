//! The section `[store]`: an external store, such as PostgreSQL, that takes over parts of a node.

use serde::{Deserialize, Serialize};

use crate::secret::Secret;

/// An outside store. [`swapping.md`](REPOSITORY/blob/HEAD/docs/guides/swapping.md) explains its uses.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct StoreConfig {
    /// The address of the store, which may contain a password. Used by `quorated` only.
    pub url: Option<Secret>,
    /// What the node uses the store for. An embedded node refuses to start unless the program plugs in each of these.
    pub uses: Vec<StoreUse>,
}

/// A part of a node that an outside store can take over.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum StoreUse {
    /// Finding the other nodes.
    Peers,
    /// Nominating the leader.
    Leader,
    /// Keeping the role of the primary.
    Failover,
}
