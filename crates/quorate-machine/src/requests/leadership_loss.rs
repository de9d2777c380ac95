//! What becomes of the open requests when this node loses its leadership.

use quorate_core::{Instant, mutant};
use quorate_kv::{Answer, Failure, Request, UnknownOutcome};

use crate::requests::context::RequestContext;
use crate::requests::forwarding::Waiting;
use crate::requests::pending::{Origin, Stage};
use crate::requests::{Requests, entry_holders};

impl Requests {
    /// This node lost its leadership. Its uncommitted entries may still be committed by the next
    /// leader.
    pub(crate) fn deposed(&mut self, ctx: &mut RequestContext<'_>) {
        self.levels.clear();
        self.second_copies.clear();
        for open in self.pending.take_postponed_reads() {
            self.fail_or_retry(open, Failure::NotLeading, ctx);
        }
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
                Stage::Offered(_) | Stage::Reading { .. } | Stage::Transferring => {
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
}
