//! Opens the socket to a node: name resolution, TCP, TLS, and the node's greeting.

use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use quorate_tls::Stream;
use quorate_wire::{ClientGreeting, FrameDecoder, FrameError, FrameKind};
use tokio::io::AsyncReadExt as _;
use tokio::net::{TcpStream, lookup_host};
use tokio::time::timeout;

use crate::error::DialError;

/// Connects to a node, with TLS if CAs are configured.
pub(crate) async fn connect(address: &str, tls_ca: Option<&Path>) -> Result<Stream, DialError> {
    #[cfg(feature = "simulated")]
    if let Ok(address) = address.parse()
        && let Some(connected) = quorate_tokio::connect_simulated(address).await
    {
        return connected.map_err(DialError::from);
    }
    let stream = dial(address).await?;
    quorate_core::descriptors::note(&stream);
    stream.set_nodelay(true)?;
    crate::platform::limit_unsent_data(&stream);
    let Some(file) = tls_ca else { return Ok(Stream::Plain(stream)) };
    let secured = quorate_tls::connect(file, stream).await;
    secured.map_err(|error| DialError::Tls(error.to_string()))
}

/// Connects to the first address of `name` that accepts a connection. Each address gets a share of the time.
async fn dial(name: &str) -> Result<TcpStream, DialError> {
    let found = lookup_host(name).await.map_err(|_| DialError::NoAddress)?;
    let found: Vec<SocketAddr> = found.collect();
    let each = CONNECT_MAX / u32::try_from(found.len().max(1)).unwrap_or(u32::MAX);
    let mut dialled = Err(DialError::NoAddress);
    let last = found.len().saturating_sub(1);
    for (index, address) in found.into_iter().enumerate() {
        let wait = if index == last { CONNECT_MAX } else { each };
        dialled = match timeout(wait, TcpStream::connect(address)).await {
            Ok(stream) => stream.map_err(DialError::from),
            Err(_) => Err(DialError::NoAnswer),
        };
        if dialled.is_ok() {
            break;
        }
    }
    dialled
}

/// Reads the node's reply to the client's hello.
pub(crate) async fn greeting(
    stream: &mut Stream,
    decoder: &mut FrameDecoder,
) -> Result<ClientGreeting, DialError> {
    loop {
        match decoder.next_frame() {
            Ok(Some(frame)) if frame.head.kind == FrameKind::Client => {
                return frame.read().map_err(|_| DialError::NoNode);
            }
            Err(FrameError::Tls) => return Err(DialError::NeedsTls),
            Ok(Some(_)) | Err(_) => return Err(DialError::NoNode),
            Ok(None) => {}
        }
        if stream.read_buf(&mut decoder.space()).await? == 0 {
            return Err(DialError::NoNode);
        }
    }
}

/// The time limit for all addresses of a name. The rest of `DIAL_MAX` is for the handshake.
const CONNECT_MAX: Duration = Duration::from_millis(1_500);
