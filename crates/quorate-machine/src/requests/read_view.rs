//! [`ReadView`]: reads that need no turn of the node's loop.

use std::time::Duration;

use quorate_core::{Instant, LogView as _, mutant};
use quorate_kv::internal::{KeysView, keys_view, ttl_subject};
use quorate_kv::{Found, Limits, Query, ReadLevel, Revision};

use crate::replica::raft::RaftReplica;

/// The applied state between two turns of a node, which other threads can read. It is valid only until the next input or
/// wake-up: that may end the lease, or acknowledge a newer write.
#[derive(Debug)]
pub struct ReadView {
    keys: KeysView,
    freshness: Freshness,
    limits: Limits,
}

impl ReadView {
    pub(crate) fn new(raft: &RaftReplica, freshness: Freshness, limits: Limits) -> Self {
        let applier = raft.applier();
        let log = raft.log();
        let keys = if mutant!("view-published-before-commit") {
            let unapplied = log.entries(applier.applied().index.next()..=log.tip().index);
            keys_view(applier.ahead(unapplied).store())
        } else {
            keys_view(applier.store())
        };
        Self { keys, freshness, limits }
    }

    /// The result of `query`, or `None` if the node itself has to serve it. `now` must read the clock when it is called.
    pub fn read(
        &self,
        query: &Query,
        level: ReadLevel,
        now: impl FnOnce() -> Instant,
    ) -> Option<(Found, Revision)> {
        if !self.freshness.is_enough_for(level, now) {
            return None;
        }
        let found = match query {
            // Only the node's loop knows the log's time.
            Query::Get { key } if ttl_subject(key).is_some() => return None,
            Query::Get { .. } if level == ReadLevel::Lease && self.may_expire(query) => {
                return None;
            }
            Query::Get { key } => {
                self.limits.check_key(key).ok()?;
                Found::Item(self.keys.get(key))
            }
            Query::Revision => Found::Revision,
            Query::Range { .. }
            | Query::Ticket { .. }
            | Query::Locks { .. }
            | Query::Queues { .. }
            | Query::Scan(_)
            | Query::GetMany { .. }
            | Query::Count { .. } => return None,
        };
        Some((found, self.keys.revision()))
    }

    /// Whether `query` may find a key with a deadline. Only the node's loop can tell whether that is overdue.
    #[must_use]
    pub fn may_expire(&self, query: &Query) -> bool {
        let Query::Get { key } = query else { return true };
        self.keys.has_deadline(ttl_subject(key).unwrap_or(key))
    }
}

/// What a node knows about the age of its state. It decides for the node's loop and for a [`ReadView`] alike.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Freshness {
    here: Revision,
    /// The revision that a local read must at least return.
    relayed: Revision,
    /// A time, and a revision that includes all writes acknowledged before it.
    confirmed: Option<(Instant, Revision)>,
    /// Until then, the state of this leader includes every acknowledged write.
    leased: Option<Instant>,
}

impl Freshness {
    /// `None` if the state must not be read at all.
    pub(crate) fn of(
        raft: &RaftReplica,
        confirmed: Option<(Instant, Revision)>,
        relayed: Revision,
    ) -> Option<Self> {
        let applier = raft.applier();
        let replicator = raft.replicator();
        if !raft.has_state() || replicator.has_diverged() {
            return None;
        }
        let is_applied = applier.applied().index >= raft.log().commit();
        let mut leased = if is_applied { replicator.lease_renews_at() } else { None };
        if mutant!("lease-skips-stalls") {
            leased = leased.map(|until| until + raft.voter().clock().skipped());
        }
        Some(Self { here: applier.store().revision(), relayed, confirmed, leased })
    }

    pub(crate) fn is_enough_for(&self, level: ReadLevel, now: impl FnOnce() -> Instant) -> bool {
        let is_leased =
            |now| self.leased.is_some_and(|until| now < until || mutant!("view-outlives-lease"));
        match level {
            ReadLevel::Local | ReadLevel::Session { seen: Revision::ZERO } => {
                self.relayed <= self.here
            }
            ReadLevel::Session { seen } => seen <= self.here || mutant!("session-read-goes-back"),
            ReadLevel::Lease => is_leased(now()),
            ReadLevel::Bounded { max_age_ms, max_entries } => {
                let now = now();
                let is_recent = |(at, revision)| {
                    minus(revision, max_entries) <= self.here
                        && now.since(at) <= Duration::from_millis(max_age_ms)
                };
                is_leased(now) || self.confirmed.is_some_and(is_recent)
            }
            ReadLevel::Linearizable | ReadLevel::Dirty => false,
        }
    }
}

/// The lowest revision that lacks at most `missing` changes of `revision`. An entry makes at most one revision.
pub(crate) const fn minus(revision: Revision, missing: u64) -> Revision {
    Revision(revision.0.saturating_sub(missing))
}
