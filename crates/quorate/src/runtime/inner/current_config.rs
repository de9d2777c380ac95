//! [`CurrentConfig`]: the configuration of a node, including the changes since its start.

use std::sync::Arc;

use parking_lot::RwLock;
use quorate_config::Config;
use quorate_replication::ConsistencyLevel;

pub(crate) struct CurrentConfig(RwLock<Arc<Config>>);

impl CurrentConfig {
    pub(crate) fn new(config: Config) -> Self {
        Self(RwLock::new(Arc::new(config)))
    }

    pub(crate) fn get(&self) -> Arc<Config> {
        self.0.read().clone()
    }

    pub(crate) fn set(&self, config: Config) {
        *self.0.write() = Arc::new(config);
    }

    /// The level of the writes that name none.
    pub(crate) fn consistency(&self) -> ConsistencyLevel {
        self.0.read().replication.consistency
    }
}
