//! [`Batch`]: the keys of one `ExpireKeys` entry.

use std::collections::BTreeSet;

use bytes::Bytes;
use quorate_kv::EXPIRE_MAX;

/// The size of all keys in a batch.
const BYTES_MAX: usize = 1 << 20;

#[derive(Debug, Default)]
pub(super) struct Batch {
    keys: BTreeSet<Bytes>,
    bytes: usize,
}

impl Batch {
    /// Adds as many of `keys` as fit. Returns whether all did.
    pub(super) fn fill(&mut self, keys: impl IntoIterator<Item = Bytes>) -> bool {
        for key in keys {
            let bytes = self.bytes + key.len();
            if self.keys.len() == EXPIRE_MAX || bytes > BYTES_MAX {
                return false;
            }
            if self.keys.insert(key) {
                self.bytes = bytes;
            }
        }
        true
    }

    pub(super) fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }

    pub(super) fn into_keys(self) -> Vec<Bytes> {
        self.keys.into_iter().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_batch_has_at_most_1024_keys_and_1_mib() {
        for (length, fitting) in [(8, 1_024), (4_096, 256)] {
            let mut batch = Batch::default();
            assert!(!batch.fill((0..2_000).map(|number| format!("{number:length$}").into())));
            assert_eq!(batch.into_keys().len(), fitting);
        }
    }
}
