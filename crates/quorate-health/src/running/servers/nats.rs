//! NATS: "Client Protocol", message `INFO`, which the server sends first.
//!
//! A server with too many clients sends `INFO`, too, and then an error. So the check ends its side of the
//! connection, and reads until the server does the same. A login would leave an entry in the server's log.

use std::io;
use std::time::Duration;

use tokio::io::AsyncWriteExt as _;
use tokio::time::timeout;

use super::{Stream, not_a, read_line};
use crate::status::Finding;

pub(super) async fn check(stream: &mut Stream) -> io::Result<Finding> {
    let greeting = read_line(stream).await?;
    if !greeting.starts_with("INFO ") {
        let is_refused = greeting.starts_with("-ERR");
        return Ok(if is_refused { Finding::degraded(greeting) } else { not_a("NATS") });
    }
    stream.shutdown().await?;
    Ok(match timeout(END_WITHIN, read_line(stream)).await {
        Ok(Ok(error)) if error.starts_with("-ERR") => Finding::degraded(error),
        _ => Finding::healthy(),
    })
}

/// A proxy may keep the connection open.
const END_WITHIN: Duration = Duration::from_millis(200);
