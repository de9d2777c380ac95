//! The time limits of each scenario (invariants M6 to M9).

use std::time::Duration;

use crate::checks::CheckedInvariants;
use crate::scenarios::{Figures, Scenario};

impl Scenario {
    /// The invariants that a correct membership protocol keeps in this scenario. Where nodes are
    /// partitioned or stall for long, some live nodes are rightly declared dead.
    #[must_use]
    pub const fn invariants(self) -> CheckedInvariants {
        match self {
            Self::Split(_)
            | Self::CutOff(_)
            | Self::Islands
            | Self::Storm(_)
            | Self::Stalls(..) => CheckedInvariants::MOST,
            Self::Loss(percent, _) if percent > 25 => CheckedInvariants::MOST,
            _ => CheckedInvariants::ALL,
        }
    }

    /// Checks the results of a run with `nodes` nodes against the time limits. `cargo xtask bench
    /// membership` uses the same limits as its goals.
    ///
    /// # Errors
    ///
    /// The id of the violated invariant, and a description.
    pub fn judge(self, nodes: u32, figures: &Figures) -> Result<(), (&'static str, String)> {
        let bound = self.bound(nodes);
        match self {
            Self::Crash | Self::MassCrash => {
                check_pairs(figures.pairs, &figures.dead, bound).map_err(|what| ("M6", what))
            }
            Self::Join => {
                check_pairs(figures.pairs, &figures.alive, bound).map_err(|what| ("M8", what))?;
                check_time(figures.complete, JOINED_WITHIN).map_err(|what| ("M8", what))
            }
            Self::Split(_) if figures.tally.renamed > 0 => {
                Err(("M8", format!("{} nodes had to take a new identity", figures.tally.renamed)))
            }
            Self::Leave
            | Self::Move
            | Self::ColdBoot
            | Self::Split(_)
            | Self::CutOff(_)
            | Self::Storm(_) => check_time(figures.settled, bound).map_err(|what| ("M8", what)),
            Self::Islands | Self::TwoClusters => {
                check_time(figures.settled, bound).map_err(|what| ("M9", what))
            }
            Self::Stalls(..) if figures.tally.healthy_deaths > STALLS_DEATHS_MAX => {
                let deaths = figures.tally.healthy_deaths;
                Err(("M7", format!("healthy nodes were declared dead {deaths} times")))
            }
            Self::Quiet(_) | Self::Loss(..) | Self::Stalls(..) => Ok(()),
        }
    }

    /// How soon all beliefs must be right.
    #[must_use]
    pub const fn bound(self, nodes: u32) -> Duration {
        Duration::from_millis(match self {
            // In a cluster of two, no third node can confirm the suspicion, so its timeout is long.
            Self::Crash | Self::MassCrash if nodes <= 2 => 20_000,
            Self::MassCrash => 6_000,
            Self::Join => 1_500,
            Self::Leave => 3_000,
            Self::ColdBoot if nodes > 1_000 => 10_000,
            Self::Crash
            | Self::Move
            | Self::ColdBoot
            | Self::TwoClusters
            | Self::Split(_)
            | Self::CutOff(_) => 5_000,
            // The longest time between two announcements, and the time to spread the news.
            Self::Islands => 45_000,
            // Counted from the moment at which every node knows another one.
            Self::Storm(_) => 15_000,
            Self::Quiet(_) | Self::Loss(..) | Self::Stalls(..) => 0,
        })
    }
}

fn check_pairs(pairs: u64, times: &[Duration], bound: Duration) -> Result<(), String> {
    let missing = pairs - times.len() as u64;
    if missing > 0 {
        return Err(format!("{missing} of {pairs} pairs never detect the change"));
    }
    match times.last() {
        Some(last) if *last > bound => {
            Err(format!("the last node detects the change after {last:?}"))
        }
        _ => Ok(()),
    }
}

fn check_time(time: Option<Duration>, bound: Duration) -> Result<(), String> {
    match time {
        None => Err("some beliefs stay wrong".to_owned()),
        Some(time) if time > bound => Err(format!("all beliefs are right only after {time:?}")),
        Some(_) => Ok(()),
    }
}

/// How soon a joining node must know all others.
const JOINED_WITHIN: Duration = Duration::from_secs(1);
/// The most false deaths in one combination of stall parameters. All twenty combinations together
/// may have 100.
const STALLS_DEATHS_MAX: u64 = 5;
