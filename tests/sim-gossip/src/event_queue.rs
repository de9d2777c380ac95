//! The event queue of a membership simulation, and its packets in flight.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::net::SocketAddr;

use quorate_core::Instant;

use crate::gossiper::{Incoming, Transport};

/// An event.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Event {
    /// The packet in this slot arrives.
    Deliver(u32),
    /// The deadline of a node, which may have changed since.
    Wake(u32),
    /// The end of a node's stall, which may have been extended since.
    Resume(u32),
}

/// A priority queue by time, then by insertion order.
#[derive(Debug, Default)]
pub(crate) struct EventQueue {
    heap: BinaryHeap<Reverse<(Instant, u64, Event)>>,
    sequence: u64,
}

impl EventQueue {
    pub(crate) fn push(&mut self, at: Instant, event: Event) {
        self.sequence += 1;
        self.heap.push(Reverse((at, self.sequence, event)));
    }

    /// Removes the next event if it is due at `until` or before.
    pub(crate) fn pop(&mut self, until: Instant) -> Option<(Instant, Event)> {
        let Reverse((due, ..)) = self.heap.peek()?;
        if *due > until {
            return None;
        }
        self.heap.pop().map(|Reverse((at, _, event))| (at, event))
    }
}

/// A packet in flight.
#[derive(Debug)]
pub(crate) struct PacketInFlight {
    pub(crate) from: SocketAddr,
    /// The number of its target address.
    pub(crate) to: u32,
    pub(crate) over: Transport,
    pub(crate) bytes: Vec<u8>,
}

impl PacketInFlight {
    pub(crate) fn incoming(&self) -> Incoming<'_> {
        Incoming { from: self.from, over: self.over, bytes: &self.bytes }
    }
}

/// All packets in flight, in slots that are reused together with their buffers.
#[derive(Debug, Default)]
pub(crate) struct PacketsInFlight {
    slots: Vec<PacketInFlight>,
    free: Vec<u32>,
}

impl PacketsInFlight {
    pub(crate) fn put(&mut self, to: u32, incoming: Incoming<'_>) -> u32 {
        let Incoming { from, over, bytes } = incoming;
        if let Some(slot) = self.free.pop() {
            let packet = &mut self.slots[slot as usize];
            packet.from = from;
            packet.to = to;
            packet.over = over;
            packet.bytes.clear();
            packet.bytes.extend_from_slice(bytes);
            return slot;
        }
        self.slots.push(PacketInFlight { from, to, over, bytes: bytes.to_vec() });
        (self.slots.len() - 1) as u32
    }

    /// Removes the packet from its slot. Return its buffer with [`back`](Self::back).
    pub(crate) fn take(&mut self, slot: u32) -> PacketInFlight {
        let packet = &mut self.slots[slot as usize];
        let bytes = std::mem::take(&mut packet.bytes);
        self.free.push(slot);
        PacketInFlight { bytes, ..*packet }
    }

    /// Returns the buffer of a packet for reuse.
    pub(crate) fn back(&mut self, bytes: Vec<u8>) {
        if let Some(slot) = self.free.last() {
            self.slots[*slot as usize].bytes = bytes;
        }
    }

    pub(crate) fn get(&self, slot: u32) -> &PacketInFlight {
        &self.slots[slot as usize]
    }

    pub(crate) fn done(&mut self, slot: u32) {
        self.free.push(slot);
    }
}
