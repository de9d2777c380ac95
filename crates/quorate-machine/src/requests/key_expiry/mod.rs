//! [`KeyExpiry`]: a leader deletes keys at their deadline, and keeps requests from seeing them afterwards.
//!
//! It does both with [`Op::ExpireKeys`] entries, called *sweeps* here, of which one is in flight at a time.
//!
//! 1. While keys have deadlines, the first sweep of a term reports the [`downtime`]. Writes follow it in the log, and
//!    reads wait until it is applied.
//! 2. A write with a TTL follows a recent sweep of the same term, so that earlier downtime is never charged to its key.
//! 3. A read that finds an overdue key waits for the sweep that deletes it. Writes need no such rule, because the store
//!    deletes the overdue keys that they name.
//!
//! Expiry has to be a committed delete. If reads merely filtered keys by a clock, a key could reappear under the next
//! leader, and one revision would have two contents.

mod batch;
mod downtime;

use std::time::Duration;

use bytes::Bytes;
use quorate_core::{ClusterTime, Entry, Instant, LogIndex, LogView as _, Payload, millis, mutant};
use quorate_kv::internal::ttl_subject;
use quorate_kv::{Answer, Command, EXPIRE_MAX, Failure, Found, KeyScan, Op, Query, Store};

use self::batch::Batch;
use self::downtime::DowntimeMeter;
use crate::effect::Effect;
use crate::event::NodeEvent;
use crate::replica::finding::Finding;
use crate::replica::raft::RaftReplica;
use crate::requests::admission::is_upkeep;
use crate::requests::context::RequestContext;

/// The shortest time between two sweeps, unless a backlog or a read waits.
const PAUSE_MIN: Duration = Duration::from_millis(100);

/// The longest time between two sweeps while keys have deadlines, which keeps the reading of the wall clock fresh.
const PAUSE_MAX: Duration = Duration::from_secs(10);

/// How soon a sweep is proposed again after a full log has refused it.
const RETRY_AFTER: Duration = Duration::from_millis(10);

/// Less downtime than this is counted without an event.
const NOTABLE_DOWNTIME: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(crate) struct KeyExpiry {
    downtime: DowntimeMeter,
    /// Whether the log may have had deadlines when this node was elected.
    may_inherit_deadlines: bool,
    /// When the last sweep of this term was proposed.
    swept_at: Option<Instant>,
    /// The entry of that sweep, until it is applied.
    in_flight: Option<LogIndex>,
    /// Whether the next sweep follows without a pause.
    is_urgent: bool,
    retry_at: Instant,
    peer_connected_at: Option<Instant>,
    /// The overdue keys for which reads wait.
    awaited: Batch,
    /// Whether writes are held until this node is in charge.
    holds_writes: bool,
}

impl KeyExpiry {
    pub(crate) const fn use_wall_clock(&mut self, since_1970: fn() -> Duration) {
        self.downtime.use_wall_clock(since_1970);
    }

    /// This node leads from now on.
    pub(crate) fn led(&mut self, raft: &RaftReplica) {
        *self = Self {
            downtime: std::mem::take(&mut self.downtime),
            may_inherit_deadlines: may_have_deadlines_at_tip(raft),
            ..Self::default()
        };
    }

    /// The peer may have restarted, and knows the log's time only once an entry reaches it without delay. It has to catch
    /// up first, so sweeps follow with pauses that double.
    pub(crate) const fn peer_connected(&mut self, now: Instant) {
        self.peer_connected_at = Some(now);
    }

    /// Proposes the sweep that must precede `op`, if it needs one. Returns `false` if `op` has to be held.
    pub(crate) fn prepare_write(
        &mut self,
        op: &Op,
        ctx: &mut RequestContext<'_>,
    ) -> Result<bool, Failure> {
        if !self.needs_sweep_before(op, ctx) {
            return Ok(true);
        }
        if !is_in_charge(ctx.raft) {
            self.holds_writes = true;
            return Ok(false);
        }
        if self.sweep(ctx) { Ok(true) } else { Err(Failure::Overloaded) }
    }

    fn needs_sweep_before(&self, op: &Op, ctx: &RequestContext<'_>) -> bool {
        if let Some(last) = self.swept_at {
            return ctx.now.since(last) >= PAUSE_MAX && op.has_ttl();
        }
        let may_have_deadlines = if has_applied_own_term(ctx.raft) {
            ctx.raft.applier().earliest_deadline().is_some()
        } else {
            self.may_inherit_deadlines
        };
        op.has_ttl() || (may_have_deadlines && op.changes_a_key() && !is_upkeep(op))
    }

    /// Whether `finding` may be the response to a read that `arrived` at this time. If not, read again after the next
    /// sweep.
    pub(crate) fn may_return(
        &mut self,
        query: &Query,
        finding: &Finding,
        arrived: Instant,
        ctx: &RequestContext<'_>,
    ) -> bool {
        let applier = ctx.raft.applier();
        let store = applier.store();
        let Some(deadlines) = store.key_deadlines() else { return true };
        if applier.expiry_term() != Some(ctx.raft.voter().term()) {
            // Until the downtime is counted, any deadline may have passed.
            return match query {
                Query::Count { .. } => deadlines.earliest().is_none(),
                _ => keys_in(query, finding, store).iter().all(|key| deadlines.of(key).is_none()),
            };
        }
        // Later deadlines don't count, or a listing might never catch up with a steady stream of them.
        let waited = ctx.now.since(arrived).as_micros() as u64;
        let now = ctx.raft.replicator().cluster_time(ctx.now);
        let arrived = ClusterTime(now.0.saturating_sub(waited));
        let keys = overdue_in(query, finding, store, arrived);
        if keys.is_empty() || mutant!("read-sees-overdue-key") {
            return true;
        }
        self.awaited.fill(keys);
        false
    }

    /// Whether the waiting reads should be served again, because a sweep has been applied or no deadline is left. They
    /// then say anew which keys they need.
    pub(crate) fn releases_reads(&mut self, raft: &RaftReplica) -> bool {
        let applier = raft.applier();
        let has_swept = self.in_flight.take_if(|index| applier.reaches(*index)).is_some();
        let releases = has_swept || applier.earliest_deadline().is_none();
        if releases {
            self.awaited = Batch::default();
        }
        releases
    }

    /// Runs after every input. Proposes a sweep if one is due, and returns whether it has tried to.
    pub(crate) fn step(&mut self, ctx: &mut RequestContext<'_>) -> bool {
        self.downtime.observe(ctx.now, ctx.raft);
        let is_due = self.deadline(ctx.raft).is_some_and(|due| due <= ctx.now);
        if is_due {
            self.sweep(ctx);
        }
        is_due
    }

    /// Whether the held writes should be served again, because this node is in charge now.
    pub(crate) fn releases_writes(&mut self, ctx: &RequestContext<'_>) -> bool {
        is_in_charge(ctx.raft) && std::mem::take(&mut self.holds_writes)
    }

    /// When the next sweep is due.
    pub(crate) fn deadline(&self, raft: &RaftReplica) -> Option<Instant> {
        let earliest = raft.applier().earliest_deadline()?;
        if !is_in_charge(raft) || self.in_flight.is_some() {
            return None;
        }
        let due = match self.swept_at {
            Some(last) if !self.is_urgent && self.awaited.is_empty() => {
                let expires_at = raft.replicator().instant_of(earliest);
                let pause = self.peer_connected_at.map_or(PAUSE_MAX, |at| last.since(at));
                expires_at.min(last + pause).clamp(last + PAUSE_MIN, last + PAUSE_MAX)
            }
            _ => Instant::ZERO,
        };
        Some(due.max(self.retry_at))
    }

    /// Proposes a sweep. Returns whether the log had room for it.
    fn sweep(&mut self, ctx: &mut RequestContext<'_>) -> bool {
        let now = ctx.now;
        let is_first = self.swept_at.is_none();
        let downtime = if is_first { self.downtime.measure(now, ctx.raft) } else { Duration::ZERO };
        let mut batch = std::mem::take(&mut self.awaited);
        let time = ctx.raft.replicator().cluster_time(now) + downtime;
        let deadlines = ctx.raft.applier().store().key_deadlines();
        let has_backlog = deadlines.is_some_and(|deadlines| !batch.fill(deadlines.overdue(time)));
        let op = Op::ExpireKeys {
            keys: batch.into_keys(),
            wall_ms: self.downtime.wall_ms(),
            downtime_ms: millis(downtime),
        };

        let index = ctx.raft.log().tip().index.next();
        ctx.raft.propose_unasked(now, &Command { tag: None, op });
        if ctx.raft.log().tip().index < index {
            self.is_urgent = true;
            self.retry_at = now + RETRY_AFTER;
            return false;
        }
        self.is_urgent = has_backlog;
        self.swept_at = Some(now);
        self.in_flight = Some(index);
        if downtime >= NOTABLE_DOWNTIME {
            ctx.out.push(Effect::Event(NodeEvent::DowntimeCounted { downtime }));
        }
        true
    }
}

/// Whether keys may have deadlines once the whole log is applied. O(unapplied entries).
fn may_have_deadlines_at_tip(raft: &RaftReplica) -> bool {
    let log = raft.log();
    let next = raft.applier().applied().index.next();
    let awaits_snapshot = next < log.first_index();
    raft.applier().store().key_deadlines().is_some()
        || awaits_snapshot
        || log.entries(next..=log.tip().index).any(expires_keys)
}

fn expires_keys(entry: &Entry) -> bool {
    let Payload::Command(bytes) = &entry.payload else { return false };
    matches!(quorate_wire::decode(bytes), Ok(Command { op: Op::ExpireKeys { .. }, .. }))
}

/// Whether this node may propose a sweep: it leads, has applied the earlier terms, and isn't giving up its leadership.
fn is_in_charge(raft: &RaftReplica) -> bool {
    raft.is_leading() && has_applied_own_term(raft) && raft.has_state() && !raft.is_transferring()
}

fn has_applied_own_term(raft: &RaftReplica) -> bool {
    raft.applier().applied().term == raft.voter().term()
}

/// The keys that are overdue at `time`, and have to be deleted before a read may return `finding`.
fn overdue_in(query: &Query, finding: &Finding, store: &Store, time: ClusterTime) -> Vec<Bytes> {
    let Some(deadlines) = store.key_deadlines() else { return Vec::new() };
    let Query::Count { prefix } = query else {
        let mut keys = keys_in(query, finding, store);
        keys.retain(|key| deadlines.is_overdue(key, time));
        return keys;
    };
    let mut keys: Vec<Bytes> = deadlines.overdue(time).take(EXPIRE_MAX).collect();
    // Searching a larger backlog for the prefix would stall the loop, so the count waits until it has shrunk.
    if keys.len() < EXPIRE_MAX {
        keys.retain(|key| key.starts_with(prefix));
    }
    keys
}

/// The keys that `finding` shows to exist.
fn keys_in(query: &Query, finding: &Finding, store: &Store) -> Vec<Bytes> {
    let Finding::Answer(Answer::Found { found, .. }) = finding else { return Vec::new() };
    match (query, found) {
        (Query::Get { key }, Found::Item(Some(_))) => {
            vec![key.slice_ref(ttl_subject(key).unwrap_or(key))]
        }
        (_, Found::Page { items, .. }) => items.iter().map(|(key, _)| key.clone()).collect(),
        (_, Found::Listed { items, .. }) => {
            let mut keys: Vec<Bytes> = items.iter().map(|listed| listed.key.clone()).collect();
            // A page also tells that a further key follows.
            if let (Query::Scan(scan), Some(last)) = (query, keys.last()) {
                let rest = KeyScan { after: Some(last.clone()), limit: 1, ..scan.clone() };
                keys.extend(store.page(&rest).items.into_iter().map(|(key, _)| key));
            }
            keys
        }
        _ => Vec::new(),
    }
}
