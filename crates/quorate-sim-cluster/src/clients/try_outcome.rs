//! Maps the answer of a node to the outcome of a client's try.

use quorate_dist_state::{Answer, Failure, Found, Rejection, Reply, SessionId, UnknownOutcome};
use quorate_lin::Answer as LinAnswer;
use quorate_sim_engine::Context;

use crate::node::program::KvRequest;
use crate::settings::Settings;

/// The outcome of a try.
pub(crate) enum Outcome {
    Done(LinAnswer<u64>),
    Opened(SessionId),
    NoEffect,
    SessionLost,
    Unknown,
}

/// Turns a node's answer into the outcome of a try.
pub(crate) fn outcome(answer: Answer, cx: &mut Context<KvRequest>) -> Outcome {
    match answer {
        Answer::Written { reply, .. } => match reply {
            Reply::Set { .. } => Outcome::Done(LinAnswer::Done),
            Reply::Deleted { deleted, .. } => Outcome::Done(LinAnswer::Deleted(deleted)),
            Reply::Swapped { swapped, .. } => Outcome::Done(LinAnswer::Swapped(swapped)),
            Reply::Session { session, .. } => Outcome::Opened(session),
            _ => Outcome::NoEffect,
        },
        Answer::Found { found: Found::Item(item), .. } => {
            Outcome::Done(LinAnswer::Value(item.map(|item| Settings::number(&item.value))))
        }
        Answer::Failed(Failure::Rejected(rejection)) => {
            let full = matches!(rejection, Rejection::TooManySessions { .. });
            cx.mark(if full { "too many sessions" } else { "a write was refused" });
            Outcome::NoEffect
        }
        Answer::Failed(Failure::Overloaded) => {
            cx.mark("a node refused a request because of overload");
            Outcome::NoEffect
        }
        Answer::Failed(Failure::Unavailable { .. }) => {
            cx.mark("a strong write was refused because a voter was unreachable");
            Outcome::NoEffect
        }
        Answer::Unknown(UnknownOutcome::Session(_)) => Outcome::SessionLost,
        Answer::Unknown(_) => Outcome::Unknown,
        _ => Outcome::NoEffect,
    }
}
