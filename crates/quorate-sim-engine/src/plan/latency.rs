//! [`Latency`]: random delays of messages and disks.

use quorate_core::Rng;
use serde::{Deserialize, Serialize};

use super::nanos::nanos;

/// A distribution of delays, in nanoseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "kebab-case", deny_unknown_fields)]
#[allow(missing_docs, reason = "each variant's sentence names its arguments")]
pub enum Latency {
    /// `low` plus an exponentially distributed time with the mean `mean`.
    Exponential {
        #[serde(deserialize_with = "nanos")]
        low: u64,
        #[serde(deserialize_with = "nanos")]
        mean: u64,
    },
    /// Near `slow` with the probability `chance` (in millionths), otherwise near `fast`.
    Bimodal {
        #[serde(deserialize_with = "nanos")]
        fast: u64,
        #[serde(deserialize_with = "nanos")]
        slow: u64,
        chance: u32,
    },
}

impl Latency {
    /// The largest parameter. An exponential delay can be a few times longer.
    pub(super) const fn longest(&self) -> u64 {
        let (Self::Exponential { low: one, mean: other }
        | Self::Bimodal { fast: one, slow: other, .. }) = *self;
        if one > other { one } else { other }
    }

    /// Draws a delay.
    pub const fn draw(&self, rng: &mut Rng) -> u64 {
        match *self {
            Self::Exponential { low, mean } => low.saturating_add(exponential(rng, mean)),
            Self::Bimodal { fast, slow, chance } => {
                let middle = if rng.chance(chance) { slow } else { fast };
                middle - middle / 4 + rng.below(middle / 2 + 1)
            }
        }
    }
}

/// An exponentially distributed time with the mean `mean`. Integer arithmetic gives the same result
/// on every platform.
const fn exponential(rng: &mut Rng, mean: u64) -> u64 {
    let bits = rng.next_u64();
    // The negative logarithm to base 2 of a uniform number, in units of 1/65536. The leading zeros
    // give the whole part. The next bits give the fraction by linear interpolation, with an error
    // of at most 0.09.
    let zeros = bits.leading_zeros();
    let next = if zeros >= 48 { 0 } else { (bits << (zeros + 1)) >> 48 };
    let log2 = ((zeros as u64 + 1) << 16) - next;
    // ln 2 = 45426 / 65536.
    ((mean as u128 * log2 as u128 * 45_426) >> 32) as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exponential_times_have_their_mean() {
        let mut rng = Rng::seeded(3);
        let count = 100_000;
        let sum: u64 = (0..count).map(|_| exponential(&mut rng, 1_000_000)).sum();
        let mean = sum / count;
        assert!((900_000..1_100_000).contains(&mean), "{mean}");
    }
}
