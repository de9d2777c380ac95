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
            return rescue(store, actor, overtaken_in_merge(store, received)).into_iter().collect();
        }
        Change::Replace { received, forgotten, .. } => (None, None, received, forgotten),
        Change::ReplaceRange { after, until, received, forgotten, .. } => {
            (after.as_ref(), until.as_ref(), received, forgotten)
        }
    };
    if received.seen.includes(&store.forgotten().writes) {
        return rescue(store, actor, overtaken_in_replacement(store, received))
            .into_iter()
            .collect();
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

fn rescue(store: &Store, actor: Actor, rescues: Vec<Rescue<'_>>) -> Option<Change> {
    if rescues.is_empty() {
        return None;
    }
    let mut id = WriteId { actor, number: store.seen().get(actor) };
    let mut cells = Vec::new();
    for Rescue { key, cell, above } in rescues {
        id.number += 1;
        cells.push((key.clone(), cell.clone().rescue(id, above)));
    }
    let stamp = cells.iter().map(|(_, cell)| cell.rank).fold(store.rank(), u64::max);
    Some(Change::Merge(Received { cells, seen: [id].into_iter().collect(), stamp }))
}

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
