//! The moves that an agent orders by itself: failback to the home node, which is suspended after too many moves,
//! and failover from a primary that is unhealthy, stopping or partitioned from the quorum.

use quorate_core::{Instant, mutant};

use crate::agent::{Agent, Quorum, Ready};
use crate::record::{ChangeKind, LaterFields, Order};
use crate::view::View;

impl Agent {
    /// The wait for a failback starts over unless this node is ready. A paused or partitioned node gets no responses, so
    /// only its lease can tell.
    pub(super) fn interrupt_failback_wait(&mut self, now: Instant) {
        if !matches!(self.ready, Ready::Yes(held) if now < held.lease.until()) {
            self.away_since = None;
        }
    }

    /// Notes whether a ready candidate has the quorum that this node lacks.
    pub(super) fn locate_quorum(&mut self, now: Instant, view: &View) {
        let is_elsewhere =
            view.best_except(self.me()).is_some_and(|best| !view.lacks_quorum(&best));
        match self.quorum {
            Quorum::Lacking if is_elsewhere => self.quorum = Quorum::Elsewhere(now),
            Quorum::Elsewhere(_) if !is_elsewhere => self.quorum = Quorum::Lacking,
            Quorum::Reached | Quorum::Lacking | Quorum::Elsewhere(_) => {}
        }
    }

    /// The order that this agent issues automatically (rules R3 and R4).
    pub(super) fn own_order(&self, now: Instant, view: &View) -> Option<Order> {
        let policy = &self.config.policy;
        let record = &view.record;
        if !self.is_automatic(record) {
            return None;
        }
        let (to, kind, reason) = if self.is_primary() {
            let has_lasted = |since: Instant| since + policy.lease() <= now;
            let is_unhealthy = self.unhealthy_since.is_some_and(has_lasted)
                || matches!(self.quorum, Quorum::Elsewhere(since) if has_lasted(since));
            let reason = match (self.is_stopping, is_unhealthy) {
                (true, _) => "the node of the primary stopped",
                (false, true) => "the primary was unhealthy",
                (false, false) => return None,
            };
            (view.best_except(self.me())?, ChangeKind::Failover, reason)
        } else {
            if now < self.away_since? + policy.recovery_wait_time {
                return None;
            }
            if record.is_failback_suspended(view.wall_ms) && !mutant!("failback-without-limit") {
                return None;
            }
            (self.me().clone(), ChangeKind::Failback, "the home was ready again")
        };
        let reason = reason.to_owned();
        let later = LaterFields::new();
        Some(Order { to, kind, reason, is_automatic: true, id: view.version, later })
    }
}
