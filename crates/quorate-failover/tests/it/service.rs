//! The simulated lock service. Its clock runs at another pace than those of the nodes.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_core::{FencingToken, Instant, NodeId};
use quorate_failover::{Holder, Record, View};

#[derive(Debug, Default)]
pub(crate) struct Service {
    locks: BTreeMap<String, Held>,
    pub(crate) record: Record,
    pub(crate) version: u64,
    pub(crate) changes: u64,
    last: FencingToken,
    /// The time of the service, which passes at `pace`.
    clock: Duration,
    clock_at: Instant,
    pub(crate) pace: f64,
    pub(crate) is_manual: bool,
}

#[derive(Debug)]
struct Held {
    owner: String,
    ticket: FencingToken,
    ttl: Duration,
    until: Duration,
}

pub(crate) const PRIMARY: &str = "primary";

pub(crate) fn ready(node: &NodeId) -> String {
    format!("ready/{node}")
}

impl Service {
    pub(crate) fn new(pace: f64, is_manual: bool) -> Self {
        Self { pace, is_manual, changes: 1, ..Self::default() }
    }

    /// Lets time pass, so that locks expire.
    pub(crate) fn expire_due(&mut self, now: Instant) {
        self.clock += now.since(self.clock_at).mul_f64(self.pace);
        self.clock_at = now;
        let before = self.locks.len();
        self.locks.retain(|_, held| held.until > self.clock);
        self.changes += u64::from(self.locks.len() != before);
    }

    pub(crate) fn try_lock(
        &mut self,
        name: &str,
        owner: &str,
        ttl: Duration,
    ) -> Option<FencingToken> {
        if let Some(held) = self.locks.get(name) {
            return (held.owner == owner).then_some(held.ticket);
        }
        self.last.0 += 1;
        self.changes += 1;
        let owner = owner.to_owned();
        let ticket = self.last;
        self.locks.insert(name.to_owned(), Held { owner, ticket, ttl, until: self.clock + ttl });
        Some(ticket)
    }

    pub(crate) fn extend(&mut self, name: &str, ticket: FencingToken) -> bool {
        let clock = self.clock;
        let held = self.locks.get_mut(name).filter(|held| held.ticket == ticket);
        held.map(|held| held.until = clock + held.ttl).is_some()
    }

    pub(crate) fn release(&mut self, name: &str, ticket: FencingToken) {
        if self.locks.get(name).is_some_and(|held| held.ticket == ticket) {
            self.locks.remove(name);
            self.changes += 1;
        }
    }

    /// Writes the record. An automatic move while failover is paused or manual is an error (P4).
    pub(crate) fn write(&mut self, version: u64, record: Record) -> Result<bool, String> {
        if self.version != version {
            return Ok(false);
        }
        let old = std::mem::replace(&mut self.record, record);
        self.version += 1;
        self.changes += 1;
        let new = &self.record;
        let to = new.last_primary();
        let is_ordered = old.order.as_ref().map(|order| &order.to) == to;
        let is_restart = old.last_primary().is_none_or(|last| Some(last) == to);
        if new.epoch() < old.epoch() {
            return Err(format!("P2: epoch {} follows {}", new.epoch(), old.epoch()));
        }
        let is_new = new.epoch() > old.epoch();
        if is_new && (old.paused || self.is_manual) && !is_ordered && !is_restart {
            return Err(format!("P4: the role moved to {to:?} without an order"));
        }
        Ok(true)
    }

    /// The record, which an agent reads first.
    pub(crate) fn records(&self) -> View {
        let record = self.record.clone();
        let version = self.version;
        View { seen: self.changes, record, version, ..View::default() }
    }

    /// Adds the locks, which an agent reads later.
    pub(crate) fn add_locks(&self, view: &mut View, now: Instant) {
        let holder = self.locks.get(PRIMARY);
        view.holder = holder.map(|held| Holder { owner: held.owner.clone(), ticket: held.ticket });
        let candidates = view.record.candidates.keys();
        view.ready =
            candidates.filter(|node| self.locks.contains_key(&ready(node))).cloned().collect();
        view.wall_ms = now.as_nanos() / 1_000_000 + 1_000_000_000;
    }
}
