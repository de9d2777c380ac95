//! A connection with or without TLS.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;

/// A TCP connection with or without TLS. With TLS, writes may be buffered until you flush them.
#[derive(Debug)]
#[non_exhaustive]
pub enum Stream {
    /// Without TLS.
    Plain(TcpStream),
    /// With TLS, after the handshake.
    #[cfg(not(quorate_without_tls))]
    Tls(Box<tokio_rustls::TlsStream<TcpStream>>),
    /// A connection of a simulator, without TLS.
    #[cfg(feature = "simulated")]
    Simulated(Box<dyn SimulatedStream>),
}

/// A connection of a simulator.
#[cfg(feature = "simulated")]
pub trait SimulatedStream: AsyncRead + AsyncWrite + std::fmt::Debug + Send + Sync + Unpin {}

#[cfg(feature = "simulated")]
impl<T: AsyncRead + AsyncWrite + std::fmt::Debug + Send + Sync + Unpin> SimulatedStream for T {}

impl Stream {
    /// Whether the connection uses TLS.
    #[must_use]
    pub const fn is_encrypted(&self) -> bool {
        match self {
            Self::Plain(_) => false,
            #[cfg(not(quorate_without_tls))]
            Self::Tls(_) => true,
            #[cfg(feature = "simulated")]
            Self::Simulated(_) => false,
        }
    }

    /// Whether the other side may act as a node: it has presented a certificate, or the connection has
    /// no TLS.
    #[must_use]
    pub fn is_peer(&self) -> bool {
        match self {
            Self::Plain(_) => true,
            #[cfg(not(quorate_without_tls))]
            Self::Tls(stream) => stream.get_ref().1.peer_certificates().is_some(),
            #[cfg(feature = "simulated")]
            Self::Simulated(_) => true,
        }
    }
}

impl AsyncRead for Stream {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Plain(stream) => Pin::new(stream).poll_read(cx, buffer),
            #[cfg(not(quorate_without_tls))]
            Self::Tls(stream) => Pin::new(stream).poll_read(cx, buffer),
            #[cfg(feature = "simulated")]
            Self::Simulated(stream) => Pin::new(stream).poll_read(cx, buffer),
        }
    }
}

impl AsyncWrite for Stream {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            Self::Plain(stream) => Pin::new(stream).poll_write(cx, bytes),
            #[cfg(not(quorate_without_tls))]
            Self::Tls(stream) => Pin::new(stream).poll_write(cx, bytes),
            #[cfg(feature = "simulated")]
            Self::Simulated(stream) => Pin::new(stream).poll_write(cx, bytes),
        }
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Plain(stream) => Pin::new(stream).poll_flush(cx),
            #[cfg(not(quorate_without_tls))]
            Self::Tls(stream) => Pin::new(stream).poll_flush(cx),
            #[cfg(feature = "simulated")]
            Self::Simulated(stream) => Pin::new(stream).poll_flush(cx),
        }
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Plain(stream) => Pin::new(stream).poll_shutdown(cx),
            #[cfg(not(quorate_without_tls))]
            Self::Tls(stream) => Pin::new(stream).poll_shutdown(cx),
            #[cfg(feature = "simulated")]
            Self::Simulated(stream) => Pin::new(stream).poll_shutdown(cx),
        }
    }
}
