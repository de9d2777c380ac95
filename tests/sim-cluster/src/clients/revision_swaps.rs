//! Compare-and-swap by revision: clients compare the revision in their last answer.

use quorate_kv::{Answer, Expected, Found, Op, Reply, Request, Revision};
use quorate_sim_engine::Violation;

/// The revision that `answer` shows for the key of its operation.
pub(crate) const fn revision_in(answer: &Answer) -> Option<Revision> {
    match answer {
        Answer::Found { found: Found::Item(Some(item)), .. }
        | Answer::Written {
            reply: Reply::Swapped { swapped: true, current: Some(item), .. },
            ..
        } => Some(item.mod_revision),
        Answer::Written { reply: Reply::Set { mod_revision, .. }, .. } => Some(*mod_revision),
        _ => None,
    }
}

/// The revision that `request` compares.
pub(crate) const fn compared(request: &Request) -> Option<Revision> {
    match request {
        Request::Write { command, .. } => match &command.op {
            Op::CompareAndSwap { expected: Expected::Revision(revision), .. } => Some(*revision),
            _ => None,
        },
        _ => None,
    }
}

/// A swap must not fail while the key still has the compared revision. The linearizability checker
/// knows only values, and sees such a failure as an operation without effect.
pub(crate) fn check(request: &Request, answer: &Answer) -> Result<(), Violation> {
    let Some(wanted) = compared(request) else { return Ok(()) };
    match answer {
        Answer::Written {
            reply: Reply::Swapped { swapped: false, current: Some(item), .. },
            ..
        } if item.mod_revision == wanted => {
            let message = format!("a swap of revision {} failed, but the key has it", wanted.0);
            Err(Violation::new("K1", message))
        }
        _ => Ok(()),
    }
}
