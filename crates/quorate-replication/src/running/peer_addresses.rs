//! [`PeerAddresses`]: chooses the address at which each peer is dialled.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_core::{Configuration, Instant, NodeId};
use quorate_tokio::Transport;
use quorate_tokio::internal::callers_of;

/// A node responds only over connections that it has dialled. Its log may lack the leader, or have an old address for
/// it, and its options may be outdated too. So while it can't reach a peer, it takes turns with the peer's address in the
/// log, the one that the peer advertises, and the one in the options.
#[derive(Debug)]
pub(super) struct PeerAddresses {
    me: NodeId,
    peers: BTreeMap<NodeId, Candidates>,
    alternate_at: Instant,
}

impl PeerAddresses {
    /// Begins to dial the `members` of the options.
    pub(super) fn new(
        me: NodeId,
        mut members: BTreeMap<NodeId, String>,
        transport: &Transport,
    ) -> Self {
        members.remove(&me);
        let mut peers = BTreeMap::new();
        for (id, address) in members {
            let mut peer =
                Candidates { in_options: Some(address.clone()), ..Candidates::default() };
            peer.dial(&id, address, transport);
            peers.insert(id, peer);
        }
        Self { me, peers, alternate_at: Instant::ZERO }
    }

    /// Dials every member. A removed member keeps its connection, over which it learns of its removal.
    pub(super) fn follow(&mut self, configuration: &Configuration, transport: &Transport) {
        for (id, member) in &configuration.members {
            if *id == self.me || member.address.is_empty() {
                continue;
            }
            let peer = self.peers.entry(id.clone()).or_default();
            if peer.in_log.as_ref() != Some(&member.address) {
                peer.in_log = Some(member.address.clone());
                peer.was_unreachable = false;
                peer.dial(id, member.address.clone(), transport);
            }
        }
    }

    /// Tries the next address of each peer that has no working one.
    pub(super) fn alternate(
        &mut self,
        now: Instant,
        is_connected: impl Fn(&NodeId) -> bool,
        transport: &Transport,
    ) {
        if now < self.alternate_at {
            return;
        }
        self.alternate_at = now + ALTERNATE_EVERY;
        let callers: BTreeMap<NodeId, String> = callers_of(transport).into_iter().collect();
        for id in callers.keys() {
            self.peers.entry(id.clone()).or_default();
        }
        for (id, peer) in &mut self.peers {
            let is_unreachable = !is_connected(id);
            let advertised = callers.get(id);
            if is_unreachable && let Some(address) = peer.next_address(advertised) {
                peer.dial(id, address, transport);
            }
            peer.was_unreachable = is_unreachable;
        }
    }
}

/// The addresses at which one peer may be.
#[derive(Debug, Default)]
struct Candidates {
    in_log: Option<String>,
    in_options: Option<String>,
    dialled: String,
    /// Whether the previous check found no connection either, so that the dialled address has had its chance.
    was_unreachable: bool,
}

impl Candidates {
    fn dial(&mut self, id: &NodeId, address: String, transport: &Transport) {
        self.dialled.clone_from(&address);
        transport.set_peer(id.clone(), address);
    }

    /// `None` if there is no reason yet to dial again.
    fn next_address(&self, advertised: Option<&String>) -> Option<String> {
        if !self.was_unreachable {
            return advertised.cloned();
        }
        let mut distinct = Vec::new();
        for address in self.in_log.iter().chain(advertised).chain(&self.in_options) {
            if !distinct.contains(&address) {
                distinct.push(address);
            }
        }
        let current = distinct.iter().position(|address| **address == self.dialled);
        distinct.into_iter().cycle().nth(current.map_or(0, |at| at + 1)).cloned()
    }
}

/// Longer than an attempt to connect takes.
const ALTERNATE_EVERY: Duration = Duration::from_secs(3);
