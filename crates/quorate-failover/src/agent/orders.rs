//! Planned moves: the orders that an agent gives by itself, and how the target and the primary respond to any order.

use std::time::Duration;

use quorate_core::{Instant, millis, mutant};

use crate::agent::{Agent, Phase, Ready};
use crate::fitness::Fitness;
use crate::record::{ChangeKind, HandoverOrder, Record};
use crate::view::View;

impl Agent {
    /// The wait for a failback starts over unless this node is fit and ready. A paused or partitioned node gets no
    /// responses, so only its lease can tell.
    pub(super) fn interrupt_failback_wait(&mut self, now: Instant) {
        let is_ready = matches!(self.ready, Ready::Yes(held) if now < held.lease.until());
        if !is_ready || self.eligibility.own().fitness < Fitness::Fit {
            self.away_since = None;
        }
    }

    pub(super) fn compare_fitness(&mut self, now: Instant) {
        let rival = match &self.view {
            Some(view) if self.is_primary() => {
                let others = view.ready.iter().filter(|node| *node != self.me());
                others.map(|node| view.fitness(node)).max()
            }
            _ => None,
        };
        self.eligibility.compare(now, rival.unwrap_or(Fitness::Unfit));
    }

    /// Notes when an order appears, is accepted or ends. The target of a new one runs its checks again.
    pub(super) fn note_order(&mut self, now: Instant, order: Option<&HandoverOrder>) {
        let before = self.view.as_ref().and_then(|view| view.record.order.as_ref());
        if order == before {
            return;
        }
        self.order_since = now;
        let is_target = order.is_some_and(|order| order.to == *self.me() && !order.is_accepted);
        if is_target {
            self.eligibility.request_recheck();
        }
    }

    /// The order that the record should have.
    pub(super) fn next_order(&self, now: Instant, view: &View) -> Option<HandoverOrder> {
        let Some(order) = &view.record.order else { return self.own_order(now, view) };
        let is_old = self.order_since + view.handover_max() + self.config.policy.lease() * 2 <= now;
        if (is_old && !mutant!("order-without-end")) || self.withdraws(order, view) {
            return None;
        }
        // Without a primary, nobody waits for the response. A restarting node must also keep its reservation.
        let is_asked = order.to == *self.me()
            && order.kind != ChangeKind::Restart
            && view.holder.is_some()
            && view.awaits_acceptance(order);
        if is_asked && self.eligibility.is_current() {
            return self.accept_or_refuse(order, view);
        }
        Some(order.clone())
    }

    fn accept_or_refuse(&self, order: &HandoverOrder, view: &View) -> Option<HandoverOrder> {
        if !self.is_candidate() {
            // Whoever sees the refusal must also see its reason, which is that this node isn't ready.
            return view.ready.contains(self.me()).then(|| order.clone());
        }
        let is_failback = order.is_automatic && order.kind == ChangeKind::Failback;
        if is_failback && self.eligibility.own().fitness < Fitness::Fit {
            return None;
        }
        Some(HandoverOrder { is_accepted: true, ..order.clone() })
    }

    /// Whether this primary takes its own order back, because the target is no longer better.
    pub(super) fn withdraws(&self, order: &HandoverOrder, view: &View) -> bool {
        let is_own = order.is_automatic
            && order.kind == ChangeKind::Failover
            && self.acting_epoch() == Some(view.record.epoch());
        let can_stay = matches!(self.phase, Phase::Acting { ending_since: None, .. });
        is_own && can_stay && view.fitness(&order.to) <= self.eligibility.own().fitness
    }

    /// The order that this agent issues automatically (rules R3 and R4).
    fn own_order(&self, now: Instant, view: &View) -> Option<HandoverOrder> {
        if view.is_role_kept() && !self.is_stopping {
            return None;
        }
        if let Some(order) = self.return_order(view) {
            return Some(order);
        }
        if !self.is_automatic(&view.record) {
            return None;
        }
        if self.is_primary() {
            self.failover_order(now, view)
        } else {
            self.failback_order(now, view)
        }
    }

    /// Undoes an operator's move to this node, whose program has failed before it served. This is a part of that move, so it
    /// also happens while failover is manual.
    fn return_order(&self, view: &View) -> Option<HandoverOrder> {
        let change = view.record.unconfirmed_move()?;
        let from = change.from.clone()?;
        let has_failed = self.eligibility.own().program.failed_in == change.epoch;
        if !has_failed || from == *self.me() || view.fitness(&from) <= Fitness::Failed {
            return None;
        }
        let reason = format!("the program of {} failed before it served", self.me());
        let order = HandoverOrder::automatic(view.version, from, ChangeKind::Failover, &reason);
        Some(HandoverOrder { is_automatic: false, ..order })
    }

    /// The primary hands over if it stops, or if a ready node has been strictly better for a lease.
    fn failover_order(&self, now: Instant, view: &View) -> Option<HandoverOrder> {
        let to = view.best_except(self.me())?;
        let order =
            |reason: &str| HandoverOrder::automatic(view.version, to, ChangeKind::Failover, reason);
        if self.is_stopping {
            return Some(order("the node of the primary stopped"));
        }
        if now < self.failover_at()? || !self.eligibility.is_current() {
            return None;
        }
        let own = self.eligibility.own();
        // The load of the role may be what impairs its holder.
        if own.fitness == Fitness::Impaired && view.record.is_flapping(view.wall_ms) {
            return None;
        }
        let failing_ms = self.eligibility.ineligible_since().map(|since| millis(now.since(since)));
        Some(HandoverOrder {
            failing_ms,
            ..order(&format!("the primary was unhealthy: {}", own.cause))
        })
    }

    pub(super) fn failover_at(&self) -> Option<Instant> {
        Some(self.eligibility.outranked_since()? + self.config.policy.lease())
    }

    fn failback_order(&self, now: Instant, view: &View) -> Option<HandoverOrder> {
        if now < self.away_since? + self.config.policy.recovery_wait_time {
            return None;
        }
        // A switchover moves the home only once the program has started.
        if view.record.unconfirmed_move().is_some() {
            return None;
        }
        if view.record.is_flapping(view.wall_ms) && !mutant!("failback-without-limit") {
            return None;
        }
        let reason = "the home was ready again";
        Some(HandoverOrder::automatic(
            view.version,
            self.me().clone(),
            ChangeKind::Failback,
            reason,
        ))
    }

    /// The longest time for which clients weren't served before this node became primary.
    pub(super) fn gap(&self, now: Instant, record: &Record) -> Duration {
        let free = self.free_since.map_or(Duration::ZERO, |since| now.since(since));
        match &record.order {
            // The primary stops serving when it sees the order, but releases the lock only once it has finished.
            Some(order) => {
                let failing = Duration::from_millis(order.failing_ms.unwrap_or(0));
                free.max(now.since(self.order_since)) + failing
            }
            None if record.changes.is_empty() => free,
            // A failed primary may have stopped up to one lease before its lock was free.
            None => free + self.config.policy.lease(),
        }
    }
}
