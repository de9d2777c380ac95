//! The effects that a program requests in a step: send, persist, reply.

use quorate_core::Lane;

use crate::seat::Seat;

#[derive(Debug)]
pub(crate) enum Effect<A> {
    Persist,
    Send { to: Seat, lane: Lane, copies: Copies, bytes: Vec<u8> },
    Datagram { to: Seat, bytes: Vec<u8> },
    Reply { id: u64, answer: A },
    Hang { from: Seat },
}

/// Whether the network may deliver a message more than once.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Copies {
    /// The message may arrive several times, also much later (fault `N4`).
    Any,
    /// The message arrives at most once, as on a stream that is never replayed.
    AtMostOnce,
}

/// Collects the effects of a program's step. The engine carries them out in order after the step,
/// until the process crashes.
#[derive(Debug)]
pub struct Effects<A> {
    pub(crate) items: Vec<Effect<A>>,
    pub(crate) spare: Vec<Vec<u8>>,
}

impl<A> Effects<A> {
    pub(crate) const fn new() -> Self {
        Self { items: Vec::new(), spare: Vec::new() }
    }

    /// Requests a call of [`crate::Program::write`], because there are records to persist.
    pub fn persist(&mut self) {
        self.items.push(Effect::Persist);
    }

    /// Sends a message on the stream to `to`. `encode` writes the message into an empty buffer.
    pub fn send(
        &mut self,
        to: Seat,
        lane: Lane,
        copies: Copies,
        encode: impl FnOnce(&mut Vec<u8>),
    ) {
        let mut bytes = self.spare.pop().unwrap_or_default();
        encode(&mut bytes);
        self.items.push(Effect::Send { to, lane, copies, bytes });
    }

    /// Sends a datagram, which `encode` writes into an empty buffer. A datagram needs no stream. It
    /// may be lost, reordered or duplicated, and a node may send one to itself.
    pub fn datagram(&mut self, to: Seat, encode: impl FnOnce(&mut Vec<u8>)) {
        let mut bytes = self.spare.pop().unwrap_or_default();
        encode(&mut bytes);
        self.items.push(Effect::Datagram { to, bytes });
    }

    /// Answers the client request `id`.
    pub fn reply(&mut self, id: u64, answer: A) {
        self.items.push(Effect::Reply { id, answer });
    }

    /// Closes the stream from `from`, because its data cannot be decoded.
    pub fn hang_up(&mut self, from: Seat) {
        self.items.push(Effect::Hang { from });
    }

    pub(crate) fn give_back(&mut self, mut bytes: Vec<u8>) {
        // Large buffers are not kept for reuse.
        if self.spare.len() < 256 && bytes.capacity() <= 1 << 16 {
            bytes.clear();
            self.spare.push(bytes);
        }
    }
}
