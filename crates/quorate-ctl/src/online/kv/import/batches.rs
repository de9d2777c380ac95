//! Hands the lines of the input to several threads, in batches.
//!
//! A key always goes to the same thread, and never twice into one batch. So if the input has a key twice, its lines take
//! effect in their order.

use std::collections::BTreeSet;
use std::sync::mpsc::{self, Receiver, SyncSender};
use std::thread;

use indicatif::ProgressBar;
use quorate_kv::GET_MANY_MAX;
use quorate_kv::internal::{Digest, VALUE_BYTES_MAX};

use super::Tally;
use super::input::{Input, Line};
use crate::exit::CommandError;
use crate::online::kv::many_keys::ManyKeys;

/// The transactions that are in flight together share a disk sync.
const THREADS: usize = 8;

/// A batch with this many bytes, or with one key, fits into a transaction.
const BATCH_BYTES_MAX: usize = VALUE_BYTES_MAX;

/// Calls `work` for each batch, and adds up the results. It stops soon after the first error.
pub(super) fn in_batches(
    input: &mut Input,
    keys: &ManyKeys,
    bar: &ProgressBar,
    work: impl Fn(&ManyKeys, &[Line]) -> Result<Tally, CommandError> + Sync,
) -> Result<Tally, CommandError> {
    let serve = |batches: Receiver<Vec<Line>>| {
        let keys = keys.fork()?;
        let mut tally = Tally::default();
        for batch in batches {
            tally += work(&keys, &batch)?;
            bar.inc(batch.len() as u64);
        }
        Ok::<_, CommandError>(tally)
    };
    thread::scope(|scope| {
        let mut lanes = Vec::new();
        let mut threads = Vec::new();
        for _ in 0..THREADS {
            let (sender, batches) = mpsc::sync_channel(1);
            lanes.push(Lane { sender, batch: Vec::new(), digests: BTreeSet::new(), bytes: 0 });
            threads.push(scope.spawn(|| serve(batches)));
        }
        distribute(input, lanes)?;
        let mut total = Tally::default();
        for thread in threads {
            total += thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))?;
        }
        Ok(total)
    })
}

/// Ends early if a thread has failed, which then reports why.
fn distribute(input: &mut Input, mut lanes: Vec<Lane>) -> Result<(), CommandError> {
    let mut is_served = true;
    input.read(|line| {
        let digest = Digest::new("key").bytes(&line.row.key).finish();
        is_served = lanes[digest as usize % THREADS].add(line, digest);
        is_served
    })?;
    for lane in &mut lanes {
        is_served = is_served && lane.send();
    }
    Ok(())
}

/// The next batch of one thread.
struct Lane {
    sender: SyncSender<Vec<Line>>,
    batch: Vec<Line>,
    /// The digests of its keys.
    digests: BTreeSet<u64>,
    bytes: usize,
}

impl Lane {
    /// Returns `false` if the thread has ended.
    fn add(&mut self, line: Line, digest: u64) -> bool {
        let bytes = line.row.key.len() + line.row.value.len();
        let is_full = self.batch.len() == GET_MANY_MAX || self.bytes + bytes > BATCH_BYTES_MAX;
        if (is_full || self.digests.contains(&digest)) && !self.send() {
            return false;
        }
        self.batch.push(line);
        self.digests.insert(digest);
        self.bytes += bytes;
        true
    }

    fn send(&mut self) -> bool {
        self.digests.clear();
        self.bytes = 0;
        self.batch.is_empty() || self.sender.send(std::mem::take(&mut self.batch)).is_ok()
    }
}
