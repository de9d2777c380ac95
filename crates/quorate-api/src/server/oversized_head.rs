//! Explains why a request head was refused. hyper refuses an oversized one by itself, but with an empty response.

use std::io;
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _, copy, sink};
use tokio::time::timeout;

use crate::http::problem::Problem;

/// The largest request head, in bytes.
pub(super) const HEAD_MAX: usize = 64 << 10;

/// hyper's limit, which is costly to raise.
const HEADERS_MAX: usize = 100;

/// How long the rest of the request is read, because a client that is still sending would miss the response.
const DRAIN_MAX: Duration = Duration::from_secs(5);

/// Whether `output`, which answers no request, begins hyper's refusal of an oversized head.
pub(super) fn is_refusal(output: &[u8]) -> bool {
    matches!(output.get(..12), Some(b"HTTP/1.1 414" | b"HTTP/1.1 431"))
}

/// Sends a problem in place of that refusal, and closes the connection.
pub(super) async fn explain(mut stream: impl AsyncRead + AsyncWrite + Unpin) -> io::Result<()> {
    let body = Problem::head_too_large(HEAD_MAX, HEADERS_MAX).to_json();
    let head = format!(
        "HTTP/1.1 431 Request Header Fields Too Large\r\ncontent-type: application/problem+json\r\n\
         content-length: {}\r\nconnection: close\r\n\r\n",
        body.len()
    );
    stream.write_all(&[head.as_bytes(), &body].concat()).await?;
    stream.shutdown().await?;
    timeout(DRAIN_MAX, copy(&mut stream, &mut sink())).await??;
    Ok(())
}
