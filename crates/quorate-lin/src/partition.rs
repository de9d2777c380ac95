//! The operations of one key, with concurrency computed in advance.

use crate::history::Operation;
use crate::model::Model;
use std::collections::{BTreeMap, BTreeSet};

/// The operations of one key, prepared for the search.
///
/// Completed operations are numbered in the order of their responses. Operations with an unknown
/// outcome are grouped into classes with equal inputs. Within a class the search uses the earliest
/// invocation first, because any linearization that uses a later one stays legal if the two are
/// swapped.
pub(crate) struct Partition<M: Model> {
    /// Input and response of each completed operation.
    pub(crate) calls: Vec<(M::Input, Option<M::Output>)>,
    /// Whether the operation never changes the state.
    pub(crate) reads: Vec<bool>,
    /// The operation's bit in the window of a search. Concurrent operations have different bits.
    pub(crate) slots: Vec<u32>,
    pub(crate) classes: Vec<Class<M::Input>>,
    /// For each completed operation: the operations in progress at the time of its response,
    /// including itself. `open_ends` has the end of each row in `open_rows`.
    open_rows: Vec<u32>,
    open_ends: Vec<usize>,
    invoked: Vec<u64>,
    completed: Vec<u64>,
    /// For each completed operation, the previous one that can change places with it.
    twins: Vec<Option<u32>>,
    /// The index of each operation in the history: completed operations first, then the members of
    /// the classes.
    origins: Vec<usize>,
}

/// Operations with an unknown outcome and equal inputs.
pub(crate) struct Class<I> {
    pub(crate) input: I,
    /// The number of the first member; the others have the following numbers.
    pub(crate) first: u32,
    /// The invocation times of the members, ascending.
    pub(crate) invoked: Vec<u64>,
}

impl<M: Model> Partition<M> {
    /// Prepares the `members` of `operations`, none of which failed.
    pub(crate) fn new<K>(
        model: &M,
        operations: &[Operation<K, M::Input, M::Output>],
        members: &[usize],
    ) -> Self {
        let unknown_read = |index: &usize| {
            let operation = &operations[*index];
            operation.completed.is_none() && model.only_reads(&operation.input, None)
        };
        let mut members: Vec<usize> =
            members.iter().copied().filter(|index| !unknown_read(index)).collect();
        members.sort_by_key(|&index| {
            let operation = &operations[index];
            (operation.completed.unwrap_or(u64::MAX), operation.completed.is_none(), index)
        });
        let mut calls: Vec<(M::Input, Option<M::Output>)> = members
            .iter()
            .map(|&index| {
                let operation = &operations[index];
                let output = operation.completed.and(operation.output.as_ref()).cloned();
                (operation.input.clone(), output)
            })
            .collect();
        model.simplify(&mut calls);
        let completed: Vec<u64> =
            members.iter().map_while(|&index| operations[index].completed).collect();
        let unknown = calls.split_off(completed.len());
        let mut origins = members;
        let unknown_origins = origins.split_off(completed.len());
        let classes = classify(unknown, unknown_origins, operations, &mut origins);

        let invoked: Vec<u64> =
            origins[..completed.len()].iter().map(|&index| operations[index].invoked).collect();
        let mut by_invocation: Vec<u32> = (0..).take(invoked.len()).collect();
        by_invocation.sort_by_key(|&op| (invoked[op as usize], op));
        let slots = assign_slots(&by_invocation, &invoked, &completed);
        let (open_rows, open_ends) = open_sets(&by_invocation, &invoked, &completed);
        let reads: Vec<bool> =
            calls.iter().map(|(input, output)| model.only_reads(input, output.as_ref())).collect();
        let twins = twins(model, &calls, &reads);
        Self {
            calls,
            reads,
            slots,
            classes,
            open_rows,
            open_ends,
            invoked,
            completed,
            twins,
            origins,
        }
    }

    /// The number of completed operations. A linearization includes all of them.
    pub(crate) fn known(&self) -> u32 {
        u32::try_from(self.calls.len()).expect("a history has fewer than 2^32 operations")
    }

    /// The candidates for the next operation, once all operations before `next` are linearized.
    pub(crate) fn open(&self, next: u32) -> &[u32] {
        let next = next as usize;
        let begin = next.checked_sub(1).map_or(0, |before| self.open_ends[before]);
        &self.open_rows[begin..self.open_ends[next]]
    }

    /// Whether `op`, which is not before `next`, was invoked when `next` completed.
    pub(crate) fn is_open(&self, next: u32, op: u32) -> bool {
        self.invoked[op as usize] <= self.completed[next as usize]
    }

    /// The operations that completed before `op` and can change places with it, the latest first.
    pub(crate) fn twins(&self, op: u32) -> impl Iterator<Item = u32> {
        std::iter::successors(self.twins[op as usize], |twin| self.twins[*twin as usize])
    }

    /// The response time of the completed operation `op`.
    pub(crate) fn completed(&self, op: u32) -> u64 {
        self.completed[op as usize]
    }

    /// The index in the history of the operation with this number.
    pub(crate) fn origin(&self, number: u32) -> usize {
        self.origins[number as usize]
    }
}

/// For each operation that changes the state, the previous one that can change places with it.
fn twins<M: Model>(
    model: &M,
    calls: &[(M::Input, Option<M::Output>)],
    reads: &[bool],
) -> Vec<Option<u32>> {
    let grows = |((input, output), reads): (&(M::Input, Option<M::Output>), &bool)| {
        !reads && model.leaves(input, output.as_ref()).is_none()
    };
    // Without such operations the other rules suffice.
    if !calls.iter().zip(reads).any(grows) {
        return vec![None; calls.len()];
    }
    let mut last: BTreeMap<&M::Input, u32> = BTreeMap::new();
    let calls = (0..).zip(calls.iter().zip(reads));
    let mut known: Vec<&Option<M::Output>> = Vec::new();
    let mut twins = Vec::new();
    for (op, ((input, output), reads)) in calls {
        known.push(output);
        let before = if *reads { None } else { last.insert(input, op) };
        let can_swap = |twin: &u32| {
            let one = known[*twin as usize].as_ref();
            let other = output.as_ref();
            model.can_replace(one, other) && model.can_replace(other, one)
        };
        twins.push(before.filter(can_swap));
    }
    twins
}

/// Groups operations with an unknown outcome by input. The class with the latest invocation comes
/// first, because most operations that take effect do so soon after their invocation.
fn classify<K, I: Ord + Clone, O>(
    unknown: Vec<(I, Option<O>)>,
    unknown_origins: Vec<usize>,
    operations: &[Operation<K, I, O>],
    origins: &mut Vec<usize>,
) -> Vec<Class<I>> {
    let mut groups: BTreeMap<I, Vec<(u64, usize)>> = BTreeMap::new();
    for ((input, _), origin) in unknown.into_iter().zip(unknown_origins) {
        groups.entry(input).or_default().push((operations[origin].invoked, origin));
    }
    let mut groups: Vec<(I, Vec<(u64, usize)>)> = groups.into_iter().collect();
    for (_, members) in &mut groups {
        members.sort_unstable();
    }
    groups.sort_by(|(_, a), (_, b)| b.cmp(a));
    groups
        .into_iter()
        .map(|(input, members)| {
            let first = u32::try_from(origins.len()).expect("fewer than 2^32 operations");
            origins.extend(members.iter().map(|(_, origin)| origin));
            Class { input, first, invoked: members.iter().map(|(invoked, _)| *invoked).collect() }
        })
        .collect()
}

/// Gives each operation the smallest number that no concurrent operation has.
fn assign_slots(by_invocation: &[u32], invoked: &[u64], completed: &[u64]) -> Vec<u32> {
    let mut slots = vec![0; invoked.len()];
    let mut free = BTreeSet::new();
    let mut used = 0;
    let mut done = 0;
    for &op in by_invocation {
        // Operations are numbered by response time, so those that completed before this invocation
        // come first. All of them have a slot, because they were invoked earlier.
        while completed[done] < invoked[op as usize] {
            free.insert(slots[done]);
            done += 1;
        }
        slots[op as usize] = free.pop_first().unwrap_or_else(|| {
            used += 1;
            used - 1
        });
    }
    slots
}

/// For each response, the operations in progress at that time, ordered by their response times.
fn open_sets(by_invocation: &[u32], invoked: &[u64], completed: &[u64]) -> (Vec<u32>, Vec<usize>) {
    let mut rows = Vec::new();
    let mut ends = Vec::with_capacity(completed.len());
    let mut open = BTreeSet::new();
    let mut starting = by_invocation.iter().peekable();
    for (op, &end) in (0..).zip(completed) {
        while let Some(&next) = starting.next_if(|&&next| invoked[next as usize] <= end) {
            open.insert(next);
        }
        rows.extend(&open);
        ends.push(rows.len());
        open.remove(&op);
    }
    (rows, ends)
}
