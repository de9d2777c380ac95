//! Starts and stops a node: opens the disk and the ports, runs the loop, and shuts down in order.

use std::collections::BTreeMap;
use std::fs;
use std::future::Future;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::{Mutex, RwLock};
use quorate_core::{
    BootEpoch, Clock as _, ClusterId, DiskId, DiskLossRisk, Identity, LeaseTiming, LogView as _,
    Machine as _, MemberKind, NodeId, Outbox, Record, Recovered,
};
use quorate_membership::{Channel, Packet, Tags};
use quorate_storage::{FileDisk, Journal, Options, PutAside};
use quorate_tls::PeerTls;
use quorate_tokio::{
    BootClock, BoxedFuture, Ended, MemoryPermit, Perform as _, Pulse, Resolver, StorageThread,
    Transport, TransportConfig, TransportEvent, TransportLimits, WithPermit, blocking,
    boot_by_clock, decode_packet, drive, entropy,
};
use quorate_wire::Refusal;
use tokio::runtime::Handle;
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{broadcast, mpsc};

use super::builder::{DiskBox, SourceBox};
use super::calls::Calls;
use super::certificates::Certificates;
use super::changes::Changes;
use super::disk_progress::DiskProgress;
use super::draining::Stop;
use super::effects::{Performer, storage_failed};
use super::gossip_heard::GossipHeard;
use super::known_peers::KnownPeers;
use super::lock_turns::LockTurns;
#[cfg(feature = "multi-master")]
use super::merged::MergedData;
use super::newest_state::NewestStateCalls;
use super::node::{Inner, Node};
use super::power_loss::PowerMark;
use super::refusals::Refusals;
use super::size_advice::SizeLog;
use super::state_machine::OwnCalls;
use super::{
    Keyring, NodeBuilder, StartError, StopReason, clients, failover, named_master, own_warnings,
    unserved_api, verdict,
};
use crate::offline::log_of;
use crate::{Config, Effect, NamedStateMachine, NodeInput, NodeMachine, NodeSetup};

/// How many inputs the loop queues before their senders must wait.
const INPUTS_MAX: usize = 4_096;
/// How long a stopping node waits for its gossip to spread; shorter than the timeout after which it
/// could be elected again.
const LEAVE_SPREAD_MAX: Duration = Duration::from_millis(100);
/// How often gossip with unknown keys is logged; any host can send it.
const WARN_EVERY: Duration = Duration::from_secs(60);
/// How many events a listener may lag behind before it misses some.
const EVENTS_MAX: usize = 1_024;

impl NodeBuilder {
    pub(super) fn starting(self) -> BoxedFuture<Result<Node, StartError>> {
        Box::pin(self.launch())
    }

    async fn launch(self) -> Result<Node, StartError> {
        let Self { config, own, of: _, disk, founders, initial_format, api, master, disk_lease } =
            self;
        if !config.cluster_enabled() {
            return Err(StartError::NothingEnabled);
        }
        // The public fields may have changed since `build`.
        config.check()?;
        if let Some(own) = &own {
            own.check_start().map_err(StartError::StateMachine)?;
        }
        for note in config.notes() {
            tracing::warn!("{note}");
        }
        let tags = Tags {
            priority: config.election.priority,
            api_address: api.or_else(|| config.api.advertise.clone()).unwrap_or_default(),
            kind: match (config.cluster.witness, config.cluster.observer) {
                (true, _) => MemberKind::Witness,
                (false, true) => MemberKind::Observer,
                (false, false) => MemberKind::Voter,
            },
            ..Tags::default()
        };
        tags.validate()?;
        let srv = config.cluster.seeds.iter().find(|seed| Resolver::is_srv(seed));
        if let Some(seed) = srv.filter(|_| !Resolver::knows_srv()) {
            return Err(StartError::NoSrv { seed: seed.clone() });
        }
        let keyring = Keyring::of(&config)?;
        let tls = peer_tls(&config)?;
        let certificates = Certificates { cluster: tls.clone(), api: OnceLock::new() };
        let options = Options::default().segment_bytes(config.storage.segment_bytes);
        let own_directory = disk.is_none();
        let directory = config.node.data_dir.clone();
        let (mut journal, mut recovered) =
            run_blocking(move || open(disk, directory, options)).await??;
        if let Some(PutAside { prefix, why }) = &journal.opened().put_aside {
            tracing::error!(
                damage = why,
                files = %format_args!("{prefix}*"),
                "the data directory was damaged. Its contents were set aside in the files named \
                 here, and this node is now one that lost its disk. It does not vote until it has \
                 the data of the others"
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
        let journal = run_blocking(move || {
            journal.write(&record)?;
            journal.sync()?;
            Ok::<_, StartError>(journal)
        });
        let journal = journal.await??;
        let was_used = recovered.identity.replace(identity.clone()).is_some();
        if let Some(mark) = &mut mark {
            let unwritten = |source| quorate_storage::WriteError::Disk { source };
            mark.leave(durability).map_err(unwritten)?;
        }

        #[cfg(feature = "multi-master")]
        let merged = MergedData::start(&config, &identity.node).await?;
        let seed = entropy();
        let (transport, events) = Transport::bind(TransportConfig {
            bind: config.cluster_bind(),
            advertise: config.cluster.advertise.clone().unwrap_or_default(),
            me: identity.node.clone(),
            boot: identity.boot,
            disk: identity.disk,
            lease: identity.lease,
            cluster_name: config.cluster.name.clone(),
            cluster: identity.cluster,
            keyring: keyring.as_ref().map(Keyring::ring),
            tls,
            datagrams: true,
            messages: true,
            clients: config.client_access(),
            limits: TransportLimits::default(),
            seed,
        })
        .await?;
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
        let own_calls = OwnCalls::new(own.as_ref().map_or("", NamedStateMachine::name));
        // Applying a large log takes seconds.
        let machine = run_blocking(move || {
            let (mut out, now) = (Outbox::new(), clock.now());
            let machine = NodeMachine::with_initial_format(
                setup,
                own,
                initial_format,
                &recovered,
                seed,
                now,
                &mut out,
            )?;
            Ok::<_, StartError>((machine, out, now))
        });
        let (mut machine, mut out, now) = machine.await??;
        for (id, address) in known.into_iter().filter(|(id, _)| *id != identity.node) {
            let known = quorate_membership::Input::Known { id, address };
            machine.handle(now, NodeInput::Gossip(known), &mut out);
        }
        let first: Vec<Effect> = out.drain().collect();

        let (inputs, received) = mpsc::channel(INPUTS_MAX);
        let (failed, failure) = mpsc::channel(1);
        let (refused, undecoded) = (failed.clone(), failed.clone());
        let disk_progress = Arc::new(DiskProgress::default());
        let (persisted, progress) = (inputs.clone(), disk_progress.clone());
        let storage = StorageThread::start(journal, durability, move |done| match done {
            Ok(token) => {
                progress.finish(token);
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
        .map_err(StartError::Thread)?;
        let (events_out, _) = broadcast::channel(EVENTS_MAX);
        let inner = Arc::new(Inner {
            me: identity.node,
            boot: AtomicU64::new(identity.boot.0),
            config,
            runtime: Handle::current(),
            calls: Calls::new(inputs.clone(), clock, Handle::current()),
            undecodable: AtomicU64::new(0),
            stop: Stop::default(),
            status: RwLock::new(Arc::new(machine.status())),
            events: Mutex::new(Some(events_out)),
            stopped: Ended::new(),
            transport,
            #[cfg(feature = "multi-master")]
            merged,
            keyring,
            clock,
            pulse: Pulse::new(),
            leaderless: AtomicU64::new(0),
            caught_up_at: AtomicU64::new(0),
            has_api: AtomicBool::new(false),
            certificates,
            locks: LockTurns::default(),
            #[cfg(feature = "health")]
            health: OnceLock::new(),
            changes: Changes::default(),
            failover: OnceLock::new(),
            newest_state_calls: NewestStateCalls::default(),
            own_calls,
            disk_progress,
            gossip_heard: GossipHeard::new(now),
            refusals: Refusals::default(),
            silent_seeds: Mutex::default(),
            health_reports: Mutex::default(),
            is_unhealthy: AtomicBool::new(false),
        });
        failover::start(&inner).await?;
        #[cfg(feature = "health")]
        super::health::start_configured(&inner);
        #[cfg(feature = "multi-master")]
        inner.merged.iter().for_each(|data| data.attach(&inner));
        tokio::spawn(listen(events, inputs, inner.clone(), refused));
        if let Some(SourceBox(source)) = master {
            tokio::spawn(named_master::follow(source, inner.clone()));
        }
        let known_peers =
            known_peers.map(|(known_peers, writer)| (known_peers, tokio::spawn(writer.run())));
        let resolver = Resolver::new(inner.transport.local_addr());
        let unresolved = Arc::default();
        let performer = Performer {
            inner: inner.clone(),
            storage,
            failed: undecoded,
            resolver,
            unresolved,
            size_log: SizeLog::new(now),
            has_created_cluster: false,
            priority_checked: false,
            known_peers,
            distrusted_logged_at: None,
            mark,
            disk_lease,
        };
        let running =
            run(StoppedOnDrop(inner.clone()), machine, performer, first, received, failure);
        tokio::spawn(supervise(inner.clone(), running));
        tokio::spawn(unserved_api::warn(inner.clone()));
        tokio::spawn(own_warnings::publish(inner.clone(), own_directory));
        tokio::spawn(verdict::log::follow(Node::new(inner.clone())));
        Ok(Node::new(inner))
    }
}

/// Runs `work`, which blocks on the disk, outside of the runtime's threads: there may be only one,
/// and it has to handle signals.
async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, StartError> {
    blocking(work).await.map_err(StartError::Thread)
}

fn open(
    disk: Option<DiskBox>,
    directory: Option<PathBuf>,
    options: Options,
) -> Result<(Journal, Recovered), StartError> {
    let disk = match disk {
        Some(DiskBox(disk)) => disk,
        None => Box::new(FileDisk::open(&directory.ok_or(StartError::NoDataDir)?)?),
    };
    Ok(Journal::open_or_put_aside(disk, options, new_disk())?)
}

/// A random disk id. 0 stands for an unknown disk, so it is never used.
fn new_disk() -> DiskId {
    DiskId(entropy().max(1))
}

/// The node's identity: its id from the configuration, the data directory, or generated.
fn identify(config: &Config, recovered: &Recovered) -> Result<Identity, StartError> {
    let known = recovered.identity.clone();
    let node = match (&config.node.id, &known) {
        (Some(id), _) => id.clone(),
        (None, Some(known)) => known.node.clone(),
        (None, None) => generate_node_id()?,
    };
    if let Some(known) = &known
        && known.node != node
    {
        let theirs = known.node.clone();
        return Err(crate::NodeError::OtherNode { ours: node, theirs }.into());
    }
    let (cluster, boot) = known
        .as_ref()
        .map_or((ClusterId::NONE, BootEpoch::ZERO), |known| (known.cluster, known.boot));
    // Also use the clock: an emptied data directory does not know its earlier boot numbers, and
    // peers that remember one reject lower numbers.
    let boot = boot.next().max(boot_by_clock());
    let disk = known.map_or_else(new_disk, |known| known.disk);
    let lease = config.replication_config().lease_terms();
    Ok(Identity { node, cluster, boot, disk, lease })
}

/// If the node may have lost acknowledged entries, gives its disk a new id. The others then do not
/// count it until it has all entries again.
fn handle_power_loss(identity: &mut Identity, recovered: &Recovered) -> Result<(), StartError> {
    let replicator = log_of(identity, recovered);
    let log = replicator.log();
    if log.configuration().voters().next().is_none() {
        // Without a cluster nothing can be lost.
        return Ok(());
    }
    if !log.tolerates_lost_tail(log.commit()) {
        tracing::info!(
            "the machine lost power. No acknowledged entry is lost: the others needed this disk, \
             so entries were written to it before they counted"
        );
        return Ok(());
    }
    match log.disk_loss_risk(&identity.node, |_| true) {
        None => {
            identity.disk = new_disk();
            tracing::warn!(
                "the machine lost power while `replication.durability` was `memory`: this node \
                 rejoins. If a majority lost power, the cluster stops until you choose the best \
                 copy: see `quoratectl inspect` and `quoratectl recover`"
            );
            Ok(())
        }
        Some(DiskLossRisk::Quorum) => {
            tracing::error!(
                "the machine lost power while `replication.durability` was `memory`: this node \
                 goes on, and gets missing entries from the other voter. If that voter lost power \
                 at the same time, the last writes are lost"
            );
            Ok(())
        }
        Some(need @ (DiskLossRisk::OnlyCopy | DiskLossRisk::UnnamedDisk)) => {
            Err(StartError::LostPower { why: need.why() })
        }
    }
}

/// If the lease timing changed since the last start, waits until leases with the old timing are
/// over. This node may have confirmed one, and as a voter it could let a new leader commit too
/// early.
async fn wait_for_old_lease(before: Option<LeaseTiming>, now: LeaseTiming) {
    if let Some(before) = before.filter(|before| *before != now && *before != LeaseTiming::NONE) {
        let wait = before.expires_after();
        tracing::info!(%before, %now, ?wait, "the lease timing changed: waiting until old leases \
            are over");
        tokio::time::sleep(wait).await;
    }
}

/// `host-xxxxxx`, generated once and kept in the data directory.
fn generate_node_id() -> Result<NodeId, StartError> {
    // Services seldom have `HOSTNAME` in their environment.
    let host =
        std::env::var("HOSTNAME").or_else(|_| fs::read_to_string("/proc/sys/kernel/hostname"));
    let host = host.unwrap_or_else(|_| "node".to_owned());
    let allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-');
    let host: String = host.chars().filter(|c| allowed(*c)).take(48).collect();
    let host = if host.is_empty() { "node" } else { &host };
    Ok(NodeId::new(&format!("{host}-{:06x}", entropy() & 0x00ff_ffff))?)
}

/// Converts transport events to inputs of the node.
async fn listen(
    mut events: mpsc::Receiver<TransportEvent>,
    inputs: mpsc::Sender<WithPermit<NodeInput>>,
    inner: Arc<Inner>,
    failed: mpsc::Sender<StopReason>,
) {
    let mut warned_at = BTreeMap::new();
    loop {
        let event = tokio::select! {
            biased;
            event = events.recv() => event,
            // The node has ended, although the transport may still be in use.
            () = inputs.closed() => return,
        };
        let Some(event) = event else { return };
        #[cfg(feature = "multi-master")]
        let event = match &inner.merged {
            Some(data) => match data.hear(event) {
                Some(event) => event,
                None => continue,
            },
            None => event,
        };
        let mut held = MemoryPermit::default();
        let input = match event {
            TransportEvent::Message { from, disk, bytes, room } => {
                match quorate_wire::decode(&bytes) {
                    Ok(message) => {
                        held = room;
                        NodeInput::Message { from, disk, message }
                    }
                    Err(error) => {
                        inner.undecodable.fetch_add(1, Ordering::Relaxed);
                        tracing::debug!(%error, %from, "could not decode a message");
                        continue;
                    }
                }
            }
            TransportEvent::Client(client) => {
                tokio::spawn(clients::serve(inner.clone(), client));
                continue;
            }
            TransportEvent::Datagram { from, bytes } => {
                let Some(input) = packet(&inner, from, Channel::Datagram, &bytes) else { continue };
                input
            }
            TransportEvent::StreamPacket { from, bytes } => {
                let Some(input) = packet(&inner, from, Channel::Stream, &bytes) else { continue };
                input
            }
            TransportEvent::DuplicateOfUs { address, boot } => {
                tracing::error!(%address, boot = boot.0, "refused another process with this node \
                    id");
                continue;
            }
            TransportEvent::StreamRefused { address } => {
                NodeInput::Gossip(quorate_membership::Input::Refused { address })
            }
            TransportEvent::Rejected { from, why } => {
                tracing::debug!(%from, why, "refused");
                let now = inner.clock.now();
                let Some(cause) = wrong_setting(why) else { continue };
                inner.refusals.note(why, None, format!("{cause} (seen from {from})"), now);
                if warned_at.get(why).is_none_or(|at| now.since(*at) >= WARN_EVERY) {
                    warned_at.insert(why, now);
                    tracing::warn!(%from, why, "{cause}");
                }
                continue;
            }
            TransportEvent::Connected { peer, disk, .. } => {
                inner.refusals.forget(&peer);
                NodeInput::PeerConnected { peer, disk }
            }
            TransportEvent::Lost { peer, refused } => NodeInput::PeerLost { peer, refused },
            TransportEvent::Refused { peer, refusal, .. } => {
                tracing::warn!(%peer, %refusal, "a peer refused this node");
                let text = format!("{peer} refused this node: {refusal}");
                inner.refusals.note("refused", Some(&peer), text, inner.clock.now());
                if matches!(refusal, Refusal::DuplicateId { .. }) {
                    // The other process came first, or has replaced this one. An error means that
                    // the node stops already.
                    let _ = failed.try_send(StopReason::DuplicateId(refusal.to_string()));
                }
                continue;
            }
            _ => continue,
        };
        if inputs.send(WithPermit::new(input, held)).await.is_err() {
            return;
        }
    }
}

/// The setting that is probably wrong if another node was refused for the reason `why`.
fn wrong_setting(why: &str) -> Option<&'static str> {
    Some(match why {
        "plain" | "unknown_key" | "forged" => {
            "the keyring cannot decrypt this gossip: if it is from a node of this cluster, correct \
             its keys or its cluster.name"
        }
        "tls" => "the other side uses TLS, and this node does not: set cluster.tls_ca here, too",
        "no_tls" => "the other side does not use TLS: if it is a node, set its cluster.tls_ca",
        "no_certificate" => "refused a node without a certificate: set its cluster.tls_cert",
        "bad_certificate" => {
            "refused the certificate of the other side: it has expired, or an authority signed it \
             that is not in cluster.tls_ca"
        }
        "certificate_refused" => {
            "the other side refused the certificate of this node: renew cluster.tls_cert, or \
             correct the cluster.tls_ca of the other side"
        }
        _ => return None,
    })
}

/// The certificate of this node, if TLS is configured.
fn peer_tls(config: &Config) -> Result<Option<PeerTls>, StartError> {
    let cluster = &config.cluster;
    let (Some(authorities), Some(certificate), Some(key)) =
        (&cluster.tls_ca, &cluster.tls_cert, &cluster.tls_key)
    else {
        return Ok(None);
    };
    Ok(Some(PeerTls::load(authorities, certificate, key)?))
}

/// Decodes a gossip packet; counts it and returns `None` if it is invalid.
fn packet(inner: &Inner, from: SocketAddr, over: Channel, bytes: &[u8]) -> Option<NodeInput> {
    if let Some(version) = bytes.first().copied().filter(|version| *version != Packet::VERSION) {
        return Some(NodeInput::Gossip(quorate_membership::Input::Unreadable { from, version }));
    }
    match decode_packet::<Packet>(bytes) {
        Ok(packet) => {
            // A node that is in its own list of seeds also hears itself, on the loopback interface.
            if packet.from != inner.me {
                inner.gossip_heard.note(over, inner.clock.now());
            }
            Some(NodeInput::Packet { from, over, packet })
        }
        Err(error) => {
            inner.undecodable.fetch_add(1, Ordering::Relaxed);
            tracing::debug!(%error, %from, "could not decode a packet");
            None
        }
    }
}

impl From<WithPermit<Self>> for NodeInput {
    fn from(held: WithPermit<Self>) -> Self {
        held.release()
    }
}

/// Publishes the end of the node, even if its runtime ends. Dropped after the last turn of the
/// loop, which may still publish a status.
struct StoppedOnDrop(Arc<Inner>);

impl Drop for StoppedOnDrop {
    fn drop(&mut self) {
        self.0.clear_leader();
        self.0.calls.end();
        // After a panic, `supervise` reports the end once the port is free.
        if !std::thread::panicking() {
            self.0.end(StopReason::RuntimeEnded);
        }
    }
}

/// Waits for the end of the node. After a panic, frees its port and reports the bug.
async fn supervise(inner: Arc<Inner>, running: impl Future<Output = ()> + Send + 'static) {
    if tokio::spawn(running).await.is_err_and(|error| error.is_panic()) {
        inner.transport.close(Duration::ZERO).await;
        inner.end(StopReason::Panicked);
    }
}

/// Runs the node until it is asked to stop or its disk fails.
async fn run(
    stopped_on_drop: StoppedOnDrop,
    mut machine: NodeMachine,
    mut performer: Performer,
    first: Vec<Effect>,
    mut inputs: mpsc::Receiver<WithPermit<NodeInput>>,
    mut failure: mpsc::Receiver<StopReason>,
) {
    let inner = performer.inner.clone();
    let clock = inner.clock;
    let mut reason = None;
    for effect in first {
        if let Err(stop) = performer.perform(clock.now(), effect) {
            reason = Some(stop);
        }
    }
    if reason.is_none() {
        let (stop, pulse) = (inner.stop.ordered(), &inner.pulse);
        let ended = quorate_tokio::run(
            &mut machine,
            &mut inputs,
            &mut performer,
            pulse,
            stop,
            &mut failure,
        );
        reason = ended.await.err();
    }
    // Resign and answer all open requests. After a failed write only the answers are sent.
    let mut out = Outbox::new();
    machine.handle(clock.now(), NodeInput::Stop, &mut out);
    if machine.is_finishing() {
        // Discard a notification of an earlier turn.
        let _ = tokio::time::timeout(Duration::ZERO, inner.stop.transferred()).await;
    }
    for effect in out.drain() {
        if reason.is_none() || matches!(effect, Effect::Reply { .. }) {
            let _ = performer.perform(clock.now(), effect);
        }
    }
    if reason.is_none() {
        // Run on for a while, so that the leave message spreads by gossip even if a datagram is
        // lost, and a new leader with all entries takes over.
        let transfer_max = machine.transfer_patience();
        let leaving = async {
            let left = tokio::time::timeout(LEAVE_SPREAD_MAX, inner.stop.left());
            let transferred = tokio::time::timeout(transfer_max, inner.stop.transferred());
            let _ = tokio::join!(left, transferred);
        };
        let ended =
            drive(&mut machine, &clock, &mut inputs, &mut performer, &inner.pulse, leaving).await;
        reason = ended.err();
    }
    let reason = reason.unwrap_or(StopReason::Asked);
    // From now on another node may lead.
    inner.clear_leader();
    let Performer { storage, known_peers, mark, disk_lease, .. } = performer;
    // Close the inputs first. Otherwise a request that arrived after the last turn would wait
    // forever for an answer, and the storage thread for room in the queue.
    drop(inputs);
    inner.calls.end();
    // Close the transport before the disk, which may take long: otherwise peers would take a new
    // process with this node id for a duplicate. If that process may run already, because the disk
    // was taken over, send nothing more.
    let is_replaced = disk_lease.is_some() && reason != StopReason::Asked;
    inner.transport.close(if is_replaced { Duration::ZERO } else { Transport::CLOSE_MAX }).await;
    #[cfg(feature = "multi-master")]
    if let Some(data) = &inner.merged {
        data.merged.clone().stop().await;
    }
    if let Some((known_peers, writer)) = known_peers {
        // The task writes the last state and ends.
        drop(known_peers);
        let _ = writer.await;
    }
    // Joining the thread blocks on the disk, so do it outside of the runtime's threads.
    let stop = move || {
        if let (Some(journal), Some(mark)) = (storage.stop(), mark) {
            mark.end(&journal);
        }
    };
    let _ = blocking(stop).await;
    // The last writes may have failed.
    stopped_on_drop.0.end(match (reason, failure.try_recv()) {
        (StopReason::Asked, Ok(why @ (StopReason::Storage(_) | StopReason::DiskFull))) => why,
        (reason, _) => reason,
    });
}

#[cfg(test)]
mod tests {
    use quorate_core::{ClusterTime, Configuration, Entry, LogId, LogIndex, Payload};

    use super::*;

    fn id(name: &str) -> NodeId {
        NodeId::new(name).unwrap()
    }

    /// Data voters, each with its own disk; `w` is a witness.
    fn members(names: &[&str]) -> Configuration {
        let mut members = Configuration::of_voters(names.iter().map(|name| id(name)));
        for (place, (name, member)) in members.members.iter_mut().enumerate() {
            member.disk = DiskId(place as u64 + 1);
            if name.as_str() == "w" {
                member.kind = MemberKind::Witness;
            }
        }
        members
    }

    /// Whether node `a` rejoins after a power loss. Its log has these configurations one after the
    /// other, and its disk knows the first `commit` of them as committed.
    fn rejoins(members: &[Configuration], commit: u64) -> Result<bool, StartError> {
        let entry = |(index, members): (usize, &Configuration)| Entry {
            id: LogId::new(1, index as u64 + 1),
            time: ClusterTime::ZERO,
            payload: Payload::Configuration(members.clone()),
        };
        let entries = members.iter().enumerate().map(entry).collect();
        let commit = LogIndex(commit);
        let recovered = Recovered { entries, commit, ..Recovered::default() };
        let (cluster, boot, disk) = (ClusterId(7), BootEpoch(2), DiskId(1));
        let mut identity =
            Identity { node: id("a"), cluster, boot, disk, lease: LeaseTiming::NONE };
        handle_power_loss(&mut identity, &recovered)?;
        Ok(identity.disk != disk)
    }

    #[test]
    fn after_a_power_loss_a_node_rejoins_if_it_may_lack_acknowledged_entries() {
        let joins = |members: &[Configuration]| rejoins(members, members.len() as u64).unwrap();
        assert!(joins(&[members(&["a", "b", "c"])]));
        assert!(joins(&[members(&["a", "b", "w"])]), "b has all");
        assert!(!joins(&[members(&["a"])]));
        assert!(!joins(&[members(&["a", "b"])]), "b has all, and is needed for any vote");
        let alone = members(&["a", "b", "w"]).with_in_sync(|voter| *voter == id("a")).unwrap();
        assert!(!joins(std::slice::from_ref(&alone)), "no other node has its data");
        let both = members(&["a", "b", "w"]);
        assert!(!rejoins(&[alone, both], 1).unwrap(), "b may not have all yet");
        // The outgoing configuration needs both of its voters.
        let outgoing = Some(members(&["a", "b"]).members);
        assert!(!joins(&[Configuration { outgoing, ..members(&["a", "b", "c"]) }]));
    }

    #[test]
    fn after_a_power_loss_a_node_without_a_named_disk_needs_an_operator() {
        let members = Configuration::of_voters(["a", "b", "c"].map(id));
        let error = rejoins(&[members], 1).unwrap_err();
        assert!(error.to_string().contains("add it again with an empty data directory"), "{error}");
    }
}
