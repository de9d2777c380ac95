//! Reads and writes `quorate-wire` frames on sockets.

use std::sync::atomic::Ordering;

use bytes::Bytes;
use quorate_core::ClusterId;
use quorate_tls::Stream;
use quorate_wire::{
    ClientHello, Frame, FrameDecoder, FrameHeader, FrameKind, Hello, Limit, Refusal, Versions,
    Welcome, encode_frame,
};
use tokio::io::{AsyncReadExt, ReadHalf};

use super::{Shared, tls};

/// The largest message, in bytes.
pub(crate) const MESSAGE_BYTES_MAX: usize = Limit::Message.bytes();

/// Why reading from a connection ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum End {
    /// The connection was closed or failed.
    Closed,
    /// The other side broke this rule.
    Broken(&'static str),
}

/// Reads the frames of one connection.
pub(crate) struct FrameReader {
    read: ReadHalf<Stream>,
    decoder: FrameDecoder,
}

impl FrameReader {
    /// A reader for a new connection. It accepts only the handshake.
    pub(crate) fn new(read: ReadHalf<Stream>) -> Self {
        Self { read, decoder: FrameDecoder::new(ClusterId::NONE) }
    }

    /// Also accepts packets.
    pub(crate) const fn admit_gossip(&mut self) {
        self.decoder.admit_gossip();
    }

    /// Also accepts the hello of a client.
    pub(crate) const fn admit_clients(&mut self) {
        self.decoder.admit_clients();
    }

    /// Accepts messages in `version`, after the handshake.
    pub(crate) const fn open(&mut self, version: u8) {
        self.decoder.open(version);
    }

    /// The next frame. Cancel-safe: bytes that were read stay in the decoder.
    pub(crate) async fn next(&mut self, shared: &Shared) -> Result<Frame, End> {
        loop {
            // The node may have joined a cluster since the last frame.
            self.decoder.join(shared.cluster());
            match self.decoder.next_frame() {
                Ok(Some(frame)) => return Ok(frame),
                Ok(None) => {}
                Err(error) => return Err(End::Broken(error.reason())),
            }
            match self.read.read_buf(&mut self.decoder.space()).await {
                Ok(0) => return Err(End::Closed),
                // With TLS 1.3 the first read tells that the other side refused our certificate.
                Err(error) => return Err(tls::ended(&error)),
                Ok(read) => {
                    shared.counters.bytes_received.fetch_add(read as u64, Ordering::Relaxed);
                }
            }
        }
    }

    /// The first frame of an incoming connection.
    pub(crate) async fn next_opening(&mut self, shared: &Shared) -> Result<Opening, End> {
        let frame = self.next(shared).await?;
        match frame.head.kind {
            FrameKind::Hello => frame.read().map(Opening::Hello).map_err(|_| End::Broken(BAD_BODY)),
            FrameKind::Client => {
                frame.read().map(Opening::Client).map_err(|_| End::Broken(BAD_BODY))
            }
            kind if kind.is_gossip() => {
                shared.read_packet(frame).map(Opening::Packet).map_err(End::Broken)
            }
            _ => Err(End::Broken(UNEXPECTED)),
        }
    }

    /// The answer to our hello: welcome or refusal.
    pub(crate) async fn next_answer(
        &mut self,
        shared: &Shared,
    ) -> Result<Result<Welcome, Refusal>, End> {
        let frame = self.next(shared).await?;
        let answer = match frame.head.kind {
            FrameKind::Welcome => frame.read().map(Ok),
            FrameKind::Refusal => frame.read().map(Err),
            _ => return Err(End::Broken(UNEXPECTED)),
        };
        answer.map_err(|_| End::Broken(BAD_BODY))
    }

    /// The next message.
    pub(crate) async fn next_message(&mut self, shared: &Shared) -> Result<Bytes, End> {
        let frame = self.next(shared).await?;
        if frame.head.kind == FrameKind::Message {
            Ok(frame.body)
        } else {
            Err(End::Broken(UNEXPECTED))
        }
    }

    /// The socket, for a connection on which nothing more is read.
    pub(crate) fn into_inner(self) -> ReadHalf<Stream> {
        self.read
    }

    /// The socket, and the decoder with the bytes that were not used yet.
    pub(crate) fn into_parts(self) -> (ReadHalf<Stream>, FrameDecoder) {
        (self.read, self.decoder)
    }
}

/// The first frame of an incoming connection.
#[derive(Debug)]
pub(crate) enum Opening {
    /// The hello of a node that will send messages.
    Hello(Hello),
    /// The hello of a client.
    Client(ClientHello),
    /// A packet. More packets will follow.
    Packet(Bytes),
}

/// The hello of this node.
pub(crate) fn hello(shared: &Shared) -> Hello {
    Hello {
        versions: Versions::SUPPORTED,
        cluster_name: shared.cluster_name.clone(),
        cluster: shared.cluster(),
        node: shared.me.clone(),
        boot: shared.boot(),
        disk: shared.disk,
        instance: shared.instance,
        lease: shared.lease,
        advertised: shared.advertise.clone(),
        client: false,
        more: Bytes::new(),
    }
}

/// The frames of a handshake.
#[derive(Debug)]
pub(crate) enum Handshake<'a> {
    Hello(&'a Hello),
    Welcome(&'a Welcome),
    Refusal(&'a Refusal),
}

impl Handshake<'_> {
    /// The encoded frame; `None` if it is too large, which the check of the configuration prevents.
    pub(crate) fn frame(&self, cluster: ClusterId) -> Option<Vec<u8>> {
        let mut frame = Vec::new();
        match self {
            Self::Hello(hello) => encode_frame(FrameKind::Hello, cluster, hello, &mut frame),
            Self::Welcome(welcome) => {
                encode_frame(FrameKind::Welcome, cluster, welcome, &mut frame)
            }
            Self::Refusal(refusal) => {
                encode_frame(FrameKind::Refusal, cluster, refusal, &mut frame)
            }
        }
        .ok()?;
        Some(frame)
    }
}

/// Appends the frame of a message in `version`; `false` if it is too large.
pub(crate) fn message(version: u8, cluster: ClusterId, body: &[u8], out: &mut Vec<u8>) -> bool {
    FrameHeader { version, ..FrameHeader::new(FrameKind::Message, cluster) }
        .encode_raw(body, out)
        .is_ok()
}

/// The frame of a datagram; `None` if it is too large.
pub(crate) fn datagram(content: &[u8]) -> Option<Vec<u8>> {
    let mut datagram = Vec::new();
    quorate_wire::encode_datagram_raw(content, &mut datagram).ok()?;
    Some(datagram)
}

/// The content of a datagram, or the name of the broken rule.
pub(crate) fn read_datagram(bytes: &[u8]) -> Result<Bytes, &'static str> {
    let content = quorate_wire::decode_datagram(bytes).map_err(|error| error.reason())?;
    Ok(Bytes::copy_from_slice(content))
}

/// The name of a refusal in counters.
pub(crate) const fn reason(refusal: &Refusal) -> &'static str {
    match refusal {
        Refusal::DuplicateId { .. } => "duplicate_id",
        Refusal::Itself => "itself",
        Refusal::ForeignCluster { .. } => "foreign_cluster",
        Refusal::ForeignName { .. } => "foreign_name",
        Refusal::NoCommonVersion { .. } => "no_common_version",
        Refusal::Overloaded { .. } => "overloaded",
        Refusal::ForeignLease { .. } => "foreign_lease",
        Refusal::WrongNode { .. } => WRONG_NODE,
        _ => "refused",
    }
}

pub(crate) const WRONG_NODE: &str = "wrong_node";
pub(crate) const UNEXPECTED: &str = "unexpected";
pub(crate) const BAD_BODY: &str = "bad_body";
