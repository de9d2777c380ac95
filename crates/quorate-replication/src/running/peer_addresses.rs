//! [`PeerAddresses`]: chooses the address at which each peer is dialled.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_core::{Configuration, Instant, NodeId};
use quorate_tokio::Transport;

/// A node responds only over connections that it has dialled. Its log may lack the leader, or have an old address for
/// it, and can't be corrected before a response arrives. So while a peer reaches this node but not the other way round,
/// this node alternates between the peer's address in the log and the one that the peer advertises.
#[derive(Debug)]
pub(super) struct PeerAddresses {
    me: NodeId,
    /// From the log, or else from the options.
    configured: BTreeMap<NodeId, String>,
    /// The peers that are being dialled at their advertised address.
    at_advertised: BTreeSet<NodeId>,
    alternate_at: Instant,
}

impl PeerAddresses {
    /// Begins to dial the `members` of the options.
    pub(super) fn new(
        me: NodeId,
        members: BTreeMap<NodeId, String>,
        transport: &Transport,
    ) -> Self {
        let mut addresses = Self {
            me,
            configured: BTreeMap::new(),
            at_advertised: BTreeSet::new(),
            alternate_at: Instant::ZERO,
        };
        for (id, address) in members {
            addresses.configure(id, address, transport);
        }
        addresses
    }

    /// Dials every member. A removed member keeps its connection, over which it learns of its removal.
    pub(super) fn follow(&mut self, configuration: &Configuration, transport: &Transport) {
        for (id, member) in &configuration.members {
            if !member.address.is_empty() {
                self.configure(id.clone(), member.address.clone(), transport);
            }
        }
    }

    fn configure(&mut self, id: NodeId, address: String, transport: &Transport) {
        if id != self.me && self.configured.get(&id) != Some(&address) {
            self.at_advertised.remove(&id);
            self.configured.insert(id.clone(), address.clone());
            transport.set_peer(id, address);
        }
    }

    /// Tries the other address of each peer that has no working one.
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
        let tried = self.at_advertised.clone();
        for id in tried.iter().filter(|id| !is_connected(id)) {
            if let Some(address) = self.configured.get(id) {
                self.at_advertised.remove(id);
                transport.set_peer(id.clone(), address.clone());
            }
        }
        for (id, advertised) in transport.callers() {
            let has_just_failed = tried.contains(&id) && self.configured.contains_key(&id);
            if !is_connected(&id) && !has_just_failed {
                self.at_advertised.insert(id.clone());
                transport.set_peer(id, advertised);
            }
        }
    }
}

/// Longer than an attempt to connect takes.
const ALTERNATE_EVERY: Duration = Duration::from_secs(3);
