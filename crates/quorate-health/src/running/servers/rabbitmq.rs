//! RabbitMQ: AMQP 0-9-1, sections 4.2.2 "Protocol Header" and 4.2.3 "General Frame Format".
//!
//! RabbitMQ opens its port when it has started. While it starts, the connection is refused.

use std::io;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::{Stream, not_a};
use crate::status::Finding;

pub(super) async fn check(stream: &mut Stream) -> io::Result<Finding> {
    stream.write_all(b"AMQP\x00\x00\x09\x01").await?;
    // Type, channel and size of the frame, then class and method.
    let mut frame = [0; 11];
    stream.read_exact(&mut frame).await?;
    let is_method = frame[..3] == [1, 0, 0];
    let is_connection_start = frame[7..] == [0, 10, 0, 10];
    Ok(if is_method && is_connection_start { Finding::healthy() } else { not_a("RabbitMQ") })
}
