//! A write timeout against clients that do not read their responses.

use std::future::Future as _;
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Sleep, sleep};

/// Wraps a connection, and fails its writes if the client reads too slowly. Without this limit a
/// client that never reads would occupy the connection and the memory of the response forever.
pub(super) struct WriteTimeout<S> {
    stream: S,
    /// How long the client may take to read [`PIECE_BYTES`], or the rest of the response.
    piece_max: Duration,
    /// Starts when the socket's send buffer becomes full.
    expiry: Option<Pin<Box<Sleep>>>,
    /// Bytes that the client has read since then.
    taken: usize,
}

impl<S> WriteTimeout<S> {
    pub(super) const fn new(stream: S, piece_max: Duration) -> Self {
        Self { stream, piece_max, expiry: None, taken: 0 }
    }

    fn check_progress(
        &mut self,
        cx: &mut Context<'_>,
        written: Poll<io::Result<usize>>,
    ) -> Poll<io::Result<usize>> {
        match written {
            Poll::Ready(Ok(bytes)) => {
                self.taken += bytes;
                if self.taken >= PIECE_BYTES {
                    self.reset();
                }
                written
            }
            Poll::Ready(Err(_)) => written,
            Poll::Pending => {
                let expiry = self.expiry.get_or_insert_with(|| Box::pin(sleep(self.piece_max)));
                expiry.as_mut().poll(cx).map(|()| Err(io::ErrorKind::TimedOut.into()))
            }
        }
    }

    fn reset(&mut self) {
        self.expiry = None;
        self.taken = 0;
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for WriteTimeout<S> {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().stream).poll_read(cx, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for WriteTimeout<S> {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        let written = Pin::new(&mut this.stream).poll_write(cx, bytes);
        this.check_progress(cx, written)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        let written = Pin::new(&mut this.stream).poll_write_vectored(cx, parts);
        this.check_progress(cx, written)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    /// Called after the whole response has been written, which ends the timeout.
    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        this.reset();
        Pin::new(&mut this.stream).poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().stream).poll_shutdown(cx)
    }
}

const PIECE_BYTES: usize = 256 << 10;

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, duplex};

    use super::*;

    const LONG: Duration = Duration::from_secs(3_600);

    #[tokio::test]
    async fn a_connection_whose_client_does_not_read_times_out() {
        let (node, _client) = duplex(64);
        let mut node = WriteTimeout::new(node, Duration::from_millis(1));
        let error = node.write_all(&[7; 65]).await.unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::TimedOut);
    }

    #[tokio::test]
    async fn the_timeout_restarts_with_each_piece_that_the_client_reads() {
        let (node, mut client) = duplex(64);
        let mut node = WriteTimeout::new(node, LONG);
        let answer = vec![7; PIECE_BYTES + 64];
        let mut read = vec![0; PIECE_BYTES + 64];
        let reading = client.read_exact(&mut read);
        let (written, taken) = tokio::join!(node.write_all(&answer), reading);
        written.unwrap();
        taken.unwrap();
        // The socket was full at times, and each piece that the client read reset the timeout.
        assert!(node.taken < PIECE_BYTES);
        node.flush().await.unwrap();
        assert!(node.expiry.is_none());
    }
}
