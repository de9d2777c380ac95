//! How the primary gives up its role: it hands it over to another node, or loses it when its lease expires.

use quorate_core::{Instant, Outbox, mutant};

use crate::agent::{Agent, Phase};
use crate::io::{Lock, Output};
use crate::view::View;

impl Agent {
    /// Asks the program to finish if another node should become primary, or if this node stops (rule R3).
    pub(super) fn hand_over(&mut self, now: Instant, out: &mut Outbox<Output>) {
        // An older view may still have the order that made this node the primary.
        let view =
            self.view.as_ref().filter(|view| Some(view.record.epoch()) == self.acting_epoch());
        let is_replaced = view.is_some_and(|view| self.is_replaced(view));
        let Phase::Acting { held, ending_since } = &mut self.phase else { return };
        if ending_since.is_some() || !(is_replaced || self.is_stopping) {
            return;
        }
        *ending_since = Some(now);
        out.push(Output::End);
        if mutant!("release-before-the-end") {
            out.push(Output::Release { lock: Lock::Primary, ticket: held.ticket });
        }
    }

    fn is_replaced(&self, view: &View) -> bool {
        let Some(order) = &view.record.order else { return false };
        let can_take_over = view.ready.contains(&order.to) && !view.awaits_acceptance(order);
        order.to != *self.me() && can_take_over && !self.withdraws(order, view)
    }

    /// Stops the program if its lease has run out.
    pub(super) fn check_lease(&mut self, now: Instant, out: &mut Outbox<Output>) {
        if let Phase::Acting { held, .. } = &self.phase
            && self.until(held) <= now
        {
            self.lose(out);
        }
    }

    pub(super) fn lose(&mut self, out: &mut Outbox<Output>) {
        self.phase = match &self.phase {
            Phase::Acting { held, .. } => {
                out.push(Output::Lost);
                Phase::Lost(held.ticket)
            }
            Phase::Lost(ticket) => Phase::Lost(*ticket),
            Phase::Waiting | Phase::Acquiring | Phase::Confirming { .. } => Phase::Waiting,
        };
    }
}
