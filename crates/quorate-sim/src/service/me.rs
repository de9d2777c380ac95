//! [`Me`]: a simulated process as its service sees it, and the configuration of its quorate node.

use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;

use quorate::{
    ClusterId, Config, Configuration, Node, NodeBuilder, NodeId, StartError, StorageConfig,
};
use quorate_sim_engine::Seat;
use quorate_storage::SimDisk;
use quorate_tokio::SimulatedHost;

use super::host::address;
use super::outside::{Calls, Outside};
use super::subscriber::Log;
use super::world::BOOTSTRAPS;

/// A simulated process, as its service sees it.
pub struct Me<S> {
    pub(super) seat: Seat,
    pub(super) seed: u64,
    /// The number of processes.
    pub(super) nodes: u8,
    /// The number of processes, including the clients.
    pub(super) seats: u8,
    /// Whether the nodes form their cluster by themselves.
    pub(super) bootstraps: bool,
    pub(super) host: SimulatedHost,
    pub(super) disk: SimDisk,
    pub(super) calls: Arc<Calls<S>>,
}

impl<S> Me<S> {
    /// The number of this process, from 0. It stays the same after a restart.
    #[must_use]
    pub const fn index(&self) -> usize {
        self.seat.index()
    }

    /// A seed for the random numbers of this process. It changes with every restart, and is the same when a run is
    /// replayed.
    #[must_use]
    pub const fn seed(&self) -> u64 {
        self.seed
    }

    /// Starts the node of this process with the configuration that `main` uses.
    ///
    /// It fails in the same cases as [`NodeBuilder::start`].
    pub async fn node(&self, config: Config) -> Result<Node, StartError> {
        self.builder(config).start().await
    }

    /// A builder for the node of this process, for example with a state machine of your own.
    ///
    /// The node uses this machine's disk and address, and takes its other settings from `config`. TLS is not simulated.
    /// The nodes of all processes are the initial members of the cluster. In most runs they start out as members, and
    /// in some they go through the real bootstrap.
    #[expect(clippy::missing_panics_doc, reason = "the name of a seat is a node id")]
    pub fn builder(&self, mut config: Config) -> NodeBuilder {
        let id = |seat: Seat| NodeId::new(&seat.to_string()).expect("its name is a node id");
        config.node.id = Some(id(self.seat));
        config.node.data_dir = None;
        // A node that has lost its memory can rejoin only if the members name their disks, as a bootstrap does.
        let bootstraps =
            self.bootstraps || config.replication.durability == quorate::Durability::Memory;
        if bootstraps {
            Log::count(BOOTSTRAPS);
        }
        let cluster = &mut config.cluster;
        cluster.address = address(self.seat);
        cluster.insecure = true;
        cluster.advertise = None;
        cluster.tls_ca = None;
        cluster.tls_cert = None;
        cluster.tls_key = None;
        cluster.port = PORT;
        cluster.seeds = if self.nodes > 1 { self.seeds() } else { Vec::new() };
        if bootstraps {
            cluster.min_nodes = Some(self.nodes.into());
        }
        // Keep the files small, so that nodes take and transfer snapshots.
        config.storage = StorageConfig { segment_bytes: 64 << 10, compact_bytes: 32 << 10 };
        let members = Configuration::of_voters((0..self.nodes).map(|seat| id(Seat(seat))));
        let builder = Node::builder(config).disk(self.disk.attach());
        if bootstraps {
            return builder;
        }
        builder.initial_members(ClusterId(1), members).initial_format(quorate_core::newest_format())
    }

    /// The cluster ports of all nodes, for a `quorate_client::Client` in this process.
    #[must_use]
    pub fn seeds(&self) -> Vec<String> {
        let seed = |seat| SocketAddr::new(address(Seat(seat)), PORT).to_string();
        (0..self.nodes).map(seed).collect()
    }

    /// Returns when this process receives SIGTERM. Don't combine it with `run_until_signal`, because only one of them
    /// gets the signal.
    pub async fn terminated(&self) {
        self.host.stop_signal().await;
    }

    /// Returns a handle to the outside world.
    #[must_use]
    pub fn outside(&self) -> Outside<S> {
        Outside(Arc::clone(&self.calls))
    }
}

impl<S> Clone for Me<S> {
    fn clone(&self) -> Self {
        Self {
            host: self.host.clone(),
            disk: self.disk.clone(),
            calls: Arc::clone(&self.calls),
            ..*self
        }
    }
}

impl<S> fmt::Debug for Me<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Me").field("seat", &self.seat).finish_non_exhaustive()
    }
}

/// The cluster port of each node.
const PORT: u16 = 7946;
