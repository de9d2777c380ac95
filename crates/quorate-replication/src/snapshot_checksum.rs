//! The checksum of a snapshot's state.

use std::ops::Range;

use bytes::Bytes;

/// A 64-bit checksum that detects a state assembled from two different snapshots. It does not
/// resist deliberate collisions: only a leader could create them. `O(bytes)`, about 5 GB/s.
///
/// `read` returns a range of the state, which has `length` bytes.
pub(crate) fn checksum(length: usize, read: impl Fn(Range<usize>) -> Bytes) -> u64 {
    let mut running = RunningChecksum::new(length as u64);
    for start in (0..length).step_by(PIECE) {
        running.add(&read(start..length.min(start + PIECE)));
    }
    running.finish()
}

/// The bytes that are read at once.
const PIECE: usize = 256 << 10;

/// The [`checksum`] of a state that arrives in pieces.
#[derive(Debug, Hash)]
pub(crate) struct RunningChecksum {
    sum: u64,
    /// The bytes after the last whole word, which `sum` doesn't include yet.
    rest: Vec<u8>,
}

impl RunningChecksum {
    /// For a state of `length` bytes.
    pub(crate) const fn new(length: u64) -> Self {
        Self { sum: length, rest: Vec::new() }
    }

    /// Includes the next piece of the state.
    pub(crate) fn add(&mut self, piece: &[u8]) {
        let (first, piece) = piece.split_at(piece.len().min(8 - self.rest.len()));
        self.rest.extend_from_slice(first);
        let Some(first) = self.rest.first_chunk::<8>() else { return };
        let (words, rest) = piece.as_chunks::<8>();
        let words = std::iter::once(first).chain(words);
        self.sum = words.fold(self.sum, |sum, word| add(sum, u64::from_le_bytes(*word)));
        self.rest = rest.to_vec();
    }

    /// The checksum of all pieces.
    pub(crate) fn finish(self) -> u64 {
        let mut last = [0; 8];
        last[..self.rest.len()].copy_from_slice(&self.rest);
        add(add(self.sum, u64::from_le_bytes(last)), 0)
    }
}

/// Adds a word. Folding both halves of the product lets every bit affect every bit of the result.
const fn add(sum: u64, word: u64) -> u64 {
    let product = (sum ^ word) as u128 * FACTOR as u128;
    (product as u64 ^ (product >> 64) as u64).wrapping_add(FACTOR)
}

/// An odd number without a pattern: the first 64 bits of the fraction of the golden ratio.
const FACTOR: u64 = 0x9e37_79b9_7f4a_7c15;

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use bytes::Bytes;

    use super::{PIECE, RunningChecksum};

    fn checksum(state: &[u8]) -> u64 {
        super::checksum(state.len(), |range| Bytes::copy_from_slice(&state[range]))
    }

    #[test]
    fn the_sender_of_a_large_state_computes_the_same_checksum_as_its_receiver() {
        for length in [PIECE - 1, PIECE, PIECE + 1, 3 * PIECE + 13] {
            let state: Vec<u8> = (0..length).map(|at| (at % 251) as u8).collect();
            let mut running = RunningChecksum::new(length as u64);
            running.add(&state);
            assert_eq!(checksum(&state), running.finish());
        }
    }

    #[test]
    fn a_state_in_pieces_has_the_checksum_of_the_whole() {
        let state: Vec<u8> = (0..1_003).map(|at| (at * at % 251) as u8).collect();
        for piece in [1, 7, 8, 20, 999] {
            let mut running = RunningChecksum::new(state.len() as u64);
            for piece in state.chunks(piece) {
                running.add(piece);
            }
            assert_eq!(running.finish(), checksum(&state), "pieces of {piece} bytes");
        }
    }

    #[test]
    fn every_changed_or_missing_byte_changes_the_checksum() {
        let state: Vec<u8> = (0..2_001).map(|at| (at * at % 251) as u8).collect();
        let mut seen = BTreeSet::from([checksum(&state)]);
        for at in 0..state.len() {
            let mut other = state.clone();
            other[at] ^= 1 << (at % 8);
            assert!(seen.insert(checksum(&other)), "byte {at}");
            assert!(seen.insert(checksum(&state[..at])), "{at} bytes");
        }
    }
}
