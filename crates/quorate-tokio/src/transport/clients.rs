//! Connections of clients: handshake, frames and memory limits. The node itself answers the
//! requests.

use std::cell::RefCell;
use std::fmt;
use std::future::poll_fn;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Poll, ready};
use std::time::Duration;

use quorate_core::ClusterId;
use quorate_tls::Stream;
use quorate_wire::{
    ClientAdmission, ClientGreeting, ClientHello, ClientRefusal, ClientToken, EncodeError,
    FrameDecoder, FrameHeader, FrameKind, Versions,
};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::io::{AsyncRead as _, AsyncWriteExt as _, ReadBuf, WriteHalf};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

use super::Shared;
use super::framing::{BAD_BODY, End, FrameReader, UNEXPECTED};
use super::tls::send;

/// The rules for accepting clients.
#[derive(Debug, Clone)]
pub struct ClientAccess {
    /// The supported versions of the client protocol.
    pub versions: Versions,
    /// A client must present one of these tokens. Without any, every client is accepted.
    pub tokens: Vec<ClientToken>,
}

/// The state that all client connections share.
#[derive(Debug)]
pub(crate) struct Clients {
    access: Option<ClientAccess>,
    most: usize,
    places: Arc<Semaphore>,
    memory: Arc<ClientMemory>,
}

impl Clients {
    pub(crate) fn new(access: Option<ClientAccess>, most: usize, bytes_max: usize) -> Self {
        let most = most.min(Semaphore::MAX_PERMITS);
        let memory = Arc::new(ClientMemory::new(bytes_max));
        Self { access, most, places: Arc::new(Semaphore::new(most)), memory }
    }

    pub(crate) fn connected(&self) -> usize {
        self.most - self.places.available_permits()
    }
}

/// The memory limit that all clients of a node share.
#[derive(Debug)]
pub struct ClientMemory {
    most: usize,
    held: AtomicUsize,
}

impl ClientMemory {
    /// A limit of `most` bytes.
    #[must_use]
    pub const fn new(most: usize) -> Self {
        Self { most, held: AtomicUsize::new(0) }
    }

    /// Reserves `bytes`. If less is free, reserves nothing and returns `false`.
    #[must_use]
    pub fn take(&self, bytes: usize) -> bool {
        let more = |held: usize| held.checked_add(bytes).filter(|held| *held <= self.most);
        self.held.try_update(Ordering::Relaxed, Ordering::Relaxed, more).is_ok()
    }

    /// Reserves `bytes` even above the limit, for data that is in memory already and must not be
    /// dropped.
    pub fn take_anyway(&self, bytes: usize) {
        self.held.fetch_add(bytes, Ordering::Relaxed);
    }

    /// Releases `bytes` that were reserved.
    pub fn give_back(&self, bytes: usize) {
        self.held.fetch_sub(bytes, Ordering::Relaxed);
    }
}

/// Performs the handshake with a client. The error names the rule that the client broke, unless it
/// only closed the connection.
pub(crate) async fn handshake(
    shared: &Arc<Shared>,
    reader: FrameReader,
    mut write: WriteHalf<Stream>,
    from: SocketAddr,
    hello: &ClientHello,
) -> Result<ClientStream, End> {
    let admitted = admit(shared, hello);
    let greeting = match &admitted {
        Ok((welcome, _)) => ClientGreeting::Welcome(welcome.clone()),
        // Such a client's own text for this refusal doesn't say how to upgrade.
        Err(refusal @ ClientRefusal::NoCommonVersion { ours, theirs }) if theirs.max < ours.min => {
            ClientGreeting::Refused(ClientRefusal::Other { text: refusal.to_string() })
        }
        Err(refusal) => ClientGreeting::Refused(refusal.clone()),
    };
    let gone = |_| End::Closed;
    let mut frame = Vec::new();
    // The cluster id is sent only inside the greeting, not in the frame header, because the client
    // may be refused.
    head(0, ClusterId::NONE).encode(&greeting, &mut frame).map_err(|_| End::Closed)?;
    send(&mut write, &frame).await.map_err(gone)?;
    let (welcome, place) = match admitted {
        Ok(admitted) => admitted,
        Err(refusal) => {
            let _ = write.shutdown().await;
            return Err(End::Broken(refusal.reason()));
        }
    };
    let (read, mut decoder) = reader.into_parts();
    let stream = read.unsplit(write);
    decoder.join(welcome.cluster);
    decoder.open(welcome.version);
    Ok(ClientStream {
        shared: Arc::clone(shared),
        stream,
        decoder,
        head: head(welcome.version, welcome.cluster),
        out: Vec::new(),
        from,
        arriving: 0,
        _place: place,
    })
}

fn admit(
    shared: &Shared,
    hello: &ClientHello,
) -> Result<(quorate_wire::ClientWelcome, OwnedSemaphorePermit), ClientRefusal> {
    let Some(access) = &shared.clients.access else {
        let text =
            "this node accepts no clients: connect to a node with `state.enabled`".to_owned();
        return Err(ClientRefusal::Other { text });
    };
    if shared.tls.is_some() && access.tokens.is_empty() {
        // Clients present no certificate, so without a token any host could connect as one.
        let text =
            "a cluster port with TLS accepts clients only by token: set cluster.client_token";
        return Err(ClientRefusal::Other { text: text.to_owned() });
    }
    let door = ClientAdmission {
        versions: access.versions,
        tokens: &access.tokens,
        node: &shared.me,
        cluster_name: &shared.cluster_name,
        cluster: shared.cluster(),
    };
    let welcome = door.admit(hello)?;
    let place = Arc::clone(&shared.clients.places).try_acquire_owned().map_err(|_| {
        let connections = u32::try_from(shared.clients.most).unwrap_or(u32::MAX);
        ClientRefusal::Overloaded { connections }
    })?;
    Ok((welcome, place))
}

const fn head(version: u8, cluster: ClusterId) -> FrameHeader {
    FrameHeader { version, ..FrameHeader::new(FrameKind::Client, cluster) }
}

/// The connection of an accepted client. Dropping it closes the connection.
pub struct ClientStream {
    shared: Arc<Shared>,
    stream: Stream,
    decoder: FrameDecoder,
    head: FrameHeader,
    /// Frames that are not sent yet.
    out: Vec<u8>,
    from: SocketAddr,
    /// The reserved memory for an incomplete frame, in bytes.
    arriving: usize,
    _place: OwnedSemaphorePermit,
}

/// The connection has ended. If the client broke a rule, it was counted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the client's connection is closed")]
pub struct ClientGone;

impl ClientStream {
    /// The address of the client.
    #[must_use]
    pub const fn address(&self) -> SocketAddr {
        self.from
    }

    /// The memory limit that this client shares with all others.
    #[must_use]
    pub fn memory(&self) -> Arc<ClientMemory> {
        Arc::clone(&self.shared.clients.memory)
    }

    /// The next complete message and its length in bytes; `None` if none has arrived.
    ///
    /// # Errors
    ///
    /// [`ClientGone`] if the bytes are not a valid message. Close the connection then.
    pub fn next_message<T: DeserializeOwned>(&mut self) -> Result<Option<(T, usize)>, ClientGone> {
        let frame = match self.decoder.next_frame() {
            Ok(Some(frame)) => frame,
            Ok(None) => return self.hold().map(|()| None),
            Err(error) => return Err(self.count_violation(error.reason())),
        };
        if frame.head.kind != FrameKind::Client {
            return Err(self.count_violation(UNEXPECTED));
        }
        let message = frame.read().map_err(|_| self.count_violation(BAD_BODY))?;
        Ok(Some((message, frame.body.len())))
    }

    /// Reserves memory for an incomplete frame. Up to [`READ_BYTES`] are free, because every
    /// connection may need them.
    fn hold(&mut self) -> Result<(), ClientGone> {
        let held = self.decoder.buffered();
        let arriving = if held > READ_BYTES { held } else { 0 };
        let memory = &self.shared.clients.memory;
        if arriving > self.arriving && !memory.take(arriving - self.arriving) {
            return Err(self.count_violation("client_memory"));
        }
        if arriving < self.arriving {
            memory.give_back(self.arriving - arriving);
        }
        self.arriving = arriving;
        Ok(())
    }

    /// Waits for more bytes.
    ///
    /// # Errors
    ///
    /// [`ClientGone`] if the connection has ended.
    ///
    /// # Cancel safety
    ///
    /// Safe: all bytes that were read are kept.
    pub async fn arrived(&mut self) -> Result<(), ClientGone> {
        // All connections of a thread share one buffer, so an idle connection needs none.
        let read = poll_fn(|cx| {
            READ.with_borrow_mut(|buffer| {
                buffer.resize(READ_BYTES, 0);
                let room = self.decoder.room().min(READ_BYTES);
                let mut buffer = ReadBuf::new(&mut buffer[..room]);
                ready!(Pin::new(&mut self.stream).poll_read(cx, &mut buffer))
                    .map_err(|_| ClientGone)?;
                self.decoder.push(buffer.filled());
                Poll::Ready(Ok(buffer.filled().len()))
            })
        });
        let read = read.await?;
        if read == 0 {
            return Err(ClientGone);
        }
        self.shared.counters.bytes_received.fetch_add(read as u64, Ordering::Relaxed);
        Ok(())
    }

    /// Adds a message to the output of [`flush`](Self::flush). Returns the number of waiting bytes.
    ///
    /// # Errors
    ///
    /// [`EncodeError`] if the message is above 4 MiB. It is not added then.
    pub fn put<T: Serialize>(&mut self, message: &T) -> Result<usize, EncodeError> {
        self.head.encode(message, &mut self.out)?;
        Ok(self.out.len())
    }

    /// Sends all added messages, in one write if the client reads fast enough.
    ///
    /// # Errors
    ///
    /// [`ClientGone`] if the connection has ended, or if the client reads less than 256 KiB within
    /// [`TransportLimits::write_max`](crate::TransportLimits).
    ///
    /// # Cancel safety
    ///
    /// Not safe: a frame may be sent incompletely.
    pub async fn flush(&mut self) -> Result<(), ClientGone> {
        if self.out.is_empty() {
            return Ok(());
        }
        let slow_after: Duration = self.shared.limits.write_max;
        for piece in self.out.chunks(PIECE_BYTES) {
            // The kernel nearly always accepts everything at once; then no timer is set.
            match timeout(slow_after, send(&mut self.stream, piece)).await {
                Ok(Ok(())) => {}
                Ok(Err(_)) => return Err(ClientGone),
                Err(_) => return Err(self.count_violation("client_slow")),
            }
        }
        self.shared.counters.bytes_sent.fetch_add(self.out.len() as u64, Ordering::Relaxed);
        self.out.clear();
        // There may be many idle connections.
        self.out.shrink_to(KEEP_BYTES);
        Ok(())
    }

    /// Counts a protocol violation by this client.
    pub fn count_violation(&self, why: &'static str) -> ClientGone {
        self.shared.reject(self.from, why);
        ClientGone
    }
}

impl Drop for ClientStream {
    fn drop(&mut self) {
        self.shared.clients.memory.give_back(self.arriving);
    }
}

impl fmt::Debug for ClientStream {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClientStream").field("from", &self.from).finish_non_exhaustive()
    }
}

thread_local! {
    static READ: RefCell<Vec<u8>> = const { RefCell::new(Vec::new()) };
}

/// The largest read, in bytes.
const READ_BYTES: usize = 64 << 10;

/// How many bytes a client must read within the time limit of a write.
const PIECE_BYTES: usize = 256 << 10;

/// The largest buffer that is kept for later frames, in bytes.
const KEEP_BYTES: usize = 16 << 10;
