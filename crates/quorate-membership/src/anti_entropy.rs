//! Anti-entropy: compares whole views, to deliver updates that gossip lost and to inform new
//! members.
//!
//! Every packet carries a hash of the sender's view. If the hashes differ for longer than
//! dissemination takes, the node sends the hashes of 64 parts of its view. The other node answers
//! with pages of the parts that differ, and requests the same parts in return.

use quorate_core::{Instant, NodeId, mutant};

use crate::config::Config;
use crate::io::Channel;
use crate::node::{Node, Route};
use crate::rate_limit::Throttle;
use crate::view::part_of;
use crate::wire::packet::{Body, Packet, Sum};

/// Since when this view differs from most other views, and when it was compared.
#[derive(Debug)]
pub(crate) struct AntiEntropy {
    differs_since: Option<Instant>,
    /// Packets with a different view hash minus packets with an equal one, between 0 and
    /// [`WEIGHT_MAX`].
    weight: u8,
    compared_at: Option<Instant>,
    pages: Throttle<(NodeId, usize)>,
}

impl AntiEntropy {
    pub(crate) const fn new(config: &Config) -> Self {
        let pages = Throttle::new(config.probe_interval, PAGE_REQUESTS_MAX);
        Self { differs_since: None, weight: 0, compared_at: None, pages }
    }

    /// The time since which the views of other nodes differ.
    pub(crate) const fn differs_since(&self) -> Option<Instant> {
        self.differs_since
    }

    /// Compares this node's view with the hash `theirs` of the sender's view. An `urgent`
    /// difference, with a new member, is resolved at once.
    pub(crate) fn compare(&mut self, to: Route, theirs: u64, urgent: bool, node: &mut Node) {
        if theirs == node.view.hash() || mutant!("views-not-compared") {
            node.counters.views_equal += 1;
            self.weight = self.weight.saturating_sub(1);
            if self.weight == 0 {
                self.differs_since = None;
            }
            return;
        }
        node.counters.views_differ += 1;
        self.weight = (self.weight + 1).min(WEIGHT_MAX);
        let now = node.now();
        let pause = node.config().probe_interval;
        let since = *self.differs_since.get_or_insert(now);
        // Updates in flight make views differ for a moment. Wait for two probe intervals.
        let settled = urgent || now.since(since) >= pause * 2;
        let rested = self.compared_at.is_none_or(|at| now.since(at) >= pause);
        if settled && rested && !node.own().is_leaving {
            self.compared_at = Some(now);
            node.counters.syncs += 1;
            let parts = node.view.parts().map(Sum).to_vec();
            node.send(to, Body::Digest { parts }, &[]);
        }
    }

    /// Answers a digest with the parts that differ, and requests the same parts.
    pub(crate) fn answer_digest(&mut self, id: &NodeId, to: Route, sums: &[Sum], node: &mut Node) {
        let mut parts = 0;
        for (part, (ours, theirs)) in node.view.parts().iter().zip(sums).enumerate() {
            if *ours != theirs.0 {
                parts |= 1 << part;
            }
        }
        if parts != 0 && !node.own().is_leaving && self.send_pages(id, to, parts, node) {
            pull(to, parts, node);
        }
    }

    /// Sends `parts` of the view in pages. If they are too large, it sends the first ones and names
    /// the rest. Rate-limited for each requester. O(members).
    ///
    /// A small request causes a large response. The pages therefore go to the member's known address,
    /// so that a forged source address cannot direct them at a victim. An unknown node receives
    /// only one page.
    pub(crate) fn send_pages(
        &mut self,
        sender: &NodeId,
        from: Route,
        parts: u64,
        node: &mut Node,
    ) -> bool {
        let member = node.view.get(sender).map(|peer| peer.socket_addr);
        let (to, pages_max) = match (from.channel, member) {
            (Channel::Datagram, None) => (from, 1),
            (Channel::Datagram, Some(Some(address))) => (Route { address, ..from }, PAGES_MAX),
            (Channel::Datagram, Some(None)) | (Channel::Stream, _) => (from, PAGES_MAX),
        };
        let first = parts.trailing_zeros() as usize;
        // A request for the remaining parts starts at a later part, so it has its own limit.
        if parts == 0 || !self.pages.allows(node.now(), (sender.clone(), first)) {
            return false;
        }
        let mut by_part: Vec<(usize, NodeId)> = node
            .view
            .iter()
            .map(|(id, _)| (part_of(id), id.clone()))
            .filter(|(part, _)| parts >> part & 1 == 1)
            .collect();
        by_part.sort_unstable();
        let mut left = 0;
        let mut page = node.packet(Body::Page { left });
        let mut pages = 0;
        let empty = page.bytes();
        let mut bytes = empty;
        for (part, id) in by_part {
            let Some(update) = node.update(&id) else { continue };
            let more = update.bytes();
            if bytes + more > PAGE_BYTES {
                if pages + 1 >= pages_max && (part > first || pages_max == 1) {
                    // This part is incomplete. The requester asks for it again, with all later
                    // parts.
                    left = parts & (u64::MAX << part);
                    break;
                }
                let full = std::mem::replace(&mut page, node.packet(Body::Page { left }));
                pages += 1;
                bytes = empty;
                node.emit(to, full);
            }
            bytes += more;
            page.updates.push(update);
        }
        page.body = Body::Page { left };
        node.counters.pages += pages + 1;
        node.emit(to, page);
        true
    }
}

/// Requests `parts` of the view of the node at `to`.
pub(crate) fn pull(to: Route, parts: u64, node: &mut Node) {
    if parts != 0 && !node.own().is_leaving {
        node.send(to, Body::Pull { parts }, &[]);
    }
}

/// This many equal hashes in a row end a difference. One is not enough: two nodes that missed the
/// same update and probe each other agree in each period, and would never ask a third node.
const WEIGHT_MAX: u8 = 2;

/// The number of requests for view pages that are answered per probe interval. Bounds the cost of a
/// flood of requests. One seed receives this many when a large cluster starts at once.
const PAGE_REQUESTS_MAX: usize = 4_096;

/// The maximum size of a page in bytes, with room for the field `left`.
const PAGE_BYTES: usize = Packet::BYTES_MAX - 16;

/// The maximum number of pages per request: about 80 KiB, which fits into a socket's receive
/// buffer.
const PAGES_MAX: u64 = 64;
