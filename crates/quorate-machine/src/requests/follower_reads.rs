//! Follower reads: a node answers reads from its own state, either with bounded staleness or at
//! least as new as the caller's last read.
//!
//! Revisions order the states: two nodes at the same revision hold the same data. When a leader
//! reports its revision in a linearizable read, this revision includes every write acknowledged
//! before the read was sent. A follower that has reached this revision is therefore at least as fresh as
//! the leader was at that time.

use std::collections::{BTreeMap, BTreeSet};

use quorate_core::{Instant, mutant};
use quorate_kv::{Answer, Failure, Query, ReadLevel, Request, Revision};

use crate::replica::finding::Finding;
use crate::replica::raft::RaftReplica;
use crate::request_id::RequestId;
use crate::requests::context::RequestContext;
use crate::requests::forwarding::Waiting;
use crate::requests::read_view::{Freshness, minus};

/// How many reads may wait for the state to catch up.
const WAITING_MAX: usize = 4_096;

/// Reads that wait for the local state to catch up, and how fresh that state is.
#[derive(Debug, Default)]
pub(crate) struct FollowerReads {
    /// When this node last queried the leader, and a revision that includes all writes acknowledged
    /// before then.
    confirmed: Option<(Instant, Revision)>,
    /// The newest revision that the leader has returned for a local read, because this node had no state. Local reads
    /// must not go back in time, so they are forwarded until the state has reached it.
    relayed: Revision,
    waiting: BTreeMap<ReadKey, WaitingRead>,
    deadlines: BTreeSet<(Instant, ReadKey)>,
    last_number: u64,
}

/// Orders the waiting reads by the revision that they need, and then by arrival.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct ReadKey {
    wanted: Revision,
    number: u64,
}

#[derive(Debug)]
struct WaitingRead {
    client: RequestId,
    deadline: Instant,
    query: Query,
}

impl FollowerReads {
    /// The earliest deadline of a waiting read.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        self.deadlines.first().map(|(deadline, _)| *deadline)
    }

    /// Removes a read that can be answered at `revision`.
    fn take_ready(&mut self, revision: Revision) -> Option<WaitingRead> {
        let first = self.waiting.first_entry().filter(|first| first.key().wanted <= revision)?;
        let (key, read) = first.remove_entry();
        self.deadlines.remove(&(read.deadline, key));
        Some(read)
    }

    /// Removes a read that has reached its deadline, and returns its client.
    fn take_expired(&mut self, now: Instant) -> Option<RequestId> {
        let (deadline, key) = self.deadlines.first().copied()?;
        if deadline > now {
            return None;
        }
        self.deadlines.pop_first();
        self.waiting.remove(&key).map(|read| read.client)
    }

    /// The answer from the local state, if that is fresh enough for `level`.
    pub(crate) fn read_locally(
        &self,
        now: Instant,
        query: &Query,
        level: ReadLevel,
        raft: &RaftReplica,
    ) -> Option<Finding> {
        // A lease read may have to wait until overdue keys are deleted.
        if level == ReadLevel::Lease && raft.applier().earliest_deadline().is_some() {
            return None;
        }
        self.freshness(raft)?.is_enough_for(level, || now).then(|| raft.find(now, query))
    }

    pub(crate) fn freshness(&self, raft: &RaftReplica) -> Option<Freshness> {
        Freshness::of(raft, self.confirmed, self.relayed)
    }

    /// The leader has answered a local read of this node at `revision`.
    pub(crate) fn relayed(&mut self, revision: Revision) {
        if !mutant!("local-read-goes-back") {
            self.relayed = self.relayed.max(revision);
        }
    }

    /// Answers a local read at a new leader, which has nobody to forward it to.
    pub(crate) fn read_when_caught_up(
        &mut self,
        client: RequestId,
        deadline: Instant,
        query: Query,
        ctx: &mut RequestContext<'_>,
    ) {
        self.read_at(client, deadline, query, self.relayed, ctx);
    }

    /// Answers a read as soon as the local state has reached `wanted`.
    pub(crate) fn read_at(
        &mut self,
        client: RequestId,
        deadline: Instant,
        query: Query,
        wanted: Revision,
        ctx: &mut RequestContext<'_>,
    ) {
        let here = ctx.raft.applier().store().revision();
        if wanted <= here && self.freshness(ctx.raft).is_some() {
            return ctx.answer(client, ctx.raft.find(ctx.now, &query));
        }
        if self.waiting.len() >= WAITING_MAX {
            return ctx.answer(client, Answer::Failed(Failure::Overloaded));
        }
        self.last_number += 1;
        let key = ReadKey { wanted, number: self.last_number };
        self.waiting.insert(key, WaitingRead { client, deadline, query });
        self.deadlines.insert((deadline, key));
    }

    /// The leader reported its revision, which this node asked for at `asked_at` for the read
    /// `waiting`.
    pub(crate) fn leader_revision(
        &mut self,
        asked_at: Instant,
        revision: Revision,
        waiting: Waiting,
        ctx: &mut RequestContext<'_>,
    ) {
        // Responses may arrive out of order, so keep the one to the latest request.
        if self.confirmed.is_none_or(|(at, _)| at < asked_at) {
            self.confirmed = Some((asked_at, revision));
        }
        if let Request::Read { query, level } = waiting.request {
            let missing = match level {
                ReadLevel::Bounded { max_entries, .. } => max_entries,
                _ => 0,
            };
            let wanted = minus(revision, missing);
            self.read_at(waiting.client, waiting.deadline, query, wanted, ctx);
        }
    }

    /// Answers the reads that waited for the current revision.
    pub(crate) fn serve(&mut self, ctx: &mut RequestContext<'_>) {
        if self.freshness(ctx.raft).is_none() {
            return;
        }
        let revision = ctx.raft.applier().store().revision();
        while let Some(WaitingRead { client, query, .. }) = self.take_ready(revision) {
            ctx.answer(client, ctx.raft.find(ctx.now, &query));
        }
    }

    /// Fails the reads that reached their deadline before the state caught up.
    pub(crate) fn expire(&mut self, ctx: &mut RequestContext<'_>) {
        while let Some(client) = self.take_expired(ctx.now) {
            ctx.answer(client, Answer::Failed(Failure::Behind));
        }
    }

    /// Fails all waiting reads, because the node stops.
    pub(crate) fn stop(&mut self, ctx: &mut RequestContext<'_>) {
        for WaitingRead { client, .. } in std::mem::take(self).waiting.into_values() {
            ctx.answer(client, Answer::Failed(Failure::Stopping));
        }
    }
}

/// The request to send to the leader on behalf of `request`. For a bounded read the revision is
/// enough: this node reads the data itself.
pub(crate) fn leader_request(request: &Request) -> Request {
    match request {
        Request::Read { level: ReadLevel::Bounded { .. }, .. } => {
            Request::Read { query: Query::Revision, level: ReadLevel::Linearizable }
        }
        // A deposed leader must not answer it, because its state may be older than an earlier response.
        Request::Read { query, level: ReadLevel::Local } => {
            Request::Read { query: query.clone(), level: ReadLevel::Lease }
        }
        other => other.clone(),
    }
}
