//! Accepts TCP connections: handshakes with nodes and clients, then reads messages or packets.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use quorate_core::{BootClock, BootEpoch, Clock as _, ClusterId, DiskId, NodeId};
use quorate_tls::Stream;
use quorate_wire::{Hello, Refusal, TOO_OLD, Welcome, negotiate};
use tokio::io::{AsyncWriteExt as _, WriteHalf};
use tokio::sync::oneshot;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::timeout;

use super::clients::{self, ClientStream};
use super::framing::{self, End, FrameReader, Handshake, Opening};
use super::gossip::tcp_streams::InboundStream;
use super::peers::inbound_registry::{NameTaken, RegistrationId};
use super::peers::query::is_query;
use super::peers::too_old::OLDER_RELEASE;
use super::stats::{Live, count};
use super::tls::send;
use super::{Shared, TransportEvent, socket};
use crate::net::{TcpListener, TcpStream};

/// Accepts connections until the transport is dropped. Dropping this future closes all of them.
///
/// Connections in their handshake have a separate limit, so they cannot displace established ones.
/// At the limit the oldest handshake is cancelled. A real peer completes its handshake within one
/// round trip, so it is not affected.
pub(crate) async fn listen(shared: Arc<Shared>, listener: TcpListener) {
    // A small share of the open files, because established connections have their own.
    let handshakes_max = HANDSHAKES_MAX.min(socket::files_max() / 12);
    let handshakes_max = handshakes_max.min(shared.limits.connections_max).max(1);
    let mut connections = JoinSet::new();
    let mut handshakes: VecDeque<PendingHandshake> = VecDeque::new();
    loop {
        tokio::select! {
            // First, so that many new connections cannot delay the end of old ones.
            biased;
            Some(ended) = connections.join_next() => {
                if let Err(error) = ended
                    && error.is_panic()
                {
                    tracing::error!(name: "transport.panic", %error, "the task of a connection panicked");
                }
            }
            accepted = listener.accept() => match accepted {
                Ok((stream, from)) => {
                    let from = socket::canonical(from);
                    handshakes.retain(PendingHandshake::is_pending);
                    if handshakes.len() >= handshakes_max
                        && let Some(oldest) = handshakes.pop_front()
                    {
                        oldest.task.abort();
                        shared.reject(oldest.from, "overloaded");
                    }
                    let is_established = Arc::new(AtomicBool::new(false));
                    let serving = serve(Arc::clone(&shared), stream, from, Arc::clone(&is_established));
                    let task = connections.spawn(serving);
                    handshakes.push_back(PendingHandshake { from, task, is_established });
                    // On a single thread this lets the new connection read its hello before the
                    // next one is accepted.
                    tokio::task::yield_now().await;
                }
                Err(error) => {
                    // Usually the process has too many open files. The connection stays in the
                    // kernel's queue, so an immediate retry would loop.
                    tracing::warn!(name: "transport.accept", %error, "cannot accept a connection");
                    tokio::time::sleep(ACCEPT_PAUSE).await;
                }
            },
        }
    }
}

/// A connection that had not finished its handshake when it was last checked.
struct PendingHandshake {
    from: SocketAddr,
    task: AbortHandle,
    is_established: Arc<AtomicBool>,
}

impl PendingHandshake {
    fn is_pending(&self) -> bool {
        !self.is_established.load(Ordering::Relaxed) && !self.task.is_finished()
    }
}

/// The largest number of connections in their handshake.
const HANDSHAKES_MAX: usize = 256;

const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

async fn serve(
    shared: Arc<Shared>,
    stream: TcpStream,
    from: SocketAddr,
    is_established: Arc<AtomicBool>,
) {
    let _live = Live::new(&shared.counters.inbound);
    let outcome = timeout(shared.limits.handshake_max, handshake(&shared, stream, from)).await;
    let end = match outcome {
        Ok(Ok(Accepted::InboundPeer(peer))) => {
            is_established.store(true, Ordering::Relaxed);
            read_messages(&shared, peer).await
        }
        Ok(Ok(Accepted::Client(client))) => {
            is_established.store(true, Ordering::Relaxed);
            // An error means that the node has stopped; the connection closes, too.
            let _ = shared.report(TransportEvent::Client(client)).await;
            End::Closed
        }
        Ok(Ok(Accepted::InboundStream(stream))) => {
            is_established.store(true, Ordering::Relaxed);
            stream.serve(&shared, from).await
        }
        Ok(Err(end)) => end,
        Err(_) => End::Broken("handshake_timeout"),
    };
    if let End::Broken(why) = end {
        shared.reject(from, why);
    }
}

/// The kind of an accepted connection.
enum Accepted<'a> {
    /// A node that sends messages.
    InboundPeer(InboundPeer<'a>),
    /// A client that was accepted.
    Client(Box<ClientStream>),
    /// A node that sends packets.
    InboundStream(InboundStream),
}

/// A peer after its handshake.
struct InboundPeer<'a> {
    registration: Registration<'a>,
    reader: FrameReader,
    boot: BootEpoch,
    replaced: oneshot::Receiver<()>,
    /// Nothing more is written. Dropping it would look like a closed connection to the peer.
    _write: WriteHalf<Stream>,
}

/// The entry of a connection in the registry. Dropping it removes the entry.
struct Registration<'a> {
    shared: &'a Shared,
    node: NodeId,
    disk: DiskId,
    ticket: RegistrationId,
}

impl Drop for Registration<'_> {
    fn drop(&mut self) {
        self.shared.inbound.lock().release(&self.node, self.ticket);
    }
}

/// Performs the handshake, or reads the first packet. The error names the rule that the other side
/// broke, unless it only closed the connection.
async fn handshake(
    shared: &Arc<Shared>,
    connection: TcpStream,
    from: SocketAddr,
) -> Result<Accepted<'_>, End> {
    let gone = |_| End::Closed;
    socket::tune_inbound(&connection).map_err(gone)?;
    let stream = shared.secure_accepted(connection).await?;
    let is_peer = stream.is_peer();
    let (read, mut write) = tokio::io::split(stream);
    let mut reader = FrameReader::new(read);
    reader.admit_gossip();
    reader.admit_clients();
    let hello = match reader.next_opening(shared).await? {
        Opening::Hello(hello) => hello,
        Opening::Client(hello) => {
            let client = clients::handshake(shared, reader, write, from, &hello).await?;
            return Ok(Accepted::Client(Box::new(client)));
        }
        Opening::Packet(_) if !is_peer => return Err(End::Broken(NO_CERTIFICATE)),
        Opening::Packet(first) => {
            return Ok(Accepted::InboundStream(InboundStream { reader, write, first }));
        }
    };
    let answer = if is_peer { admit(shared, &hello).await } else { Err(no_certificate()) };
    match answer {
        Ok((welcome, admission)) => {
            let frame = Handshake::Welcome(&welcome).frame(shared.cluster()).ok_or(End::Closed)?;
            send(&mut write, &frame).await.map_err(gone)?;
            reader.open(welcome.version);
            match admission {
                Admission::Query => Err(End::Closed),
                Admission::Registered(registration, replaced) => {
                    let peer = InboundPeer {
                        registration,
                        reader,
                        boot: hello.boot,
                        replaced,
                        _write: write,
                    };
                    Ok(Accepted::InboundPeer(peer))
                }
            }
        }
        Err(refusal) => {
            let response = within_authority(&refusal, shared.cluster(), hello.cluster);
            if let Some(frame) = Handshake::Refusal(&response).frame(shared.cluster())
                && write.write_all(&frame).await.is_ok()
            {
                let _ = write.shutdown().await;
            }
            if !is_peer {
                return Err(End::Broken(NO_CERTIFICATE));
            }
            if refusal == too_old() {
                return Err(End::Broken(OLDER_RELEASE));
            }
            let ours = matches!(refusal, Refusal::DuplicateId { .. }) && hello.node == shared.me;
            if !ours {
                return Err(End::Broken(framing::reason(&refusal)));
            }
            // At most once per second, so that connections with our id cannot displace messages.
            if shared.counters.rejected(&hello.advertised, "duplicate_of_us") {
                let address = hello.advertised;
                let boot = hello.boot;
                shared
                    .report(TransportEvent::DuplicateOfUs { address, boot })
                    .await
                    .map_err(gone)?;
            }
            Err(End::Closed)
        }
    }
}

/// The refusal that a node of the cluster `ours` may send to one of `theirs`. `DuplicateId` stops its receiver, so a
/// member must not get it from a node that has no cluster, and can't know which process belongs to one.
fn within_authority(refusal: &Refusal, ours: ClusterId, theirs: ClusterId) -> Refusal {
    match refusal {
        Refusal::DuplicateId { node, address }
            if ours == ClusterId::NONE && theirs != ClusterId::NONE =>
        {
            let text = format!(
                "a process at {address} that is in no cluster has the ID `{node}`, too: stop it, or give it another ID"
            );
            Refusal::Other { text }
        }
        other => other.clone(),
    }
}

/// A node without a certificate from the cluster's CA.
const NO_CERTIFICATE: &str = "no_certificate";

fn no_certificate() -> Refusal {
    let text = "nodes of this cluster need a certificate: set cluster.tls_cert and cluster.tls_key";
    Refusal::Other { text: text.to_owned() }
}

fn too_old() -> Refusal {
    Refusal::Other { text: TOO_OLD.to_owned() }
}

/// What follows the welcome.
enum Admission<'a> {
    /// Nothing, because the hello was a query.
    Query,
    /// Messages, until the receiver reports that another connection has replaced this one.
    Registered(Registration<'a>, oneshot::Receiver<()>),
}

/// Decides whether the node that sent `hello` is accepted.
async fn admit<'a>(shared: &'a Shared, hello: &Hello) -> Result<(Welcome, Admission<'a>), Refusal> {
    if !shared.messages {
        let text = "this port accepts only gossip packets".to_owned();
        return Err(Refusal::Other { text });
    }
    let welcome = negotiate(&framing::hello(shared), hello)?;
    if is_query(hello) {
        return Ok((Welcome { more: shared.reporter.report(), ..welcome }, Admission::Query));
    }
    if hello.client {
        let text = "this handshake is for nodes: use the client protocol".to_owned();
        return Err(Refusal::Other { text });
    }
    if shared.too_old.has_sent(hello) {
        return Err(too_old());
    }
    if !shared.joinable().allows(hello.cluster) {
        let text = format!("its registry doesn't name the cluster {}", hello.cluster);
        return Err(Refusal::Other { text });
    }
    shared.check_duplicate(hello).await?;
    let (registration, replaced) = register(shared, hello)?;
    Ok((welcome, Admission::Registered(registration, replaced)))
}

/// Enters the connection in the registry, where it replaces an earlier one of the same node.
fn register<'a>(
    shared: &'a Shared,
    hello: &Hello,
) -> Result<(Registration<'a>, oneshot::Receiver<()>), Refusal> {
    // The limit does not apply to peers that we dial. They are few, and unknown nodes must not keep
    // them out.
    let dialled = shared.peers.lock().contains_key(&hello.node);
    let mut inbound = shared.inbound.lock();
    if !dialled && inbound.is_full_for(&hello.node, shared.limits.connections_max) {
        let connections = u32::try_from(shared.limits.connections_max).unwrap_or(u32::MAX);
        return Err(Refusal::Overloaded { connections });
    }
    let registered = inbound.register(hello, BootClock.now(), shared.cluster() != ClusterId::NONE);
    drop(inbound);
    let (ticket, replaced) = registered.map_err(|taken| match taken {
        NameTaken::EarlierKeepsId(address) => {
            Refusal::DuplicateId { node: hello.node.clone(), address }
        }
        NameTaken::LaterTooRecent => {
            let text = "a later process with this node id has just connected: try again".to_owned();
            Refusal::Other { text }
        }
    })?;
    let registration = Registration { shared, node: hello.node.clone(), disk: hello.disk, ticket };
    Ok((registration, replaced))
}

/// Reads messages until the connection ends.
async fn read_messages(shared: &Shared, peer: InboundPeer<'_>) -> End {
    let InboundPeer { registration, mut reader, boot, replaced, _write } = peer;
    shared.notify_peer_alive(&registration.node);
    let messages = async {
        loop {
            let bytes = match reader.next_message(shared).await {
                Ok(bytes) => bytes,
                Err(end) => return end,
            };
            count(&shared.counters.messages_received, 1);
            let room = shared.reserve_memory(bytes.len()).await;
            let event = TransportEvent::Message {
                from: registration.node.clone(),
                disk: registration.disk,
                bytes,
                room,
            };
            if shared.report(event).await.is_err() {
                return End::Closed;
            }
        }
    };
    tokio::select! {
        biased;
        // Another connection of the same peer replaces this one.
        _ = replaced => End::Closed,
        () = shared.too_old.gets(&registration.node, boot) => End::Broken(OLDER_RELEASE),
        end = messages => end,
    }
}
