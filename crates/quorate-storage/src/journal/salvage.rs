//! [`Remains`]: what can still be read of a journal that was put aside.

use std::collections::BTreeMap;
use std::io;

use quorate_core::{Disk, Entry, Identity, LogIndex, Record, Snapshot};

use crate::error::OpenError;
use crate::format::snapshot;
use crate::journal::Journal;
use crate::journal::put_aside::{self, View};
use crate::journal::recovery::{Inventory, Segment};

/// The readable content of a journal that was put aside. A replicated log must not continue from it,
/// because records may be missing.
#[derive(Debug, Default)]
pub struct Remains {
    /// The prefix of the file names of that journal.
    pub prefix: String,
    /// The newest readable snapshot. If a part of its state is damaged, the state ends before that part.
    pub snapshot: Option<Snapshot>,
    /// The readable entries, in order. Some may be missing.
    pub entries: Vec<Entry>,
}

impl Journal {
    /// Puts the damaged journal on `disk` aside, whatever it holds. The next start finds an empty
    /// journal for `identity`. Use this only for data that is not a replicated log; otherwise use
    /// [`Self::open_or_put_aside`].
    ///
    /// # Errors
    ///
    /// [`OpenError::Irreplaceable`] with `damage` if two journals were put aside already. Other errors
    /// mean a full or failing disk.
    pub fn put_aside(
        disk: &mut dyn Disk,
        identity: Identity,
        damage: OpenError,
    ) -> Result<(), OpenError> {
        if !put_aside::has_room(disk)? {
            return Err(OpenError::Irreplaceable {
                why: put_aside::NO_ROOM,
                damage: Box::new(damage),
            });
        }
        put_aside::start_new_journal(disk, identity)?;
        Ok(())
    }

    /// Reads the journal that was put aside last; `None` if there is none. Changes nothing, and
    /// fails only if the files cannot be listed.
    pub fn remains(&mut self) -> io::Result<Option<Remains>> {
        let Some(prefix) = put_aside::prefixes(&*self.disk)?.pop_last() else { return Ok(None) };
        let mut disk = View { disk: &mut *self.disk, prefix: &prefix };
        let inventory = Inventory::take(&disk)?;
        let mut snapshots = inventory.snapshots.clone();
        snapshots.sort_unstable();
        let mut newest_first = snapshots.into_iter().rev();
        let snapshot =
            newest_first.find_map(|index| snapshot::reader::read_intact(&mut disk, index));
        let mut entries: BTreeMap<LogIndex, Entry> = BTreeMap::new();
        for generation in inventory.segments.keys() {
            let Ok(segment) = Segment::read(&mut disk, *generation) else { continue };
            for record in segment.readable() {
                if let Record::Entries(found) = record {
                    entries.extend(found.into_iter().map(|entry| (entry.id.index, entry)));
                }
            }
        }
        Ok(Some(Remains { prefix, snapshot, entries: entries.into_values().collect() }))
    }
}
