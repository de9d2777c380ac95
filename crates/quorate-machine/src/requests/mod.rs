//! [`Requests`]: the client requests at a node. Each one ends as ok, failed or unknown by its deadline.
//!
//! A follower serves the reads that it can, and forwards everything else. A leader keeps a request pending until its
//! entry is applied and has reached its consistency level, or until its read is safe to serve.

mod admission;
mod consistency_levels;
pub(crate) mod context;
mod deadlines;
mod early_acknowledgements;
mod entry_holders;
mod follower_reads;
mod forwarding;
mod key_expiry;
mod leadership_loss;
pub(crate) mod long_counts;
mod pending;
mod queued_commands;
pub(crate) mod read_confirmation;
pub(crate) mod read_view;
pub(crate) mod rolled_back_writes;
mod second_copy;
mod stall_check;
pub(crate) mod state_size_limit;
mod writes;

use std::time::Duration;

use quorate_core::{ChangeRefused, Instant, LogIndex, RolledBackEntries};
use quorate_kv::{Answer, Failure, Limits, Query, ReadLevel, Request, Revision};
use quorate_replication::internal::confirmed_read_index;
use quorate_replication::{self as replication, ConsistencyLevel, ProposalId, ReadId};

use crate::cluster::format_activation::activate_next_format;
use crate::cluster::state_machine_activation::{StateMachineActivation, Step};
use crate::memory_limit::MemoryLimit;
use crate::replica::raft::RaftReplica;
use crate::replica::witness::for_witness;
use crate::request_id::RequestId;
use crate::requests::admission::{may_read, may_write};
use crate::requests::consistency_levels::Levels;
use crate::requests::context::RequestContext;
use crate::requests::early_acknowledgements::EarlyAcknowledgements;
use crate::requests::follower_reads::FollowerReads;
use crate::requests::forwarding::{Forwards, Waiting};
use crate::requests::key_expiry::KeyExpiry;
use crate::requests::pending::{Open, Origin, Pending, Stage};
use crate::requests::read_confirmation::confirmed_term;
use crate::requests::read_view::ReadView;
use crate::requests::rolled_back_writes::RolledBackWrites;
use crate::requests::second_copy::SecondCopies;
use crate::requests::stall_check::StallCheck;

/// How many requests a leader keeps open.
const OPEN_MAX: usize = 65_536;

/// The open requests, sorted by the event that each awaits.
#[derive(Debug)]
pub(crate) struct Requests {
    limits: Limits,
    memory_limit: Option<MemoryLimit>,
    pending: Pending,
    levels: Levels,
    second_copies: SecondCopies,
    stall_check: StallCheck,
    forwards: Forwards,
    follower_reads: FollowerReads,
    /// The requests that wait for the end of a leadership transfer, by number.
    transfers: Vec<u64>,
    acknowledged: EarlyAcknowledgements,
    rolled_back: RolledBackWrites,
    activation: StateMachineActivation,
    key_expiry: KeyExpiry,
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
            memory_limit: None,
            pending: Pending::new(held_bytes_max),
            levels: Levels::default(),
            second_copies: SecondCopies::default(),
            stall_check: StallCheck::default(),
            forwards: Forwards::new(first_forward),
            follower_reads: FollowerReads::default(),
            transfers: Vec::new(),
            acknowledged: EarlyAcknowledgements::default(),
            rolled_back: RolledBackWrites::recovered(rejected),
            activation: StateMachineActivation::default(),
            key_expiry: KeyExpiry::default(),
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
            self.key_expiry.deadline(raft),
        ]
        .into_iter()
        .flatten()
        .min()
    }

    pub(crate) fn read_view(&self, raft: &RaftReplica) -> Option<ReadView> {
        let freshness = self.follower_reads.freshness(raft)?;
        Some(ReadView::new(raft, freshness, self.limits.clone()))
    }

    /// This node leads from now on.
    pub(crate) fn led(&mut self, ctx: &mut RequestContext<'_>) {
        self.levels.led(ctx.now);
        self.stall_check.end(ctx.raft);
        self.acknowledged.led(ctx.raft.voter().term());
        self.key_expiry.led(ctx.raft);
        self.forward_queued(ctx);
    }

    pub(crate) fn peer_connected(&mut self, ctx: &mut RequestContext<'_>) {
        self.key_expiry.peer_connected(ctx.now);
        self.forward_queued(ctx);
    }

    /// Before the log drops `entries`: stores the writes among them.
    pub(crate) fn rolled_back(&mut self, entries: RolledBackEntries, ctx: &mut RequestContext<'_>) {
        self.rolled_back.keep(entries, &self.acknowledged, ctx.raft, ctx.out);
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
        let request = match request {
            // This is how the Rust API asks for a local read. A witness forwards every read anyway.
            Request::Read { query, level: ReadLevel::Session { seen: Revision::ZERO } }
                if !ctx.raft.is_witness() =>
            {
                Request::Read { query, level: ReadLevel::Local }
            }
            request if ctx.raft.has_state() => request,
            request => for_witness(request),
        };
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
        let needs_no_state =
            matches!(request, Request::TransferLeadership { .. } | Request::Change(_));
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
                let checked = named.and_then(|change| {
                    members.keeps_quorum(&change)?;
                    members.keeps_multi_master_data(&change)?;
                    Ok(change)
                });
                let change = match checked {
                    Ok(change) => change,
                    Err(why) => return ctx.reply(origin, Answer::Failed(Failure::Change(why))),
                };
                let id = ProposalId(self.pending.add(origin, deadline, Stage::Changing));
                ctx.raft.replicate(ctx.now, replication::Input::Change { id, change });
            }
            Request::TransferLeadership { to } => {
                match ctx.leadership.requested(ctx.now, to, ctx.raft, ctx.peers) {
                    Some(answer) => ctx.reply(origin, answer),
                    None => {
                        let number = self.pending.add(origin, deadline, Stage::Transferring);
                        self.transfers.push(number);
                    }
                }
            }
            Request::AwaitLevel { log_id, level } => {
                if level == ConsistencyLevel::Eventual && ctx.raft.log().holds(log_id) {
                    self.acknowledged.add(log_id);
                }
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
            Request::Read { query, level: ReadLevel::Local } => match origin {
                Origin::Client(client) => {
                    self.follower_reads.read_when_caught_up(client, deadline, query, ctx);
                }
                Origin::Peer { .. } => ctx.reply(origin, ctx.raft.find(ctx.now, &query)),
            },
            Request::Read { query, level: ReadLevel::Dirty } => {
                let time = ctx.raft.replicator().cluster_time(ctx.now);
                ctx.reply(origin, ctx.raft.state().find_ahead(&query, ctx.raft.log(), time));
            }
            // A lease read is the cheapest proof that the state is fresh enough.
            Request::Read { query, level: ReadLevel::Lease | ReadLevel::Bounded { .. } } => {
                let stage = Stage::Reading { query, arrived: ctx.now };
                let id = ReadId(self.pending.add(origin, deadline, stage));
                ctx.raft.replicate(ctx.now, replication::Input::LeaseRead { id });
            }
            // The node that the client asked answers session reads, so one that arrives here is a linearizable read
            // with a confirmation.
            Request::Read {
                query,
                level: level @ (ReadLevel::Linearizable | ReadLevel::Session { .. }),
            } => {
                self.read_linearizably(origin, deadline, query, level, ctx);
            }
        }
    }

    fn read_linearizably(
        &mut self,
        origin: Origin,
        deadline: Instant,
        query: Query,
        level: ReadLevel,
        ctx: &mut RequestContext<'_>,
    ) {
        let index = match (&origin, confirmed_term(level)) {
            (Origin::Peer { node, .. }, Some(term)) => {
                confirmed_read_index(ctx.raft.replicator(), node, term)
            }
            _ => None,
        };
        let number = self.pending.add(origin, deadline, Stage::Reading { query, arrived: ctx.now });
        match index {
            Some(index) => self.readable(number, index, ctx),
            None => ctx.raft.replicate(ctx.now, replication::Input::Read { id: ReadId(number) }),
        }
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
        if number == StallCheck::READ {
            return self.end_stall_check(ctx);
        }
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
            Open {
                origin: Origin::Client(client),
                deadline,
                stage: Stage::Reading { query, .. },
            } if failure == Failure::NotLeading && !self.forwards.is_full() => {
                let request = Request::Read { query, level: ReadLevel::Linearizable };
                self.forwards.enqueue(Waiting { client, deadline, request });
            }
            Open { origin, .. } => ctx.reply(origin, Answer::Failed(failure)),
        }
    }

    /// The read `number` may be served once `index` is applied.
    pub(crate) fn readable(&mut self, number: u64, index: LogIndex, ctx: &mut RequestContext<'_>) {
        if number == StallCheck::READ {
            return self.end_stall_check(ctx);
        }
        self.pending.readable(number, index);
        self.serve_reads(ctx);
    }

    /// The state has changed.
    pub(crate) fn state_changed(&mut self, ctx: &mut RequestContext<'_>) {
        self.acknowledged.forget_up_to(ctx.raft.applier().applied());
        self.rolled_back.check(ctx.raft, ctx.out);
        if self.key_expiry.releases_reads(ctx.raft) {
            self.pending.resume_reads();
        }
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
            if let Stage::Reading { query, arrived } = &open.stage {
                let finding = ctx.raft.find(ctx.now, query);
                self.pending.found(ctx.now, finding.bytes());
                if self.key_expiry.may_return(query, &finding, *arrived, ctx) {
                    ctx.reply(open.origin, finding);
                } else {
                    self.pending.postpone_read(open);
                }
            }
        }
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
        self.levels.answer_eventual(&mut self.pending, &mut self.acknowledged, ctx);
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

    /// Expires keys, and serves the writes that waited until this leader could. Returns whether it acted.
    pub(crate) fn expire_keys(&mut self, ctx: &mut RequestContext<'_>) -> bool {
        let has_swept = self.key_expiry.step(ctx);
        let releases_writes = self.key_expiry.releases_writes(ctx);
        if releases_writes {
            self.serve_held(ctx);
        }
        has_swept || releases_writes
    }

    pub(crate) const fn use_wall_clock(&mut self, since_1970: fn() -> Duration) {
        self.key_expiry.use_wall_clock(since_1970);
    }

    pub(crate) const fn activation(&self) -> &StateMachineActivation {
        &self.activation
    }

    /// Reports the nodes with another state machine.
    pub(crate) fn report_other_state_machines(&mut self, ctx: &mut RequestContext<'_>) {
        self.activation.report_others(ctx.raft, ctx.peers, ctx.out);
    }
}
