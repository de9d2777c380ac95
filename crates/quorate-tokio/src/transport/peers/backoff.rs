//! Exponential backoff with jitter between two dials.

use std::time::Duration;

use quorate_core::Rng;

/// Pauses that double from `least` to `longest`. Each is drawn between half and all of its value,
/// so that nodes that lost the same peer do not return at the same moment.
#[derive(Debug)]
pub(crate) struct Backoff {
    rng: Rng,
    least: Duration,
    longest: Duration,
    next: Duration,
}

impl Backoff {
    pub(crate) fn new(rng: Rng, least: Duration, longest: Duration) -> Self {
        Self { rng, least, longest: longest.max(least), next: least }
    }

    pub(crate) fn pause(&mut self) -> Duration {
        let pause = self.rng.duration(self.next / 2, self.next);
        self.next = (self.next * 2).clamp(self.least, self.longest);
        pause
    }

    /// Starts again without a pause, after a connection that lasted for a while. If the peer's
    /// process has exited, its host refuses the connection at once, which is the fastest sign of a
    /// crash.
    pub(crate) const fn restart(&mut self) {
        self.next = Duration::ZERO;
    }

    /// Makes the next pause the longest. A peer that refused us will probably refuse us again.
    pub(crate) const fn exhaust(&mut self) {
        self.next = self.longest;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_double_up_to_a_limit_and_restart_after_success() {
        let least = Duration::from_millis(20);
        let longest = Duration::from_secs(1);
        let mut backoff = Backoff::new(Rng::seeded(1), least, longest);
        let mut bound = least;
        for _ in 0..10 {
            let pause = backoff.pause();
            assert!((bound / 2..=bound).contains(&pause));
            bound = (bound * 2).min(longest);
        }
        backoff.restart();
        assert_eq!(backoff.pause(), Duration::ZERO);
        assert!((least / 2..=least).contains(&backoff.pause()));
        backoff.exhaust();
        assert!(backoff.pause() >= longest / 2);
    }
}
