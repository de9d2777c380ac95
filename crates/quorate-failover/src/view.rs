//! One agent's view of the shared record and locks, and the ranking of the candidates.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::time::Duration;

use quorate_core::{FencingToken, NodeId};

use crate::config::{FailoverMode, HANDOVER};
use crate::fitness::Fitness;
use crate::record::{Candidate, HandoverOrder, Record};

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
    /// The ready candidates, the best one first: named by an order, without a failed program, last primary, with a quorum,
    /// not degraded, home, priority, name.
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
                self.has_failed(node),
                !is(record.last_primary()),
                Reverse(self.fitness(node)),
                !is(record.home.as_ref()),
                Reverse(priority),
                node.clone(),
            )
        });
        nodes
    }

    /// The fitness of a candidate. One that isn't ready is unfit.
    pub(crate) fn fitness(&self, node: &NodeId) -> Fitness {
        if !self.ready.contains(node) {
            return Fitness::Unfit;
        }
        self.record.candidates.get(node).map_or(Fitness::Fit, Candidate::fitness)
    }

    /// Whether the program of `node` failed and hasn't served since.
    pub(crate) fn has_failed(&self, node: &NodeId) -> bool {
        self.record.candidates.get(node).is_some_and(|candidate| candidate.has_failed)
    }

    /// The longest time that the program of any candidate may take to finish.
    pub(crate) fn handover_max(&self) -> Duration {
        let times = self.record.candidates.values().filter_map(|candidate| candidate.handover_ms);
        times.map(Duration::from_millis).fold(HANDOVER, Duration::max)
    }

    /// Whether `node` may replace a failed primary without an operator.
    pub(crate) fn takes_over(&self, node: &NodeId) -> bool {
        let candidate = self.record.candidates.get(node);
        !self.record.paused && candidate.is_some_and(|it| it.mode == FailoverMode::Automatic)
    }

    /// Whether the primary keeps the role because it can't stop its program. No order can move the role meanwhile.
    pub(crate) fn is_role_kept(&self) -> bool {
        let (Some(holder), Some(stop)) = (&self.holder, self.record.failed_stop) else {
            return false;
        };
        stop.keeps_role && stop.epoch == holder.ticket
    }

    /// Whether the target of `order` is still running its checks.
    pub(crate) fn awaits_acceptance(&self, order: &HandoverOrder) -> bool {
        let target = self.record.candidates.get(&order.to);
        !order.is_accepted && target.is_some_and(|target| target.must_accept)
    }

    /// The best ready candidate except `node`.
    pub(crate) fn best_except(&self, node: &NodeId) -> Option<NodeId> {
        self.ranking().into_iter().find(|other| other != node)
    }
}
