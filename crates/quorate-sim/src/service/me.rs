//! [`Me`]: a simulated process as its service sees it, and the configuration of its quorate node.

use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;

use quorate::errors::StartError;
use quorate::internal::{accept_cluster_name, with_initial_members};
use quorate::status::{ClusterId, Configuration};
use quorate::{Config, Node, NodeBuilder, NodeId};
use quorate_config::StorageConfig;
use quorate_sim_engine::Seat;
use quorate_storage::SimDisk;
use quorate_tokio::SimulatedHost;

use super::fault_plan::{Shape, Variant};
use super::host::address;
use super::outside::{Calls, Outside};
use super::subscriber::Log;
use super::world::BOOTSTRAPS;

/// A simulated process, as its service sees it.
pub struct Me<S> {
    pub(super) setting: Setting,
    pub(super) calls: Arc<Calls<S>>,
}

/// The machine of a process, and its place in the run.
#[derive(Clone)]
pub(super) struct Setting {
    pub(super) seat: Seat,
    pub(super) seed: u64,
    pub(super) shape: Shape,
    /// The [`variant`](quorate_sim_engine::Plan::variant) of the plan.
    pub(super) variant: u64,
    pub(super) host: SimulatedHost,
    pub(super) disk: SimDisk,
}

impl<S> Me<S> {
    /// The number of this process, from 0. It stays the same after a restart.
    #[must_use]
    pub const fn index(&self) -> usize {
        self.setting.seat.index()
    }

    /// A seed for the random numbers of this process. It changes with every restart, and is the same when a run is
    /// replayed.
    #[must_use]
    pub const fn seed(&self) -> u64 {
        self.setting.seed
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
        let processes = self.setting.shape.processes;
        self.place(&mut config, id(self.setting.seat));
        // A node that has lost its memory can rejoin only if the members name their disks, as a bootstrap does.
        let bootstraps = self.setting.variant & Variant::Bootstrap as u64 != 0
            || config.replication.durability == quorate::config::Durability::Memory;
        if bootstraps {
            Log::count(BOOTSTRAPS);
        }
        config.cluster.seeds = if processes > 1 { self.seeds() } else { Vec::new() };
        if bootstraps {
            config.cluster.min_nodes = Some(processes.into());
        }
        let members = Configuration::of_voters((0..processes).map(|seat| id(Seat(seat))));
        let builder = Node::builder(config).disk(self.setting.disk.attach());
        if bootstraps {
            return builder;
        }
        with_initial_members(builder, ClusterId(1), members)
    }

    /// A builder for a node with a name and a disk of your choice, as a pod has. With it, the processes are a pool of
    /// addresses, on which the outside world can schedule rollouts.
    ///
    /// The node uses this machine's address, and a power failure of this process hits `disk`. Unlike with
    /// [`builder`](Self::builder), `config` decides how the node finds or creates its cluster.
    ///
    /// # Panics
    ///
    /// Panics if `name` is not a valid [`NodeId`].
    pub fn pod(&self, mut config: Config, name: &str, disk: &SimDisk) -> NodeBuilder {
        let id = NodeId::new(name).unwrap_or_else(|error| panic!("the name of the pod: {error}"));
        self.place(&mut config, id);
        // The host is shared, so this changes the original.
        let _ = self.setting.host.clone().with_disk(disk.clone());
        self.calls.mount(disk.clone());
        Node::builder(config).disk(disk.attach())
    }

    /// Replaces the settings that depend on a real machine.
    fn place(&self, config: &mut Config, id: NodeId) {
        config.node.id = Some(id);
        config.node.data_dir = None;
        // Each run has a network of its own.
        accept_cluster_name(config);
        let cluster = &mut config.cluster;
        cluster.address = address(self.setting.seat);
        cluster.port = PORT;
        cluster.insecure = true;
        cluster.advertise = None;
        cluster.tls_ca = None;
        cluster.tls_cert = None;
        cluster.tls_key = None;
        // Keep the files small, so that nodes take and transfer snapshots.
        config.storage = StorageConfig { segment_bytes: 64 << 10, compact_bytes: 32 << 10 };
    }

    /// Whether the option `name` is on. That is the same for all processes of a run.
    ///
    /// # Panics
    ///
    /// Panics if [`Simulation::options`](super::Simulation::options) doesn't list `name`.
    #[must_use]
    pub fn option(&self, name: &str) -> bool {
        self.setting.variant & self.setting.shape.options.bit(name) != 0
    }

    /// The cluster ports of all nodes, for a `quorate_client::Client` in this process.
    #[must_use]
    pub fn seeds(&self) -> Vec<String> {
        let seed = |seat| SocketAddr::new(address(Seat(seat)), PORT).to_string();
        (0..self.setting.shape.processes).map(seed).collect()
    }

    /// Returns when this process receives SIGTERM. Only one waiter gets the signal, so call it in one task, and don't
    /// combine it with `run_until_signal`.
    pub async fn terminated(&self) {
        self.setting.host.stop_signal().await;
    }

    /// Returns a handle to the outside world.
    #[must_use]
    pub fn outside(&self) -> Outside<S> {
        Outside(Arc::clone(&self.calls))
    }
}

impl<S> Clone for Me<S> {
    fn clone(&self) -> Self {
        Self { setting: self.setting.clone(), calls: Arc::clone(&self.calls) }
    }
}

impl<S> fmt::Debug for Me<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Me").field("seat", &self.setting.seat).finish_non_exhaustive()
    }
}

/// The cluster port of each node.
const PORT: u16 = 7946;
