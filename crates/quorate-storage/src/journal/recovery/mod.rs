//! Crash recovery: reads the journal at startup, truncates a torn tail, and refuses to open a
//! damaged journal.
//!
//! The last segment is copied to a new file and synced before the node uses it, because if an fsync
//! failed before the restart, the page cache may show records that are not on the disk. The new
//! segment has a new generation and zeros after its records, so no old record can be read as part
//! of it.

pub(crate) mod chain;
pub(crate) mod torn_tail;

use std::collections::{BTreeMap, VecDeque};
use std::io;

use quorate_core::internal::{is_detached, state_bytes_of};
use quorate_core::{Disk, DiskId, LogId, LogIndex, Record, Recovered, RolledBackEntries, Snapshot};

use crate::error::{Damage, OpenError, is_full};
use crate::format::checkpoint::{Checkpoint, InconsistentRecords, Replay, SnapshotMark};
use crate::format::file_names::Name;
use crate::format::frame::{self, Kind, Position};
use crate::format::segment::{BadHead, Head, Sealed, read_all};
use crate::format::{codec, rolled_back, snapshot, version};
use crate::journal::Journal;
use crate::journal::detached_state::DetachedState;
use crate::journal::options::Options;
use crate::journal::put_aside::{self, PutAside};
use crate::journal::recovery::chain::{Chain, Link};
use crate::journal::recovery::torn_tail::{Torn, rewrite_tail};

/// What [`Journal::open`] found.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct Opened {
    /// The records that were truncated because a crash left them incomplete; `None` if there were
    /// none.
    pub torn: Option<Torn>,
    /// The number of records that were read.
    pub records: u64,
    /// The number of segments that were read.
    pub segments: usize,
    /// Files of rolled-back entries that cannot be read. They are not changed, and the journal does
    /// not need them.
    pub unreadable: Vec<String>,
    /// The damaged journal that was put aside. The new journal holds only the identity of the node
    /// then.
    pub put_aside: Option<PutAside>,
    /// Where the state is, if the recovered snapshot is detached: see [`detach_above`](crate::internal::detach_above).
    #[doc(hidden)]
    pub detached: Option<DetachedState>,
}

/// The journal files of a data directory.
#[derive(Debug, Default)]
pub(crate) struct Inventory {
    pub(crate) segments: BTreeMap<u64, String>,
    spares: VecDeque<u64>,
    pub(crate) snapshots: Vec<u64>,
    /// The first segment of a new journal, if putting the old one aside was interrupted.
    pub(crate) fresh: Option<u64>,
    /// Whether the restore of a backup is incomplete.
    restoring: bool,
    unfinished: Vec<u64>,
    rejected: Vec<LogId>,
    rejecting: Vec<LogId>,
}

/// A segment that was read.
pub(crate) struct Segment {
    pub(crate) head: Head,
    name: String,
    /// The position of the first frame.
    start: usize,
    bytes: Vec<u8>,
}

/// The segments that belong to the current journal, with their replayed records.
pub(crate) struct LiveSegments {
    pub(crate) replay: Replay,
    pub(crate) opened: Opened,
    sealed: VecDeque<Sealed>,
    last: Segment,
    /// Where the valid frames of `last` end.
    end: SegmentEnd,
}

/// The end of the valid frames in a segment.
#[derive(Clone, Copy, Default)]
pub(crate) struct SegmentEnd {
    /// The position after the last valid frame, in bytes from the start of the file.
    offset: usize,
    /// The journal's counter at that position.
    counter: u64,
    /// The highest index of the entries in the segment.
    highest: LogIndex,
}

pub(crate) fn open(
    mut disk: Box<dyn Disk>,
    options: Options,
    next: Option<DiskId>,
) -> Result<(Journal, Recovered), OpenError> {
    let mut inventory = Inventory::take(&*disk)?;
    if let Some(generation) = inventory.fresh {
        put_aside::finish_putting_aside(&mut *disk, generation)?;
        inventory = Inventory::take(&*disk)?;
    }
    // Everything is read and checked before anything is changed.
    let mut put_aside = None;
    let (live, snapshot) = match (read_all_records(&mut *disk, &inventory, &options), next) {
        (Err(damage), Some(next)) if damage.is_damage() => {
            put_aside =
                Some(put_aside::put_aside_if_replaceable(&mut *disk, &inventory, next, damage)?);
            inventory = Inventory::take(&*disk)?;
            read_all_records(&mut *disk, &inventory, &options)?
        }
        (result, _) => result?,
    };
    let (rejected, unreadable) = inventory.read_rejected(&mut *disk)?;
    inventory.free_superseded(&mut *disk, live.as_ref())?;
    inventory.tidy(&mut *disk, &options)?;
    let (mut journal, replay) = rewrite_tail(disk, options, &mut inventory, live)?;
    journal.opened.unreadable = unreadable;
    journal.opened.put_aside = put_aside;
    journal.forget_superseded(&inventory)?;
    Ok((journal, Recovered { rejected, ..replay.into_recovered(snapshot) }))
}

/// Reads all records of the current journal and checks that they are complete. Changes nothing.
pub(crate) fn read_all_records(
    disk: &mut dyn Disk,
    inventory: &Inventory,
    options: &Options,
) -> Result<(Option<LiveSegments>, Option<Snapshot>), OpenError> {
    if inventory.restoring {
        return Err(OpenError::RestoreUnfinished);
    }
    if inventory.segments.is_empty() && inventory.snapshots.is_empty() {
        return Ok((None, None));
    }
    let bytes_max = options.recovered_bytes_max;
    let mut live = read_segments(disk, inventory, bytes_max)?;
    let snapshot = match live.replay.state.snapshot {
        Some(last) => Some(snapshot::reader::read(disk, last, bytes_max)?),
        None => None,
    };
    let entries = live.replay.skipped.clone();
    if entries.is_some() || snapshot.as_ref().is_some_and(is_detached) {
        let file = snapshot.as_ref().map(|snapshot| (snapshot.last, state_bytes_of(snapshot)));
        live.opened.detached = Some(DetachedState { file, entries });
    }
    Ok((Some(live), snapshot))
}

impl Inventory {
    pub(crate) fn take(disk: &dyn Disk) -> io::Result<Self> {
        let mut inventory = Self::default();
        for text in disk.names()? {
            match Name::parse(&text) {
                Some(Name::Segment(generation)) => {
                    inventory.segments.insert(generation, text);
                }
                Some(Name::Spare(number)) => inventory.spares.push_back(number),
                Some(Name::Fresh(generation)) => inventory.fresh = Some(generation),
                Some(Name::Restoring(_)) => inventory.restoring = true,
                Some(Name::Snapshot(index)) => inventory.snapshots.push(index),
                Some(Name::Unfinished(index)) => inventory.unfinished.push(index),
                Some(Name::Rejected(at)) => inventory.rejected.push(at),
                Some(Name::Rejecting(at)) => inventory.rejecting.push(at),
                None => {}
            }
        }
        Ok(inventory)
    }

    /// A number that no spare has.
    pub(crate) fn next_spare(&self) -> u64 {
        self.spares.iter().max().map_or(0, |number| number + 1)
    }

    /// The rolled-back entries, and the names of files that cannot be read.
    pub(crate) fn read_rejected(
        &self,
        disk: &mut dyn Disk,
    ) -> io::Result<(Vec<RolledBackEntries>, Vec<String>)> {
        let mut all = Vec::new();
        let mut unreadable = Vec::new();
        for at in &self.rejected {
            match rolled_back::read(disk, *at)? {
                Some(rejected) => all.push(rejected),
                None => unreadable.push(Name::Rejected(*at).text()),
            }
        }
        all.sort_by_key(|rejected| rejected.at);
        Ok((all, unreadable))
    }

    /// Turns segments that no longer belong to the journal into spares. An interrupted start leaves
    /// such a segment, and on a full disk the next start needs its space.
    fn free_superseded(
        &mut self,
        disk: &mut dyn Disk,
        live: Option<&LiveSegments>,
    ) -> io::Result<()> {
        let mut superseded = Vec::new();
        for (generation, name) in std::mem::take(&mut self.segments) {
            if live.is_some_and(|live| live.is_live(generation)) {
                self.segments.insert(generation, name);
            } else {
                superseded.push(name);
            }
        }
        if !superseded.is_empty() {
            // The rename is safe only after the name of the segment that replaced them is durable.
            disk.sync_names()?;
        }
        for name in superseded {
            let number = self.next_spare();
            disk.rename(&name, &Name::Spare(number).text())?;
            self.spares.push_back(number);
        }
        Ok(())
    }

    /// Removes unfinished files and spares of another size. All names are durable on return.
    fn tidy(&mut self, disk: &mut dyn Disk, options: &Options) -> io::Result<()> {
        for index in self.unfinished.drain(..) {
            disk.remove(&Name::Unfinished(index).text())?;
        }
        for at in self.rejecting.drain(..) {
            disk.remove(&Name::Rejecting(at).text())?;
        }
        let mut fitting = VecDeque::new();
        for number in self.spares.drain(..) {
            let name = Name::Spare(number).text();
            if fitting.len() < options.spares_max
                && disk.open(&name)?.size()? == options.segment_bytes
            {
                fitting.push_back(number);
            } else {
                disk.remove(&name)?;
            }
        }
        self.spares = fitting;
        // If the name of a spare is not durable, a crash can bring it back as a segment.
        disk.sync_names()
    }
}

/// Reads the live segments, and replays their records. `bytes_max` is that of [`Replay::new`].
fn read_segments(
    disk: &mut dyn Disk,
    inventory: &Inventory,
    bytes_max: u64,
) -> Result<LiveSegments, OpenError> {
    let mut chain = Chain::read(disk, inventory)?;
    let mut sealed = VecDeque::new();
    for Link { generation, capacity, .. } in chain.skip_up_to(chain.covered) {
        sealed.push_back(Sealed { generation, highest: chain.covered, capacity });
    }
    let mut opened = Opened { segments: chain.links.len(), ..Opened::default() };
    let mut replay: Option<Replay> = None;
    while let Some(Link { generation, capacity, .. }) = chain.links.pop_front() {
        let segment = Segment::read(disk, generation)?;
        let replay =
            replay.get_or_insert_with(|| Replay::new(segment.head.checkpoint.clone(), bytes_max));
        let end = segment.replay(replay, &mut opened.records)?;
        match chain.links.front() {
            // The next segment began only after all of this one was durable.
            Some(next) if next.base != end.counter => {
                return Err(segment.damaged(end.offset, Damage::Record));
            }
            Some(_) => sealed.push_back(Sealed { generation, highest: end.highest, capacity }),
            None => {
                opened.torn = segment.check_tail(end.offset, end.counter)?;
                if !replay.is_whole() {
                    return Err(segment.damaged(segment.start, Damage::EntriesMissing));
                }
                let replay = std::mem::replace(replay, Replay::new(Checkpoint::default(), 0));
                return Ok(LiveSegments { replay, opened, sealed, last: segment, end });
            }
        }
    }
    Err(OpenError::JournalMissing)
}

impl Segment {
    pub(crate) fn read(disk: &mut dyn Disk, generation: u64) -> Result<Self, OpenError> {
        let name = Name::Segment(generation).text();
        let bytes = read_all(&*disk.open(&name)?)?;
        let (head, start) = valid_head(&bytes, generation)?;
        Ok(Self { head, name, start, bytes })
    }

    pub(crate) fn damaged(&self, offset: usize, damage: Damage) -> OpenError {
        OpenError::Damaged { segment: self.name.clone(), offset: offset as u64, damage }
    }

    const fn position(&self, counter: u64) -> Position {
        Position { generation: self.head.generation, counter }
    }

    /// Replays the frames up to the first invalid one.
    pub(crate) fn replay(
        &self,
        replay: &mut Replay,
        records: &mut u64,
    ) -> Result<SegmentEnd, OpenError> {
        let mut at = self.start;
        let mut counter = self.head.base;
        let mut highest = LogIndex::ZERO;
        while let Some(frame) =
            frame::read(self.bytes.get(at..).unwrap_or(&[]), self.position(counter))
        {
            let has_entries = apply(replay, frame.kind, frame.body)
                .map_err(|InconsistentRecords| self.damaged(at, Damage::Meaning))?;
            if has_entries {
                highest = highest.max(replay.state.tip);
            }
            at += frame.size();
            counter += frame.size() as u64;
            *records += u64::from(frame.kind != Kind::DurableMark);
        }
        Ok(SegmentEnd { offset: at, counter, highest })
    }

    /// All readable records in order, including those after damaged ones. A node must not continue
    /// from them, because records may be missing in between.
    pub(crate) fn readable(&self) -> impl Iterator<Item = Record> {
        let mut at = self.start;
        std::iter::from_fn(move || {
            while at < self.bytes.len() {
                let position = self.position(self.head.base + (at - self.start) as u64);
                let Some(frame) = frame::read(&self.bytes[at..], position) else {
                    // Frames are aligned to 8 bytes.
                    at += 8;
                    continue;
                };
                at += frame.size();
                if frame.kind == Kind::Record
                    && let Some(record) = codec::decode::<Record>(frame.body)
                {
                    return Some(record);
                }
            }
            None
        })
    }
}

/// The head in `bytes`, if it is valid and belongs to `generation`.
pub(crate) fn valid_head(bytes: &[u8], generation: u64) -> Result<(Head, usize), OpenError> {
    let name = Name::Segment(generation).text();
    match Head::decode(bytes) {
        Ok((head, start)) if head.generation == generation && head.previous < generation => {
            Ok((head, start))
        }
        Err(BadHead::Version(version)) => Err(OpenError::UnknownFormat { name, version }),
        Ok(_) | Err(BadHead::Damaged) => {
            Err(OpenError::Damaged { segment: name, offset: 0, damage: Damage::Head })
        }
    }
}

/// Replays one frame; `true` if it held entries.
fn apply(replay: &mut Replay, kind: Kind, body: &[u8]) -> Result<bool, InconsistentRecords> {
    match kind {
        Kind::Record => {
            let record = codec::decode::<Record>(body).ok_or(InconsistentRecords)?;
            if !version::reads(record.format()) {
                return Err(InconsistentRecords);
            }
            let has_entries = matches!(record, Record::Entries(_));
            replay.record(record)?;
            Ok(has_entries)
        }
        Kind::SnapshotMark => {
            replay.mark(codec::decode::<SnapshotMark>(body).ok_or(InconsistentRecords)?)?;
            Ok(false)
        }
        Kind::DurableMark => Ok(false),
    }
}

impl LiveSegments {
    fn is_live(&self, generation: u64) -> bool {
        generation == self.last.head.generation
            || self.sealed.iter().any(|sealed| sealed.generation == generation)
    }
}

impl Journal {
    /// Frees the segments that the new segment and the snapshot replace, and makes sure that there
    /// is a spare.
    fn forget_superseded(&mut self, inventory: &Inventory) -> Result<(), OpenError> {
        let mut freed = None;
        // Only the newest segment is left: older ones became spares before.
        if let Some(generation) = inventory.segments.keys().next_back().copied() {
            let capacity = self.disk.open(&Name::Segment(generation).text())?.size()?;
            let sealed = Sealed { generation, highest: LogIndex::ZERO, capacity };
            freed = self.release(&sealed, 0)?;
        }
        self.disk.sync_names()?;
        self.spares.extend(freed);
        self.recycle()?;
        if self.spares.is_empty() {
            match self.create_spare(self.options.segment_bytes) {
                Ok((number, _)) => self.spares.push_back(number),
                // The journal works without the spare. The next segment reports the full disk.
                Err(error) if is_full(&error) => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    }
}
