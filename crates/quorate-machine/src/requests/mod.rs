//! [`Requests`]: the client requests at a node. Each ends as ok, failed or unknown, by its deadline.

mod consistency_levels;
pub(crate) mod context;
mod copies;
mod follower_reads;
mod forwarding;
mod pending;
mod queued_commands;
pub(crate) mod read_view;
pub(crate) mod rolled_back_writes;
mod second_copy;

use std::time::Duration;

use quorate_core::{
    Change, ChangeRefused, Entry, Instant, LogId, LogIndex, NodeId, Outbox, Payload,
    RolledBackEntries, mutant,
};
use quorate_dist_state::{
    Answer, Command, Failure, Found, Limits, LockOp, Op, Query, ReadLevel, Rejection, Reply,
    Request, UnknownOutcome,
};
use quorate_replication::{
    self as replication, ConsistencyLevel, ProposalId, ProposeRefused, ReadId,
};

use crate::cluster::state_machine_activation::{
    Beginning, Step, begin_next_format, can_be_read, why_held,
};
use crate::cluster::vote_transfer::VOTE_MOVES_MAX;
use crate::effect::Effect;
use crate::message::{FORWARD_LANE, PeerMessage};
use crate::replica::raft::RaftReplica;
use crate::replica::witness::for_witness;
use crate::request_id::RequestId;
use crate::requests::consistency_levels::Levels;
use crate::requests::context::Turn;
use crate::requests::follower_reads::{FollowerReads, leader_request};
use crate::requests::forwarding::{Forwards, Sent, Waiting};
use crate::requests::pending::{Open, Origin, Pending, Stage};
use crate::requests::queued_commands::propose_queued;
use crate::requests::read_view::ReadView;
use crate::requests::rolled_back_writes::RolledBackWrites;
use crate::requests::second_copy::{SecondCopies, awaits_second_copy};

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
    beginning: Beginning,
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
            beginning: Beginning::default(),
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
        let applied = raft.applier().applied().index;
        [
            self.pending.deadline(),
            self.pending.reads_go_on_at(applied).filter(|_| !raft.replicator().has_diverged()),
            self.forwards.deadline(),
            self.follower_reads.deadline(),
        ]
        .into_iter()
        .flatten()
        .min()
    }

    pub(crate) fn read_view(&self, raft: &RaftReplica) -> Option<ReadView> {
        let freshness = self.follower_reads.freshness(raft).filter(|_| raft.has_state())?;
        Some(ReadView::new(raft, freshness, self.limits.clone()))
    }

    /// This node leads from now on.
    pub(crate) fn led(&mut self, turn: &mut Turn<'_>) {
        self.levels.led(turn.now);
        self.forward_queued(turn);
    }

    /// Before the log drops `entries`: stores the writes among them.
    pub(crate) fn rolled_back(&mut self, entries: RolledBackEntries, turn: &mut Turn<'_>) {
        self.rolled_back.keep(entries, turn.raft, turn.out);
    }

    /// A request of a client of this node.
    pub(crate) fn requested(
        &mut self,
        client: RequestId,
        deadline: Instant,
        request: Request,
        turn: &mut Turn<'_>,
    ) {
        if turn.leadership.is_stopping() {
            return turn.answer(client, Answer::Failed(Failure::Stopping));
        }
        let request = if turn.raft.has_state() { request } else { for_witness(request) };
        if let Request::Read { query, .. } = &request
            && let Err(failure) = self.may_read(query)
        {
            return turn.answer(client, Answer::Failed(failure));
        }
        if let Request::Read { query, level } = &request
            && let Some(found) =
                self.follower_reads.read_locally(turn.now, query, *level, turn.raft)
        {
            return turn.answer(client, found);
        }
        if let Request::Rejected { settled } = &request {
            let batches = self.rolled_back.list(*settled, turn.raft, turn.out);
            return turn.answer(client, Answer::Rejected(batches));
        }
        // Every leader would refuse this command, so save the round trip.
        if let Request::Write { command, .. } = &request
            && let Err(failure) = self.may_write(command, turn)
        {
            return turn.answer(client, Answer::Failed(failure));
        }
        // This also holds for a leader: if it was deposed unnoticed, its state may lag behind
        // `seen`.
        if let Request::Read { query, level: ReadLevel::Session { seen } } = request {
            return self.follower_reads.read_at((client, deadline), query, seen, turn);
        }
        if turn.raft.is_leading() {
            return self.serve(Origin::Client(client), deadline, request, turn);
        }
        let waiting = Waiting { client, deadline, request };
        if self.forwards.is_full_for(&waiting.request) {
            return turn.answer(client, Answer::Failed(Failure::Overloaded));
        }
        match turn.raft.leader().cloned() {
            Some(leader) => self.forward(leader, waiting, turn),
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
        turn: &mut Turn<'_>,
    ) {
        let origin = Origin::Peer { node, id };
        if turn.raft.is_leading() && !turn.leadership.is_stopping() {
            let deadline = turn.now + Duration::from_millis(wait_ms.into());
            self.serve(origin, deadline, request, turn);
        } else {
            turn.reply(origin, Answer::Failed(Failure::NotLeading));
        }
    }

    /// Serves a request as leader.
    pub(crate) fn serve(
        &mut self,
        origin: Origin,
        deadline: Instant,
        request: Request,
        turn: &mut Turn<'_>,
    ) {
        if self.pending.len() >= OPEN_MAX {
            return turn.reply(origin, Answer::Failed(Failure::Overloaded));
        }
        // A diverged node leads only until another voter can, and must not answer from its state.
        let needs_no_state = matches!(request, Request::HandOver { .. } | Request::Change(_));
        if turn.raft.is_diverged() && !needs_no_state {
            return match origin {
                Origin::Client(client) if !self.forwards.is_full_for(&request) => {
                    self.forwards.enqueue(Waiting { client, deadline, request });
                }
                Origin::Client(_) => turn.reply(origin, Answer::Failed(Failure::Overloaded)),
                Origin::Peer { .. } => turn.reply(origin, Answer::Failed(Failure::NotLeading)),
            };
        }
        match request {
            Request::Write { command, level } => self.write(origin, deadline, command, level, turn),
            Request::Change(change) => {
                let members = turn.members();
                let named = members.naming_disk(change);
                let checked =
                    named.and_then(|change| members.keeps_quorum(&change).map(|()| change));
                let change = match checked {
                    Ok(change) => change,
                    Err(why) => return turn.reply(origin, Answer::Failed(Failure::Change(why))),
                };
                let id = ProposalId(self.pending.add(origin, deadline, Stage::Changing));
                turn.raft.replicate(turn.now, replication::Input::Change { id, change });
            }
            Request::HandOver { to } => {
                match turn.leadership.requested(turn.now, to, turn.raft, turn.peers) {
                    Some(answer) => turn.reply(origin, answer),
                    None => {
                        let number = self.pending.add(origin, deadline, Stage::Transferring);
                        self.transfers.push(number);
                    }
                }
            }
            Request::AwaitLevel { log_id, level } => {
                let awaited = (log_id, level);
                self.levels.await_level(origin, deadline, awaited, &mut self.pending, turn);
            }
            Request::WriteStatus { log_id } => {
                let status = copies::write_status(turn.raft, log_id);
                turn.reply(origin, Answer::Status(status));
            }
            Request::Replicas => {
                let leader = turn.raft.me().clone();
                let replicas = turn.raft.replicas(turn.now);
                turn.reply(origin, Answer::Replicas { leader, replicas });
            }
            Request::Rejected { settled } => {
                let batches = self.rolled_back.list(settled, turn.raft, turn.out);
                turn.reply(origin, Answer::Rejected(batches));
            }
            Request::Read { query, level: ReadLevel::Local } => {
                turn.reply(origin, turn.raft.state().find(&query));
            }
            Request::Read { query, level: ReadLevel::Dirty } => {
                turn.reply(origin, turn.raft.state().find_ahead(&query, turn.raft.log()));
            }
            // A lease read is the cheapest proof that the state is fresh enough.
            Request::Read { query, level: ReadLevel::Lease | ReadLevel::Bounded { .. } } => {
                let id = ReadId(self.pending.add(origin, deadline, Stage::Reading(query)));
                turn.raft.replicate(turn.now, replication::Input::LeaseRead { id });
            }
            // Session reads are answered by the node that the client asked; a forwarded one is
            // served as linearizable.
            Request::Read { query, level: ReadLevel::Linearizable | ReadLevel::Session { .. } } => {
                let id = ReadId(self.pending.add(origin, deadline, Stage::Reading(query)));
                turn.raft.replicate(turn.now, replication::Input::Read { id });
            }
        }
    }

    fn write(
        &mut self,
        origin: Origin,
        deadline: Instant,
        command: Command,
        level: ConsistencyLevel,
        turn: &mut Turn<'_>,
    ) {
        let level = level_of(&command, level);
        // A retry of a command that took effect must not fail with "nothing was written".
        let store = turn.raft.applier().store();
        let is_retry = command.tag.is_some_and(|tag| store.is_answered(&tag));
        let can = || if is_retry { Ok(()) } else { self.can_hold(&command.op, level, turn) };
        if let Err(failure) = self.may_write(&command, turn).and_then(|()| can()) {
            return turn.reply(origin, Answer::Failed(failure));
        }
        let is_command = command.op.state_machine_op().is_some();
        let state = turn.raft.state();
        let is_queue_full = state.commands().time_with(self.pending.queued()) >= QUEUED_WORK_MAX;
        let has_room = state.lag().admits(is_retry || is_upkeep(&command.op))
            && (is_retry || !is_command || !is_queue_full);
        if !has_room {
            return turn.reply(origin, Answer::Failed(Failure::Overloaded));
        }
        let Ok(bytes) = quorate_wire::encode(&command) else {
            return turn.reply(origin, Answer::Failed(Failure::Overloaded));
        };
        let is_transferring =
            turn.raft.is_transferring() && !mutant!("proposes-while-handing-over");
        let may_propose = !is_transferring && can_be_read(&command.op, turn.raft);
        let must_queue = is_command && !is_retry && !state.commands().has_room();
        if may_propose && !must_queue {
            let id = ProposalId(self.pending.add(origin, deadline, Stage::Offered(level)));
            turn.raft.propose(turn.now, id, bytes.into(), is_command);
        } else if self.pending.has_room_for(bytes.len()) {
            let held = Stage::Held { command, level, bytes: bytes.len() };
            let number = self.pending.add(origin, deadline, held);
            if may_propose {
                self.pending.enqueue(number);
            }
        } else {
            turn.reply(origin, Answer::Failed(Failure::Overloaded));
        }
    }

    /// See [`propose_queued`].
    pub(crate) fn propose_queued(&mut self, turn: &mut Turn<'_>) -> bool {
        propose_queued(&mut self.pending, turn)
    }

    /// Checks the limits of keys and values.
    fn may_write(&self, command: &Command, turn: &Turn<'_>) -> Result<(), Failure> {
        self.limits.check(&command.op).map_err(Failure::Rejected)?;
        // An older release could not read the request, and would close the connection.
        let needed = command.op.format();
        if needed > turn.raft.log().format()
            && let Some(leader) = turn.raft.leader().filter(|leader| *leader != turn.raft.me())
            && turn.members().cannot_read(leader, needed)
        {
            return Err(Failure::OlderRelease);
        }
        // The caller can use a lock command of format 3 instead, so do not hold this one until its deadline.
        if matches!(command.op, Op::Lock(LockOp::AcquireCall { .. }))
            && turn.raft.log().format() == 3
            && turn.members().blocks_next_format()
        {
            return Err(Failure::OlderRelease);
        }
        match command.op.state_machine_op() {
            Some(op) => self.beginning.may_run(op, turn.raft, turn.peers),
            // The first command opens a session, and should fail for the same reason as later ones.
            None if matches!(command.op, Op::OpenSession { .. }) => {
                self.beginning.can_join(turn.raft)
            }
            None => Ok(()),
        }
    }

    /// Serves the writes that waited for the end of a leadership transfer, or for a format.
    pub(crate) fn serve_held(&mut self, turn: &mut Turn<'_>) {
        for Open { origin, deadline, stage } in self.pending.take_held() {
            if let Stage::Held { command, level, .. } = stage {
                self.serve(origin, deadline, Request::Write { command, level }, turn);
            }
        }
    }

    /// Checks that the state has room for `op`, and that the nodes which `level` needs can be
    /// reached.
    fn can_hold(&self, op: &Op, level: ConsistencyLevel, turn: &Turn<'_>) -> Result<(), Failure> {
        let has_room = turn.raft.applier().store().has_room_for(op, STATE_BYTES_MAX);
        has_room.map_err(Failure::Rejected)?;
        self.levels.reaches_all(turn.now, level, turn.raft)
    }

    /// Checks the keys of `query` against the limits.
    fn may_read(&self, query: &Query) -> Result<(), Failure> {
        let found = match query {
            Query::Get { key } | Query::Ticket { name: key, .. } => self.limits.check_key(key),
            Query::Range { prefix, after, .. } | Query::Locks { prefix, after } => {
                let after = after.as_ref().map_or(Ok(()), |after| self.limits.check_key(after));
                self.limits.check_key(prefix).and(after)
            }
            Query::Revision => Ok(()),
        };
        found.map_err(Failure::Rejected)
    }

    fn forward(&mut self, to: NodeId, waiting: Waiting, turn: &mut Turn<'_>) {
        let wait = waiting.deadline.since(turn.now);
        // The leader answers slightly before the deadline, so that the client learns which copies
        // are missing, or that a member has an older release.
        let may_be_held =
            matches!(&waiting.request, Request::Write { command, .. } if command.op.format() > 2);
        let back = if waiting.request.waits_for_copies() || may_be_held {
            ANSWER_WITHIN.min(wait / 4)
        } else {
            Duration::ZERO
        };
        let wait_ms = u32::try_from((wait - back).as_millis()).unwrap_or(u32::MAX);
        let request = leader_request(&waiting.request);
        let id = self.forwards.sent(turn.now, turn.raft.voter().term(), to.clone(), waiting);
        let message = PeerMessage::Forward { id, wait_ms, request };
        turn.out.push(Effect::Send { to, lane: FORWARD_LANE, message });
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
    pub(crate) fn answered(&mut self, from: &NodeId, id: u64, answer: Answer, turn: &mut Turn<'_>) {
        let Some(sent) = self.forwards.answered(from, id) else { return };
        let Sent { at: asked_at, term, waiting, .. } = sent;
        if answer == Answer::Failed(Failure::NotLeading) {
            // The request had no effect: forward it to the current leader. If `from` still seems to
            // lead, wait for news instead of asking again at once, unless the news arrived before
            // this answer.
            let is_news = turn.raft.voter().term() > term;
            let leader = turn.raft.leader().filter(|leader| *leader != from || is_news);
            match leader.cloned() {
                Some(leader) if leader != *turn.raft.me() => self.forward(leader, waiting, turn),
                // This node leads now, so it would wait for news in vain.
                Some(_) => {
                    let Waiting { client, deadline, request } = waiting;
                    self.serve(Origin::Client(client), deadline, request, turn);
                }
                None => self.forwards.enqueue(waiting),
            }
        } else if let Answer::Found { found: Found::Revision, revision } = answer
            && waiting.request != leader_request(&waiting.request)
        {
            self.follower_reads.leader_revision(asked_at, revision, waiting, turn);
        } else {
            turn.answer(waiting.client, answer);
        }
    }

    /// If a leader is known, forwards the queued requests.
    pub(crate) fn forward_queued(&mut self, turn: &mut Turn<'_>) {
        let Some(leader) = turn.raft.leader().cloned() else { return };
        self.forwards.take_back(turn.now, &leader);
        for waiting in self.forwards.take_queued() {
            if leader == *turn.raft.me() {
                let Waiting { client, deadline, request } = waiting;
                self.serve(Origin::Client(client), deadline, request, turn);
            } else {
                self.forward(leader.clone(), waiting, turn);
            }
        }
    }

    /// The stream to `peer` broke. The requests forwarded to it may or may not have taken effect.
    pub(crate) fn peer_lost(&mut self, peer: &NodeId, turn: &mut Turn<'_>) {
        self.levels.drop_waits_of(peer, &mut self.pending);
        for waiting in self.forwards.lost(peer) {
            if waiting.request.mutates() && !mutant!("forward-retried-blindly") {
                let answer = Answer::Unknown(UnknownOutcome::ForwardLost);
                turn.answer(waiting.client, answer);
            } else {
                self.forwards.enqueue(waiting);
            }
        }
        self.forward_queued(turn);
    }

    /// The proposal or change `number` was appended at `at`.
    pub(crate) fn placed(&mut self, number: u64, at: LogId, turn: &Turn<'_>) {
        self.levels.placed(number, at, &mut self.pending, turn.raft);
    }

    /// The log refused the proposal: it has no effect, now or later.
    pub(crate) fn refused(&mut self, number: u64, why: &ProposeRefused, turn: &mut Turn<'_>) {
        let Some(open) = self.pending.remove(number) else { return };
        let failure = match why {
            ProposeRefused::NotLeading | ProposeRefused::LeadershipTransfer => Failure::NotLeading,
            _ => Failure::Overloaded,
        };
        self.fail_or_retry(open, failure, turn);
    }

    /// The log refused the change; `why` is `None` if this node does not lead.
    pub(crate) fn change_refused(
        &mut self,
        number: u64,
        why: Option<ChangeRefused>,
        turn: &mut Turn<'_>,
    ) {
        let Some(open) = self.pending.remove(number) else { return };
        let failure = why.map_or(Failure::NotLeading, Failure::Change);
        self.fail_or_retry(open, failure, turn);
    }

    pub(crate) fn read_refused(&mut self, number: u64, turn: &mut Turn<'_>) {
        if let Some(open) = self.pending.remove(number) {
            // A leader refuses reads only when too many wait.
            let leads = turn.raft.is_leading();
            let failure = if leads { Failure::Overloaded } else { Failure::NotLeading };
            self.fail_or_retry(open, failure, turn);
        }
    }

    /// Queues a read that this node could no longer serve as leader for the next leader, and fails
    /// any other request.
    fn fail_or_retry(&mut self, open: Open, failure: Failure, turn: &mut Turn<'_>) {
        match open {
            Open { origin: Origin::Client(client), deadline, stage: Stage::Reading(query) }
                if failure == Failure::NotLeading && !self.forwards.is_full() =>
            {
                let request = Request::Read { query, level: ReadLevel::Linearizable };
                self.forwards.enqueue(Waiting { client, deadline, request });
            }
            Open { origin, .. } => turn.reply(origin, Answer::Failed(failure)),
        }
    }

    /// An entry was applied: answers the request that proposed it.
    pub(crate) fn committed(&mut self, entry: &Entry, applied: Option<Reply>, turn: &mut Turn<'_>) {
        if let Some(changes) = turn.raft.take_changes() {
            turn.out.push(Effect::Changed(changes));
        }
        let id = entry.id;
        if let Payload::Configuration(configuration) = &entry.payload {
            self.levels.members_changed(id.index, configuration);
        }
        let Some((placed, number, open)) = self.pending.take_placed(id.index) else { return };
        let waits_on = placed == id && !matches!(applied, None | Some(Reply::Rejected(_)));
        if !waits_on {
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
                        if awaits_second_copy(id.index, turn.raft, turn.leadership) =>
                    {
                        self.second_copies.wait(id.index, number);
                        Stage::Confirmed { at: id, reply }
                    }
                    _ => {
                        let answer = copies::confirmed(turn.raft, id, reply);
                        return turn.reply(open.origin, answer);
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
        turn.reply(open.origin, answer);
    }

    /// The read `number` may be served once `index` is applied.
    pub(crate) fn readable(&mut self, number: u64, index: LogIndex, turn: &mut Turn<'_>) {
        self.pending.readable(number, index);
        self.serve_reads(turn);
    }

    /// The state has changed.
    pub(crate) fn state_changed(&mut self, turn: &mut Turn<'_>) {
        self.rolled_back.check(turn.raft, turn.out);
        self.serve_reads(turn);
        self.follower_reads.serve(turn);
    }

    /// Answers the reads that waited for an applied index.
    pub(crate) fn serve_reads(&mut self, turn: &mut Turn<'_>) {
        if turn.raft.replicator().has_diverged() {
            return;
        }
        let applied = turn.raft.applier().applied().index;
        while let Some(open) = self.pending.take_readable(turn.now, applied) {
            if let Stage::Reading(query) = &open.stage {
                let answer = turn.raft.state().find(query);
                self.pending.found(turn.now, answer.bytes());
                turn.reply(open.origin, answer);
            }
        }
    }

    /// This node lost its leadership. Its uncommitted entries may still be committed by the next
    /// leader.
    pub(crate) fn deposed(&mut self, turn: &mut Turn<'_>) {
        self.levels.clear();
        self.second_copies.clear();
        for open in self.pending.take_all() {
            let answer = match open.stage {
                Stage::Held { command, level, .. } => {
                    let request = Request::Write { command, level };
                    self.requeue(open.origin, open.deadline, request, turn);
                    continue;
                }
                Stage::Awaiting { at: log_id, level } => {
                    let request = Request::AwaitLevel { log_id, level };
                    self.requeue(open.origin, open.deadline, request, turn);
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
                Stage::Confirmed { at, reply } => copies::confirmed(turn.raft, at, reply),
                Stage::Offered(_) | Stage::Reading(_) | Stage::Transferring => {
                    Answer::Failed(Failure::NotLeading)
                }
            };
            turn.reply(open.origin, answer);
        }
        // If the next leader is known already, no later event would forward the queue.
        self.forward_queued(turn);
    }

    /// Queues a request on which no leader has acted for the next leader.
    fn requeue(
        &mut self,
        origin: Origin,
        deadline: Instant,
        request: Request,
        turn: &mut Turn<'_>,
    ) {
        let failure = match origin {
            Origin::Client(_) if turn.leadership.is_stopping() => Failure::Stopping,
            Origin::Client(_) if self.forwards.is_full() => Failure::Overloaded,
            Origin::Client(client) => {
                return self.forwards.enqueue(Waiting { client, deadline, request });
            }
            Origin::Peer { .. } => Failure::NotLeading,
        };
        turn.reply(origin, Answer::Failed(failure));
    }

    /// Answers all requests that have reached their deadline.
    pub(crate) fn expire(&mut self, turn: &mut Turn<'_>) {
        while let Some((number, open)) = self.pending.take_expired(turn.now) {
            let answer = match open.stage {
                Stage::Reading(_) => Answer::Failed(Failure::NoQuorum),
                Stage::Offered(_) | Stage::Proposed { .. } if mutant!("deadline-called-failed") => {
                    Answer::Failed(Failure::NoQuorum)
                }
                Stage::Proposed { at, wants: Some(wants) } => {
                    self.levels.indeterminate(number, at, wants, false, turn.raft)
                }
                Stage::Applied { at, .. } => {
                    self.levels.indeterminate(number, at, ConsistencyLevel::Strong, true, turn.raft)
                }
                Stage::Confirmed { at, reply } => copies::confirmed(turn.raft, at, reply),
                Stage::Awaiting { at, level } => {
                    self.levels.indeterminate(number, at, level, false, turn.raft)
                }
                Stage::Offered(_)
                | Stage::Changing
                | Stage::Proposed { wants: None, .. }
                | Stage::Transferring => Answer::Unknown(UnknownOutcome::Deadline),
                Stage::Held { command, .. } => {
                    Answer::Failed(why_held(&command.op, turn.raft, turn.peers))
                }
            };
            turn.reply(open.origin, answer);
        }
        for (waiting, sent) in self.forwards.expired(turn.now) {
            let answer = match sent && waiting.request.mutates() && !mutant!("sent-called-failed") {
                // The former leader did not answer. It may have committed the write, so this node must not
                // send it again: a refusal of the second try would hide the effect of the first one.
                true if waiting.deadline > turn.now => {
                    Answer::Unknown(UnknownOutcome::Deposed { at: None })
                }
                true => Answer::Unknown(UnknownOutcome::Deadline),
                false => Answer::Failed(Failure::NoLeader),
            };
            turn.answer(waiting.client, answer);
        }
        self.follower_reads.expire(turn);
    }

    /// The node stops: refuses the requests without an effect.
    pub(crate) fn stop(&mut self, turn: &mut Turn<'_>) {
        self.follower_reads.stop(turn);
        for waiting in self.forwards.take_without_effect() {
            turn.answer(waiting.client, Answer::Failed(Failure::Stopping));
        }
    }

    /// Answers the requests that have reached their level.
    pub(crate) fn answer_levels(&mut self, turn: &mut Turn<'_>) {
        self.levels.answer_eventual(&mut self.pending, turn);
        self.second_copies.answer(&mut self.pending, turn);
        self.levels.answer_strong(&mut self.pending, turn);
    }

    /// A transfer of leadership ended.
    pub(crate) fn transfer_ended(&mut self, answer: &Answer, turn: &mut Turn<'_>) {
        for number in std::mem::take(&mut self.transfers) {
            if let Some(open) = self.pending.remove(number) {
                turn.reply(open.origin, answer.clone());
            }
        }
    }

    /// Begins each format that every member can read, and then serves the writes that waited for one.
    pub(crate) fn begin_formats(&mut self, turn: &mut Turn<'_>) {
        let mut has_begun = false;
        while begin_next_format(turn.now, turn.raft, turn.peers) {
            has_begun = true;
        }
        if has_begun {
            self.serve_held(turn);
        }
    }

    /// Begins the state machine of the program when every member runs it, and serves the commands that
    /// waited for it. Returns whether it acted.
    pub(crate) fn begin_state_machine(&mut self, turn: &mut Turn<'_>) -> bool {
        let step = self.beginning.step(turn.now, turn.raft, turn.peers);
        if step == Step::Begun {
            self.serve_held(turn);
        }
        step != Step::None
    }

    pub(crate) const fn beginning(&self) -> &Beginning {
        &self.beginning
    }

    /// Reports the nodes with another state machine.
    pub(crate) fn report_other_state_machines(&mut self, turn: &mut Turn<'_>) {
        self.beginning.report_others(turn.raft, turn.peers, turn.out);
    }
}

/// Limit of the state, without entries under way: half of the limit of a snapshot, which is held in
/// memory and written in one piece.
pub(crate) const STATE_BYTES_MAX: u64 = 512 << 20;

/// The level at which `command` is written if a client asks for `wanted`.
fn level_of(command: &Command, wanted: ConsistencyLevel) -> ConsistencyLevel {
    // With `strong`, sessions and locks would expire while a voter is down, just when clients need them.
    if is_upkeep(&command.op) {
        return ConsistencyLevel::Quorum;
    }
    // An `eventual` write is acknowledged before it is applied. So its answer cannot contain a
    // result, nor say that the session is gone or the number was used.
    let is_plain = matches!(command, Command { tag: None, op: Op::Set { .. } });
    match wanted {
        ConsistencyLevel::Eventual if !is_plain => ConsistencyLevel::Quorum,
        wanted => wanted,
    }
}

/// Whether `op` maintains a session, a lock, or a record of failover or jobs. Those records have reserved keys.
fn is_upkeep(op: &Op) -> bool {
    op.is_session_op() || matches!(op, Op::Lock(_)) || op.check_reserved().is_err()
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
