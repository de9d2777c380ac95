//! [`EarlyWrites`]: pushed writes that wait for a pull to deliver their predecessors.

use std::collections::VecDeque;

use crate::lww_cell::{Cell, Key};

/// The most that is kept per peer. The next pull fetches the rest.
const BYTES_MAX: usize = 16 << 20;

/// The writes of one peer, oldest first. Without them, each pull under load would end with a new gap.
#[derive(Debug, Default)]
pub(crate) struct EarlyWrites {
    writes: VecDeque<(Key, Cell)>,
    bytes: usize,
}

impl EarlyWrites {
    /// Keeps a write. If there is no room, the oldest ones go, because a pull is most likely to deliver those.
    pub(crate) fn push(&mut self, key: Key, cell: Cell) {
        self.bytes += size_bytes(&key, &cell);
        self.writes.push_back((key, cell));
        while self.bytes > BYTES_MAX
            && let Some((key, cell)) = self.writes.pop_front()
        {
            self.bytes -= size_bytes(&key, &cell);
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.writes.is_empty()
    }

    pub(crate) fn take(&mut self) -> VecDeque<(Key, Cell)> {
        std::mem::take(self).writes
    }
}

fn size_bytes(key: &Key, cell: &Cell) -> usize {
    size_of::<(Key, Cell)>() + key.size_bytes() + cell.size_bytes()
}
