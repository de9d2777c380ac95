//! Runs the real journal on a disk, through segment switches, snapshots and restarts.

use std::error::Error;

use bytes::Bytes;
use quorate_core::{
    Ballot, ClusterTime, Configuration, Entry, LogId, Payload, Record, Recovered, Snapshot, Term,
};

use super::{Reopen, pattern};
use crate::error::WriteError;
use crate::journal::Journal;
use crate::journal::options::Options;

const SEGMENT_BYTES: u64 = 64 << 10;
const PIECE_BYTES: usize = 32 << 10;
const ENTRY_BYTES: usize = 8 << 10;

/// So many entries fill more than two segments.
const ENTRIES: usize = 20;

pub(super) fn check(reopen: &mut Reopen<'_>) -> Result<(), Box<dyn Error>> {
    let mut written = Written::default();
    // The journal writes a large snapshot in pieces, and a small one at once.
    for snapshot_bytes in [4 * PIECE_BYTES, 100] {
        let mut journal = written.reopen(reopen)?;
        written.begin_term(&mut journal)?;
        written.append(&mut journal)?;
        written.take_snapshot(&mut journal, snapshot_bytes)?;
        // These entries go into the segments that the snapshot has freed.
        written.append(&mut journal)?;
    }
    written.reopen(reopen).map(drop)
}

/// What the journal has acknowledged.
#[derive(Default)]
struct Written {
    ballot: Ballot,
    snapshot: Option<Snapshot>,
    /// The entries after the snapshot.
    entries: Vec<Entry>,
    last: LogId,
}

impl Written {
    fn reopen(&self, reopen: &mut Reopen<'_>) -> Result<Journal, Box<dyn Error>> {
        let options = Options::default().segment_bytes(SEGMENT_BYTES).piece_bytes(PIECE_BYTES);
        let (journal, Recovered { ballot, snapshot, entries, .. }) =
            Journal::open(reopen()?, options)?;
        if ballot != self.ballot || snapshot != self.snapshot || !entries.ends_with(&self.entries) {
            return Err("synced records are missing after a restart".into());
        }
        Ok(journal)
    }

    fn begin_term(&mut self, journal: &mut Journal) -> Result<(), WriteError> {
        self.ballot.term = Term(self.ballot.term.0 + 1);
        journal.write(&Record::Ballot(self.ballot.clone()))
    }

    fn append(&mut self, journal: &mut Journal) -> Result<(), WriteError> {
        for _ in 0..ENTRIES {
            self.last = LogId::new(self.ballot.term.0, self.last.index.0 + 1);
            let payload = Payload::Command(pattern(ENTRY_BYTES).into());
            let entry = Entry { id: self.last, time: ClusterTime::ZERO, payload };
            journal.write(&Record::Entries(vec![entry.clone()]))?;
            journal.flush()?;
            self.entries.push(entry);
        }
        journal.sync()
    }

    fn take_snapshot(&mut self, journal: &mut Journal, bytes: usize) -> Result<(), WriteError> {
        let snapshot = Snapshot {
            last: self.last,
            time: ClusterTime::ZERO,
            configuration: Configuration::default(),
            state: Bytes::from(pattern(bytes)),
        };
        journal.write(&Record::Snapshot(snapshot.clone()))?;
        while journal.has_background_work() {
            journal.do_background_work()?;
        }
        self.snapshot = Some(snapshot);
        self.entries.clear();
        journal.sync()
    }
}
