//! Tells when a command has ended with everything that it started.

use std::fs::File;
use std::io::{self, Read as _};
use std::path::PathBuf;
use std::process::Command;
use std::sync::mpsc::{Receiver, channel};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use tempfile::TempDir;

use crate::clock::wait_until;

/// A named pipe for a command that opens it for writing, as in `exec 3> PIPE`. All processes that the command
/// starts then hold it open, too.
#[derive(Debug)]
pub struct Witness {
    directory: TempDir,
    opened: Receiver<()>,
    reader: JoinHandle<io::Result<usize>>,
}

impl Witness {
    /// Creates the pipe.
    pub fn new() -> io::Result<Self> {
        let directory = tempfile::tempdir()?;
        let path = directory.path().join("pipe");
        Command::new("mkfifo").arg(&path).status()?;
        let (sender, opened) = channel();
        let reader = thread::spawn(move || {
            let mut pipe = File::open(path)?;
            // An error means that the test has ended.
            let _ = sender.send(());
            pipe.read_to_end(&mut Vec::new())
        });
        Ok(Self { directory, opened, reader })
    }

    /// The path of the pipe.
    #[must_use]
    pub fn path(&self) -> PathBuf {
        self.directory.path().join("pipe")
    }

    /// Waits up to `deadline` until the command has opened the pipe.
    #[must_use]
    pub fn has_started(&self, deadline: Duration) -> bool {
        self.opened.recv_timeout(deadline).is_ok()
    }

    /// Waits up to `deadline` until all processes of the command have ended.
    #[must_use]
    pub fn have_all_ended(&self, deadline: Duration) -> bool {
        wait_until(deadline, || self.reader.is_finished().then_some(())).is_some()
    }
}
