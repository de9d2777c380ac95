//! Finds the linearization points of all operations after a run, for the timeline.

use std::collections::BTreeMap;

use quorate_lin::{Budget, Register, Verdict};
use quorate_sim_engine::{TraceEvent, TraceKind};

use crate::clients::key_value::KvHistory;

/// One record per operation with its linearization point, in an order that explains all answers. If
/// there is no such order, the records show the longest valid part of one, and the operation that
/// fits nowhere.
pub(crate) fn linearization_points(history: &KvHistory, trace: &[TraceEvent]) -> Vec<TraceEvent> {
    let began = began(trace);
    let operations = history.operations();
    let mut budget = Budget::steps(LIN_STEPS);
    let mut events = Vec::new();
    let mut add_points = |order: &[usize]| {
        let mut at = 0;
        for (place, operation) in order.iter().enumerate() {
            // An operation takes effect after it began, and not before the operations in front of
            // it.
            at = began.get(&(*operation as u64)).copied().unwrap_or(at).max(at);
            let what = TraceKind::TookEffect {
                operation: *operation as u64,
                order: place as u64 + 1,
                object: format!("k{}", operations[*operation].key),
            };
            events.push(TraceEvent { at, what });
        }
    };
    match quorate_lin::check(&Register::new(), history, &mut budget) {
        Verdict::Linearizable(witness) => {
            for order in witness.orders() {
                add_points(order);
            }
        }
        Verdict::NotLinearizable(example) => {
            add_points(&example.order);
            let operation = example.illegal as u64;
            let ended = |event: &&TraceEvent| matches!(event.what, TraceKind::Ended { operation: ended, .. } if ended == operation);
            let at = trace.iter().find(ended).map_or(0, |event| event.at);
            let what = TraceKind::NoOrder { operation, object: format!("k{}", example.key) };
            events.push(TraceEvent { at, what });
        }
        Verdict::Undecided(_) => {}
    }
    events
}

/// The start time of each operation.
fn began(trace: &[TraceEvent]) -> BTreeMap<u64, u64> {
    let began = trace.iter().filter_map(|event| match event.what {
        TraceKind::Began { operation, .. } => Some((operation, event.at)),
        _ => None,
    });
    began.collect()
}

/// How many steps the checker may take. A trace is made once, so it may take more than in a
/// campaign.
const LIN_STEPS: u64 = 3_000_000;
