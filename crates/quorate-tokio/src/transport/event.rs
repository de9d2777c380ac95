//! Events that the transport reports to the node.

use std::net::SocketAddr;

use bytes::Bytes;
use quorate_core::{BootEpoch, DiskId, NodeId};
use quorate_wire::Refusal;
use tokio::sync::OwnedSemaphorePermit;

use super::ClientStream;

/// An event on the network.
#[derive(Debug)]
#[non_exhaustive]
pub enum TransportEvent {
    /// A message arrived over TCP. Its checksum is valid; its content is not checked.
    Message {
        /// The sender, from its handshake.
        from: NodeId,
        /// The disk of the sender, from the handshake of this connection.
        disk: DiskId,
        /// The encoded message.
        bytes: Bytes,
        /// The message's share of the receive memory. It is released when this is dropped.
        room: MemoryPermit,
    },
    /// Our connection to `peer` is open. Messages are sent from now on.
    Connected {
        /// The peer.
        peer: NodeId,
        /// The peer's boot epoch, which increases with each restart.
        boot: BootEpoch,
        /// The id of the peer's data directory. It changes if the peer lost its disk.
        disk: DiskId,
    },
    /// Our connection to `peer` was lost or could not be made. Reported once per change, not for
    /// each attempt. Waiting messages were dropped.
    Lost {
        /// The peer.
        peer: NodeId,
        /// `true` if the peer's host refused the connection: the process has exited. A lost
        /// connection is dialled again at once, so this follows a crash within one round trip.
        refused: bool,
    },
    /// A client was accepted. Dropping the stream closes its connection.
    Client(Box<ClientStream>),
    /// A packet arrived in a datagram. Its checksum or seal is valid. The address of the sender is
    /// not verified.
    Datagram {
        /// The address of the sender.
        from: SocketAddr,
        /// The packet.
        bytes: Bytes,
    },
    /// A packet arrived on a stream. Packets to `from` go back on the same stream while it is open.
    StreamPacket {
        /// The address at the other end of the stream.
        from: SocketAddr,
        /// The packet.
        bytes: Bytes,
    },
    /// A stream could not be opened, because the host refused the connection: the process has
    /// exited. Reported for each attempt. Waiting packets were dropped.
    StreamRefused {
        /// The address that refused.
        address: SocketAddr,
    },
    /// A node that we dialled refused us in the handshake. It is dialled again after the longest
    /// pause.
    Refused {
        /// The peer that we dialled.
        peer: NodeId,
        /// Its address.
        address: SocketAddr,
        /// The reason.
        refusal: Refusal,
    },
    /// Another running process uses our node id, for example on a copy of the data directory. We
    /// refused it, and it must stop.
    DuplicateOfUs {
        /// The address that it advertises.
        address: String,
        /// Its boot epoch.
        boot: BootEpoch,
    },
    /// A connection or packet was refused because it broke a rule. Reported at most once per second
    /// and rule; the statistics count all.
    Rejected {
        /// The address of the sender.
        from: SocketAddr,
        /// The broken rule, one of a fixed set.
        why: &'static str,
    },
}

/// A share of the memory for received messages. While too much is in use, no socket is read;
/// dropping the permit releases its share. The default permit holds nothing, for messages from
/// other sources.
#[derive(Debug, Default)]
pub struct MemoryPermit {
    _permit: Option<OwnedSemaphorePermit>,
}

impl MemoryPermit {
    pub(crate) const fn new(permit: OwnedSemaphorePermit) -> Self {
        Self { _permit: Some(permit) }
    }
}
