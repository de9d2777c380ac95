//! Starts and replaces parts of a node that is already running.

use quorate_config::Config;
use quorate_failover::FailoverRole;
use quorate_failover::internal::stop_for_restart;

use crate::runtime::driver::start_error::StartError;
use crate::runtime::handles::node::current_config;
use crate::runtime::handles::{Node, failover};

impl Node {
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
pub async fn reconfigure(node: &Node, config: Config) -> Result<(), StartError> {
    config.check()?;
    let before = current_config(node);
    // First, because a disk can fail.
    #[cfg(feature = "multi-master")]
    if config.replication.mode != before.replication.mode {
        node.change_replication_mode(&config).await?;
    }
    if config.failover != before.failover {
        if config.failover.enabled && config.failover.role != FailoverRole::Standby {
            stop_for_restart(&node.failover()).await;
        } else {
            node.failover().stop().await;
        }
        let started = failover::start(&node.inner, &config, None)?;
        *node.failover.write() = started;
    }
    node.inner.current_config.set(config);
    #[cfg(feature = "health")]
    if before.health.enabled == Some(false) {
        crate::runtime::handles::health_checks::start_configured(node);
    }
    Ok(())
}
