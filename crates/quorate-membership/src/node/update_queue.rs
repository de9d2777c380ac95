//! Dissemination: the queue of membership updates to send, with the number of times that each was sent.

use std::collections::{BTreeMap, BTreeSet};

use quorate_core::NodeId;

/// The queue has one entry per member. An entry stands for the newest update about the member, and
/// a newer update replaces it. The queue is therefore bounded by the number of members.
#[derive(Debug, Default)]
pub(crate) struct Dissemination {
    sent: BTreeMap<NodeId, u32>,
    /// The least often sent first.
    order: BTreeSet<(u32, NodeId)>,
}

impl Dissemination {
    /// Queues the newest update about `id`.
    pub(crate) fn push(&mut self, id: &NodeId) {
        self.remove(id);
        self.sent.insert(id.clone(), 0);
        self.order.insert((0, id.clone()));
    }

    pub(crate) fn remove(&mut self, id: &NodeId) {
        if let Some(sent) = self.sent.remove(id) {
            self.order.remove(&(sent, id.clone()));
        }
    }

    pub(crate) fn clear(&mut self) {
        *self = Self::default();
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.sent.is_empty()
    }

    /// The members with queued updates, the least often sent first.
    pub(crate) fn ids(&self) -> impl Iterator<Item = &NodeId> {
        self.order.iter().map(|(_, id)| id)
    }

    /// Counts one more transmission of the update about `id`. Removes it after `limit`
    /// transmissions.
    pub(crate) fn sent(&mut self, id: &NodeId, limit: u32) {
        let Some(sent) = self.sent.get_mut(id) else { return };
        self.order.remove(&(*sent, id.clone()));
        *sent += 1;
        if *sent < limit {
            self.order.insert((*sent, id.clone()));
        } else {
            self.sent.remove(id);
        }
    }
}
