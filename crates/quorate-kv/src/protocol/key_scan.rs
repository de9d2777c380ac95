//! [`KeyScan`]: the query for one page of a prefix, in either direction.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// One page of the keys with a prefix. It has at least one key if there is any, and stays within the store's
/// [limits](crate::Limits) for pages.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyScan {
    /// The prefix; empty for all keys.
    pub prefix: Bytes,
    /// Only keys that come after this one in the direction of the scan.
    pub after: Option<Bytes>,
    /// The maximum number of keys.
    pub limit: u32,
    /// Whether the highest key comes first.
    pub reverse: bool,
    /// Whether the values are left empty.
    pub keys_only: bool,
}

impl KeyScan {
    /// A forward scan of the largest page.
    #[must_use]
    pub fn of(prefix: Bytes) -> Self {
        Self { prefix, limit: u32::MAX, ..Self::default() }
    }

    /// The lowest key that the page may have, and the lowest one above those that it may have. The latter is `None` if
    /// there is no such key, and is never below the former.
    #[must_use]
    pub fn bounds(&self) -> (Bytes, Option<Bytes>) {
        let mut low = self.prefix.clone();
        let mut high = end_of(&self.prefix);
        match &self.after {
            None => {}
            Some(after) if self.reverse => high = high.into_iter().chain([after.clone()]).min(),
            Some(after) => low = low.max([after, &b"\0"[..]].concat().into()),
        }
        let high = high.map(|high| high.max(low.clone()));
        (low, high)
    }
}

/// The lowest key above all keys with `prefix`.
fn end_of(prefix: &[u8]) -> Option<Bytes> {
    let last = prefix.iter().rposition(|byte| *byte != u8::MAX)?;
    let mut end = prefix[..=last].to_vec();
    end[last] += 1;
    Some(end.into())
}
