//! The section `[arbiter]`: where a witness without a disk keeps its state.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use super::cluster::ClusterConfig;
use crate::secret::Secret;

/// An arbiter: a witness that keeps its state under one key of another cluster, and nothing on its
/// own machine. Used by `quorated` only.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ArbiterConfig {
    /// `host:port` of the cluster ports of the other cluster. Empty: this node is no arbiter.
    pub seeds: Vec<String>,
    /// The key, used by this witness only.
    pub key: Option<String>,
    /// The name of the other cluster. Default `quorate`.
    pub cluster_name: String,
    /// The token that the other cluster requires of its clients; absent: none.
    pub client_token: Option<Secret>,
    /// PEM file with the certificate authorities of the other cluster, if it uses TLS.
    pub tls_ca: Option<PathBuf>,
}

impl Default for ArbiterConfig {
    fn default() -> Self {
        let cluster_name = ClusterConfig::default().name;
        Self { seeds: Vec::new(), key: None, cluster_name, client_token: None, tls_ca: None }
    }
}
