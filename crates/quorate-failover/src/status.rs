//! The state of failover, computed from the last view and never stored.

use quorate_core::{FencingToken, Instant, NodeId};
use serde::Serialize;

use crate::agent::Agent;
use crate::config::FailoverMode;
use crate::record::{Change, ChangeKind, PrimaryFailure};
use crate::view::View;

/// The state of failover.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
#[non_exhaustive]
pub enum FailoverState {
    /// The home is primary.
    Normal,
    /// The primary may have failed, and no node takes over at the moment.
    Detecting,
    /// The lock of the primary is free, and a candidate takes over.
    FailingOver,
    /// A node other than the home is primary.
    FailedOver,
    /// The role returns home.
    Recovering,
    /// No node is primary, and none can take over.
    Failed,
}

/// The answer to "which node is primary, and if none is, why?".
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct FailoverStatus {
    /// The state.
    pub state: FailoverState,
    /// The node that holds the lock of the primary and has recorded its epoch.
    pub primary_node: Option<NodeId>,
    /// Whether the program of this node acts as primary and may continue.
    pub is_primary: bool,
    /// The nodes that are ready to take over, the best one first.
    pub secondary_nodes: Vec<NodeId>,
    /// Those of them that would take over without an operator. There are none during a pause.
    #[serde(skip)]
    pub successors: Vec<NodeId>,
    /// The nodes whose program failed and hasn't served since. They aren't among the `secondary_nodes`, and take over only if
    /// no other node can.
    pub failed_nodes: Vec<NodeId>,
    /// The node to which the role returns.
    pub home_node: Option<NodeId>,
    /// Whether this node may take over by itself.
    pub mode: FailoverMode,
    /// Whether an operator has paused failover.
    pub is_paused: bool,
    /// Whether the pause also suspends the recoveries of health checks.
    pub are_recoveries_paused: bool,
    /// Whether the role stays away from its home because it has moved too often. Resuming failover ends that, even without a
    /// pause.
    pub is_failback_suspended: bool,
    /// Whether no node becomes primary until an operator acts.
    pub action_required: bool,
    /// The fencing token of `primary_node`. Without a primary, that of the node that is taking over or of the last
    /// primary.
    pub epoch: FencingToken,
    /// A description of the state, and the next step for an operator if there is one.
    pub reason: String,
    /// The last changes, the newest at the end.
    pub changes: Vec<Change>,
    /// The latest failure of the work of a primary on any node, even if it has run well since then.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_failure: Option<PrimaryFailure>,
}

/// The part of a [`FailoverStatus`] that says what is going on.
struct Summary {
    state: FailoverState,
    action_required: bool,
    reason: String,
}

impl Summary {
    fn failing_over(to: &NodeId) -> Self {
        let reason = format!("{to} is about to become primary");
        Self { state: FailoverState::FailingOver, action_required: false, reason }
    }
}

impl Agent {
    /// The state of failover, as this node has last seen it.
    #[must_use]
    pub fn status(&self, now: Instant) -> FailoverStatus {
        let lease = self.config().policy.lease();
        let is_fresh = self.seen_at.is_some_and(|at| now.since(at) <= lease);
        let nothing = View::default();
        self.status_in(now, self.view.as_ref().unwrap_or(&nothing), is_fresh)
    }

    /// The state of failover in `view`. An old view does not tell which other node is primary.
    pub(crate) fn status_in(&self, now: Instant, view: &View, is_fresh: bool) -> FailoverStatus {
        let mode = self.config().policy.mode();
        let record = &view.record;
        let holder = match &view.holder {
            Some(holder) if is_fresh => holder.node().map(|node| (node, holder.ticket)),
            _ => None,
        };
        // With the older epoch of the record, services that check it would still admit the previous primary.
        let holder_epoch = holder.as_ref().map(|(_, epoch)| *epoch);
        let epoch = self.acting_epoch().or(holder_epoch).unwrap_or_else(|| record.epoch());
        // The holder of the lock acts only once the record has its epoch.
        let (recorded, beginning) = match holder {
            Some((node, epoch)) if epoch > record.epoch() => (None, Some(node)),
            holder => (holder.map(|(node, _)| node), None),
        };
        let primary_node = if self.is_primary() { Some(self.me().clone()) } else { recorded };
        let Summary { state, action_required, reason } = match &primary_node {
            Some(primary) => Summary {
                state: with_primary(view, primary),
                action_required: false,
                reason: with_primary_text(view, primary),
            },
            None if !is_fresh => Summary {
                state: FailoverState::Detecting,
                action_required: false,
                reason: PARTITIONED.to_owned(),
            },
            None => match &beginning {
                Some(node) => Summary::failing_over(node),
                None => self.without_primary(now, view),
            },
        };
        // An old view does not tell which nodes are ready either.
        let mut ready = if is_fresh { view.ranking() } else { Vec::new() };
        // A new primary is still shown as ready for a moment.
        ready.retain(|node| Some(node) != primary_node.as_ref());
        let (failed_nodes, secondary_nodes): (Vec<_>, Vec<_>) =
            ready.into_iter().partition(|node| view.has_failed(node));
        let successors =
            secondary_nodes.iter().filter(|node| view.takes_over(node)).cloned().collect();
        let is_failback_suspended =
            primary_node.as_ref().is_some_and(|primary| is_failback_suspended(view, primary));
        FailoverStatus {
            state,
            primary_node,
            is_primary: self.may_act(now),
            secondary_nodes,
            successors,
            failed_nodes,
            home_node: record.home.clone(),
            mode,
            is_paused: record.paused,
            are_recoveries_paused: record.are_recoveries_paused(),
            is_failback_suspended,
            action_required,
            epoch,
            reason,
            changes: record.changes.clone(),
            last_failure: record.last_failure.clone(),
        }
    }

    /// Explains why no node is primary.
    fn without_primary(&self, now: Instant, view: &View) -> Summary {
        let record = &view.record;
        let lease = self.config().policy.lease();
        let is_long = |since: Option<Instant>| since.is_some_and(|since| now.since(since) > lease);
        let Some(best) = view.ranking().into_iter().next() else {
            let state = if is_long(self.deserted_since) {
                FailoverState::Failed
            } else {
                FailoverState::FailingOver
            };
            let own = if self.is_overdue() {
                "; the program of this node has lost the role but has not stopped".to_owned()
            } else if let Some(cause) = self.why_not_eligible() {
                format!("; {} is not ready because {cause}", self.me())
            } else {
                String::new()
            };
            let reason = format!(
                "no node is ready to become primary: start a program that waits for the role on a healthy \
                 node that is not a standby{own}"
            );
            return Summary { state, action_required: state == FailoverState::Failed, reason };
        };
        let is_ordered = record.order.as_ref().is_some_and(|order| order.to == best);
        let is_last = record.last_primary().or(record.home.as_ref()) == Some(&best);
        if is_ordered || is_last || view.ready.iter().any(|node| view.takes_over(node)) {
            return Summary::failing_over(&best);
        }
        let cause = if record.paused {
            "failover is paused: resume it, or"
        } else {
            "failover is in manual mode:"
        };
        let reason = format!("no node takes over, because {cause} switch over to {best}");
        Summary { state: FailoverState::Detecting, action_required: true, reason }
    }
}

fn with_primary(view: &View, primary: &NodeId) -> FailoverState {
    let order = view.record.order.as_ref();
    if order.is_some_and(|order| order.kind == ChangeKind::Failback) {
        FailoverState::Recovering
    } else if view.record.home.as_ref().is_none_or(|home| home == primary) {
        FailoverState::Normal
    } else {
        FailoverState::FailedOver
    }
}

fn with_primary_text(view: &View, primary: &NodeId) -> String {
    if view.is_role_kept() {
        return format!("{primary} keeps the role, because it could not stop its program");
    }
    if let Some(order) = view.record.order.as_ref().filter(|order| order.to != *primary) {
        return format!("{primary} is primary and hands over to {}: {}", order.to, order.reason);
    }
    if view.record.unconfirmed_move().is_some() {
        return format!("{primary} is primary, but its program has yet to pass its check");
    }
    // The restart of a primary is not the reason why it has the role.
    let mut moves = view.record.changes.iter().filter(|change| change.kind != ChangeKind::Restart);
    match &view.record.home {
        Some(home) if home != primary => {
            let reason = moves.next_back().map_or("the role has moved", |change| &change.reason);
            let hint = if is_failback_suspended(view, primary) { SUSPENDED } else { "" };
            format!("{primary} is primary in place of {home}: {reason}{hint}")
        }
        _ => format!("{primary} is primary"),
    }
}

fn is_failback_suspended(view: &View, primary: &NodeId) -> bool {
    let is_away = view.record.home.as_ref().is_some_and(|home| home != primary);
    is_away && view.record.is_flapping(view.wall_ms)
}

const SUSPENDED: &str = "; failback is suspended, because the role has moved three times within an hour: resume \
                         failover to allow it";

const PARTITIONED: &str = "this node may be partitioned: the lock service is not responding, so the primary is \
                           unknown; check the network and whether a majority of the cluster is running";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_restart_of_a_primary_is_not_the_reason_of_its_role() {
        let [n1, n2] = ["n1", "n2"].map(|id| NodeId::new(id).unwrap());
        let mut view = View::default();
        for (node, epoch) in [(&n1, 1), (&n2, 2), (&n2, 3)] {
            view.record.begin(node, FencingToken(epoch), 0, 0);
        }
        let text = with_primary_text(&view, &n2);
        assert_eq!(text, "n2 is primary in place of n1: n1 gave up its lock or failed");
    }

    #[test]
    fn the_status_says_why_the_role_does_not_return_home() {
        let [n1, n2] = ["n1", "n2"].map(|id| NodeId::new(id).unwrap());
        let mut view = View::default();
        for (node, epoch) in [(&n1, 1), (&n2, 2), (&n1, 3), (&n2, 4)] {
            view.record.begin(node, FencingToken(epoch), 0, 0);
        }
        assert!(with_primary_text(&view, &n2).contains("failback is suspended"));
        view.record.resume();
        assert!(!with_primary_text(&view, &n2).contains("suspended"));
    }
}
