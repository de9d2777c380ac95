//! Sends packets, and attaches as many membership updates to each as fit (piggybacking).

use std::time::Duration;

use quorate_core::{NodeId, buggify, mutant};

use crate::node::{Node, Route};
use crate::retransmission;
use crate::wire::packet::{Body, Packet};
use crate::wire::update::{Accusation, State, Update};

impl Node {
    /// Sends `body` with the updates about `first` and as many queued updates as fit. O(updates log
    /// members).
    pub(crate) fn send(&mut self, to: Route, body: Body, first: &[NodeId]) {
        let mut packet = self.packet(body);
        if !(first.is_empty() && self.dissemination.is_empty()) {
            self.attach_updates(&mut packet, first);
        }
        self.emit(to, packet);
    }

    fn attach_updates(&mut self, packet: &mut Packet, first: &[NodeId]) {
        let mut room = Packet::BYTES_MAX.saturating_sub(packet.bytes());
        let limit = retransmission::transmit_limit(self.view.live());
        let most = if buggify("one claim rides along") { 1 } else { UPDATES_MAX };
        let pending: Vec<NodeId> =
            self.dissemination.ids().filter(|id| !first.contains(id)).take(most).cloned().collect();
        for id in first.iter().chain(&pending) {
            let Some(update) = self.update(id) else { continue };
            let bytes = update.bytes();
            if bytes <= room || mutant!("packet-overfilled") {
                room = room.saturating_sub(bytes);
                packet.updates.push(update);
                self.dissemination.sent(id, limit);
            }
        }
    }

    /// A packet from this node without updates.
    pub(crate) fn packet(&self, body: Body) -> Packet {
        Packet {
            version: Packet::VERSION,
            name: self.own.name,
            cluster: self.own.cluster,
            from: self.own.me.clone(),
            incarnation: self.own.incarnation,
            view: self.view.hash(),
            body,
            updates: Vec::new(),
        }
    }

    /// The update to send about `id`.
    pub(crate) fn update(&self, id: &NodeId) -> Option<Update> {
        let mut update = self.view.update(self.now, self.config.tombstone_horizon, id)?;
        if *id == self.own.me {
            // This node's own leave is always new, also if its tombstone is old.
            update.gone_secs = 0;
        } else if let Some(accusation) = &mut update.accusation
            && let Some(peer) = self.view.get(id)
            && peer.failed_at().is_some()
            && self.now.since(peer.suspected_at()) <= FRESH
        {
            // This node is the accuser in its own recent suspicions, so that they count towards its
            // limit.
            accusation.by = self.own.hash;
        }
        Some(update)
    }

    /// An update that sets `id` to `state`, with its current description.
    pub(crate) fn update_with_state(
        &self,
        id: &NodeId,
        state: State,
        accusation: Option<Accusation>,
    ) -> Option<Update> {
        let info = self.view.get(id)?.info.clone();
        Some(Update { id: id.clone(), state, gone_secs: 0, accusation, info })
    }
}

/// The maximum number of updates in a packet. The smallest update takes about 20 bytes, so the
/// packet size is the effective limit; this one bounds the work.
const UPDATES_MAX: usize = 60;

/// How long this node sends a suspicion under its own name.
const FRESH: Duration = Duration::from_secs(1);
