//! The backup file format: a header with the format version, the encoded [`Backup`], and a CRC-32C of both.

use quorate_core::{ClusterId, Snapshot};
use quorate_dist_state::Revision;
use quorate_wire::Limit;
use serde::{Deserialize, Serialize};

use crate::error::OfflineError;

/// The shared state of a cluster at one moment: see `State::backup` in the crate `quorate`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Backup {
    /// The cluster.
    cluster: ClusterId,
    /// All writes up to this revision are included, and perhaps later ones.
    revision: Revision,
    snapshot: Snapshot,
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

impl Backup {
    /// The backup of `cluster` with this snapshot.
    #[doc(hidden)]
    #[must_use]
    pub const fn new(cluster: ClusterId, revision: Revision, snapshot: Snapshot) -> Self {
        Self { cluster, revision, snapshot }
    }

    /// All writes up to this revision are included, and perhaps later ones.
    #[must_use]
    pub const fn revision(&self) -> Revision {
        self.revision
    }

    pub(crate) const fn cluster(&self) -> ClusterId {
        self.cluster
    }

    /// The state.
    #[doc(hidden)]
    #[must_use]
    pub const fn snapshot(&self) -> &Snapshot {
        &self.snapshot
    }

    /// The backup as a file: a header, the encoded state and a checksum.
    ///
    /// # Errors
    ///
    /// [`OfflineError::TooLarge`] above 1 GiB.
    pub fn to_bytes(&self) -> Result<Vec<u8>, OfflineError> {
        let mut bytes = HEADER.to_vec();
        let encoded = Limit::Record.encode_into(self, &mut bytes);
        encoded.map_err(|_| OfflineError::TooLarge)?;
        let checksum = crc32c::crc32c(&bytes);
        bytes.extend_from_slice(&checksum.to_le_bytes());
        Ok(bytes)
    }

    /// Reads a backup from the contents of its file.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, InvalidBackup> {
        if !bytes.starts_with(HEADER) {
            return Err(InvalidBackup::Format);
        }
        let (content, checksum) = bytes.split_last_chunk::<4>().ok_or(InvalidBackup::Checksum)?;
        if crc32c::crc32c(content) != u32::from_le_bytes(*checksum) {
            return Err(InvalidBackup::Checksum);
        }
        Limit::Record.decode(&content[HEADER.len()..]).map_err(|_| InvalidBackup::Format)
    }
}
