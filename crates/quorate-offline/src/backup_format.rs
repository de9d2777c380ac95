//! The backup file format: a header with the format version, a [`Head`], the state, and a CRC-32C of them all.
//!
//! The file is written and read as a stream. In version 2, the length of the multi-master data and that data follow the
//! state. A backup without such data has version 1.

use std::collections::VecDeque;
use std::io::{self, ErrorKind, Read, Write};

use bytes::Bytes;
use quorate_core::internal::{SnapshotSource, detached_state};
use quorate_core::{ClusterId, ClusterTime, Configuration, LogId, Snapshot};
use quorate_kv::Revision;
use quorate_machine::internal::SplitSnapshot;
use serde::{Deserialize, Serialize};

use crate::error::OfflineError;

/// The shared state of a cluster at one moment, and its multi-master data: see `State::backup` in the crate `quorate`.
///
/// It shares its keys and values with the node that it comes from, so drop it once it is written.
#[derive(Debug, Clone)]
pub struct Backup {
    /// The cluster.
    cluster: ClusterId,
    /// All writes up to this revision are included, and perhaps later ones.
    revision: Revision,
    snapshot: SplitSnapshot,
    /// Encoded by the crate `quorate-multi-master`.
    pub(crate) multi_master: Option<Bytes>,
}

/// What precedes the state in the file.
#[derive(Serialize, Deserialize)]
struct Head {
    cluster: ClusterId,
    revision: Revision,
    last: LogId,
    time: ClusterTime,
    configuration: Configuration,
    state_bytes: u64,
}

/// Why bytes are not a backup.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum InvalidBackup {
    /// The file has another format.
    #[error("this is not a quorate backup, or a newer release wrote it")]
    Format,
    /// The checksum is wrong.
    #[error("the backup is incomplete or damaged: its checksum is wrong")]
    Checksum,
}

/// The first bytes of each backup, with the version of the format.
const HEADER: &[u8] = b"quorate backup 1\n";
const HEADER_2: &[u8] = b"quorate backup 2\n";

/// The file is written in pieces of this size, in bytes. The header and the [`Head`] fit into one.
const PIECE: usize = 256 << 10;

impl Backup {
    /// Whether the backup has multi-master data.
    #[must_use]
    pub const fn has_multi_master_data(&self) -> bool {
        self.multi_master.is_some()
    }

    /// All writes up to this revision are included, and perhaps later ones.
    #[must_use]
    pub const fn revision(&self) -> Revision {
        self.revision
    }

    pub(crate) const fn cluster(&self) -> ClusterId {
        self.cluster
    }

    /// Writes the backup as a file, without a copy of the state in memory. Blocks.
    ///
    /// # Errors
    ///
    /// Those of `output`.
    pub fn write_to(&self, mut output: impl Write) -> io::Result<()> {
        backup_file(self).try_for_each(|piece| output.write_all(&piece))?;
        output.flush()
    }

    /// Reads a backup from its file, without an encoded copy of the state in memory. Blocks.
    ///
    /// # Errors
    ///
    /// Those of `input`, or [`ErrorKind::InvalidData`] with an [`InvalidBackup`].
    pub fn read_from(mut input: impl Read) -> io::Result<Self> {
        Self::decode(&mut input)
    }

    /// Not generic, so that it is optimised with this crate.
    fn decode(input: &mut dyn Read) -> io::Result<Self> {
        let mut multi_master = Vec::new();
        let (head, snapshot) =
            read(input, &mut multi_master, |of, state| SplitSnapshot::read(of, state))?;
        let snapshot = snapshot.map_err(|_| invalid(InvalidBackup::Format))?;
        let multi_master = (!multi_master.is_empty()).then(|| multi_master.into());
        Ok(Self { cluster: head.cluster, revision: head.revision, snapshot, multi_master })
    }

    /// Checks the file of a backup without keeping its state, and returns its revision. Fails as
    /// [`read_from`](Self::read_from) does.
    pub fn check(mut input: impl Read) -> io::Result<Revision> {
        Self::skim(&mut input)
    }

    fn skim(input: &mut dyn Read) -> io::Result<Revision> {
        read(input, io::sink(), |_, _| ()).map(|(head, ())| head.revision)
    }

    /// The file of the backup, in memory. For a large state, prefer [`write_to`](Self::write_to).
    ///
    /// # Errors
    ///
    /// [`OfflineError::TooLarge`] if there is not enough memory.
    pub fn to_bytes(&self) -> Result<Vec<u8>, OfflineError> {
        let file = backup_file(self);
        let mut bytes = Vec::new();
        bytes.try_reserve_exact(file.size()).map_err(|_| OfflineError::TooLarge)?;
        file.for_each(|piece| bytes.extend_from_slice(&piece));
        Ok(bytes)
    }

    /// Reads a backup from the contents of its file.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, InvalidBackup> {
        Self::read_from(bytes).map_err(|error| error.downcast().unwrap_or(InvalidBackup::Format))
    }
}

/// The backup of `cluster` with this snapshot.
#[must_use]
pub fn new_backup(
    cluster: ClusterId,
    revision: Revision,
    snapshot: impl Into<SplitSnapshot>,
) -> Backup {
    Backup { cluster, revision, snapshot: snapshot.into(), multi_master: None }
}

/// The state.
#[must_use]
pub const fn backup_snapshot(backup: &Backup) -> &SplitSnapshot {
    &backup.snapshot
}

/// The pieces of the file. O(state).
#[must_use]
#[expect(clippy::missing_panics_doc, reason = "the head can always be encoded")]
pub fn backup_file(backup: &Backup) -> BackupFile {
    let state = backup.snapshot.clone().into_source(drop);
    let head = Head {
        cluster: backup.cluster,
        revision: backup.revision,
        last: state.last(),
        time: state.time(),
        configuration: state.configuration().clone(),
        state_bytes: state.state_len() as u64,
    };
    let (header, end) = match &backup.multi_master {
        None => (HEADER, VecDeque::new()),
        Some(data) => {
            let length = Bytes::copy_from_slice(&(data.len() as u64).to_le_bytes());
            let pieces = data.chunks(PIECE).map(|piece| data.slice_ref(piece));
            (HEADER_2, std::iter::once(length).chain(pieces).collect())
        }
    };
    let mut start = header.to_vec();
    quorate_wire::encode_into(&head, &mut start).expect("a head can be encoded");
    let end_bytes: usize = end.iter().map(Bytes::len).sum();
    let size = start.len() + state.state_len() + end_bytes + size_of::<u32>();
    BackupFile { start: start.into(), state, end, size, position: 0, checksum: 0 }
}

/// The file of a [`Backup`], as an iterator over its pieces.
#[derive(Debug)]
pub struct BackupFile {
    /// What precedes the state.
    start: Bytes,
    state: SnapshotSource,
    /// The remaining pieces between the state and the checksum.
    end: VecDeque<Bytes>,
    size: usize,
    /// The length and the checksum of the pieces so far.
    position: usize,
    checksum: u32,
}

impl BackupFile {
    /// The length of the whole file in bytes.
    #[must_use]
    pub const fn size(&self) -> usize {
        self.size
    }
}

impl Iterator for BackupFile {
    type Item = Bytes;

    fn next(&mut self) -> Option<Bytes> {
        let length = self.state.state_len();
        let piece = match self.position.checked_sub(self.start.len()) {
            None => self.start.clone(),
            Some(offset) if offset < length => self.state.read(offset..length.min(offset + PIECE)),
            Some(_) if self.position == self.size => return None,
            Some(_) => {
                self.end.pop_front().unwrap_or_else(|| self.checksum.to_le_bytes().to_vec().into())
            }
        };
        self.position += piece.len();
        self.checksum = crc32c::crc32c_append(self.checksum, &piece);
        Some(piece)
    }
}

/// Reads and checks a whole file. `read_state` gets the detached snapshot, and may read its state.
fn read<T>(
    mut input: impl Read,
    multi_master: impl Write,
    read_state: impl FnOnce(&Snapshot, &mut dyn Read) -> T,
) -> io::Result<(Head, T)> {
    let mut first = Vec::new();
    input.by_ref().take(PIECE as u64).read_to_end(&mut first)?;
    let header = if first.starts_with(HEADER_2) { HEADER_2 } else { HEADER };
    let encoded = first.strip_prefix(header).ok_or_else(|| invalid(InvalidBackup::Format))?;
    let (head, rest) = quorate_wire::decode_first::<Head>(encoded)
        .map_err(|_| invalid(InvalidBackup::Checksum))?;
    let checksum = crc32c::crc32c(&first[..first.len() - rest.len()]);
    let mut input = rest.chain(input);

    let mut state = Summed { input: input.by_ref().take(head.state_bytes), checksum, error: None };
    let detached = Snapshot {
        last: head.last,
        time: head.time,
        configuration: head.configuration.clone(),
        state: detached_state(head.state_bytes, 2),
    };
    let value = read_state(&detached, &mut state);
    let mut checksum = state.finish(io::sink())?;
    if header == HEADER_2 {
        checksum = read_multi_master_data(&mut input, checksum, multi_master)?;
    }

    // One more byte shows whether the file ends here.
    let mut end = Vec::new();
    input.take(size_of::<u32>() as u64 + 1).read_to_end(&mut end)?;
    if end == checksum.to_le_bytes() {
        Ok((head, value))
    } else {
        Err(invalid(InvalidBackup::Checksum))
    }
}

/// Returns the checksum of the file up to the end of that data.
fn read_multi_master_data(
    mut input: impl Read,
    checksum: u32,
    output: impl Write,
) -> io::Result<u32> {
    let mut length = [0; size_of::<u64>()];
    let field = input.by_ref().take(length.len() as u64);
    let checksum = Summed { input: field, checksum, error: None }.finish(&mut length[..])?;
    Summed { input: input.take(u64::from_le_bytes(length)), checksum, error: None }.finish(output)
}

fn invalid(why: InvalidBackup) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, why)
}

/// Computes the checksum of what is read. It keeps an error, which the decoder of the state would take for damage.
struct Summed<R> {
    input: R,
    checksum: u32,
    error: Option<io::Error>,
}

impl<R: Read> Summed<R> {
    /// Copies the rest to `output`, which is in memory, and returns the checksum.
    fn finish(mut self, mut output: impl Write) -> io::Result<u32> {
        if self.error.is_none() {
            // `self.error` has the real error.
            let _ = io::copy(&mut self, &mut output);
        }
        self.error.map_or(Ok(self.checksum), Err)
    }
}

impl<R: Read> Read for Summed<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match self.input.read(buffer) {
            Ok(count) => {
                self.checksum = crc32c::crc32c_append(self.checksum, &buffer[..count]);
                Ok(count)
            }
            Err(error) if error.kind() == ErrorKind::Interrupted => Err(error),
            Err(error) => Err(self.error.insert(error).kind().into()),
        }
    }
}

impl PartialEq for Backup {
    fn eq(&self, other: &Self) -> bool {
        backup_file(self).eq(backup_file(other))
    }
}

impl Eq for Backup {}
