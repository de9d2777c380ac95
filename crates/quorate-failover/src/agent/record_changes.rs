//! What an agent writes to the shared record: its epoch, its own entry as a candidate, and orders.

use quorate_core::{Instant, NodeId, Outbox, millis};

use crate::agent::{Agent, Held, Phase, Ready, Write};
use crate::config::{FailoverRole, HANDOVER};
use crate::fitness::{Assessment, Fitness};
use crate::io::Output;
use crate::record::{Candidate, LaterFields, Record};
use crate::view::{Holder, View};

impl Agent {
    /// Makes the change of the record that is due, if any. The next one waits for a newer view.
    pub(super) fn change_record(&mut self, now: Instant, out: &mut Outbox<Output>) {
        if self.write != Write::Seen {
            return;
        }
        let Some(view) = &self.view else { return };
        if let Some(record) = self.changed_record(now, view) {
            out.push(Output::Write { version: view.version, record: Box::new(record) });
            self.write = Write::Sent(view.version);
        }
    }

    fn changed_record(&self, now: Instant, view: &View) -> Option<Record> {
        if let Phase::Confirming { held, is_recorded: false, .. } = &self.phase {
            return self.with_own_epoch(now, view, held);
        }
        let mut record = view.record.clone();
        let awaits_program = record.changes.last().is_some_and(|change| change.has_not_served);
        if awaits_program && self.eligibility.own().program.served_in == record.epoch() {
            record.served();
        }
        self.register(view, &mut record);
        if record == view.record {
            record.order = self.next_order(now, view);
        }
        (record != view.record).then_some(record)
    }

    fn with_own_epoch(&self, now: Instant, view: &View, held: &Held) -> Option<Record> {
        // After the lease, the view may have the epoch of a later primary, which must stay the last one.
        if held.lease.until() <= now {
            return None;
        }
        let mut record = view.record.clone();
        record.begin(self.me(), held.ticket, view.wall_ms, millis(self.gap(now, &view.record)));
        if !self.eligibility.own().program.has_checks {
            record.served();
        }
        Some(record)
    }

    /// Brings this node's entry among the candidates up to date.
    fn register(&self, view: &View, record: &mut Record) {
        if self.config.role == FailoverRole::Standby {
            return;
        }
        let me = self.me();
        // Two nodes that aren't ready would evict each other forever.
        let primary = view.holder.as_ref().and_then(Holder::node);
        let is_present =
            |node: &NodeId| view.ready.contains(node) || primary.as_ref() == Some(node);
        let may_evict = matches!(self.ready, Ready::Yes(_)) || is_present(me);
        record.register(me, self.as_candidate(), |node| may_evict && !is_present(node));
        if self.config.role == FailoverRole::Primary {
            record.home.get_or_insert_with(|| me.clone());
        }
    }

    fn as_candidate(&self) -> Candidate {
        let Assessment { fitness, has_checks, .. } = *self.eligibility.own();
        Candidate {
            priority: self.config.priority,
            mode: self.config.policy.mode(),
            // 0.1.3 reads `is_degraded` and `later`.
            is_degraded: matches!(fitness, Fitness::Impaired | Fitness::Failed),
            lacks_quorum: fitness == Fitness::Partitioned,
            must_accept: has_checks,
            has_failed: fitness == Fitness::Failed,
            handover_ms: (self.handover != HANDOVER).then(|| millis(self.handover)),
            later: LaterFields::new(),
        }
    }
}
