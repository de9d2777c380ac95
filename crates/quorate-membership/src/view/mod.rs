//! The membership view: all members that a node knows, and hashes that show whether two views are
//! equal.

pub(crate) mod change_events;
pub(crate) mod hash_index;
pub(crate) mod link_quality;
pub(crate) mod peer;
pub(crate) mod probe_order;

use std::collections::BTreeSet;
use std::ops::Bound;
use std::time::Duration;

use quorate_core::{Instant, NodeId};

use crate::view::hash_index::Index;
use crate::view::peer::Peer;
use crate::wire::hash::{mix, text_hash};
use crate::wire::packet::PARTS;
use crate::wire::update::{Accusation, Incarnation, State, Update};

/// All members, this node included.
///
/// Every packet needs a lookup by node ID, so the lookup is O(1) through a hash table.
#[derive(Debug)]
pub(crate) struct View {
    index: Index,
    entries: Vec<Option<Entry>>,
    free: Vec<u32>,
    /// Invariant: the sum of [`member_hash`] over the live members of each part.
    parts: [u64; PARTS],
    /// Invariant: the sum of `parts`.
    sum: u64,
    /// Invariant: the live members, in the order of their ID hashes.
    order: BTreeSet<(u64, NodeId)>,
    /// Changes with `order`.
    version: u64,
    /// Invariant: the dead and left members, in the order in which they are forgotten.
    tombstones: BTreeSet<(Instant, NodeId)>,
}

#[derive(Debug)]
struct Entry {
    id: NodeId,
    hash: u64,
    peer: Peer,
}

impl View {
    pub(crate) fn new() -> Self {
        Self {
            index: Index::default(),
            entries: Vec::new(),
            free: Vec::new(),
            parts: [0; PARTS],
            sum: 0,
            order: BTreeSet::new(),
            version: 0,
            tombstones: BTreeSet::new(),
        }
    }

    pub(crate) fn assert_invariants(&self, has_left: bool) {
        debug_assert_eq!(
            self.live() + self.tombstones.len() + usize::from(has_left),
            self.len(),
            "every other member is either live or due to be forgotten"
        );
    }

    fn slot(&self, id: &NodeId) -> Option<usize> {
        let hash = text_hash(id.as_str());
        self.index
            .find(hash, |slot| self.entries[slot].as_ref().is_some_and(|entry| entry.id == *id))
    }

    pub(crate) fn get(&self, id: &NodeId) -> Option<&Peer> {
        self.entries[self.slot(id)?].as_ref().map(|entry| &entry.peer)
    }

    /// For local fields. Use [`Self::store`] and [`Self::set_tombstone`] for fields of the update.
    pub(crate) fn get_mut(&mut self, id: &NodeId) -> Option<&mut Peer> {
        let slot = self.slot(id)?;
        self.entries[slot].as_mut().map(|entry| &mut entry.peer)
    }

    /// All members in an arbitrary but deterministic order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&NodeId, &Peer)> {
        self.entries.iter().flatten().map(|entry| (&entry.id, &entry.peer))
    }

    /// All members in the order of their IDs. O(members log members).
    pub(crate) fn sorted(&self) -> Vec<(&NodeId, &Peer)> {
        let mut all: Vec<_> = self.iter().collect();
        all.sort_unstable_by_key(|(id, _)| *id);
        all
    }

    /// The live members that follow `hash` in hash order, with wrap-around. Hash order is used
    /// because members with similar IDs often share a rack and fail together.
    pub(crate) fn members_after(&self, hash: u64, id: &NodeId) -> impl Iterator<Item = &NodeId> {
        let position = (hash, id.clone());
        let behind = self.order.range((Bound::Excluded(&position), Bound::Unbounded));
        let around = self.order.range(..(hash, id.clone()));
        behind.chain(around).map(|(_, id)| id)
    }

    /// The live member that follows `me` in hash order and is probed regularly. Skips members that
    /// are unreachable or under inquiry, because those are checked anyway. `None` if too many in a
    /// row are skipped.
    pub(crate) fn successor(
        &self,
        me: &NodeId,
        under_inquiry: impl Fn(&NodeId) -> bool,
    ) -> Option<&NodeId> {
        let reached = |id: &&NodeId| {
            !under_inquiry(id) && self.get(id).is_some_and(|peer| peer.failed_at().is_none())
        };
        self.members_after(text_hash(me.as_str()), me).take(SUCCESSORS).find(reached)
    }

    /// Changes when a member becomes live or stops being live.
    pub(crate) const fn version(&self) -> u64 {
        self.version
    }

    pub(crate) const fn len(&self) -> usize {
        self.index.len
    }

    /// The number of live members.
    pub(crate) fn live(&self) -> usize {
        self.order.len()
    }

    pub(crate) fn is_live(&self, id: &NodeId) -> bool {
        self.get(id).is_some_and(|peer| peer.state.is_live())
    }

    /// Whether `id` is alive, and this node's own probes reach it.
    pub(crate) fn is_reachable(&self, id: &NodeId) -> bool {
        self.get(id).is_some_and(|peer| peer.local_state() == State::Alive)
    }

    /// Equal on two nodes if their live members and incarnations are equal.
    ///
    /// Suspicions are not part of the hash: they change faster than views are compared, and end in
    /// a new incarnation or a death, which are part of it. Tombstones are not part of it either,
    /// because each node forgets them at its own time. A member that is dead here and alive
    /// elsewhere still makes a difference.
    pub(crate) const fn hash(&self) -> u64 {
        self.sum
    }

    /// The hash of each part.
    pub(crate) const fn parts(&self) -> &[u64; PARTS] {
        &self.parts
    }

    /// Stores an update. O(log members). The caller has checked that it is newer.
    pub(crate) fn store(&mut self, now: Instant, update: Update) {
        let corroborated = update.is_corroborated();
        let Update { id, state, info, .. } = update;
        self.uncount(&id);
        let slot = self.slot(&id);
        let hash = text_hash(id.as_str());
        let incarnation = info.incarnation;
        match slot.and_then(|slot| self.entries[slot].as_mut()) {
            None => {
                let peer = Peer::new(state, corroborated, info, now);
                self.put(Entry { id: id.clone(), hash, peer });
            }
            Some(Entry { peer, .. }) => peer.update(state, corroborated, info),
        }
        if state.is_live() {
            self.count(hash, incarnation, u64::wrapping_add);
            self.order.insert((hash, id));
            self.version += 1;
        }
    }

    fn put(&mut self, entry: Entry) {
        let hash = entry.hash;
        let slot = self.free.pop().map_or(self.entries.len(), |slot| slot as usize);
        if slot == self.entries.len() {
            self.entries.push(Some(entry));
        } else {
            self.entries[slot] = Some(entry);
        }
        let entries = &self.entries;
        self.index.insert(hash, slot, |slot| hash_at(entries, slot));
    }

    pub(crate) fn remove(&mut self, id: &NodeId) {
        self.uncount(id);
        let Some(slot) = self.slot(id) else { return };
        let entries = &self.entries;
        self.index.remove(hash_at(entries, slot), slot, |slot| hash_at(entries, slot));
        self.entries[slot] = None;
        self.free.push(slot as u32);
    }

    /// Sets when the dead or left member `id` is forgotten. O(log members).
    pub(crate) fn set_tombstone(&mut self, id: &NodeId, at: Instant) {
        let Some(peer) = self.get_mut(id) else { return };
        let before = peer.set_collect_at(at);
        self.tombstones.remove(&(before, id.clone()));
        self.tombstones.insert((at, id.clone()));
    }

    /// The tombstone that is forgotten next.
    pub(crate) fn oldest_tombstone(&self) -> Option<&NodeId> {
        self.tombstones.first().map(|(_, id)| id)
    }

    fn uncount(&mut self, id: &NodeId) {
        let Some(peer) = self.get(id) else { return };
        let live = peer.state.is_live();
        let incarnation = peer.info.incarnation;
        let at = peer.collect_at();
        if live {
            let hash = text_hash(id.as_str());
            self.order.remove(&(hash, id.clone()));
            self.version += 1;
            self.count(hash, incarnation, u64::wrapping_sub);
        } else {
            self.tombstones.remove(&(at, id.clone()));
        }
    }

    fn count(&mut self, hash: u64, incarnation: Incarnation, step: impl Fn(u64, u64) -> u64) {
        let member = member_hash(hash, incarnation);
        let part = &mut self.parts[part_at(hash)];
        *part = step(*part, member);
        self.sum = step(self.sum, member);
    }

    /// The update to send about `id`.
    pub(crate) fn update(&self, now: Instant, horizon: Duration, id: &NodeId) -> Option<Update> {
        let peer = self.get(id)?;
        let gone_secs = if peer.state.is_live() {
            0
        } else {
            // Rounded up, so that forwarding never makes a tombstone younger.
            let gone = horizon.saturating_sub(peer.collect_at().since(now));
            let secs = gone.as_secs() + u64::from(gone.subsec_nanos() > 0);
            u32::try_from(secs).unwrap_or(u32::MAX)
        };
        // A forwarded suspicion names no accuser: only suspicions sent by the accuser itself count
        // towards the accuser's limit.
        let accusation = (peer.state == State::Suspect)
            .then_some(Accusation { by: Accusation::ANONYMOUS, corroborated: peer.corroborated });
        Some(Update {
            id: id.clone(),
            state: peer.state,
            gone_secs,
            accusation,
            info: peer.info.clone(),
        })
    }
}

fn hash_at(entries: &[Option<Entry>], slot: usize) -> u64 {
    entries[slot].as_ref().map_or(0, |entry| entry.hash)
}

/// The number of candidates for the successor.
const SUCCESSORS: usize = 8;

/// The part of the view that contains a member.
pub(crate) fn part_of(id: &NodeId) -> usize {
    part_at(text_hash(id.as_str()))
}

const fn part_at(hash: u64) -> usize {
    (hash >> 58) as usize
}

const fn member_hash(hash: u64, incarnation: Incarnation) -> u64 {
    let Incarnation { boot, counter } = incarnation;
    mix(mix(hash ^ boot.0).wrapping_add(counter))
}

#[cfg(test)]
mod tests {
    use quorate_core::{BootEpoch, Rng};

    use super::*;
    use crate::wire::protocol_version::Protocol;
    use crate::wire::tags::Tags;
    use crate::wire::update::Info;

    #[test]
    fn the_oldest_tombstone_is_forgotten_next() {
        let mut rng = Rng::seeded(1);
        let mut view = View::new();
        for step in 0..3_000 {
            let id = NodeId::new(&rng.index(9).to_string()).expect("a number is a valid id");
            let now = Instant::from_millis(step);
            match rng.index(4) {
                0 => view.remove(&id),
                1 if view.get(&id).is_some_and(|peer| !peer.state.is_live()) => {
                    view.set_tombstone(&id, now + Duration::from_millis(rng.below(50)));
                }
                _ => {
                    let state = [State::Alive, State::Suspect, State::Dead][rng.index(3)];
                    let incarnation = Incarnation::first(BootEpoch(step));
                    let tags = Tags::default();
                    let protocol = Protocol::SUPPORTED;
                    let info = Info { incarnation, address: String::new(), tags, protocol }.into();
                    let update =
                        Update { id: id.clone(), state, gone_secs: 0, accusation: None, info };
                    view.store(now, update);
                    if !state.is_live() {
                        view.set_tombstone(&id, now + Duration::from_millis(rng.below(50)));
                    }
                }
            }
            let gone = view.iter().filter(|(_, peer)| !peer.state.is_live());
            let oldest = gone.map(|(id, peer)| (peer.collect_at(), id)).min().map(|(_, id)| id);
            assert_eq!(view.oldest_tombstone(), oldest, "{step}");
        }
    }
}
