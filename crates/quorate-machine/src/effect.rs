//! Inputs and effects: the interface between a [`NodeMachine`](crate::NodeMachine) and its driver.

use std::net::SocketAddr;

use quorate_core::{ClusterId, DiskId, Instant, Lane, NodeId, Record, Snapshot, Token};
use quorate_kv::{Answer, KeyChange, Request};
use quorate_membership::{Channel, HealthDigest, Packet};
use quorate_replication::SnapshotHead;

use crate::applier::StateImage;
use crate::applier::background_work::{BackgroundWork, ReplacedState, WorkResult};
use crate::applier::disk_task::DiskTask;
use crate::applier::first_state::FirstState;
use crate::ephemeral::LeavePhase;
use crate::event::NodeEvent;
use crate::message::PeerMessage;
use crate::request_id::RequestId;
use crate::requests::long_counts::LongCount;

/// An input of a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NodeInput {
    /// A peer sent a message.
    Message {
        /// The sender, as the stream's handshake says.
        from: NodeId,
        /// The disk that the sender runs on, as the handshake of this very stream says.
        disk: DiskId,
        /// The message.
        message: PeerMessage,
    },
    /// A gossip packet arrived.
    Packet {
        /// The sender's address; not proven for a datagram.
        from: SocketAddr,
        /// By datagram or stream.
        over: Channel,
        /// The packet.
        packet: Packet,
    },
    /// The answer to [`Effect::Resolve`].
    Resolved {
        /// The name.
        name: String,
        /// Its addresses; none if it could not be resolved.
        addresses: Vec<SocketAddr>,
    },
    /// The answer to [`Effect::Encode`].
    Encoded(Snapshot),
    /// The metadata of the snapshot in the last [`Encoded`](Self::Encoded), computed outside of the node's loop,
    /// too. Without it the loop stops for 0.2 ms for each MB when it first sends the snapshot.
    Described(SnapshotHead),
    /// The result of background work, such as that of an [`Effect::Decode`].
    Decoded(WorkResult),
    /// Any other input for the gossip.
    Gossip(quorate_membership::Input),
    /// This node's stream to a peer is up.
    PeerConnected {
        /// The peer.
        peer: NodeId,
        /// The disk that the peer runs on, as its handshake says.
        disk: DiskId,
    },
    /// This node's stream to a peer is down.
    PeerLost {
        /// The peer.
        peer: NodeId,
        /// Whether the peer's host refused or reset the connection, rather than fell silent.
        refused: bool,
    },
    /// All records up to this token are durable.
    Persisted(Token),
    /// A request of a client.
    Request {
        /// Returned with the reply.
        id: RequestId,
        /// When the client stops waiting.
        deadline: Instant,
        /// The request.
        request: Request,
    },
    /// The health that the application reports for this node.
    Health(HealthDigest),
    /// Publish a tag by gossip, or remove it.
    Tag {
        /// Its name.
        name: String,
        /// Its new value.
        value: Option<String>,
    },
    /// Create a cluster with this state, unless the node already belongs to one.
    Create(Box<FirstState>),
    /// An ephemeral node is shutting down. Other nodes ignore this.
    Leaving(LeavePhase),
    /// Stop: transfer leadership and answer all open requests.
    Stop,
}

/// Work that a node hands to its driver, to be carried out in this order.
///
/// The machine keeps the write-ahead order: a message that depends on a record is emitted only
/// after [`NodeInput::Persisted`] has confirmed the record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Effect {
    /// Write a record and confirm when it is durable. Tokens rise by one.
    Persist {
        /// The token of the record.
        token: Token,
        /// The record.
        record: Record,
        /// Whether the record must be on the disk before it is confirmed, also with
        /// [`Durability::Memory`](quorate_core::Durability::Memory).
        on_disk: bool,
    },
    /// Send a message to a peer; it may be lost.
    Send {
        /// The peer.
        to: NodeId,
        /// The priority of the message.
        lane: Lane,
        /// The message.
        message: PeerMessage,
    },
    /// Send a gossip packet at once, or drop it.
    Packet {
        /// The address.
        to: SocketAddr,
        /// By datagram or stream.
        over: Channel,
        /// The packet.
        packet: Packet,
    },
    /// Look up `host:port`, and answer with [`NodeInput::Resolved`].
    Resolve {
        /// The name.
        name: String,
    },
    /// Encode the state outside of the node's loop, because it is large, and answer with
    /// [`NodeInput::Encoded`].
    Encode(StateImage),
    /// [Run](BackgroundWork::run) this work outside of the node's loop, and answer with [`NodeInput::Decoded`].
    Decode(BackgroundWork),
    /// [Run](LongCount::run) this count outside of the node's loop, and carry out the effects that it returns.
    Count(Box<LongCount>),
    /// Pass this task to the journal, in order with the records. Only a driver that
    /// [streams large states](crate::internal::stream_large_states) gets it.
    Disk(DiskTask),
    /// Drop a large state outside of the node's loop.
    Discard(ReplacedState),
    /// Keep a stream to `peer` from now on. A new address replaces the stream. The same address
    /// again means that the peer is reachable again: dial without further delay.
    Connect {
        /// The peer.
        peer: NodeId,
        /// `host:port` of its cluster port.
        address: String,
    },
    /// Close the stream to `peer`.
    Disconnect {
        /// The peer.
        peer: NodeId,
    },
    /// This node belongs to a cluster now: refuse connections of nodes of other clusters.
    Belong {
        /// The cluster.
        cluster: ClusterId,
    },
    /// Answer a client.
    Reply {
        /// The id of the request.
        id: RequestId,
        /// The outcome.
        answer: Answer,
    },
    /// Tell watchers about the changes of keys by one command. They are committed. An empty list means
    /// that the command raised the revision by one and changed no key.
    Changed(Vec<KeyChange>),
    /// Publish an event.
    Event(NodeEvent),
}
