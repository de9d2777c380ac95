//! Which received packets are accepted. Rejected packets are counted, and reported if an operator
//! can fix the cause.

use std::net::SocketAddr;

use quorate_core::{ClusterId, NodeId, mutant};

use crate::io::Event;
use crate::join_leave::seed_list::SeedList;
use crate::node::{Node, Route};
use crate::rate_limit::Throttle;
use crate::wire::hash::NO_CLUSTER;
use crate::wire::packet::{Body, Packet};
use crate::wire::protocol_version::Protocol;

/// The reported problems. Each is reported at most once per minute for each peer.
#[derive(Debug)]
pub(crate) struct Admission {
    sources: Throttle<SocketAddr>,
    ids: Throttle<(Warning, NodeId)>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Warning {
    Seeds,
    Cluster,
}

impl Admission {
    pub(crate) const fn new() -> Self {
        Self { sources: Throttle::for_warnings(), ids: Throttle::for_warnings() }
    }

    /// Whether a packet is accepted.
    pub(crate) fn admits(
        &mut self,
        from: Route,
        packet: &Packet,
        seeds: &mut SeedList,
        node: &mut Node,
    ) -> bool {
        if !Protocol::SUPPORTED.reads(packet.version) {
            self.other_version(from.address, packet.version, node);
            return false;
        }
        if packet.name != node.own().name && !mutant!("foreign-name-accepted") {
            node.counters.foreign_name += 1;
            seeds.foreign_at(from.address, node.now());
            if self.sources.allows(node.now(), from.address) {
                report_foreign_name(from, &packet.body, node);
            }
            return false;
        }
        if !packet.is_sound() {
            node.counters.malformed += 1;
            return false;
        }
        let theirs = match packet.body {
            Body::Announce { cluster, .. } | Body::Welcome { cluster, .. } => cluster,
            _ => ClusterId::NONE,
        };
        let our_hash = node.own().cluster;
        let their_hash = packet.cluster;
        let both_have_cluster = our_hash != NO_CLUSTER && their_hash != NO_CLUSTER;
        if (both_have_cluster && our_hash != their_hash) || node.is_foreign(theirs) {
            node.counters.foreign_cluster += 1;
            seeds.foreign_at(from.address, node.now());
            if self.ids.allows(node.now(), (Warning::Cluster, packet.from.clone())) {
                if matches!(packet.body, Body::Announce { .. }) {
                    send_foreign(from, node);
                }
                let id = packet.from.clone();
                let theirs = (theirs != ClusterId::NONE).then_some(theirs);
                node.report(Event::ForeignCluster { id, theirs });
            }
            return false;
        }
        true
    }

    /// Handles a packet of a version that this build does not read.
    pub(crate) fn other_version(&mut self, from: SocketAddr, theirs: u8, node: &mut Node) {
        node.counters.other_version += 1;
        if self.sources.allows(node.now(), from) {
            node.report(Event::OtherVersion { from, theirs });
        }
    }

    /// Reports that the seed list of `id` differs from this node's.
    pub(crate) fn seeds_differ(&mut self, id: &NodeId, theirs: u64, node: &mut Node) {
        if self.ids.allows(node.now(), (Warning::Seeds, id.clone())) {
            node.report(Event::SeedListsDiffer { id: id.clone(), theirs });
        }
    }
}

/// Reports a packet with another cluster name. An operator may have configured a wrong name or seed
/// on either node, and may read the log of either.
fn report_foreign_name(from: Route, body: &Body, node: &mut Node) {
    let theirs = match body {
        Body::Announce { .. } => {
            send_foreign(from, node);
            None
        }
        Body::Foreign { name, .. } => Some(name.chars().take(NAME_CHARS_MAX).collect()),
        _ => None,
    };
    node.report(Event::ForeignName { from: from.address, theirs });
}

/// Sends only this node's cluster name to a node of another cluster. No membership updates are
/// exchanged.
fn send_foreign(to: Route, node: &mut Node) {
    let name = node.config().cluster_name.chars().take(NAME_CHARS_MAX).collect();
    node.emit(to, node.packet(Body::Foreign { name, protocol: Protocol::SUPPORTED }));
}

/// The maximum length of a cluster name in a rejection, in characters. A configured name may be
/// longer.
const NAME_CHARS_MAX: usize = 64;
