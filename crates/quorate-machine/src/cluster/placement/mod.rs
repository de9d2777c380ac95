//! Which members vote, given their zones. These are pure functions, so every leader reaches the same conclusion.
//!
//! The autopilot cannot oscillate, because no step here lowers the [tolerance](Zones::tolerance), and it gives up a vote
//! only on the way to a higher one. Without zones the tolerance is always 0, so candidates keep their order.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use quorate_core::{Change, Configuration, MemberKind, NodeId, majority};
use quorate_membership::Tags;

/// The zones that members publish by gossip. A member without one has the empty zone.
#[derive(Debug, Default)]
pub struct Zones<'a>(BTreeMap<&'a NodeId, &'a str>);

impl<'a> Zones<'a> {
    /// The zones of those `members` that could vote, and whose `tags` are known.
    pub fn new(members: &'a Configuration, tags: impl Fn(&NodeId) -> Option<&'a Tags>) -> Self {
        let ids = members.ids().filter(|id| members.kind(id) != Some(MemberKind::Observer));
        Self(ids.filter_map(|id| Some((id, tags(id)?.zone.as_str()))).collect())
    }

    /// Adds a node that waits to join.
    pub(crate) fn add(&mut self, id: &'a NodeId, zone: &'a str) {
        self.0.insert(id, zone);
    }

    /// How many zones may fail together, whichever they are, before `voters` lose their quorum.
    pub(crate) fn tolerance(&self, voters: &[&NodeId]) -> usize {
        let mut counts = BTreeMap::<&str, usize>::new();
        for id in voters {
            *counts.entry(self.of(id)).or_default() += 1;
        }
        // A voter without a zone could be in any of them.
        if counts.contains_key("") {
            return 0;
        }
        let mut counts: Vec<usize> = counts.into_values().collect();
        counts.sort_unstable_by_key(|count| Reverse(*count));
        let mut left = voters.len();
        let keeps_quorum = |count: &usize| {
            left -= count;
            left >= majority(voters.len())
        };
        counts.into_iter().take_while(keeps_quorum).count()
    }

    /// The `candidates` in the order in which they should join `voters`: each comes from the zone with the fewest voters
    /// so far. Equally good ones keep their order.
    pub(crate) fn spread<'n>(
        &self,
        voters: &[&'n NodeId],
        candidates: impl IntoIterator<Item = &'n NodeId>,
    ) -> impl Iterator<Item = &'n NodeId> {
        let mut voters = voters.to_vec();
        let mut candidates: Vec<_> = candidates.into_iter().collect();
        std::iter::from_fn(move || {
            let rank = |id| (self.of(id).is_empty(), self.voters_beside(id, &voters));
            let (position, _) = candidates.iter().enumerate().min_by_key(|(_, id)| rank(id))?;
            let next = candidates.remove(position);
            voters.push(next);
            Some(next)
        })
    }

    /// The next step towards voters that survive the loss of more zones; `None` if there are no such voters.
    pub(crate) fn rebalance(&self, mut placement: Placement<'_>) -> Option<Change> {
        // While zones are being introduced, each restart could change the answer.
        if self.0.values().any(|zone| zone.is_empty()) {
            return None;
        }
        let before = self.tolerance(&placement.voters());
        let mut first = None;
        while self.tolerance(&placement.voters()) <= before {
            let step = placement.swap(self).or_else(|| placement.shrink(self))?;
            first.get_or_insert(step);
        }
        first
    }

    fn of(&self, id: &NodeId) -> &str {
        self.0.get(id).copied().unwrap_or_default()
    }

    /// How many of `voters` are in the zone of `id`.
    fn voters_beside(&self, id: &NodeId, voters: &[&NodeId]) -> usize {
        voters.iter().filter(|voter| self.of(voter) == self.of(id)).count()
    }
}

/// The voters, and the learners that could take their votes.
#[derive(Debug, Clone)]
pub(crate) struct Placement<'a> {
    /// The voters with data. Of those in one zone, the last is the first to lose its vote.
    pub(crate) data_voters: Vec<&'a NodeId>,
    /// It counts for its zone, but cannot become a learner.
    pub(crate) witness: Option<&'a NodeId>,
    pub(crate) learners: Vec<&'a NodeId>,
}

impl<'a> Placement<'a> {
    fn voters(&self) -> Vec<&'a NodeId> {
        self.data_voters.iter().copied().chain(self.witness).collect()
    }

    /// Moves a vote from the zone with the most voters to the one with the fewest, if that makes them more even.
    fn swap(&mut self, zones: &Zones<'_>) -> Option<Change> {
        let voters = self.voters();
        let old = self.most_crowded(zones)?;
        let new = zones.spread(&voters, self.learners.iter().copied()).next()?;
        if zones.voters_beside(old, &voters) <= zones.voters_beside(new, &voters) + 1 {
            return None;
        }
        self.demote(old);
        self.learners.retain(|id| *id != new);
        self.data_voters.push(new);
        let kinds = [(old.clone(), MemberKind::Learner), (new.clone(), MemberKind::Voter)];
        Some(Change::Recast { kinds: kinds.into() })
    }

    /// Goes down to the next odd number of voters, at least three. Of five nodes with three in one zone, only three voters
    /// can survive the loss of that zone.
    fn shrink(&mut self, zones: &Zones<'_>) -> Option<Change> {
        let surplus = match self.voters().len() {
            ..=3 => return None,
            even if even.is_multiple_of(2) => 1,
            _ => 2,
        };
        let mut kinds = BTreeMap::new();
        for _ in 0..surplus {
            let old = self.most_crowded(zones)?;
            self.demote(old);
            kinds.insert(old.clone(), MemberKind::Learner);
        }
        Some(Change::Recast { kinds })
    }

    fn most_crowded(&self, zones: &Zones<'_>) -> Option<&'a NodeId> {
        let voters = self.voters();
        self.data_voters.iter().copied().max_by_key(|id| zones.voters_beside(id, &voters))
    }

    fn demote(&mut self, voter: &'a NodeId) {
        self.data_voters.retain(|id| *id != voter);
        self.learners.push(voter);
    }
}

#[cfg(test)]
mod tests;
