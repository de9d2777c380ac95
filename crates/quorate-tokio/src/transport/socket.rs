//! Binds the TCP and UDP sockets of a node and sets their socket options.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use quorate_core::descriptors;
use socket2::{SockRef, TcpKeepalive};

use crate::net::{TcpListener, TcpStream, UdpSocket};
use crate::platform;

/// Why a transport could not listen. Nothing is bound then.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum BindError {
    /// Another process uses the port.
    #[error(
        "{protocol} port {} on {} is in use: stop the process that holds it (`ss -lntup` names it), or choose another port",
        address.port(), address.ip()
    )]
    PortInUse {
        /// The requested address.
        address: SocketAddr,
        /// `TCP` or `UDP`.
        protocol: &'static str,
    },
    /// No network interface of this machine has the address.
    #[error(
        "this machine has no address {}: bind to one that it has, or to {} for all, and advertise the address that other nodes reach",
        address.ip(), if address.is_ipv6() { "[::]" } else { "0.0.0.0" }
    )]
    NoSuchAddress {
        /// The requested address.
        address: SocketAddr,
    },
    /// Ports below 1024 need special permission.
    #[error("no permission to listen on port {}: choose a port of 1024 or above", address.port())]
    NoPermission {
        /// The requested address.
        address: SocketAddr,
    },
    /// The cluster name and the advertised address do not fit into a handshake.
    #[error("cluster name and advertised address take more than 1 KiB together: shorten them")]
    NamesTooLong,
    /// Another error of the operating system.
    #[error("cannot listen on {address} ({protocol}): {source}")]
    Other {
        /// The requested address.
        address: SocketAddr,
        /// `TCP` or `UDP`.
        protocol: &'static str,
        /// The error of the operating system.
        source: io::Error,
    },
}

/// Binds only TCP.
pub(crate) async fn bind_tcp(address: SocketAddr) -> Result<TcpListener, BindError> {
    let tcp = match TcpListener::bind(address).await {
        Err(error) if let Some(other) = ipv4_instead(address, &error) => {
            TcpListener::bind(other).await
        }
        bound => bound,
    };
    let tcp = tcp.map_err(|e| explain(address, "TCP", e))?;
    #[cfg(feature = "simulated")]
    let TcpListener::Real(real) = &tcp else { return Ok(tcp) };
    #[cfg(not(feature = "simulated"))]
    let real = &tcp;
    descriptors::note(real);
    Ok(tcp)
}

/// What to bind after `address` has failed with `error`. `[::]` stands for all addresses, also on a machine without IPv6.
#[must_use]
pub fn ipv4_instead(address: SocketAddr, error: &io::Error) -> Option<SocketAddr> {
    let lacks_ipv6 =
        !matches!(error.kind(), io::ErrorKind::AddrInUse | io::ErrorKind::PermissionDenied);
    let all = SocketAddr::from((Ipv4Addr::UNSPECIFIED, address.port()));
    (address.ip() == Ipv6Addr::UNSPECIFIED && lacks_ipv6).then_some(all)
}

/// The address of a sender as others know it. A socket on `[::]` sees IPv4 addresses mapped into IPv6.
pub(crate) const fn canonical(mut from: SocketAddr) -> SocketAddr {
    from.set_ip(from.ip().to_canonical());
    from
}

async fn bind_udp(address: SocketAddr) -> io::Result<UdpSocket> {
    let udp = UdpSocket::bind(address).await?;
    #[cfg(feature = "simulated")]
    let UdpSocket::Real(real) = &udp else { return Ok(udp) };
    #[cfg(not(feature = "simulated"))]
    let real = &udp;
    descriptors::note(real);
    Ok(udp)
}

/// Binds TCP and UDP to the same port. For port 0, tries until a port is free for both.
pub(crate) async fn bind_both(address: SocketAddr) -> Result<(TcpListener, UdpSocket), BindError> {
    let mut tries = 32;
    loop {
        let tcp = bind_tcp(address).await?;
        let bound = tcp.local_addr().map_err(|e| explain(address, "TCP", e))?;
        match bind_udp(bound).await {
            Ok(udp) => return Ok((tcp, udp)),
            Err(e) if address.port() == 0 && e.kind() == io::ErrorKind::AddrInUse && tries > 1 => {
                tries -= 1;
            }
            Err(e) => return Err(explain(bound, "UDP", e)),
        }
    }
}

fn explain(address: SocketAddr, protocol: &'static str, source: io::Error) -> BindError {
    match source.kind() {
        io::ErrorKind::AddrInUse => BindError::PortInUse { address, protocol },
        io::ErrorKind::AddrNotAvailable => BindError::NoSuchAddress { address },
        io::ErrorKind::PermissionDenied => BindError::NoPermission { address },
        _ => BindError::Other { address, protocol, source },
    }
}

/// The limit of open files of this process. Incoming connections get about a third of it: if no
/// file can be opened, the journal cannot begin its next segment.
pub(crate) fn files_max() -> usize {
    platform::open_files_max().and_then(|files| files.try_into().ok()).unwrap_or(usize::MAX)
}

/// Sets the options of a connection on which we send.
///
/// - `TCP_NODELAY`: frames are combined into large writes already.
/// - A small limit for unsent data in the kernel, because an urgent message cannot overtake that
///   data.
/// - A time limit for unacknowledged data, and keepalive probes when there is none. Otherwise the
///   connection to a vanished host would stay open.
///
/// Not every system supports these options, so a failure is ignored.
pub(crate) fn tune_outbound(stream: &TcpStream, unacknowledged_max: Duration) -> io::Result<()> {
    #[cfg(feature = "simulated")]
    let TcpStream::Real(stream) = stream else { return Ok(()) };
    descriptors::note(stream);
    stream.set_nodelay(true)?;
    const PROBE_EVERY: Duration = Duration::from_secs(1);
    let socket = SockRef::from(stream);
    platform::limit_pending_data(&socket, unacknowledged_max);
    // The limit leaves time for several probes, because some may be lost.
    let silent = unacknowledged_max / 2;
    let probe = TcpKeepalive::new().with_time(silent).with_interval(PROBE_EVERY);
    let _ = socket.set_tcp_keepalive(&probe);
    Ok(())
}

/// Sets the options of a connection on which we only receive: keepalive probes close the connection
/// to a vanished host.
pub(crate) fn tune_inbound(stream: &TcpStream) -> io::Result<()> {
    #[cfg(feature = "simulated")]
    let TcpStream::Real(stream) = stream else { return Ok(()) };
    descriptors::note(stream);
    stream.set_nodelay(true)?;
    let probe = TcpKeepalive::new()
        .with_time(Duration::from_secs(30))
        .with_interval(Duration::from_secs(10));
    SockRef::from(stream).set_tcp_keepalive(&probe)
}
