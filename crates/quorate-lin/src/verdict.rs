//! [`Verdict`]: the result of a check, with a witness or a counterexample.

use crate::history::{History, Operation};
use crate::model::Model;
use serde::Serialize;
use std::fmt::{self, Debug};

/// The result of a check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Verdict<K> {
    /// The history is linearizable.
    Linearizable(Witness),
    /// The history is not linearizable. The counterexample is for the first such key that was
    /// found.
    NotLinearizable(Box<CounterExample<K>>),
    /// The budget was too small. Use a larger one, or record shorter histories or more keys.
    Undecided(Undecided<K>),
}

/// A linearization of each key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Witness {
    orders: Vec<Vec<usize>>,
}

/// A proof that a history is not linearizable.
///
/// There is a linearization of all operations that completed before the illegal operation, but none
/// that includes it. The [`Display`](fmt::Display) text explains this in about a dozen lines.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct CounterExample<K> {
    /// The key with the history that is not linearizable.
    pub key: K,
    /// A linearization of all operations on this key that completed before the illegal operation,
    /// and perhaps of some others. Indices into [`History::operations`].
    pub order: Vec<usize>,
    /// The first completed operation that no linearization can include, as an index into
    /// [`History::operations`].
    pub illegal: usize,
    text: String,
}

/// The progress of an undecided check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Undecided<K> {
    /// The undecided keys in ascending order. Each has the most operations that an attempt has
    /// linearized, and the number of completed operations. All other keys are linearizable.
    pub keys: Vec<(K, u32, u32)>,
    /// A key that is certainly not linearizable, although its first illegal operation is not known
    /// yet. Twice the budget is mostly enough to find it.
    pub illegal: Option<K>,
    /// The steps used from the budget.
    pub steps: u64,
    /// Whether the callback of the budget stopped the check, and not the limit in steps.
    pub stopped: bool,
}

impl<K> Verdict<K> {
    /// Whether the history is linearizable.
    pub const fn is_linearizable(&self) -> bool {
        matches!(self, Self::Linearizable(_))
    }
}

impl Witness {
    pub(crate) const fn new(orders: Vec<Vec<usize>>) -> Self {
        Self { orders }
    }

    /// The linearization of each key with at least one operation that did not fail, in ascending
    /// order of keys. Indices into [`History::operations`]. Operations with an unknown outcome are
    /// included only if their effect is needed, and never if they only read.
    pub fn orders(&self) -> &[Vec<usize>] {
        &self.orders
    }

    /// The earliest possible linearization point of each operation in this order, with the index of
    /// the operation. Within a key the times never decrease; several operations may have the same
    /// time. `O(operations)`.
    ///
    /// # Panics
    /// If `history` is not the checked history.
    pub fn points<K, I, O>(&self, history: &History<K, I, O>) -> Vec<(usize, u64)> {
        self.orders.iter().flat_map(|order| points(history, order)).collect()
    }
}

impl<K: Clone + Debug + PartialEq> CounterExample<K> {
    pub(crate) fn new<M: Model>(
        model: &M,
        operations: &[Operation<K, M::Input, M::Output>],
        key: K,
        order: Vec<usize>,
        illegal: usize,
    ) -> Self {
        let text = tell(model, operations, &key, &order, illegal);
        Self { key, order, illegal, text }
    }
}

impl<K> CounterExample<K> {
    /// The earliest possible linearization point of each operation in [`order`](Self::order), as in
    /// [`Witness::points`].
    ///
    /// # Panics
    /// If `history` is not the checked history.
    pub fn points<I, O>(&self, history: &History<K, I, O>) -> Vec<(usize, u64)> {
        points(history, &self.order).collect()
    }
}

impl<K> Undecided<K> {
    pub(crate) const fn new(
        keys: Vec<(K, u32, u32)>,
        illegal: Option<K>,
        steps: u64,
        stopped: bool,
    ) -> Self {
        Self { keys, illegal, steps, stopped }
    }
}

impl<K: Debug> fmt::Display for Verdict<K> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Linearizable(_) => f.write_str("linearizable"),
            Self::NotLinearizable(example) => write!(f, "not linearizable: {example}"),
            Self::Undecided(undecided) => write!(f, "undecided: {undecided}"),
        }
    }
}

impl<K> fmt::Display for CounterExample<K> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl<K: Debug> fmt::Display for Undecided<K> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let cause = if self.stopped { "stopped" } else { "out of budget" };
        let open = self.keys.len();
        let keys = if open == 1 { "key" } else { "keys" };
        write!(f, "{cause} after {} steps, {open} {keys} open", self.steps)?;
        if let Some(key) = &self.illegal {
            write!(
                f,
                "\n  key {key:?} is not linearizable; a larger budget finds the illegal operation"
            )?;
        }
        for (key, done, all) in self.keys.iter().take(SHOWN) {
            write!(f, "\n  key {key:?}: linearized at most {done} of {all} operations")?;
        }
        if self.keys.len() > SHOWN {
            write!(f, "\n  and {} more", self.keys.len() - SHOWN)?;
        }
        Ok(())
    }
}

fn points<K, I, O>(
    history: &History<K, I, O>,
    order: &[usize],
) -> impl Iterator<Item = (usize, u64)> {
    order.iter().scan(0, |now, &index| {
        *now = history.operations()[index].invoked.max(*now);
        Some((index, *now))
    })
}

/// Describes the counterexample: the end of the longest linearization with its states, the illegal
/// operation, and the operations concurrent with it.
fn tell<K: Debug + PartialEq, M: Model>(
    model: &M,
    operations: &[Operation<K, M::Input, M::Output>],
    key: &K,
    order: &[usize],
    illegal: usize,
) -> String {
    let omitted = order.len().saturating_sub(SHOWN);
    let mut text = format!("key {key:?}, ");
    text += &match order.len() {
        0 => "no operation precedes it".to_owned(),
        1 => "longest legal order (1 operation):".to_owned(),
        len if omitted > 0 => {
            format!("longest legal order ({len} operations, last {SHOWN} shown):")
        }
        len => format!("longest legal order ({len} operations):"),
    };
    let mut state = model.initial();
    for (at, &index) in order.iter().enumerate() {
        let operation = &operations[index];
        let answer = operation.completed.and(operation.output.as_ref());
        if let Some(next) = model.step(&state, &operation.input, answer) {
            state = next;
        }
        if at >= omitted {
            text +=
                &format!("\n  {}, state: {}", line(model, operation), model.describe_state(&state));
        }
    }
    text += &format!("\nthen no order allows\n  {}", line(model, &operations[illegal]));
    text += &format!("\nin state: {}", model.describe_state(&state));
    let end = operations[illegal].completed.unwrap_or(u64::MAX);
    let beside: Vec<usize> = (0..operations.len())
        .filter(|&index| {
            let other = &operations[index];
            index != illegal
                && other.key == *key
                && other.completed.is_some_and(|completed| completed >= end)
                && other.invoked <= end
                && !order.contains(&index)
        })
        .collect();
    if !beside.is_empty() {
        text += ", nor after any of";
        for &index in beside.iter().take(SHOWN) {
            text += &format!("\n  {}", line(model, &operations[index]));
        }
    }
    text
}

fn line<K, M: Model>(model: &M, operation: &Operation<K, M::Input, M::Output>) -> String {
    let Operation { process, invoked, completed, input, output, .. } = operation;
    let what = model.describe(input, completed.and(output.as_ref()));
    match completed {
        Some(completed) => format!("process {process}: {what}  [{invoked} to {completed}]"),
        None => format!("process {process}: {what}  [{invoked}, outcome unknown]"),
    }
}

/// The most lines of a list in a report.
const SHOWN: usize = 10;
