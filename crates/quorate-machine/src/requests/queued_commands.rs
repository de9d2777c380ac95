//! The commands that wait at a leader for room in its [`CommandWindow`](crate::replica::command_window::CommandWindow).

use quorate_kv::{Answer, Failure};
use quorate_replication::ProposalId;

use crate::replica::apply_lag::BEHIND;
use crate::requests::context::RequestContext;
use crate::requests::pending::{Open, Origin, Pending, Stage};

/// Proposes the queued commands for which the window has room. Returns whether any has left the queue.
pub(crate) fn propose_queued(pending: &mut Pending, ctx: &mut RequestContext<'_>) -> bool {
    let queued = pending.queued();
    if queued == 0 {
        return false;
    }
    if ctx.leadership.is_stopping() {
        refuse_all(pending, ctx);
    }
    if ctx.raft.state().commands().time_with(queued) >= BEHIND {
        ctx.raft.report_overload(ctx.now);
    }
    while ctx.raft.state().commands().has_room()
        && !ctx.raft.is_transferring()
        && let Some(open) = pending.dequeue()
    {
        propose(open, pending, ctx);
    }
    pending.queued() < queued
}

fn refuse_all(pending: &mut Pending, ctx: &mut RequestContext<'_>) {
    while let Some(Open { origin, .. }) = pending.dequeue() {
        let failure = match origin {
            Origin::Client(_) => Failure::Stopping,
            // The peer sends the command to the next leader.
            Origin::Peer { .. } => Failure::NotLeading,
        };
        ctx.reply(origin, Answer::Failed(failure));
    }
}

fn propose(open: Open, pending: &mut Pending, ctx: &mut RequestContext<'_>) {
    let Stage::Held { command, level, .. } = open.stage else {
        unreachable!("only held commands are queued")
    };
    // A command that ends after its deadline would have an unknown outcome.
    let ends_at = ctx.now + ctx.raft.state().commands().latency_max();
    match quorate_wire::encode(&command) {
        Ok(bytes) if ends_at < open.deadline => {
            let id = ProposalId(pending.add(open.origin, open.deadline, Stage::Offered(level)));
            ctx.raft.propose(ctx.now, id, bytes.into(), true);
        }
        _ => ctx.reply(open.origin, Answer::Failed(Failure::Overloaded)),
    }
}
