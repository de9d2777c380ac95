//! Random faults of datagrams: loss, duplicates and delay.

use std::time::Duration;

use quorate_core::Rng;

/// The faults of datagrams in each direction of each link.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct DatagramFaults {
    /// Lost datagrams, per million.
    pub loss_millionths: u32,
    /// Duplicated datagrams, per million.
    pub twice_millionths: u32,
    /// The shortest delay.
    pub delay_min: Duration,
    /// The longest delay. Each datagram has its own delay, so datagrams can overtake each other.
    pub delay_max: Duration,
}

impl DatagramFaults {
    /// A loss of `loss_percent`, a delay of up to `jitter`, and 1 % duplicates.
    #[must_use]
    pub const fn bad(loss_percent: u32, jitter: Duration) -> Self {
        Self {
            loss_millionths: loss_percent * 10_000,
            twice_millionths: 10_000,
            delay_min: Duration::ZERO,
            delay_max: jitter,
        }
    }

    /// The delay of each copy of a datagram. A lost datagram has no copy.
    pub(super) fn sample(&self, rng: &mut Rng) -> [Option<Duration>; 2] {
        // Each call draws the same number of random values. So a change of the loss rate does not
        // change the delays of a seed.
        let lost = rng.chance(self.loss_millionths);
        let twice = rng.chance(self.twice_millionths);
        let mut delay = || rng.duration(self.delay_min, self.delay_max);
        let first = delay();
        let second = delay();
        [(!lost).then_some(first), (!lost && twice).then_some(second)]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn loss_delay_and_duplicates_match_the_configuration() {
        let jitter = Duration::from_millis(200);
        let faults = DatagramFaults::bad(30, jitter);
        let mut rng = Rng::seeded(1);
        let samples: Vec<_> = (0..10_000).map(|_| faults.sample(&mut rng)).collect();
        let lost = samples.iter().filter(|copies| copies[0].is_none()).count();
        assert!((2_900..3_100).contains(&lost), "{lost} of 10,000 lost");
        let twice = samples.iter().filter(|copies| copies[1].is_some()).count();
        assert!((40..100).contains(&twice), "{twice} of 7,000 twice");
        let delays: Vec<_> = samples.iter().flatten().flatten().collect();
        assert!(delays.iter().all(|delay| **delay <= jitter));
        let late = delays.iter().filter(|delay| ***delay > jitter / 2).count();
        assert!((delays.len() * 9 / 20..delays.len() * 11 / 20).contains(&late), "{late} late");
    }

    #[test]
    fn equal_seeds_give_equal_faults_and_the_default_has_none() {
        let faults = DatagramFaults::bad(30, Duration::from_millis(200));
        let samples = |seed| {
            let mut rng = Rng::seeded(seed);
            (0..100).map(|_| faults.sample(&mut rng)).collect::<Vec<_>>()
        };
        assert_eq!(samples(1), samples(1));
        assert_ne!(samples(1), samples(2));
        let good = DatagramFaults::default().sample(&mut Rng::seeded(1));
        assert_eq!(good, [Some(Duration::ZERO), None]);
    }
}
