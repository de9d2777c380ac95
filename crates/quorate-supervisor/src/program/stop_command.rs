//! [`StopCommand`]: the progress of `failover.stop` in one stop sequence.

use std::time::Duration;

use quorate_core::Instant;
use quorate_health::internal::descendants;
use rustix::process::Pid;

use crate::locked_command::pid;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum StopCommand {
    /// There is none, or it has not begun.
    Absent,
    Running(Pid),
    Failed {
        at: Instant,
    },
    Succeeded,
}

const RETRY_AFTER: Duration = Duration::from_millis(500);

impl StopCommand {
    pub(super) fn is_retry_due(self, now: Instant) -> bool {
        matches!(self, Self::Failed { at } if now >= at + RETRY_AFTER)
    }

    /// The running command, and everything that it has started.
    pub(super) fn processes(self) -> Vec<Pid> {
        let Self::Running(process) = self else { return Vec::new() };
        let below = descendants(process.as_raw_pid().unsigned_abs());
        below.into_iter().filter_map(pid).chain([process]).collect()
    }
}
