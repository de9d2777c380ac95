//! Maps the answer of a node to the outcome of a client's try.

use quorate_kv::{Answer, Failure, Found, Rejection, Reply, SessionId, UnknownOutcome};
use quorate_lin::Answer as LinAnswer;
use quorate_sim_engine::Context;

use crate::node::program::KvRequest;
use crate::settings::Settings;

/// The outcome of a try.
pub(crate) enum TryOutcome {
    Done(LinAnswer<u64>),
    Opened(SessionId),
    NoEffect,
    SessionLost,
    Unknown,
}

/// Turns a node's answer into the outcome of a try.
pub(crate) fn outcome(answer: Answer, cx: &mut Context<KvRequest>) -> TryOutcome {
    match answer {
        Answer::Written { reply, .. } => match reply {
            Reply::Set { .. } => TryOutcome::Done(LinAnswer::Done),
            Reply::Deleted { deleted, .. } => TryOutcome::Done(LinAnswer::Deleted(deleted)),
            Reply::Swapped { swapped, .. } => TryOutcome::Done(LinAnswer::Swapped(swapped)),
            Reply::Session { session, .. } => TryOutcome::Opened(session),
            _ => TryOutcome::NoEffect,
        },
        Answer::Found { found: Found::Item(item), .. } => {
            TryOutcome::Done(LinAnswer::Value(item.map(|item| Settings::number(&item.value))))
        }
        Answer::Failed(Failure::Rejected(rejection)) => {
            let full = matches!(rejection, Rejection::TooManySessions { .. });
            cx.mark(if full { "too many sessions" } else { "a write was refused" });
            TryOutcome::NoEffect
        }
        Answer::Failed(Failure::Overloaded) => {
            cx.mark("a node refused a request because of overload");
            TryOutcome::NoEffect
        }
        Answer::Failed(Failure::Unavailable { .. }) => {
            cx.mark("a strong write was refused because a voter was unreachable");
            TryOutcome::NoEffect
        }
        Answer::Unknown(UnknownOutcome::Session(_)) => TryOutcome::SessionLost,
        Answer::Unknown(_) => TryOutcome::Unknown,
        _ => TryOutcome::NoEffect,
    }
}
