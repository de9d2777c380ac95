//! [`Backoff`]: exponential backoff, for retry loops outside of the protocols.

use std::time::Duration;

use crate::rng::Rng;

/// Pauses that double from `least` to `longest`.
#[derive(Debug, Clone)]
pub struct Backoff {
    least: Duration,
    longest: Duration,
    next: Duration,
}

impl Backoff {
    /// Begins with `least`.
    #[must_use]
    pub fn new(least: Duration, longest: Duration) -> Self {
        Self { least, longest: longest.max(least), next: least }
    }

    /// Skips the first `pauses`, for a loop that counts its failures itself.
    #[must_use]
    pub fn after(mut self, pauses: u32) -> Self {
        self.next = self.least.saturating_mul(2_u32.saturating_pow(pauses)).min(self.longest);
        self
    }

    /// The next pause, drawn between half and all of its value, so that callers that have failed together don't retry
    /// together.
    #[cfg(feature = "boot-clock")]
    pub fn pause(&mut self) -> Duration {
        self.pause_drawn_from(&mut Rng::seeded(crate::entropy()))
    }

    /// The next pause, with the jitter from `rng`.
    pub fn pause_drawn_from(&mut self, rng: &mut Rng) -> Duration {
        let full = self.full_pause();
        rng.duration(full / 2, full)
    }

    /// The next pause without jitter, for a loop that has promised to wait at least `least`.
    pub fn full_pause(&mut self) -> Duration {
        let pause = self.next;
        self.next = pause.saturating_mul(2).clamp(self.least, self.longest);
        pause
    }

    /// Begins again with `least`.
    pub const fn reset(&mut self) {
        self.next = self.least;
    }

    /// Begins again, with one immediate attempt.
    pub const fn retry_at_once(&mut self) {
        self.next = Duration::ZERO;
    }

    /// Makes the next pause the longest.
    pub const fn exhaust(&mut self) {
        self.next = self.longest;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn backoff() -> Backoff {
        Backoff::new(Duration::from_millis(20), Duration::from_millis(100))
    }

    fn next<const N: usize>(backoff: &mut Backoff) -> [u128; N] {
        std::array::from_fn(|_| backoff.full_pause().as_millis())
    }

    #[test]
    fn pauses_double_up_to_a_limit_and_begin_again() {
        let mut backoff = backoff();
        assert_eq!(next(&mut backoff), [20, 40, 80, 100, 100]);
        backoff.reset();
        assert_eq!(next(&mut backoff), [20, 40]);
        backoff.retry_at_once();
        assert_eq!(next(&mut backoff), [0, 20]);
        backoff.exhaust();
        assert_eq!(next(&mut backoff), [100]);
    }

    #[test]
    fn any_number_of_pauses_can_be_skipped() {
        assert_eq!(next(&mut backoff().after(2)), [80, 100]);
        assert_eq!(next(&mut backoff().after(u32::MAX)), [100]);
    }

    #[test]
    fn jitter_takes_away_up_to_half_of_a_pause() {
        let mut rng = Rng::seeded(1);
        let mut pauses: Vec<_> =
            (0..200).map(|_| backoff().pause_drawn_from(&mut rng).as_millis()).collect();
        pauses.sort_unstable();
        assert_eq!((pauses[0], pauses[199]), (10, 19));
    }
}
