//! The order in which members are probed: round-robin, in a new random order for each round.

use quorate_core::{NodeId, Rng};

use crate::view::View;

/// The live members except this node. Each is probed once per round, so a crash is found within two
/// rounds (Das et al. 2002, section 4.3). Each node has its own order.
///
/// Invariant: each member's index is in [`Peer::position`](crate::view::peer::Peer::position).
#[derive(Debug, Default)]
pub(crate) struct LivePeers {
    ids: Vec<NodeId>,
    next: usize,
}

impl LivePeers {
    /// Inserts `id` at a random position of the round, unless it is present.
    pub(crate) fn insert(&mut self, view: &mut View, id: &NodeId, rng: &mut Rng) {
        if view.get(id).is_none_or(|peer| peer.position.is_some()) {
            return;
        }
        let last = self.ids.len();
        self.ids.push(id.clone());
        self.swap(view, rng.index(last + 1), last);
    }

    /// Removes `id` without changing the other members' turns.
    pub(crate) fn remove(&mut self, view: &mut View, id: &NodeId) {
        let Some(mut position) = view.get_mut(id).and_then(|peer| peer.position.take()) else {
            return;
        };
        if (position as usize) < self.next {
            // Replace it with a member that also had its turn in this round.
            self.next -= 1;
            self.swap(view, position as usize, self.next);
            position = self.next as u32;
        }
        let last = self.ids.len() - 1;
        self.swap(view, position as usize, last);
        self.ids.pop();
        if let Some(peer) = view.get_mut(id) {
            peer.position = None;
        }
    }

    fn swap(&mut self, view: &mut View, a: usize, b: usize) {
        self.ids.swap(a, b);
        for position in [a, b] {
            if let Some(peer) = view.get_mut(&self.ids[position]) {
                peer.position = Some(position as u32);
            }
        }
    }

    /// The next member to probe. Amortised O(1).
    pub(crate) fn next(&mut self, view: &mut View, rng: &mut Rng) -> Option<NodeId> {
        if self.next >= self.ids.len() {
            rng.shuffle(&mut self.ids);
            for (position, id) in self.ids.iter().enumerate() {
                if let Some(peer) = view.get_mut(id) {
                    peer.position = Some(position as u32);
                }
            }
            self.next = 0;
        }
        let id = self.ids.get(self.next)?.clone();
        self.next += 1;
        Some(id)
    }

    /// Up to `count` different random members for which `wanted` returns true. O(count): if few
    /// members qualify, some may be missed.
    pub(crate) fn sample(
        &self,
        count: usize,
        rng: &mut Rng,
        wanted: impl Fn(&NodeId) -> bool,
    ) -> Vec<NodeId> {
        let mut found: Vec<NodeId> = Vec::with_capacity(count);
        // Scan a small list from a random start; draw random members from a large list.
        if self.ids.len() <= SCAN_MAX {
            let start = if self.ids.is_empty() { 0 } else { rng.index(self.ids.len()) };
            let around = self.ids[start..].iter().chain(&self.ids[..start]);
            found.extend(around.filter(|id| wanted(id)).take(count).cloned());
            return found;
        }
        for _ in 0..count * 8 {
            let id = &self.ids[rng.index(self.ids.len())];
            if found.len() < count && wanted(id) && !found.contains(id) {
                found.push(id.clone());
            }
        }
        found
    }
}

/// The longest list that [`LivePeers::sample`] scans instead of drawing from it.
const SCAN_MAX: usize = 32;

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use quorate_core::{BootEpoch, Instant};

    use super::*;
    use crate::wire::protocol_version::Protocol;
    use crate::wire::tags::Tags;
    use crate::wire::update::{Incarnation, Info, State, Update};

    #[test]
    fn each_member_has_one_turn_per_round() {
        let mut rng = Rng::seeded(1);
        for _ in 0..300 {
            let mut live_peers = LivePeers::default();
            let mut view = View::new();
            let ids: Vec<_> = (0..rng.index(12)).map(|n| NodeId::new(&n.to_string())).collect();
            for id in ids.iter().flatten() {
                view.store(Instant::ZERO, alive(id));
                live_peers.insert(&mut view, id, &mut rng);
            }
            let mut turns: BTreeMap<NodeId, u32> = BTreeMap::new();
            for round in 0..40 {
                if live_peers.next == live_peers.ids.len() {
                    turns.clear();
                }
                if let Some(id) = live_peers.next(&mut view, &mut rng) {
                    *turns.entry(id).or_default() += 1;
                }
                assert!(turns.values().all(|count| *count == 1), "{round}: {turns:?}");
                if rng.chance(100_000) && !ids.is_empty() {
                    let gone = ids[rng.index(ids.len())].as_ref().expect("a number is a valid id");
                    live_peers.remove(&mut view, gone);
                    assert!(!live_peers.ids.contains(gone));
                }
                for (position, id) in live_peers.ids.iter().enumerate() {
                    let known = view.get(id).and_then(|peer| peer.position);
                    assert_eq!(known, Some(position as u32));
                }
                let missed =
                    live_peers.ids[..live_peers.next].iter().filter(|id| !turns.contains_key(id));
                assert_eq!(missed.count(), 0, "{round}");
            }
        }
    }

    fn alive(id: &NodeId) -> Update {
        let tags = Tags::default();
        let protocol = Protocol::SUPPORTED;
        let incarnation = Incarnation::first(BootEpoch(1));
        let info = Info { incarnation, address: String::new(), tags, protocol }.into();
        Update { id: id.clone(), state: State::Alive, gone_secs: 0, accusation: None, info }
    }
}
