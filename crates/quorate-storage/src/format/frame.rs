//! The frame around each journal record: checksum, length and position.
//!
//! ```text
//!  0  crc      u32  CRC32C of the segment's generation and everything from `length` on
//!  4  length   u32  of the body
//!  8  counter  u64  bytes of the journal before this frame, over all segments
//! 16  behind   u32  how many of those were not durable yet when the frame was made
//! 20  kind     u8   then three zeros
//! 24  body, padded with zeros to 8
//! ```
//!
//! The checksum covers generation and counter because a recycled segment is full of valid records
//! from its earlier use.

use quorate_core::mutant;

/// Length of the header, in bytes.
pub(crate) const HEADER: usize = 24;

/// The kind of a body.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    /// A record that the caller wrote.
    Record = 1,
    /// A snapshot is complete in its own file.
    SnapshotMark = 2,
    /// An empty body. It proves that everything before it is durable.
    DurableMark = 3,
}

/// The position of a frame in the journal.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Position {
    pub(crate) generation: u64,
    pub(crate) counter: u64,
}

/// A valid frame.
#[derive(Debug)]
pub(crate) struct Frame<'a> {
    pub(crate) kind: Kind,
    /// Everything before this counter was durable when the frame was written.
    pub(crate) durable: u64,
    pub(crate) body: &'a [u8],
}

impl Frame<'_> {
    /// Its length with header and padding, in bytes.
    pub(crate) const fn size(&self) -> usize {
        padded(HEADER + self.body.len())
    }
}

/// `size` rounded up to a multiple of 8, the alignment of frames.
pub(crate) const fn padded(size: usize) -> usize {
    size.next_multiple_of(8)
}

/// Appends an empty header to `buffer`; the body follows.
pub(crate) fn begin(buffer: &mut Vec<u8>) {
    buffer.extend_from_slice(&[0; HEADER]);
}

/// Pads the frame that begins at `start` and returns the length of its body.
pub(crate) fn pad(buffer: &mut Vec<u8>, start: usize) -> usize {
    let body = buffer.len() - start - HEADER;
    buffer.resize(start + padded(HEADER + body), 0);
    body
}

/// Fills in the header of a padded `frame`.
pub(crate) fn seal(frame: &mut [u8], kind: Kind, body: usize, position: Position, durable: u64) {
    let behind = u32::try_from(position.counter - durable)
        .expect("a segment is synced before the next, and none is larger than 4 GiB");
    let length = u32::try_from(body).expect("quorate-wire limits a body to 1 GiB");
    frame[4..8].copy_from_slice(&length.to_le_bytes());
    frame[8..16].copy_from_slice(&position.counter.to_le_bytes());
    frame[16..20].copy_from_slice(&behind.to_le_bytes());
    frame[20..24].copy_from_slice(&[kind as u8, 0, 0, 0]);
    let crc = checksum(position.generation, &frame[4..HEADER + body]);
    frame[..4].copy_from_slice(&crc.to_le_bytes());
}

/// The frame at the start of `bytes`; `None` if there is no valid frame for the position `position`.
pub(crate) fn read(bytes: &[u8], position: Position) -> Option<Frame<'_>> {
    let header = bytes.get(..HEADER)?;
    // The cheapest check comes first, because a scan tries every eighth byte.
    if u64_at(header, 8) != position.counter {
        return None;
    }
    let length = u32_at(header, 4) as usize;
    let covered = bytes.get(4..HEADER.checked_add(length)?)?;
    if checksum(position.generation, covered) != u32_at(header, 0) && !mutant!("crc-ignored") {
        return None;
    }
    let kind = match header[20] {
        1 => Kind::Record,
        2 => Kind::SnapshotMark,
        3 => Kind::DurableMark,
        _ => return None,
    };
    let durable = position.counter.checked_sub(u64::from(u32_at(header, 16)))?;
    Some(Frame { kind, durable, body: &covered[HEADER - 4..] })
}

/// The bytes after the last readable frame.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TailState {
    /// No trace of a later frame.
    Clean,
    /// The remains of frames that were never durable.
    Torn,
    /// A later frame proves that the missing bytes were durable.
    Damaged,
}

/// Tells a torn write from damage. `bytes` begin where the next frame should be.
///
/// Parts of an unsynced batch can reach the disk in any order, so a valid frame after a gap does
/// not prove damage by itself. The gap is damage if that frame says that the bytes of the gap were
/// durable.
pub(crate) fn check_tail(bytes: &[u8], position: Position) -> TailState {
    let here = bytes.get(8..16).is_some_and(|at| u64_at(at, 0) == position.counter);
    let mut rest = if here { TailState::Torn } else { TailState::Clean };
    let starts = (8..bytes.len().saturating_sub(HEADER - 1)).step_by(8);
    for start in starts {
        let position = Position { counter: position.counter + start as u64, ..position };
        if let Some(frame) = read(&bytes[start..], position) {
            if frame.durable > position.counter - start as u64 && !mutant!("damage-called-torn") {
                return TailState::Damaged;
            }
            rest = TailState::Torn;
        }
    }
    rest
}

fn checksum(generation: u64, covered: &[u8]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(&generation.to_le_bytes()), covered)
}

/// The little-endian number at `at`, which must be within `bytes`.
pub(crate) fn u64_at(bytes: &[u8], at: usize) -> u64 {
    let mut raw = [0; 8];
    raw.copy_from_slice(&bytes[at..at + 8]);
    u64::from_le_bytes(raw)
}

/// The little-endian number at `at`, which must be within `bytes`.
pub(crate) fn u32_at(bytes: &[u8], at: usize) -> u32 {
    let mut raw = [0; 4];
    raw.copy_from_slice(&bytes[at..at + 4]);
    u32::from_le_bytes(raw)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn framed(body: &[u8], position: Position, durable: u64) -> Vec<u8> {
        let mut buffer = Vec::new();
        begin(&mut buffer);
        buffer.extend_from_slice(body);
        let length = pad(&mut buffer, 0);
        seal(&mut buffer, Kind::Record, length, position, durable);
        buffer
    }

    const POSITION: Position = Position { generation: 3, counter: 800 };

    #[test]
    fn a_frame_is_read_only_in_its_own_place() {
        let bytes = framed(b"hello", POSITION, 640);
        let frame = read(&bytes, POSITION).unwrap();
        assert_eq!((frame.body, frame.durable, frame.size()), (&b"hello"[..], 640, 32));
        assert!(read(&bytes, Position { generation: 4, ..POSITION }).is_none());
        assert!(read(&bytes, Position { counter: 808, ..POSITION }).is_none());
    }

    #[test]
    fn no_flipped_bit_under_the_checksum_passes() {
        let whole = framed(b"hello", POSITION, 640);
        for bit in 0..(HEADER + 5) * 8 {
            let mut bytes = whole.clone();
            bytes[bit / 8] ^= 1 << (bit % 8);
            assert!(read(&bytes, POSITION).is_none(), "bit {bit}");
        }
    }

    #[test]
    fn a_gap_is_damage_only_if_a_later_frame_proves_that_it_was_durable() {
        let later = Position { counter: 832, ..POSITION };
        let gap = vec![0; 32];
        let after = |durable| [gap.clone(), framed(b"later", later, durable)].concat();
        assert_eq!(check_tail(&after(800), POSITION), TailState::Torn);
        assert_eq!(check_tail(&after(832), POSITION), TailState::Damaged);
        assert_eq!(check_tail(&gap, POSITION), TailState::Clean);
        assert_eq!(check_tail(&framed(b"hello", POSITION, 800)[..24], POSITION), TailState::Torn);
    }
}
