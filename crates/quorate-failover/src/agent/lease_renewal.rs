//! Renews the locks that an agent holds, and handles the responses.

use quorate_core::{FencingToken, Instant, Outbox, mutant};

use crate::agent::{Agent, Held, Phase, Ready};
use crate::io::{Lock, Output};

impl Held {
    /// Sends an extension if one is due, without waiting for the response to the previous one.
    pub(super) fn extend(&mut self, lock: Lock, now: Instant, out: &mut Outbox<Output>) {
        if self.lease.renew_at() <= now {
            self.lease.renewing(now);
            out.push(Output::Extend { lock, ticket: self.ticket, sent: now });
        }
    }
}

impl Agent {
    pub(super) fn extended(
        &mut self,
        now: Instant,
        lock: Lock,
        ticket: FencingToken,
        sent: Instant,
        is_held: bool,
        out: &mut Outbox<Output>,
    ) {
        let held = self.held_mut(lock).filter(|held| held.ticket == ticket);
        let Some(held) = held else { return };
        if is_held {
            held.lease.renewed(if mutant!("lease-from-answer") { now } else { sent });
            let held = *held;
            match (lock, &mut self.phase) {
                (Lock::Primary, Phase::Confirming { renewals, .. }) => renewals.add(sent),
                (Lock::Primary, _) => out.push(Output::Extended { until: self.until(&held) }),
                (Lock::Ready, _) => {}
            }
        } else if lock == Lock::Ready {
            self.ready = Ready::No(now);
        } else {
            self.lose(out);
        }
    }

    const fn held_mut(&mut self, lock: Lock) -> Option<&mut Held> {
        match (lock, &mut self.phase, &mut self.ready) {
            (Lock::Primary, Phase::Confirming { held, .. } | Phase::Acting { held, .. }, _)
            | (Lock::Ready, _, Ready::Yes(held)) => Some(held),
            _ => None,
        }
    }

    /// Extends the lock of the primary. A program that does not finish loses it (rule R2).
    pub(super) fn extend(&mut self, now: Instant, out: &mut Outbox<Output>) {
        let has_limit = !self.is_handover_prolonged() && !mutant!("extend-without-end");
        let held = match &mut self.phase {
            Phase::Confirming { held, .. } => held,
            Phase::Acting { held, ending_since } => {
                let is_late = ending_since.is_some_and(|since| since + self.handover <= now);
                if is_late && has_limit {
                    return;
                }
                held
            }
            Phase::Waiting | Phase::Acquiring | Phase::Lost(_) => return,
        };
        held.extend(Lock::Primary, now, out);
    }
}
