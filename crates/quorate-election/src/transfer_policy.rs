//! Automatic leadership transfer: when a leader makes room for a better voter, and for which one.
//!
//! Priorities come from the replicated configuration, because nodes with differing settings could wait for each other,
//! or undo an operator's change. If nodes are degraded only while they lead, leadership moves back and forth.

use std::collections::BTreeMap;

use quorate_core::{Instant, NodeId, mutant};

use crate::config::Config;

/// The priority and health of the leader itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LeaderHealth {
    /// Its priority. With 0 it leads only until it can transfer leadership.
    pub priority: u8,
    /// Whether the leader is unhealthy, so that any healthy voter is the better leader.
    pub unfit: bool,
}

impl LeaderHealth {
    /// Whether the leader should transfer leadership as soon as possible.
    #[must_use]
    pub const fn is_urgent(self) -> bool {
        self.unfit || self.priority == 0
    }
}

/// Decides when a leader transfers leadership, and to which voter.
///
/// The driver regularly calls [`choose_target`](Self::choose_target) with the voters that could lead
/// at once: reachable, healthy, and with the whole log. A voter that stays better than the leader
/// for [`Config::stabilisation`] becomes the target, unless a still better one is available. After
/// each failed or reverted transfer, the pause before the next one doubles.
#[derive(Debug, Default)]
pub struct TransferPolicy {
    /// The better voters, and since when each has been available.
    better: BTreeMap<NodeId, Instant>,
    /// When this policy last transferred leadership away.
    transferred_at: Option<Instant>,
    rest_until: Instant,
    /// The earliest time for the next urgent transfer.
    again_at: Instant,
    /// The number of failed or reverted transfers in a row.
    failures: u32,
    /// The number of failed urgent transfers in the current term.
    urgent_failures: u32,
}

impl TransferPolicy {
    /// This node became the leader.
    pub fn begin(&mut self, now: Instant, config: &Config) {
        self.better.clear();
        self.again_at = now;
        self.urgent_failures = 0;
        let cooldown = config.stabilisation * COOLDOWN;
        match self.transferred_at.take() {
            Some(at) if now < at + cooldown * (1 << self.failures) => self.failed(now, config),
            Some(_) => self.failures = 0,
            None => {}
        }
    }

    /// Chooses the voter to transfer leadership to now. `fit` lists the voters that could lead at
    /// once, with their priorities, ordered by name.
    pub fn choose_target(
        &mut self,
        now: Instant,
        config: &Config,
        own: LeaderHealth,
        fit: &[(NodeId, u8)],
    ) -> Option<NodeId> {
        let is_better =
            |priority| own.is_urgent() || priority > own.priority || mutant!("prefers-anybody");
        let better: Vec<&(NodeId, u8)> =
            fit.iter().filter(|(_, priority)| is_better(*priority)).collect();
        self.better.retain(|id, _| better.iter().any(|(other, _)| other == id));
        for (id, _) in &better {
            self.better.entry(id.clone()).or_insert(now);
        }
        let highest = better.iter().map(|(_, priority)| *priority).max()?;
        let best = better.iter().filter(|(_, priority)| *priority == highest);
        let (id, _) = best.min_by_key(|(id, _)| self.due(id, config, own))?;
        if now < self.due(id, config, own) || mutant!("prefers-nobody") {
            return None;
        }
        self.again_at = now + config.election_max * 2;
        self.transferred_at = Some(now);
        Some(id.clone())
    }

    /// When `id` becomes the target if it stays available.
    fn due(&self, id: &NodeId, config: &Config, own: LeaderHealth) -> Instant {
        let since = self.better.get(id).copied().unwrap_or(Instant::FAR);
        if own.is_urgent() {
            if mutant!("priority-0-leads-on") && !own.unfit { Instant::FAR } else { self.again_at }
        } else if mutant!("not-stabilised") {
            since
        } else {
            (since + config.stabilisation).max(self.rest_until)
        }
    }

    /// The end of the pause after failed transfers. Until then there are only urgent transfers.
    #[must_use]
    pub const fn rests_until(&self) -> Instant {
        self.rest_until
    }

    /// An urgent transfer failed. The pause before the next one grows, because writes wait during
    /// each transfer.
    pub fn failed_urgently(&mut self, now: Instant, config: &Config) {
        self.transferred_at = None;
        self.urgent_failures = (self.urgent_failures + 1).min(FAILURES_MAX);
        self.again_at = now + config.election_max * (1 << (self.urgent_failures + 1));
    }

    /// The last transfer failed.
    pub fn failed(&mut self, now: Instant, config: &Config) {
        self.transferred_at = None;
        self.failures = (self.failures + 1).min(FAILURES_MAX);
        self.rest_until = now + config.stabilisation * COOLDOWN * (1 << (self.failures - 1));
    }
}

/// The first pause after a failed or reverted transfer, in multiples of the stabilisation time.
const COOLDOWN: u32 = 6;
const FAILURES_MAX: u32 = 6;

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn id(name: &str) -> NodeId {
        NodeId::new(name).unwrap()
    }

    #[test]
    fn only_a_voter_that_stays_better_becomes_the_target() {
        let config = Config { stabilisation: Duration::from_secs(5), ..Config::lan() };
        let own = LeaderHealth { priority: 100, unfit: false };
        let b = id("b");
        let c = id("c");
        let mut preference = TransferPolicy::default();
        let at = Instant::from_millis;
        preference.begin(at(0), &config);
        let mut look = |ms, best: Option<(&NodeId, u8)>| {
            let fit: Vec<_> =
                best.map(|(id, priority)| (id.clone(), priority)).into_iter().collect();
            preference.choose_target(at(ms), &config, own, &fit)
        };
        assert_eq!(look(0, Some((&b, 200))), None);
        assert_eq!(look(4_000, None), None);
        assert_eq!(look(4_500, Some((&b, 200))), None);
        assert_eq!(look(6_000, Some((&c, 255))), None);
        assert_eq!(look(10_900, Some((&c, 255))), None);
        assert_eq!(look(11_000, Some((&c, 255))), Some(c.clone()));
        assert_eq!(
            look(60_000, Some((&b, 100))),
            None,
            "an equal priority is no reason for a transfer"
        );
    }

    #[test]
    fn an_unstable_voter_does_not_delay_an_equal_stable_one() {
        let config = Config { stabilisation: Duration::from_secs(5), ..Config::lan() };
        let own = LeaderHealth { priority: 100, unfit: false };
        let b = (id("b"), 200);
        let c = (id("c"), 200);
        let mut preference = TransferPolicy::default();
        preference.begin(Instant::ZERO, &config);
        let given: Vec<_> = (0..60_u64)
            .filter_map(|tenth| {
                let both = [b.clone(), c.clone()];
                let fit = if tenth % 40 < 20 { &both[..] } else { &both[1..] };
                let now = Instant::from_millis(tenth * 100);
                Some((tenth, preference.choose_target(now, &config, own, fit)?))
            })
            .collect();
        assert_eq!(given.first(), Some(&(50, c.0)));
    }

    #[test]
    fn leadership_waits_for_the_best_available_voter() {
        let config = Config { stabilisation: Duration::from_secs(1), ..Config::lan() };
        let own = LeaderHealth { priority: 50, unfit: false };
        let b = (id("b"), 100);
        let c = (id("c"), 200);
        let mut preference = TransferPolicy::default();
        preference.begin(Instant::ZERO, &config);
        let mut look =
            |ms, fit: &[_]| preference.choose_target(Instant::from_millis(ms), &config, own, fit);
        assert_eq!(look(0, std::slice::from_ref(&b)), None);
        assert_eq!(look(900, &[b.clone(), c.clone()]), None);
        assert_eq!(look(1_000, &[b.clone(), c.clone()]), None, "one transfer, not two");
        assert_eq!(look(1_900, &[b, c.clone()]), Some(c.0));
    }

    #[test]
    fn failed_urgent_transfers_are_retried_less_and_less_often() {
        let config = Config::lan();
        let own = LeaderHealth { priority: 100, unfit: true };
        let fit = [(id("b"), 100)];
        let mut preference = TransferPolicy::default();
        preference.begin(Instant::ZERO, &config);
        let mut offers = 0;
        for tenth in 0..600 {
            let now = Instant::from_millis(tenth * 100);
            if preference.choose_target(now, &config, own, &fit).is_some() {
                preference.failed_urgently(now + config.election_max, &config);
                offers += 1;
            }
        }
        assert!((3..=7).contains(&offers), "{offers} in a minute");
    }

    #[test]
    fn a_leader_pauses_longer_after_each_reverted_transfer() {
        let config = Config { stabilisation: Duration::from_secs(1), ..Config::lan() };
        let own = LeaderHealth { priority: 100, unfit: false };
        let b = id("b");
        let mut preference = TransferPolicy::default();
        let mut now = 0_u64;
        let mut gaps = Vec::new();
        for _ in 0..4 {
            let began = now;
            preference.begin(Instant::from_millis(now), &config);
            while preference
                .choose_target(Instant::from_millis(now), &config, own, &[(b.clone(), 200)])
                .is_none()
            {
                now += 100;
            }
            gaps.push((now - began) / 1_000);
            now += 500;
        }
        assert_eq!(gaps, [1, 6, 12, 24]);
    }

    #[test]
    fn priority_0_and_unhealthy_leaders_transfer_at_once() {
        let config = Config::lan();
        let b = id("b");
        let mut preference = TransferPolicy::default();
        for own in [
            LeaderHealth { priority: 0, unfit: false },
            LeaderHealth { priority: 200, unfit: true },
        ] {
            preference.begin(Instant::ZERO, &config);
            let target = preference.choose_target(Instant::ZERO, &config, own, &[(b.clone(), 1)]);
            assert_eq!(target, Some(b.clone()));
        }
    }
}
