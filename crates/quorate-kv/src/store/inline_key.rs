//! [`Key`]: a key in the store's map. Short keys are stored inline.

use std::borrow::Borrow;
use std::cmp::Ordering;
use std::ops::Deref;

use bytes::Bytes;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// A key in the map of the store. A short key is part of the map itself, which saves memory and cache misses.
#[derive(Clone, PartialEq, Eq)]
pub(crate) enum Key {
    /// Padded with zeros.
    Short([u8; SHORT_MAX], u8),
    Long(Box<[u8]>),
}

/// The most bytes that fit into the 24 which a long key needs anyway.
const SHORT_MAX: usize = 22;

impl Key {
    /// `None` if the key would need an allocation. A search is faster with it than with the plain bytes.
    pub(crate) fn short(key: &[u8]) -> Option<Self> {
        let mut padded = [0; SHORT_MAX];
        padded.get_mut(..key.len())?.copy_from_slice(key);
        Some(Self::Short(padded, key.len() as u8))
    }

    pub(crate) fn to_bytes(&self) -> Bytes {
        Bytes::copy_from_slice(self)
    }
}

impl From<&[u8]> for Key {
    fn from(key: &[u8]) -> Self {
        Self::short(key).unwrap_or_else(|| Self::Long(key.into()))
    }
}

impl Deref for Key {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        match self {
            Self::Short(padded, length) => &padded[..usize::from(*length)],
            Self::Long(key) => key,
        }
    }
}

/// The order of the bytes. Short keys are compared as numbers, which is much faster.
impl Ord for Key {
    #[inline]
    fn cmp(&self, other: &Self) -> Ordering {
        let numbers = |padded: &[u8; SHORT_MAX]| {
            let first = padded.first_chunk().map(|chunk| u128::from_be_bytes(*chunk));
            let last = padded.last_chunk().map(|chunk| u64::from_be_bytes(*chunk));
            (first, last)
        };
        match (self, other) {
            (Self::Short(a, a_length), Self::Short(b, b_length)) => {
                (numbers(a), a_length).cmp(&(numbers(b), b_length))
            }
            _ => (**self).cmp(other),
        }
    }
}

impl PartialOrd for Key {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Borrow<[u8]> for Key {
    fn borrow(&self) -> &[u8] {
        self
    }
}

/// Encoded like `Bytes`.
impl Serialize for Key {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(self)
    }
}

impl<'de> Deserialize<'de> for Key {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Bytes::deserialize(deserializer).map(|key| Self::from(&*key))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::Key;

    proptest! {
        #[test]
        fn keys_are_ordered_like_their_bytes(
            shared in prop::collection::vec(any::<u8>(), 0..24),
            ends in [prop::collection::vec(0..3_u8, 0..4), prop::collection::vec(0..3_u8, 0..4)],
        ) {
            let [a, b] = ends.map(|end| [shared.clone(), end].concat());
            prop_assert_eq!(Key::from(&*a).cmp(&Key::from(&*b)), a.cmp(&b));
            prop_assert_eq!(&*Key::from(&*a), &*a);
        }
    }
}
