//! Snapshots of states that are too large for an encoded copy in memory.
//!
//! The protocols pass such a snapshot around *detached*: it has its usual metadata, but its `state` only gives the
//! length and the format of the real one. The state itself travels in pieces, between the node's memory, the network and
//! the snapshot file.

use bytes::Bytes;

use crate::fault_injection::limit::limit;
use crate::storage::snapshot::Snapshot;

/// A state above this size, in bytes, is streamed instead of being encoded as a whole.
#[must_use]
pub fn large_state_bytes() -> u64 {
    limit("small-snapshots", 16 << 20, 300)
}

/// The largest state, in bytes, that releases up to format 4 can read from a snapshot.
pub const FORMAT_4_STATE_BYTES_MAX: u64 = 1 << 30;

/// The first bytes of the `state` of a detached snapshot. The length and the format marker follow.
const DETACHED: &[u8] = b"\xffquorate: the state is detached\xff";

impl Snapshot {
    fn detached_len(&self) -> Option<u64> {
        let length = self.state.strip_prefix(DETACHED)?.first_chunk()?;
        Some(u64::from_le_bytes(*length))
    }
}

/// The `state` of a detached snapshot, whose real state has `length` bytes in `format`.
#[must_use]
pub fn detached_state(length: u64, format: u32) -> Bytes {
    let marker: &[u8] = match format {
        ..3 => &[],
        3 => &Snapshot::FORMAT_3,
        _ => &Snapshot::FORMAT_4,
    };
    [DETACHED, &length.to_le_bytes(), marker].concat().into()
}

/// Whether this snapshot only describes its state.
#[must_use]
pub fn is_detached(snapshot: &Snapshot) -> bool {
    snapshot.detached_len().is_some()
}

/// The length of the encoded state in bytes, even if the snapshot is detached.
#[must_use]
pub fn state_bytes_of(snapshot: &Snapshot) -> u64 {
    snapshot.detached_len().unwrap_or(snapshot.state.len() as u64)
}

/// A piece of a large snapshot on its way from the leader to the disk. Pieces follow each other without a gap, and one
/// at offset 0 begins a new file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SnapshotPiece {
    /// The detached snapshot. Its format is unknown until the last piece.
    pub of: Snapshot,
    /// The position of `data` in the state.
    pub offset: u64,
    /// The bytes.
    pub data: Bytes,
}

/// The last bytes of a state that passes in pieces. They name its format.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct StateEnd([u8; Snapshot::FORMAT_4.len()]);

impl StateEnd {
    /// Includes the next piece of the state.
    pub fn extend(&mut self, piece: &[u8]) {
        let count = piece.len().min(self.0.len());
        let kept = self.0.len() - count;
        self.0.rotate_left(count);
        self.0[kept..].copy_from_slice(&piece[piece.len() - count..]);
    }

    /// The format of a state that ends here: see [`Snapshot::format`].
    #[must_use]
    pub fn format(&self) -> u32 {
        Snapshot::format_of(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{ClusterTime, Configuration, LogId};

    fn with_state(state: Bytes) -> Snapshot {
        let configuration = Configuration::default();
        Snapshot { last: LogId::ZERO, time: ClusterTime::ZERO, configuration, state }
    }

    #[test]
    fn a_detached_snapshot_has_the_length_and_the_format_of_its_state() {
        for format in 2..=4 {
            let snapshot = with_state(detached_state(9 << 30, format));
            assert!(is_detached(&snapshot) && !snapshot.is_without_state());
            assert_eq!((state_bytes_of(&snapshot), snapshot.format()), (9 << 30, format));
        }
        let whole = with_state(Bytes::from_static(b"a state"));
        assert_eq!((is_detached(&whole), state_bytes_of(&whole)), (false, 7));
    }

    #[test]
    fn the_format_marker_is_found_across_pieces() {
        let state = [&b"the keys and values"[..], &Snapshot::FORMAT_3].concat();
        for size in 1..=state.len() {
            let mut end = StateEnd::default();
            for piece in state.chunks(size) {
                assert_eq!(end.format(), 2);
                end.extend(piece);
            }
            assert_eq!(end.format(), 3, "pieces of {size} bytes");
        }
    }
}
