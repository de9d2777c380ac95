//! [`NodeHooks`]: connects the lifecycle of the node's handles to its health and its shutdown.

use std::sync::Arc;
use std::time::Duration;

use quorate_config::Config;
use quorate_core::{BoxFuture, StoreFuture, Unanswered};
use quorate_dist_state::internal::{LifecycleHooks, ShutdownSteps};

use super::health_reports::NodeHealth;
use super::shutdown_state::Stop;
use crate::runtime::error::StopReason;

pub(crate) struct NodeHooks {
    health: Arc<NodeHealth>,
    stop: Arc<Stop>,
    drain_grace: Duration,
    leave_timeout: Duration,
}

impl NodeHooks {
    pub(crate) const fn new(config: &Config, health: Arc<NodeHealth>, stop: Arc<Stop>) -> Self {
        let cluster = &config.cluster;
        let leave_timeout = if cluster.ephemeral { cluster.leave_timeout } else { Duration::ZERO };
        Self { health, stop, drain_grace: config.api.drain_grace, leave_timeout }
    }
}

impl LifecycleHooks for NodeHooks {
    fn is_healthy(&self) -> bool {
        self.health.is_ready()
    }

    fn claim_drain_grace(&self) -> Duration {
        self.stop.honour_grace();
        self.drain_grace
    }

    fn stop_signal(&self) -> std::io::Result<BoxFuture<'static, ()>> {
        // These also work in the simulator.
        let mut signals = quorate_tokio::StopSignals::without_hangup()?;
        Ok(Box::pin(async move { signals.next().await }))
    }

    fn stopping(&self) -> BoxFuture<'_, ()> {
        Box::pin(self.stop.stopping())
    }

    fn delay_stop(&self, max: Duration) -> Box<dyn Send> {
        Box::new(self.stop.delay(max))
    }

    fn leave_timeout(&self) -> Duration {
        self.leave_timeout
    }

    fn stop<'a>(&'a self, _: &'a ShutdownSteps) -> StoreFuture<'a, ()> {
        Box::pin(async {
            self.stop.request();
            self.stop.ended().wait().await;
            self.stopped().await
        })
    }

    fn has_stopped(&self) -> bool {
        self.stop.ended().is_set()
    }

    fn stopped(&self) -> StoreFuture<'_, ()> {
        Box::pin(async {
            // A requested stop waits for the callers of this method, so they must not wait for it.
            if self.stop.has_begun() && !self.stop.ended().is_set() {
                return Ok(());
            }
            match tokio::time::timeout(REASON_WITHIN, self.stop.ended().wait()).await {
                Ok(StopReason::Asked) => Ok(()),
                Ok(reason) => Err(Unanswered::Refused(format!("the node has stopped: {reason}"))),
                Err(_) => Err(Unanswered::Refused("the node has stopped by itself".to_owned())),
            }
        })
    }
}

/// How long a node that has failed may take to close its disk and publish the reason.
const REASON_WITHIN: Duration = Duration::from_secs(5);
