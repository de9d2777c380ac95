//! The frame of each message on a connection: header, checksum and body.
//!
//! ```text
//!  0 magic "qrte"   4 version   5 kind   6 features   8 cluster tag   16 length   20 crc   24 body
//! ```
//! Numbers are little-endian. The CRC32C covers the whole frame except the checksum itself. This
//! layout never changes, so that a node can read the version of any frame and name it in an error.

use std::fmt;

use bytes::{Buf, Bytes};
use quorate_core::ClusterId;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::codec::{DecodeError, EncodeError};
use crate::size_limits::Limit;
use crate::versions::{HANDSHAKE_VERSION, Versions};

/// The length of the header of a frame.
pub const HEADER_BYTES: usize = 24;

const MAGIC: [u8; 4] = *b"qrte";
const KIND_AT: usize = 5;
const LENGTH_AT: usize = 16;
const CRC_AT: usize = 20;
/// The mandatory feature bits: a receiver must refuse the frame if it does not support one of them.
const MANDATORY_FEATURES: u16 = 0xff00;
/// The features that this build supports.
const SUPPORTED_FEATURES: u16 = 0;

/// The kind of a frame's body.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(u8)]
#[non_exhaustive]
pub enum FrameKind {
    /// [`Hello`](crate::Hello), the first frame of the node that opened the connection.
    Hello = 1,
    /// [`Welcome`](crate::Welcome), the response that accepts the connection.
    Welcome = 2,
    /// [`Refusal`](crate::Refusal), the response that refuses the connection.
    Refusal = 3,
    /// A message between nodes.
    Message = 4,
    /// A client's request or its response. In version 0, the [handshake](crate::ClientHello) of a
    /// client.
    Client = 5,
    /// Gossip, by UDP or on a TCP connection.
    Datagram = 6,
    /// Encrypted gossip on a TCP connection.
    Sealed = 7,
}

impl FrameKind {
    /// All kinds.
    pub const ALL: [Self; 7] = [
        Self::Hello,
        Self::Welcome,
        Self::Refusal,
        Self::Message,
        Self::Client,
        Self::Datagram,
        Self::Sealed,
    ];

    fn from_byte(byte: u8) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| *kind as u8 == byte)
    }

    /// Whether the frame belongs to the handshake of nodes. Its encoding never changes.
    #[must_use]
    pub const fn is_handshake(self) -> bool {
        matches!(self, Self::Hello | Self::Welcome | Self::Refusal)
    }

    /// Whether the frame is gossip, which needs no handshake.
    #[must_use]
    pub const fn is_gossip(self) -> bool {
        matches!(self, Self::Datagram | Self::Sealed)
    }

    /// The size limit of the body.
    #[must_use]
    pub const fn limit(self) -> Limit {
        match self {
            Self::Hello | Self::Welcome | Self::Refusal => Limit::Handshake,
            Self::Message => Limit::Message,
            Self::Client => Limit::Client,
            Self::Datagram | Self::Sealed => Limit::Datagram,
        }
    }
}

/// A cluster ID folded to 64 bits. Each frame has it, so that nodes can drop frames of other
/// clusters. The handshake compares the complete IDs.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct ClusterTag(u64);

impl ClusterTag {
    /// The tag of a node without a cluster.
    pub const NONE: Self = Self(0);

    /// The tag of `cluster`: the xor of its halves. Only [`ClusterId::NONE`] has the tag zero.
    #[must_use]
    pub const fn of(cluster: ClusterId) -> Self {
        let folded = (cluster.0 >> 64) as u64 ^ cluster.0 as u64;
        Self(if folded == 0 && cluster.0 != 0 { 1 } else { folded })
    }

    /// Whether a node with this tag accepts frames with the tag `other`. The tag zero accepts all
    /// frames and is accepted by all nodes, because otherwise new nodes could not join.
    #[must_use]
    pub const fn accepts(self, other: Self) -> bool {
        self.0 == other.0 || self.0 == 0 || other.0 == 0
    }
}

impl fmt::Display for ClusterTag {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

impl fmt::Debug for ClusterTag {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// The header of a frame, without length and checksum.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FrameHeader {
    /// The kind of the body.
    pub kind: FrameKind,
    /// The version of the body; 0 in the handshake.
    pub version: u8,
    /// Feature bits. A receiver must support the upper eight, and may ignore the lower eight.
    pub features: u16,
    /// The sender's cluster; [`ClusterTag::NONE`] before it has joined one.
    pub cluster: ClusterTag,
}

impl FrameHeader {
    /// A header with the newest version of this build and without features.
    #[must_use]
    pub const fn new(kind: FrameKind, cluster: ClusterId) -> Self {
        let version = if kind.is_handshake() { HANDSHAKE_VERSION } else { Versions::SUPPORTED.max };
        Self { kind, version, features: 0, cluster: ClusterTag::of(cluster) }
    }

    /// Appends a frame with `body` to `out`. It fails as [`Limit::encode_into`] does, with the size limit of the
    /// frame's kind. After an error, `out` is unchanged.
    pub fn encode<T>(&self, body: &T, out: &mut Vec<u8>) -> Result<(), EncodeError>
    where
        T: Serialize + ?Sized,
    {
        let start = self.open(out);
        let encoded = self.kind.limit().encode_into(body, out);
        self.close(start, out, encoded)
    }

    /// Appends a frame with an already encoded body.
    ///
    /// # Errors
    ///
    /// [`EncodeError::TooLarge`] beyond the limit of the kind; then `out` is unchanged.
    pub fn encode_raw(&self, body: &[u8], out: &mut Vec<u8>) -> Result<(), EncodeError> {
        let limit = self.kind.limit().bytes();
        if body.len() > limit {
            return Err(EncodeError::TooLarge { limit });
        }
        let start = self.open(out);
        out.extend_from_slice(body);
        self.close(start, out, Ok(()))
    }

    /// Writes the header with placeholders for length and checksum. Returns its start.
    fn open(&self, out: &mut Vec<u8>) -> usize {
        let start = out.len();
        out.extend_from_slice(&MAGIC);
        out.extend_from_slice(&[self.version, self.kind as u8]);
        out.extend_from_slice(&self.features.to_le_bytes());
        out.extend_from_slice(&self.cluster.0.to_le_bytes());
        out.extend_from_slice(&[0; HEADER_BYTES - LENGTH_AT]);
        start
    }

    /// Writes length and checksum. After an error, removes the frame.
    fn close(
        &self,
        start: usize,
        out: &mut Vec<u8>,
        encoded: Result<(), EncodeError>,
    ) -> Result<(), EncodeError> {
        let limit = self.kind.limit().bytes();
        let length = u32::try_from(out.len() - start - HEADER_BYTES);
        let fits = length.map_err(|_| EncodeError::TooLarge { limit });
        match encoded.and(fits) {
            Ok(length) => {
                let frame = &mut out[start..];
                frame[LENGTH_AT..CRC_AT].copy_from_slice(&length.to_le_bytes());
                let crc = checksum(frame);
                frame[CRC_AT..HEADER_BYTES].copy_from_slice(&crc.to_le_bytes());
                Ok(())
            }
            Err(error) => {
                out.truncate(start);
                Err(error)
            }
        }
    }
}

/// Appends a frame of `kind` with `body` to `out`, in the newest version of this build. It is a shorthand for
/// [`FrameHeader::encode`], which can also write other versions. After an error, `out` is unchanged.
pub fn encode_frame<T>(
    kind: FrameKind,
    cluster: ClusterId,
    body: &T,
    out: &mut Vec<u8>,
) -> Result<(), EncodeError>
where
    T: Serialize + ?Sized,
{
    FrameHeader::new(kind, cluster).encode(body, out)
}

/// A frame with valid checksum, version and cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Frame<B = Bytes> {
    /// The header.
    pub head: FrameHeader,
    /// The body, undecoded.
    pub body: B,
}

impl<B: AsRef<[u8]>> Frame<B> {
    /// Decodes the body. It fails as [`Limit::decode`] does, with the size limit of the frame's kind.
    pub fn read<T: DeserializeOwned>(&self) -> Result<T, DecodeError> {
        self.head.kind.limit().decode(self.body.as_ref())
    }
}

/// Decodes exactly one frame of any kind, for a node of `cluster` that supports `versions`.
/// Allocates nothing.
///
/// # Errors
///
/// [`FrameError`] if the frame is invalid, or not acceptable for this node.
pub fn decode_frame(
    bytes: &[u8],
    cluster: ClusterId,
    versions: Versions,
) -> Result<Frame<&[u8]>, FrameError> {
    let length = body_length(bytes, Limit::Message)?.ok_or(FrameError::WrongLength)?;
    if length != bytes.len() - HEADER_BYTES {
        return Err(FrameError::WrongLength);
    }
    let head = verify(bytes, cluster, versions)?;
    Ok(Frame { head, body: &bytes[HEADER_BYTES..] })
}

/// Why a node refuses a frame.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum FrameError {
    /// The magic number is wrong.
    #[error("not a quorate frame: another program connects to the cluster port")]
    BadMagic,
    /// The bytes are a TLS record.
    #[error("the other side uses TLS, and this side does not: use it on both sides")]
    Tls,
    /// The body is longer than the current limit.
    #[error("the body has {length} bytes, more than the limit of {limit}")]
    TooLong {
        /// The claimed length.
        length: usize,
        /// The limit in bytes.
        limit: usize,
    },
    /// The bytes are shorter or longer than the frame.
    #[error("the bytes are not exactly one frame: the datagram was truncated")]
    WrongLength,
    /// The checksum is wrong.
    #[error("the checksum does not match: the bytes were damaged in transit")]
    BadChecksum,
    /// The node does not support the version of the frame.
    #[error("version {theirs} is not supported, only {ours}: upgrade the older node")]
    BadVersion {
        /// The version of the frame.
        theirs: u8,
        /// The supported versions.
        ours: Versions,
    },
    /// This build does not know the kind.
    #[error("unknown frame kind {kind}: upgrade this node")]
    UnknownKind {
        /// The number of the kind.
        kind: u8,
    },
    /// This build does not support a mandatory feature of the frame.
    #[error("the frame needs the unknown features {bits:#06x}: upgrade this node")]
    UnknownFeatures {
        /// The unknown bits.
        bits: u16,
    },
    /// The sender belongs to another cluster.
    #[error("frame from cluster {theirs}, but this node is in cluster {ours}: check the seeds")]
    ForeignCluster {
        /// This node's cluster.
        ours: ClusterTag,
        /// The sender's cluster.
        theirs: ClusterTag,
    },
    /// The kind is not allowed here: for example, a message before the end of the handshake.
    #[error("a frame of kind {kind:?} is not allowed here")]
    Unexpected {
        /// The kind.
        kind: FrameKind,
    },
}

impl FrameError {
    /// The reason as a label for metrics.
    #[must_use]
    pub const fn reason(&self) -> &'static str {
        match self {
            Self::BadMagic => "bad_magic",
            Self::Tls => "tls",
            Self::TooLong { .. } => "too_long",
            Self::WrongLength => "wrong_length",
            Self::BadChecksum => "bad_checksum",
            Self::BadVersion { .. } => "bad_version",
            Self::UnknownKind { .. } => "unknown_kind",
            Self::UnknownFeatures { .. } => "unknown_features",
            Self::ForeignCluster { .. } => "foreign_cluster",
            Self::Unexpected { .. } => "unexpected",
        }
    }
}

/// The first byte of a TLS connection: RFC 8446, section 5.1.
const TLS_HANDSHAKE: u8 = 22;
const TLS_ALERT: u8 = 21;

/// The claimed length of the body of the first frame in `bytes`; `None` until the header is
/// complete. Returns an error as soon as the bytes cannot become an acceptable frame.
pub(crate) fn body_length(bytes: &[u8], limit: Limit) -> Result<Option<usize>, FrameError> {
    let available = bytes.len().min(MAGIC.len());
    if bytes[..available] != MAGIC[..available] {
        let is_tls = matches!(bytes[0], TLS_ALERT | TLS_HANDSHAKE);
        return Err(if is_tls { FrameError::Tls } else { FrameError::BadMagic });
    }
    let Some(mut header) = bytes.get(..HEADER_BYTES) else { return Ok(None) };
    let kind = FrameKind::from_byte(header[KIND_AT]);
    header.advance(LENGTH_AT);
    let length = header.get_u32_le() as usize;
    let limit = kind.map_or(limit, FrameKind::limit).bytes().min(limit.bytes());
    if length > limit {
        return Err(FrameError::TooLong { length, limit });
    }
    Ok(Some(length))
}

/// Checks a complete frame. The checksum comes first, because a damaged frame must not raise an
/// alarm about another version or cluster.
pub(crate) fn verify(
    frame: &[u8],
    cluster: ClusterId,
    versions: Versions,
) -> Result<FrameHeader, FrameError> {
    let mut header = &frame[MAGIC.len()..HEADER_BYTES];
    let version = header.get_u8();
    let kind = header.get_u8();
    let features = header.get_u16_le();
    let theirs = ClusterTag(header.get_u64_le());
    let _length = header.get_u32_le();
    let crc = header.get_u32_le();
    if crc != checksum(frame) {
        return Err(FrameError::BadChecksum);
    }
    let known = FrameKind::from_byte(kind);
    let is_supported = match known {
        Some(kind) if kind.is_handshake() => version == HANDSHAKE_VERSION,
        _ => versions.contains(version),
    };
    if !is_supported {
        return Err(FrameError::BadVersion { theirs: version, ours: versions });
    }
    let kind = known.ok_or(FrameError::UnknownKind { kind })?;
    let bits = features & MANDATORY_FEATURES & !SUPPORTED_FEATURES;
    if bits != 0 {
        return Err(FrameError::UnknownFeatures { bits });
    }
    let ours = ClusterTag::of(cluster);
    // Handshakes are accepted from any cluster, because the response compares names and IDs and explains the problem.
    if !kind.is_handshake() && !ours.accepts(theirs) {
        return Err(FrameError::ForeignCluster { ours, theirs });
    }
    Ok(FrameHeader { kind, version, features, cluster: theirs })
}

/// The CRC32C of a complete frame without the checksum field.
fn checksum(frame: &[u8]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(&frame[..CRC_AT]), &frame[HEADER_BYTES..])
}
