//! [`NodeBuilder`]: the parts of a node that a program plugs in, as opposed to those that it configures.

use std::marker::PhantomData;

use quorate_config::internal::check_ephemeral_peers;
use quorate_config::{Config, ConfigError, StoreUse};
use quorate_core::{
    BootstrapProposal, ClusterId, Configuration, Disk, LockService, MasterSource, PeerSource,
};
use quorate_machine::NamedStateMachine;
use quorate_raft::StateMachine;

use super::disk_lease::DiskLease;
use super::load_progress::LoadProgress;
use super::start_error::StartError;
use crate::runtime::handles::Node;

/// Builds a node.
#[derive(Debug)]
#[must_use]
pub struct NodeBuilder<S = ()> {
    pub(super) config: Config,
    pub(super) parts: Parts,
    of: PhantomData<fn() -> S>,
}

/// What the program has plugged in.
#[derive(Debug)]
pub(super) struct Parts {
    pub(super) state_machine: Option<NamedStateMachine>,
    pub(super) disk: Option<Part<dyn Disk>>,
    pub(super) founders: Option<BootstrapProposal>,
    pub(super) own_thread: bool,
    /// `None` if this process serves no API of its own.
    pub(super) api: Option<String>,
    pub(super) master: Option<Part<dyn MasterSource>>,
    pub(super) disk_lease: Option<DiskLease>,
    pub(super) peers: Option<Part<dyn PeerSource>>,
    pub(super) failover: Option<Part<dyn LockService>>,
    pub(super) progress: Option<LoadProgress>,
    pub(super) runs_command: bool,
}

impl Parts {
    /// Fails if the configuration relies on a part that is missing. Without its source of peers, for example, each node
    /// would create a cluster of its own.
    pub(super) fn check(&self, config: &Config) -> Result<(), ConfigError> {
        check_ephemeral_peers(config)?;
        if config.failover.command.is_some() && !self.runs_command {
            let text = "only quorated on Linux runs failover.command: remove it, and run the primary's work with \
                        `Failover::try_run`";
            return Err(ConfigError::Syntax(text.to_owned()));
        }
        let parts = [
            (StoreUse::Peers, self.peers.is_some(), "NodeBuilder::peers"),
            (StoreUse::Leader, self.master.is_some(), "NodeBuilder::master"),
            (StoreUse::Failover, self.failover.is_some(), "NodeBuilder::failover_over"),
        ];
        for (part, is_set, key) in parts {
            if !is_set && config.store.uses.contains(&part) {
                let fix = "`store.uses` names this part, so the program must plug it in";
                return Err(ConfigError::Missing { key, fix });
            }
        }
        Ok(())
    }
}

/// A part that the program has plugged in.
pub(super) struct Part<T: ?Sized>(pub(super) Box<T>);

impl<T: ?Sized> std::fmt::Debug for Part<T> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(std::any::type_name::<T>())
    }
}

impl Node {
    /// Builds a node; [`NodeBuilder::start`] starts it.
    pub const fn builder(config: Config) -> NodeBuilder {
        NodeBuilder::new(config)
    }
}

impl NodeBuilder {
    pub(super) const fn new(config: Config) -> Self {
        let parts = Parts {
            state_machine: None,
            disk: None,
            founders: None,
            own_thread: true,
            api: None,
            master: None,
            disk_lease: None,
            peers: None,
            failover: None,
            progress: None,
            runs_command: false,
        };
        Self { config, parts, of: PhantomData }
    }

    /// Replicates a [`StateMachine`] of your own, beside the key-value store: see [`Node::machine`].
    /// `name` must be the same on all nodes, and has 1 to 64 bytes. Enables the shared state.
    ///
    /// `state` is the first state, of at most 1 MiB. It counts only once, when all members run the state
    /// machine. From then on the cluster keeps the state, and nodes without the state machine cannot join.
    pub fn state_machine<S: StateMachine>(self, name: impl AsRef<str>, state: S) -> NodeBuilder<S> {
        let mut builder = self.typed();
        builder.config.state.enabled = true;
        builder.parts.state_machine = Some(NamedStateMachine::new(name, state));
        builder
    }
}

impl<S> NodeBuilder<S> {
    /// Changes the type of the state machine.
    fn typed<T>(self) -> NodeBuilder<T> {
        NodeBuilder { config: self.config, parts: self.parts, of: PhantomData }
    }

    /// Keeps the journal on your own disk instead of in `node.data_dir`.
    pub fn disk(mut self, disk: Box<dyn Disk>) -> Self {
        self.parts.disk = Some(Part(disk));
        self
    }

    /// Runs the whole node on the current tokio runtime, and your state machine's `apply` in its event loop.
    ///
    /// By default, consensus has a thread of its own and `apply` another one, so that neither a blocked runtime nor a slow
    /// command causes an election. Choose this only if your program never blocks: it saves a thread, and speeds up a state
    /// machine with very cheap commands.
    pub const fn share_runtime(mut self) -> Self {
        self.parts.own_thread = false;
        self
    }

    /// The configuration.
    #[must_use]
    pub const fn config(&self) -> &Config {
        &self.config
    }

    /// Lets an external source name the leader: a setting, an operator or a lock service. Use it on
    /// all nodes.
    ///
    /// Elections still take place, so that another node leads while the named one is down. A leader that is
    /// not the named one transfers its leadership as soon as the named node has all entries, but at most once in 10 s.
    /// Leave the priorities equal: a node of higher priority would take leadership back.
    pub fn master(mut self, source: impl MasterSource + 'static) -> Self {
        self.parts.master = Some(Part(Box::new(source)));
        self
    }

    /// Finds the other nodes through `source`, such as a [`Registry`](crate::parts::Registry) in a database, instead of
    /// or in addition to `cluster.seeds`. The node polls it every second while it has no leader, and otherwise every 10 s.
    ///
    /// Without seeds, only the node that the source [allows](PeerSource::may_create) bootstraps the cluster, together
    /// with `min_nodes` nodes (3 by default). With seeds, the seeds bootstrap it as usual. Ephemeral nodes create it once
    /// `min_nodes` of them see each other, and no seed knows another cluster. Without seeds, they need that option.
    pub fn peers(mut self, source: impl PeerSource + 'static) -> Self {
        self.parts.peers = Some(Part(Box::new(source)));
        if !self.config.store.uses.contains(&StoreUse::Peers) {
            self.config.store.uses.push(StoreUse::Peers);
        }
        self
    }

    /// Enables failover, and keeps the role of the primary in `store`, such as PostgreSQL, instead of in the cluster.
    /// The role then moves even without a quorum of nodes, so two machines survive the crash of either.
    ///
    /// All nodes of a failover group must use the same store. The cluster remembers the first one, and a node with
    /// another store, or with none, never becomes primary. [`Lock::state`](crate::Lock::state) still needs a quorum. A
    /// node starts even while the store is down, so it can become ready before a wrong store is noticed.
    pub fn failover_over(mut self, store: impl LockService + 'static) -> Self {
        self.parts.failover = Some(Part(Box::new(store)));
        self.config.failover.enabled = true;
        self.config.state.enabled = true;
        self
    }

    /// Opens the journal and the ports, and starts the node. It runs on a thread of its own, and stops at the latest
    /// when the current tokio runtime does.
    ///
    /// # Errors
    ///
    /// [`StartError`] with the fix in its text. No part of the node runs then.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped early, nothing keeps running. The data directory stays in use until
    /// a pending disk operation has ended.
    ///
    /// # Panics
    ///
    /// Outside of a tokio runtime with time and I/O enabled.
    pub async fn start(self) -> Result<Node<S>, StartError> {
        let node = self.typed().starting().await?;
        Ok(node.typed())
    }
}

/// Publishes in `progress` how far the start is with loading a large state.
pub fn with_load_progress<S>(
    mut builder: NodeBuilder<S>,
    progress: LoadProgress,
) -> NodeBuilder<S> {
    builder.parts.progress = Some(progress);
    builder
}

/// For `quorated`: whether this process supervises `failover.command`.
pub const fn with_supervised_command<S>(
    mut builder: NodeBuilder<S>,
    runs_command: bool,
) -> NodeBuilder<S> {
    builder.parts.runs_command = runs_command;
    builder
}

/// Stops the node when the lease is over: for a [`disk`](NodeBuilder::disk) that another node can take
/// over.
pub fn with_disk_lease<S>(mut builder: NodeBuilder<S>, disk_lease: DiskLease) -> NodeBuilder<S> {
    builder.parts.disk_lease = Some(disk_lease);
    builder
}

/// Sets the first members instead of letting the nodes agree on them. Must be the same on all
/// first members; ignored by a node that has a configuration on its disk. `cluster` is the id
/// of the new cluster: choose it at random, once.
pub fn with_initial_members<S>(
    mut builder: NodeBuilder<S>,
    cluster: ClusterId,
    configuration: Configuration,
) -> NodeBuilder<S> {
    builder.parts.founders = Some(BootstrapProposal { cluster, configuration });
    builder
}

/// Publishes `host:port` of this node's API, for clients of other nodes. By default that is `api.advertise`.
pub fn with_api_address<S>(
    mut builder: NodeBuilder<S>,
    address: impl Into<String>,
) -> NodeBuilder<S> {
    builder.parts.api = Some(address.into());
    builder
}
