//! Starts a node: opens the disk and the ports, and spawns the loop and the background tasks.

mod identity;

use std::path::PathBuf;
use std::sync::Arc;

use quorate_config::{Config, ConfigError};
use quorate_core::{Clock as _, Disk, Machine as _, MemberKind, Outbox, Record, Recovered};
use quorate_machine::{Effect, NamedStateMachine, NodeInput, NodeMachine, NodeSetup};
use quorate_membership::Tags;
use quorate_storage::{FileDisk, Journal, Options, PutAside};
use quorate_tls::PeerTls;
use quorate_tokio::{
    BootClock, BoxedFuture, Joinable, Resolver, RuntimeThread, StorageThread, Transport,
    TransportConfig, TransportLimits, blocking, entropy,
};
use tokio::runtime::Handle;
use tokio::sync::mpsc;
use tokio::sync::mpsc::error::TrySendError;

use self::identity::{handle_power_loss, identify, new_disk, wait_for_old_lease};
use super::builder::{NodeBuilder, Part, Parts};
use super::effects::{Performer, Storage, storage_failed};
use super::event_loop::{Resources, StoppedOnDrop, run};
use super::known_peers::KnownPeers;
use super::power_loss::PowerMark;
use super::snapshots::Snapshots;
use super::start_error::StartError;
use super::transport_events::listen;
use super::{named_master, peer_discovery, state_machine};
use crate::runtime::diagnosis::{SizeLog, ephemeral, summary_log, unserved_api, warning_tags};
use crate::runtime::error::catching;
use crate::runtime::handles::ephemeral::survey;
use crate::runtime::handles::{Node, failover, shutdown};
#[cfg(feature = "multi-master")]
use crate::runtime::inner::MergedData;
use crate::runtime::inner::{
    Calls, Discovery, Inner, Keyring, Network, NodeHealth, OwnCalls, Published, Stop, Symptoms,
    Waits,
};

/// How many inputs the loop queues before their senders must wait.
const INPUTS_MAX: usize = 4_096;

impl NodeBuilder {
    pub(super) fn starting(self) -> BoxedFuture<Result<Node, StartError>> {
        Box::pin(self.launch())
    }

    /// The checks of [`start`](Self::start) that need no file, port or other machine. `quorated --check-config` runs them.
    ///
    /// # Errors
    ///
    /// The error with which `start` would fail.
    #[doc(hidden)]
    pub fn check(&self) -> Result<(), StartError> {
        let Self { config, parts, .. } = self;
        parts.check(config)?;
        if !config.cluster_enabled() {
            return Err(StartError::NothingEnabled);
        }
        // The public fields may have changed since `build`.
        config.check()?;
        check_features(config)?;
        if let Some(own) = &parts.own {
            own.check_start().map_err(StartError::StateMachine)?;
        }
        gossip_tags(config, parts.api.clone(), parts.peers.is_some()).validate()?;
        let srv = config.cluster.seeds.iter().find(|seed| Resolver::is_srv(seed));
        if let Some(seed) = srv.filter(|_| !Resolver::knows_srv()) {
            return Err(StartError::NoSrv { seed: seed.clone() });
        }
        // An arbiter takes the place of the data directory.
        let has_disk = parts.disk.is_some() || config.arbiter.key.is_some();
        if !has_disk && config.node.data_dir.is_none() {
            return Err(StartError::NoDataDir);
        }
        Ok(())
    }

    async fn launch(self) -> Result<Node, StartError> {
        self.check()?;
        let Self { config, parts, .. } = self;
        let Parts {
            own,
            disk,
            founders,
            initial_format,
            api,
            master,
            disk_lease,
            peers,
            failover,
            own_thread,
        } = parts;
        for note in config.notes() {
            tracing::warn!("{note}");
        }
        let tags = gossip_tags(&config, api, peers.is_some());
        let keyring = Keyring::of(&config)?;
        let tls = peer_tls(&config)?;
        let options = Options::default().segment_bytes(config.storage.segment_bytes);
        let own_directory = disk.is_none();
        let directory = config.node.data_dir.clone();
        let is_temporary = directory == config.temporary_data_dir();
        let (mut journal, mut recovered) =
            run_blocking(move || open(disk, (directory, is_temporary), options)).await??;
        if let Some(PutAside { prefix, why }) = &journal.opened().put_aside {
            tracing::error!(
                damage = why,
                files = %format_args!("{prefix}*"),
                "the data directory was damaged. Its contents were set aside in the files named here, and \
                 this node now counts as having lost its disk. It does not vote until it has copied the \
                 data from the others"
            );
        }
        for file in &journal.opened().unreadable {
            tracing::error!(file, "cannot read a file of rolled-back writes; it is left unchanged");
        }
        let own_directory = config.node.data_dir.clone().filter(|_| own_directory);
        let directory = own_directory.as_deref();
        let (known, known_peers) = KnownPeers::open(directory);
        let durability = config.replication.durability;
        let (mut mark, lost_power) = PowerMark::open(directory, durability)?;
        let mut identity = identify(&config, &recovered)?;
        if lost_power {
            handle_power_loss(&mut identity, &recovered)?;
        }
        wait_for_old_lease(recovered.identity.as_ref().map(|before| before.lease), identity.lease)
            .await;
        let record = Record::Identity(identity.clone());
        let has_own = own.is_some();
        let is_new = recovered.snapshot.is_none() && recovered.identity.is_none();
        let journal = run_blocking(move || {
            let is_checked = has_own && state_machine::is_checked(&mut journal, is_new);
            journal.write(&record)?;
            journal.sync()?;
            Ok::<_, StartError>((journal, is_checked))
        });
        let (journal, is_checked) = journal.await??;
        let was_used = recovered.identity.replace(identity.clone()).is_some();
        if let Some(mark) = &mut mark {
            let unwritten = |source| quorate_storage::WriteError::Disk { source };
            mark.leave(durability).map_err(unwritten)?;
        }

        let seed = entropy();
        let thread = own_thread.then(|| RuntimeThread::start("quorate-node")).transpose();
        let thread = thread.map_err(StartError::Thread)?.flatten();
        let binding = Transport::bind(TransportConfig {
            bind: config.cluster_bind(),
            advertise: config.cluster.advertise.clone().unwrap_or_default(),
            me: identity.node.clone(),
            boot: identity.boot,
            disk: identity.disk,
            lease: identity.lease,
            cluster_name: config.cluster.name.clone(),
            cluster: identity.cluster,
            keyring: keyring.as_ref().map(Keyring::ring),
            tls: tls.clone(),
            datagrams: true,
            messages: true,
            clients: client_access(&config),
            limits: TransportLimits::default(),
            seed,
        });
        let (transport, events) = match &thread {
            Some(thread) => thread
                .handle()
                .spawn(binding)
                .await
                .map_err(|error| StartError::Thread(error.into()))??,
            None => binding.await?,
        };
        if peers.is_some() {
            // Until the source has named the cluster.
            transport.set_joinable(Joinable::Nothing);
        }
        let clock = BootClock::new();
        let setup = NodeSetup {
            me: identity.node.clone(),
            election: config.election_config(),
            replication: config.replication_config(),
            limits: quorate_dist_state::Limits::default(),
            membership: config.membership_config(&transport.local_addr().to_string()),
            tags,
            bootstrap: config.bootstrap_config(),
            boot: identity.boot,
            disk: identity.disk,
            was_used,
            instance: seed,
            founders,
            autopilot: config.autopilot_config(),
        };
        let address = setup.membership.address.clone();
        let own_calls = OwnCalls::new(own.as_ref().map_or("", NamedStateMachine::name));
        let symptoms = Arc::new(Symptoms::new(clock.now()));
        let options = config.clone();
        let noted = symptoms.clone();
        // Applying a large log takes seconds.
        let recover = move || {
            let dry_runs =
                own.map(|own| state_machine::supervise(own, &options, is_checked, noted, seed));
            let own = dry_runs.as_ref().map(|runs| runs.own.clone());
            let mut out = Outbox::new();
            let now = clock.now();
            let machine = NodeMachine::with_initial_format(
                setup,
                own,
                initial_format,
                &recovered,
                seed,
                now,
                &mut out,
            )?;
            Ok::<_, StartError>((machine, dry_runs, out, now))
        };
        let started = async {
            let recovered = run_blocking(|| catching(recover)).await?;
            let recovered =
                recovered.map_err(|panic| StartError::StateMachine(panic.to_string()))??;
            #[cfg(feature = "multi-master")]
            let recovered = (recovered, start_merged(&config, &identity.node).await?);
            Ok(recovered)
        };
        let started = match started.await {
            Ok(started) => started,
            Err(error) => {
                transport.close(std::time::Duration::ZERO).await;
                return Err(error);
            }
        };
        #[cfg(feature = "multi-master")]
        let (started, merged) = started;
        let (mut machine, dry_runs, mut out, now) = started;
        if own_thread {
            machine.run_commands_in_batches();
        }
        for (id, address) in known.into_iter().filter(|(id, _)| *id != identity.node) {
            let known = quorate_membership::Input::Known { id, address };
            machine.handle(now, NodeInput::Gossip(known), &mut out);
        }
        let first: Vec<Effect> = out.drain().collect();

        let (inputs, received) = mpsc::channel(INPUTS_MAX);
        let (failed, failure) = mpsc::channel(1);
        let refused = failed.clone();
        let undecoded = failed.clone();
        let persisted = inputs.clone();
        let progress = symptoms.clone();
        let storage = StorageThread::start(journal, durability, move |done| match done {
            Ok(token) => {
                progress.disk().finish(token);
                // This runs on the storage thread, which may block on the loop's queue. The loop never
                // waits for that thread.
                if let Err(TrySendError::Full(done)) =
                    persisted.try_send(NodeInput::Persisted(token).into())
                {
                    drop(persisted.blocking_send(done));
                }
            }
            Err(error) => drop(failed.try_send(storage_failed(&error))),
        })
        .map(Storage::new)
        .map_err(StartError::Thread)?;
        let inner = Arc::new(Inner {
            config,
            me: identity.node,
            calls: Calls::new(inputs.clone(), own_calls, Handle::current()),
            dry_runs,
            published: Published::new(machine.status()),
            waits: Waits::default(),
            discovery: Discovery::new(
                peers.map(|Part(source)| source),
                address,
                identity.disk,
                Resolver::new(transport.local_addr()),
            ),
            network: Arc::new(Network::new(transport, identity.boot, keyring, tls)),
            symptoms,
            health: NodeHealth::default(),
            stop: Stop::new(),
            #[cfg(feature = "multi-master")]
            merged,
        });
        survey::respond(&inner);
        let store = failover.map(|Part(store)| store.into());
        let failover = failover::start(&inner, store).await;
        if failover.is_err() {
            inner.network.transport().close(std::time::Duration::ZERO).await;
        }
        let node = Node::new(inner.clone(), failover?);
        #[cfg(feature = "health")]
        crate::runtime::handles::health_checks::start_configured(&node);
        #[cfg(feature = "multi-master")]
        inner.merged.iter().for_each(|data| data.attach(&inner.network));
        let runtime =
            thread.as_ref().map_or_else(Handle::current, |thread| thread.handle().clone());
        runtime.spawn(listen(events, inputs, inner.clone(), refused));
        if let Some(Part(source)) = master {
            tokio::spawn(named_master::follow(source, node.clone()));
        }
        if inner.discovery.source().is_some() {
            tokio::spawn(peer_discovery::run(inner.clone()));
        }
        if inner.config.ephemeral.enabled {
            tokio::spawn(ephemeral::keep_surveying(inner.clone()));
        }
        let known_peers =
            known_peers.map(|(known_peers, writer)| (known_peers, tokio::spawn(writer.run())));
        let resolver = Resolver::new(inner.network.transport().local_addr());
        let performer = Performer {
            inner: inner.clone(),
            storage,
            failed: undecoded,
            resolver,
            lookups: Arc::default(),
            snapshots: Snapshots::default(),
            size_log: SizeLog::new(now),
            has_created_cluster: false,
            priority_checked: false,
            known_peers,
            distrusted_logged_at: None,
            mark,
            disk_lease,
        };
        let resources =
            Resources { inputs: received, performer, stopped: StoppedOnDrop(inner.clone()) };
        runtime.spawn(run(resources, machine, first, failure));
        if let Some(thread) = thread {
            // The thread ends with the node, or with the program's runtime.
            let node = node.clone();
            tokio::spawn(async move { drop((node.stopped().await, thread)) });
        }
        tokio::spawn(shutdown::on_request(node.clone()));
        tokio::spawn(unserved_api::warn(inner.clone()));
        tokio::spawn(warning_tags::publish(inner.clone(), own_directory));
        tokio::spawn(summary_log::follow(node.clone()));
        Ok(node)
    }
}

/// The tags with which the node starts.
fn gossip_tags(config: &Config, api: Option<String>, has_peer_source: bool) -> Tags {
    let mut tags = Tags {
        priority: config.election.priority,
        api_address: api.or_else(|| config.api.advertise.clone()).unwrap_or_default(),
        kind: match (config.cluster.witness, config.cluster.observer) {
            (true, _) => MemberKind::Witness,
            (false, true) => MemberKind::Observer,
            (false, false) => MemberKind::Voter,
        },
        ..Tags::default()
    };
    if has_peer_source {
        peer_discovery::forbid_bootstrap(config, &mut tags);
    }
    if let Some(replace_after) = config.ephemeral_replace_after() {
        quorate_machine::make_ephemeral(&mut tags, replace_after);
    }
    tags
}

/// Another crate may have enabled a feature of `quorate-config` that this crate lacks.
fn check_features(config: &Config) -> Result<(), ConfigError> {
    let is_merged = config.replication.mode == quorate_config::ReplicationMode::MultiMaster;
    let (key, feature) = if is_merged && !cfg!(feature = "multi-master") {
        ("replication.mode", "multi-master")
    } else if !config.health.checks.is_empty() && !cfg!(feature = "health") {
        ("health.checks", "health")
    } else {
        return Ok(());
    };
    Err(ConfigError::NotInThisVersion { key: key.to_owned(), part: format!("feature `{feature}`") })
}

/// Runs `work`, which blocks on the disk, outside of the runtime's threads: there may be only one,
/// and it has to handle signals.
async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, StartError> {
    blocking(work).await.map_err(StartError::Thread)
}

fn open(
    disk: Option<Part<dyn Disk>>,
    (directory, is_temporary): (Option<PathBuf>, bool),
    options: Options,
) -> Result<(Journal, Recovered), StartError> {
    let disk = match disk {
        Some(Part(disk)) => disk,
        None => {
            let open = if is_temporary { FileDisk::open_own } else { FileDisk::open };
            Box::new(open(directory.ok_or(StartError::NoDataDir)?)?)
        }
    };
    Ok(Journal::open_or_put_aside(disk, options, new_disk())?)
}

/// The certificate of this node, if TLS is configured.
fn peer_tls(config: &Config) -> Result<Option<PeerTls>, StartError> {
    let cluster = &config.cluster;
    let (Some(ca), Some(certificate), Some(key)) =
        (&cluster.tls_ca, &cluster.tls_cert, &cluster.tls_key)
    else {
        return Ok(None);
    };
    Ok(Some(PeerTls::load(ca, certificate, key)?))
}

/// How remote clients may use the cluster port; `None` if the shared state is disabled.
fn client_access(config: &Config) -> Option<quorate_tokio::ClientAccess> {
    let token = config
        .cluster
        .client_token
        .as_ref()
        .map(|token| quorate_wire::ClientToken::new(token.reveal()));
    let access = quorate_tokio::ClientAccess { versions: quorate_wire::CLIENT_VERSIONS, token };
    config.state.enabled.then_some(access)
}

/// `None` unless this node is one of several masters.
#[cfg(feature = "multi-master")]
async fn start_merged(
    config: &Config,
    me: &quorate_core::NodeId,
) -> Result<Option<MergedData>, StartError> {
    if config.replication.mode != quorate_config::ReplicationMode::MultiMaster
        || config.cluster.witness
    {
        return Ok(None);
    }
    let simulated = || quorate_tokio::simulated_disk().map(|_| PathBuf::new());
    let data_dir = config.node.data_dir.clone().or_else(simulated).ok_or(StartError::NoDataDir)?;
    Ok(Some(MergedData::start(&data_dir, me).await?))
}
