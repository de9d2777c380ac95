//! Gossip: sends packets with updates and application messages while there are any. Every member
//! forwards each message and reports it once.

use crate::io::Event;
use crate::node::Node;
use crate::node::timers::Timer;
use crate::retransmission;
use crate::wire::packet::{Body, Broadcast, Packet};

/// Sends one gossip round.
pub(crate) fn send_round(node: &mut Node) {
    // Unreachable members receive the updates that concern them with pings.
    let fanout = node.config().gossip_fanout;
    let mut targets = node.sample(fanout, None);
    if targets.is_empty() {
        targets = node.live_peers.sample(fanout, &mut node.rng, |_| true);
    }
    if targets.is_empty() {
        // A node that joins later requests the whole view.
        node.dissemination.clear();
        node.broadcasts.drop_all();
    }
    for id in targets {
        if is_quiet(node) {
            break;
        }
        if let Some(to) = node.route_to(&id, 0) {
            // Anti-entropy does not repair lost broadcasts, so they are sent twice as often as
            // updates.
            let limit = retransmission::transmit_limit(node.view.live()) * 2;
            // Reserve a third of the packet for broadcasts, so that updates cannot displace them.
            let share = if node.dissemination.is_empty() { 1 } else { 3 };
            let broadcasts = node.broadcasts.take(BROADCAST_BYTES_MAX / share, limit);
            node.send(to, Body::Gossip { broadcasts }, &[]);
        }
    }
    if !is_quiet(node) {
        node.set_timer(Timer::Gossip, node.config().gossip_interval);
    }
}

fn is_quiet(node: &Node) -> bool {
    node.dissemination.is_empty() && node.broadcasts.is_empty()
}

/// Broadcasts a message of this node's application.
pub(crate) fn broadcast(payload: Vec<u8>, node: &mut Node) {
    if payload.len() > Broadcast::BYTES_MAX || node.own().is_leaving {
        node.counters.broadcasts_dropped += 1;
        return;
    }
    let from = node.own().me.clone();
    let boot = node.own().incarnation.boot;
    let number = node.broadcasts.next_number();
    forward(Broadcast { from, boot, number, payload }, node);
}

fn forward(broadcast: Broadcast, node: &mut Node) {
    node.counters.broadcasts += 1;
    if !node.broadcasts.push(broadcast) {
        node.counters.broadcasts_dropped += 1;
    }
    node.timers.gossip_by(node.now() + node.config().gossip_interval);
}

/// Handles received broadcasts. Messages of unknown authors are dropped.
pub(crate) fn receive(broadcasts: Vec<Broadcast>, node: &mut Node) {
    for broadcast in broadcasts {
        // Only members are accepted as authors, which bounds the memory. Dead and left members are included, because
        // their last messages may arrive after the update that reports them gone.
        let author = &broadcast.from;
        if *author == node.own().me || node.view.get(author).is_none() {
            continue;
        }
        if node.broadcasts.is_new(&broadcast) {
            let from = broadcast.from.clone();
            let payload = broadcast.payload.clone();
            node.report(Event::Broadcast { from, payload });
            forward(broadcast, node);
        }
    }
}

/// The maximum size of broadcasts in a packet without updates, in bytes.
const BROADCAST_BYTES_MAX: usize = Packet::BYTES_MAX - 120;
