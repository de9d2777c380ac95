//! Wrappers that tell a connection's [`Activity`] when a response has been sent completely.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use axum::body::Body;
use bytes::Bytes;
use hyper::body::{Frame, SizeHint};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, ReadBuf, Take};

use super::connection_limit::Activity;
use super::oversized_head;

/// The body of a response, with a guard. hyper drops both after taking the last frame.
pub(super) struct TrackedBody<G> {
    body: Body,
    _guard: G,
}

impl<G> TrackedBody<G> {
    pub(super) const fn new(body: Body, guard: G) -> Self {
        Self { body, _guard: guard }
    }
}

impl<G: Unpin> hyper::body::Body for TrackedBody<G> {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        Pin::new(&mut self.get_mut().body).poll_frame(cx)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

/// Reports the end of a response when it is dropped.
pub(super) struct Responding(pub(super) Arc<Activity>);

impl Drop for Responding {
    fn drop(&mut self) {
        self.0.responded();
    }
}

/// The stream of a connection. hyper flushes it after writing all that it has buffered.
pub(super) struct TrackedStream<S> {
    stream: Take<S>,
    activity: Arc<Activity>,
    has_oversized_head: bool,
}

/// hyper enlarges its buffer of 8 KiB whenever a read fills it, and keeps it for as long as the connection is open.
const READ_MAX: u64 = (8 << 10) - 1;

impl<S: AsyncRead> TrackedStream<S> {
    pub(super) fn new(stream: S, activity: Arc<Activity>) -> Self {
        Self { stream: stream.take(READ_MAX), activity, has_oversized_head: false }
    }

    /// The stream, if hyper has tried to refuse an oversized request head on it.
    pub(super) fn with_oversized_head(self) -> Option<S> {
        self.has_oversized_head.then(|| self.stream.into_inner())
    }

    /// Fails instead of passing on hyper's empty refusal of an oversized head.
    fn check_output(&mut self, output: &[u8]) -> io::Result<()> {
        if oversized_head::is_refusal(output) && self.activity.is_idle() {
            self.has_oversized_head = true;
            return Err(io::ErrorKind::InvalidInput.into());
        }
        Ok(())
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for TrackedStream<S> {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        this.stream.set_limit(READ_MAX);
        Pin::new(&mut this.stream).poll_read(cx, buffer)
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncWrite for TrackedStream<S> {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        this.check_output(bytes)?;
        Pin::new(this.stream.get_mut()).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        if let Some(first) = parts.first() {
            this.check_output(first)?;
        }
        Pin::new(this.stream.get_mut()).poll_write_vectored(cx, parts)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.get_ref().is_write_vectored()
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        ready!(Pin::new(this.stream.get_mut()).poll_flush(cx))?;
        this.activity.flushed();
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(self.get_mut().stream.get_mut()).poll_shutdown(cx)
    }
}
