//! Reconnects to lost peers, for as long as the node runs.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_core::{NodeId, mutant};

use crate::node::timers::Timer;
use crate::node::{Node, Route};
use crate::wire::update::State;

/// The peers to which this node announces itself while they are not live members.
#[derive(Debug, Default)]
pub(crate) struct Reconnects {
    peers: BTreeMap<NodeId, Reconnect>,
    /// The sequence number of the last announce to a lost peer.
    seq: Option<u32>,
    /// Changes with the result of [`Self::known_peers`].
    version: u64,
}

#[derive(Debug)]
struct Reconnect {
    address: String,
    wait: Duration,
    /// The number of announces so far.
    asked: u32,
    /// Whether the peer was given by [`Input::Known`](crate::Input::Known). Such a peer is never
    /// forgotten.
    known: bool,
}

impl Reconnects {
    /// All peers that have not left, with their addresses.
    pub(crate) fn known_peers<'a>(
        &'a self,
        node: &'a Node,
    ) -> impl Iterator<Item = (&'a NodeId, &'a str)> {
        let lost = self.peers.iter().filter(|(id, _)| node.view.get(id).is_none());
        let met = node.view.iter();
        met.filter(|(id, peer)| **id != node.own().me && peer.state != State::Left)
            .map(|(id, peer)| (id, peer.info.address.as_str()))
            .chain(lost.map(|(id, reconnect)| (id, reconnect.address.as_str())))
    }

    pub(crate) const fn version(&self) -> u64 {
        self.version
    }

    /// A member was added, or it changed its address, or it is live now or was live before.
    pub(crate) const fn member_changed(&mut self) {
        self.version += 1;
    }

    /// The member `id` was removed from the view.
    pub(crate) fn forget(&mut self, id: &NodeId, node: &mut Node) {
        self.version += 1;
        if self.peers.get(id).is_some_and(|reconnect| !reconnect.known) {
            self.peers.remove(id);
            node.timers.cancel(&Timer::Reconnect(id.clone()));
        }
    }

    /// Adds a peer known from an earlier start.
    pub(crate) fn add_known_peer(&mut self, id: NodeId, address: String, node: &mut Node) {
        let full = self.peers.len() >= node.config().members_max;
        if id == node.own().me || (full && !self.peers.contains_key(&id)) {
            return;
        }
        // The peer may have moved; the address in the view is newer.
        let peer = node.view.get(&id);
        let address = peer.map_or(address, |peer| peer.info.address.clone());
        let lost = peer.is_some_and(|peer| peer.state == State::Dead);
        let live = peer.is_some_and(|peer| peer.state.is_live());
        if let Some(reconnect) = self.peers.get_mut(&id).filter(|peer| peer.address == address) {
            reconnect.known = true;
            if lost {
                return; // A timer is already set.
            }
        }
        let wait = node.config().announce_min;
        let reconnect = Reconnect { address: address.clone(), wait, asked: 0, known: true };
        let before = self.peers.insert(id.clone(), reconnect);
        if before.is_none_or(|before| before.address != address) {
            self.version += 1;
        }
        if !live {
            // Announce to a few peers at once, and to the others one after the other.
            let later = wait.saturating_mul(node.timers.reconnects() / AT_ONCE);
            node.set_timer(Timer::Reconnect(id), later);
        }
    }

    /// Starts to announce to a dead member. It may live on the other side of a partition.
    pub(crate) fn start(&mut self, id: &NodeId, node: &mut Node) {
        let Some(peer) = node.view.get(id) else { return };
        let address = peer.info.address.clone();
        let wait = node.config().announce_min;
        let known = self.peers.get(id).is_some_and(|reconnect| reconnect.known);
        self.peers.insert(id.clone(), Reconnect { address, wait, asked: 0, known });
        let wait = node.jittered(wait.max(pause(node)));
        node.set_timer(Timer::Reconnect(id.clone()), wait);
    }

    /// Announces to all peers that are not in the view.
    pub(crate) fn restart(&self, node: &mut Node) {
        for id in self.peers.keys() {
            if node.view.get(id).is_none() {
                node.set_timer(Timer::Reconnect(id.clone()), Duration::ZERO);
            }
        }
    }

    /// Announces this node to a lost peer, unless the peer is live again or has left.
    pub(crate) fn reconnect(&mut self, id: &NodeId, node: &mut Node) {
        let state = node.view.get(id).map(|peer| peer.state);
        if mutant!("lost-peers-forgotten") || state.is_some_and(|state| state != State::Dead) {
            return;
        }
        let peers = node.timers.reconnects() + 1;
        let least = node.config().announce_min;
        let wait_max = node.config().announce_max.max(least.saturating_mul(peers));
        let pause = pause(node);
        let Some(reconnect) = self.peers.get_mut(id) else { return };
        reconnect.asked = reconnect.asked.wrapping_add(1);
        let wait = reconnect.wait.max(pause);
        reconnect.wait = (wait * 2).min(wait_max);
        // A partition loses all its peers at the same moment. With equal pauses, all announces to a
        // few peers would coincide, and a healed partition would stay unnoticed in between. The
        // pauses for a few peers are therefore spread widely. With many peers the announces are
        // spread anyway, and the total rate must be kept.
        let wait = if pause <= least {
            node.rng.duration(least.min(wait), wait)
        } else {
            node.jittered(wait)
        };
        node.set_timer(Timer::Reconnect(id.clone()), wait);
        if let Some(address) = node.find_address(&reconnect.address, reconnect.asked as usize) {
            let seq = node.seq();
            self.seq = Some(seq);
            let channel = node.config().channel_for(reconnect.asked);
            node.announce(Route { address, channel }, seq);
        }
    }

    /// Whether `seq` is the last announce to a lost peer.
    pub(crate) fn asked(&self, seq: u32) -> bool {
        self.seq == Some(seq)
    }
}

/// The minimum pause between two announces to the same lost peer. It grows with the number of lost
/// peers, so that their total rate stays that of [`AT_ONCE`] peers.
fn pause(node: &Node) -> Duration {
    node.config().announce_min.saturating_mul(node.timers.reconnects()) / AT_ONCE
}

/// The number of lost peers that receive announces at the full rate.
const AT_ONCE: u32 = 8;
