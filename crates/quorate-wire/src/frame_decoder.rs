//! Splits the byte stream of a connection into frames.

use bytes::buf::Limit as Space;
use bytes::{Buf, BufMut, BytesMut};
use quorate_core::ClusterId;

use crate::frame::{Frame, FrameError, FrameKind, HEADER_BYTES, body_length, verify};
use crate::size_limits::Limit;
use crate::versions::{HANDSHAKE_VERSION, Versions};

/// The buffer size that [`FrameDecoder::space`] reserves for a read. Most reads are smaller.
const READ_BYTES: usize = 64 << 10;

/// While earlier frames still share the buffer, reads use its rest until that is smaller than this. Otherwise each small
/// frame would allocate a buffer of its own.
const READ_BYTES_MIN: usize = 16 << 10;

/// Decodes the byte stream of a connection into frames.
///
/// At first, only handshake frames of at most 4 KiB are allowed, and if enabled also
/// [gossip](Self::admit_gossip) or [client handshakes](Self::admit_clients) of that size. After
/// [`open`](Self::open), all kinds are allowed. The buffer is never larger than the largest allowed
/// frame.
///
/// After an error, the start of the next frame is unknown, so the connection must be closed, and each further call
/// returns the same error.
#[derive(Debug)]
pub struct FrameDecoder {
    buffer: BytesMut,
    cluster: ClusterId,
    versions: Versions,
    opened: bool,
    gossip: bool,
    clients: bool,
    broken: Option<FrameError>,
}

impl FrameDecoder {
    /// A decoder for a new connection of a node of `cluster`.
    #[must_use]
    pub fn new(cluster: ClusterId) -> Self {
        Self {
            buffer: BytesMut::new(),
            cluster,
            // Before `open`, `split_frame` checks kinds and versions itself.
            versions: Versions { min: 0, max: u8::MAX },
            opened: false,
            gossip: false,
            clients: false,
            broken: None,
        }
    }

    /// Also allows gossip before the handshake, in the versions of this build and with at most 4
    /// KiB per frame.
    pub const fn admit_gossip(&mut self) {
        self.gossip = true;
    }

    /// Also allows the handshake of clients, in both directions.
    pub const fn admit_clients(&mut self) {
        self.clients = true;
    }

    /// Ends the handshake: allows all kinds of frames in `version`, of up to 8 MiB.
    pub const fn open(&mut self, version: u8) {
        self.opened = true;
        self.versions = Versions { min: version, max: version };
    }

    /// Sets the cluster after the node has joined it.
    pub const fn join(&mut self, cluster: ClusterId) {
        self.cluster = cluster;
    }

    const fn limit(&self) -> Limit {
        if self.opened { Limit::Message } else { Limit::Handshake }
    }

    /// The free space in the buffer, in bytes. It is at least one after
    /// [`next_frame`](Self::next_frame) returned `None`.
    #[must_use]
    pub fn room(&self) -> usize {
        (HEADER_BYTES + self.limit().bytes()).saturating_sub(self.buffer.len())
    }

    /// The number of bytes in the buffer: complete frames and the start of the next frame.
    #[must_use]
    pub fn buffered(&self) -> usize {
        self.buffer.len()
    }

    /// Copies as many of `bytes` into the buffer as there is space for, and returns their number.
    /// Call [`next_frame`](Self::next_frame) before you push the rest. After an error, all bytes
    /// are discarded.
    pub fn push(&mut self, bytes: &[u8]) -> usize {
        if self.broken.is_some() {
            return bytes.len();
        }
        let taken = bytes.len().min(self.room());
        self.buffer.extend_from_slice(&bytes[..taken]);
        taken
    }

    /// The free space of the buffer, for reads directly from a socket instead of [`push`](Self::push). Take all
    /// complete frames out first: if the buffer is full, a read returns zero bytes, as at the end of the stream.
    pub fn space(&mut self) -> Space<&mut BytesMut> {
        let room = self.room();
        let wanted = room.min(READ_BYTES);
        let is_reused = self.buffer.try_reclaim(wanted);
        if !is_reused && self.buffer.capacity() - self.buffer.len() < READ_BYTES_MIN {
            self.buffer.reserve(wanted);
        }
        (&mut self.buffer).limit(room)
    }

    /// The next complete frame; `None` until more bytes arrive. Its body shares the memory of the
    /// buffer.
    ///
    /// # Errors
    ///
    /// [`FrameError`]; count it and close the connection.
    pub fn next_frame(&mut self) -> Result<Option<Frame>, FrameError> {
        if let Some(error) = &self.broken {
            return Err(error.clone());
        }
        self.split_frame().inspect_err(|error| {
            self.buffer = BytesMut::new();
            self.broken = Some(error.clone());
        })
    }

    fn split_frame(&mut self) -> Result<Option<Frame>, FrameError> {
        let Some(length) = body_length(&self.buffer, self.limit())? else { return Ok(None) };
        if self.buffer.len() < HEADER_BYTES + length {
            return Ok(None);
        }
        let mut frame = self.buffer.split_to(HEADER_BYTES + length).freeze();
        let head = verify(&frame, self.cluster, self.versions)?;
        let is_client_handshake =
            self.clients && head.kind == FrameKind::Client && head.version == HANDSHAKE_VERSION;
        if !self.opened && !head.kind.is_handshake() && !is_client_handshake {
            if !(self.gossip && head.kind.is_gossip()) {
                return Err(FrameError::Unexpected { kind: head.kind });
            }
            let ours = Versions::SUPPORTED;
            if !ours.contains(head.version) {
                return Err(FrameError::BadVersion { theirs: head.version, ours });
            }
        }
        frame.advance(HEADER_BYTES);
        Ok(Some(Frame { head, body: frame }))
    }
}
