//! The torn tail: tells records that a crash left incomplete from damage, and drops them by copying the valid part
//! of the last segment.
//!
//! An interrupted copy can look like a crash. Nothing records which segment is the newest, and its length proves
//! nothing, because a failed fsync and a later power loss can shorten it without losing a synced record.

use std::collections::VecDeque;
use std::io;

use quorate_core::{Disk, DiskFile, LogId};

use crate::error::{Damage, OpenError, is_full};
use crate::format::checkpoint::{Checkpoint, Replay};
use crate::format::file_names::Name;
use crate::format::frame::{self, Position, TailState};
use crate::format::segment::{Head, Sealed, Tail, fill};
use crate::format::version;
use crate::journal::Journal;
use crate::journal::background_snapshot::PendingSnapshots;
use crate::journal::background_writes::BackgroundWork;
use crate::journal::options::Options;
use crate::journal::recovery::{Inventory, LiveSegments, Opened, Segment, SegmentEnd};
use crate::journal::term_index::Terms;

/// The first of the records that were never durable and were truncated.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Torn {
    /// The file.
    pub segment: String,
    /// Position of the record in the file, in bytes.
    pub offset: u64,
}

impl Segment {
    /// Tells a torn write from damage.
    pub(super) fn check_tail(&self, end: usize, counter: u64) -> Result<Option<Torn>, OpenError> {
        if counter < self.head.durable {
            return Err(self.damaged(end, Damage::Record));
        }
        match frame::check_tail(self.bytes.get(end..).unwrap_or(&[]), self.position(counter)) {
            TailState::Clean => Ok(None),
            TailState::Torn => Ok(Some(Torn { segment: self.name.clone(), offset: end as u64 })),
            TailState::Damaged => Err(self.damaged(end, Damage::Record)),
        }
    }
}

/// Copies the valid records of the last segment to a new segment that replaces it.
pub(super) fn rewrite_tail(
    mut disk: Box<dyn Disk>,
    options: Options,
    inventory: &mut Inventory,
    live: Option<LiveSegments>,
) -> Result<(Journal, Replay), OpenError> {
    let newest = inventory.segments.keys().next_back().copied().unwrap_or(0);
    let head = head_of_copy(live.as_ref(), newest + 1);
    let mut content = head.encode().map_err(io::Error::other)?;
    if let Some(live) = &live {
        live.copy_frames(head.generation, &mut content);
    }
    let size = options.segment_bytes.max(content.len() as u64);
    // A spare of the right size is the reserve for a full disk. All its bytes are overwritten.
    let next_spare = inventory.next_spare();
    let reserve = if size == options.segment_bytes { inventory.spares.pop_front() } else { None };
    let number = reserve.unwrap_or(next_spare);
    if reserve.is_none() {
        disk.await_room();
    }
    let name = Name::Spare(number).text();
    let written = write_segment(&mut *disk, &name, head.generation, &content, size);
    let file = written.inspect_err(|source| {
        if is_full(source) && reserve.is_none() {
            // A failure is harmless: the next start removes the file.
            let _ = disk.remove(&name);
        }
    })?;
    let SegmentEnd { counter, highest, .. } = live.as_ref().map_or_default(|live| live.end);
    let (replay, opened, sealed) = match live {
        Some(live) => (live.replay, live.opened, live.sealed),
        None => (Replay::new(Checkpoint::default(), u64::MAX), Opened::default(), VecDeque::new()),
    };
    let tail = Tail {
        sealed: Sealed { generation: head.generation, highest, capacity: size },
        file,
        offset: content.len() as u64,
    };
    let base = replay.state.snapshot.unwrap_or(LogId::ZERO);
    let journal = Journal {
        disk,
        next_spare: next_spare + 1,
        options,
        opened,
        format: head.version,
        sealed,
        tail,
        spares: std::mem::take(&mut inventory.spares),
        snapshots: inventory.snapshots.clone(),
        pending_snapshots: PendingSnapshots::default(),
        received: None,
        background: BackgroundWork::none(counter),
        has_more_to_recycle: false,
        terms: Terms::new(base, replay.ids()),
        state: replay.state.clone(),
        batch: Vec::new(),
        counter,
        durable: counter,
        has_durable_mark: true,
        poisoned: false,
        is_aside: false,
    };
    Ok((journal, replay))
}

/// The head of the segment `generation`, which replaces the last live segment or begins the journal.
fn head_of_copy(live: Option<&LiveSegments>, generation: u64) -> Head {
    match live {
        Some(live) => Head {
            version: live.last.head.version,
            generation,
            previous: live.last.head.previous,
            base: live.last.head.base,
            durable: live.end.counter,
            checkpoint: live.last.head.checkpoint.clone(),
        },
        None => Head {
            version: version::FIRST,
            generation,
            previous: Head::NO_PREVIOUS,
            base: 0,
            durable: 0,
            checkpoint: Checkpoint::default(),
        },
    }
}

/// Writes `content` to the file `spare`, fills it with zeros up to `size`, and renames it to the
/// segment `generation`. Content and name are durable on return.
fn write_segment(
    disk: &mut dyn Disk,
    spare: &str,
    generation: u64,
    content: &[u8],
    size: u64,
) -> io::Result<Box<dyn DiskFile>> {
    let mut file = disk.open(spare)?;
    file.write_at(0, content)?;
    fill(&mut *file, content.len() as u64, size)?;
    file.sync()?;
    // A handle need not follow its file through a rename, so the segment is opened again.
    drop(file);
    let segment = Name::Segment(generation).text();
    disk.rename(spare, &segment)?;
    disk.sync_names()?;
    disk.open(&segment)
}

impl LiveSegments {
    /// Appends the valid frames of the last segment to `content`, as frames of `generation`.
    fn copy_frames(&self, generation: u64, content: &mut Vec<u8>) {
        let mut at = self.last.start;
        let mut counter = self.last.head.base;
        while at < self.end.offset
            && let Some(frame) = frame::read(&self.last.bytes[at..], self.last.position(counter))
        {
            let kind = frame.kind;
            let body = frame.body.len();
            let size = frame.size();
            let start = content.len();
            content.extend_from_slice(&self.last.bytes[at..at + size]);
            let position = Position { generation, counter };
            frame::seal(&mut content[start..], kind, body, position, counter);
            at += size;
            counter += size as u64;
        }
    }
}
