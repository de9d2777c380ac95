//! Free ports for test processes.

use std::io;
use std::net::{Ipv4Addr, TcpListener};
use std::ops::Range;
use std::sync::{Mutex, PoisonError};

use tokio::net::TcpSocket;

/// Below the ephemeral ports of common systems, so that no outgoing connection takes a port before its use.
const PORTS: Range<u16> = 15_000..30_000;
const BLOCK: u16 = 100;

/// A port of 127.0.0.1 on which nobody listens. No test process gets it again while this one runs.
///
/// # Panics
///
/// If no port is free.
#[must_use]
pub fn free_port() -> u16 {
    static UNUSED: Mutex<Range<u16>> = Mutex::new(0..0);
    let mut unused = UNUSED.lock().unwrap_or_else(PoisonError::into_inner);
    loop {
        match unused.find(|port| probe(*port).is_ok()) {
            Some(port) => return port,
            None => *unused = claim_block().expect("a block of ports is free"),
        }
    }
}

/// Claims a block of ports for this process, by listening on the first one until the process exits.
fn claim_block() -> Option<Range<u16>> {
    PORTS.step_by(BLOCK.into()).find_map(|first| {
        std::mem::forget(TcpListener::bind((Ipv4Addr::LOCALHOST, first)).ok()?);
        Some(first + 1..first + BLOCK)
    })
}

/// Binds `port` without listening, which fails if somebody listens there.
///
/// Between `fork` and `exec`, a child of another thread holds a copy of every socket, so the probe can outlive its
/// owner. It must therefore not keep anybody from using the port, as a listener or a UDP socket would.
fn probe(port: u16) -> io::Result<TcpSocket> {
    let socket = TcpSocket::new_v4()?;
    socket.set_reuseaddr(true)?;
    socket.bind((Ipv4Addr::LOCALHOST, port).into())?;
    Ok(socket)
}

#[cfg(test)]
mod tests {
    use std::net::UdpSocket;

    use super::*;

    #[test]
    fn a_probe_detects_a_listener_and_does_not_block_one() {
        let address = (Ipv4Addr::LOCALHOST, free_port());
        let _inherited = probe(address.1).unwrap();
        let _sockets = (TcpListener::bind(address).unwrap(), UdpSocket::bind(address).unwrap());
        assert!(probe(address.1).is_err());
    }
}
