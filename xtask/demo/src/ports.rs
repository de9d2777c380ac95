//! Ports for the nodes, which stay free while a node is down.

use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener, UdpSocket};
use std::ops::Range;

/// Below the ephemeral ports of common systems, so that no outgoing connection takes the port of a node that is down.
const PORTS: Range<u16> = 15_000..30_000;
const BLOCK: u16 = 100;

/// A block of ports of 127.0.0.1. Like the tests, the demo claims its block by listening on the first port.
pub(crate) struct Ports {
    _claim: TcpListener,
    unused: Range<u16>,
}

impl Ports {
    /// Claims the first block that no other demo or test has.
    pub(crate) fn claim() -> io::Result<Self> {
        let claimed = PORTS.step_by(BLOCK.into()).find_map(|first| {
            let claim = TcpListener::bind((Ipv4Addr::LOCALHOST, first)).ok()?;
            Some(Self { _claim: claim, unused: first + 1..first + BLOCK })
        });
        claimed.ok_or_else(none_free)
    }

    /// Returns an address that is free for both TCP and UDP.
    pub(crate) fn take(&mut self) -> io::Result<SocketAddr> {
        let is_free = |address: &SocketAddr| {
            TcpListener::bind(address).is_ok() && UdpSocket::bind(address).is_ok()
        };
        let address = |port| SocketAddr::from((Ipv4Addr::LOCALHOST, port));
        self.unused.by_ref().map(address).find(is_free).ok_or_else(none_free)
    }
}

fn none_free() -> io::Error {
    io::Error::other(format!("too few ports from {} to {} are free", PORTS.start, PORTS.end))
}
