//! Redis: "Redis serialization protocol specification" and the command `PING`.

use std::io;

use tokio::io::AsyncWriteExt as _;

use super::{Stream, not_a, read_line};
use crate::status::Finding;

pub(super) async fn check(stream: &mut Stream) -> io::Result<Finding> {
    stream.write_all(b"*1\r\n$4\r\nPING\r\n").await?;
    let line = read_line(stream).await?;
    let Some(error) = line.strip_prefix('-') else {
        return Ok(if line == "+PONG" { Finding::healthy() } else { not_a("Redis") });
    };
    Ok(match error.split(' ').next().unwrap_or_default() {
        // The server asks for a password, or the default user may not send `PING`.
        "NOAUTH" | "NOPERM" => Finding::healthy(),
        // Loading its data, running a script, without its master, or unable to save.
        "LOADING" | "BUSY" | "MASTERDOWN" | "MISCONF" => Finding::degraded(error),
        _ if error.starts_with("ERR max number of clients") => Finding::degraded(error),
        _ => Finding::unhealthy(error),
    })
}
