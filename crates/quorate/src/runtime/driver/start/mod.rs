//! Starts a node. `launch` lists the steps, and the files of this folder carry them out.
//!
//! Each step returns what it has opened, so a failed or cancelled start releases everything in reverse order.

mod cluster_port;
mod data_dir;
mod gossip_tags;
mod identity;
mod lease_timing_change;
pub(crate) mod memory_limit;
pub(crate) mod new_node;
mod preflight;
pub(crate) mod reconfigure;
mod replay;
mod restored_data;
mod threads;
mod wiring;

use std::sync::Arc;

use quorate_config::ConfigError;
use quorate_core::LockService;
use quorate_tokio::internal::{Joinable, set_joinable};
use quorate_tokio::{BoxedFuture, blocking, entropy};

use self::cluster_port::{ClusterPort, Credentials, close_on_error};
use self::data_dir::DataDir;
use self::gossip_tags::gossip_tags;
use self::replay::{MachineOptions, replay};
use self::wiring::WiredNode;
use super::builder::{NodeBuilder, Part, Parts};
use super::start_error::StartError;
use crate::runtime::handles::{Failover, Node, failover};
use crate::runtime::inner::Inner;

impl NodeBuilder {
    pub(super) fn starting(self) -> BoxedFuture<Result<Node, StartError>> {
        Box::pin(self.launch())
    }

    async fn launch(self) -> Result<Node, StartError> {
        self.check()?;
        let Self { config, parts, .. } = self;
        let Parts {
            state_machine,
            disk,
            founders,
            api,
            master,
            disk_lease,
            peers,
            failover,
            own_thread,
            progress,
            runs_command: _,
        } = parts;
        for note in config.notes() {
            tracing::warn!("{note}");
        }
        let tags = gossip_tags(&config, api, peers.is_some());
        let credentials = Credentials::load(&config)?;

        let progress = progress.unwrap_or_default();
        let (data_dir, stored) =
            DataDir::open(&config, disk, state_machine.is_some(), &progress).await?;
        let identity = &data_dir.identity;

        let seed = entropy();
        let port = ClusterPort::bind(&config, identity, credentials, own_thread, seed).await?;
        if peers.is_some() {
            // The node joins no cluster until its peer source has named one.
            set_joinable(&port.transport, Joinable::Nothing);
        }

        let options = MachineOptions { state_machine, founders, tags, own_thread, progress };
        let replayed = replay(&config, identity, stored, options, &port.transport, seed).await;
        let replayed = close_on_error(&port.transport, replayed).await?;

        let node = WiredNode::new(config, peers, data_dir, port, replayed)?;
        let failover = start_failover(node.inner(), failover).await?;
        Ok(node.spawn(failover, master, disk_lease))
    }
}

async fn start_failover(
    inner: &Arc<Inner>,
    store: Option<Part<dyn LockService>>,
) -> Result<Failover, ConfigError> {
    let store = store.map(|Part(store)| store.into());
    let started = failover::start(inner, &inner.config, store);
    close_on_error(inner.network.transport(), started).await
}

/// Runs `work`, which blocks on the disk, outside of the runtime's threads: there may be only one,
/// and it has to handle signals.
async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, StartError> {
    blocking(work).await.map_err(StartError::Thread)
}
