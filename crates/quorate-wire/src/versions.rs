//! Ranges of message versions, and the common version of two nodes.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The version of all handshake frames. No other message has it.
pub(crate) const HANDSHAKE_VERSION: u8 = 0;

/// A range of message versions, both ends included. Version 0 is reserved for the handshake, which
/// never changes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Versions {
    /// The lowest supported version.
    pub min: u8,
    /// The highest supported version.
    pub max: u8,
}

impl Versions {
    /// The versions that this build supports. A build of version N also supports version N - 1.
    pub const SUPPORTED: Self = Self { min: 1, max: 1 };

    /// Whether `version` is in the range.
    #[must_use]
    pub const fn contains(self, version: u8) -> bool {
        self.min <= version && version <= self.max
    }

    /// The highest version in both ranges; `None` if there is none.
    #[must_use]
    pub fn common(self, other: Self) -> Option<u8> {
        let highest = self.max.min(other.max);
        let is_shared = self.contains(highest) && other.contains(highest);
        (is_shared && highest != HANDSHAKE_VERSION).then_some(highest)
    }
}

impl fmt::Display for Versions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.min == self.max {
            write!(f, "{}", self.min)
        } else {
            write!(f, "{} to {}", self.min, self.max)
        }
    }
}

/// The versions of the client protocol that this build supports. The encoding of the messages never changes.
pub const CLIENT_VERSIONS: Versions = Versions { min: 5, max: CLIENT_VERSION_WITH_SCANS };

/// The first version of the client protocol that has scans, counts and reads of many keys.
pub const CLIENT_VERSION_WITH_SCANS: u8 = 6;

/// Why a node or client is refused that is too old to run beside this release, and what to do.
pub const TOO_OLD: &str = "a release before 0.1.2 can't run beside this one: upgrade all nodes and clients to 0.1.3 \
                           first, or stop them all before you start the new release";
