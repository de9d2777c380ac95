//! What `quorated` and the supervisor tell each other, as lines of JSON on a socket.

use std::io::{self, BufRead as _, BufReader, ErrorKind, Write as _};
use std::os::unix::net::UnixStream;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// What the supervisor should do with the program, from the least to the most urgent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum ProgramOrder {
    /// Let it run.
    Run,
    /// Give it the stop timeout to exit, while the lease lasts.
    Stop,
    /// Stop it as quickly as after the loss of the role.
    Abort,
}

/// `quorated` repeats this all the time, so a lost one does no harm.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Instruction {
    pub(super) order: ProgramOrder,
    /// When the role is lost unless it is extended, on the boot clock.
    pub(super) until_nanos: u64,
}

/// What has happened to the program.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Report {
    /// It has exited by itself with this code.
    Exited(i32),
    /// The stop command has exited with this code, which isn't 0.
    StopFailed(i32),
    /// The stop command was killed, because its time was up.
    StopTimedOut,
    /// The program has outlasted the first step of the stop sequence, so all its processes get SIGTERM.
    Overdue,
    /// Its processes get SIGKILL.
    Killed,
    /// One of them runs as another user, and can't be signalled.
    Denied,
    /// All of them have exited.
    Ended {
        /// `false` if the last run of the stop command failed.
        is_clean: bool,
    },
}

/// One end of the socket. No call blocks.
#[derive(Debug)]
pub(super) struct Channel {
    socket: BufReader<UnixStream>,
    line: String,
    is_closed: bool,
}

impl Channel {
    pub(super) fn new(socket: UnixStream) -> io::Result<Self> {
        socket.set_nonblocking(true)?;
        Ok(Self { socket: BufReader::new(socket), line: String::new(), is_closed: false })
    }

    pub(super) fn send(&mut self, message: &impl Serialize) {
        if let Ok(text) = serde_json::to_string(message) {
            // An error means that the other process has exited or is stopped. A short write arrives whole or not at all.
            let _ = self.socket.get_mut().write_all(format!("{text}\n").as_bytes());
        }
    }

    /// The next message that has arrived.
    pub(super) fn receive<T: DeserializeOwned>(&mut self) -> Option<T> {
        match self.socket.read_line(&mut self.line) {
            Ok(1..) => return serde_json::from_str(&std::mem::take(&mut self.line)).ok(),
            Err(error) if error.kind() == ErrorKind::WouldBlock => {}
            Ok(0) | Err(_) => self.is_closed = true,
        }
        None
    }

    /// Whether the other end is closed, and all its messages were received.
    pub(super) const fn is_closed(&self) -> bool {
        self.is_closed
    }
}
