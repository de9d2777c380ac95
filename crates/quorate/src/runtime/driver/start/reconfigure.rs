//! Starts and replaces parts of a node that is already running.

use quorate_config::Config;
use quorate_failover::FailoverRole;

use crate::runtime::driver::start_error::StartError;
use crate::runtime::handles::{Node, failover};

impl Node {
    /// For the Python package, whose managers enable one feature after the other. Applies these options of `config`,
    /// which must otherwise equal the node's: the section `failover`, `replication.mode`, `replication.consistency`, and
    /// a `health.enabled` that is no longer `false`. The node must keep its failover role in the cluster.
    ///
    /// New failover settings end the calls of the previous [`Failover`](crate::Failover). A primary that offers its work
    /// again within one lease keeps the role, in a new epoch.
    ///
    /// # Cancel safety
    ///
    /// Not safe: failover may stay stopped. Calls must not overlap either.
    #[doc(hidden)]
    pub async fn reconfigure(&self, config: Config) -> Result<(), StartError> {
        config.check()?;
        let before = self.current_config();
        // First, because a disk can fail.
        #[cfg(feature = "multi-master")]
        if config.replication.mode != before.replication.mode {
            self.change_replication_mode(&config).await?;
        }
        if config.failover != before.failover {
            if config.failover.enabled && config.failover.role != FailoverRole::Standby {
                self.failover().stop_for_restart().await;
            } else {
                self.failover().stop().await;
            }
            let started = failover::start(&self.inner, &config, None)?;
            *self.failover.write() = started;
        }
        self.inner.current_config.set(config);
        #[cfg(feature = "health")]
        if before.health.enabled == Some(false) {
            crate::runtime::handles::health_checks::start_configured(self);
        }
        Ok(())
    }

    #[cfg(feature = "multi-master")]
    async fn change_replication_mode(&self, config: &Config) -> Result<(), StartError> {
        let inner = &self.inner;
        inner.merged.close().await;
        if let Some(data) = super::replay::open_multi_master_data(config, &inner.me).await? {
            data.attach(&inner.network);
            data.stop_node_on_failure(inner.tasks.stop_sender());
            data.members(&self.status());
            inner.merged.insert(data);
            crate::runtime::diagnosis::copy_progress::spawn(inner);
        }
        Ok(())
    }
}
