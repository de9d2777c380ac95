//! A write at the leader: it is checked, proposed or held back, and answered once its entry is committed and
//! applied.

use std::time::Duration;

use quorate_core::{Entry, Instant, LogId, Payload, mutant};
use quorate_kv::{Answer, Command, Failure, Rejection, Reply, Request, UnknownOutcome};
use quorate_replication::{ConsistencyLevel, ProposalId, ProposeRefused};

use crate::cluster::format_activation::can_be_read;
use crate::effect::Effect;
use crate::requests::admission::{is_upkeep, level_of, may_write};
use crate::requests::context::RequestContext;
use crate::requests::pending::{Open, Origin, Placed, Stage};
use crate::requests::queued_commands::propose_queued;
use crate::requests::second_copy::awaits_second_copy;
use crate::requests::{Requests, entry_holders};

/// A command behind more work than this would probably miss the default deadline of 5 s.
const QUEUED_WORK_MAX: Duration = Duration::from_secs(4);

impl Requests {
    pub(super) fn write(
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
        let must_queue = is_command && !is_retry && !state.commands().has_room();
        let mut may_propose = !is_transferring
            && can_be_read(&command.op, ctx.raft)
            && !self.stall_check.holds_writes(ctx.now, ctx.raft);
        if may_propose {
            match self.key_expiry.prepare_write(&command.op, ctx) {
                Ok(is_ready) => may_propose = is_ready,
                Err(failure) => return ctx.reply(origin, Answer::Failed(failure)),
            }
        }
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

    /// The log has confirmed or refused the check after a stall. A node that no longer leads forwards the held writes.
    pub(super) fn end_stall_check(&mut self, ctx: &mut RequestContext<'_>) {
        self.stall_check.end(ctx.raft);
        if ctx.raft.is_leading() {
            self.serve_held(ctx);
        }
    }

    /// Serves the [held](Stage::Held) writes again, because what they waited for may have happened.
    pub(crate) fn serve_held(&mut self, ctx: &mut RequestContext<'_>) {
        for Open { origin, deadline, stage } in self.pending.take_held() {
            if let Stage::Held { command, level, .. } = stage {
                self.serve(origin, deadline, Request::Write { command, level }, ctx);
            }
        }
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
