//! Newtypes for the IDs of nodes, disks, clusters and log entries, and for terms and indexes.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use serde::de::{self, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// The permanent name of a node: 1 to 64 characters of `[A-Za-z0-9._-]`, ordered by bytes.
///
/// A node keeps its ID when its address changes. Cloning is cheap (a reference count).
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NodeId(Arc<str>);

// Written by hand because every message contains node IDs, and the derived code would copy each one to a `String`.
impl Serialize for NodeId {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.0)
    }
}

impl<'de> Deserialize<'de> for NodeId {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_str(NameVisitor)
    }
}

struct NameVisitor;

impl Visitor<'_> for NameVisitor {
    type Value = NodeId;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the id of a node")
    }

    fn visit_str<E: de::Error>(self, name: &str) -> Result<NodeId, E> {
        NodeId::new(name).map_err(E::custom)
    }
}

/// The text is not a valid [`NodeId`].
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("`{0}` is not a valid node id: use 1 to 64 of the characters A-Z a-z 0-9 . _ -")]
pub struct InvalidNodeId(String);

impl NodeId {
    /// The largest length in bytes.
    pub const LEN_MAX: usize = 64;

    /// Creates an ID from `name`.
    ///
    /// # Errors
    ///
    /// [`InvalidNodeId`] if `name` is empty, too long or contains any other character.
    pub fn new(name: &str) -> Result<Self, InvalidNodeId> {
        let allowed = |b: u8| b.is_ascii_alphanumeric() || matches!(b, b'.' | b'_' | b'-');
        if name.is_empty() || name.len() > Self::LEN_MAX || !name.bytes().all(allowed) {
            return Err(InvalidNodeId(name.chars().take(80).collect()));
        }
        Ok(Self(name.into()))
    }

    /// The ID as text.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl TryFrom<String> for NodeId {
    type Error = InvalidNodeId;

    fn try_from(name: String) -> Result<Self, InvalidNodeId> {
        Self::new(&name)
    }
}

impl FromStr for NodeId {
    type Err = InvalidNodeId;

    fn from_str(name: &str) -> Result<Self, InvalidNodeId> {
        Self::new(name)
    }
}

impl From<NodeId> for String {
    fn from(id: NodeId) -> Self {
        id.0.as_ref().to_owned()
    }
}

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0)
    }
}

impl fmt::Debug for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0)
    }
}

macro_rules! number {
    ($(#[$doc:meta])* $name:ident, $prefix:literal) => {
        $(#[$doc])*
        #[derive(
            Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize,
        )]
        pub struct $name(pub u64);

        impl $name {
            /// The lowest value.
            pub const ZERO: Self = Self(0);

            /// The next value.
            ///
            /// # Panics
            ///
            /// After 2^64 steps, so never in practice.
            #[must_use]
            pub const fn next(self) -> Self {
                Self(self.0.checked_add(1).expect("2^64 steps outlive any cluster"))
            }

            /// The previous value; zero stays zero.
            #[must_use]
            pub const fn previous(self) -> Self {
                Self(self.0.saturating_sub(1))
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, "{}", self.0)
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, concat!($prefix, "{}"), self.0)
            }
        }
    };
}

number! {
    /// A Raft term: it has at most one leader. Programs that use only the election can use it as a fencing token.
    Term, "t"
}
number! {
    /// The index of an entry in the log; the first entry has index 1.
    LogIndex, "i"
}
number! {
    /// The number of starts with a data directory; part of a node's incarnation in gossip.
    BootEpoch, "b"
}
number! {
    /// The number of a [`MasterNomination`](crate::MasterNomination). It is independent of terms.
    Epoch, "e"
}

/// The permanent ID of a data directory. It is chosen at random at the first start, and durable
/// before the node sends its first message.
///
/// A node that lost its disk comes back with the same [`NodeId`] and another disk ID. The new disk lacks the votes and
/// acknowledged entries of the old disk. Its messages must therefore not count as if it had them. A copy of a data
/// directory has the same ID as the original.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
pub struct DiskId(pub u64);

impl DiskId {
    /// Unknown. In a configuration it means that the member may use any disk.
    pub const NONE: Self = Self(0);
}

impl fmt::Display for DiskId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

impl fmt::Debug for DiskId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "d{:x}", self.0)
    }
}

/// The ID of a log entry, unique in its cluster. Ordered by term, then index: a log is more up to
/// date if the ID of its last entry is higher (Ongaro and Ousterhout 2014, section 5.4.1).
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
pub struct LogId {
    /// The term of the leader that appended the entry.
    pub term: Term,
    /// The index of the entry.
    pub index: LogIndex,
}

impl LogId {
    /// The ID before the first entry.
    pub const ZERO: Self = Self { term: Term::ZERO, index: LogIndex::ZERO };

    /// An ID from a term and an index.
    #[must_use]
    pub const fn new(term: u64, index: u64) -> Self {
        Self { term: Term(term), index: LogIndex(index) }
    }
}

impl fmt::Display for LogId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.term, self.index)
    }
}

impl fmt::Debug for LogId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.term, self.index)
    }
}

/// The ID of a cluster, chosen at random at its bootstrap. Clusters never merge.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
pub struct ClusterId(pub u128);

impl ClusterId {
    /// The node belongs to no cluster yet.
    pub const NONE: Self = Self(0);
}

/// Serializes an ID as its hexadecimal text, because most JSON readers cannot hold a 128-bit number.
pub fn serialize_cluster_as_text<S: Serializer>(
    id: &Option<ClusterId>,
    to: S,
) -> Result<S::Ok, S::Error> {
    id.map(|id| id.to_string()).serialize(to)
}

impl fmt::Display for ClusterId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

impl fmt::Debug for ClusterId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}
