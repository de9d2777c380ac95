//! [`CommandQueue`]: how long the commands that a leader has accepted will take.
//!
//! The age of the oldest entry reveals overload only after a second. If commands arrive twenty times faster than they
//! are applied, the leader has accepted twenty seconds of work by then. This estimate stops it earlier.

use std::collections::VecDeque;
use std::time::Duration;

use quorate_core::LogIndex;

/// A command behind more work than this would probably miss the default deadline of 5 s.
const WORK_MAX: Duration = Duration::from_secs(4);

/// The unapplied commands of the program's state machine that this node has proposed.
#[derive(Debug, Default)]
pub(crate) struct CommandQueue {
    indexes: VecDeque<LogIndex>,
    /// The time per command in the last batches since the queue was empty. The lowest counts, so that one slow command
    /// or a pause of the process refuses nothing.
    costs: [Duration; 3],
}

impl CommandQueue {
    pub(crate) fn proposed(&mut self, index: LogIndex) {
        self.indexes.push_back(index);
    }

    /// A batch has finished, whose commands took `cost` each.
    pub(crate) fn measured(&mut self, cost: Duration) {
        self.costs.rotate_right(1);
        self.costs[0] = cost;
    }

    pub(crate) fn applied(&mut self, applied: LogIndex) {
        while self.indexes.front().is_some_and(|index| *index <= applied) {
            self.indexes.pop_front();
        }
        if self.indexes.is_empty() {
            self.costs = Default::default();
        }
    }

    pub(crate) fn has_room(&self) -> bool {
        let cost = self.costs.into_iter().min().unwrap_or_default();
        let count = u32::try_from(self.indexes.len()).unwrap_or(u32::MAX);
        cost.saturating_mul(count) < WORK_MAX
    }
}
