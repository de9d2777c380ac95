//! Captures the output of a command.

use std::process::Stdio;

use tokio::io::{AsyncRead, AsyncReadExt as _};

/// The beginning and the end of the text that a command writes to a pipe.
pub(super) struct CommandOutput<P> {
    /// `None` once all processes have closed it.
    pipe: Option<P>,
    first: Vec<u8>,
    last: Vec<u8>,
}

impl<P> From<Option<P>> for CommandOutput<P> {
    fn from(pipe: Option<P>) -> Self {
        Self { pipe, first: Vec::new(), last: Vec::new() }
    }
}

impl<P: AsyncRead + Unpin> CommandOutput<P> {
    /// Reads to the end. Otherwise a command with a long output would wait for its reader, or fail.
    ///
    /// Cancel safe: the next call continues where this one stopped.
    pub(super) async fn read(&mut self) {
        let mut part = [0; 4_096];
        while let Some(pipe) = &mut self.pipe {
            let Ok(length @ 1..) = pipe.read(&mut part).await else {
                self.pipe = None;
                return;
            };
            let part = &part[..length];
            self.first.extend(&part[..length.min(LINE_MAX - self.first.len())]);
            self.last.extend(part);
            self.last.drain(..self.last.len().saturating_sub(LINE_MAX));
        }
    }

    /// The first line that is not empty.
    pub(super) fn first_line(&self) -> String {
        lines(&self.first).into_iter().next().unwrap_or_default()
    }

    /// The last line that is not empty. `systemctl` names the reason in the line before `See ..`.
    pub(super) fn last_line(&self) -> String {
        let mut lines = lines(&self.last);
        lines.pop_if(|last| last.starts_with("See "));
        lines.pop().unwrap_or_default()
    }

    /// The pipe, if a process may still write to it.
    pub(super) fn take_open(&mut self) -> Option<Stdio>
    where
        P: TryInto<Stdio>,
    {
        self.pipe.take()?.try_into().ok()
    }
}

/// All lines that are not empty. A program that shows its progress ends each of them with `\r`.
fn lines(text: &[u8]) -> Vec<String> {
    let text = String::from_utf8_lossy(text);
    let lines = text.split(['\n', '\r']).map(str::trim);
    lines.filter(|line| !line.is_empty()).map(str::to_owned).collect()
}

/// How much of the beginning and of the end is kept, in bytes.
const LINE_MAX: usize = 1_024;
