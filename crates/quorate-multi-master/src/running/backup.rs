//! Copies the data of a master for a backup, and merges such a copy into a data directory.

use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use quorate_core::{LogId, NodeId};
use quorate_tokio::entropy;

use super::error::MultiMasterStartError;
use super::handle::Merged;
use super::journal::{self, decode_store, encode_snapshot};
use crate::crdt_store::Store;
use crate::io::Input;
use crate::reconcile::{is_old_copy, reconcile, whole_pull};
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
    let opened = journal::open(data_dir, me)?;
    let own = opened.master.store().clone();
    let masters = own.masters().to_vec();
    opened.replace_data(both(own, backup)?.with_masters(masters))
}

/// Like [`restore`], for a running master that has not met any other.
///
/// # Errors
///
/// The reason why the backup can't be read, or why the master has ended.
pub async fn restore_running(merged: &Merged, backup: Bytes) -> Result<(), String> {
    let own = merged.shared.master.read().store().clone();
    let prepared = quorate_tokio::blocking(move || both(own, &backup)).await;
    let backup = prepared.map_err(|error| error.to_string())?.map_err(|error| error.to_string())?;
    let patient = merged.within(RESTORE_MAX);
    let restored = patient.request(|id| Input::Restore { id, backup: Box::new(backup) }).await;
    restored.map_err(|error| error.to_string())
}

/// Enough to write the largest data to a slow disk.
const RESTORE_MAX: Duration = Duration::from_secs(600);

/// The data of a master together with that of a backup.
fn both(own: Store, backup: &[u8]) -> Result<Store, MultiMasterStartError> {
    let mut backup = decode_store(backup)?;
    backup.index();
    // As between two masters, the one that lacks forgotten deletions takes the data of the other.
    Ok(if is_old_copy(&own, &backup) { absorb(own, &backup) } else { absorb(backup, &own) })
}

/// The result of a pull from `source` in one part.
fn absorb(mut store: Store, source: &Store) -> Store {
    let actor = Actor(entropy());
    let mut change = whole_pull(&store, source, actor);
    for first in reconcile(&store, actor, &mut change) {
        store.apply(&first);
    }
    store.apply(&change);
    store
}
