//! Restores data from a damaged journal.

use quorate_core::{LogIndex, Payload};
use quorate_tokio::{DecodeError, Remains, decode, decode_first};

use super::journal::FORMAT;
use crate::crdt_store::{Change, Received, Store};
use crate::lww_cell::{Cell, Key};

/// The readable data, and the index of the last readable change.
///
/// Up to the first missing change this is an old copy of the disk. Later changes add their writes without claiming to
/// have all earlier ones. This master then merges the writes of the other masters, and renumbers the writes that only
/// it has.
pub(super) fn restore(remains: Remains) -> Result<(Store, LogIndex), DecodeError> {
    let mut store = Store::default();
    let mut last = LogIndex::ZERO;
    let mut is_whole = true;
    if let Some(snapshot) = remains.snapshot {
        last = snapshot.last.index;
        match decode::<(u32, Store)>(&snapshot.state) {
            Ok((_, whole)) => store = whole,
            Err(_) => {
                is_whole = false;
                store.apply(&unclaimed(first_cells(&snapshot.state)));
            }
        }
    }
    for entry in remains.entries {
        let Payload::Command(bytes) = &entry.payload else { continue };
        is_whole &= entry.id.index <= last.next();
        let change = decode::<Change>(bytes)?;
        if !is_whole {
            store.apply(&without_claims(change));
        } else if entry.id.index > last {
            store.apply(&change);
        }
        last = last.max(entry.id.index);
    }
    Ok((store, last))
}

/// The cells at the beginning of an encoded store.
fn first_cells(state: &[u8]) -> Vec<(Key, Cell)> {
    let Ok(((FORMAT, count), mut rest)) = decode_first::<(u32, u64)>(state) else {
        return Vec::new();
    };
    let mut cells = Vec::new();
    for _ in 0..count {
        let Ok((cell, after)) = decode_first::<(Key, Cell)>(rest) else { break };
        cells.push(cell);
        rest = after;
    }
    cells
}

fn without_claims(change: Change) -> Change {
    match change {
        Change::Merge(received)
        | Change::Replace { received, .. }
        | Change::ReplaceRange { received, .. } => unclaimed(received.cells),
        Change::Masters(masters) => Change::Masters(masters),
    }
}

fn unclaimed(cells: Vec<(Key, Cell)>) -> Change {
    Change::Merge(Received { cells, ..Received::default() })
}
