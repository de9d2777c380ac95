//! The sockets of a simulated service itself, on the network that its node uses.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};

use super::SimulatedHost;
use super::sockets::{Port, Stream};

/// A TCP port of a simulated machine.
#[derive(Debug)]
pub struct SimulatedListener(Port);

impl SimulatedHost {
    /// Listens on `port`.
    ///
    /// # Errors
    ///
    /// `AddrInUse`.
    pub fn listen(&self, port: u16) -> io::Result<SimulatedListener> {
        Port::bind(self.clone(), (Ipv4Addr::UNSPECIFIED, port).into(), true).map(SimulatedListener)
    }

    /// Connects to a port of any machine, including this one. It waits while the machine is unreachable.
    ///
    /// # Errors
    ///
    /// `ConnectionRefused`.
    pub async fn connect(&self, to: SocketAddr) -> io::Result<Stream> {
        Stream::connect(self.clone(), to).await
    }
}

impl SimulatedListener {
    /// The next connection, and its origin.
    pub async fn accept(&self) -> (Stream, SocketAddr) {
        self.0.accept().await
    }

    /// The address of this port.
    #[must_use]
    pub const fn address(&self) -> SocketAddr {
        self.0.address()
    }
}
