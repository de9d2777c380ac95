//! The journal of a master: its changes as log entries, and its complete data as snapshots.

use std::path::Path;

use bytes::Bytes;
use quorate_core::{
    Clock as _, ClusterTime, Configuration, Entry, Identity, LogId, LogIndex, NodeId, Payload,
    Record, Recovered, Snapshot, Term, Token,
};
use quorate_tokio::internal::{next_identity, simulated_disk};
use quorate_tokio::{
    BootClock, DecodeError, Disk, FileDisk, Journal, JournalError, JournalOptions, StorageEnded,
    StorageThread, decode, encode, encode_into, entropy,
};
use tokio::sync::oneshot::{self, error::TryRecvError};

use super::damaged_journal;
use super::error::MultiMasterStartError;
use crate::crdt_store::{Change, Store};
use crate::master::MultiMaster;
use crate::version_vector::Actor;

/// An opened data directory.
pub(super) struct Opened {
    pub(super) journal: Journal,
    pub(super) identity: Identity,
    pub(super) master: MultiMaster,
    pub(super) tail: Tail,
}

impl Opened {
    /// Makes `store` the data of the directory, atomically and durably.
    pub(super) fn replace_data(mut self, store: Store) -> Result<(), MultiMasterStartError> {
        let snapshot = encode_snapshot(store, LogId::new(1, self.tail.last.0 + 1));
        let snapshot = snapshot
            .ok_or_else(|| MultiMasterStartError::Disk("the data is too large".to_owned()))?;
        complete_snapshot(&mut self.journal, snapshot)
            .map_err(|error| MultiMasterStartError::Disk(error.to_string()))
    }
}

/// The changes after the snapshot from which this process started.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Tail {
    /// The index of the last change.
    last: LogIndex,
    /// The size of the changes since the last snapshot, including those of earlier starts.
    changed_bytes: usize,
    /// The size of the last snapshot.
    snapshot_bytes: usize,
}

impl Tail {
    const fn push(&mut self, bytes: usize) {
        self.changed_bytes += bytes;
        self.last = self.last.next();
    }
}

/// Opens the data directory of the master `me`, and counts this start. Blocks for as long as reading all
/// data takes.
pub(super) fn open(data_dir: &Path, me: &NodeId) -> Result<Opened, MultiMasterStartError> {
    let (mut journal, recovered) = open_journal(data_dir, me)?;
    let identity = identity(me, recovered.identity.as_ref())?;
    // The journal is also empty after a crash between putting the old one aside and restoring from it.
    let is_empty = recovered.snapshot.is_none() && recovered.entries.is_empty();
    let remains = if is_empty { journal.remains().map_err(JournalError::from)? } else { None };
    let mut write = |record: &Record| {
        let written = journal.write(record).and_then(|()| journal.sync());
        written.map_err(|error| MultiMasterStartError::Disk(error.to_string()))
    };
    write(&Record::Identity(identity.clone()))?;
    let (store, tail) = match remains {
        None => restore(recovered.snapshot, recovered.entries)?,
        Some(remains) => {
            let files = format!("{}*", remains.prefix);
            let (store, last) = damaged_journal::restore(remains).map_err(unreadable)?;
            let values = store.cells().len();
            tracing::warn!(files, values, "restored multi-master data from the damaged journal");
            let last = LogId::new(1, last.0 + 1);
            if let Some(snapshot) = encode_snapshot(store.clone(), last) {
                write(&Record::Snapshot(snapshot))?;
            }
            (store, Tail { last: last.index, ..Tail::default() })
        }
    };
    let master = MultiMaster::new(me.clone(), Actor(entropy()), store, BootClock.now());
    Ok(Opened { journal, identity, master, tail })
}

/// Opens the journal. Puts it aside if it is damaged.
fn open_journal(
    data_dir: &Path,
    me: &NodeId,
) -> Result<(Journal, Recovered), MultiMasterStartError> {
    let disk = open_disk(data_dir)?;
    let damage = match Journal::open(disk, JournalOptions::default()) {
        Err(damage) if damage.is_damage() => damage,
        opened => return Ok(opened?),
    };
    let mut disk = open_disk(data_dir)?;
    let identity = identity(me, Journal::examine(&mut *disk).recovered.identity.as_ref())?;
    tracing::error!(
        %damage, directory = %data_dir.display(),
        "the journal of multi-master data was damaged. Its files are kept under names that begin with \
         `aside-`, and this master continues with what it can read of them; see docs/operations/recovery.md"
    );
    Journal::put_aside(&mut *disk, identity, damage)?;
    Ok(Journal::open(disk, JournalOptions::default())?)
}

fn open_disk(data_dir: &Path) -> Result<Box<dyn Disk>, MultiMasterStartError> {
    Ok(match simulated_disk() {
        Some(disk) => disk.attach_in("merged"),
        None => Box::new(FileDisk::open(data_dir)?),
    })
}

/// The identity for this start; `known` is the previous start's.
fn identity(me: &NodeId, known: Option<&Identity>) -> Result<Identity, MultiMasterStartError> {
    next_identity(me, known)
        .map_err(|theirs| MultiMasterStartError::OtherMaster { ours: me.clone(), theirs })
}

fn unreadable(why: DecodeError) -> MultiMasterStartError {
    MultiMasterStartError::Unreadable(why.to_string())
}

fn restore(
    snapshot: Option<Snapshot>,
    entries: Vec<Entry>,
) -> Result<(Store, Tail), MultiMasterStartError> {
    let mut store = Store::default();
    let mut tail = Tail::default();
    if let Some(snapshot) = snapshot {
        store = decode_store(&snapshot.state)?;
        tail.last = snapshot.last.index;
        tail.snapshot_bytes = snapshot.state.len();
    }
    let covered = tail.last;
    for entry in entries.into_iter().filter(|entry| entry.id.index > covered) {
        if let Payload::Command(bytes) = &entry.payload {
            let change = decode::<Change>(bytes).map_err(unreadable)?;
            store.apply(&change);
            tail.push(bytes.len());
        }
        tail.last = entry.id.index;
    }
    Ok((store, tail))
}

pub(super) fn decode_store(state: &[u8]) -> Result<Store, MultiMasterStartError> {
    match decode(state).map_err(unreadable)? {
        (FORMAT, store) => Ok(store),
        (format, _) => Err(MultiMasterStartError::Unreadable(format!("its format is {format}"))),
    }
}

/// Passes records to the storage thread.
pub(super) struct Recorder {
    storage: StorageThread,
    tail: Tail,
    token: Token,
    /// The next snapshot, while another thread encodes it.
    encoding: Option<oneshot::Receiver<Snapshot>>,
}

impl Recorder {
    pub(super) const fn new(storage: StorageThread, tail: Tail) -> Self {
        Self { storage, tail, token: Token(0), encoding: None }
    }

    /// Writes a change. It is durable when the storage thread has reported the token.
    pub(super) fn write(&mut self, change: &Change) -> Result<Token, String> {
        let bytes = Bytes::from(encode(change).map_err(|error| error.to_string())?);
        self.tail.push(bytes.len());
        let entry =
            Entry { id: self.id(), time: ClusterTime::ZERO, payload: Payload::Command(bytes) };
        self.submit(Record::Entries(vec![entry])).map_err(|error| error.to_string())
    }

    /// Compacts the journal into a snapshot as soon as its changes are larger than the last snapshot.
    /// `store` must have exactly the written changes. Called after each turn of the loop.
    pub(super) fn compact(&mut self, store: &Store) -> Result<(), String> {
        if let Some(encoding) = &mut self.encoding {
            let encoded = encoding.try_recv();
            if matches!(encoded, Err(TryRecvError::Empty)) {
                return Ok(());
            }
            self.encoding = None;
            // Counted from here on, so that the disk has this snapshot before the next one needs memory.
            self.tail.changed_bytes = 0;
            if let Ok(snapshot) = encoded {
                self.tail.snapshot_bytes = snapshot.state.len();
                self.submit(Record::Snapshot(snapshot)).map_err(|error| error.to_string())?;
            }
        }
        if self.tail.changed_bytes >= self.tail.snapshot_bytes.max(SNAPSHOT_BYTES_MIN) {
            let (encoded, encoding) = oneshot::channel();
            let store = store.clone();
            let last = self.id();
            // Encoding all data here would stall the whole node for seconds.
            tokio::spawn(quorate_tokio::blocking(move || {
                if let Some(snapshot) = encode_snapshot(store, last) {
                    // An error means that the master has ended.
                    let _ = encoded.send(snapshot);
                }
            }));
            self.encoding = Some(encoding);
        }
        Ok(())
    }

    const fn id(&self) -> LogId {
        LogId { term: Term(1), index: self.tail.last }
    }

    fn submit(&mut self, record: Record) -> Result<Token, StorageEnded> {
        self.token = Token(self.token.0 + 1);
        self.storage.submit(self.token, record)?;
        Ok(self.token)
    }

    /// The size of the changes that are not durable yet, in bytes.
    pub(super) fn backlog(&self) -> u64 {
        self.storage.stats().queued_bytes
    }

    /// Writes everything and unlocks the data directory. Blocks on the disk.
    pub(super) fn stop(self) {
        drop(self.storage.stop());
    }
}

/// Writes all of `snapshot` now, instead of in pieces between later changes.
fn complete_snapshot(
    journal: &mut Journal,
    snapshot: Snapshot,
) -> Result<(), Box<dyn std::error::Error>> {
    journal.write(&Record::Snapshot(snapshot))?;
    while journal.has_background_work() {
        journal.do_background_work()?;
    }
    Ok(journal.mark_durable()?)
}

/// `None` if the data is too large, which the log reports.
pub(super) fn encode_snapshot(store: Store, last: LogId) -> Option<Snapshot> {
    // A growing buffer would copy all data again and again, which stalls the other threads, too.
    let mut state = Vec::with_capacity(store.size_bytes());
    match encode_into(&(FORMAT, store), &mut state) {
        Ok(()) => Some(Snapshot {
            last,
            time: ClusterTime::ZERO,
            configuration: Configuration::default(),
            state: state.into(),
        }),
        Err(error) => {
            tracing::error!(%error, "could not snapshot the multi-master data, so its journal keeps growing");
            None
        }
    }
}

/// The format of a snapshot. A change of [`Store`] needs a new number.
pub(super) const FORMAT: u32 = 1;

/// The smallest size of the changes that are replaced by a snapshot, in bytes.
const SNAPSHOT_BYTES_MIN: usize = 4 << 20;
