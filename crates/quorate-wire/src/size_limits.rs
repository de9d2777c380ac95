//! The size limits of handshakes, datagrams, messages and journal records.

/// The largest encoded size of a value, per channel. It is the same in both directions, so that a receiver can decode
/// everything that a sender can encode.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Limit {
    /// A message before the end of the handshake: 4 KiB.
    Handshake,
    /// The body of a datagram: 64 KiB.
    Datagram,
    /// A client's request or its response: 4 MiB, enough for two of the largest values.
    Client,
    /// A message on a connection between nodes: 8 MiB. Larger values are sent in chunks.
    Message,
    /// A journal record or a snapshot: 1 GiB.
    Record,
}

impl Limit {
    /// The limit in bytes.
    #[must_use]
    pub const fn bytes(self) -> usize {
        match self {
            Self::Handshake => 4 << 10,
            Self::Datagram => 64 << 10,
            Self::Client => 4 << 20,
            Self::Message => 8 << 20,
            Self::Record => 1 << 30,
        }
    }
}
