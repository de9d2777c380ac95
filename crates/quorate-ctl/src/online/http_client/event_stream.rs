//! Reads server-sent events.

use std::io::{self, BufRead};
use std::sync::mpsc::sync_channel;
use std::time::Duration;

use serde_json::Value;

/// An event with its id.
pub(crate) struct Received {
    pub(crate) id: String,
    /// `None` if it has only an id.
    pub(crate) event: Option<Value>,
}

/// The next event of a stream of server-sent events; `None` at its end.
pub(crate) fn next_event(lines: impl Iterator<Item = io::Result<String>>) -> Option<Received> {
    let mut id = None;
    let mut event = None;
    for line in lines {
        let line = line.ok()?;
        if let Some(text) = line.strip_prefix("id: ") {
            id = Some(text.to_owned());
        } else if let Some(text) = line.strip_prefix("data: ") {
            event = serde_json::from_str(text).ok();
        } else if line.is_empty()
            && let Some(id) = id.take()
        {
            return Some(Received { id, event });
        }
    }
    None
}

/// The lines of a stream, until it ends or its node falls silent.
///
/// The HTTP client can't limit the time of a single read, so a thread does the reading. It ends with the connection,
/// or with the first line that nobody waits for.
pub(crate) fn lines_until_silent(
    stream: impl BufRead + Send + 'static,
) -> impl Iterator<Item = io::Result<String>> {
    let (sender, lines) = sync_channel(16);
    std::thread::spawn(move || stream.lines().try_for_each(|line| sender.send(line)));
    std::iter::from_fn(move || lines.recv_timeout(SILENCE_MAX).ok())
}

/// A node sends a comment after 15 s without an event.
const SILENCE_MAX: Duration = Duration::from_secs(20);
