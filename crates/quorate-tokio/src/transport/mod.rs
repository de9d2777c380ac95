//! The network transport of a node: messages over TCP and gossip packets over UDP, on one port. The
//! listener in `accept` hands each connection to `peers`, `gossip` or `clients`, depending on its
//! first frame.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use quorate_core::{BootEpoch, ClusterId, Lane, NodeId, Rng};
use tokio::runtime::Handle;
use tokio::sync::{Notify, Semaphore, mpsc, watch};
use tokio::task::{AbortHandle, JoinSet};

mod accept;
mod clients;
mod config;
mod event;
mod framing;
mod gossip;
pub(crate) mod peers;
pub(crate) mod socket;
mod stats;
mod tls;

pub use clients::{ClientAccess, ClientGone, ClientMemory, ClientStream};
pub use config::{TransportConfig, TransportLimits};
pub use event::{MemoryPermit, TransportEvent};
pub use gossip::packets::{decode_packet, encode_packet};
pub use peers::joinable::Joinable;
pub use peers::query::{QueryError, QueryResponse};
pub use socket::BindError;
pub use stats::TransportStats;

use clients::Clients;
use gossip::packets::Packets;
use gossip::tcp_streams::Streams;
use peers::dial::{Dialer, Target};
use peers::duplicate_id::{DuplicateChecks, ProcessIdentity};
use peers::inbound_registry::Registry;
use peers::lanes::Lanes;
use peers::query::Reporter;
use peers::too_old::TooOld;
use quorate_core::internal::Supervisor;
use stats::{Counters, count};

use crate::boxed_future::BoxedFuture;
use crate::net::UdpSocket;
use crate::resolver::Resolver;

/// A transport and the receiver of its events.
type Bound = (Transport, mpsc::Receiver<TransportEvent>);

/// The network of one node: a TCP listener and a UDP socket on one port, and a connection to each
/// peer.
///
/// It sends *messages* to peers by node id, in order, over permanent connections. It sends
/// *packets* to addresses, by UDP or over streams that are opened when needed. Packets are sealed
/// if there is a [`Keyring`](crate::Keyring).
///
/// Connections for messages are used in one direction: a node writes on the connections that it
/// dialled, and reads on the others. A pair of nodes therefore has two connections. Simultaneous
/// dials need no tie-break, and a network failure in one direction is detected.
///
/// No method waits, except [`close`](Self::close). A message that cannot be sent is dropped and
/// counted. The protocols recover from that like from any lost message. Dropping the transport ends
/// its tasks and closes its sockets.
#[derive(Debug)]
pub struct Transport {
    shared: Arc<Shared>,
    /// `None` if packets use only TCP, and after the transport was closed.
    udp: Mutex<Option<Arc<UdpSocket>>>,
    local: SocketAddr,
    runtime: Handle,
    supervisor: Supervisor,
    /// The tasks that accept connections and read datagrams. Dropping the set aborts them.
    listening: Mutex<JoinSet<()>>,
}

/// Why a message was not queued. The message is lost and was counted as dropped.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SendError {
    /// The peer is unknown. Call [`Transport::set_peer`] first.
    #[error("the peer was never set, or was removed")]
    UnknownPeer,
    /// The queue of this lane is full, because the peer or the network is too slow.
    #[error("the lane is full")]
    LaneFull,
    /// The message is above 8 MiB. Split it.
    #[error("the message is larger than 8 MiB; split it")]
    TooLarge,
}

impl Transport {
    /// The usual limit for [`close`](Self::close) when a node stops.
    pub const CLOSE_MAX: Duration = Duration::from_millis(500);

    /// Binds both sockets and starts to listen. The caller must read the events: while their
    /// channel is full, no socket is read.
    ///
    /// # Errors
    ///
    /// [`BindError`]. Nothing is bound then.
    ///
    /// # Panics
    ///
    /// Outside of a tokio runtime.
    pub async fn bind(
        config: TransportConfig,
    ) -> Result<(Self, mpsc::Receiver<TransportEvent>), BindError> {
        Self::bind_reporting(config, Reporter::default()).await
    }

    /// As [`bind`](Self::bind), for a node whose response to even the first query must have a report.
    pub(crate) fn bind_reporting(
        config: TransportConfig,
        reporter: Reporter,
    ) -> BoxedFuture<Result<Bound, BindError>> {
        Box::pin(Self::launch(config, reporter))
    }

    async fn launch(config: TransportConfig, reporter: Reporter) -> Result<Bound, BindError> {
        if config.cluster_name.len() + config.advertise.len() > NAMES_BYTES_MAX {
            return Err(BindError::NamesTooLong);
        }
        let (listener, udp) = if config.datagrams {
            let (listener, udp) = socket::bind_both(config.bind).await?;
            (listener, Some(Arc::new(udp)))
        } else {
            (socket::bind_tcp(config.bind).await?, None)
        };
        let local = listener.local_addr().map_err(|source| BindError::Other {
            address: config.bind,
            protocol: "TCP",
            source,
        })?;
        let (events, received) = mpsc::channel(config.limits.events_max.max(1));
        let shared = Arc::new(Shared { reporter, ..Shared::new(config, local, events) });
        let supervisor = Supervisor::default();
        supervisor.on_panic(|panic| tracing::error!(name: "task.panic", "{panic}"));
        let mut listening = JoinSet::new();
        if let Some(tls) = shared.tls.clone() {
            let task = tls.follow_files();
            listening.spawn(supervisor.supervise("reloading its certificates", task));
        }
        let task = accept::listen(Arc::clone(&shared), listener);
        listening.spawn(supervisor.supervise("accepting connections", task));
        if let Some(udp) = &udp {
            // Tokio reports a new socket as not writable until it was polled once. Without this,
            // the first datagram would be lost.
            udp.writable().await.map_err(|source| BindError::Other {
                address: local,
                protocol: "UDP",
                source,
            })?;
            let task = gossip::udp::receive(Arc::clone(&shared), Arc::clone(udp));
            listening.spawn(supervisor.supervise("receiving gossip", task));
        }
        let runtime = Handle::current();
        let udp = Mutex::new(udp);
        let listening = Mutex::new(listening);
        Ok((Self { shared, udp, local, runtime, supervisor, listening }, received))
    }

    /// The bound address of both sockets.
    #[must_use]
    pub const fn local_addr(&self) -> SocketAddr {
        self.local
    }

    /// Whether packets can be trusted: they are sealed, or come only from this machine. Otherwise
    /// anyone in the network can forge a packet, and no packet should stop a process.
    #[must_use]
    pub fn trusts_packets(&self) -> bool {
        self.shared.packets.are_sealed() || self.local.ip().is_loopback()
    }

    /// Sets the cluster id when it becomes known. Handshakes and datagrams carry it from now on,
    /// and those of other clusters are refused. Open connections stay.
    pub fn set_cluster(&self, cluster: ClusterId) {
        *self.shared.cluster.lock() = cluster;
    }

    /// Replaces the boot epoch for later handshakes.
    pub fn set_boot(&self, boot: BootEpoch) {
        self.shared.boot.store(boot.0, Ordering::Relaxed);
    }

    /// Keeps a connection to `peer` at `address` (`host:port`, resolved for each dial). A new
    /// address replaces the connection. If the address is the same and there is no connection, it
    /// is dialled without further pause, because the peer is known to be alive.
    pub fn set_peer(&self, peer: NodeId, address: String) {
        let mut peers = self.shared.peers.lock();
        if let Some(known) = peers.get(&peer) {
            known.target.send_if_modified(|target| {
                let moved = !matches!(target, Target::Dial(known) if *known == address);
                if moved {
                    *target = Target::Dial(address);
                }
                moved
            });
            known.peer_alive.notify_one();
            return;
        }
        let lanes = Arc::new(Lanes::new(self.shared.limits.lane_bytes_max));
        let peer_alive = Arc::new(Notify::new());
        let answered = Arc::default();
        let (target, targets) = watch::channel(Target::Dial(address));
        let dialer = Dialer {
            shared: Arc::clone(&self.shared),
            peer: peer.clone(),
            lanes: Arc::clone(&lanes),
            peer_alive: Arc::clone(&peer_alive),
            answered: Arc::clone(&answered),
            rng: Rng::stream(self.shared.seed, peer.as_str()),
        };
        let dialing = self.supervisor.supervise("sending to a peer", dialer.run(targets));
        let task = self.runtime.spawn(dialing).abort_handle();
        peers.insert(peer, Peer { target, lanes, peer_alive, answered, task });
    }

    /// Closes the connection to `peer` and drops its waiting messages, without an event.
    pub fn remove_peer(&self, peer: &NodeId) {
        self.shared.peers.lock().remove(peer);
    }

    /// Encodes `message` and queues it to `peer`. A message that cannot be queued is lost, as on the
    /// network.
    pub fn send_message(&self, peer: &NodeId, lane: Lane, message: &impl serde::Serialize) {
        match quorate_wire::encode(message) {
            Ok(bytes) => drop(self.send(peer, lane, Bytes::from(bytes))),
            Err(error) => tracing::error!(%error, %peer, "a message could not be encoded"),
        }
    }

    /// Queues a message to `peer`. Messages of a lane are sent in order, after those of more urgent
    /// lanes. Without a connection the message waits for the current or next attempt to connect,
    /// and is dropped if that fails.
    ///
    /// # Errors
    ///
    /// [`SendError`]. The message is lost.
    pub fn send(&self, peer: &NodeId, lane: Lane, message: Bytes) -> Result<(), SendError> {
        if message.len() > framing::MESSAGE_BYTES_MAX {
            self.shared.counters.dropped(lane, 1);
            return Err(SendError::TooLarge);
        }
        let peers = self.shared.peers.lock();
        let why = match peers.get(peer) {
            Some(known) if known.lanes.push(lane, message) => return Ok(()),
            Some(_) => SendError::LaneFull,
            None => SendError::UnknownPeer,
        };
        self.shared.counters.dropped(lane, 1);
        Err(why)
    }

    /// Sends a packet in one datagram, immediately or not at all. `content` should have at most
    /// [`PACKET_BYTES_MAX`] bytes to fit every network path.
    pub fn send_datagram(&self, to: SocketAddr, content: &[u8]) {
        let counters = &self.shared.counters;
        let udp = self.udp.lock();
        let datagram = udp.as_ref().zip(self.shared.packets.datagram(content).ok());
        match datagram {
            Some((udp, bytes)) if udp.try_send_to(&bytes, to).is_ok() => {
                count(&counters.datagrams_sent, 1);
                count(&counters.datagram_bytes_sent, bytes.len());
            }
            _ => count(&counters.datagrams_dropped, 1),
        }
    }

    /// Sends a packet over the stream to `to`, whichever side opened it, or opens a new one. The
    /// packet is dropped if too many packets wait for the stream, or if it cannot be opened in
    /// time. If the host refuses the connection, [`TransportEvent::StreamRefused`] reports it.
    pub fn send_over_stream(&self, to: SocketAddr, content: &[u8]) {
        let frame = self.shared.packets.frame(content);
        let queued = frame
            .is_ok_and(|frame| self.shared.streams.send(&self.shared, &self.runtime, to, frame));
        if !queued {
            count(&self.shared.counters.stream_packets_dropped, 1);
        }
    }

    /// The current counters.
    #[must_use]
    pub fn stats(&self) -> TransportStats {
        let clients = self.shared.clients.connected() as u64;
        TransportStats { clients, ..self.shared.counters.snapshot() }
    }

    /// Releases the UDP port when the runtime shuts down, which closes all other sockets.
    pub fn release_datagram_socket(&self) {
        self.udp.lock().take();
    }

    /// Sends the waiting messages for at most `limit`, then closes everything. The port is free
    /// afterwards, even if the transport is still referenced. Returns `true` if all messages were
    /// written in time. Do not set peers afterwards.
    ///
    /// With a `limit` of zero all connections end at once and nothing more is sent. Use it if
    /// another process may use the id of this node already.
    ///
    /// # Cancel safety
    ///
    /// Safe: call it again.
    pub async fn close(&self, limit: Duration) -> bool {
        let mut peers = std::mem::take(&mut *self.shared.peers.lock());
        if limit.is_zero() {
            // Drops the waiting messages, too.
            peers.clear();
            self.shared.streams.abort();
        }
        for peer in peers.values() {
            peer.target.send_replace(Target::Close);
        }
        let written = async {
            for peer in peers.values() {
                // The task drops its receiver when it has finished.
                peer.target.closed().await;
            }
            self.shared.streams.close().await;
        };
        let written = tokio::time::timeout(limit, written).await.is_ok();
        self.shared.streams.abort();
        self.udp.lock().take();
        let mut listening = std::mem::take(&mut *self.listening.lock());
        listening.shutdown().await;
        written
    }
}

/// The nodes that have connected to this one, with the addresses that they advertise.
#[must_use]
pub fn callers_of(transport: &Transport) -> Vec<(NodeId, String)> {
    transport.shared.inbound.lock().addresses()
}

/// The supervisor of the transport's tasks.
pub const fn supervisor_of(transport: &Transport) -> &Supervisor {
    &transport.supervisor
}

impl Drop for Transport {
    fn drop(&mut self) {
        // The tasks of peers and streams hold a reference to `shared`, so they must be ended
        // explicitly.
        self.shared.peers.lock().clear();
        self.shared.streams.abort();
    }
}

/// The state that all tasks of a transport share.
#[derive(Debug)]
pub(crate) struct Shared {
    me: NodeId,
    boot: AtomicU64,
    disk: quorate_core::DiskId,
    lease: quorate_core::LeaseTiming,
    cluster_name: String,
    advertise: String,
    limits: TransportLimits,
    /// Whether to accept connections for messages.
    messages: bool,
    packets: Packets,
    tls: Option<quorate_tls::PeerTls>,
    streams: Streams,
    clients: Clients,
    /// Tells this process from another one with the same node id and boot epoch.
    instance: u64,
    seed: u64,
    cluster: Mutex<ClusterId>,
    joinable: Mutex<Joinable>,
    too_old: TooOld,
    reporter: Reporter,
    events: mpsc::Sender<TransportEvent>,
    /// The free memory for received messages, in bytes.
    room: Arc<Semaphore>,
    counters: Counters,
    /// The connections that other nodes dialled.
    inbound: Mutex<Registry>,
    /// The peers that we dial.
    peers: Mutex<BTreeMap<NodeId, Peer>>,
    /// Running checks for two processes with the same node id.
    duplicate_checks: DuplicateChecks,
    /// Resolves the addresses of our peers.
    resolver: Resolver,
    /// Resolves the addresses that other nodes advertise in their hello.
    advertised_resolver: Resolver,
}

/// A peer that we dial. Dropping it ends its task.
#[derive(Debug)]
struct Peer {
    target: watch::Sender<Target>,
    lanes: Arc<Lanes>,
    /// Notified when the peer is known to be alive. Shortens the pause between two dials.
    peer_alive: Arc<Notify>,
    /// The connected process; `None` without a connection.
    answered: Arc<Mutex<Option<ProcessIdentity>>>,
    task: AbortHandle,
}

impl Drop for Peer {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Shared {
    fn new(
        config: TransportConfig,
        local: SocketAddr,
        events: mpsc::Sender<TransportEvent>,
    ) -> Self {
        let advertise =
            if config.advertise.is_empty() { local.to_string() } else { config.advertise };
        let room = config.limits.events_bytes_max.clamp(1, ROOM_MAX);
        let connections_max = config.limits.connections_max.min(socket::files_max() / 6).max(1);
        let streams_max = config.limits.streams_max.min(socket::files_max() / 8).max(1);
        let clients_max = config.limits.clients_max.min(socket::files_max() / 16).max(1);
        Self {
            me: config.me,
            boot: AtomicU64::new(config.boot.0),
            disk: config.disk,
            lease: config.lease,
            packets: Packets::new(config.keyring, &config.cluster_name),
            tls: config.tls,
            streams: Streams::new(),
            clients: Clients::new(config.clients, clients_max, config.limits.clients_bytes_max),
            messages: config.messages,
            cluster_name: config.cluster_name,
            advertise,
            limits: TransportLimits { connections_max, streams_max, ..config.limits },
            instance: Rng::stream(config.seed, "instance").next_u64(),
            seed: config.seed,
            cluster: Mutex::new(config.cluster),
            joinable: Mutex::new(Joinable::Any),
            too_old: TooOld::default(),
            reporter: Reporter::default(),
            events,
            room: Arc::new(Semaphore::new(room)),
            counters: Counters::default(),
            inbound: Mutex::default(),
            peers: Mutex::default(),
            duplicate_checks: DuplicateChecks::default(),
            resolver: Resolver::new(local),
            advertised_resolver: Resolver::new(local),
        }
    }

    fn cluster(&self) -> ClusterId {
        *self.cluster.lock()
    }

    fn boot(&self) -> BootEpoch {
        BootEpoch(self.boot.load(Ordering::Relaxed))
    }

    /// Counts a protocol violation. The node is notified at most once per second and rule, and only
    /// if it keeps up, so that invalid data cannot displace messages.
    fn reject(&self, from: SocketAddr, why: &'static str) {
        if self.counters.rejected(&from, why) {
            let _ = self.events.try_send(TransportEvent::Rejected { from, why });
        }
    }

    /// The packet in a frame of a stream, or the name of the broken rule.
    fn read_packet(&self, frame: quorate_wire::Frame) -> Result<Bytes, &'static str> {
        let bytes = self.packets.read_frame(frame)?;
        count(&self.counters.stream_packets_received, 1);
        count(&self.counters.stream_bytes_received, bytes.len());
        Ok(bytes)
    }

    /// Delivers a packet to the node, or drops it. Packets use at most half of the event channel,
    /// so that many packets cannot displace messages. Packets may be lost, messages should not.
    fn deliver_packet(&self, packet: TransportEvent) {
        let room = self.events.capacity() > self.events.max_capacity() / 2;
        let streamed = matches!(packet, TransportEvent::StreamPacket { .. });
        if !room || self.events.try_send(packet).is_err() {
            let counters = &self.counters;
            let dropped = if streamed {
                &counters.stream_packets_dropped
            } else {
                &counters.datagrams_dropped
            };
            count(dropped, 1);
        }
    }

    /// Sends an event to the node and waits for space. An error means that the node has stopped.
    async fn report(&self, event: TransportEvent) -> io::Result<()> {
        self.events.send(event).await.map_err(|_| io::ErrorKind::BrokenPipe.into())
    }

    /// Waits for a share of the memory for received messages.
    async fn reserve_memory(&self, bytes: usize) -> MemoryPermit {
        let bytes = bytes.min(self.limits.events_bytes_max).clamp(1, ROOM_MAX) as u32;
        // The semaphore is never closed, so this always returns a permit.
        Arc::clone(&self.room)
            .acquire_many_owned(bytes)
            .await
            .map_or_else(|_| MemoryPermit::default(), MemoryPermit::new)
    }

    /// Called when `peer` is known to be alive. Cuts the backoff between two dials short. If our
    /// connection leads to an earlier process of the peer, it reconnects, because the next message
    /// would otherwise be lost.
    fn notify_peer_alive(&self, peer: &NodeId) {
        let caller = self.inbound.lock().process(peer);
        if let Some(known) = self.peers.lock().get(peer) {
            let answered = known.answered.lock().as_ref().map(|process| process.boot);
            if let Some(answered) = answered
                && let Some(caller) = caller
                && answered < caller.boot
            {
                known.target.send_modify(|_| ());
            }
            known.peer_alive.notify_one();
        }
    }
}

/// The largest content of a packet that fits every network path, in bytes. Sealing adds 45 bytes
/// ([`Keyring::OVERHEAD`](crate::Keyring::OVERHEAD)), a plain frame 24. The result has at most
/// 1,232 bytes, which fits the smallest MTU of IPv6 (1,280 with headers of 40 and 8).
pub const PACKET_BYTES_MAX: usize = 1_187;

/// The largest total length of cluster name and advertised address, so that a hello fits its frame.
const NAMES_BYTES_MAX: usize = 1024;

/// The largest number of permits that a semaphore can grant at once.
const ROOM_MAX: usize = u32::MAX as usize >> 1;
