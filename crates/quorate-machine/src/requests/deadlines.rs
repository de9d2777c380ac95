//! Request deadlines: whether a request that has timed out ends as failed or as unknown.

use quorate_core::mutant;
use quorate_kv::{Answer, Failure, UnknownOutcome};
use quorate_replication::ConsistencyLevel;

use crate::cluster::format_activation::why_held;
use crate::requests::context::RequestContext;
use crate::requests::forwarding::Expired;
use crate::requests::pending::Stage;
use crate::requests::{Requests, entry_holders};

impl Requests {
    /// Answers all requests that have reached their deadline.
    pub(crate) fn expire(&mut self, ctx: &mut RequestContext<'_>) {
        while let Some((number, open)) = self.pending.take_expired(ctx.now) {
            let answer = match open.stage {
                Stage::Reading { .. } => Answer::Failed(Failure::NoQuorum),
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
}
