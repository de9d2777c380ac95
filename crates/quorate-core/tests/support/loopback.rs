//! Loopback addresses that belong to one test. The tests of several crates include this file.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicU16, Ordering};

/// An address that no other test uses, so it can be announced before it is bound, and bound again after a restart.
///
/// A port that the system has chosen can't be used in that way: once it is released, any other socket may get it. The
/// IP address contains the process ID, because test programs run side by side.
pub(crate) fn own_address() -> SocketAddr {
    /// Below the ephemeral ports, which outgoing connections take.
    const FIRST_PORT: u16 = 14_000;
    static CALLS: AtomicU16 = AtomicU16::new(0);

    let [.., high, middle, low] = std::process::id().to_be_bytes();
    // Linux has process IDs of up to 22 bits. The offset keeps clear of 127.0.0.1.
    let ip = [127, 64 + high % 64, middle, low];
    SocketAddr::from((ip, FIRST_PORT + CALLS.fetch_add(1, Ordering::Relaxed)))
}
