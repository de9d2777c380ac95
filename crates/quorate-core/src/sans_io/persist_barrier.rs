//! Delays messages and other effects until the journal record that they depend on is durable.

use std::collections::{BTreeSet, VecDeque};
use std::fmt::Debug;
use std::hash::{Hash, Hasher};

use serde::{Deserialize, Serialize};

use crate::mutant;

/// The number of a record that is being written to disk. Tokens increase. When a record is durable,
/// all records with lower tokens are durable, too.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize,
)]
pub struct Token(pub u64);

/// A queue of effects that wait until the record that they depend on is durable (rule 5 of the
/// contract of [`crate::Machine`]).
///
/// The queue has no limit of its own: it grows with the effects pushed while a record is written.
#[derive(Debug)]
pub struct PersistBarrier<E> {
    /// New effects depend on this record.
    barrier: Token,
    /// Invariant: never decreases, and is never above the last token issued.
    durable: Token,
    /// Invariant: tokens increase from front to back, and all are above `durable`.
    waiting: VecDeque<(Token, E)>,
}

impl<E> PersistBarrier<E> {
    /// An empty queue. Records up to `durable` count as durable.
    #[must_use]
    pub const fn new(durable: Token) -> Self {
        Self { barrier: durable, durable, waiting: VecDeque::new() }
    }

    /// Makes effects that are pushed later depend on the record `token`.
    pub fn depend_on(&mut self, token: Token) {
        self.barrier = self.barrier.max(token);
    }

    /// Passes `effect` on at once if its record is durable, and otherwise queues it.
    pub fn push(&mut self, effect: E, mut pass: impl FnMut(E)) {
        if self.barrier <= self.durable || mutant!("send-before-durable") {
            pass(effect);
        } else {
            self.waiting.push_back((self.barrier, effect));
        }
    }

    /// Marks records up to `token` as durable and passes on the effects that depended on them, in
    /// order.
    pub fn release(&mut self, token: Token, mut pass: impl FnMut(E)) {
        self.durable = self.durable.max(token);
        let due = |token: Token| token <= self.durable || mutant!("hold-released-early");
        while self.waiting.front().is_some_and(|(token, _)| due(*token)) {
            if let Some((_, effect)) = self.waiting.pop_front() {
                pass(effect);
            }
        }
    }

    /// The waiting effects in order, each with the record that it depends on.
    pub fn waiting(&self) -> impl Iterator<Item = (Token, &E)> {
        self.waiting.iter().map(|(token, effect)| (*token, effect))
    }

    /// Adds everything that decides the future behaviour to `hasher`, for model checkers that compare
    /// states. `last` is the last token issued; other tokens count relative to it.
    ///
    /// Effects that wait for the same record are released together. Their order and any duplicates are ignored.
    pub fn fingerprint(&self, last: Token, hasher: &mut impl Hasher)
    where
        E: Debug,
    {
        let behind = |token: Token| last.0 - token.0;
        (self.barrier > self.durable).then(|| behind(self.barrier)).hash(hasher);
        let waiting = self.waiting().map(|(token, effect)| (behind(token), format!("{effect:?}")));
        waiting.collect::<BTreeSet<_>>().hash(hasher);
    }

    /// The number of waiting effects.
    #[must_use]
    pub fn len(&self) -> usize {
        self.waiting.len()
    }

    /// Whether no effect is waiting.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }
}
