//! The service's own sockets.

use std::io;
use std::net::SocketAddr;

use quorate_sim_engine::Seat;
use quorate_tokio::SimulatedListener;
pub use quorate_tokio::SimulatedStream as Stream;

use super::Me;
use super::host::address;
use super::subscriber::Log;
use super::world::{CONNECTIONS, CONNECTS};

/// A TCP port of a simulated process. With the feature `axum`, you can pass it to `axum::serve`.
#[derive(Debug)]
pub struct Listener(SimulatedListener);

impl<S> Me<S> {
    /// Listens on `port`, like `TcpListener::bind`. Connections suffer the same partitions, delays and resets as the nodes.
    ///
    /// # Errors
    ///
    /// `AddrInUse` if the port is taken.
    pub fn listen(&self, port: u16) -> io::Result<Listener> {
        self.setting.host.listen(port).map(Listener)
    }

    /// Connects to `port` of the process with the [index](Self::index) `peer`, like `TcpStream::connect`. It waits for as
    /// long as the peer is unreachable, so add a timeout.
    ///
    /// # Errors
    ///
    /// `ConnectionRefused`, or `HostUnreachable` if there is no such process.
    pub async fn connect(&self, peer: usize, port: u16) -> io::Result<Stream> {
        Log::count(CONNECTS);
        let seat = u8::try_from(peer)
            .ok()
            .filter(|seat| *seat < self.setting.shape.seats())
            .ok_or(io::ErrorKind::HostUnreachable)?;
        let stream = self.setting.host.connect(SocketAddr::new(address(Seat(seat)), port)).await?;
        Log::count(CONNECTIONS);
        Ok(stream)
    }
}

impl Listener {
    /// Waits for the next connection, and returns it with the peer's address. This method is cancel safe.
    pub async fn accept(&self) -> (Stream, SocketAddr) {
        self.0.accept().await
    }

    /// The address of this port.
    #[must_use]
    pub const fn address(&self) -> SocketAddr {
        self.0.address()
    }
}

#[cfg(feature = "axum")]
impl axum::serve::Listener for Listener {
    type Io = Stream;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (Stream, SocketAddr) {
        self.0.accept().await
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        Ok(self.address())
    }
}
