//! The event queue of a run, ordered by simulated time.

use std::cmp::{Ordering, Reverse};
use std::collections::BinaryHeap;

use crate::seat::Seat;

/// An event of the run. Small, because the heap moves events by value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Event {
    /// A message reaches the target node.
    Deliver { slot: u32 },
    /// A client's request reaches a node.
    Ask { slot: u32 },
    /// A node's answer reaches its client.
    Answer { slot: u32 },
    /// A node's deadline may have been reached.
    Wake { seat: Seat },
    /// A node's disk finished a stage of its work.
    Disk { seat: Seat, life: u32 },
    /// A node tries to connect to a peer.
    Dial { from: Seat, to: Seat, life: u32 },
    /// The connection to a peer is established.
    Connected { from: Seat, to: Seat, stream: u32 },
    /// The connection to a peer is lost.
    Lost { from: Seat, to: Seat, stream: u32, refused: bool },
    /// A silent stream times out, if its peer is still unreachable.
    Stalled { from: Seat, to: Seat, stream: u32 },
    /// A client starts an operation of the plan.
    Operation { index: u32 },
    /// A timer of the world fires.
    Timer { token: u64 },
    /// A fault of the plan begins.
    Fault { index: u32 },
    /// A fault of the plan ends.
    End { index: u32 },
    /// A rolling crash reaches the next node.
    Roll { index: u32, seat: Seat },
    /// A strobing clock jumps forward.
    Strobe { index: u32, seat: Seat },
    /// A crashed process starts again.
    Restart { seat: Seat, life: u32 },
    /// The time for a clean shutdown is over.
    Stopped { seat: Seat, life: u32, down: u64 },
    /// A paused process resumes.
    Resume { seat: Seat },
    /// The calm phase begins.
    Calm,
    /// The run ends.
    Over,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Entry {
    time: u64,
    sequence: u64,
    event: Event,
}

impl Ord for Entry {
    fn cmp(&self, other: &Self) -> Ordering {
        (self.time, self.sequence).cmp(&(other.time, other.sequence))
    }
}

impl PartialOrd for Entry {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// A priority queue by time, then by insertion order. Events of the plan are kept in a separate
/// sorted list, so that the heap stays small.
#[derive(Debug, Default)]
pub(crate) struct EventQueue {
    heap: BinaryHeap<Reverse<Entry>>,
    /// Sorted in descending order, so that the next event is the last item.
    planned: Vec<Entry>,
    sequence: u64,
}

impl EventQueue {
    /// Adds `event` at `time`, after all earlier events of the same time.
    pub(crate) fn add(&mut self, time: u64, event: Event) {
        self.sequence += 1;
        self.heap.push(Reverse(Entry { time, sequence: self.sequence, event }));
    }

    /// Adds the events of the plan. Call this once, before the first [`Self::next`].
    pub(crate) fn plan(&mut self, events: impl IntoIterator<Item = (u64, Event)>) {
        for (time, event) in events {
            self.sequence += 1;
            self.planned.push(Entry { time, sequence: self.sequence, event });
        }
        self.planned.sort_unstable_by_key(|entry| Reverse((entry.time, entry.sequence)));
    }

    /// Removes the next event; its time and the event.
    pub(crate) fn next(&mut self) -> Option<(u64, Event)> {
        let entry = match (self.planned.last(), self.heap.peek()) {
            (Some(planned), Some(Reverse(added))) if added < planned => self.heap.pop()?.0,
            (Some(_), _) => self.planned.pop()?,
            (None, _) => self.heap.pop()?.0,
        };
        Some((entry.time, entry.event))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_of_one_moment_happen_in_the_order_they_were_added() {
        let mut queue = EventQueue::default();
        queue.plan([(4, Event::Timer { token: 6 }), (3, Event::Timer { token: 5 })]);
        for (time, token) in [(5, 1), (3, 2), (5, 3), (3, 4)] {
            queue.add(time, Event::Timer { token });
        }
        let order: Vec<_> = std::iter::from_fn(|| queue.next()).collect();
        let expected = [(3, 5), (3, 2), (3, 4), (4, 6), (5, 1), (5, 3)];
        assert_eq!(order, expected.map(|(time, token)| (time, Event::Timer { token })));
        assert!(size_of::<Event>() <= 16, "the heap moves events by value");
    }
}
