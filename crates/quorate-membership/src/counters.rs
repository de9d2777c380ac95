//! Counters of the membership protocol, for metrics.

use crate::wire::packet::Class;

/// The protocol's counters since the start of the node. The frequently changed ones come first, so
/// that they share a cache line.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Counters {
    /// Received packets, including rejected ones.
    pub received: u64,
    /// Packets sent.
    pub sent: u64,
    /// Bytes of the sent packets, without frames and headers.
    pub sent_bytes: u64,
    /// Bytes of pings, indirect pings and their responses.
    pub probe_bytes: u64,
    /// Started probes.
    pub probes: u64,
    /// Received packets from senders with the same view as this node.
    pub views_equal: u64,
    /// Bytes of gossip: membership updates and application messages.
    pub gossip_bytes: u64,
    /// Bytes of anti-entropy.
    pub sync_bytes: u64,
    /// Bytes of announces and their responses.
    pub join_bytes: u64,
    /// Packets sent over TCP.
    pub by_stream: u64,
    /// Rejected packets of an unsupported version.
    pub other_version: u64,
    /// Rejected packets with another cluster name.
    pub foreign_name: u64,
    /// Rejected packets and updates of another cluster with the same name.
    pub foreign_cluster: u64,
    /// Rejected packets that are too large or have invalid values. A correct node sends none.
    pub malformed: u64,
    /// Packets and updates from another process with this node's ID.
    pub twins: u64,
    /// Newcomers with the node ID of another process.
    pub vetted: u64,
    /// Newcomers rejected because the other process with their ID still answered.
    pub refused: u64,
    /// Received updates that were newer than the view.
    pub learned: u64,
    /// New members ignored because the view is full.
    pub no_room: u64,
    /// Suspicions and requests ignored because the sender exceeded its limit.
    pub over_limit: u64,
    /// Probes without a response.
    pub probes_failed: u64,
    /// Pings sent on behalf of other members.
    pub relayed: u64,
    /// Inquiries: silent members about which this node asked observers.
    pub inquiries: u64,
    /// Inquiries in which an observer reached the member.
    pub inquiries_cleared: u64,
    /// Suspicions raised by this node.
    pub accusations: u64,
    /// Members that this node declared dead.
    pub deaths: u64,
    /// Suspicions and other wrong updates about this node that it refuted.
    pub refutations: u64,
    /// Received packets from senders with a different view.
    pub views_differ: u64,
    /// Anti-entropy exchanges started by this node.
    pub syncs: u64,
    /// Pages of the view sent.
    pub pages: u64,
    /// New application messages sent or forwarded.
    pub broadcasts: u64,
    /// Application messages dropped because they were too long, the queue was full, or the node was
    /// leaving.
    pub broadcasts_dropped: u64,
    /// Pauses of this node's process.
    pub stalls: u64,
}

impl Counters {
    pub(crate) const fn sends(&mut self, class: Class, bytes: u64) {
        self.sent += 1;
        self.sent_bytes += bytes;
        let class_bytes = match class {
            Class::Probe => &mut self.probe_bytes,
            Class::Gossip => &mut self.gossip_bytes,
            Class::Sync => &mut self.sync_bytes,
            Class::Join => &mut self.join_bytes,
        };
        *class_bytes += bytes;
    }
}
