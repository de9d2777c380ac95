//! One agent's view of the shared record and locks, and the ranking of the candidates.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use quorate_core::{FencingToken, NodeId};

use crate::record::Record;

/// The record, the holder of the lock, and the candidates that are ready.
///
/// The parts are read one after the other, so they may be inconsistent. A wrong view can delay a failover, but never
/// causes split brain.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct View {
    /// The number for the next `LockService::changed`.
    pub seen: u64,
    /// The record; empty if it does not exist.
    pub record: Record,
    /// The version of the record; 0 if it does not exist.
    pub version: u64,
    /// The holder of the primary's lock.
    pub holder: Option<Holder>,
    /// The candidates that hold their `ready` lock.
    pub ready: BTreeSet<NodeId>,
    /// The wall clock of this node, in milliseconds since 1970. It is only used for the history.
    pub wall_ms: u64,
}

/// The holder of the primary's lock.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Holder {
    /// The owner: node, life and number of the attempt, separated by `/`.
    pub owner: String,
    /// The ticket, which is the epoch of the primary.
    pub ticket: FencingToken,
}

impl Holder {
    /// The node that holds the lock.
    #[must_use]
    pub fn node(&self) -> Option<NodeId> {
        NodeId::new(self.owner.split('/').next()?).ok()
    }
}

impl View {
    /// The ready candidates, the best one first: named by an order, last primary, with a quorum, not degraded,
    /// home, priority, name.
    #[must_use]
    pub fn ranking(&self) -> Vec<NodeId> {
        let record = &self.record;
        let mut nodes: Vec<NodeId> = self.ready.iter().cloned().collect();
        nodes.sort_by_key(|node| {
            let is = |other: Option<&NodeId>| other == Some(node);
            let candidate = record.candidates.get(node);
            let priority = candidate.map_or(0, |candidate| candidate.priority);
            (
                !is(record.order.as_ref().map(|order| &order.to)),
                !is(record.last_primary()),
                self.lacks_quorum(node),
                candidate.is_some_and(|candidate| candidate.is_degraded),
                !is(record.home.as_ref()),
                Reverse(priority),
                node.clone(),
            )
        });
        nodes
    }

    pub(crate) fn lacks_quorum(&self, node: &NodeId) -> bool {
        self.record.candidates.get(node).is_some_and(|candidate| candidate.lacks_quorum)
    }

    /// The best ready candidate except `node`.
    pub(crate) fn best_except(&self, node: &NodeId) -> Option<NodeId> {
        self.ranking().into_iter().find(|other| other != node)
    }
}
