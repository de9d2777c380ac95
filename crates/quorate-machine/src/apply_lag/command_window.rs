//! [`CommandWindow`]: how many commands of the state machine a leader lets into its log at a time.
//!
//! A command in the log must run, and delays every later write and lock renewal. The leader therefore proposes only as
//! many as it can apply soon. The others wait in a queue, where they can still fail without an effect. Like TCP's
//! congestion window, this one starts small, doubles while the commands prove fast, and shrinks when it isn't used.

use std::collections::VecDeque;
use std::time::Duration;

use quorate_core::{Instant, LogIndex, mutant};

/// The work that the log may hold. The default lease of a primary tolerates this delay of its renewal.
const WORK_MAX: Duration = Duration::from_millis(200);

/// The size while nothing is known about the next commands.
const SIZE_FIRST: usize = 8;

/// One command is replicated while the other one runs.
const SIZE_MIN: usize = 2;

/// After this long, fast commands no longer suggest that a burst will be fast too.
const UNUSED_MAX: Duration = Duration::from_secs(1);

/// The commands that this node has proposed and not applied yet.
#[derive(Debug)]
pub(crate) struct CommandWindow {
    indexes: VecDeque<LogIndex>,
    size: usize,
    /// When at least a quarter of the window was last in use.
    used_at: Instant,
    /// The time per command in the last batches since the window was empty.
    costs: [Duration; 3],
}

impl CommandWindow {
    pub(crate) const fn new() -> Self {
        Self {
            indexes: VecDeque::new(),
            size: SIZE_FIRST,
            used_at: Instant::ZERO,
            costs: [Duration::ZERO; 3],
        }
    }

    pub(crate) fn has_room(&self) -> bool {
        self.indexes.len() < self.size || mutant!("burst-enters-the-log")
    }

    pub(crate) fn proposed(&mut self, now: Instant, index: LogIndex) {
        self.indexes.push_back(index);
        let sufficient = SIZE_FIRST.max(4 * self.indexes.len());
        if sufficient >= self.size {
            self.used_at = now;
        } else if now.since(self.used_at) >= UNUSED_MAX {
            self.size = sufficient;
        }
    }

    /// A batch has finished, whose commands took `cost` each.
    pub(crate) fn measured(&mut self, cost: Duration) {
        self.costs.rotate_right(1);
        self.costs[0] = cost;
        let wanted = self.size.max(2 * self.indexes.len()).max(SIZE_FIRST);
        let affordable = WORK_MAX.as_nanos() / cost.as_nanos().max(1);
        self.size = wanted.min(affordable as usize).max(SIZE_MIN);
    }

    pub(crate) fn applied(&mut self, applied: LogIndex) {
        while self.indexes.front().is_some_and(|index| *index <= applied) {
            self.indexes.pop_front();
        }
        if self.indexes.is_empty() {
            self.costs = Default::default();
        }
    }

    /// How long the commands in the window and `more` others will take. The lowest recent cost counts, so that one slow
    /// command or a pause of the process refuses nothing.
    pub(crate) fn time_with(&self, more: usize) -> Duration {
        let cost = self.costs.into_iter().min().unwrap_or_default();
        cost.saturating_mul(u32::try_from(self.indexes.len() + more).unwrap_or(u32::MAX))
    }
}
