//! Forwarding: a follower sends the requests that only the leader can serve to it, or queues them until a leader is
//! known. This file also receives them at the leader, and handles the answers.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use quorate_core::{Change, Instant, NodeId, Outbox, Term, buggify, mutant};
use quorate_kv::{Answer, Failure, Found, ReadLevel, Request, UnknownOutcome};
use quorate_membership::Protocol;

use crate::cluster::vote_transfer::VOTE_MOVES_MAX;
use crate::effect::Effect;
use crate::message::{FORWARD_LANE, PeerMessage};
use crate::request_id::RequestId;
use crate::requests::Requests;
use crate::requests::context::RequestContext;
use crate::requests::follower_reads::leader_request;
use crate::requests::pending::Origin;
use crate::requests::read_confirmation::confirm;

/// The maximum number of queued requests, and also of forwarded ones.
const WAITING_MAX: usize = 4_096;

/// The maximum number of forwarded requests that wait for copies, which can take as long as the slowest
/// voter.
const SLOW_MAX: usize = WAITING_MAX / 4;

/// How long a former leader may take to answer a write. After an orderly transfer it still answers; after
/// a crash it does not.
const LATE_ANSWER: Duration = Duration::from_millis(500);

/// A client's request that this node cannot serve itself.
#[derive(Debug)]
pub(crate) struct Waiting {
    pub(crate) client: RequestId,
    pub(crate) deadline: Instant,
    pub(crate) request: Request,
}

/// A forwarded request. It is kept whole, because a read can be sent again.
#[derive(Debug)]
pub(crate) struct Sent {
    pub(crate) to: NodeId,
    pub(crate) at: Instant,
    /// The node's term when it sent the request.
    pub(crate) term: Term,
    pub(crate) waiting: Waiting,
    /// How long this node waits for the answer: shorter than the client, once another node leads.
    until: Instant,
}

/// A request whose time is up.
#[derive(Debug)]
pub(crate) struct Expired {
    pub(crate) waiting: Waiting,
    /// Whether it had been forwarded, rather than queued.
    pub(crate) was_sent: bool,
}

/// Forwarded requests, and requests queued until a leader is known.
#[derive(Debug)]
pub(crate) struct Forwards {
    /// Starts at a random number. Otherwise a late answer to a request from before a restart could
    /// be mistaken for the answer to a new one (simulator seed 8563).
    next: u64,
    sent: BTreeMap<u64, Sent>,
    /// How many forwarded requests wait for copies.
    slow: usize,
    queued: VecDeque<Waiting>,
    deadlines: BTreeSet<(Instant, RequestId)>,
}

impl Forwards {
    /// No requests yet; numbers start above `start`, which is random.
    pub(crate) const fn new(start: u64) -> Self {
        Self {
            next: start,
            sent: BTreeMap::new(),
            slow: 0,
            queued: VecDeque::new(),
            deadlines: BTreeSet::new(),
        }
    }

    /// An unused number, for a request without a waiting client.
    pub(crate) const fn next_number(&mut self) -> u64 {
        self.next += 1;
        self.next
    }

    pub(crate) fn is_full(&self) -> bool {
        self.queued.len() >= WAITING_MAX
            || self.sent.len() >= WAITING_MAX
            || buggify("too many requests are passed on")
    }

    /// Whether there is no room for `request`. Requests that wait for copies leave some room to the
    /// others.
    pub(crate) fn is_full_for(&self, request: &Request) -> bool {
        self.is_full() || (request.waits_for_copies() && self.slow >= SLOW_MAX)
    }

    pub(crate) fn enqueue(&mut self, waiting: Waiting) {
        if !mutant!("parked-for-ever") {
            self.deadlines.insert((waiting.deadline, waiting.client));
        }
        self.queued.push_back(waiting);
    }

    /// Requeues the reads that were sent to a node other than `leader`, and waits only
    /// [`LATE_ANSWER`] for the answers to writes. If that node's host is gone, it never answers, and its
    /// stream may take minutes to break.
    pub(crate) fn take_back(&mut self, now: Instant, leader: &NodeId) {
        for sent in self.sent.values_mut().filter(|sent| sent.to != *leader) {
            let until = sent.until.min(now + LATE_ANSWER);
            // A later call must not extend the time.
            if sent.waiting.request.mutates() && sent.until == sent.waiting.deadline {
                self.deadlines.remove(&(sent.until, sent.waiting.client));
                self.deadlines.insert((until, sent.waiting.client));
                sent.until = until;
            }
        }
        let reads = self.numbers_of(|sent| sent.to != *leader && !sent.waiting.request.mutates());
        for id in reads {
            // Its deadline stays registered.
            if let Some(sent) = self.take(id) {
                self.queued.push_back(sent.waiting);
            }
        }
    }

    /// The numbers of the forwarded requests that match `wanted`.
    fn numbers_of(&self, wanted: impl Fn(&Sent) -> bool) -> Vec<u64> {
        self.sent.iter().filter(|(_, sent)| wanted(sent)).map(|(id, _)| *id).collect()
    }

    /// Takes all queued requests.
    pub(crate) fn take_queued(&mut self) -> VecDeque<Waiting> {
        std::mem::take(&mut self.queued)
    }

    /// Registers `waiting` as sent to `to`; returns its number.
    pub(crate) fn sent(&mut self, at: Instant, term: Term, to: NodeId, waiting: Waiting) -> u64 {
        let number = self.next_number();
        self.deadlines.insert((waiting.deadline, waiting.client));
        self.slow += usize::from(waiting.request.waits_for_copies());
        let until = waiting.deadline;
        self.sent.insert(number, Sent { to, at, term, waiting, until });
        number
    }

    /// The request with number `id`, which `from` has answered.
    pub(crate) fn answered(&mut self, from: &NodeId, id: u64) -> Option<Sent> {
        if self.sent.get(&id).is_none_or(|sent| sent.to != *from) {
            return None;
        }
        let sent = self.take(id)?;
        self.deadlines.remove(&(sent.until, sent.waiting.client));
        Some(sent)
    }

    fn take(&mut self, id: u64) -> Option<Sent> {
        let sent = self.sent.remove(&id)?;
        self.slow -= usize::from(sent.waiting.request.waits_for_copies());
        Some(sent)
    }

    /// Requests sent to `peer` that will not be answered, because the stream broke.
    pub(crate) fn lost(&mut self, peer: &NodeId) -> Vec<Waiting> {
        let numbers = self.numbers_of(|sent| sent.to == *peer);
        let lost = numbers.into_iter().filter_map(|id| self.answered(peer, id));
        lost.map(|sent| sent.waiting).collect()
    }

    /// Removes the requests whose time is up.
    pub(crate) fn expired(&mut self, now: Instant) -> Vec<Expired> {
        let mut expired = Vec::new();
        while let Some((deadline, client)) = self.deadlines.first().copied() {
            if deadline > now {
                break;
            }
            self.deadlines.pop_first();
            // A linear search is fine: deadlines are seconds and responses take milliseconds, so few
            // requests expire.
            if let Some(position) = self.queued.iter().position(|waiting| waiting.client == client)
            {
                if let Some(waiting) = self.queued.remove(position) {
                    expired.push(Expired { waiting, was_sent: false });
                }
            } else if let Some((&id, _)) =
                self.sent.iter().find(|(_, sent)| sent.waiting.client == client)
                && let Some(sent) = self.take(id)
            {
                expired.push(Expired { waiting: sent.waiting, was_sent: true });
            }
        }
        expired
    }

    /// Takes the requests that have had no effect, because the node is stopping. Forwarded writes stay,
    /// so that their callers still learn the outcome.
    pub(crate) fn take_without_effect(&mut self) -> Vec<Waiting> {
        let reads = self.numbers_of(|sent| !sent.waiting.request.mutates());
        let reads: Vec<_> = reads.into_iter().filter_map(|id| self.take(id)).collect();
        let queued = std::mem::take(&mut self.queued);
        let all: Vec<_> = reads.into_iter().map(|sent| sent.waiting).chain(queued).collect();
        for waiting in &all {
            self.deadlines.remove(&(waiting.deadline, waiting.client));
        }
        all
    }

    /// Whether a forwarded request has no answer yet.
    pub(crate) fn has_sent(&self) -> bool {
        !self.sent.is_empty()
    }

    pub(crate) fn deadline(&self) -> Option<Instant> {
        self.deadlines.first().map(|(deadline, _)| *deadline)
    }
}

/// How much before its deadline the leader answers a forwarded request that waits for copies, so
/// that the list of missing nodes still reaches the client.
const ANSWER_WITHIN: Duration = Duration::from_millis(50);

impl Requests {
    /// A peer forwards its client's request.
    pub(crate) fn forwarded(
        &mut self,
        node: NodeId,
        id: u64,
        wait_ms: u32,
        request: Request,
        ctx: &mut RequestContext<'_>,
    ) {
        let origin = Origin::Peer { node, id };
        if ctx.raft.is_leading() && !ctx.leadership.is_stopping() {
            let deadline = ctx.now + Duration::from_millis(wait_ms.into());
            self.serve(origin, deadline, request, ctx);
        } else {
            ctx.reply(origin, Answer::Failed(Failure::NotLeading));
        }
    }

    pub(super) fn forward(&mut self, to: NodeId, waiting: Waiting, ctx: &mut RequestContext<'_>) {
        let wait = waiting.deadline.since(ctx.now);
        // The leader answers slightly before the deadline, so that the client learns which copies
        // are missing, or that the write waits for a format.
        let may_be_held =
            matches!(&waiting.request, Request::Write { command, .. } if command.op.format() > 2);
        let margin = if waiting.request.waits_for_copies() || may_be_held {
            ANSWER_WITHIN.min(wait / 4)
        } else {
            Duration::ZERO
        };
        let wait_ms = u32::try_from((wait - margin).as_millis()).unwrap_or(u32::MAX);
        let request = confirm(leader_request(&waiting.request), &to, ctx.raft);
        if let Request::Read { query, .. } = &request
            && query.is_new_in_0_2()
            && ctx.peers.lacks(&to, Protocol::SCANS)
        {
            return ctx.answer(waiting.client, Answer::Failed(Failure::NeedsUpgrade { node: to }));
        }
        let id = self.forwards.sent(ctx.now, ctx.raft.voter().term(), to.clone(), waiting);
        let message = PeerMessage::Forward { id, wait_ms, request };
        ctx.out.push(Effect::Send { to, lane: FORWARD_LANE, message });
    }

    /// Asks the leader for a membership change. The log shows the result, so no request waits for the
    /// answer.
    pub(crate) fn ask_for(&mut self, leader: NodeId, change: Change, out: &mut Outbox<Effect>) {
        let id = self.forwards.next_number();
        let request = Request::Change(change);
        let wait_ms = u32::try_from(VOTE_MOVES_MAX.as_millis()).unwrap_or(u32::MAX);
        let message = PeerMessage::Forward { id, wait_ms, request };
        out.push(Effect::Send { to: leader, lane: FORWARD_LANE, message });
    }

    /// A number that no forwarded request has.
    pub(crate) const fn reserve_number(&mut self) -> u64 {
        self.forwards.next_number()
    }

    /// The leader answered a forwarded request.
    pub(crate) fn answered(
        &mut self,
        from: &NodeId,
        id: u64,
        answer: Answer,
        ctx: &mut RequestContext<'_>,
    ) {
        let Some(sent) = self.forwards.answered(from, id) else { return };
        let Sent { at: asked_at, term, waiting, .. } = sent;
        if answer == Answer::Failed(Failure::NotLeading) {
            // The request had no effect: forward it to the current leader. If `from` still seems to
            // lead, wait for news instead of asking again at once, unless the news arrived before
            // this answer.
            let is_news = ctx.raft.voter().term() > term;
            let leader = ctx.raft.leader().filter(|leader| *leader != from || is_news);
            match leader.cloned() {
                Some(leader) if leader != *ctx.raft.me() => self.forward(leader, waiting, ctx),
                // This node leads now, so the news would never come.
                Some(_) => {
                    let Waiting { client, deadline, request } = waiting;
                    self.serve(Origin::Client(client), deadline, request, ctx);
                }
                None => self.forwards.enqueue(waiting),
            }
        } else if let Answer::Found { revision, .. } = answer
            && let Request::Read { level: ReadLevel::Local, .. } = waiting.request
        {
            self.follower_reads.relayed(revision);
            ctx.answer(waiting.client, answer);
        } else if let Answer::Found { found: Found::Revision, revision } = answer
            && waiting.request != leader_request(&waiting.request)
        {
            self.follower_reads.leader_revision(asked_at, revision, waiting, ctx);
        } else {
            ctx.answer(waiting.client, answer);
        }
    }

    /// If a leader is known, forwards the queued requests.
    pub(crate) fn forward_queued(&mut self, ctx: &mut RequestContext<'_>) {
        let Some(leader) = ctx.raft.leader().cloned() else { return };
        self.forwards.take_back(ctx.now, &leader);
        for waiting in self.forwards.take_queued() {
            if leader == *ctx.raft.me() {
                let Waiting { client, deadline, request } = waiting;
                self.serve(Origin::Client(client), deadline, request, ctx);
            } else {
                self.forward(leader.clone(), waiting, ctx);
            }
        }
    }

    /// The stream to `peer` broke. The requests forwarded to it may or may not have taken effect.
    pub(crate) fn peer_lost(&mut self, peer: &NodeId, ctx: &mut RequestContext<'_>) {
        self.levels.drop_waits_of(peer, &mut self.pending);
        for waiting in self.forwards.lost(peer) {
            if waiting.request.mutates() && !mutant!("forward-retried-blindly") {
                let answer = Answer::Unknown(UnknownOutcome::ForwardLost);
                ctx.answer(waiting.client, answer);
            } else {
                self.forwards.enqueue(waiting);
            }
        }
        self.forward_queued(ctx);
    }
}
