//! Follower reads: a node answers reads from its own state, either with bounded staleness or at
//! least as new as the caller's last read.
//!
//! Revisions order the states: two nodes at the same revision hold the same data. When a leader
//! reports its revision in a linearizable read, this revision includes every write acknowledged
//! before the question. So a follower that has reached the revision is at least as fresh as the
//! question.

use std::collections::{BTreeMap, BTreeSet};

use quorate_core::Instant;
use quorate_dist_state::{Answer, Failure, Query, ReadLevel, Request, Revision};

use crate::replica::raft::RaftReplica;
use crate::request_id::RequestId;
use crate::requests::context::RequestContext;
use crate::requests::forwarding::Waiting;
use crate::requests::read_view::{Freshness, minus};

/// How many reads may wait for the state to catch up.
const WAITING_MAX: usize = 4_096;

/// Reads that wait for the own state to catch up, and how fresh that state is.
#[derive(Debug, Default)]
pub(crate) struct FollowerReads {
    /// The time of the newest question to the leader, and a revision that includes all writes
    /// acknowledged before it.
    confirmed: Option<(Instant, Revision)>,
    /// By the revision that each read needs, and its number.
    waiting: BTreeMap<(Revision, u64), (RequestId, Instant, Query)>,
    deadlines: BTreeSet<(Instant, Revision, u64)>,
    last: u64,
}

impl FollowerReads {
    /// The earliest deadline of a waiting read.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        self.deadlines.first().map(|(deadline, ..)| *deadline)
    }

    /// A read that can be answered at `revision`.
    fn take_ready(&mut self, revision: Revision) -> Option<(RequestId, Query)> {
        let first = self.waiting.first_entry().filter(|first| first.key().0 <= revision)?;
        let ((wanted, number), (client, deadline, query)) = first.remove_entry();
        self.deadlines.remove(&(deadline, wanted, number));
        Some((client, query))
    }

    /// Removes a read that has reached its deadline; returns its client.
    fn take_expired(&mut self, now: Instant) -> Option<RequestId> {
        let (_, wanted, number) =
            self.deadlines.first().filter(|(due, ..)| *due <= now).copied()?;
        self.deadlines.pop_first();
        self.waiting.remove(&(wanted, number)).map(|(client, ..)| client)
    }

    /// The answer from the own state, if that is fresh enough for `level`.
    pub(crate) fn read_locally(
        &self,
        now: Instant,
        query: &Query,
        level: ReadLevel,
        raft: &RaftReplica,
    ) -> Option<Answer> {
        self.freshness(raft)?.is_enough_for(level, || now).then(|| raft.state().find(query))
    }

    pub(crate) fn freshness(&self, raft: &RaftReplica) -> Option<Freshness> {
        Freshness::of(raft, self.confirmed)
    }

    /// Answers a read as soon as the own state has reached `wanted`.
    pub(crate) fn read_at(
        &mut self,
        (client, deadline): (RequestId, Instant),
        query: Query,
        wanted: Revision,
        ctx: &mut RequestContext<'_>,
    ) {
        let here = ctx.raft.applier().store().revision();
        if wanted <= here && !ctx.raft.replicator().has_diverged() {
            return ctx.answer(client, ctx.raft.state().find(&query));
        }
        if self.waiting.len() >= WAITING_MAX {
            return ctx.answer(client, Answer::Failed(Failure::Overloaded));
        }
        self.last += 1;
        self.waiting.insert((wanted, self.last), (client, deadline, query));
        self.deadlines.insert((deadline, wanted, self.last));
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
        // Answers may arrive out of order: keep that of the latest question.
        if self.confirmed.is_none_or(|(at, _)| at < asked_at) {
            self.confirmed = Some((asked_at, revision));
        }
        if let Request::Read { query, level } = waiting.request {
            let missing = match level {
                ReadLevel::Bounded { max_entries, .. } => max_entries,
                _ => 0,
            };
            let wanted = minus(revision, missing);
            self.read_at((waiting.client, waiting.deadline), query, wanted, ctx);
        }
    }

    /// Answers the reads that waited for the current revision.
    pub(crate) fn serve(&mut self, ctx: &mut RequestContext<'_>) {
        if ctx.raft.replicator().has_diverged() {
            return;
        }
        let revision = ctx.raft.applier().store().revision();
        while let Some((client, query)) = self.take_ready(revision) {
            ctx.answer(client, ctx.raft.state().find(&query));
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
        for (client, ..) in std::mem::take(self).waiting.into_values() {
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
        other => other.clone(),
    }
}
