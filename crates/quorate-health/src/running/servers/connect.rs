//! Connects to a server under any of the addresses of its name.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::timeout;

/// Connects to the first address that responds. The next address is tried after an error, and also after a pause,
/// because a host that is down does not respond at all.
pub(super) async fn connect(addresses: Vec<SocketAddr>) -> io::Result<TcpStream> {
    let mut attempts = JoinSet::new();
    let mut waiting = addresses.into_iter();
    let mut failed = io::Error::new(io::ErrorKind::NotFound, "the name has no address");
    loop {
        if let Some(address) = waiting.next() {
            attempts.spawn(TcpStream::connect(address));
        }
        let pause = if waiting.len() > 0 { NEXT_AFTER } else { Duration::MAX };
        match timeout(pause, attempts.join_next()).await {
            Ok(Some(Ok(Ok(stream)))) => return Ok(stream),
            Ok(Some(Ok(Err(error)))) => failed = error,
            Ok(None) => return Err(failed),
            // Still connecting.
            Ok(Some(Err(_))) | Err(_) => {}
        }
    }
}

/// The "Connection Attempt Delay" of RFC 8305, section 8.
const NEXT_AFTER: Duration = Duration::from_millis(250);

#[cfg(test)]
mod tests {
    use tokio::net::{TcpListener, TcpSocket};

    use super::*;

    #[tokio::test]
    async fn one_of_several_addresses_is_enough() {
        let here = "127.0.0.1:0".parse().unwrap();
        // Its queue has room for one connection, so the system does not answer the next one.
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind(here).unwrap();
        let full = socket.listen(0).unwrap();
        let silent = full.local_addr().unwrap();
        let _first = TcpStream::connect(silent).await.unwrap();
        // This port refuses connections, and no other test can take it while it is bound.
        let not_listening = TcpSocket::new_v4().unwrap();
        not_listening.bind(here).unwrap();
        let closed = not_listening.local_addr().unwrap();
        let server = TcpListener::bind(here).await.unwrap();
        let open = server.local_addr().unwrap();
        for addresses in [vec![open], vec![closed, open], vec![silent, closed, open]] {
            // The system gives up on a silent address after some minutes.
            let connected = timeout(Duration::from_secs(60), connect(addresses)).await;
            assert_eq!(connected.unwrap().unwrap().peer_addr().unwrap(), open);
        }
        let refused = connect(vec![closed]).await.unwrap_err();
        assert_eq!(refused.kind(), io::ErrorKind::ConnectionRefused);
        assert_eq!(connect(Vec::new()).await.unwrap_err().kind(), io::ErrorKind::NotFound);
    }
}
