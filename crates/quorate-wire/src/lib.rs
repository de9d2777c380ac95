//! quorate's wire format: framing, handshakes and version negotiation for connections between nodes and from clients.
//!
//! A message is encoded with bincode and sent in a frame, whose header holds a magic number, version, kind, feature
//! bits, cluster tag, length and checksum. A node opens a connection with a [`Hello`]. Its peer responds (see
//! [`negotiate`]) with a [`Welcome`], or with a [`Refusal`] that says what to fix. A client opens its connection with a
//! [`ClientHello`].
//!
//! All input is treated as untrusted. Memory is allocated only for bytes that have arrived, never for a length that a
//! message claims.
//!
//! Services don't use this crate directly. Depend on it if you write your own transport or client.
//!
//! # Example
//!
//! ```toml
//! # REPOSITORY is the URL of quorate's git repository.
//! [dependencies]
//! quorate-core = { git = "REPOSITORY" }
//! quorate-wire = { git = "REPOSITORY" }
//! ```
//!
//! ```
//! use quorate_core::{ClusterId, Term};
//! use quorate_wire::{FrameKind, Versions, decode_frame, encode_frame};
//!
//! fn main() -> Result<(), Box<dyn std::error::Error>> {
//!     let mut out = Vec::new();
//!     encode_frame(FrameKind::Message, ClusterId(7), &Term(3), &mut out)?;
//!     let frame = decode_frame(&out, ClusterId(7), Versions::SUPPORTED)?;
//!     assert_eq!(frame.read::<Term>()?, Term(3));
//!     assert!(decode_frame(&out, ClusterId(8), Versions::SUPPORTED).is_err());
//!     Ok(())
//! }
//! ```
//!
//! # Invariants
//!
//! - **W1** Decoding arbitrary bytes never panics, and uses memory proportional to the length of the input.
//! - **W2** An encoded value decodes to an equal value, wherever the stream is split.
//! - **W3** Versions N and N+1 interoperate, using the highest version that both support.
//! - **W4** The encoding of all frames, handshakes and journal records never changes.
//!
//! # Out of scope
//!
//! The protocol crates define the messages themselves. Sockets and timeouts are in `quorate-tokio`, files in
//! `quorate-storage`, and encryption in `quorate-tls` and `quorate-tokio`.
//!
//! # Sources
//!
//! - The bincode 2 format: little-endian, with variable-length integers.
//! - RFC 3720, appendix B.4: CRC32C.
//! - hashicorp/memberlist: negotiating a range of versions.

mod client_handshake;
mod client_token;
mod codec;
mod datagram;
mod deserializer;
mod frame;
mod frame_decoder;
mod node_handshake;
mod rejections;
mod size_limits;
mod versions;

pub use client_handshake::{
    ClientAdmission, ClientGreeting, ClientHello, ClientRefusal, ClientWelcome,
};
pub use client_token::ClientToken;
pub use codec::encoded_len;
pub use codec::{DecodeError, EncodeError, decode, decode_first, encode, encode_into};
pub use datagram::{DATAGRAM_HEADER_BYTES, decode_datagram, encode_datagram, encode_datagram_raw};
pub use frame::{
    ClusterTag, Frame, FrameError, FrameHeader, FrameKind, HEADER_BYTES, decode_frame, encode_frame,
};
pub use frame_decoder::FrameDecoder;
pub use node_handshake::{Hello, Refusal, Welcome, confirm, negotiate};
pub use rejections::Rejections;
pub use size_limits::Limit;
pub use versions::{CLIENT_VERSION_WITH_SCANS, CLIENT_VERSIONS, TOO_OLD, Versions};
