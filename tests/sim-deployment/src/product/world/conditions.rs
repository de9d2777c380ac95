//! [`Conditions`]: the time, the options, and what has gone wrong lately. They decide which promises apply.

use std::time::Duration;

use quorate_sim::service::internal::Stage;

use super::{millis, seconds};

#[derive(Default)]
pub(crate) struct Conditions {
    seed: u64,
    options: Vec<&'static str>,
    now: Duration,
    is_calm: bool,
    /// When a fault of the plan was last in effect.
    faulted_at: Option<Duration>,
    /// When anything other than a graceful stop was last in effect: a fault, a rare branch, a kill, a partition
    /// or a disaster.
    disturbed_at: Option<Duration>,
    /// Whether the current step is meant to lose data.
    is_disaster: bool,
    has_had_wrong_clock: bool,
    /// The most that any wall clock has been ahead.
    longest_clock_lead: Duration,
    /// Whether the last phase has begun, in which the work behaves and the operator only repairs.
    is_resting: bool,
}

impl Conditions {
    pub(super) fn begin(&mut self, stage: &Stage<'_>) {
        self.seed = stage.seed;
        self.options = stage.options.to_vec();
    }

    pub(super) const fn tick(&mut self, stage: &Stage<'_>) {
        self.now = stage.now;
        self.is_calm = stage.is_calm;
        if stage.has_fault {
            self.fault();
        }
        if self.is_disaster || stage.has_rare_branches {
            self.disturb();
        }
    }

    pub(crate) const fn seed(&self) -> u64 {
        self.seed
    }

    pub(crate) fn has(&self, option: &str) -> bool {
        self.options.contains(&option)
    }

    /// The true time, to 10 ms.
    pub(crate) const fn now(&self) -> Duration {
        self.now
    }

    /// Whether the faults of the plan are over.
    pub(crate) const fn is_calm(&self) -> bool {
        self.is_calm
    }

    /// A fault of the plan is in effect, which the operator knows nothing about.
    pub(crate) const fn fault(&mut self) {
        self.faulted_at = Some(self.now);
        self.disturb();
    }

    pub(crate) const fn disturb(&mut self) {
        self.disturbed_at = Some(self.now);
    }

    pub(crate) const fn set_disaster(&mut self, is_disaster: bool) {
        self.is_disaster = is_disaster;
    }

    pub(crate) const fn is_disaster(&self) -> bool {
        self.is_disaster
    }

    /// Whether a fault of the plan may have had an effect since `time`.
    pub(crate) fn has_faulted_since(&self, time: Duration) -> bool {
        self.faulted_at.is_some_and(|at| at + AFTERMATH > time)
    }

    /// Whether only graceful stops have had an effect since `time`.
    pub(crate) fn is_quiet_since(&self, time: Duration) -> bool {
        self.disturbed_at.is_none_or(|at| at + AFTERMATH <= time)
    }

    /// Whether waiters that were killed or partitioned may still have blocked a lock at `time`.
    pub(crate) fn may_have_dead_waiters(&self, time: Duration) -> bool {
        self.disturbed_at.is_some_and(|at| at + DEAD_WAITERS_MAX > time)
    }

    /// A process has read its wall clock, which shows this long after the start of the run.
    pub(crate) fn saw_clock(&mut self, shown: Duration) {
        self.has_had_wrong_clock |= shown.abs_diff(self.now) > millis(200);
        self.longest_clock_lead = self.longest_clock_lead.max(shown.saturating_sub(self.now));
    }

    pub(crate) const fn longest_clock_lead(&self) -> Duration {
        self.longest_clock_lead
    }

    pub(crate) const fn has_had_wrong_clock(&self) -> bool {
        self.has_had_wrong_clock
    }

    pub(crate) const fn begin_rest(&mut self) {
        self.is_resting = true;
    }

    pub(crate) const fn is_resting(&self) -> bool {
        self.is_resting
    }
}

/// How long a fault has effects: until the locks of a dead pod have expired, and its vote has moved.
const AFTERMATH: Duration = seconds(8);

/// How long dead waiters can block a lock, as `docs/guides/locks.md` promises.
const DEAD_WAITERS_MAX: Duration = seconds(20);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dead_waiters_are_excused_for_exactly_as_long_as_the_manual_says() {
        let manual = include_str!("../../../../../docs/guides/locks.md").replace('\n', " ");
        let (_, rest) = manual.split_once("block the lock for at most ").unwrap();
        let bound = seconds(rest.split_once(" s ").unwrap().0.parse().unwrap());

        let mut conditions = Conditions::default();
        assert!(!conditions.may_have_dead_waiters(Duration::ZERO));
        conditions.disturb();
        assert!(conditions.may_have_dead_waiters(bound - millis(1)));
        assert!(!conditions.may_have_dead_waiters(bound));
    }
}
