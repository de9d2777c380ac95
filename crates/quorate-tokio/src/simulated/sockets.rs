//! Sockets that are real, or simulated if this thread runs a simulated machine. They mirror the
//! names and methods of tokio's sockets, as far as this crate uses them.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::future::poll_fn;
use std::io::{self, ErrorKind};
use std::net::{IpAddr, SocketAddr};
use std::pin::Pin;
use std::task::{Context, Poll, Waker};

use bytes::{Buf as _, Bytes};
use quorate_core::entropy;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net;

use super::segment::{Datagram, Part, Segment};
use super::{Sent, SimulatedHost, State};

/// A TCP connection.
#[derive(Debug)]
pub(crate) enum TcpStream {
    Real(net::TcpStream),
    Simulated(Stream),
}

/// A port that accepts TCP connections.
#[derive(Debug)]
pub(crate) enum TcpListener {
    Real(net::TcpListener),
    Simulated(Port),
}

/// A UDP port.
#[derive(Debug)]
pub(crate) enum UdpSocket {
    Real(net::UdpSocket),
    Simulated(Port),
}

/// A bound port of a simulated machine.
#[derive(Debug)]
pub(crate) struct Port {
    host: SimulatedHost,
    address: SocketAddr,
    is_tcp: bool,
}

/// One side of a simulated connection.
#[derive(Debug)]
pub struct Stream {
    host: SimulatedHost,
    connection: Connection,
}

/// Names a connection on one machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Connection {
    peer: IpAddr,
    /// The port from which it was opened.
    port: u16,
    is_opener: bool,
}

/// The received data of a connection.
#[derive(Debug, Default)]
pub(super) struct Inbox {
    is_accepted: bool,
    has_ended: bool,
    data: VecDeque<Bytes>,
    waker: Option<Waker>,
}

/// The state of another machine, as this one sees it.
#[derive(Debug, Default)]
pub(super) struct Peer {
    is_reachable: bool,
    /// The machine refuses connections, because its process has ended.
    refuses: bool,
    /// The connections that this machine has lost, and the other may still have.
    lost: Vec<Connection>,
    /// Tasks that wait until the machine answers.
    waiting: Vec<Waker>,
}

/// Connections that wait for [`TcpListener::accept`].
#[derive(Debug, Default)]
pub(super) struct Accepting {
    waiting: VecDeque<Connection>,
    waker: Option<Waker>,
}

/// Datagrams that wait for [`UdpSocket::recv_from`].
#[derive(Debug, Default)]
pub(super) struct Receiving {
    waiting: VecDeque<(SocketAddr, Bytes)>,
    waker: Option<Waker>,
}

/// How many datagrams may wait. More are lost.
const DATAGRAMS_MAX: usize = 1_024;
/// The first port for outgoing connections.
const PORT_MIN: u16 = 32_768;

impl Peer {
    /// Whether a task waits until the machine answers.
    pub(super) const fn is_awaited(&self) -> bool {
        !self.waiting.is_empty()
    }

    fn wake_waiting(&mut self) {
        for waker in self.waiting.drain(..) {
            waker.wake();
        }
    }
}

fn wake(waker: &mut Option<Waker>) {
    if let Some(waker) = waker.take() {
        waker.wake();
    }
}

impl State {
    fn part(&mut self, of: Connection, what: Part) {
        let segment = Segment::Of { port: of.port, by_opener: of.is_opener, what };
        self.segment_to(of.peer, &segment);
    }

    fn segment_to(&mut self, to: IpAddr, segment: &Segment) {
        let bytes = quorate_wire::encode(segment).expect("a segment has an encoding");
        if to == self.address {
            return self.segment(to, &bytes);
        }
        self.sent.push(Sent::Segment { to, bytes });
    }

    pub(super) fn reachable(&mut self, from: IpAddr) {
        let peer = self.peers.entry(from).or_default();
        peer.is_reachable = true;
        peer.refuses = false;
        peer.wake_waiting();
        // Only these are reset. The peer may have opened new ones by the time that it hears of this.
        for connection in std::mem::take(&mut peer.lost) {
            self.part(connection, Part::Refused);
        }
    }

    pub(super) fn lost(&mut self, from: IpAddr, refused: bool) {
        let peer = self.peers.entry(from).or_default();
        peer.is_reachable = false;
        peer.refuses = refused;
        peer.wake_waiting();
        self.forget(from);
    }

    /// Breaks all connections with a machine.
    fn forget(&mut self, peer: IpAddr) {
        let of_peer = |connection: &Connection| connection.peer == peer;
        let lost: Vec<_> = self.connections.keys().copied().filter(of_peer).collect();
        self.peers.entry(peer).or_default().lost.extend(&lost);
        for connection in lost {
            self.break_off(connection);
        }
    }

    pub(super) fn end_process(&mut self) {
        self.listening = BTreeMap::new();
        self.receiving = BTreeMap::new();
        let peers: BTreeSet<IpAddr> =
            self.connections.keys().map(|connection| connection.peer).collect();
        for peer in peers {
            self.forget(peer);
            self.segment_to(peer, &Segment::Forget);
        }
    }

    fn break_off(&mut self, connection: Connection) {
        if let Some(mut inbox) = self.connections.remove(&connection) {
            wake(&mut inbox.waker);
        }
    }

    pub(super) fn segment(&mut self, from: IpAddr, bytes: &[u8]) {
        let Ok(Segment::Of { port, by_opener, what }) = quorate_wire::decode(bytes) else {
            return self.forget(from);
        };
        let connection = Connection { peer: from, port, is_opener: !by_opener };
        if let Part::Open { to } = what {
            let Some(listener) = self.listening.get_mut(&to) else {
                return self.part(connection, Part::Refused);
            };
            listener.waiting.push_back(connection);
            wake(&mut listener.waker);
            let inbox = Inbox { is_accepted: true, ..Inbox::default() };
            self.connections.insert(connection, inbox);
            return self.part(connection, Part::Accepted);
        }
        let Some(inbox) = self.connections.get_mut(&connection) else {
            if let Part::Data(_) = what {
                self.part(connection, Part::Refused);
            }
            return;
        };
        match what {
            Part::Data(data) => inbox.data.push_back(data),
            Part::End => inbox.has_ended = true,
            Part::Accepted => inbox.is_accepted = true,
            Part::Refused | Part::Open { .. } => return self.break_off(connection),
        }
        wake(&mut inbox.waker);
    }

    pub(super) fn datagram(&mut self, from: IpAddr, bytes: &[u8]) {
        let Ok(datagram) = quorate_wire::decode::<Datagram>(bytes) else { return };
        if let Some(port) = self.receiving.get_mut(&datagram.to)
            && port.waiting.len() < DATAGRAMS_MAX
        {
            port.waiting.push_back((SocketAddr::new(from, datagram.from), datagram.bytes));
            wake(&mut port.waker);
        }
    }

    /// Opens a connection, or says why that is impossible; pending while the machine does not answer.
    fn poll_open(&mut self, to: SocketAddr, cx: &Context<'_>) -> Poll<io::Result<Connection>> {
        let is_own = to.ip() == self.address;
        let peer = self.peers.entry(to.ip()).or_default();
        if peer.refuses {
            return Poll::Ready(Err(ErrorKind::ConnectionRefused.into()));
        }
        if !peer.is_reachable && !is_own {
            peer.waiting.push(cx.waker().clone());
            return Poll::Pending;
        }
        let connection = loop {
            let port = PORT_MIN + (entropy() % u64::from(PORT_MIN)) as u16;
            let connection = Connection { peer: to.ip(), port, is_opener: true };
            if !self.connections.contains_key(&connection) {
                break connection;
            }
        };
        self.connections.insert(connection, Inbox::default());
        self.part(connection, Part::Open { to: to.port() });
        Poll::Ready(Ok(connection))
    }
}

impl TcpStream {
    pub(crate) async fn connect(to: SocketAddr) -> io::Result<Self> {
        let Some(host) = SimulatedHost::current() else {
            return net::TcpStream::connect(to).await.map(Self::Real);
        };
        // A client then uses another node, and so meets the faults of the network.
        if to.ip() == host.lock().address {
            return Err(ErrorKind::ConnectionRefused.into());
        }
        Stream::connect(host, to).await.map(Self::Simulated)
    }
}

impl Stream {
    pub(super) async fn connect(host: SimulatedHost, to: SocketAddr) -> io::Result<Self> {
        let connection = poll_fn(|cx| host.lock().poll_open(to, cx)).await?;
        let stream = Self { host, connection };
        poll_fn(|cx| match stream.host.lock().connections.get_mut(&connection) {
            None => Poll::Ready(Err(io::Error::from(ErrorKind::ConnectionRefused))),
            Some(inbox) if inbox.is_accepted => Poll::Ready(Ok(())),
            Some(inbox) => {
                inbox.waker = Some(cx.waker().clone());
                Poll::Pending
            }
        })
        .await?;
        Ok(stream)
    }
}

/// Opens a connection from the simulated process of this thread; `None` on a real machine.
pub async fn connect_simulated(to: SocketAddr) -> Option<io::Result<quorate_tls::Stream>> {
    SimulatedHost::current()?;
    Some(match TcpStream::connect(to).await {
        Ok(TcpStream::Simulated(stream)) => Ok(quorate_tls::Stream::Simulated(Box::new(stream))),
        Ok(TcpStream::Real(stream)) => Ok(quorate_tls::Stream::Plain(stream)),
        Err(error) => Err(error),
    })
}

impl Port {
    pub(super) fn bind(host: SimulatedHost, wanted: SocketAddr, is_tcp: bool) -> io::Result<Self> {
        let mut state = host.lock();
        let address = SocketAddr::new(state.address, wanted.port());
        let port = wanted.port();
        let is_taken = if is_tcp {
            state.listening.contains_key(&port)
        } else {
            state.receiving.contains_key(&port)
        };
        if is_taken {
            return Err(ErrorKind::AddrInUse.into());
        }
        if is_tcp {
            state.listening.insert(port, Accepting::default());
        } else {
            state.receiving.insert(port, Receiving::default());
        }
        drop(state);
        Ok(Self { host, address, is_tcp })
    }

    pub(super) const fn address(&self) -> SocketAddr {
        self.address
    }

    pub(super) async fn accept(&self) -> (Stream, SocketAddr) {
        let connection = poll_fn(|cx| {
            let mut state = self.host.lock();
            let Some(accepting) = state.listening.get_mut(&self.address.port()) else {
                return Poll::Pending;
            };
            accepting.waker = Some(cx.waker().clone());
            accepting.waiting.pop_front().map_or(Poll::Pending, Poll::Ready)
        })
        .await;
        (
            Stream { host: self.host.clone(), connection },
            SocketAddr::new(connection.peer, connection.port),
        )
    }
}

impl Drop for Port {
    fn drop(&mut self) {
        let mut state = self.host.lock();
        let port = self.address.port();
        if self.is_tcp {
            let waiting = state.listening.remove(&port).map(|accepting| accepting.waiting);
            for unaccepted in waiting.unwrap_or_default() {
                state.break_off(unaccepted);
                state.part(unaccepted, Part::Refused);
            }
        } else {
            state.receiving.remove(&port);
        }
    }
}

impl TcpListener {
    pub(crate) async fn bind(address: SocketAddr) -> io::Result<Self> {
        match SimulatedHost::current() {
            Some(host) => Port::bind(host, address, true).map(Self::Simulated),
            None => net::TcpListener::bind(address).await.map(Self::Real),
        }
    }

    pub(crate) fn local_addr(&self) -> io::Result<SocketAddr> {
        match self {
            Self::Real(listener) => listener.local_addr(),
            Self::Simulated(port) => Ok(port.address),
        }
    }

    pub(crate) async fn accept(&self) -> io::Result<(TcpStream, SocketAddr)> {
        match self {
            Self::Real(listener) => {
                listener.accept().await.map(|(stream, from)| (TcpStream::Real(stream), from))
            }
            Self::Simulated(port) => {
                let (stream, from) = port.accept().await;
                Ok((TcpStream::Simulated(stream), from))
            }
        }
    }
}

impl UdpSocket {
    pub(crate) async fn bind(address: SocketAddr) -> io::Result<Self> {
        match SimulatedHost::current() {
            Some(host) => Port::bind(host, address, false).map(Self::Simulated),
            None => net::UdpSocket::bind(address).await.map(Self::Real),
        }
    }

    pub(crate) async fn writable(&self) -> io::Result<()> {
        match self {
            Self::Real(socket) => socket.writable().await,
            Self::Simulated(_) => Ok(()),
        }
    }

    pub(crate) fn try_send_to(&self, bytes: &[u8], to: SocketAddr) -> io::Result<usize> {
        let Port { host, address, .. } = match self {
            Self::Real(socket) => return socket.try_send_to(bytes, to),
            Self::Simulated(port) => port,
        };
        let from = address.port();
        let length = bytes.len();
        let datagram = Datagram { from, to: to.port(), bytes: Bytes::copy_from_slice(bytes) };
        let bytes = quorate_wire::encode(&datagram).map_err(io::Error::other)?;
        host.lock().sent.push(Sent::Datagram { to: to.ip(), bytes });
        Ok(length)
    }

    pub(crate) async fn recv_from(&self, buffer: &mut [u8]) -> io::Result<(usize, SocketAddr)> {
        let Port { host, address, .. } = match self {
            Self::Real(socket) => return socket.recv_from(buffer).await,
            Self::Simulated(port) => port,
        };
        let (from, bytes) = poll_fn(|cx| {
            let mut state = host.lock();
            let Some(receiving) = state.receiving.get_mut(&address.port()) else {
                return Poll::Pending;
            };
            receiving.waker = Some(cx.waker().clone());
            receiving.waiting.pop_front().map_or(Poll::Pending, Poll::Ready)
        })
        .await;
        let length = bytes.len().min(buffer.len());
        buffer[..length].copy_from_slice(&bytes[..length]);
        Ok((length, from))
    }
}

impl AsyncRead for Stream {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let mut state = self.host.lock();
        let Some(inbox) = state.connections.get_mut(&self.connection) else {
            return Poll::Ready(Err(ErrorKind::ConnectionReset.into()));
        };
        let before = buffer.filled().len();
        while let Some(data) = inbox.data.front_mut()
            && buffer.remaining() > 0
        {
            let length = data.len().min(buffer.remaining());
            buffer.put_slice(&data[..length]);
            data.advance(length);
            if data.is_empty() {
                inbox.data.pop_front();
            }
        }
        if buffer.filled().len() > before || buffer.remaining() == 0 || inbox.has_ended {
            return Poll::Ready(Ok(()));
        }
        inbox.waker = Some(cx.waker().clone());
        Poll::Pending
    }
}

impl AsyncWrite for Stream {
    fn poll_write(
        self: Pin<&mut Self>,
        _: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let mut state = self.host.lock();
        if !state.connections.contains_key(&self.connection) {
            return Poll::Ready(Err(ErrorKind::ConnectionReset.into()));
        }
        state.part(self.connection, Part::Data(Bytes::copy_from_slice(bytes)));
        Poll::Ready(Ok(bytes.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.host.lock().part(self.connection, Part::End);
        Poll::Ready(Ok(()))
    }
}

impl Drop for Stream {
    fn drop(&mut self) {
        let mut state = self.host.lock();
        if state.connections.remove(&self.connection).is_some() {
            state.part(self.connection, Part::End);
        }
    }
}
