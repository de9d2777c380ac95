//! The trait that all protocols implement: a sans-I/O state machine.

use crate::time::Instant;

/// A protocol that performs no I/O of its own. It takes an input and the current time, and returns outputs as plain
/// data. A driver carries them out.
///
/// # Contract
///
/// 1. **Time.** The driver never passes a `now` that is earlier than in the previous call.
/// 2. **Determinism.** Equal seeds and equal calls give equal outputs, byte for byte.
/// 3. **Early wakes.** [`wake`](Self::wake) before [`deadline`](Self::deadline) changes nothing.
/// 4. **Deadlines.** After `wake(now)`, `deadline()` is `None` or later than `now`.
/// 5. **Order.** The driver carries out outputs in order. An output after a record to persist
///    leaves the node only when that record is durable, unless the type of the output says that it
///    may overtake. Meanwhile the machine continues.
/// 6. **No panics.** No input from a peer can make a machine panic.
///
/// [`check_contract`](crate::check_contract) tests rules 2 to 4 with a script.
pub trait Machine {
    /// An event, such as a received message.
    type Input;
    /// An instruction for the driver, such as a message to send.
    type Output;

    /// Applies one input.
    fn handle(&mut self, now: Instant, input: Self::Input, out: &mut Outbox<Self::Output>);

    /// Fires all timers that are due at or before `now`.
    fn wake(&mut self, now: Instant, out: &mut Outbox<Self::Output>);

    /// When the driver must call `wake` next; `None` if not before the next input. If the deadline
    /// is in the past, the driver must call `wake` at once.
    fn deadline(&self) -> Option<Instant>;
}

/// The buffer for the outputs of a machine. The caller owns it and reuses it for each call.
#[derive(Debug)]
pub struct Outbox<O> {
    items: Vec<O>,
}

impl<O> Outbox<O> {
    /// An empty buffer.
    #[must_use]
    pub const fn new() -> Self {
        Self { items: Vec::new() }
    }

    /// Adds an output at the end.
    pub fn push(&mut self, output: O) {
        self.items.push(output);
    }

    /// Removes and returns all outputs in order. The buffer keeps its capacity.
    pub fn drain(&mut self) -> std::vec::Drain<'_, O> {
        self.items.drain(..)
    }

    /// The outputs, in order.
    #[must_use]
    pub fn as_slice(&self) -> &[O] {
        &self.items
    }

    /// Whether there is no output.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.items.is_empty()
    }

    /// The number of outputs.
    #[must_use]
    pub const fn len(&self) -> usize {
        self.items.len()
    }
}

impl<O> Extend<O> for Outbox<O> {
    fn extend<I: IntoIterator<Item = O>>(&mut self, outputs: I) {
        self.items.extend(outputs);
    }
}

impl<O> Default for Outbox<O> {
    fn default() -> Self {
        Self::new()
    }
}
