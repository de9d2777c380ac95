//! Reads a journal without changing it, even if it is damaged.

use std::io;

use quorate_core::{Disk, Recovered};

use crate::error::OpenError;
use crate::format::checkpoint::Replay;
use crate::format::file_names::Name;
use crate::format::segment::read_head;
use crate::format::snapshot;
use crate::journal::Journal;
use crate::journal::options::Options;
use crate::journal::recovery::{Inventory, Opened, Segment, read_all_records, valid_head};

/// The readable content of a journal.
#[derive(Debug, Default)]
pub struct Examined {
    /// The state that [`Journal::open`] would return. If the journal is damaged, the state before
    /// the damage in the newest readable segment: use it for reports only.
    pub recovered: Recovered,
    /// The report that opening the journal would produce; empty if the journal is damaged.
    pub opened: Opened,
    /// The error that opening the journal would return.
    pub damage: Option<OpenError>,
}

impl Journal {
    /// Reads the journal on `disk` without changing it, even if [`Self::open`] would refuse it.
    ///
    /// If a node writes to the journal at the same time, intact records may look damaged. Examine
    /// it again then.
    #[must_use]
    pub fn examine(disk: &mut dyn Disk) -> Examined {
        examine_with(disk, &Options::default())
    }
}

/// Whether a file with this name is a part of a journal.
#[must_use]
pub fn is_journal_file(name: &str) -> bool {
    Name::parse(name).is_some()
}

/// How many bytes of segments and snapshots opening the journal on `disk` has to read, at most.
pub fn journal_bytes_on(disk: &mut dyn Disk) -> io::Result<u64> {
    let mut bytes = 0;
    for name in disk.names()? {
        if matches!(Name::parse(&name), Some(Name::Segment(_) | Name::Snapshot(_))) {
            bytes += disk.open(&name)?.size()?;
        }
    }
    Ok(bytes)
}

/// Like [`examine`](Journal::examine), but obeys [`detach_above`](crate::internal::detach_above).
#[must_use]
pub fn examine_with(disk: &mut dyn Disk, options: &Options) -> Examined {
    let inventory = match Inventory::take(disk) {
        Ok(inventory) => inventory,
        Err(error) => return Examined { damage: Some(error.into()), ..Examined::default() },
    };
    let intact = match inventory.fresh {
        Some(generation) => read_fresh(disk, generation),
        None => read_all_records(disk, &inventory, options).map(|(live, snapshot)| {
            live.map_or_else(Examined::default, |live| Examined {
                recovered: live.replay.into_recovered(snapshot),
                opened: live.opened,
                damage: None,
            })
        }),
    };
    let mut examined = match intact {
        Ok(examined) => examined,
        Err(damage) => Examined {
            recovered: read_damaged(disk, &inventory, options),
            opened: Opened::default(),
            damage: Some(damage),
        },
    };
    match inventory.read_rejected(disk) {
        Ok((rejected, unreadable)) => {
            examined.recovered.rejected = rejected;
            examined.opened.unreadable = unreadable;
        }
        Err(error) => {
            examined.damage.get_or_insert_with(|| error.into());
        }
    }
    examined
}

/// The state after the next [`Journal::open`], which finishes putting the old journal aside.
fn read_fresh(disk: &mut dyn Disk, generation: u64) -> Result<Examined, OpenError> {
    let head = read_head(&*disk.open(&Name::Fresh(generation).text())?)?;
    let (head, _) = valid_head(&head, generation)?;
    let recovered = Replay::new(head.checkpoint, u64::MAX).into_recovered(None);
    Ok(Examined { recovered, ..Examined::default() })
}

/// The readable state of a damaged journal: the newest segment with a valid head, up to its first
/// invalid record.
fn read_damaged(disk: &mut dyn Disk, inventory: &Inventory, options: &Options) -> Recovered {
    let mut newest_first = inventory.segments.keys().rev();
    let Some(segment) = newest_first.find_map(|generation| Segment::read(disk, *generation).ok())
    else {
        return Recovered::default();
    };
    let mut replay = Replay::new(segment.head.checkpoint.clone(), u64::MAX);
    // The error is the known damage. The records before it were replayed.
    let _ = segment.replay(&mut replay, &mut 0);
    let read = |last| snapshot::reader::read(disk, last, options.recovered_bytes_max).ok();
    let snapshot = replay.state.snapshot.and_then(read);
    replay.into_recovered(snapshot)
}
