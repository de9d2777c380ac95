//! [`Starts`]: notices a process that fails at every start.

use super::fault_plan::SECOND;

/// How the starts of a process have ended. Times are in nanoseconds.
#[derive(Default)]
pub(super) struct Starts {
    /// When the current one began.
    since: Option<u64>,
    is_booting: bool,
    failures: u32,
    longest_failed: u64,
    error: String,
    has_finished: bool,
}

impl Starts {
    pub(super) const fn boot(&mut self) {
        self.is_booting = true;
    }

    /// The process has taken a step.
    pub(super) fn step(&mut self, now: u64) {
        if std::mem::take(&mut self.is_booting) {
            self.since = Some(now);
        }
    }

    /// The service has returned. The result is `false` if that was known.
    pub(super) const fn finish(&mut self) -> bool {
        let is_news = self.since.take().is_some();
        self.has_finished |= is_news;
        is_news
    }

    /// The service has returned `error`. The result is `false` if that was known.
    pub(super) fn fail(&mut self, now: u64, error: &str) -> bool {
        let Some(since) = self.since.take() else { return false };
        self.failures += 1;
        self.longest_failed = self.longest_failed.max(now - since);
        error.clone_into(&mut self.error);
        true
    }

    /// The last error, if the process keeps failing and its last start has not outlasted the others.
    pub(super) fn lasting_error(&self, now: u64) -> Option<&str> {
        let is_young =
            self.since.is_none_or(|since| now - since <= 2 * self.longest_failed + SECOND);
        (self.failures >= 2 && !self.has_finished && is_young).then_some(&self.error)
    }
}
