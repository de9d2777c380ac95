//! [`Pace`]: the pauses between rounds of updates, through which several processes share a key.
//!
//! A swap loses against any write that enters the log after its read. A process that kept a key busy would therefore
//! starve all others, and could not even tell, because a lost swap leaves no trace. So a winner pauses now and then, and
//! at once if it has met a competitor. A loser backs off, so that many processes don't fill the log with lost swaps.
//!
//! A single task that updates a key in a tight loop can still starve a process that is further from the leader.

use std::time::Duration;

use quorate_core::entropy;

/// A process that has met no competitor pauses after this many rounds.
const WINS_MAX: u32 = 6;

/// The length of a winner's pause, in rounds: one for a competitor to see the last value, and one for its swap.
const YIELDED_ROUNDS: u32 = 2;

/// A round may have been slow only because of an election.
const YIELD_MAX: Duration = Duration::from_millis(250);

/// A process backs off once it has lost this many rounds in a row.
const BACK_OFF_AFTER: u32 = 3;

/// The recent rounds of one key. At least one of the two counts is zero.
#[derive(Debug, Default)]
pub(super) struct Pace {
    /// The rounds won since the last pause.
    wins: u32,
    /// The rounds lost in a row.
    losses: u32,
}

impl Pace {
    /// The pause after a round that has written the key, and `took` this long.
    pub(super) fn won(&mut self, took: Duration) -> Option<Duration> {
        self.wins += 1;
        let must_yield = self.losses > 0 || self.wins >= WINS_MAX;
        if !must_yield {
            self.losses = 0;
            return None;
        }
        *self = Self::default();
        Some((took * YIELDED_ROUNDS).min(YIELD_MAX))
    }

    /// The pause after a round in which another writer was faster. It is random, below 32 ms at first and 128 ms at most.
    pub(super) fn lost(&mut self) -> Option<Duration> {
        self.wins = 0;
        self.losses += 1;
        let doublings = self.losses.checked_sub(BACK_OFF_AFTER)?.min(2);
        Some(Duration::from_micros(entropy() % (32_000 << doublings)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ROUND: Duration = Duration::from_millis(5);

    #[test]
    fn a_winner_pauses_after_every_sixth_round_and_after_each_contested_one() {
        let mut pace = Pace::default();
        let pause = Some(Duration::from_millis(10));
        for _ in 0..2 {
            assert_eq!([(); 6].map(|()| pace.won(ROUND)), [None, None, None, None, None, pause]);
        }
        pace.lost();
        assert_eq!([(); 2].map(|()| pace.won(ROUND)), [pause, None]);
        pace.lost();
        assert_eq!(pace.won(Duration::from_secs(3)), Some(Duration::from_millis(250)));
    }

    #[test]
    fn a_loser_backs_off_from_its_third_round_on_but_never_for_long() {
        let mut pace = Pace::default();
        assert_eq!([pace.lost(), pace.lost()], [None, None]);
        for longest_ms in [32, 64, 128, 128, 128, 128] {
            assert!(pace.lost().is_some_and(|pause| pause < Duration::from_millis(longest_ms)));
        }
    }
}
