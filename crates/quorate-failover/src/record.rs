//! The record that agents share next to the lock: home, order, pause, candidates and history.

use std::collections::BTreeMap;

use quorate_core::{FencingToken, NodeId};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::config::FailoverMode;
use crate::fitness::Fitness;

/// The fields that a later release has added. Agents write the whole record back, so they keep these fields.
/// An unknown kind or mode becomes `other`, so a release that adds one also needs a field for it.
pub(crate) type LaterFields = BTreeMap<String, Value>;

/// The state that all agents share next to the lock. Agents change it by compare-and-swap.
///
/// It only decides when the role moves. The lock alone guarantees that at most one program acts.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Record {
    /// The node to which the role returns after a failover.
    pub home: Option<NodeId>,
    /// The next move, until it is carried out or too old.
    pub order: Option<HandoverOrder>,
    /// Whether automatic failover is paused, so that only an operator moves the role.
    pub paused: bool,
    /// Whether the pause also suspends recoveries. A stored record of 0.1.1 may have this without a pause.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pauses_recoveries: bool,
    /// The nodes that can become primary.
    pub candidates: BTreeMap<NodeId, Candidate>,
    /// The last 32 changes, the newest at the end.
    pub changes: Vec<Change>,
    /// Changes up to this epoch do not keep the role from returning home.
    pub resumed_at: FencingToken,
    /// The latest failure of a primary's work.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_failure: Option<PrimaryFailure>,
    /// The latest planned move in which the primary could not stop its program.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) failed_stop: Option<FailedStop>,
    #[serde(flatten)]
    pub(crate) later: LaterFields,
}

/// A primary could not stop its program.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FailedStop {
    pub(crate) epoch: FencingToken,
    /// The program still passed its check, so the primary keeps the role for as long as it does.
    pub(crate) keeps_role: bool,
}

/// An error or a panic of a primary's work.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PrimaryFailure {
    /// The node on which the work failed.
    pub node: NodeId,
    /// The fencing token that it had.
    pub epoch: FencingToken,
    /// The error with its causes, or the message of the panic.
    pub error: String,
    /// The wall clock of that node, in milliseconds since 1970.
    pub at_ms: u64,
    /// How many failures on any node this one completes, each within two minutes of the one before.
    #[serde(default)]
    pub in_a_row: u32,
    #[serde(flatten)]
    pub(crate) later: LaterFields,
}

impl PrimaryFailure {
    /// Whether another failure at `now_ms`, in milliseconds since 1970, would count as consecutive.
    #[must_use]
    pub const fn is_recent(&self, now_ms: u64) -> bool {
        self.at_ms.abs_diff(now_ms) < ROW_ENDS_AFTER_MS
    }
}

/// A node that can become primary.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Candidate {
    /// Among otherwise equal nodes the highest priority becomes primary.
    pub priority: u8,
    /// Whether the node may take over by itself.
    pub mode: FailoverMode,
    /// One of its critical checks is degraded.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_degraded: bool,
    /// It reaches the outside store that has this record, but no quorum of its own cluster.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) lacks_quorum: bool,
    /// It has critical checks, and runs them again to accept an order.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) must_accept: bool,
    /// Its program failed and hasn't served since.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_failed: bool,
    /// How long its program may take to finish, in milliseconds, unless that is [`HANDOVER`](crate::HANDOVER).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) handover_ms: Option<u64>,
    #[serde(flatten)]
    pub(crate) later: LaterFields,
}

impl Candidate {
    /// Its fitness while it is ready.
    pub(crate) const fn fitness(&self) -> Fitness {
        if self.has_failed {
            Fitness::Failed
        } else if self.lacks_quorum {
            Fitness::Partitioned
        } else if self.is_degraded {
            Fitness::Impaired
        } else {
            Fitness::Fit
        }
    }
}

/// The reason of a change, for programs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum ChangeKind {
    /// The first primary, or a node that became primary again before another node did.
    Restart,
    /// The primary failed or was unhealthy, or an operator moved the role for some time.
    Failover,
    /// The role returned home.
    Failback,
    /// An operator moved the role and its home.
    Switchover,
    /// A kind of a later release.
    #[serde(other)]
    Other,
}

/// The instruction to make `to` the primary.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct HandoverOrder {
    /// The next primary.
    pub to: NodeId,
    /// The reason, for programs.
    pub kind: ChangeKind,
    /// The reason, for people.
    pub reason: String,
    /// Whether an agent gave the order, and not an operator.
    pub is_automatic: bool,
    /// The version of the record before this order, which distinguishes equal orders.
    pub id: u64,
    /// The critical checks of `to` have passed since it saw this order.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_accepted: bool,
    /// For how long the service of an unfit primary had been failing when it gave this order.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) failing_ms: Option<u64>,
    #[serde(flatten)]
    pub(crate) later: LaterFields,
}

impl HandoverOrder {
    /// An order of an agent.
    pub(crate) fn automatic(id: u64, to: NodeId, kind: ChangeKind, reason: &str) -> Self {
        let reason = reason.chars().take(REASON_MAX).collect();
        let later = LaterFields::new();
        Self {
            to,
            kind,
            reason,
            is_automatic: true,
            id,
            is_accepted: false,
            failing_ms: None,
            later,
        }
    }
}

/// One change of the primary.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Change {
    /// The fencing token of the new primary.
    pub epoch: FencingToken,
    /// The primary before; `None` for the first one.
    pub from: Option<NodeId>,
    /// The new primary.
    pub to: NodeId,
    /// The reason, for programs.
    pub kind: ChangeKind,
    /// The reason, for people.
    pub reason: String,
    /// Whether an agent decided the change, and not an operator.
    pub is_automatic: bool,
    /// The wall clock of the new primary, in milliseconds since 1970.
    pub at_ms: u64,
    /// For how many milliseconds no working program acted as primary: since the order of a planned move, or since the
    /// first failed check of an unhealthy primary. After any other failure it is up to one lease too long.
    pub without_primary_ms: u64,
    /// Whether the program of the new primary has critical checks of its own, and has not passed them in this epoch.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_not_served: bool,
    #[serde(flatten)]
    pub(crate) later: LaterFields,
}

impl Record {
    /// The epoch of the newest primary; 0 before the first one.
    #[must_use]
    pub fn epoch(&self) -> FencingToken {
        self.changes.last().map_or(FencingToken(0), |change| change.epoch)
    }

    /// The newest primary. It may have failed meanwhile.
    #[must_use]
    pub fn last_primary(&self) -> Option<&NodeId> {
        self.changes.last().map(|change| &change.to)
    }

    /// Orders a move to `to`. It replaces an earlier order. `version` is the version of this record.
    pub fn order(&mut self, version: u64, to: NodeId, kind: ChangeKind, reason: &str) {
        self.order = Some(HandoverOrder {
            is_automatic: false,
            ..HandoverOrder::automatic(version, to, kind, reason)
        });
    }

    /// Pauses automatic failover until [`resume`](Self::resume).
    pub const fn pause(&mut self) {
        self.pauses_recoveries = self.are_recoveries_paused();
        self.paused = true;
    }

    /// Pauses automatic failover and the recoveries of health checks until [`resume`](Self::resume).
    pub const fn pause_with_recoveries(&mut self) {
        self.paused = true;
        self.pauses_recoveries = true;
    }

    pub(crate) const fn are_recoveries_paused(&self) -> bool {
        self.paused && self.pauses_recoveries
    }

    /// Ends a pause, and lets the role return home again, even if it has moved often.
    pub fn resume(&mut self) {
        self.paused = false;
        self.pauses_recoveries = false;
        self.resumed_at = self.epoch();
    }

    /// Whether the role has moved so often that it doesn't leave a working primary by itself.
    pub(crate) fn is_flapping(&self, wall_ms: u64) -> bool {
        self.automatic_moves(wall_ms) >= MOVES_MAX
    }

    /// How often agents moved the role within the last hour, or since an operator resumed failover.
    ///
    /// A wrong wall clock can only bring the role home earlier or later.
    fn automatic_moves(&self, wall_ms: u64) -> usize {
        let counts = |change: &&Change| {
            let is_move = change.from.as_ref().is_some_and(|from| *from != change.to);
            let is_recent = change.at_ms.abs_diff(wall_ms) < HOUR_MS;
            is_move && is_recent && change.is_automatic && change.epoch > self.resumed_at
        };
        self.changes.iter().filter(counts).count()
    }

    /// Adds a candidate. If there are too many, one that `is_gone` is forgotten.
    pub(crate) fn register(
        &mut self,
        node: &NodeId,
        candidate: Candidate,
        is_gone: impl Fn(&NodeId) -> bool,
    ) {
        if self.candidates.len() >= CANDIDATES_MAX && !self.candidates.contains_key(node) {
            let Some(gone) = self.candidates.keys().find(|node| is_gone(node)).cloned() else {
                return;
            };
            self.candidates.remove(&gone);
        }
        self.candidates.insert(node.clone(), candidate);
    }

    /// Removes a candidate that stops, and returns whether it was one. An order that names it ends too, because the
    /// others would leave the role free for a lease. Only a node that restarts asks for that.
    #[cfg(feature = "tokio")]
    pub(crate) fn withdraw(&mut self, node: &NodeId) -> bool {
        self.order.take_if(|order| order.to == *node && order.kind != ChangeKind::Restart);
        self.candidates.remove(node).is_some()
    }

    /// Begins the epoch of a new primary. This carries out or replaces the order. Call [`served`](Self::served) once its
    /// program works.
    pub(crate) fn begin(
        &mut self,
        to: &NodeId,
        epoch: FencingToken,
        at_ms: u64,
        without_primary_ms: u64,
    ) {
        let order = self.order.take().filter(|order| order.to == *to);
        let from = self.last_primary().cloned();
        let (kind, reason, is_automatic) = match (order, &from) {
            (Some(order), _) => (order.kind, order.reason, order.is_automatic),
            (None, None) => (ChangeKind::Restart, "there was none before".to_owned(), true),
            (None, Some(from)) if from == to => {
                (ChangeKind::Restart, "it was primary before".to_owned(), true)
            }
            (None, Some(from)) => {
                (ChangeKind::Failover, format!("{from} gave up its lock or failed"), true)
            }
        };
        if self.home.is_none() {
            self.home = Some(to.clone());
        }
        let to = to.clone();
        self.changes.push(Change {
            epoch,
            from,
            to,
            kind,
            reason,
            is_automatic,
            at_ms,
            without_primary_ms,
            has_not_served: true,
            later: LaterFields::new(),
        });
        let surplus = self.changes.len().saturating_sub(CHANGES_MAX);
        self.changes.drain(..surplus);
    }

    /// The program of the newest primary works. This completes a switchover.
    pub(crate) fn served(&mut self) {
        let Some(change) = self.changes.last_mut() else { return };
        change.has_not_served = false;
        if change.kind == ChangeKind::Switchover {
            self.home = Some(change.to.clone());
        }
    }

    /// The newest change, if an operator has ordered it and its program has not served.
    pub(crate) fn unconfirmed_move(&self) -> Option<&Change> {
        self.changes.last().filter(|change| change.has_not_served && !change.is_automatic)
    }
}

/// The longest pause after a failure, the minute after which the work counts as stable, and a margin.
const ROW_ENDS_AFTER_MS: u64 = 120_000;

/// This many automatic moves within an hour suspend failback, and moves away from an impaired primary.
const MOVES_MAX: usize = 3;

const HOUR_MS: u64 = 3_600_000;

/// More candidates than any cluster has voters. A further one isn't listed, so the role can't be moved to it.
const CANDIDATES_MAX: usize = 32;

/// The longest reason of an order, in characters.
const REASON_MAX: usize = 200;

const CHANGES_MAX: usize = 32;
