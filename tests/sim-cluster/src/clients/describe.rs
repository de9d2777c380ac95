//! Describes the operations of clients and their results, for traces and timelines.

use quorate_lin::{Access, Answer};
use quorate_sim_engine::{OperationOutcome, TraceKind};

use crate::clients::final_checks::FIRST_ID;

/// Describes a client's operation on `key`.
pub(crate) fn describe_call(key: u8, access: &Access<u64>) -> String {
    let value = |value: &Option<u64>| value.map_or_else(|| "nothing".to_owned(), name);
    match access {
        Access::Read => format!("get k{key}"),
        Access::Write(new) => format!("set k{key} = {}", name(*new)),
        Access::Delete => format!("delete k{key}"),
        Access::Cas { expected, new } => {
            format!("cas k{key} from {} to {}", value(expected), value(new))
        }
        Access::Append(value) => format!("append {} to k{key}", name(*value)),
    }
}

/// Describes an answer to a client.
fn describe_answer(answer: &Answer<u64>) -> String {
    match answer {
        Answer::Value(Some(value)) => format!("found {}", name(*value)),
        Answer::Value(None) => "found nothing".to_owned(),
        Answer::Done => "done".to_owned(),
        Answer::Swapped(true) => "swapped".to_owned(),
        Answer::Swapped(false) => "not swapped".to_owned(),
        Answer::Deleted(true) => "deleted".to_owned(),
        Answer::Deleted(false) => "was not there".to_owned(),
    }
}

/// The trace record for the end of an operation.
pub(crate) fn ended(
    operation: u64,
    answer: Option<&Answer<u64>>,
    may_have_happened: bool,
) -> TraceKind {
    let (outcome, label) = match answer {
        Some(answer) => (OperationOutcome::Ok, describe_answer(answer)),
        None if may_have_happened => (OperationOutcome::Unknown, "unknown outcome".to_owned()),
        None => (OperationOutcome::Failed, "no effect".to_owned()),
    };
    TraceKind::Ended { operation, outcome, label }
}

/// Describes a value. Values of the final checks are numbered by themselves.
fn name(value: u64) -> String {
    match value.checked_sub(FIRST_ID) {
        Some(number) => format!("final {number}"),
        None => value.to_string(),
    }
}
