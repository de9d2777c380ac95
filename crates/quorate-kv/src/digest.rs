//! A 64-bit digest that is equal on all platforms and in all releases.
//!
//! It detects replicas with different states, and different operations with the same number. It is
//! not cryptographic: a client that searches for collisions can damage only its own session.

/// A digest under construction.
#[derive(Debug, Clone, Copy)]
pub struct Digest(u64);

impl Digest {
    /// An empty digest. Equal contents of different `kind` have different digests.
    #[must_use]
    pub fn new(kind: &str) -> Self {
        Self(SEED).bytes(kind.as_bytes())
    }

    /// Adds a number.
    #[must_use]
    pub const fn word(self, word: u64) -> Self {
        Self(fold(self.0 ^ word, FACTOR).wrapping_add(SEED))
    }

    /// Adds bytes and their length, so that `ab`, `c` and `a`, `bc` have different digests.
    #[must_use]
    pub fn bytes(self, bytes: &[u8]) -> Self {
        let (words, rest) = bytes.as_chunks::<8>();
        let digest = words.iter().fold(self.word(bytes.len() as u64), |digest, word| {
            digest.word(u64::from_le_bytes(*word))
        });
        if rest.is_empty() {
            return digest;
        }
        let mut last = [0; 8];
        last[..rest.len()].copy_from_slice(rest);
        digest.word(u64::from_le_bytes(last))
    }

    /// The final digest.
    #[must_use]
    pub const fn finish(self) -> u64 {
        fold(self.0, SEED)
    }
}

/// The xor of both halves of the product, so that each bit of `a` influences all bits of the
/// result.
const fn fold(a: u64, b: u64) -> u64 {
    let product = a as u128 * b as u128;
    product as u64 ^ (product >> 64) as u64
}

/// Constants without a pattern: the first 64 bits of the fractions of pi and e.
const SEED: u64 = 0x243f_6a88_85a3_08d3;
const FACTOR: u64 = 0xb7e1_5162_8aed_2a6b;

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn the_digest_never_changes() {
        assert_eq!(
            Digest::new("test").word(7).bytes(b"quorate, nine").finish(),
            0xe92a_aecc_da14_d3fa
        );
    }

    #[test]
    fn similar_contents_have_different_digests() {
        let mut seen = BTreeSet::new();
        for a in 0..64_u64 {
            for b in 0..64_u64 {
                assert!(seen.insert(Digest::new("").word(a).word(b).finish()));
            }
        }
        for length in 0..40 {
            assert!(seen.insert(Digest::new("zeros").bytes(&vec![0; length]).finish()));
        }
        let split = |a: &[u8], b: &[u8]| Digest::new("").bytes(a).bytes(b).finish();
        assert_ne!(split(b"ab", b"c"), split(b"a", b"bc"));
        assert_ne!(Digest::new("a").finish(), Digest::new("b").finish());
    }
}
