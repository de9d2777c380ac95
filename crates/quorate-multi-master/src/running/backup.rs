//! Copies the data of a master for a backup, and merges such a copy into a data directory.

use std::path::Path;

use bytes::Bytes;
use quorate_core::{LogId, NodeId};
use quorate_tokio::entropy;

use super::error::MultiMasterStartError;
use super::handle::Merged;
use super::journal::{self, decode_store, encode_snapshot};
use crate::crdt_store::{Change, Received, Store};
use crate::reconcile::reconcile;
use crate::version_vector::Actor;

/// The encoded data of `merged`; `None` if it is too large. Blocks.
#[must_use]
pub fn back_up(merged: &Merged) -> Option<Bytes> {
    let store = merged.shared.master.read().store().clone();
    // A restored cluster would keep its tombstones forever for masters that never return.
    let store = store.with_masters(Vec::new());
    Some(encode_snapshot(store, LogId::default())?.state)
}

/// Adds the result of [`back_up`] to the data directory of the stopped master `me`. Repeating this is harmless. Blocks.
///
/// # Errors
///
/// [`MultiMasterStartError`] if the directory or the backup can't be read, or the disk fails.
pub fn restore(data_dir: &Path, me: &NodeId, backup: &[u8]) -> Result<(), MultiMasterStartError> {
    let mut backup = decode_store(backup)?;
    backup.index();
    let opened = journal::open(data_dir, me)?;
    let own = opened.master.store().clone();
    let masters = own.masters().to_vec();
    // As between two masters, the one that lacks forgotten deletions takes the data of the other.
    let both = if is_old_copy(&own, &backup) { absorb(own, &backup) } else { absorb(backup, &own) };
    opened.replace_data(both.with_masters(masters))
}

fn is_old_copy(store: &Store, other: &Store) -> bool {
    !store.seen().includes(&other.forgotten().writes)
}

/// The result of a pull from `source` in one part.
fn absorb(mut store: Store, source: &Store) -> Store {
    let actor = Actor(entropy());
    let cells = source.cells().map(|(key, cell)| (key.clone(), cell.clone())).collect();
    let received = Received { cells, seen: source.seen().clone(), stamp: source.rank() };
    let mut change = if is_old_copy(&store, source) {
        Change::Replace { received, forgotten: source.forgotten().clone(), actor }
    } else {
        Change::Merge(received)
    };
    for first in reconcile(&store, actor, &mut change) {
        store.apply(&first);
    }
    store.apply(&change);
    store
}
