//! The randomised election timeout. Priorities influence elections only here.

use std::collections::BTreeSet;
use std::time::Duration;

use quorate_core::{Configuration, Instant, NodeId, Rng, buggify};

use crate::config::Config;

/// An election timeout. Its length is drawn only after the shortest timeout has passed.
///
/// So a heartbeat resets it with a single store, and the lost leader is known at the draw.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Timer {
    pub(crate) since: Instant,
    pub(crate) drawn: Option<Duration>,
}

impl Timer {
    /// Restarts at `since`. The length is not drawn yet.
    pub(crate) const fn undrawn(since: Instant) -> Self {
        Self { since, drawn: None }
    }

    /// Fires `wait` after `since`.
    pub(crate) const fn drawn(since: Instant, wait: Duration) -> Self {
        Self { since, drawn: Some(wait) }
    }

    /// Its end, or the earliest possible end while the length is not drawn.
    pub(crate) fn due(&self, config: &Config) -> Instant {
        self.since + self.drawn.unwrap_or(config.election_min)
    }

    pub(crate) fn draw_with(&mut self, draw: impl FnOnce() -> Duration) {
        if self.drawn.is_none() {
            self.drawn = Some(draw());
        }
    }
}

/// How early a node campaigns, compared with the other voters.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Eagerness {
    /// There are `levels` distinct priorities among electable voters, `rank` of them higher.
    Ranked { rank: u32, levels: u32 },
    /// Priority 0, with other electable voters: campaigns only if none of them has an equally new
    /// log.
    Reluctant,
}

/// Ranks `me` among the voters that may campaign after the leader `lost` has failed.
pub(crate) fn eagerness(
    me: &NodeId,
    priority: u8,
    configuration: &Configuration,
    lost: Option<&NodeId>,
) -> Eagerness {
    let others = || {
        let leading = configuration.voters().filter(|id| {
            *id != me && configuration.kind(id).is_some_and(quorate_core::MemberKind::leads)
        });
        leading.filter_map(|id| Some((id, configuration.member(id)?.priority)))
    };
    if priority == 0 && others().any(|(_, priority)| priority > 0) {
        return Eagerness::Reluctant;
    }
    let mut levels: BTreeSet<u8> =
        others().filter(|(id, _)| Some(*id) != lost).map(|(_, priority)| priority).collect();
    levels.insert(priority);
    let above = levels.range(priority..).count() - 1;
    let count = |n: usize| u32::try_from(n).unwrap_or(u32::MAX);
    Eagerness::Ranked { rank: count(above), levels: count(levels.len()) }
}

/// Draws the length of the election timeout.
///
/// The window from `election_min` to `election_max` has one band per priority level, the highest
/// priority first. A reluctant node waits for two to three times `election_max`.
pub(crate) fn draw(eagerness: Eagerness, config: &Config, rng: &mut Rng) -> Duration {
    let Config { election_min: min, election_max: max, .. } = *config;
    if buggify("patience ends early") {
        return min;
    }
    match eagerness {
        Eagerness::Ranked { rank, levels } => {
            let band = (max - min) / levels;
            rng.duration(min + band * rank, min + band * (rank + 1))
        }
        Eagerness::Reluctant => rng.duration(max * 2, max * 3),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn higher_priorities_draw_shorter_timeouts_within_the_same_bounds() {
        let ids: Vec<NodeId> = ["a", "b", "c"].iter().map(|id| NodeId::new(id).unwrap()).collect();
        let mut configuration = Configuration::of_voters(ids.clone());
        for (n, id) in ids.iter().enumerate() {
            configuration.members.get_mut(id).unwrap().priority = [200, 100, 50][n];
        }
        let config = Config::lan();
        let mut rng = Rng::seeded(1);
        let mut window = |n: usize, priority, lost| {
            let eagerness = eagerness(&ids[n], priority, &configuration, lost);
            let drawn: Vec<u128> =
                (0..200).map(|_| draw(eagerness, &config, &mut rng).as_millis()).collect();
            (*drawn.iter().min().unwrap() / 10, drawn.iter().max().unwrap() / 10)
        };
        assert_eq!(window(0, 200, None), (15, 19));
        assert_eq!(window(1, 100, None), (20, 24));
        assert_eq!(window(2, 50, None), (25, 29));
        // The other voters share the band of the lost leader.
        assert_eq!(window(1, 100, Some(&ids[0])), (15, 22));
        assert_eq!(window(2, 50, Some(&ids[0])), (22, 29));
        assert!(window(2, 0, None).0 >= 60);
    }
}
