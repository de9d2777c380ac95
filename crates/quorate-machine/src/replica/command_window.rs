//! [`CommandWindow`]: how many commands of the state machine a leader lets into its log at a time.
//!
//! A command in the log must run, and delays every later write and lock renewal. The leader therefore proposes only as
//! many as it can apply soon. The others wait in a queue, where they can still fail without an effect. Like TCP's
//! congestion window, this one starts small, doubles while the commands prove fast, and shrinks when it isn't used.
//!
//! Commands are judged by their predecessors, so if many callers switch to slow ones at once, a whole window of those
//! enters the log.

use std::collections::VecDeque;
use std::time::Duration;

use quorate_core::{Instant, LogIndex, mutant};

/// The work that the log may hold. The default lease of a primary tolerates this delay of its renewal.
const WORK_MAX: Duration = Duration::from_millis(100);

/// The size while nothing is known about the next commands.
const SIZE_FIRST: usize = 4;

/// One command is replicated while the other one runs.
const SIZE_MIN: usize = 2;

/// After this long, fast commands no longer suggest that a burst will be fast too.
const UNUSED_MAX: Duration = Duration::from_secs(1);

/// Enough for the average to include a slow command that is one in a hundred.
const MEAN_OF_MAX: u32 = 256;

const MARGIN_MAX: Duration = Duration::from_millis(500);

/// The commands that this node has proposed and not applied yet.
#[derive(Debug)]
pub(crate) struct CommandWindow {
    indexes: VecDeque<LogIndex>,
    size: usize,
    /// When at least a quarter of the window was last in use.
    used_at: Instant,
    /// The time per command in the last batches since the window was empty.
    costs: [Duration; 3],
    /// The moving average of the time per command, and how many commands it stands for.
    mean: Duration,
    mean_of: u32,
}

impl CommandWindow {
    pub(crate) const fn new() -> Self {
        Self {
            indexes: VecDeque::new(),
            size: SIZE_FIRST,
            used_at: Instant::ZERO,
            costs: [Duration::ZERO; 3],
            mean: Duration::ZERO,
            mean_of: 0,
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

    /// A batch of at least one command has finished.
    pub(crate) fn measured(&mut self, commands: u32, took: Duration) {
        let cost = took / commands;
        self.costs.rotate_right(1);
        self.costs[0] = cost;
        self.mean_of = self.mean_of.min(MEAN_OF_MAX) + commands;
        self.mean = (self.mean * (self.mean_of - commands) + took) / self.mean_of;

        // The last batch shows a slowdown at once. The mean keeps a few fast commands from hiding the slow ones.
        let expected =
            if mutant!("window-forgets-slow-commands") { cost } else { cost.max(self.mean) };
        let affordable = WORK_MAX.as_nanos() / expected.as_nanos().max(1);
        let is_used = 2 * self.indexes.len() > self.size;
        let wanted = if is_used { self.size + commands as usize } else { self.size };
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

    /// How long the next command may take until it is applied, with a margin for a few slow ones among fast ones.
    pub(crate) fn latency_max(&self) -> Duration {
        let margin = self.mean * 8 * self.indexes.len() as u32;
        self.time_with(1) + margin.min(MARGIN_MAX)
    }

    /// How long the commands in the window and `more` others will take. The lowest recent cost counts, so that one slow
    /// command or a pause of the process refuses nothing.
    pub(crate) fn time_with(&self, more: usize) -> Duration {
        let cost = self.costs.into_iter().min().unwrap_or_default();
        cost.saturating_mul(u32::try_from(self.indexes.len() + more).unwrap_or(u32::MAX))
    }
}
