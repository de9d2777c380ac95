//! Limits how often components are recovered.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use quorate_core::Instant;

use crate::settings::Settings;

/// What repairs a component. Components with the same command share their recovery, because otherwise each
/// restart would interrupt the other.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum RecoveryId {
    Own(Arc<str>),
    Shared(Arc<str>),
}

impl fmt::Debug for RecoveryId {
    /// Omits the command, which may contain a password.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Own(name) => f.debug_tuple("Own").field(name).finish(),
            Self::Shared(_) => f.write_str("Shared"),
        }
    }
}

impl RecoveryId {
    /// The recovery of the component `name`; `None` if nothing repairs it.
    pub(crate) fn of(name: &Arc<str>, settings: &Settings) -> Option<Self> {
        let shared = settings.recovery.clone().map(Self::Shared);
        settings.recovers.then(|| shared.unwrap_or_else(|| Self::Own(name.clone())))
    }
}

/// The runs of one recovery: one at a time, at most [`MAX`] within [`WINDOW`], each followed by a grace period
/// in which the components can start.
#[derive(Debug, Default)]
pub(crate) struct RecoveryLimit {
    /// When the last recoveries began, at most [`MAX`] of them.
    began: Vec<Instant>,
    /// How many recoveries have begun since the components were last healthy.
    attempts: u32,
    /// The number of the recovery in progress.
    current: Option<u64>,
    /// The end of the grace period in which the components can start.
    starts_until: Instant,
}

impl RecoveryLimit {
    /// A component is new, and may have been started together with this process. A short interval
    /// of its own asks for an early repair.
    pub(crate) fn add_component(&mut self, now: Instant, interval: Option<Duration>) {
        let start = interval.unwrap_or(START_MIN).saturating_mul(INTERVALS_TO_START).min(START_MIN);
        self.starts_until = self.starts_until.max(now + start);
    }

    /// Whether a recovery may begin, after a failed run of the check that began at `run_began`.
    pub(crate) fn allows(&self, now: Instant, run_began: Instant) -> bool {
        let recent = self.began.iter().filter(|began| now.since(**began) < WINDOW).count();
        self.current.is_none() && run_began >= self.starts_until && recent < MAX
    }

    pub(crate) fn begin(&mut self, now: Instant, number: u64) {
        self.began.retain(|began| now.since(*began) < WINDOW);
        self.began.push(now);
        self.attempts = self.attempts.saturating_add(1);
        self.current = Some(number);
    }

    /// The recovery has ended, and the components start. Returns `false` if `number` is not the recovery in
    /// progress.
    pub(crate) fn end(&mut self, now: Instant, number: u64) -> bool {
        let is_current = self.current.take_if(|current| *current == number).is_some();
        if is_current {
            let doublings = self.attempts.saturating_sub(1).min(6);
            self.starts_until = now + START_MIN.saturating_mul(1 << doublings).min(START_MAX);
        }
        is_current
    }

    /// The components are healthy again. A later failure is a new one, and is recovered at once.
    pub(crate) const fn helped(&mut self) {
        self.attempts = 0;
        self.starts_until = Instant::ZERO;
    }
}

/// At most this number of recoveries within [`WINDOW`].
const MAX: usize = 3;
const WINDOW: Duration = Duration::from_secs(600);

/// The grace period after the first recovery, as with Kubernetes' default probes (3 failures, 10 s apart).
/// It doubles with each further recovery.
pub(crate) const START_MIN: Duration = Duration::from_secs(30);
const START_MAX: Duration = Duration::from_secs(120);

/// A new component gets this many check intervals to start, and at most [`START_MIN`].
const INTERVALS_TO_START: u32 = 5;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_time_to_start_doubles_up_to_two_minutes_until_a_recovery_helps() {
        let mut limit = RecoveryLimit::default();
        let mut now = Instant::ZERO;
        let mut time = |limit: &mut RecoveryLimit| {
            now += WINDOW;
            limit.begin(now, 1);
            assert!(limit.end(now, 1));
            limit.starts_until.since(now).as_secs()
        };
        let times: Vec<_> = (0..8).map(|_| time(&mut limit)).collect();
        assert_eq!(times, [30, 60, 120, 120, 120, 120, 120, 120]);
        limit.helped();
        assert!(limit.allows(Instant::ZERO + WINDOW * 20, Instant::ZERO), "it was healthy since");
        assert_eq!(time(&mut limit), 30);
    }
}
