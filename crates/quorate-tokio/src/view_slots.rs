//! [`ViewSlots`]: shares a value of an event loop with other threads, without ever blocking the loop.

use std::sync::atomic::{AtomicUsize, Ordering};

use parking_lot::RwLock;

/// Each reader that is descheduled in the middle of a read occupies one slot.
const SLOTS: usize = 4;

/// Stands for no slot.
const WITHDRAWN: usize = usize::MAX;

/// A value that one thread publishes and withdraws, and that any thread reads.
///
/// With a single lock, a reader that loses its CPU would stall the writer. Here the writer moves on to another slot.
#[derive(Debug)]
pub struct ViewSlots<T> {
    slots: [RwLock<Option<T>>; SLOTS],
    /// The slot with the published value.
    current: AtomicUsize,
}

impl<T> Default for ViewSlots<T> {
    fn default() -> Self {
        Self { slots: Default::default(), current: AtomicUsize::new(WITHDRAWN) }
    }
}

impl<T> ViewSlots<T> {
    /// Publishes `value` in place of the previous one. If readers occupy all slots, nothing is published.
    pub fn publish(&self, value: T) {
        self.current.store(WITHDRAWN, Ordering::SeqCst);
        for (index, slot) in self.slots.iter().enumerate() {
            if let Some(mut free) = slot.try_write() {
                *free = Some(value);
                drop(free);
                self.current.store(index, Ordering::SeqCst);
                return;
            }
        }
    }

    /// Hides the value from all reads that begin later, and drops the values that are not in use.
    pub fn withdraw(&self) {
        self.current.store(WITHDRAWN, Ordering::SeqCst);
        for mut free in self.slots.iter().filter_map(RwLock::try_write) {
            *free = None;
        }
    }

    /// Calls `read` with a value that was published at some moment during this call; `None` if there is none.
    pub fn read<R>(&self, read: impl FnOnce(&T) -> R) -> Option<R> {
        let index = self.current.load(Ordering::SeqCst);
        let slot = self.slots.get(index)?.try_read()?;
        // The slot may have been refilled since the first load, with a value that is not published yet.
        if self.current.load(Ordering::SeqCst) != index {
            return None;
        }
        slot.as_ref().map(read)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The writer runs inside the read, so it would deadlock if it waited for the reader.
    #[test]
    fn the_writer_does_not_wait_for_a_reader() {
        let slots = ViewSlots::default();
        slots.publish("old");
        let seen = slots.read(|old| {
            slots.withdraw();
            assert_eq!(slots.read(|value| *value), None);
            slots.publish("new");
            assert_eq!(slots.read(|value| *value), Some("new"));
            *old
        });
        assert_eq!(seen, Some("old"));
        assert_eq!(slots.read(|value| *value), Some("new"));
    }

    #[test]
    fn no_outdated_value_is_read_while_readers_occupy_all_slots() {
        fn occupy(slots: &ViewSlots<usize>, value: usize) -> usize {
            slots.publish(value);
            let deeper = slots.read(|seen| {
                assert_eq!(*seen, value);
                occupy(slots, value + 1)
            });
            deeper.unwrap_or(value)
        }
        let slots = ViewSlots::default();
        assert!(occupy(&slots, 0) > 1);
        assert_eq!(slots.read(|value| *value), None);
        slots.publish(99);
        assert_eq!(slots.read(|value| *value), Some(99));
    }
}
