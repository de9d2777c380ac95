//! The socket options that differ between operating systems.

use tokio::net::TcpStream;

/// Limits the unsent bytes in the kernel: they count as sent, and pings wait behind them.
#[cfg(any(target_os = "linux", target_os = "android"))]
pub(crate) fn limit_unsent_data(stream: &TcpStream) {
    const UNSENT_MAX: u32 = 64 << 10;
    let _ = socket2::SockRef::from(stream).set_tcp_notsent_lowat(UNSENT_MAX);
}

/// Other systems keep their defaults.
#[cfg(not(any(target_os = "linux", target_os = "android")))]
pub(crate) const fn limit_unsent_data(_: &TcpStream) {}
