//! A journal on a simulated disk, with a list of all records written to it.

use quorate_core::{Record, Recovered, Rng, Snapshot};
use quorate_storage::{CrashMode, Fault, Journal, OpenError, Options, SimDisk, WriteError};

use crate::model::{random_record, state_after};

pub(crate) struct World {
    pub(crate) disk: SimDisk,
    pub(crate) journal: Option<Journal>,
    /// All written records. The first `durable` of them must survive a crash, the others may.
    pub(crate) records: Vec<Record>,
    pub(crate) durable: usize,
    pub(crate) options: Options,
    pub(crate) rng: Rng,
    serial: u64,
    /// The snapshots that the journal writes in the background, and the size from which on it does.
    background_snapshots: Vec<Snapshot>,
    piece_bytes: usize,
}

impl World {
    pub(crate) fn new(seed: u64, segment_bytes: u64) -> Self {
        Self::with_pieces(seed, segment_bytes, 1 << 20)
    }

    /// A journal that writes background snapshots in pieces of `piece_bytes`.
    pub(crate) fn with_pieces(seed: u64, segment_bytes: u64, piece_bytes: usize) -> Self {
        let mut world = Self {
            disk: SimDisk::new(),
            journal: None,
            records: Vec::new(),
            durable: 0,
            options: Options::default().segment_bytes(segment_bytes).piece_bytes(piece_bytes),
            rng: Rng::seeded(seed),
            serial: 0,
            background_snapshots: Vec::new(),
            piece_bytes,
        };
        world.open();
        world
    }

    pub(crate) const fn journal(&mut self) -> &mut Journal {
        self.journal.as_mut().expect("the journal is open")
    }

    /// Writes a record, which must succeed.
    pub(crate) fn write(&mut self, record: Record) {
        self.journal().write(&record).unwrap();
        self.note_accepted(record);
    }

    /// Notes that the journal accepted `record`. A background snapshot is noted when it is
    /// complete; until then only its commit index counts.
    fn note_accepted(&mut self, record: Record) {
        match record {
            Record::Snapshot(snapshot)
                if snapshot.state.len() > self.piece_bytes
                    && self.sum().entries.iter().any(|entry| entry.id == snapshot.last) =>
            {
                self.records.push(Record::Commit(snapshot.last.index));
                if self
                    .background_snapshots
                    .last()
                    .is_none_or(|newest| newest.last.index < snapshot.last.index)
                {
                    self.background_snapshots.push(snapshot);
                }
            }
            record => {
                if let Record::Snapshot(_) = record {
                    self.background_snapshots.clear();
                }
                self.records.push(record);
            }
        }
    }

    /// Writes the next piece of the background work.
    pub(crate) fn do_background_work(&mut self) {
        match self.journal().do_background_work() {
            Ok(Some(last)) => {
                let whole =
                    self.background_snapshots.iter().position(|draft| draft.last == last).unwrap();
                // Earlier snapshots were replaced by a later one.
                let whole = self.background_snapshots.drain(..=whole).next_back().unwrap();
                self.records.push(Record::Snapshot(whole));
            }
            Ok(None) => {}
            Err(error) => {
                if let WriteError::Disk { .. } = error {
                    // The mark of one of the snapshots may be on the disk.
                    self.records.extend(self.background_snapshots.drain(..).map(Record::Snapshot));
                }
                self.note(Err(error), None);
            }
        }
    }

    /// Syncs, which must succeed.
    pub(crate) fn sync(&mut self) {
        self.journal().sync().unwrap();
        self.durable = self.records.len();
    }

    /// Writes a record; `false` if the simulated power failed.
    pub(crate) fn try_write(&mut self, record: Record) -> bool {
        let done = self.journal().write(&record).is_ok();
        self.note_accepted(record);
        done
    }

    pub(crate) fn try_sync(&mut self) -> bool {
        let done = self.journal().sync().is_ok();
        if done {
            self.durable = self.records.len();
        }
        done
    }

    pub(crate) fn sum(&self) -> Recovered {
        state_after(&self.records)
    }

    /// Opens the journal, which must succeed, and checks the recovered state.
    pub(crate) fn open(&mut self) -> Recovered {
        let opened = Journal::open(self.disk.attach(), self.options.clone());
        self.check(opened.unwrap())
    }

    /// **J1**, **J2**: the recovered state is that after a prefix of the records, including all
    /// durable ones. **J6**: this state is durable from now on.
    pub(crate) fn check(&mut self, (journal, recovered): (Journal, Recovered)) -> Recovered {
        let prefix = (self.durable..=self.records.len())
            .rev()
            .find(|prefix| state_after(&self.records[..*prefix]) == recovered);
        let Some(prefix) = prefix else {
            panic!(
                "{} of {} records were durable, recovered {recovered:?}, written {:?}",
                self.durable,
                self.records.len(),
                self.records
            );
        };
        self.records.truncate(prefix);
        self.durable = prefix;
        self.background_snapshots.clear();
        self.journal = Some(journal);
        recovered
    }

    pub(crate) fn crash(&mut self, mode: CrashMode) {
        self.journal = None;
        self.disk.crash(&mut self.rng, mode);
    }

    /// Syncs, loses power, and returns the state that the next start recovers.
    pub(crate) fn sync_and_reboot(&mut self) -> Recovered {
        self.sync();
        self.crash(CrashMode::LoseAll);
        self.open()
    }

    pub(crate) fn crash_somehow(&mut self) {
        let mode = *self.rng.pick(&CrashMode::ALL).unwrap();
        self.crash(mode);
    }

    /// One random write, sync, fault or restart.
    pub(crate) fn step(&mut self) {
        match self.rng.below(24) {
            0..10 => {
                self.serial += 1;
                let record = random_record(&mut self.rng, &state_after(&self.records), self.serial);
                let result = self.journal().write(&record);
                self.note(result, Some(record));
            }
            10..14 => {
                let result = self.journal().sync();
                self.note(result, None);
            }
            14 => {
                let result = self.journal().mark_durable();
                self.note(result, None);
            }
            20..24 => self.do_background_work(),
            15 => {
                let faults = [Fault::SyncFails, Fault::NameSyncFails, Fault::WriteFails];
                self.disk.inject(self.rng.pick(&faults).unwrap().clone());
            }
            16 => self.disk.cut_power_after(self.rng.below(12)),
            17 => {
                let room = self.disk.used() + self.rng.below(3_000);
                self.disk.set_capacity(self.rng.chance(300_000).then_some(room));
            }
            _ => self.restart(),
        }
    }

    pub(crate) fn note(&mut self, result: Result<(), WriteError>, record: Option<Record>) {
        match result {
            Ok(()) => match record {
                Some(record) => self.note_accepted(record),
                None => self.durable = self.records.len(),
            },
            Err(WriteError::Full { .. }) => {}
            // The record may be on the disk.
            Err(WriteError::Disk { .. }) => {
                if let Some(record) = record {
                    self.note_accepted(record);
                }
                assert!(self.journal().is_poisoned());
                self.restart();
            }
            Err(other) => panic!("{other}"),
        }
    }

    /// Crashes and starts again. The start may crash, too.
    pub(crate) fn restart(&mut self) {
        self.crash_somehow();
        loop {
            if self.rng.chance(300_000) {
                self.disk.cut_power_after(self.rng.below(14));
            }
            match Journal::open(self.disk.attach(), self.options.clone()) {
                Ok(opened) => {
                    self.check(opened);
                    return;
                }
                Err(OpenError::Full { .. }) => self.disk.set_capacity(None),
                Err(OpenError::Disk { .. }) => {}
                Err(other) => panic!("{other}"),
            }
            self.crash_somehow();
        }
    }
}
