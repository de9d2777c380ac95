//! The operations of clients, as part of a plan.

use serde::{Deserialize, Serialize};

/// One operation of a client.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct KvOperation {
    /// The client's number. A client has one operation at a time.
    pub client: u8,
    /// The kind of operation.
    pub act: Act,
    /// The number of the key.
    pub key: u8,
    /// The timeout of each try, in milliseconds.
    pub wait_ms: u32,
    /// How often the client retries.
    #[serde(default, skip_serializing_if = "is_default")]
    pub retries: u8,
    /// The pause before a retry, in milliseconds.
    #[serde(default, skip_serializing_if = "is_default")]
    pub stall_ms: u32,
    /// Whether the write has a session tag, so that retries are applied once.
    #[serde(default, skip_serializing_if = "is_default")]
    pub tagged: bool,
    /// Whether the client dies right after its first try. Another one takes its place.
    #[serde(default, skip_serializing_if = "is_default")]
    pub dies: bool,
    /// Whether the write asks for consistency level strong.
    #[serde(default, skip_serializing_if = "is_default")]
    pub strong: bool,
    /// Whether the write asks for consistency level eventual. `strong` has precedence.
    #[serde(default, skip_serializing_if = "is_default")]
    pub eventual: bool,
    /// Whether the operation is part of a burst.
    #[serde(default, skip_serializing_if = "is_default")]
    pub burst: bool,
    /// Whether a tagged `set` is accompanied by another one of the same session.
    #[serde(default, skip_serializing_if = "is_default")]
    pub pair: bool,
    /// Whether a `cas` compares the revision of the key instead of its value.
    #[serde(default, skip_serializing_if = "is_default")]
    pub by_revision: bool,
}

/// The kind of an operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Act {
    /// Reads the key.
    Get,
    /// Writes a value that no other operation writes.
    Set,
    /// Deletes the key.
    Delete,
    /// Compare-and-swap: writes a value if the key still has the value that the client saw last.
    Cas,
    /// Reads the applied state of any node, which may be old.
    #[serde(rename = "peek")]
    ReadLocal,
    /// Reads from any node with a bound: a session read of the newest revision, or a read of
    /// limited age.
    #[serde(rename = "glance")]
    ReadBounded,
    /// Reads all keys at the same time.
    List,
    /// Extends the client's session. With an odd `key` it also writes a key that ends with the session.
    KeepAlive,
    /// Closes the client's session without telling the client.
    Close,
    /// Transfers leadership: to the node with the number `key`, or with key 0 to the best node.
    #[serde(rename = "hand-over")]
    TransferLeadership,
    /// Asks for the status of a write with an unknown outcome, or waits for its level. Clients add
    /// these requests by themselves; plans have none.
    #[serde(rename = "follow")]
    QueryOutcome,
    /// Acquires the lock with the number `key`, waits for it up to `wait_ms`, writes `retries`
    /// times while it holds the lock, and releases it.
    Lock,
}

impl KvOperation {
    /// An operation that is tried once, without a session, at the default level.
    pub(crate) const fn plain(client: u8, act: Act, key: u8, wait_ms: u32) -> Self {
        Self {
            client,
            act,
            key,
            wait_ms,
            retries: 0,
            stall_ms: 0,
            tagged: false,
            dies: false,
            strong: false,
            eventual: false,
            burst: false,
            pair: false,
            by_revision: false,
        }
    }

    /// An operation that acquires a lock, and releases it at once.
    pub(crate) const fn lock(client: u8, key: u8, wait_ms: u32) -> Self {
        Self::plain(client, Act::Lock, key, wait_ms)
    }

    /// The key that the operation reads or writes; `None` for a lock.
    pub(crate) fn key(&self) -> Option<u8> {
        (self.act != Act::Lock).then_some(self.key)
    }
}

impl Act {
    /// The number of this kind in reports.
    pub(crate) const fn kind(self) -> usize {
        match self {
            Self::Get => 0,
            Self::Set => 1,
            Self::Delete => 2,
            Self::Cas => 3,
            Self::ReadLocal => 4,
            Self::List => 5,
            Self::KeepAlive => 6,
            Self::Close => 7,
            Self::TransferLeadership => 8,
            Self::QueryOutcome => 9,
            Self::ReadBounded => 10,
            Self::Lock => 11,
        }
    }

    /// Whether the request is sent once, beside the client's current operation.
    pub(crate) const fn is_side_request(self) -> bool {
        matches!(
            self,
            Self::ReadLocal
                | Self::ReadBounded
                | Self::List
                | Self::KeepAlive
                | Self::Close
                | Self::TransferLeadership
                | Self::QueryOutcome
        )
    }
}

/// The names of the kinds, in the order of [`Act::kind`]. The last one, `open`, opens a session and
/// has no [`Act`].
pub(crate) const KINDS: &[&str] = &[
    "get",
    "set",
    "delete",
    "cas",
    "peek",
    "list",
    "keep-alive",
    "close",
    "hand-over",
    "follow",
    "glance",
    "lock",
    "open",
];

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}
