//! The value of a key, with its revisions and version.

use std::fmt;
use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::digest::Digest;

/// The revision of the store: the number of key changes so far.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
pub struct Revision(pub u64);

impl Revision {
    /// Before the first change. Also the mod revision of a key that does not exist.
    pub const ZERO: Self = Self(0);

    /// The next revision.
    ///
    /// # Panics
    ///
    /// After 2^63 changes, so never in practice.
    #[must_use]
    pub const fn next(self) -> Self {
        Self(self.0.checked_add(1).expect("2^63 changes outlive any cluster"))
    }
}

impl fmt::Display for Revision {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}

impl fmt::Debug for Revision {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "r{}", self.0)
    }
}

/// The value of a key with its revisions. Cloning is cheap because the value is shared.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Item {
    /// The value.
    pub value: Bytes,
    /// The revision that created the key. If the key was deleted, its last creation counts.
    pub create_revision: Revision,
    /// The revision that set this value.
    pub mod_revision: Revision,
    /// The number of writes to the key since its creation, from 1.
    pub version: u64,
}

impl Item {
    /// Adds the item to `digest`.
    pub(crate) fn digest(&self, digest: Digest) -> Digest {
        digest
            .word(self.create_revision.0)
            .word(self.mod_revision.0)
            .word(self.version)
            .bytes(&self.value)
    }
}

/// A key with its item and its TTL, as a scan returns it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Listed {
    /// The key.
    pub key: Bytes,
    /// Its value and revisions.
    pub item: Item,
    /// The time until the key expires, which is at least 1 ms; `None` if it has no TTL.
    pub ttl: Option<Duration>,
    /// Whether the key ends with a session, as a registration does.
    pub has_session: bool,
}

/// All keys with one prefix, ordered by their bytes.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Listing {
    /// The keys with their items.
    pub items: Vec<(Bytes, Item)>,
    /// The listing contains every change up to this revision. A watch that begins there misses none of the later
    /// ones.
    pub revision: Revision,
}

/// A page of a key range, ordered by the bytes of the keys.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Page {
    /// The keys with their items.
    pub items: Vec<(Bytes, Item)>,
    /// Whether there are more keys. To get them, use the last key of this page as `after`.
    pub more: bool,
}
