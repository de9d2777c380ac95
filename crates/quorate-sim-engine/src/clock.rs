//! The local clock of a simulated node: skew, drift, jumps and freezes.

use quorate_core::Instant;

const MILLION: u128 = 1_000_000;

/// A local clock that may drift, freeze and jump forward. It never goes back.
#[derive(Debug, Clone)]
pub struct LocalClock {
    /// The simulated time of the last change, in nanoseconds.
    since: u64,
    /// The local time at `since`, in nanoseconds.
    shown: u64,
    /// Local nanoseconds per million nanoseconds of simulated time.
    pace: u64,
    /// While the clock is frozen: its pace after [`Self::thaw`].
    frozen: Option<u64>,
}

impl LocalClock {
    /// A clock without drift that shows 1 s.
    #[expect(clippy::new_without_default, reason = "only the simulator creates one")]
    pub const fn new() -> Self {
        Self { since: 0, shown: 1_000_000_000, pace: MILLION as u64, frozen: None }
    }

    /// The local time at the simulated time `time`, which is not before the last change.
    pub const fn show(&self, time: u64) -> Instant {
        let passed = time.saturating_sub(self.since);
        // Two 64-bit steps instead of one of 128 bits, because this runs at every event.
        let million = MILLION as u64;
        let whole = (passed / million).saturating_mul(self.pace);
        let rest = (passed % million) * self.pace / million;
        Instant::from_nanos(self.shown.saturating_add(whole).saturating_add(rest))
    }

    /// The first simulated time at which the clock shows `local` or later; `None` if it is frozen
    /// and never will.
    pub(crate) fn when(&self, local: Instant) -> Option<u64> {
        let ahead = u128::from(local.as_nanos().saturating_sub(self.shown));
        if self.pace == 0 {
            return (ahead == 0).then_some(self.since);
        }
        let passed = (ahead * MILLION).div_ceil(u128::from(self.pace));
        u64::try_from(passed).ok()?.checked_add(self.since)
    }

    /// From `time` on, the clock runs `drift` millionths too fast (too slow if negative).
    pub(crate) fn drift(&mut self, time: u64, drift: i32) {
        self.rebase(time);
        let pace = (MILLION as u64).saturating_add_signed(drift.into()).max(1);
        match &mut self.frozen {
            Some(later) => *later = pace,
            None => self.pace = pace,
        }
    }

    /// Stops the clock at `time`.
    pub(crate) const fn freeze(&mut self, time: u64) {
        self.rebase(time);
        if self.frozen.is_none() {
            self.frozen = Some(self.pace);
            self.pace = 0;
        }
    }

    /// Lets a frozen clock run again from the time that it shows.
    pub(crate) const fn thaw(&mut self, time: u64) {
        self.rebase(time);
        if let Some(pace) = self.frozen.take() {
            self.pace = pace;
        }
    }

    /// Moves the clock forward by `nanos`.
    pub(crate) const fn jump(&mut self, time: u64, nanos: u64) {
        self.rebase(time);
        self.shown = self.shown.saturating_add(nanos);
    }

    const fn rebase(&mut self, time: u64) {
        self.shown = self.show(time).as_nanos();
        self.since = time;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_deadline_is_reached_exactly_when_the_local_clock_shows_it() {
        let mut clock = LocalClock::new();
        for (time, drift) in [(0, 0), (17, 50_000), (1_000_003, -50_000), (5_000_001, 333)] {
            clock.drift(time, drift);
            let start = clock.show(time).as_nanos();
            for ahead in [0, 1, 2, 999, 1_000_000, 123_456_789] {
                let local = Instant::from_nanos(start + ahead);
                let moment = clock.when(local).unwrap();
                assert!(clock.show(moment) >= local);
                assert!(moment == time || clock.show(moment - 1) < local);
            }
        }
        assert_eq!(clock.when(Instant::FAR).map(|_| ()), Some(()), "584 years are in range");
    }

    #[test]
    fn a_frozen_clock_reaches_no_deadline_and_continues_from_its_time() {
        let mut clock = LocalClock::new();
        clock.drift(0, 50_000);
        clock.freeze(1_000_000);
        let stood = clock.show(1_000_000);
        assert_eq!(clock.show(9_000_000), stood);
        assert_eq!(clock.when(Instant::from_nanos(stood.as_nanos() + 1)), None);
        clock.thaw(9_000_000);
        assert_eq!(clock.show(9_000_000), stood);
        assert_eq!(clock.show(10_000_000).since(stood).as_nanos(), 1_050_000);
    }

    #[test]
    fn drift_and_jumps_never_turn_the_clock_back() {
        let mut clock = LocalClock::new();
        let before = clock.show(10_000);
        clock.drift(10_000, -50_000);
        assert_eq!(clock.show(10_000), before);
        assert_eq!(clock.show(1_010_000).since(before).as_nanos(), 950_000);
        clock.jump(1_010_000, 7);
        assert_eq!(clock.show(1_010_000).since(before).as_nanos(), 950_007);
    }
}
