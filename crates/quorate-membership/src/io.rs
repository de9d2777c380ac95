//! The inputs, outputs and events of the membership state machine.

use std::net::SocketAddr;

use quorate_core::{BootEpoch, ClusterId, NodeId};

use crate::wire::packet::Packet;
use crate::wire::tags::Tags;

/// How a packet is sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Channel {
    /// UDP: fast; packets may be lost.
    Datagram,
    /// TCP, for networks that drop datagrams. The response to a packet from a TCP connection uses the
    /// same connection while that is open.
    Stream,
}

/// An input of the state machine.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Input {
    /// A packet was received.
    Received {
        /// The source address; a datagram's source may be forged.
        from: SocketAddr,
        /// The channel on which it arrived.
        over: Channel,
        /// The packet; not trusted.
        packet: Packet,
    },
    /// The response to an [`Output::Resolve`].
    Resolved {
        /// The requested name, `host:port`.
        name: String,
        /// The addresses; empty if the lookup failed.
        addresses: Vec<SocketAddr>,
    },
    /// A packet of another version was received. The driver reads the version from the first byte.
    Unreadable {
        /// The source address; may be forged.
        from: SocketAddr,
        /// The packet's version.
        version: u8,
    },
    /// A TCP connection to this address was refused: no process listens there.
    Refused {
        /// The refused address.
        address: SocketAddr,
    },
    /// Replaces this node's tags. They must [`validate`](Tags::validate).
    SetTags(Tags),
    /// Sends a message to all members, which report it as [`Event::Broadcast`] at most once.
    /// Members that join or are unreachable at the time may miss it. A payload longer than
    /// [`Broadcast::BYTES_MAX`] is dropped.
    ///
    /// [`Broadcast::BYTES_MAX`]: crate::Broadcast::BYTES_MAX
    Broadcast {
        /// The message.
        payload: Vec<u8>,
    },
    /// Adds a peer known from an earlier start or from the replicated log. The node announces
    /// itself to the peer until the peer answers. The peer does not count as a seed.
    Known {
        /// The peer's ID.
        id: NodeId,
        /// Its last known address, `host:port`.
        address: String,
    },
    /// Announces this node once to each of these addresses at which it knows no live member. Repeat the input as long as
    /// the addresses are current. A contact never counts as a seed.
    Contacts(Vec<SocketAddr>),
    /// Leaves the cluster. [`Event::LeaveSpread`] reports when the process may exit.
    Leave,
    /// Joins again after [`Leave`](Self::Leave), in the same process.
    Join,
}

/// An action for the driver.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Output {
    /// Send a packet. Delivery is best effort: drop the packet if a TCP connection cannot be
    /// opened.
    Send {
        /// The destination.
        to: SocketAddr,
        /// The channel to use.
        over: Channel,
        /// The packet; at most [`Packet::BYTES_MAX`] bytes.
        packet: Packet,
    },
    /// Resolve a name, `host:port`, and answer with [`Input::Resolved`]. The request is repeated
    /// because addresses change, so a lookup that hangs may be dropped.
    Resolve {
        /// The name.
        name: String,
    },
    /// An event for the application.
    Event(Event),
}

/// A change of the membership, or a problem that an operator should see.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Event {
    /// A member is new, or has returned after it left.
    Joined {
        /// The member.
        id: NodeId,
    },
    /// A member's tags or address changed, without a restart.
    Updated {
        /// The member.
        id: NodeId,
    },
    /// A member does not respond. Reported early; the member may become reachable again.
    Unreachable {
        /// The member.
        id: NodeId,
    },
    /// A member answers again. It may have been unreachable or dead.
    Reachable {
        /// The member.
        id: NodeId,
    },
    /// A member did not refute its suspicion in time. It can return only with a higher incarnation.
    Dead {
        /// The member.
        id: NodeId,
    },
    /// A member left the cluster.
    Left {
        /// The member.
        id: NodeId,
    },
    /// A dead or left member was removed from the view.
    Collected {
        /// The member.
        id: NodeId,
    },
    /// A member broadcast a message.
    Broadcast {
        /// The sender.
        from: NodeId,
        /// The message.
        payload: Vec<u8>,
    },
    /// A member was restarted without leaving first: its in-memory state is lost. Its tags and
    /// address may have changed, too. If it was unreachable or dead and answers again, [`Reachable`](Self::Reachable)
    /// follows.
    Restarted {
        /// The member.
        id: NodeId,
    },
    /// A peer has a different seed list. Reported at most once a minute for each peer. Empty lists
    /// are ignored, because the first node of a cluster may have no seeds. So are lists that each
    /// contain all nodes but their own.
    SeedListsDiffer {
        /// The peer.
        id: NodeId,
        /// The digest of the peer's seed list.
        theirs: u64,
    },
    /// A packet arrived from a node with another cluster name. Reported at most once a minute for
    /// each source.
    ForeignName {
        /// The source address.
        from: SocketAddr,
        /// The other cluster name, shortened, if the packet contained it.
        theirs: Option<String>,
    },
    /// A packet arrived from another cluster with the same name. Reported at most once a minute for
    /// each node.
    ForeignCluster {
        /// The node.
        id: NodeId,
        /// Its cluster ID, if the packet contained it.
        theirs: Option<ClusterId>,
    },
    /// A packet arrived in a version that this build does not read. Reported at most once a minute
    /// for each source.
    OtherVersion {
        /// The source address.
        from: SocketAddr,
        /// The packet's version.
        theirs: u8,
    },
    /// A member rejected this node, because another process with the same ID answers at another
    /// address. This process must stop.
    Refused {
        /// The member that rejected this node.
        by: NodeId,
        /// The address of the other process.
        holder: String,
    },
    /// Another process uses this node's ID with a higher boot epoch. This process must stop, unless
    /// [`ClockBehind`](Self::ClockBehind) follows because the other one has ended. Reported at most once a minute.
    DuplicateId {
        /// The source of the packet: the other process, or a member that knows it.
        from: SocketAddr,
        /// The boot epoch of the other process.
        boot: BootEpoch,
    },
    /// This node has an empty data directory, and its clock is behind: an earlier process with its ID
    /// had a higher boot epoch. The node continues with the epoch `boot`. Set the clock.
    ClockBehind {
        /// The epoch that the node took from its clock.
        behind: BootEpoch,
        /// The epoch that it has now.
        boot: BootEpoch,
    },
    /// All contacted members acknowledged this node's leave, or `leave_timeout` has passed. The
    /// process may exit.
    LeaveSpread,
}
