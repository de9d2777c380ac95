//! The messages in flight in a small world, as a set of numbers.

use std::collections::BTreeMap;
use std::fmt::Debug;

use crate::bounds::Delivery;

/// Every message that was ever sent, numbered in the order of the first sending.
#[derive(Debug)]
pub(crate) struct Packets<M> {
    all: Vec<Packet<M>>,
    numbers: BTreeMap<String, u32>,
}

/// A message with its sender and receiver.
#[derive(Debug)]
pub(crate) struct Packet<M> {
    pub(crate) from: u8,
    pub(crate) to: u8,
    pub(crate) message: M,
}

impl<M: Debug> Packets<M> {
    pub(crate) const fn new() -> Self {
        Self { all: Vec::new(), numbers: BTreeMap::new() }
    }

    pub(crate) fn number(&mut self, from: u8, to: u8, message: M) -> u32 {
        let next = self.all.len() as u32;
        let key = format!("{from} {to} {message:?}");
        let number = *self.numbers.entry(key).or_insert(next);
        if number == next {
            self.all.push(Packet { from, to, message });
        }
        number
    }

    /// The number of the same message with the nodes permuted by `order`.
    pub(crate) fn relabel(&mut self, number: u32, order: &[u8]) -> u32
    where
        M: Clone,
    {
        let Packet { from, to, message } = self.get(number);
        let place = |seat: u8| order[usize::from(seat)];
        let from = place(*from);
        let to = place(*to);
        let message = message.clone();
        self.number(from, to, message)
    }

    pub(crate) fn get(&self, number: u32) -> &Packet<M> {
        &self.all[number as usize]
    }
}

/// The messages in flight. Equal messages between the same two nodes count as one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct InFlight {
    /// In ascending order.
    numbers: Vec<u32>,
    /// How many messages may still be lost, and how many delivered twice.
    losses: u8,
    duplicates: u8,
    /// Messages are never removed, so each of them may arrive any number of times.
    is_lasting: bool,
}

impl InFlight {
    pub(crate) const fn new(post: Delivery) -> Self {
        let (losses, duplicates) = match post {
            Delivery::Lasting => (0, 0),
            Delivery::Counted { losses, duplicates } => (losses, duplicates),
        };
        let is_lasting = matches!(post, Delivery::Lasting);
        Self { numbers: Vec::new(), losses, duplicates, is_lasting }
    }

    pub(crate) fn send(&mut self, number: u32) {
        if let Err(at) = self.numbers.binary_search(&number) {
            self.numbers.insert(at, number);
        }
    }

    /// Removes a delivered message, unless it may arrive `again`.
    pub(crate) fn deliver(&mut self, number: u32, again: bool) {
        if again {
            self.duplicates -= 1;
        } else if !self.is_lasting {
            self.remove(number);
        }
    }

    pub(crate) fn lose(&mut self, number: u32) {
        self.losses -= 1;
        self.remove(number);
    }

    fn remove(&mut self, number: u32) {
        if let Ok(at) = self.numbers.binary_search(&number) {
            self.numbers.remove(at);
        }
    }

    pub(crate) const fn may_lose(&self) -> bool {
        self.losses > 0
    }

    pub(crate) const fn may_duplicate(&self) -> bool {
        self.duplicates > 0
    }

    /// How many messages may still be lost, and how many delivered twice.
    pub(crate) const fn left(&self) -> (u8, u8) {
        (self.losses, self.duplicates)
    }

    pub(crate) fn numbers(&self) -> &[u32] {
        &self.numbers
    }
}
