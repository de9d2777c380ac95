//! Takeover: when it is the turn of this node to become primary, and how it acquires the role.

use std::time::Duration;

use quorate_core::{Instant, Outbox, mutant};

use crate::agent::{Agent, Phase, Ready};
use crate::io::{Lock, Output};
use crate::view::View;

/// How often a node renews the lock while it can't record its epoch: up to four leases by default. Unlike time,
/// renewals don't add up during an outage of the whole store.
const RENEWALS_MAX: u32 = 24;

/// Counts at most one acknowledged renewal per interval, because a slow store acknowledges the retries too.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct RenewalCount {
    count: u32,
    last_sent: Instant,
    interval: Duration,
}

impl RenewalCount {
    pub(super) const fn new(acquired: Instant, interval: Duration) -> Self {
        Self { count: 0, last_sent: acquired, interval }
    }

    pub(super) fn add(&mut self, sent: Instant) {
        if sent >= self.last_sent + self.interval {
            self.count += 1;
            self.last_sent = sent;
        }
    }
}

impl Agent {
    /// When this node may become primary, without regard to its rank (rule R1).
    pub(super) fn allowed_from(&self) -> Option<Instant> {
        let free = self.free_since?;
        let record = &self.view.as_ref()?.record;
        let me = Some(self.me());
        let lease = self.config.policy.lease();
        let order = record.order.as_ref();
        if order.is_some_and(|order| Some(&order.to) == me) {
            return Some(free);
        }
        // The home counts as the last primary of a new cluster.
        let is_last = record.last_primary().or(record.home.as_ref()) == me;
        if !is_last && !self.is_automatic(record) {
            return None;
        }
        let from = if order.is_some() {
            free.max(self.order_since) + lease
        } else if record.changes.is_empty() && !is_last {
            free + lease
        } else {
            free
        };
        // Otherwise the delays of all ranks would have passed during the pause.
        Some(from.max(self.resumed_at))
    }

    /// How long better candidates may try before this node.
    pub(super) fn rank_delay(&self) -> Duration {
        let ranking = self.view.as_ref().map_or_default(View::ranking);
        let better = ranking.iter().take_while(|node| *node != self.me()).count();
        self.step_time() * u32::try_from(better).unwrap_or(u32::MAX)
    }

    /// Tries to acquire the lock when it is this node's turn.
    pub(super) fn take(&mut self, now: Instant, out: &mut Outbox<Output>) {
        let is_turn = self.allowed_from().is_some_and(|at| at + self.rank_delay() <= now);
        let is_ready = self.is_candidate() && matches!(self.ready, Ready::Yes(_));
        if self.phase == Phase::Waiting && is_ready && is_turn && self.retry_at <= now {
            self.attempt += 1;
            let owner = self.owner();
            out.push(Output::TryLock { lock: Lock::Primary, owner, sent: now });
            self.phase = Phase::Acquiring;
        }
    }

    /// Lets the program act when the record has the new epoch. If the conditions have changed since
    /// [`take`](Self::take), releases the lock.
    pub(super) fn confirm(&mut self, now: Instant, out: &mut Outbox<Output>) {
        let Phase::Confirming { held, is_recorded, renewals } = &self.phase else { return };
        let ticket = held.ticket;
        let until = self.until(held);
        let is_recorded = *is_recorded
            || self.view.as_ref().is_some_and(|view| view.record.epoch() == ticket)
            || mutant!("act-before-record");
        let is_allowed = is_recorded || self.allowed_from().is_some_and(|at| at <= now);
        if !self.is_candidate() || !is_allowed {
            self.release(ticket, out);
        } else if !is_recorded && renewals.count >= RENEWALS_MAX {
            // The locks work for this node but the record doesn't, so let another node try.
            self.release(ticket, out);
            self.retry_at = now + self.config.policy.lease() * 2;
        } else if is_recorded && now < until {
            out.push(Output::Begin { ticket, until });
            self.phase = Phase::Acting { held: *held, ending_since: None };
            self.free_since = None;
            self.is_wanted = false;
        }
    }
}
