//! The changes of keys that a command made, and how watches report them.

use std::fmt;
use std::num::ParseIntError;
use std::str::FromStr;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::command::{Expected, KeyWrite, Op};
use super::item::Revision;
use super::reply::Reply;

/// A change of one key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyChange {
    /// The revision that the change created. The changes of one transaction share it.
    pub revision: Revision,
    /// The key.
    pub key: Bytes,
    /// The new value; `None` if the key was deleted.
    pub value: Option<Bytes>,
}

impl KeyChange {
    /// The changes that `op` made, according to `reply`, the response of the store. They don't include the keys that
    /// [ended with a session](crate::Store::keys_of_ending) or [expired](crate::Store::expired_keys). `revision` is the
    /// revision afterwards.
    ///
    /// Don't call this for a retry that got its original response, because such a command changed nothing.
    #[must_use]
    pub fn of(op: &Op, reply: &Reply, revision: Revision) -> Vec<Self> {
        if let Op::Txn { then, otherwise, .. } = op
            && let Reply::Txn { succeeded, replies, .. } = reply
        {
            let ops = if *succeeded { then } else { otherwise };
            let each = ops.iter().zip(replies);
            return each.flat_map(|(op, reply)| Self::of(op, reply, revision)).collect();
        }
        let Some(KeyWrite { key, expected, value, .. }) = op.key_write() else { return Vec::new() };
        let was_absent = expected.is_some_and(Expected::is_absent);
        let has_changed = match reply {
            Reply::Set { .. } => true,
            Reply::Deleted { deleted, .. } => *deleted,
            Reply::Swapped { swapped, .. } => *swapped && (value.is_some() || !was_absent),
            Reply::Session { .. }
            | Reply::Closed { .. }
            | Reply::Expired { .. }
            | Reply::Rejected(_)
            | Reply::Pending
            | Reply::Lock(_)
            | Reply::Txn { .. }
            | Reply::StateMachine { .. } => false,
        };
        if !has_changed {
            return Vec::new();
        }
        vec![Self { revision, key: key.clone(), value: value.cloned() }]
    }
}

/// A change that a watch reports.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Watched {
    /// A key was set or deleted.
    Changed(KeyChange),
    /// Changes are missing, because the reader was too slow or asked for too old ones. Read the keys again. The watch
    /// continues with the changes after `to`.
    Gap {
        /// The last revision that the reader knows.
        from: Revision,
        /// The last revision that may be missing.
        to: Revision,
    },
}

/// The position of a reader in a watch: the reader has all changes up to a revision, and perhaps some changes of the
/// next one, if that is a transaction. Its text form is `7` or `7.1`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Seen {
    /// The reader has all changes up to this revision.
    pub revision: Revision,
    /// How many changes of the next revision the reader has.
    pub part: u32,
}

impl From<Revision> for Seen {
    fn from(revision: Revision) -> Self {
        Self { revision, part: 0 }
    }
}

impl fmt::Display for Seen {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.part {
            0 => write!(f, "{}", self.revision.0),
            part => write!(f, "{}.{part}", self.revision.0),
        }
    }
}

impl FromStr for Seen {
    type Err = ParseIntError;

    fn from_str(text: &str) -> Result<Self, ParseIntError> {
        let (revision, part) = text.split_once('.').unwrap_or((text, "0"));
        Ok(Self { revision: Revision(revision.parse()?), part: part.parse()? })
    }
}
