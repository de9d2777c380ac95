//! Receives UDP datagrams, checks them and delivers their packets.

use std::sync::Arc;
use std::time::Duration;

use crate::net::UdpSocket;
use crate::transport::socket::canonical;
use crate::transport::stats::count;
use crate::transport::{Shared, TransportEvent};

/// Reads datagrams until the transport is dropped.
pub(crate) async fn receive(shared: Arc<Shared>, socket: Arc<UdpSocket>) {
    let mut buffer = vec![0; DATAGRAM_BYTES_MAX];
    loop {
        let Ok((len, from)) = socket.recv_from(&mut buffer).await else {
            // Usually the error belongs to an earlier datagram that could not be delivered. The
            // pause prevents a busy loop if the error persists.
            tokio::time::sleep(ERROR_PAUSE).await;
            continue;
        };
        let from = canonical(from);
        match shared.packets.read_datagram(&buffer[..len]) {
            Ok(bytes) => {
                count(&shared.counters.datagrams_received, 1);
                count(&shared.counters.datagram_bytes_received, len);
                shared.deliver_packet(TransportEvent::Datagram { from, bytes });
            }
            Err(why) => shared.reject(from, why),
        }
    }
}

/// The largest possible datagram, in bytes.
const DATAGRAM_BYTES_MAX: usize = 1 << 16;

const ERROR_PAUSE: Duration = Duration::from_millis(1);
