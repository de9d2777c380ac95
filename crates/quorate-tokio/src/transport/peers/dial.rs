//! The outgoing connection to one peer: dials, sends messages, and reconnects when the connection
//! is lost.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use quorate_core::internal::Backoff;
use quorate_core::{BootClock, BootEpoch, Clock, DiskId, Lane, NodeId, Rng};
use quorate_tls::Stream;
use quorate_wire::{Refusal, Welcome, confirm};
use tokio::io::{AsyncReadExt, AsyncWriteExt, ReadHalf, WriteHalf};
use tokio::sync::{Notify, watch};
use tokio::time::timeout;

use super::duplicate_id::ProcessIdentity;
use super::lanes::Lanes;
use super::too_old::OLDER_RELEASE;
use crate::net::TcpStream;
use crate::transport::framing::{self, End, FrameReader, Handshake, WRONG_NODE};
use crate::transport::stats::{Live, count};
use crate::transport::tls::send;
use crate::transport::{Shared, TransportEvent, socket};

/// The goal of a dialer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Target {
    /// Keep a connection to this address, `host:port`.
    Dial(String),
    /// Send the waiting messages, then close.
    Close,
}

/// Maintains the connection to one peer.
pub(crate) struct Dialer {
    pub(crate) shared: Arc<Shared>,
    pub(crate) peer: NodeId,
    pub(crate) lanes: Arc<Lanes>,
    pub(crate) peer_alive: Arc<Notify>,
    /// The process at the other end; `None` without a connection.
    pub(crate) answered: Arc<Mutex<Option<ProcessIdentity>>>,
    pub(crate) rng: Rng,
}

/// Why a connection could not be made.
enum DialError {
    /// The peer's host refused the connection: no process listens there.
    NobodyListens,
    /// The node at this address refused us in the handshake.
    Refused(SocketAddr, Refusal),
    /// Another reason: no route, no answer, or an invalid handshake.
    Other,
}

/// The last state that was reported to the node, so that only changes are reported.
#[derive(Debug, Clone, PartialEq)]
enum Reported {
    Nothing,
    Connected(BootEpoch, DiskId),
    Lost { refused: bool },
    Refused(SocketAddr, Refusal),
}

impl Dialer {
    /// Dials until the target is [`Target::Close`], the transport is dropped, or the node has
    /// stopped.
    pub(crate) async fn run(self, targets: watch::Receiver<Target>) {
        // An error means that the node has stopped and takes no events.
        let _ = self.run_until_closed(targets).await;
    }

    async fn run_until_closed(&self, mut targets: watch::Receiver<Target>) -> io::Result<()> {
        let limits = &self.shared.limits;
        let mut rng = self.rng.clone();
        let mut backoff = Backoff::new(limits.backoff_min, limits.backoff_max);
        let mut reported = Reported::Nothing;
        let mut reached = None;
        let mut patience = ATTEMPT_LEAST;
        loop {
            let Target::Dial(address) = targets.borrow_and_update().clone() else { return Ok(()) };
            let attempt = tokio::select! {
                biased;
                attempt = self.connect(&address, &mut reached) => attempt,
                Ok(()) = targets.changed() => continue,
                // The peer is known to be alive, so a new attempt is faster than waiting for the
                // kernel to send a lost packet again.
                () = self.retry_signal(patience) => {
                    // Without this, two distant nodes could interrupt each other's attempts
                    // forever.
                    patience *= 2;
                    continue;
                }
            };
            patience = ATTEMPT_LEAST;
            let news = match attempt {
                Ok(connection) => {
                    let connected = Reported::Connected(connection.boot, connection.disk);
                    self.report(&mut reported, connected).await?;
                    let began = BootClock.now();
                    *self.answered.lock() = Some(ProcessIdentity {
                        boot: connection.boot,
                        instance: connection.instance,
                        address,
                    });
                    let why = tokio::select! {
                        biased;
                        () = self.shared.too_old.gets(&self.peer, connection.boot) => OLDER_RELEASE,
                        why = self.serve(connection, &mut targets) => why,
                    };
                    *self.answered.lock() = None;
                    tracing::debug!(name: "transport.lost", peer = %self.peer, why, "connection lost");
                    if *targets.borrow() == Target::Close {
                        return Ok(());
                    }
                    if BootClock.now() - began >= limits.backoff_max {
                        // If the peer has crashed, a refused dial is the fastest sign of that.
                        backoff.retry_at_once();
                    }
                    Reported::Lost { refused: false }
                }
                Err(DialError::NobodyListens) => Reported::Lost { refused: true },
                Err(DialError::Other) => Reported::Lost { refused: false },
                Err(DialError::Refused(at, refusal)) => {
                    // A peer that has refused this node will probably do so again.
                    backoff.exhaust();
                    Reported::Refused(at, refusal)
                }
            };
            self.report(&mut reported, news).await?;
            self.drop_queued();
            self.pause(backoff.pause_drawn_from(&mut rng), &mut targets).await;
        }
    }

    /// Reports a change to the node.
    async fn report(&self, reported: &mut Reported, news: Reported) -> io::Result<()> {
        if *reported == news {
            return Ok(());
        }
        *reported = news.clone();
        let peer = self.peer.clone();
        let event = match news {
            Reported::Nothing => return Ok(()),
            Reported::Connected(boot, disk) => TransportEvent::Connected { peer, boot, disk },
            Reported::Lost { refused } => TransportEvent::Lost { peer, refused },
            Reported::Refused(address, refusal) => {
                TransportEvent::Refused { peer, address, refusal }
            }
        };
        self.shared.report(event).await
    }

    /// Returns when the peer is known to be alive, but not before `least`.
    async fn retry_signal(&self, least: Duration) {
        tokio::time::sleep(least).await;
        self.peer_alive.notified().await;
    }

    /// Waits before the next dial, shorter if the peer is known to be alive.
    async fn pause(&self, pause: Duration, targets: &mut watch::Receiver<Target>) {
        // The minimum pause always applies, so that a remote node cannot make us dial in a tight
        // loop.
        let least = self.shared.limits.backoff_min.min(pause);
        tokio::select! {
            biased;
            () = tokio::time::sleep(pause) => {}
            () = self.retry_signal(least) => {}
            Ok(()) = targets.changed() => {}
        }
    }

    /// Drops the waiting messages, which are outdated. The protocols send messages again if they
    /// are still needed.
    fn drop_queued(&self) {
        for (lane, messages) in Lane::ALL.into_iter().zip(self.lanes.clear()) {
            self.shared.counters.dropped(lane, messages);
        }
    }

    /// Dials every address of `address` until a handshake succeeds, first the one that was
    /// reached last. If the name cannot be resolved, dials only that one. So connected nodes keep
    /// working without a name server.
    async fn connect(
        &self,
        address: &str,
        reached: &mut Option<SocketAddr>,
    ) -> Result<Connection, DialError> {
        let limits = &self.shared.limits;
        // If the lookup times out, its late response is used for the next attempt.
        let patience = if reached.is_some() { limits.dial_max / 8 } else { limits.dial_max };
        let resolved = timeout(patience, self.shared.resolver.resolve(address)).await;
        let is_late = resolved.is_err();
        let mut candidates = match resolved {
            Ok(Ok(candidates)) => candidates,
            Ok(Err(_)) | Err(_) => reached.iter().copied().collect(),
        };
        candidates.sort_by_key(|candidate| Some(*candidate) != *reached);
        let mut refused = 0;
        let mut tried = 0;
        for candidate in candidates {
            tried += 1;
            let stream = match timeout(limits.dial_max, TcpStream::connect(candidate)).await {
                Ok(Ok(stream)) => stream,
                Ok(Err(e)) => {
                    refused += usize::from(e.kind() == io::ErrorKind::ConnectionRefused);
                    continue;
                }
                Err(_) => continue,
            };
            match timeout(limits.handshake_max, self.handshake(stream, candidate)).await {
                Ok(Ok(connection)) => {
                    *reached = Some(candidate);
                    return Ok(connection);
                }
                Ok(Err(refused @ DialError::Refused(..))) => return Err(refused),
                Ok(Err(_)) => {}
                Err(_) => self.shared.reject(candidate, "handshake_timeout"),
            }
        }
        // The process is reported as gone only if all its addresses refused. An address without an
        // answer, or a late name lookup, is inconclusive.
        let is_gone = tried > 0 && refused == tried && !is_late;
        Err(if is_gone { DialError::NobodyListens } else { DialError::Other })
    }

    async fn handshake(&self, stream: TcpStream, at: SocketAddr) -> Result<Connection, DialError> {
        let broken = |_| DialError::Other;
        socket::tune_outbound(&stream, self.shared.limits.write_max).map_err(broken)?;
        let stream = self.shared.secure_dialled(stream, at).await.ok_or(DialError::Other)?;
        let (read, mut write) = tokio::io::split(stream);
        let ours = framing::hello(&self.shared).wanting(&self.peer);
        let frame = Handshake::Hello(&ours).frame(ours.cluster).ok_or(DialError::Other)?;
        send(&mut write, &frame).await.map_err(broken)?;
        let mut reader = FrameReader::new(read);
        let why = match reader.next_answer(&self.shared).await {
            // Another node uses this address now. Gossip will report the new address of the peer.
            Ok(Err(Refusal::WrongNode { .. })) => WRONG_NODE,
            Ok(Ok(welcome)) if welcome.node != self.peer => WRONG_NODE,
            Ok(Ok(welcome)) if self.shared.too_old.has(&self.peer, welcome.boot) => OLDER_RELEASE,
            Ok(Ok(welcome)) if !self.shared.joinable().allows(welcome.cluster) => "foreign_cluster",
            Ok(Ok(welcome)) => match confirm(&ours, &welcome) {
                Ok(version) => {
                    let read = reader.into_inner();
                    let Welcome { boot, disk, instance, .. } = welcome;
                    return Ok(Connection { read, write, version, boot, disk, instance });
                }
                Err(refusal) => framing::reason(&refusal),
            },
            Ok(Err(refusal)) => return Err(DialError::Refused(at, refusal)),
            Err(End::Broken(why)) => why,
            Err(End::Closed) => return Err(DialError::Other),
        };
        self.shared.reject(at, why);
        Err(DialError::Other)
    }

    /// Sends messages until the connection ends or the target changes. Returns the reason.
    async fn serve(
        &self,
        mut connection: Connection,
        targets: &mut watch::Receiver<Target>,
    ) -> &'static str {
        let _live = Live::new(&self.shared.counters.outbound);
        let mut taken = Vec::new();
        let mut buffer = Vec::new();
        let mut closing = false;
        loop {
            if closing && self.lanes.is_empty() {
                let _ = connection.write.shutdown().await;
                return "closed by us";
            }
            let mut unexpected = [0; 16];
            tokio::select! {
                biased;
                // The peer sends nothing on this connection, so any result of a read means that the
                // connection is over.
                read = connection.read.read(&mut unexpected) => {
                    let spoke = read.is_ok_and(|read| read > 0);
                    return if spoke { "the peer sent unexpected data" } else { "closed by the peer" };
                }
                Ok(()) = targets.changed() => {
                    closing = *targets.borrow_and_update() == Target::Close;
                    if !closing {
                        // Also wakes the outer loop.
                        targets.mark_changed();
                        return "its address changed";
                    }
                }
                () = self.lanes.filled() => {
                    self.lanes.take(WRITE_BYTES, &mut taken);
                    self.frame(&connection, &mut taken, &mut buffer);
                    let limit = self.shared.limits.write_max;
                    if write_all(&mut connection.write, &buffer, limit).await.is_err() {
                        return "a write failed or took too long";
                    }
                    buffer.clear();
                    // Frees the memory that a large message needed.
                    buffer.shrink_to(2 * WRITE_BYTES);
                }
            }
        }
    }

    /// Encodes the messages in `taken` for one write.
    fn frame(&self, connection: &Connection, taken: &mut Vec<Bytes>, buffer: &mut Vec<u8>) {
        let cluster = self.shared.cluster();
        let counters = &self.shared.counters;
        count(&counters.messages_sent, taken.len());
        for message in taken.drain(..) {
            let framed = framing::message(connection.version, cluster, &message, buffer);
            debug_assert!(framed, "the size was checked when it was queued");
        }
        count(&counters.bytes_sent, buffer.len());
    }
}

/// Writes all `bytes`. The time limit starts again after each partial write, so that a slow
/// connection is not mistaken for a dead one.
async fn write_all(
    write: &mut WriteHalf<Stream>,
    mut bytes: &[u8],
    limit: Duration,
) -> io::Result<()> {
    while !bytes.is_empty() {
        let written = timeout(limit, write.write(bytes)).await??;
        if written == 0 {
            return Err(io::ErrorKind::WriteZero.into());
        }
        bytes = &bytes[written..];
    }
    timeout(limit, write.flush()).await?
}

/// How long the first attempt to connect is not interrupted: longer than two round trips in most
/// networks. The time doubles after each interruption, so that a remote node cannot prevent a
/// connection by interrupting each attempt.
const ATTEMPT_LEAST: Duration = Duration::from_millis(400);

struct Connection {
    read: ReadHalf<Stream>,
    write: WriteHalf<Stream>,
    version: u8,
    boot: BootEpoch,
    disk: DiskId,
    instance: u64,
}

/// The largest write, in bytes. Large enough to fill network packets, and small enough that an
/// urgent message does not wait long.
const WRITE_BYTES: usize = 128 << 10;
