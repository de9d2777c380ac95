//! [`check`]: the entry point of the checker. Splits a history by key and checks each key.

use crate::budget::Budget;
use crate::decision::{Decision, KeyVerdict};
use crate::history::History;
use crate::model::Model;
use crate::partition::Partition;
use crate::verdict::{CounterExample, Undecided, Verdict, Witness};
use std::collections::{BTreeMap, VecDeque};
use std::fmt::Debug;

/// Decides whether `history` is linearizable with respect to the sequential specification `model`.
/// Each key is checked separately.
///
/// The keys take turns of about a thousand steps, so a hard key does not delay the discovery of a
/// violation on another key. The first violation ends the check. For typical histories of quorate
/// (20 clients on 20 keys, 5 % unknown outcomes) an operation takes one or two steps. The problem
/// is NP-complete, so other histories can exhaust any budget. Memory: `O(operations)` plus a
/// constant per step.
pub fn check<K: Clone + Ord + Debug, M: Model>(
    model: &M,
    history: &History<K, M::Input, M::Output>,
    budget: &mut Budget<'_>,
) -> Verdict<K> {
    let mut waiting: VecDeque<(&K, Decision<M>)> = partitions(model, history);
    let mut orders = BTreeMap::new();
    while let Some((key, mut decision)) = waiting.pop_front() {
        let left = budget.left();
        if left == 0 || budget.stopped() {
            waiting.push_front((key, decision));
            return Verdict::Undecided(undecided(&waiting, budget.spent(), left > 0));
        }
        let (outcome, steps) = decision.run(model, left.min(SLICE));
        budget.spend(steps);
        let origins = |path: &[u32]| -> Vec<usize> {
            path.iter().map(|&number| decision.partition().origin(number)).collect()
        };
        match outcome {
            Some(KeyVerdict::Legal(path)) => {
                orders.insert(key, origins(&path));
            }
            Some(KeyVerdict::Illegal(longest)) => {
                let illegal = decision.partition().origin(longest.blocked);
                return Verdict::NotLinearizable(Box::new(CounterExample::new(
                    model,
                    history.operations(),
                    key.clone(),
                    origins(&longest.path),
                    illegal,
                )));
            }
            // The verdict is certain; only the place of the violation is missing.
            None if decision.is_illegal() => waiting.push_front((key, decision)),
            None => waiting.push_back((key, decision)),
        }
    }
    Verdict::Linearizable(Witness::new(orders.into_values().collect()))
}

/// The search for each key, in ascending order of keys.
fn partitions<'h, K: Ord, M: Model>(
    model: &M,
    history: &'h History<K, M::Input, M::Output>,
) -> VecDeque<(&'h K, Decision<M>)> {
    let mut failed = vec![false; history.operations().len()];
    for &index in history.failed() {
        failed[index] = true;
    }
    let mut keys: BTreeMap<&K, Vec<usize>> = BTreeMap::new();
    for (index, operation) in history.operations().iter().enumerate() {
        if !failed[index] {
            keys.entry(&operation.key).or_default().push(index);
        }
    }
    keys.into_iter()
        .map(|(key, members)| {
            let partition = Partition::new(model, history.operations(), &members);
            (key, Decision::new(model, partition))
        })
        .collect()
}

fn undecided<K: Clone + Ord, M: Model>(
    waiting: &VecDeque<(&K, Decision<M>)>,
    steps: u64,
    stopped: bool,
) -> Undecided<K> {
    let mut progress: Vec<_> = waiting
        .iter()
        .map(|(key, decision)| ((*key).clone(), decision.progress(), decision.partition().known()))
        .collect();
    progress.sort_unstable();
    let illegal = waiting.iter().find(|(_, decision)| decision.is_illegal());
    Undecided::new(progress, illegal.map(|(key, _)| (*key).clone()), steps, stopped)
}

/// The steps of one turn: enough to make switching keys cheap, and few enough to check the budget often.
const SLICE: u64 = 1_024;
