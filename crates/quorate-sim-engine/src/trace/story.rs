//! Turns a trace into lines for a person to read.

use std::collections::BTreeMap;

use super::event::{OperationOutcome, TraceEvent, TraceKind};

/// One line of the story of a run.
#[derive(Debug)]
pub(crate) struct Line {
    /// It begins with the time.
    pub(crate) text: String,
    pub(crate) weight: Weight,
}

/// Why a line may explain a failure long after it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Weight {
    Ordinary,
    Fault,
    UnknownOutcome,
}

/// An operation whose beginning is in the trace.
struct Operation<'a> {
    client: &'a str,
    label: &'a str,
    /// When it was last mentioned.
    at: u64,
    has_taken_effect: bool,
}

/// Tells an operation in one line, unless time passes between its beginning, its effect and its end.
pub(crate) fn story(trace: &[TraceEvent]) -> Vec<Line> {
    let mut operations = BTreeMap::new();
    let mut lines = Vec::new();
    for (index, event) in trace.iter().enumerate() {
        let text = match &event.what {
            TraceKind::Began { operation, client, label } => {
                let began = Operation { client, label, at: event.at, has_taken_effect: false };
                operations.insert(*operation, began);
                let is_prompt = continues_promptly(*operation, event.at, &trace[index + 1..]);
                (!is_prompt).then(|| format!("{client} begins {label}"))
            }
            TraceKind::TookEffect { operation, object, .. } => {
                match operations.get_mut(operation) {
                    Some(it) => {
                        it.at = event.at;
                        it.has_taken_effect = true;
                        Some(format!("{} {}; now {object}", it.client, it.label))
                    }
                    None => Some(event.what.to_string()),
                }
            }
            TraceKind::Ended { operation, outcome, label } => {
                ending(operations.remove(operation), event.at, *outcome, label)
            }
            TraceKind::Options { .. } | TraceKind::Hazard { .. } => None,
            what => Some(what.to_string()),
        };
        if let Some(text) = text {
            let text = TraceEvent { at: event.at, what: TraceKind::Note { text } }.to_string();
            lines.push(Line { text, weight: weight(&event.what) });
        }
    }
    lines
}

fn continues_promptly(wanted: u64, at: u64, later: &[TraceEvent]) -> bool {
    let mut soon = later.iter().take_while(|event| event.at <= at + PROMPT);
    soon.any(|event| match event.what {
        TraceKind::TookEffect { operation, .. } | TraceKind::Ended { operation, .. } => {
            operation == wanted
        }
        _ => false,
    })
}

fn ending(
    operation: Option<Operation<'_>>,
    at: u64,
    outcome: OperationOutcome,
    label: &str,
) -> Option<String> {
    let suffix = match outcome {
        OperationOutcome::Ok => "",
        OperationOutcome::Failed => " (failed)",
        OperationOutcome::Unknown => " (unknown outcome)",
    };
    let Some(it) = operation else { return Some(format!("{label}{suffix}")) };
    let is_routine = it.has_taken_effect && outcome == OperationOutcome::Ok && at <= it.at + PROMPT;
    (!is_routine).then(|| format!("{} {}: {label}{suffix}", it.client, it.label))
}

const fn weight(what: &TraceKind) -> Weight {
    match what {
        TraceKind::FaultBegan { .. } | TraceKind::LeftOut { .. } => Weight::Fault,
        TraceKind::Ended { outcome: OperationOutcome::Unknown, .. } => Weight::UnknownOutcome,
        _ => Weight::Ordinary,
    }
}

/// Steps of an operation that follow each other within this many nanoseconds share a line.
const PROMPT: u64 = 50_000_000;
