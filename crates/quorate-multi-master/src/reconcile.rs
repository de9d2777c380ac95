//! Prepares the data of a peer for merging, where forgotten deletions or rescued writes would let the wrong write win.
//!
//! The result consists of ordinary changes, which every release replays and merges in the same way.

use crate::crdt_store::{Change, Forgotten, Received, Store};
use crate::lww_cell::{Cell, Key};
use crate::version_vector::{Actor, WriteId};

/// Adjusts `change`, and returns the changes that must be applied before it. Rescued writes become those of `actor`.
pub(crate) fn reconcile(store: &Store, actor: Actor, change: &mut Change) -> Vec<Change> {
    let (after, until, received, forgotten) = match change {
        Change::Masters(_) => return Vec::new(),
        Change::Merge(received) => {
            return rescue(store, actor, overtaken_in_merge(store, received));
        }
        Change::Replace { received, forgotten, .. } => (None, None, received, forgotten),
        Change::ReplaceRange { after, until, received, forgotten, .. } => {
            (after.as_ref(), until.as_ref(), received, forgotten)
        }
    };
    if received.seen.includes(&store.forgotten().writes) {
        return rescue(store, actor, overtaken_in_replacement(store, received));
    }

    // The sender is an old copy too, so it may have writes whose deletion this master has forgotten.
    received.cells.retain(|(key, cell)| !store.seen().covers(cell.id) || store.cell(key).is_some());
    let mut rescues = overtaken_in_replacement(store, received);
    for (key, cell) in received.cells.iter().filter(|(key, _)| store.cell(key).is_none()) {
        rescues.extend(possibly_deleted(key, cell, store.forgotten().rank));
    }
    // Without a rank, the replacement rescues nothing by itself. A replay of the journal brings forgotten tombstones
    // back, and would rescue those as well, under IDs that later writes have used.
    let rank = std::mem::take(&mut forgotten.rank);
    for (key, cell) in store.range(after, until) {
        let is_received = received.cells.binary_search_by(|(other, _)| other.cmp(key)).is_ok();
        if !is_received && !received.seen.covers(cell.id) {
            rescues.extend(possibly_deleted(key, cell, rank));
        }
    }
    rescue(store, actor, rescues).into_iter().chain([raise_forgotten_rank(rank, actor)]).collect()
}

/// The replacement of an empty range of keys, which has no other effect.
fn raise_forgotten_rank(rank: u64, actor: Actor) -> Change {
    Change::ReplaceRange {
        after: None,
        // The lowest key, which no write can have.
        until: Some(Key::Register("".into())),
        received: Received::default(),
        forgotten: Forgotten { rank, ..Forgotten::default() },
        actor,
    }
}

/// Nearly all data may need a rescue, so it is split into several journal records.
fn rescue(store: &Store, actor: Actor, rescues: Vec<Rescue<'_>>) -> Vec<Change> {
    let mut id = WriteId { actor, number: store.seen().get(actor) };
    let mut changes = Vec::new();
    let mut rescues = rescues.into_iter().peekable();
    while rescues.peek().is_some() {
        let mut cells = Vec::new();
        let mut bytes = 0;
        while bytes < RECORD_BYTES
            && let Some(Rescue { key, cell, above }) = rescues.next()
        {
            id.number += 1;
            bytes += key.size_bytes() + cell.size_bytes();
            cells.push((key.clone(), cell.clone().rescue(id, above)));
        }
        let stamp = cells.iter().map(|(_, cell)| cell.rank).fold(store.rank(), u64::max);
        changes.push(Change::Merge(Received { cells, seen: [id].into_iter().collect(), stamp }));
    }
    changes
}

/// A record of rescued writes ends with the write that takes it to this size.
const RECORD_BYTES: usize = 1 << 20;

/// A write that must win against all others up to the rank `above`.
struct Rescue<'a> {
    key: &'a Key,
    cell: &'a Cell,
    above: u64,
}

fn overtaken_in_merge<'a>(store: &'a Store, received: &'a Received) -> Vec<Rescue<'a>> {
    let new = received.cells.iter().filter(|(_, cell)| !store.seen().covers(cell.id));
    new.filter_map(|(key, theirs)| overtaken(key, store.cell(key)?, theirs)).collect()
}

fn overtaken_in_replacement<'a>(store: &'a Store, received: &'a Received) -> Vec<Rescue<'a>> {
    let kept = |key| store.cell(key).filter(|ours| !received.seen.covers(ours.id));
    received.cells.iter().filter_map(|(key, theirs)| overtaken(key, kept(key)?, theirs)).collect()
}

/// The write, if it would lose against a deletion up to the rank `forgotten`, which only some masters still have.
fn possibly_deleted<'a>(key: &'a Key, cell: &'a Cell, forgotten: u64) -> Option<Rescue<'a>> {
    let may_lose = cell.rank <= forgotten && !matches!(key, Key::Counter(..));
    may_lose.then_some(Rescue { key, cell, above: forgotten })
}

/// The later of two writes, if it would lose against the earlier one.
fn overtaken<'a>(key: &'a Key, ours: &'a Cell, theirs: &'a Cell) -> Option<Rescue<'a>> {
    let (winner, loser) = if ours.replaces(theirs) { (ours, theirs) } else { (theirs, ours) };
    loser.is_overtaken_by(winner).then_some(Rescue { key, cell: loser, above: winner.rank })
}

/// The change that a pull from `source` in one part makes to `store`, before [`reconcile`].
pub(crate) fn whole_pull(store: &Store, source: &Store, actor: Actor) -> Change {
    let cells = source.cells().map(|(key, cell)| (key.clone(), cell.clone())).collect();
    let received = Received { cells, seen: source.seen().clone(), stamp: source.rank() };
    if is_old_copy(store, source) {
        Change::Replace { received, forgotten: source.forgotten().clone(), actor }
    } else {
        Change::Merge(received)
    }
}

/// Whether `store` lacks deletions that `other` has forgotten.
pub(crate) fn is_old_copy(store: &Store, other: &Store) -> bool {
    !store.seen().includes(&other.forgotten().writes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::lww_cell::Value;

    #[test]
    fn a_large_rescue_is_split_into_records_that_claim_only_their_own_writes() {
        let mut store = Store::default();
        let large = Value::Bytes(vec![7; 600_000].into());
        for n in 0..6 {
            let value = if n == 0 { Value::Deleted } else { large.clone() };
            store.apply(&store.write(Actor(1), n, Key::Register(format!("k{n}").into()), value));
        }
        store.forget(&store.seen().clone());
        let actor = Actor(2);
        let forgotten = Forgotten { rank: 100, ..Forgotten::default() };
        let mut change = Change::Replace { received: Received::default(), forgotten, actor };
        let mut records = Vec::new();
        for first in reconcile(&store, actor, &mut change) {
            if let Change::Merge(received) = first {
                records.push((received.cells.len(), received.seen.get(actor)));
            }
        }
        assert_eq!(records, [(2, 2), (2, 4), (1, 5)]);
    }
}
