//! Turns the engine's trace into a timeline for the author of a service.

use std::collections::{BTreeMap, BTreeSet};

use quorate_sim_engine::{OperationOutcome, TraceEvent, TraceKind};

/// The trace without the engine's own messages, with the responses under the names of their calls, and with polling folded.
pub(super) fn readable(trace: Vec<TraceEvent>) -> Vec<TraceEvent> {
    let ended = |operation, outcome, label: &str| {
        Some(TraceKind::Ended { operation, outcome, label: label.to_owned() })
    };
    let readable = |TraceEvent { at, what }| {
        let what = match what {
            TraceKind::Asked { request, .. } => {
                ended(request, OperationOutcome::Ok, "the answer arrives")
            }
            TraceKind::Refused { request, .. } => {
                ended(request, OperationOutcome::Unknown, "the answer finds no process")
            }
            TraceKind::Answered { .. }
            | TraceKind::Connected { .. }
            | TraceKind::Disconnected { .. }
            | TraceKind::Sent { .. }
            | TraceKind::Arrived { .. }
            | TraceKind::Missed { .. }
            | TraceKind::Disk { .. } => None,
            what => Some(what),
        }?;
        Some(TraceEvent { at, what })
    };
    let mut trace: Vec<_> = trace.into_iter().filter_map(readable).collect();
    // Calls to quorate have no number yet.
    let mut last = trace.iter().filter_map(operation).max().unwrap_or(0);
    for event in &mut trace {
        if let TraceKind::Ended { operation: number @ 0, .. } = &mut event.what {
            last += 1;
            *number = last;
        }
    }
    fold(trace)
}

const fn operation(event: &TraceEvent) -> Option<u64> {
    match event.what {
        TraceKind::Began { operation, .. }
        | TraceKind::TookEffect { operation, .. }
        | TraceKind::Ended { operation, .. } => Some(operation),
        _ => None,
    }
}

/// Keeps only the last of several equal calls that change nothing, and says how many there were.
fn fold(trace: Vec<TraceEvent>) -> Vec<TraceEvent> {
    let mut calls = BTreeMap::<u64, (String, String)>::new();
    let mut order = Vec::new();
    let mut world = "";
    for event in &trace {
        match &event.what {
            TraceKind::Began { operation, client, label } => {
                calls.insert(*operation, (format!("{client} {label}"), String::new()));
            }
            TraceKind::TookEffect { operation, object, .. } => {
                // The text of a large world is cut off, and may hide a change.
                let is_same = world == object && object.len() < TEXT_MAX;
                world = object;
                calls.entry(*operation).or_default().1 =
                    if is_same { object.clone() } else { operation.to_string() };
            }
            TraceKind::Ended { operation, outcome, label }
                if *outcome != OperationOutcome::Unknown =>
            {
                calls.entry(*operation).or_insert_with(|| (label.clone(), format!("{outcome:?}")));
                order.push(*operation);
            }
            _ => {}
        }
    }
    // For each call: how often it was made, or 0 if a later one stands for it.
    let mut counts = BTreeMap::new();
    let mut previous = BTreeMap::new();
    for operation in order {
        let (call, result) = &calls[&operation];
        let same =
            previous.insert(call, (operation, result)).filter(|(_, before)| *before == result);
        let before = same.and_then(|(earlier, _)| counts.insert(earlier, 0));
        counts.insert(operation, before.unwrap_or(0) + 1);
    }
    let mut began = BTreeSet::new();
    let folded = |mut event: TraceEvent| {
        let number = operation(&event);
        match (number.and_then(|number| counts.get(&number)), &mut event.what) {
            (Some(0), _) => return None,
            (Some(count @ 2..), TraceKind::Began { label, .. }) => {
                began.insert(number);
                *label = format!("{label} ({count} times)");
            }
            (Some(count @ 2..), TraceKind::Ended { label, .. }) if !began.contains(&number) => {
                *label = format!("{label} ({count} times)");
            }
            _ => {}
        }
        Some(event)
    };
    trace.into_iter().filter_map(folded).collect()
}

const TEXT_MAX: usize = 100;
