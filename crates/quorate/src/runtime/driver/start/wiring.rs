//! Connects the parts of a starting node with queues, and spawns its loop and its background tasks.

use std::sync::Arc;

use parking_lot::RwLock;
use quorate_config::Config;
use quorate_core::{BootClock, Clock as _, Durability, Instant, MasterSource, PeerSource};
use quorate_dist_state::internal::{LinkProfile, Process};
use quorate_machine::{Effect, NodeInput, NodeMachine};
use quorate_storage::Journal;
use quorate_tokio::internal::{supervisor_of, sync_durations};
use quorate_tokio::{Resolver, StorageThread, TransportEvent, WithPermit};
use tokio::runtime::Handle;
use tokio::sync::mpsc;
use tokio::sync::mpsc::error::TrySendError;

use super::cluster_port::{ClusterPort, Credentials};
use super::data_dir::DataDir;
use super::replay::Replayed;
use super::threads::Threads;
use crate::runtime::diagnosis::{
    SizeLog, ephemeral, service_work, summary_log, unserved_api, warning_tags,
};
use crate::runtime::driver::builder::Part;
use crate::runtime::driver::disk_lease::DiskLease;
use crate::runtime::driver::effects::{Performer, Storage, storage_failed};
use crate::runtime::driver::event_loop::{Resources, StoppedOnDrop, run};
use crate::runtime::driver::known_peers::{KnownPeers, Writer};
use crate::runtime::driver::long_counts::LongCounts;
use crate::runtime::driver::power_loss::PowerMark;
use crate::runtime::driver::snapshots::Snapshots;
use crate::runtime::driver::start_error::StartError;
use crate::runtime::driver::transport_events::listen;
use crate::runtime::driver::{named_master, peer_discovery};
use crate::runtime::error::StopReason;
use crate::runtime::handles::creation::survey;
use crate::runtime::handles::{Failover, Node, shutdown};
use crate::runtime::inner::{
    Calls, CurrentConfig, Discovery, Inner, Network, NodeHealth, NodeHooks, Published, Stop,
    Symptoms, Tasks, Waits,
};

/// How many inputs the loop queues before their senders must wait.
const INPUTS_MAX: usize = 4_096;

/// A node whose parts are connected, but whose loop doesn't run yet. If the start fails, the fields are dropped in this
/// order.
pub(super) struct WiredNode {
    inner: Arc<Inner>,
    storage: Storage,
    /// Lets any part that has failed stop the node.
    stop_sender: mpsc::Sender<StopReason>,
    stop_receiver: mpsc::Receiver<StopReason>,
    inputs: mpsc::Receiver<WithPermit<NodeInput>>,
    first_effects: Vec<Effect>,
    machine: NodeMachine,
    started_at: Instant,
    events: mpsc::Receiver<TransportEvent>,
    threads: Option<Threads>,
    mark: Option<PowerMark>,
    known_peers: Option<(KnownPeers, Writer)>,
    is_record_settled: bool,
}

impl WiredNode {
    /// Starts the storage thread, and builds the state that the handles share with the loop.
    pub(super) fn new(
        config: Config,
        peers: Option<Part<dyn PeerSource>>,
        data_dir: DataDir,
        port: ClusterPort,
        replayed: Replayed,
    ) -> Result<Self, StartError> {
        let (sender, inputs) = mpsc::channel(INPUTS_MAX);
        let (stop_sender, stop_receiver) = mpsc::channel(1);
        let storage = start_storage(
            replayed.journal,
            config.replication.durability,
            sender.clone(),
            stop_sender.clone(),
            replayed.symptoms.clone(),
        )?;
        let sync_durations = sync_durations(&storage);
        let storage = Storage::new(storage);
        let identity = data_dir.identity;
        let Credentials { keyring, tls } = port.credentials;
        let calls = Calls::new(sender, Handle::current());
        let stop = Arc::new(Stop::new());
        let health = Arc::new(NodeHealth::default());
        let hooks = NodeHooks::new(&config, health.clone(), stop.clone());
        let profile = LinkProfile {
            node: Some(identity.node.clone()),
            sends_once: true,
            ends_lock_waits: true,
            ..LinkProfile::default()
        };
        let tasks = Tasks::new(
            identity.node.clone(),
            replayed.symptoms.clone(),
            stop_sender.clone(),
            supervisor_of(&port.transport),
        );
        let inner = Arc::new(Inner {
            current_config: CurrentConfig::new(config.clone()),
            config,
            me: identity.node,
            journal_directory: data_dir.path,
            calls,
            process: Process::new(stop.steps().clone(), Arc::new(hooks), profile),
            dry_runs: replayed.dry_runs,
            published: Published::new(BootClock.now(), replayed.machine.status()),
            waits: Waits::default(),
            discovery: Discovery::new(
                peers.map(|Part(source)| source),
                replayed.address,
                identity.disk,
                Resolver::new(port.transport.local_addr()),
            ),
            network: Arc::new(Network::new(port.transport, identity.boot, keyring, tls)),
            symptoms: replayed.symptoms,
            sync_durations,
            health,
            stop,
            tasks,
            api_part: std::sync::OnceLock::new(),
            #[cfg(feature = "multi-master")]
            merged: crate::runtime::inner::MergedSlot::new(replayed.merged),
        });
        survey::respond(&inner);
        Ok(Self {
            inner,
            storage,
            stop_sender,
            stop_receiver,
            inputs,
            first_effects: replayed.first_effects,
            machine: replayed.machine,
            started_at: replayed.started_at,
            events: port.events,
            threads: port.threads,
            mark: data_dir.mark,
            known_peers: data_dir.known_peers,
            is_record_settled: data_dir.is_record_settled,
        })
    }

    pub(super) const fn inner(&self) -> &Arc<Inner> {
        &self.inner
    }

    /// Spawns the node's loop and its background tasks. Simulated runs depend on their order.
    pub(super) fn spawn(
        self,
        failover: Failover,
        master: Option<Part<dyn MasterSource>>,
        disk_lease: Option<DiskLease>,
    ) -> Node {
        let inner = self.inner;
        let node = Node::new(inner.clone(), Arc::new(RwLock::new(failover)));
        #[cfg(feature = "health")]
        crate::runtime::handles::health_checks::start_configured(&node);
        #[cfg(feature = "multi-master")]
        if let Some(data) = inner.merged.get() {
            data.attach(&inner.network);
            data.stop_node_on_failure(self.stop_sender.clone());
        }
        let (node_runtime, clients) = match &self.threads {
            Some(Threads { node, clients }) => (node.handle().clone(), clients.handle().clone()),
            None => (Handle::current(), Handle::current()),
        };
        let inputs = inner.calls.inputs().clone();
        let listening =
            listen(self.events, inputs, inner.clone(), clients, self.stop_sender.clone());
        inner.tasks.spawn_essential(&node_runtime, "receiving messages", listening);
        spawn_pollers(&node, master, self.is_record_settled);

        let known_peers =
            self.known_peers.map(|(peers, writer)| (peers, tokio::spawn(writer.run())));
        let performer = Performer {
            inner: inner.clone(),
            storage: self.storage,
            stop_sender: self.stop_sender,
            resolver: Resolver::new(inner.network.transport().local_addr()),
            lookups: Arc::default(),
            snapshots: Snapshots::default(),
            counts: LongCounts::default(),
            size_log: SizeLog::new(self.started_at),
            has_created_cluster: false,
            priority_checked: false,
            known_peers,
            distrusted_logged_at: None,
            mark: self.mark,
            disk_lease,
        };
        let resources = Resources { inputs: self.inputs, performer, stopped: StoppedOnDrop(inner) };
        node_runtime.spawn(run(resources, self.machine, self.first_effects, self.stop_receiver));
        if let Some(threads) = self.threads {
            // The threads end with the node, or with the program's runtime.
            let node = node.clone();
            tokio::spawn(async move {
                let _ = node.stopped().await;
                threads.end().await;
            });
        }
        node.inner.tasks.spawn_essential(
            &Handle::current(),
            "stopping the node",
            shutdown::on_request(node.clone()),
        );
        spawn_diagnosis(&node);
        node
    }
}

/// Starts the thread that writes the journal. It reports durable records to `inputs`, and an error to `stop_sender`.
fn start_storage(
    journal: Journal,
    durability: Durability,
    inputs: mpsc::Sender<WithPermit<NodeInput>>,
    stop_sender: mpsc::Sender<StopReason>,
    symptoms: Arc<Symptoms>,
) -> Result<StorageThread, StartError> {
    let thread = StorageThread::start(journal, durability, move |done| match done {
        Ok(token) => {
            symptoms.disk().finish(token);
            // This runs on the storage thread, which may block on the loop's queue. The loop never
            // waits for that thread.
            if let Err(TrySendError::Full(done)) =
                inputs.try_send(NodeInput::Persisted(token).into())
            {
                drop(inputs.blocking_send(done));
            }
        }
        Err(error) => drop(stop_sender.try_send(storage_failed(&error))),
    });
    thread.map_err(StartError::Thread)
}

/// Spawns the tasks that poll the named master, the peer source and the other ephemeral nodes, where these exist.
fn spawn_pollers(node: &Node, master: Option<Part<dyn MasterSource>>, is_record_settled: bool) {
    let inner = &node.inner;
    if let Some(Part(source)) = master {
        inner.tasks.spawn("following the named master", named_master::follow(source, node.clone()));
    }
    if inner.discovery.source().is_some() {
        inner
            .tasks
            .spawn("discovering peers", peer_discovery::run(inner.clone(), is_record_settled));
    }
    if inner.config.cluster.ephemeral {
        inner.tasks.spawn("surveying the other nodes", ephemeral::keep_surveying(inner.clone()));
    }
}

/// Spawns the tasks that warn operators of problems.
fn spawn_diagnosis(node: &Node) {
    let inner = &node.inner;
    inner.tasks.spawn("checking that its API is served", unserved_api::warn(inner.clone()));
    inner.tasks.spawn("publishing its warnings", warning_tags::publish(node.clone()));
    #[cfg(feature = "multi-master")]
    crate::runtime::diagnosis::copy_progress::spawn(inner);
    inner.tasks.spawn("monitoring the jobs", service_work::watch_jobs(node.clone()));
    inner.tasks.spawn("logging the health summary", summary_log::follow(node.clone()));
}
