//! Resolves a node ID conflict: a newcomer has the ID of a member at another address. Either the
//! member was restarted at the new address, or two processes use the same ID. The known process
//! keeps the ID if it still answers; otherwise the newcomer takes it.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use quorate_core::{BootEpoch, NodeId, mutant};

use crate::io::Channel;
use crate::node::timers::Timer;
use crate::node::{Node, Route};
use crate::wire::packet::Body;
use crate::wire::update::{State, Update};

/// The conflicts being resolved.
#[derive(Debug, Default)]
pub(crate) struct Conflicts(BTreeMap<NodeId, Conflict>);

#[derive(Debug)]
struct Conflict {
    newcomer: Newcomer,
    /// The known process. Gossip from other nodes may replace it in the view with the newcomer, which must not respond
    /// in its place.
    holder_address: String,
    holder_boot: BootEpoch,
    /// The sequence number of the pings to the known process.
    seq: u32,
    asked: u32,
}

/// A newcomer that waits while the known process with its ID is pinged.
#[derive(Debug)]
pub(crate) struct Newcomer {
    pub(crate) update: Update,
    pub(crate) at: Route,
    /// The sequence number of the newcomer's announce.
    pub(crate) announce: u32,
}

impl Conflicts {
    /// Whether `update`, sent by its subject, must wait because a member with the same ID may still
    /// run at another address. `announce` is the sequence number if the packet is an announce.
    pub(crate) fn must_wait(
        &mut self,
        at: Route,
        announce: Option<u32>,
        update: &Update,
        node: &mut Node,
    ) -> bool {
        let id = &update.id;
        if let Some(Conflict { newcomer, .. }) = self.0.get_mut(id)
            && newcomer.update.info.address == update.info.address
        {
            // The newcomer repeats its announce while it waits. Only the latest announce is
            // answered.
            if let Some(announce) = announce {
                newcomer.at = at;
                newcomer.announce = announce;
            }
            return true;
        }
        let Some(holder) = node.view.get(id) else { return false };
        let elsewhere = holder.info.address != update.info.address;
        // An address never changes within a boot epoch. An equal epoch therefore means a copy of
        // the node.
        let later = update.info.incarnation.boot >= holder.info.incarnation.boot;
        let alive = update.state == State::Alive && holder.state.is_live();
        if !(alive && elsewhere && later) || mutant!("newcomer-not-vetted") {
            return false;
        }
        if self.0.len() >= CONFLICTS_MAX || self.0.contains_key(id) {
            return true;
        }
        let holder_address = holder.info.address.clone();
        let holder_boot = holder.incarnation.boot;
        node.counters.vetted += 1;
        let announce = announce.unwrap_or_default();
        let newcomer = Newcomer { update: update.clone(), at, announce };
        self.0.insert(
            id.clone(),
            Conflict { newcomer, holder_address, holder_boot, seq: node.seq(), asked: 0 },
        );
        self.ask_holder(id, node);
        true
    }

    /// Pings the known process once more. After the last ping, returns the newcomer to accept.
    pub(crate) fn ask_holder(&mut self, id: &NodeId, node: &mut Node) -> Option<Newcomer> {
        let conflict = self.0.get_mut(id)?;
        if conflict.asked == HOLDER_PINGS {
            return self.take(id, node);
        }
        conflict.asked += 1;
        let pause = node.config().probe_timeout * 5 / HOLDER_PINGS;
        node.set_timer(Timer::AskHolder(id.clone()), pause);
        if node.view.get(id)?.info.address != conflict.holder_address {
            return None;
        }
        let route = node.route_to(id, 0)?;
        let body = Body::ping(conflict.seq, id);
        node.send(route, body.clone(), &[]);
        if conflict.asked == 1 && route.channel == Channel::Datagram {
            // If the process is gone, its port refuses a TCP connection at once.
            node.send(Route { channel: Channel::Stream, ..route }, body, &[]);
        }
        None
    }

    /// The process that listened at `address` is gone. Returns the newcomers to accept.
    pub(crate) fn holder_gone(&mut self, address: SocketAddr, node: &mut Node) -> Vec<Newcomer> {
        let view = &node.view;
        let at = |id: &&NodeId| view.get(id).is_some_and(|peer| peer.socket_addr == Some(address));
        let gone: Vec<NodeId> = self.0.keys().filter(at).cloned().collect();
        gone.iter().filter_map(|id| self.take(id, node)).collect()
    }

    fn take(&mut self, id: &NodeId, node: &mut Node) -> Option<Newcomer> {
        node.timers.cancel(&Timer::AskHolder(id.clone()));
        Some(self.0.remove(id)?.newcomer)
    }

    /// Whether `seq` is a ping to `holder` because of a conflict.
    pub(crate) fn asked(&self, seq: u32, holder: &NodeId) -> bool {
        self.0.get(holder).is_some_and(|conflict| conflict.seq == seq)
    }

    /// Handles the response of the known process, with its boot epoch. The newcomer is rejected, or
    /// returned if it is to be accepted.
    pub(crate) fn holder_answered(
        &mut self,
        id: &NodeId,
        boot: BootEpoch,
        node: &mut Node,
    ) -> Option<Newcomer> {
        let conflict = self.0.get(id)?;
        let address = conflict.holder_address.clone();
        let holder_boot = conflict.holder_boot;
        let newcomer = self.take(id, node)?;
        // A host may have several addresses. A later boot epoch in the response means that the
        // newcomer itself answered at the old address.
        if holder_boot < boot {
            return Some(newcomer);
        }
        node.refuse(newcomer.at, newcomer.announce, address);
        None
    }
}

/// The number of pings to the known process, spread over half a second with `Config::lan`.
const HOLDER_PINGS: u32 = 3;

/// The maximum number of conflicts being resolved.
const CONFLICTS_MAX: usize = 64;
