//! The packet format of the membership protocol, and the encoded size of packets.

use quorate_core::{BootEpoch, ClusterId, NodeId};
use serde::{Deserialize, Serialize};

use crate::coordinate::Coordinate;
use crate::wire::hash::{cluster_hash_of, short_hash, text_hash};
use crate::wire::protocol_version::Protocol;
use crate::wire::tags::Tags;
use crate::wire::update::{Incarnation, Info, Update};

/// A packet: its sender, its message, and piggybacked membership updates.
///
/// The first byte is the version, in all versions.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Packet {
    /// The version of this format.
    pub version: u8,
    /// The hash of the cluster name. Packets with another cluster name are rejected.
    #[serde(with = "crate::wire::fixed_width")]
    pub name: u32,
    /// The hash of the sender's cluster ID; zero while the sender has no cluster. Updates contain
    /// the full ID.
    #[serde(with = "crate::wire::fixed_width")]
    pub cluster: u32,
    /// The sender.
    pub from: NodeId,
    /// The sender's incarnation.
    pub incarnation: Incarnation,
    /// The hash of the sender's view. Equal views have equal hashes.
    #[serde(with = "crate::wire::fixed_width")]
    pub view: u64,
    /// The message.
    pub body: Body,
    /// Piggybacked membership updates.
    pub updates: Vec<Update>,
}

/// The message of a packet.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Body {
    /// A request to join, sent to a seed or a lost peer. The sender needs to know only the address.
    Announce {
        /// The sequence number, repeated in the response.
        #[serde(with = "crate::wire::fixed_width")]
        seq: u32,
        /// A random number of the sender's process. A node that receives its own announce, through
        /// a seed address that is its own, recognises it by this number. An announce of another
        /// process with the same ID has another number.
        #[serde(with = "crate::wire::fixed_width")]
        instance: u64,
        /// The digest of the sender's seed list; zero if it has none.
        #[serde(with = "crate::wire::fixed_width")]
        seeds: u64,
        /// The sender's cluster.
        cluster: ClusterId,
    },
    /// The response to [`Announce`](Self::Announce).
    Welcome {
        /// The sequence number of the announce.
        #[serde(with = "crate::wire::fixed_width")]
        seq: u32,
        /// The digest of the sender's seed list; zero if it has none.
        #[serde(with = "crate::wire::fixed_width")]
        seeds: u64,
        /// The sender's cluster.
        cluster: ClusterId,
    },
    /// A probe.
    Ping {
        /// The sequence number, repeated in the response.
        #[serde(with = "crate::wire::fixed_width")]
        seq: u32,
        /// The hash of the target's ID. Another node at the same address must not respond.
        #[serde(with = "crate::wire::fixed_width")]
        target: u32,
    },
    /// The response to a ping. From a relay or an observer, it means that the target of the request responded.
    Ack {
        /// The sequence number of the ping or the request.
        #[serde(with = "crate::wire::fixed_width")]
        seq: u32,
    },
    /// An [`Ack`](Self::Ack) with the sender's network coordinate, in one of ten responses.
    AckAt {
        /// The sequence number of the ping.
        #[serde(with = "crate::wire::fixed_width")]
        seq: u32,
        /// The sender's coordinate.
        coordinate: Coordinate,
    },
    /// An indirect ping: asks a relay to ping `target` once.
    PingReq {
        /// The sequence number, repeated in the response.
        #[serde(with = "crate::wire::fixed_width")]
        seq: u32,
        /// The member to ping, at the address that the relay knows.
        target: NodeId,
    },
    /// Asks an observer whether it reaches `target`, which is silent for the sender. The response is
    /// [`Ack`](Self::Ack) or [`Nack`](Self::Nack).
    Observe {
        /// The sequence number, repeated in the response.
        #[serde(with = "crate::wire::fixed_width")]
        seq: u32,
        /// The member to ping, at the address that the observer knows.
        target: NodeId,
    },
    /// The target did not answer the relay or observer. A relay's nack shows that the relay itself
    /// is healthy. An observer's nack is a vote for a suspicion.
    Nack {
        /// The sequence number of the request.
        #[serde(with = "crate::wire::fixed_width")]
        seq: u32,
    },
    /// Updates and broadcasts only.
    Gossip {
        /// Application messages.
        broadcasts: Vec<Broadcast>,
    },
    /// Anti-entropy: the hashes of the sender's view in 64 parts. The receiver sends the parts that
    /// differ.
    Digest {
        /// The hash of each part of the view; always 64.
        parts: Vec<Sum>,
    },
    /// Requests these parts of the receiver's view.
    Pull {
        /// One bit for each part.
        #[serde(with = "crate::wire::fixed_width")]
        parts: u64,
    },
    /// A page of the sender's view, in the packet's updates.
    Page {
        /// The requested parts that were not sent because of their size. Request them next.
        #[serde(with = "crate::wire::fixed_width")]
        left: u64,
    },
    /// The response to an announce from another cluster, so that its operator learns the reason.
    Foreign {
        /// The name of the sender's cluster.
        name: String,
        /// The packet versions that the sender reads.
        protocol: Protocol,
    },
    /// Rejects an announce: another process with the same node ID still answers.
    Refused {
        /// The sequence number of the announce.
        #[serde(with = "crate::wire::fixed_width")]
        seq: u32,
        /// The address of the other process.
        holder: String,
    },
}

/// The number of parts in which views are compared: one bit each in a `u64`.
pub(crate) const PARTS: usize = 64;

/// The hash of one part of a view.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sum(#[serde(with = "crate::wire::fixed_width")] pub u64);

/// An application message to all members.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Broadcast {
    /// The author.
    pub from: NodeId,
    /// The author's boot epoch.
    pub boot: BootEpoch,
    /// The author's counter of messages, from 0.
    pub number: u64,
    /// The message; at most [`Self::BYTES_MAX`] bytes.
    #[serde(with = "serde_bytes")]
    pub payload: Vec<u8>,
}

impl Broadcast {
    /// The longest payload, in bytes.
    pub const BYTES_MAX: usize = 512;

    const fn is_sound(&self) -> bool {
        self.payload.len() <= Self::BYTES_MAX && self.number < u64::MAX
    }

    pub(crate) fn bytes(&self) -> usize {
        let payload = u64_bytes(self.payload.len() as u64) + self.payload.len();
        text_bytes(self.from.as_str()) + u64_bytes(self.boot.0) + u64_bytes(self.number) + payload
    }
}

/// The purpose of a packet, for counting bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Class {
    /// Pings, indirect pings, and their responses.
    Probe,
    /// Membership updates and application messages.
    Gossip,
    /// Anti-entropy.
    Sync,
    /// Announces and their responses.
    Join,
}

impl Packet {
    /// The version of the packets that this crate sends.
    pub const VERSION: u8 = 1;
    /// The maximum size of an encoded packet in bytes. With encryption and all headers it fits into
    /// 1,280 bytes, which every IPv6 link carries without fragmentation.
    pub const BYTES_MAX: usize = 1_180;

    /// Whether the sender belongs to `cluster`; for [`ClusterId::NONE`], whether it has no cluster yet.
    #[must_use]
    pub fn is_from(&self, cluster: ClusterId) -> bool {
        self.cluster == cluster_hash_of(cluster)
    }

    /// The value of [`name`](Self::name) for this cluster name.
    #[must_use]
    pub fn name_hash(cluster: &str) -> u32 {
        (text_hash(cluster) >> 32) as u32
    }

    /// The size of the packet in the encoding of `quorate-wire`, in bytes. O(updates).
    #[must_use]
    pub fn bytes(&self) -> usize {
        let Self { version: _, name: _, cluster: _, from, incarnation, view: _, body, updates } =
            self;
        let head = 1 + 4 + 4 + text_bytes(from.as_str()) + incarnation.bytes() + 8;
        let updates: usize =
            u64_bytes(updates.len() as u64) + updates.iter().map(Update::bytes).sum::<usize>();
        head + body.bytes() + updates
    }

    /// Whether a correct node could have sent the packet.
    pub(crate) fn is_sound(&self) -> bool {
        // No node sends a larger packet, so the same limit applies to received ones.
        self.bytes() <= Self::BYTES_MAX
            && self.incarnation.counter <= Incarnation::COUNTER_MAX
            && self.updates.iter().all(Update::is_sound)
            && self.body.is_sound()
    }
}

impl Body {
    /// A ping for `target`.
    #[must_use]
    pub fn ping(seq: u32, target: &NodeId) -> Self {
        Self::Ping { seq, target: short_hash(target) }
    }

    /// The purpose of the message.
    #[must_use]
    pub const fn class(&self) -> Class {
        match self {
            Self::Ping { .. }
            | Self::Ack { .. }
            | Self::AckAt { .. }
            | Self::PingReq { .. }
            | Self::Observe { .. }
            | Self::Nack { .. } => Class::Probe,
            Self::Gossip { .. } => Class::Gossip,
            Self::Digest { .. } | Self::Pull { .. } | Self::Page { .. } => Class::Sync,
            Self::Announce { .. }
            | Self::Welcome { .. }
            | Self::Foreign { .. }
            | Self::Refused { .. } => Class::Join,
        }
    }

    fn is_sound(&self) -> bool {
        match self {
            Self::Digest { parts } => parts.len() == PARTS,
            Self::AckAt { coordinate, .. } => coordinate.is_sound(),
            Self::Gossip { broadcasts } => broadcasts.iter().all(Broadcast::is_sound),
            _ => true,
        }
    }

    fn bytes(&self) -> usize {
        const SEQ: usize = 4;
        1 + match self {
            Self::Announce { cluster, .. } => SEQ + 8 + 8 + u128_bytes(cluster.0),
            Self::Welcome { cluster, .. } => SEQ + 8 + u128_bytes(cluster.0),
            Self::Ping { .. } => SEQ + 4,
            Self::PingReq { target, .. } | Self::Observe { target, .. } => {
                SEQ + text_bytes(target.as_str())
            }
            Self::Ack { .. } | Self::Nack { .. } => SEQ,
            Self::AckAt { coordinate, .. } => SEQ + coordinate.bytes(),
            Self::Gossip { broadcasts } => {
                let each = broadcasts.iter().map(Broadcast::bytes);
                u64_bytes(broadcasts.len() as u64) + each.sum::<usize>()
            }
            Self::Digest { parts } => u64_bytes(parts.len() as u64) + 8 * parts.len(),
            Self::Pull { .. } | Self::Page { .. } => 8,
            Self::Foreign { name, protocol } => text_bytes(name) + protocol.bytes(),
            Self::Refused { holder, .. } => SEQ + text_bytes(holder),
        }
    }
}

impl Update {
    pub(crate) fn bytes(&self) -> usize {
        let accusation = if self.accusation.is_some() { 1 + 4 + 1 } else { 1 };
        text_bytes(self.id.as_str())
            + 1
            + u32_bytes(self.gone_secs)
            + accusation
            + self.info.bytes()
    }
}

impl Info {
    fn bytes(&self) -> usize {
        self.incarnation.bytes()
            + text_bytes(&self.address)
            + self.tags.bytes()
            + self.protocol.bytes()
    }
}

impl Protocol {
    #[expect(clippy::unused_self, reason = "the same form as for the other types")]
    const fn bytes(self) -> usize {
        3
    }
}

impl Incarnation {
    const fn bytes(self) -> usize {
        u64_bytes(self.boot.0) + u64_bytes(self.counter)
    }
}

impl Tags {
    fn bytes(&self) -> usize {
        let extra: usize =
            self.extra.iter().map(|(key, value)| text_bytes(key) + text_bytes(value)).sum();
        let count = u64_bytes(self.extra.len() as u64);
        let texts = text_bytes(&self.api_address) + text_bytes(&self.zone);
        2 + texts + u128_bytes(self.cluster.0) + 1 + count + extra + u32_bytes(self.version)
    }
}

const fn text_bytes(text: &str) -> usize {
    u64_bytes(text.len() as u64) + text.len()
}

const fn u32_bytes(value: u32) -> usize {
    u64_bytes(value as u64)
}

/// The size of `value` in bincode's variable-length encoding.
const fn u64_bytes(value: u64) -> usize {
    match value {
        0..=250 => 1,
        251..=0xffff => 3,
        0x1_0000..=0xffff_ffff => 5,
        _ => 9,
    }
}

const fn u128_bytes(value: u128) -> usize {
    if value > u64::MAX as u128 { 17 } else { u64_bytes(value as u64) }
}
