//! TLS between the TCP connection and the first frame, if it is configured.

use std::io;
use std::net::SocketAddr;

use quorate_tls::{Stream, reason};
use tokio::io::{AsyncWrite, AsyncWriteExt as _};

use super::Shared;
use super::framing::End;
use crate::net::TcpStream;

impl Shared {
    /// The stream over a connection that the other side dialled.
    pub(crate) async fn secure_accepted(&self, connection: TcpStream) -> Result<Stream, End> {
        #[cfg(feature = "simulated")]
        let connection = match connection {
            TcpStream::Real(connection) => connection,
            TcpStream::Simulated(stream) => return Ok(Stream::Simulated(Box::new(stream))),
        };
        match &self.tls {
            Some(tls) => tls.accept(connection).await.map_err(|error| ended(&error)),
            None => Ok(Stream::Plain(connection)),
        }
    }

    /// The stream over a connection to `at` that this node dialled.
    pub(crate) async fn secure_dialled(
        &self,
        connection: TcpStream,
        at: SocketAddr,
    ) -> Option<Stream> {
        #[cfg(feature = "simulated")]
        let connection = match connection {
            TcpStream::Real(connection) => connection,
            TcpStream::Simulated(stream) => return Some(Stream::Simulated(Box::new(stream))),
        };
        let Some(tls) = &self.tls else { return Some(Stream::Plain(connection)) };
        match tls.connect(connection).await {
            Ok(stream) => Some(stream),
            Err(error) => {
                // A node without TLS closes the connection without an answer.
                self.reject(at, reason(&error).unwrap_or("no_tls"));
                None
            }
        }
    }
}

/// Why a connection ended. A TLS error has a specific reason; any other error counts as a closed
/// connection.
pub(crate) fn ended(error: &io::Error) -> End {
    reason(error).map_or(End::Closed, End::Broken)
}

/// Sends all `bytes`. With TLS, a write without a flush may leave some of them buffered.
pub(crate) async fn send(to: &mut (impl AsyncWrite + Unpin), bytes: &[u8]) -> io::Result<()> {
    to.write_all(bytes).await?;
    to.flush().await
}
