//! Tests of a journal in a cell: lost answers, late swaps, damage and a change of owner.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use quorate_core::{Ballot, Record, Recovered, Rng, Term};
use quorate_storage::{Cell, CellDisk, CellError, Journal, OpenError, Options};

use crate::model::{random_record, state_after};

/// A simulated remote value. Its calls can fail.
#[derive(Default)]
struct Value {
    version: u64,
    value: Option<Bytes>,
    swaps: u64,
    /// Swaps that returned an error and arrive later.
    late: Vec<(u64, Bytes)>,
    /// How many of 1000 swaps fail.
    faults: u64,
}

impl Value {
    fn swap(&mut self, expected: u64, value: Bytes) -> Option<u64> {
        if expected != self.version {
            return None;
        }
        self.swaps += 1;
        // Other writers of the store increase the version, too.
        self.version += 3;
        self.value = Some(value);
        Some(self.version)
    }
}

impl Value {
    /// Applies one of the late swaps, or none.
    fn deliver_late_swap(&mut self, rng: &mut Rng) {
        if !self.late.is_empty() && rng.chance(500_000) {
            let (expected, value) = self.late.remove(0);
            self.swap(expected, value);
        }
    }
}

#[derive(Clone)]
struct Shared {
    value: Arc<Mutex<Value>>,
    rng: Arc<Mutex<Rng>>,
}

impl Shared {
    fn new(seed: u64) -> Self {
        Self { value: Arc::default(), rng: Arc::new(Mutex::new(Rng::seeded(seed))) }
    }

    fn disk(&self) -> Result<CellDisk, CellError> {
        let owner = self.rng.lock().next_u64();
        CellDisk::open(Box::new(self.clone()), owner)
    }

    fn journal(&self) -> Result<(Journal, Recovered), OpenError> {
        Journal::open(Box::new(self.disk().unwrap()), small())
    }
}

fn small() -> Options {
    Options::default().segment_bytes(4_096)
}

impl Cell for Shared {
    fn place(&self) -> String {
        "key `pair`".to_owned()
    }

    fn read(&mut self) -> io::Result<Option<(u64, Bytes)>> {
        let mut there = self.value.lock();
        let mut rng = self.rng.lock();
        if rng.below(1_000) < there.faults / 4 {
            return Err(io::ErrorKind::TimedOut.into());
        }
        there.deliver_late_swap(&mut rng);
        Ok(there.value.clone().map(|value| (there.version, value)))
    }

    fn swap(&mut self, expected: u64, value: Bytes) -> io::Result<Option<u64>> {
        let mut there = self.value.lock();
        let mut rng = self.rng.lock();
        there.deliver_late_swap(&mut rng);
        if rng.below(1_000) < there.faults {
            match rng.below(3) {
                0 => {}
                1 => there.late.push((expected, value)),
                _ => drop(there.swap(expected, value)),
            }
            return Err(io::ErrorKind::ConnectionReset.into());
        }
        Ok(there.swap(expected, value))
    }
}

const fn ballot(term: u64) -> Record {
    Record::Ballot(Ballot { term: Term(term), vote: None })
}

#[test]
#[ignore = "slow"]
fn j12_the_next_owner_finds_all_synced_records_even_if_answers_were_lost() {
    let mut failed = 0;
    for seed in 0..60 {
        let shared = Shared::new(seed);
        let mut rng = Rng::seeded(seed);
        let mut records = Vec::new();
        let mut serial = 0;
        for _ in 0..6 {
            shared.value.lock().faults = 0;
            let (mut journal, recovered) = shared.journal().unwrap();
            let found =
                (0..=records.len()).rev().find(|n| state_after(&records[..*n]) == recovered);
            let found = found.unwrap_or_else(|| panic!("seed {seed}: {recovered:?}"));
            records.truncate(found);
            shared.value.lock().faults = 400;
            let mut durable = found;
            for _ in 0..rng.below(40) {
                serial += 1;
                let record = random_record(&mut rng, &state_after(&records), serial);
                records.push(record.clone());
                if journal.write(&record).is_err() {
                    break;
                }
                if rng.chance(500_000) {
                    if journal.sync().is_err() {
                        break;
                    }
                    durable = records.len();
                }
            }
            failed += usize::from(journal.is_poisoned());
            drop(journal);
            shared.value.lock().faults = 0;
            let (_, recovered) = shared.journal().unwrap();
            let kept = (durable..=records.len()).any(|n| state_after(&records[..n]) == recovered);
            assert!(kept, "seed {seed}: {durable} records were synced, not {recovered:?}");
        }
    }
    assert!(failed > 5, "only {failed} journals failed because of a long outage");
}

#[test]
fn j12_the_previous_owner_of_a_cell_cannot_sync() {
    let shared = Shared::new(1);
    let (mut first, _) = shared.journal().unwrap();
    first.write(&ballot(1)).unwrap();
    first.sync().unwrap();
    first.write(&ballot(2)).unwrap();
    let disk = shared.disk().unwrap();
    assert!(disk.had_previous_owner());
    let error = first.sync().unwrap_err();
    let why = std::error::Error::source(&error).unwrap().to_string();
    assert!(why.contains("`pair` was changed by another process"), "{why}");
    let (mut second, recovered) = Journal::open(Box::new(disk), small()).unwrap();
    assert_eq!(recovered.ballot.term, Term(1), "unsynced records are lost");
    second.write(&ballot(3)).unwrap();
    second.sync().unwrap();
    assert!(first.write(&ballot(4)).is_err() && first.sync().is_err());
    drop(second);
    assert_eq!(shared.journal().unwrap().1.ballot.term, Term(3));
}

#[test]
fn j13_an_incomplete_or_damaged_state_is_refused_and_not_changed() {
    let shared = Shared::new(1);
    let (mut journal, _) = shared.journal().unwrap();
    journal.write(&ballot(7)).unwrap();
    journal.sync().unwrap();
    let whole = shared.value.lock().value.clone().unwrap();
    let refused = |value: Bytes| {
        let before = {
            let mut there = shared.value.lock();
            there.value = Some(value);
            there.version
        };
        let error = shared.disk().expect_err("the value is refused");
        assert_eq!(shared.value.lock().version, before, "{error}");
        error
    };
    for at in 0..whole.len() {
        let mut bytes = whole.to_vec();
        bytes[at] ^= 4;
        let error = refused(bytes.into());
        let wanted = match at {
            0..8 => matches!(error, CellError::Foreign { .. }),
            8..12 => matches!(error, CellError::UnknownFormat { .. }),
            _ => matches!(error, CellError::Damaged { .. }),
        };
        assert!(wanted, "{at}: {error}");
        let error = refused(whole.slice(..at));
        assert!(matches!(error, CellError::Foreign { .. } | CellError::Damaged { .. }), "{at}");
    }
    shared.value.lock().value = Some(whole);
    assert_eq!(shared.journal().unwrap().1.ballot.term, Term(7));
}

#[test]
fn a_sync_is_one_swap_and_none_if_nothing_changed() {
    let shared = Shared::new(1);
    let (mut journal, _) = shared.journal().unwrap();
    let before = shared.value.lock().swaps;
    for term in 1..=40 {
        journal.write(&ballot(term)).unwrap();
        journal.sync().unwrap();
        journal.sync().unwrap();
    }
    let there = shared.value.lock();
    assert_eq!(there.swaps - before, 40);
    let size = there.value.as_ref().map(Bytes::len);
    assert!(size < Some(40 * 64), "zeros take no space: {size:?}");
}

#[test]
fn a_state_above_the_limit_of_a_cell_is_refused() {
    let disk = Shared::new(1).disk().unwrap();
    let mut rng = Rng::seeded(1);
    let mut disk: Box<dyn quorate_core::Disk> = Box::new(disk);
    let mut file = disk.open("notes").unwrap();
    let noise: Vec<u8> = (0..CellDisk::BYTES_MAX).map(|_| rng.below(256) as u8).collect();
    file.write_at(0, &noise[..CellDisk::BYTES_MAX / 2]).unwrap();
    file.sync().unwrap();
    file.write_at(0, &noise).unwrap();
    let error = file.sync().unwrap_err();
    assert_eq!(error.kind(), io::ErrorKind::FileTooLarge);
    assert!(error.to_string().contains("above the 786432 that key `pair` is given"), "{error}");
    assert!(disk.sync_names().is_err(), "after a failed sync all later ones fail");
}
