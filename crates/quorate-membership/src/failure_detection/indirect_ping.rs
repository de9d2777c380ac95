//! Indirect pings: this node pings a member on behalf of another member, as a relay for its probe
//! or as an observer.

use std::collections::BTreeMap;

use quorate_core::NodeId;

use crate::failure_detection::corroboration::OBSERVER_PINGS;
use crate::node::timers::Timer;
use crate::node::{Node, Route};
use crate::wire::packet::Body;

/// The pings on behalf of other members, by sequence number.
#[derive(Debug, Default)]
pub(crate) struct IndirectPings(BTreeMap<u32, IndirectPing>);

#[derive(Debug)]
struct IndirectPing {
    requester: NodeId,
    to: Route,
    /// The sequence number of the request.
    seq: u32,
    target: NodeId,
    /// The number of pings left before the target counts as silent.
    left: u32,
}

/// Why this node pings a member on behalf of another one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Role {
    /// It relays a probe: it pings once, and waits for two timeouts.
    Relay,
    /// It votes in an inquiry: it pings up to [`OBSERVER_PINGS`] times, one timeout apart.
    Observer,
}

impl IndirectPings {
    /// Pings `target` on behalf of `requester`, which is reached at `to`.
    pub(crate) fn start(
        &mut self,
        requester: &NodeId,
        to: Route,
        seq: u32,
        target: NodeId,
        role: Role,
        node: &mut Node,
    ) {
        if target == node.own().me {
            return node.send(to, Body::Ack { seq }, &[]);
        }
        let own_seq = node.seq();
        let crowded = self.0.len() >= PER_REQUESTER_MAX
            && self.0.values().filter(|ping| ping.requester == *requester).count()
                >= PER_REQUESTER_MAX;
        if crowded {
            node.counters.over_limit += 1;
        }
        // Ping only known members at their known addresses. A request therefore cannot direct
        // packets at an arbitrary address.
        if node.own().is_leaving
            || crowded
            || self.0.len() >= INDIRECT_PINGS_MAX
            || node.ping(own_seq, &target, 0).is_none()
        {
            // An observer that did not ping must not vote. A relay sends a nack, to show that it is
            // healthy.
            if role == Role::Relay {
                node.send(to, Body::Nack { seq }, &[]);
            }
            return;
        }
        node.counters.relayed += 1;
        let (left, timeouts) = match role {
            Role::Relay => (0, 2),
            Role::Observer => (OBSERVER_PINGS - 1, 1),
        };
        let ping = IndirectPing { requester: requester.clone(), to, seq, target, left };
        ping.set_timer(own_seq, timeouts, node);
        self.0.insert(own_seq, ping);
    }

    /// Handles a missing response: pings again, or sends a nack.
    pub(crate) fn timed_out(&mut self, own_seq: u32, node: &mut Node) {
        let Some(ping) = self.0.get_mut(&own_seq) else { return };
        if ping.left > 0 {
            ping.left -= 1;
            node.ping(own_seq, &ping.target, ping.left as usize);
            ping.set_timer(own_seq, 1, node);
        } else if let Some(ping) = self.0.remove(&own_seq) {
            node.send(ping.to, Body::Nack { seq: ping.seq }, &[]);
        }
    }

    /// Handles a response from `sender`. Returns `false` if `seq` is not an indirect ping; otherwise
    /// informs the requester.
    pub(crate) fn answered(&mut self, seq: u32, sender: &NodeId, node: &mut Node) -> bool {
        if self.0.get(&seq).is_none_or(|ping| ping.target != *sender) {
            return false;
        }
        if let Some(ping) = self.0.remove(&seq) {
            node.timers.cancel(&Timer::IndirectPing(seq));
            node.send(ping.to, Body::Ack { seq: ping.seq }, &[]);
        }
        true
    }
}

impl IndirectPing {
    fn set_timer(&self, own_seq: u32, timeouts: u32, node: &mut Node) {
        let floor = node.config().probe_timeout;
        let ceiling = node.config().probe_interval;
        let link = node.view.get(&self.target).map_or_default(|peer| peer.link);
        node.set_timer(Timer::IndirectPing(own_seq), link.timeout(floor, ceiling) * timeouts);
    }
}

/// The maximum number of indirect pings in progress.
const INDIRECT_PINGS_MAX: usize = 256;

/// The maximum for one requester.
const PER_REQUESTER_MAX: usize = 32;
