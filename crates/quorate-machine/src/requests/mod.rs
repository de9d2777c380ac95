//! [`Requests`]: the client requests at a node. Each one ends as ok, failed or unknown by its deadline.
//!
//! A follower serves the reads that it can, and forwards everything else. A leader keeps a request pending until its
//! entry is applied and has reached its consistency level, or until its read is safe to serve.

mod admission;
mod consistency_levels;
pub(crate) mod context;
mod entry_holders;
mod follower_reads;
mod forwarding;
mod pending;
mod queued_commands;
pub(crate) mod read_view;
pub(crate) mod rolled_back_writes;
mod second_copy;
pub(crate) mod state_size_limit;

use std::time::Duration;

use quorate_core::{
    Change, ChangeRefused, Entry, Instant, LogId, LogIndex, NodeId, Outbox, Payload,
    RolledBackEntries, mutant,
};
use quorate_dist_state::{
    Answer, Command, Failure, Found, Limits, Op, ReadLevel, Rejection, Reply, Request,
    UnknownOutcome,
};
use quorate_replication::{
    self as replication, ConsistencyLevel, ProposalId, ProposeRefused, ReadId,
};

use crate::cluster::format_activation::{activate_next_format, can_be_read, why_held};
use crate::cluster::state_machine_activation::{StateMachineActivation, Step};
use crate::cluster::vote_transfer::VOTE_MOVES_MAX;
use crate::effect::Effect;
use crate::message::{FORWARD_LANE, PeerMessage};
use crate::replica::raft::RaftReplica;
use crate::replica::witness::for_witness;
use crate::request_id::RequestId;
use crate::requests::admission::{is_upkeep, level_of, may_read, may_write};
use crate::requests::consistency_levels::Levels;
use crate::requests::context::RequestContext;
use crate::requests::follower_reads::{FollowerReads, leader_request};
use crate::requests::forwarding::{Expired, Forwards, Sent, Waiting};
use crate::requests::pending::{Open, Origin, Pending, Placed, Stage};
use crate::requests::queued_commands::propose_queued;
use crate::requests::read_view::ReadView;
use crate::requests::rolled_back_writes::RolledBackWrites;
use crate::requests::second_copy::{SecondCopies, awaits_second_copy};
use crate::requests::state_size_limit::STATE_BYTES_MAX;

/// How many requests a leader keeps open.
const OPEN_MAX: usize = 65_536;

/// A command behind more work than this would probably miss the default deadline of 5 s.
const QUEUED_WORK_MAX: Duration = Duration::from_secs(4);

/// How much before its deadline the leader answers a forwarded request that waits for copies, so
/// that the list of missing nodes still reaches the client.
const ANSWER_WITHIN: Duration = Duration::from_millis(50);

/// The open requests, sorted by the event that each awaits.
#[derive(Debug)]
pub(crate) struct Requests {
    limits: Limits,
    pending: Pending,
    levels: Levels,
    second_copies: SecondCopies,
    forwards: Forwards,
    follower_reads: FollowerReads,
    /// The requests that wait for the end of a leadership transfer, by number.
    transfers: Vec<u64>,
    rolled_back: RolledBackWrites,
    activation: StateMachineActivation,
}

impl Requests {
    /// No requests yet. `rejected` are the rolled-back writes on the disk. Writes that cannot be proposed yet
    /// take at most `held_bytes_max` bytes. The numbers of forwarded requests begin after `first_forward`.
    pub(crate) fn new(
        limits: Limits,
        held_bytes_max: usize,
        rejected: &[RolledBackEntries],
        first_forward: u64,
    ) -> Self {
        Self {
            limits,
            pending: Pending::new(held_bytes_max),
            levels: Levels::default(),
            second_copies: SecondCopies::default(),
            forwards: Forwards::new(first_forward),
            follower_reads: FollowerReads::default(),
            transfers: Vec::new(),
            rolled_back: RolledBackWrites::recovered(rejected),
            activation: StateMachineActivation::default(),
        }
    }

    /// How many requests are open at this leader.
    pub(crate) fn open(&self) -> usize {
        self.pending.len()
    }

    /// Whether the outcome of a request is open.
    pub(crate) fn has_open(&self) -> bool {
        self.forwards.has_sent() || self.open() > 0
    }

    pub(crate) fn deadline(&self, raft: &RaftReplica) -> Option<Instant> {
        let reads_at = if raft.replicator().has_diverged() {
            None
        } else {
            self.pending.reads_resume_at(raft.applier().applied().index)
        };
        [
            self.pending.deadline(),
            reads_at,
            self.forwards.deadline(),
            self.follower_reads.deadline(),
        ]
        .into_iter()
        .flatten()
        .min()
    }

    pub(crate) fn read_view(&self, raft: &RaftReplica) -> Option<ReadView> {
        if !raft.has_state() {
            return None;
        }
        let freshness = self.follower_reads.freshness(raft)?;
        Some(ReadView::new(raft, freshness, self.limits.clone()))
    }

    /// This node leads from now on.
    pub(crate) fn led(&mut self, ctx: &mut RequestContext<'_>) {
        self.levels.led(ctx.now);
        self.forward_queued(ctx);
    }

    /// Before the log drops `entries`: stores the writes among them.
    pub(crate) fn rolled_back(&mut self, entries: RolledBackEntries, ctx: &mut RequestContext<'_>) {
        self.rolled_back.keep(entries, ctx.raft, ctx.out);
    }

    /// A request of a client of this node.
    pub(crate) fn requested(
        &mut self,
        client: RequestId,
        deadline: Instant,
        request: Request,
        ctx: &mut RequestContext<'_>,
    ) {
        if ctx.leadership.is_stopping() {
            return ctx.answer(client, Answer::Failed(Failure::Stopping));
        }
        let request = if ctx.raft.has_state() { request } else { for_witness(request) };
        if let Request::Read { query, .. } = &request
            && let Err(failure) = may_read(query, &self.limits)
        {
            return ctx.answer(client, Answer::Failed(failure));
        }
        if let Request::Read { query, level } = &request
            && let Some(found) = self.follower_reads.read_locally(ctx.now, query, *level, ctx.raft)
        {
            return ctx.answer(client, found);
        }
        if let Request::Rejected { settled } = &request {
            let batches = self.rolled_back.list(*settled, ctx.raft, ctx.out);
            return ctx.answer(client, Answer::Rejected(batches));
        }
        // Every leader would refuse this command, so save the round trip.
        if let Request::Write { command, .. } = &request
            && let Err(failure) = may_write(command, &self.limits, &self.activation, ctx)
        {
            return ctx.answer(client, Answer::Failed(failure));
        }
        // This also holds for a leader: if it was deposed unnoticed, its state may lag behind
        // `seen`.
        if let Request::Read { query, level: ReadLevel::Session { seen } } = request {
            return self.follower_reads.read_at(client, deadline, query, seen, ctx);
        }
        if ctx.raft.is_leading() {
            return self.serve(Origin::Client(client), deadline, request, ctx);
        }
        let waiting = Waiting { client, deadline, request };
        if self.forwards.is_full_for(&waiting.request) {
            return ctx.answer(client, Answer::Failed(Failure::Overloaded));
        }
        match ctx.raft.leader().cloned() {
            Some(leader) => self.forward(leader, waiting, ctx),
            None => self.forwards.enqueue(waiting),
        }
    }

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

    /// Serves a request as leader.
    pub(crate) fn serve(
        &mut self,
        origin: Origin,
        deadline: Instant,
        request: Request,
        ctx: &mut RequestContext<'_>,
    ) {
        if self.pending.len() >= OPEN_MAX {
            return ctx.reply(origin, Answer::Failed(Failure::Overloaded));
        }
        // A diverged node leads only until another voter can, and must not answer from its state.
        let needs_no_state = matches!(request, Request::HandOver { .. } | Request::Change(_));
        if ctx.raft.is_diverged() && !needs_no_state {
            return match origin {
                Origin::Client(client) if !self.forwards.is_full_for(&request) => {
                    self.forwards.enqueue(Waiting { client, deadline, request });
                }
                Origin::Client(_) => ctx.reply(origin, Answer::Failed(Failure::Overloaded)),
                Origin::Peer { .. } => ctx.reply(origin, Answer::Failed(Failure::NotLeading)),
            };
        }
        match request {
            Request::Write { command, level } => self.write(origin, deadline, command, level, ctx),
            Request::Change(change) => {
                let members = ctx.members();
                let named = members.naming_disk(change);
                let checked =
                    named.and_then(|change| members.keeps_quorum(&change).map(|()| change));
                let change = match checked {
                    Ok(change) => change,
                    Err(why) => return ctx.reply(origin, Answer::Failed(Failure::Change(why))),
                };
                let id = ProposalId(self.pending.add(origin, deadline, Stage::Changing));
                ctx.raft.replicate(ctx.now, replication::Input::Change { id, change });
            }
            Request::HandOver { to } => {
                match ctx.leadership.requested(ctx.now, to, ctx.raft, ctx.peers) {
                    Some(answer) => ctx.reply(origin, answer),
                    None => {
                        let number = self.pending.add(origin, deadline, Stage::Transferring);
                        self.transfers.push(number);
                    }
                }
            }
            Request::AwaitLevel { log_id, level } => {
                let awaited = (log_id, level);
                self.levels.await_level(origin, deadline, awaited, &mut self.pending, ctx);
            }
            Request::WriteStatus { log_id } => {
                let status = entry_holders::write_status(ctx.raft, log_id);
                ctx.reply(origin, Answer::Status(status));
            }
            Request::Replicas => {
                let leader = ctx.raft.me().clone();
                let replicas = ctx.raft.replicas(ctx.now);
                ctx.reply(origin, Answer::Replicas { leader, replicas });
            }
            Request::Rejected { settled } => {
                let batches = self.rolled_back.list(settled, ctx.raft, ctx.out);
                ctx.reply(origin, Answer::Rejected(batches));
            }
            Request::Read { query, level: ReadLevel::Local } => {
                ctx.reply(origin, ctx.raft.state().find(&query));
            }
            Request::Read { query, level: ReadLevel::Dirty } => {
                ctx.reply(origin, ctx.raft.state().find_ahead(&query, ctx.raft.log()));
            }
            // A lease read is the cheapest proof that the state is fresh enough.
            Request::Read { query, level: ReadLevel::Lease | ReadLevel::Bounded { .. } } => {
                let id = ReadId(self.pending.add(origin, deadline, Stage::Reading(query)));
                ctx.raft.replicate(ctx.now, replication::Input::LeaseRead { id });
            }
            // Session reads are answered by the node that the client asked; a forwarded one is
            // served as linearizable.
            Request::Read { query, level: ReadLevel::Linearizable | ReadLevel::Session { .. } } => {
                let id = ReadId(self.pending.add(origin, deadline, Stage::Reading(query)));
                ctx.raft.replicate(ctx.now, replication::Input::Read { id });
            }
        }
    }

    fn write(
        &mut self,
        origin: Origin,
        deadline: Instant,
        command: Command,
        level: ConsistencyLevel,
        ctx: &mut RequestContext<'_>,
    ) {
        let level = level_of(&command, level);
        // A retry of a command that took effect must not fail with "nothing was written".
        let store = ctx.raft.applier().store();
        let is_retry = command.tag.is_some_and(|tag| store.is_answered(&tag));
        if let Err(failure) = may_write(&command, &self.limits, &self.activation, ctx) {
            return ctx.reply(origin, Answer::Failed(failure));
        }
        if !is_retry && let Err(failure) = self.can_hold(&command.op, level, ctx) {
            return ctx.reply(origin, Answer::Failed(failure));
        }
        let is_command = command.op.state_machine_op().is_some();
        let state = ctx.raft.state();
        let is_queue_full = state.commands().time_with(self.pending.queued()) >= QUEUED_WORK_MAX;
        let has_room = state.lag().admits(is_retry || is_upkeep(&command.op))
            && (is_retry || !is_command || !is_queue_full);
        if !has_room {
            return ctx.reply(origin, Answer::Failed(Failure::Overloaded));
        }
        let Ok(bytes) = quorate_wire::encode(&command) else {
            return ctx.reply(origin, Answer::Failed(Failure::Overloaded));
        };
        let is_transferring = ctx.raft.is_transferring() && !mutant!("proposes-while-handing-over");
        let may_propose = !is_transferring && can_be_read(&command.op, ctx.raft);
        let must_queue = is_command && !is_retry && !state.commands().has_room();
        if may_propose && !must_queue {
            let id = ProposalId(self.pending.add(origin, deadline, Stage::Offered(level)));
            ctx.raft.propose(ctx.now, id, bytes.into(), is_command);
        } else if self.pending.has_room_for(bytes.len()) {
            let held = Stage::Held { command, level, bytes: bytes.len() };
            let number = self.pending.add(origin, deadline, held);
            if may_propose {
                self.pending.enqueue(number);
            }
        } else {
            ctx.reply(origin, Answer::Failed(Failure::Overloaded));
        }
    }

    /// See [`propose_queued`].
    pub(crate) fn propose_queued(&mut self, ctx: &mut RequestContext<'_>) -> bool {
        propose_queued(&mut self.pending, ctx)
    }

    /// Serves the writes that waited for the end of a leadership transfer, or for a format.
    pub(crate) fn serve_held(&mut self, ctx: &mut RequestContext<'_>) {
        for Open { origin, deadline, stage } in self.pending.take_held() {
            if let Stage::Held { command, level, .. } = stage {
                self.serve(origin, deadline, Request::Write { command, level }, ctx);
            }
        }
    }

    /// Checks that the state has room for `op`, and that the nodes which `level` needs can be
    /// reached.
    fn can_hold(
        &self,
        op: &Op,
        level: ConsistencyLevel,
        ctx: &RequestContext<'_>,
    ) -> Result<(), Failure> {
        let has_room = ctx.raft.applier().store().has_room_for(op, STATE_BYTES_MAX);
        has_room.map_err(Failure::Rejected)?;
        self.levels.reaches_all(ctx.now, level, ctx.raft)
    }

    fn forward(&mut self, to: NodeId, waiting: Waiting, ctx: &mut RequestContext<'_>) {
        let wait = waiting.deadline.since(ctx.now);
        // The leader answers slightly before the deadline, so that the client learns which copies
        // are missing, or that a member has an older release.
        let may_be_held =
            matches!(&waiting.request, Request::Write { command, .. } if command.op.format() > 2);
        let margin = if waiting.request.waits_for_copies() || may_be_held {
            ANSWER_WITHIN.min(wait / 4)
        } else {
            Duration::ZERO
        };
        let wait_ms = u32::try_from((wait - margin).as_millis()).unwrap_or(u32::MAX);
        let request = leader_request(&waiting.request);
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

    /// The proposal or change `number` was appended at `at`.
    pub(crate) fn placed(&mut self, number: u64, at: LogId, ctx: &RequestContext<'_>) {
        self.levels.placed(number, at, &mut self.pending, ctx.raft);
    }

    /// The log refused the proposal: it has no effect, now or later.
    pub(crate) fn refused(
        &mut self,
        number: u64,
        why: &ProposeRefused,
        ctx: &mut RequestContext<'_>,
    ) {
        let Some(open) = self.pending.remove(number) else { return };
        let failure = match why {
            ProposeRefused::NotLeading | ProposeRefused::LeadershipTransfer => Failure::NotLeading,
            _ => Failure::Overloaded,
        };
        self.fail_or_retry(open, failure, ctx);
    }

    /// The log refused the change; `why` is `None` if this node does not lead.
    pub(crate) fn change_refused(
        &mut self,
        number: u64,
        why: Option<ChangeRefused>,
        ctx: &mut RequestContext<'_>,
    ) {
        let Some(open) = self.pending.remove(number) else { return };
        let failure = why.map_or(Failure::NotLeading, Failure::Change);
        self.fail_or_retry(open, failure, ctx);
    }

    pub(crate) fn read_refused(&mut self, number: u64, ctx: &mut RequestContext<'_>) {
        if let Some(open) = self.pending.remove(number) {
            // A leader refuses reads only when too many wait.
            let leads = ctx.raft.is_leading();
            let failure = if leads { Failure::Overloaded } else { Failure::NotLeading };
            self.fail_or_retry(open, failure, ctx);
        }
    }

    /// Queues a read that this node could no longer serve as leader for the next leader, and fails
    /// any other request.
    fn fail_or_retry(&mut self, open: Open, failure: Failure, ctx: &mut RequestContext<'_>) {
        match open {
            Open { origin: Origin::Client(client), deadline, stage: Stage::Reading(query) }
                if failure == Failure::NotLeading && !self.forwards.is_full() =>
            {
                let request = Request::Read { query, level: ReadLevel::Linearizable };
                self.forwards.enqueue(Waiting { client, deadline, request });
            }
            Open { origin, .. } => ctx.reply(origin, Answer::Failed(failure)),
        }
    }

    /// An entry was applied: answers the request that proposed it.
    pub(crate) fn committed(
        &mut self,
        entry: &Entry,
        applied: Option<Reply>,
        ctx: &mut RequestContext<'_>,
    ) {
        if let Some(changes) = ctx.raft.take_changes() {
            ctx.out.push(Effect::Changed(changes));
        }
        let id = entry.id;
        if let Payload::Configuration(configuration) = &entry.payload {
            self.levels.members_changed(id.index, configuration);
        }
        let Some(Placed { at: placed, number, open }) = self.pending.take_placed(id.index) else {
            return;
        };
        let keeps_waiting = placed == id && !matches!(applied, None | Some(Reply::Rejected(_)));
        if !keeps_waiting {
            self.levels.stop_waiting(placed.index, number);
        }
        let answer = match applied {
            // Another leader's entry has this index, so the proposed one will never be committed.
            _ if placed != id => Answer::Failed(Failure::NotLeading),
            Some(Reply::Rejected(rejection)) => rejected(rejection),
            Some(reply) => {
                let stage = match open.stage {
                    Stage::Proposed { wants: Some(ConsistencyLevel::Strong), .. } => {
                        Stage::Applied { at: id, reply }
                    }
                    Stage::Proposed { wants: Some(ConsistencyLevel::Quorum), .. }
                        if awaits_second_copy(id.index, ctx.raft, ctx.leadership) =>
                    {
                        self.second_copies.wait(id.index, number);
                        Stage::Confirmed { at: id, reply }
                    }
                    _ => {
                        let answer = entry_holders::confirmed(ctx.raft, id, reply);
                        return ctx.reply(open.origin, answer);
                    }
                };
                return self.pending.put_back(number, Open { stage, ..open });
            }
            None => match &entry.payload {
                Payload::Configuration(configuration) => {
                    Answer::Changed { at: id, configuration: configuration.clone() }
                }
                Payload::Noop
                | Payload::LeaseEnded
                | Payload::Compare(_)
                | Payload::Command(_)
                | Payload::Withheld
                | Payload::Format3
                | Payload::Format4 => Answer::Failed(Failure::Overloaded),
            },
        };
        ctx.reply(open.origin, answer);
    }

    /// The read `number` may be served once `index` is applied.
    pub(crate) fn readable(&mut self, number: u64, index: LogIndex, ctx: &mut RequestContext<'_>) {
        self.pending.readable(number, index);
        self.serve_reads(ctx);
    }

    /// The state has changed.
    pub(crate) fn state_changed(&mut self, ctx: &mut RequestContext<'_>) {
        self.rolled_back.check(ctx.raft, ctx.out);
        self.serve_reads(ctx);
        self.follower_reads.serve(ctx);
    }

    /// Answers the reads that waited for an applied index.
    pub(crate) fn serve_reads(&mut self, ctx: &mut RequestContext<'_>) {
        if ctx.raft.replicator().has_diverged() {
            return;
        }
        let applied = ctx.raft.applier().applied().index;
        while let Some(open) = self.pending.take_readable(ctx.now, applied) {
            if let Stage::Reading(query) = &open.stage {
                let answer = ctx.raft.state().find(query);
                self.pending.found(ctx.now, answer.bytes());
                ctx.reply(open.origin, answer);
            }
        }
    }

    /// This node lost its leadership. Its uncommitted entries may still be committed by the next
    /// leader.
    pub(crate) fn deposed(&mut self, ctx: &mut RequestContext<'_>) {
        self.levels.clear();
        self.second_copies.clear();
        for open in self.pending.take_all() {
            let answer = match open.stage {
                Stage::Held { command, level, .. } => {
                    let request = Request::Write { command, level };
                    self.requeue(open.origin, open.deadline, request, ctx);
                    continue;
                }
                Stage::Awaiting { at: log_id, level } => {
                    let request = Request::AwaitLevel { log_id, level };
                    self.requeue(open.origin, open.deadline, request, ctx);
                    continue;
                }
                Stage::Proposed { .. } if mutant!("deposed-called-failed") => {
                    Answer::Failed(Failure::NotLeading)
                }
                // The joint configuration is in the log: the next leader may complete the change.
                Stage::Changing => Answer::Unknown(UnknownOutcome::Deposed { at: None }),
                Stage::Proposed { at, .. } | Stage::Applied { at, .. } => {
                    Answer::Unknown(UnknownOutcome::Deposed { at: Some(at) })
                }
                Stage::Confirmed { at, reply } => entry_holders::confirmed(ctx.raft, at, reply),
                Stage::Offered(_) | Stage::Reading(_) | Stage::Transferring => {
                    Answer::Failed(Failure::NotLeading)
                }
            };
            ctx.reply(open.origin, answer);
        }
        // If the next leader is known already, no later event would forward the queue.
        self.forward_queued(ctx);
    }

    /// Queues a request on which no leader has acted for the next leader.
    fn requeue(
        &mut self,
        origin: Origin,
        deadline: Instant,
        request: Request,
        ctx: &mut RequestContext<'_>,
    ) {
        let failure = match origin {
            Origin::Client(_) if ctx.leadership.is_stopping() => Failure::Stopping,
            Origin::Client(_) if self.forwards.is_full() => Failure::Overloaded,
            Origin::Client(client) => {
                return self.forwards.enqueue(Waiting { client, deadline, request });
            }
            Origin::Peer { .. } => Failure::NotLeading,
        };
        ctx.reply(origin, Answer::Failed(failure));
    }

    /// Answers all requests that have reached their deadline.
    pub(crate) fn expire(&mut self, ctx: &mut RequestContext<'_>) {
        while let Some((number, open)) = self.pending.take_expired(ctx.now) {
            let answer = match open.stage {
                Stage::Reading(_) => Answer::Failed(Failure::NoQuorum),
                Stage::Offered(_) | Stage::Proposed { .. } if mutant!("deadline-called-failed") => {
                    Answer::Failed(Failure::NoQuorum)
                }
                Stage::Proposed { at, wants: Some(wants) } => {
                    self.levels.indeterminate(number, at, wants, false, ctx.raft)
                }
                Stage::Applied { at, .. } => {
                    self.levels.indeterminate(number, at, ConsistencyLevel::Strong, true, ctx.raft)
                }
                Stage::Confirmed { at, reply } => entry_holders::confirmed(ctx.raft, at, reply),
                Stage::Awaiting { at, level } => {
                    self.levels.indeterminate(number, at, level, false, ctx.raft)
                }
                Stage::Offered(_)
                | Stage::Changing
                | Stage::Proposed { wants: None, .. }
                | Stage::Transferring => Answer::Unknown(UnknownOutcome::Deadline),
                Stage::Held { command, .. } => {
                    Answer::Failed(why_held(&command.op, ctx.raft, ctx.peers))
                }
            };
            ctx.reply(open.origin, answer);
        }
        for Expired { waiting, was_sent } in self.forwards.expired(ctx.now) {
            let may_have_effect =
                was_sent && waiting.request.mutates() && !mutant!("sent-called-failed");
            let answer = if !may_have_effect {
                Answer::Failed(Failure::NoLeader)
            } else if waiting.deadline > ctx.now {
                // The former leader did not respond. It may have committed the write, so this node must not
                // send it again: a refusal of the second attempt would hide the effect of the first one.
                Answer::Unknown(UnknownOutcome::Deposed { at: None })
            } else {
                Answer::Unknown(UnknownOutcome::Deadline)
            };
            ctx.answer(waiting.client, answer);
        }
        self.follower_reads.expire(ctx);
    }

    /// The node is stopping: fails the requests that have had no effect.
    pub(crate) fn stop(&mut self, ctx: &mut RequestContext<'_>) {
        self.follower_reads.stop(ctx);
        for waiting in self.forwards.take_without_effect() {
            ctx.answer(waiting.client, Answer::Failed(Failure::Stopping));
        }
    }

    /// Answers the requests that have reached their level.
    pub(crate) fn answer_levels(&mut self, ctx: &mut RequestContext<'_>) {
        self.levels.answer_eventual(&mut self.pending, ctx);
        self.second_copies.answer(&mut self.pending, ctx);
        self.levels.answer_strong(&mut self.pending, ctx);
    }

    /// A transfer of leadership ended.
    pub(crate) fn transfer_ended(&mut self, answer: &Answer, ctx: &mut RequestContext<'_>) {
        for number in std::mem::take(&mut self.transfers) {
            if let Some(open) = self.pending.remove(number) {
                ctx.reply(open.origin, answer.clone());
            }
        }
    }

    /// Activates each format that every member can read, and then serves the writes that waited for one.
    pub(crate) fn activate_formats(&mut self, ctx: &mut RequestContext<'_>) {
        let mut has_activated = false;
        while activate_next_format(ctx.now, ctx.raft, ctx.peers) {
            has_activated = true;
        }
        if has_activated {
            self.serve_held(ctx);
        }
    }

    /// Activates the program's state machine when every member runs it, and serves the commands that
    /// waited for it. Returns whether it acted.
    pub(crate) fn activate_state_machine(&mut self, ctx: &mut RequestContext<'_>) -> bool {
        let step = self.activation.step(ctx.now, ctx.raft, ctx.peers);
        if step == Step::Activated {
            self.serve_held(ctx);
        }
        step != Step::None
    }

    pub(crate) const fn activation(&self) -> &StateMachineActivation {
        &self.activation
    }

    /// Reports the nodes with another state machine.
    pub(crate) fn report_other_state_machines(&mut self, ctx: &mut RequestContext<'_>) {
        self.activation.report_others(ctx.raft, ctx.peers, ctx.out);
    }
}

/// The answer to a refusal by the state machine. If the session is gone, nothing proves whether an
/// earlier try took effect.
const fn rejected(rejection: Rejection) -> Answer {
    if rejection.is_unknown() {
        Answer::Unknown(UnknownOutcome::Session(rejection))
    } else {
        Answer::Failed(Failure::Rejected(rejection))
    }
}
