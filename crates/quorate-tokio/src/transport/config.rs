//! Configuration of the transport: addresses, identity and limits.

use std::net::SocketAddr;
use std::time::Duration;

use quorate_core::{BootEpoch, ClusterId, DiskId, LeaseTiming, NodeId};
use quorate_tls::PeerTls;

use super::clients::ClientAccess;
use super::peers::lanes::LANES;
use crate::keyring::Keyring;

/// The identity and the addresses of this node.
#[derive(Debug, Clone)]
pub struct TransportConfig {
    /// The address for TCP and UDP; both use the same port. Port 0 selects a port that is free for
    /// both.
    pub bind: SocketAddr,
    /// The address that other nodes use, `host:port`. Empty for the bound address.
    pub advertise: String,
    /// The id of this node.
    pub me: NodeId,
    /// The boot epoch, which increases each time a node starts on this data directory.
    pub boot: BootEpoch,
    /// The id of the data directory; [`DiskId::NONE`] if the node stores no promises.
    pub disk: DiskId,
    /// The lease timing of this node. Nodes with another timing are refused. [`LeaseTiming::NONE`]
    /// if leaders have no leases.
    pub lease: LeaseTiming,
    /// The name of the cluster. Nodes with another name are refused.
    pub cluster_name: String,
    /// The id of the cluster; [`ClusterId::NONE`] until it is known.
    pub cluster: ClusterId,
    /// Seals packets, in datagrams and on streams. With `None` packets are plain, and any host that
    /// reaches the port can forge them. Messages are never sealed.
    pub keyring: Option<Keyring>,
    /// Protects all TCP connections. Nodes without a certificate are refused, and clients need a
    /// token. Default `None`: no TLS.
    pub tls: Option<PeerTls>,
    /// Whether to bind UDP. Otherwise datagrams are dropped. Default `true`.
    pub datagrams: bool,
    /// Whether to accept connections for messages. Otherwise the port accepts only packets. Default
    /// `true`.
    pub messages: bool,
    /// The rules for clients. Default `None`: no client is accepted.
    pub clients: Option<ClientAccess>,
    /// Limits of memory and time.
    pub limits: TransportLimits,
    /// A random number, drawn by the operating system at each start of the process. It tells two
    /// processes with the same id apart, and seeds the jitter between dials.
    pub seed: u64,
}

impl TransportConfig {
    /// A configuration for the node `me` at `bind`, without keyring and cluster id, with default
    /// limits. Boot epoch and seed are zero.
    #[must_use]
    pub fn new(me: NodeId, cluster_name: impl Into<String>, bind: SocketAddr) -> Self {
        Self {
            bind,
            advertise: String::new(),
            me,
            boot: BootEpoch::ZERO,
            disk: DiskId::NONE,
            lease: LeaseTiming::NONE,
            cluster_name: cluster_name.into(),
            cluster: ClusterId::NONE,
            keyring: None,
            tls: None,
            datagrams: true,
            messages: true,
            clients: None,
            limits: TransportLimits::default(),
            seed: 0,
        }
    }
}

/// Limits of memory, connections and time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TransportLimits {
    /// The largest queue per peer and lane, in bytes. If a queue is full, the new message is
    /// dropped. Defaults: 1, 1, 32, 16 and 16 MiB, from the most urgent lane on.
    pub lane_bytes_max: [usize; LANES],
    /// How many events may wait for the node. At the limit no socket is read. Default 1024.
    pub events_max: usize,
    /// How many bytes of received messages may wait for the node. At the limit no socket is read.
    /// Default 64 MiB.
    pub events_bytes_max: usize,
    /// How many nodes may be connected to us. Peers that we dial are accepted beyond the limit. At
    /// most a sixth of the process's limit of open files. Each connection holds at most one
    /// incomplete message, up to 8 MiB. Default 1024.
    pub connections_max: usize,
    /// How many clients may be connected. At most a sixteenth of the process's limit of open files.
    /// Default 1024.
    pub clients_max: usize,
    /// The memory for all clients together, in bytes: incomplete and running requests, and unread
    /// answers. Default 128 MiB.
    pub clients_bytes_max: usize,
    /// The handshake timeout. Default 5 s.
    pub handshake_max: Duration,
    /// The timeout of one connection attempt. Default 2 s.
    pub dial_max: Duration,
    /// How long a peer may accept no bytes before its connection is closed. Default 5 s.
    pub write_max: Duration,
    /// The pause after the first failed dial. It doubles up to `backoff_max`. The actual pause is
    /// drawn between half and all of it. Default 20 ms.
    pub backoff_min: Duration,
    /// The longest pause between two dials. Default 1 s.
    pub backoff_max: Duration,
    /// How many packet streams we may have dialled, and how many other nodes may have dialled. At
    /// the limit the stream that was idle for longest is closed. At most an eighth of the process's
    /// limit of open files. Default 512.
    pub streams_max: usize,
    /// The timeout of one attempt to open a stream. Default 1 s.
    pub stream_dial_max: Duration,
    /// How long an idle stream stays open. Streams that the other node dialled stay open 1.5 times
    /// as long. Default 30 s.
    pub stream_idle: Duration,
}

impl Default for TransportLimits {
    fn default() -> Self {
        const MIB: usize = 1 << 20;
        Self {
            lane_bytes_max: [MIB, MIB, 32 * MIB, 16 * MIB, 16 * MIB],
            events_max: 1024,
            events_bytes_max: 64 * MIB,
            connections_max: 1024,
            clients_max: 1024,
            clients_bytes_max: 128 * MIB,
            handshake_max: Duration::from_secs(5),
            dial_max: Duration::from_secs(2),
            write_max: Duration::from_secs(5),
            backoff_min: Duration::from_millis(20),
            backoff_max: Duration::from_secs(1),
            streams_max: 512,
            stream_dial_max: Duration::from_secs(1),
            stream_idle: Duration::from_secs(30),
        }
    }
}
