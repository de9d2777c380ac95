//! Snapshots of the state machine, and the marker of their format.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::consensus::configuration::Configuration;
use crate::id::LogId;
use crate::time::ClusterTime;

/// The state of the state machine after an entry of the log.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Snapshot {
    /// The last entry that the snapshot contains.
    pub last: LogId,
    /// The cluster time of that entry.
    pub time: ClusterTime,
    /// The configuration in force at that entry.
    pub configuration: Configuration,
    /// The state, encoded by the state machine.
    pub state: Bytes,
}

impl Snapshot {
    /// The last bytes of the state in a snapshot of format 3. No state of format 2 ends with these
    /// bytes: its last field is a `u64`, and each encoded `u64` differs from them in some byte.
    pub const FORMAT_3: [u8; 9] = *b"quorate\x03\xff";

    /// The last bytes of the state in a snapshot of format 4, as [`FORMAT_3`](Self::FORMAT_3).
    pub const FORMAT_4: [u8; 9] = *b"quorate\x04\xff";

    /// The lowest format that a release must support to restore the snapshot.
    #[must_use]
    pub fn format(&self) -> u32 {
        Self::format_of(&self.state)
    }

    /// The format of a state that ends with `end`.
    pub(crate) fn format_of(end: &[u8]) -> u32 {
        if end.ends_with(&Self::FORMAT_4) {
            4
        } else if end.ends_with(&Self::FORMAT_3) {
            3
        } else {
            2
        }
    }

    /// The snapshot for a witness: the same metadata without the state.
    #[must_use]
    pub fn without_state(&self) -> Self {
        Self {
            last: self.last,
            time: self.time,
            configuration: self.configuration.clone(),
            state: Self::no_state(self.format()),
        }
    }

    /// The bytes that a witness stores in place of a state of `format`. Before format 4 they do not contain the format.
    #[must_use]
    pub const fn no_state(format: u32) -> Bytes {
        if format < 4 { Bytes::new() } else { Bytes::from_static(&Self::FORMAT_4) }
    }

    /// Whether this is a snapshot of a witness.
    #[must_use]
    pub fn is_without_state(&self) -> bool {
        self.state.is_empty() || self.state == Self::FORMAT_4[..]
    }
}
