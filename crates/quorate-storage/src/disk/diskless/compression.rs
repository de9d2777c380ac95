//! Compresses encoded log entries: bytes that equal the byte `distance` before them are left out.
//!
//! Encoded entries repeat nearly the same bytes at a fixed distance. One mask byte says which of
//! the next 8 bytes differ, and the differing bytes follow. Entries without payload shrink to about
//! a third.

/// The distance that suits the first [`SAMPLE`] bytes best, then the compressed `bytes`. At most an
/// eighth and 2 bytes longer than the input.
pub(crate) fn compress(bytes: &[u8]) -> Vec<u8> {
    let sample = &bytes[..bytes.len().min(SAMPLE)];
    let differ = |distance: &u8| {
        (0..sample.len()).filter(|at| sample[*at] != before(sample, *at, *distance)).count()
    };
    let distance = (1..=DISTANCE_MAX).min_by_key(differ).unwrap_or(1);
    let mut out = vec![distance];
    for from in (0..bytes.len()).step_by(8) {
        let mask_at = out.len();
        out.push(0);
        for at in from..bytes.len().min(from + 8) {
            if bytes[at] != before(bytes, at, distance) {
                out[mask_at] |= 1 << (at - from);
                out.push(bytes[at]);
            }
        }
    }
    out
}

/// Undoes [`compress`]; `length` is that of the original. `None` if `compressed` is not the result
/// of it.
pub(crate) fn decompress(compressed: &[u8], length: usize) -> Option<Vec<u8>> {
    let (distance, mut rest) = compressed.split_first()?;
    // Every 8 bytes leave at least one mask byte.
    if *distance == 0 || length.div_ceil(8) > rest.len() {
        return None;
    }
    let mut bytes = Vec::with_capacity(length);
    let mut mask = 0;
    while bytes.len() < length {
        let bit = bytes.len() % 8;
        if bit == 0 {
            mask = take(&mut rest)?;
        }
        let differs = mask & (1 << bit) != 0;
        let byte = if differs { take(&mut rest)? } else { before(&bytes, bytes.len(), *distance) };
        bytes.push(byte);
    }
    rest.is_empty().then_some(bytes)
}

fn take(rest: &mut &[u8]) -> Option<u8> {
    let (first, behind) = rest.split_first()?;
    *rest = behind;
    Some(*first)
}

/// The byte `distance` before `at`; zero if there is none.
fn before(bytes: &[u8], at: usize, distance: u8) -> u8 {
    at.checked_sub(distance.into()).map_or(0, |at| bytes[at])
}

const DISTANCE_MAX: u8 = 96;
const SAMPLE: usize = 4_096;

#[cfg(test)]
mod tests {
    use quorate_core::{ClusterTime, Entry, LogId, Payload, Rng};

    use super::*;
    use crate::format::codec;

    #[test]
    fn compressed_bytes_are_restored_and_invalid_input_is_refused() {
        let mut rng = Rng::seeded(1);
        for length in 0..300 {
            let bytes: Vec<u8> = (0..length).map(|_| rng.below(3) as u8).collect();
            let compressed = compress(&bytes);
            assert!(compressed.len() <= bytes.len() + bytes.len() / 8 + 2);
            assert_eq!(decompress(&compressed, bytes.len()), Some(bytes.clone()));
            assert_eq!(decompress(&compressed[..compressed.len() - 1], bytes.len()), None);
            assert_eq!(decompress(&compressed, usize::MAX), None);
            let noise: Vec<u8> = (0..length).map(|_| rng.below(256) as u8).collect();
            let _ = decompress(&noise, length as usize);
        }
    }

    #[test]
    fn entries_without_payload_shrink_to_a_third() {
        let mut rng = Rng::seeded(1);
        let mut time = ClusterTime(30 * 86_400_000_000);
        let entries: Vec<Entry> = (1..10_000)
            .map(|index| {
                time.0 += rng.below(20_000);
                Entry { id: LogId::new(5, 1_000_000 + index), time, payload: Payload::Withheld }
            })
            .collect();
        let mut bytes = Vec::new();
        codec::encode_into(&entries, &mut bytes).unwrap();
        let compressed = compress(&bytes).len();
        assert!(compressed * 5 < bytes.len() * 2, "{compressed} of {}", bytes.len());
    }
}
