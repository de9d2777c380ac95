//! Tells the supervisor of a locked command how long the lock is guaranteed to be held, through a pipe.

use std::fs::File;
use std::io::{self, BufRead as _, BufReader, PipeReader, PipeWriter, Write as _};
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::thread;
use std::time::Duration;

use quorate_core::{BootClock, Clock as _, Instant};
use rustix::io::{FdFlags, fcntl_setfd, ioctl_fionbio};

/// The lock holder's end of the pipe.
#[derive(Debug)]
pub struct LockDeadline(PipeWriter);

impl LockDeadline {
    /// Also returns the end for the next child process, which inherits it.
    pub fn new() -> io::Result<(Self, PipeReader)> {
        let (reader, writer) = io::pipe()?;
        fcntl_setfd(&reader, FdFlags::empty())?;
        ioctl_fionbio(&writer, true)?;
        Ok((Self(writer), reader))
    }

    /// The command must end before `until`.
    pub fn set(&mut self, until: Instant) {
        // An error means that the supervisor has exited or is stopped. A single write arrives whole or not at all.
        let _ = self.0.write_all(format!("{}\n", until.as_nanos()).as_bytes());
    }
}

/// Calls `end` when the deadline has come, or when the holder of the lock has died. This works even while the
/// holder hangs or is stopped.
pub(crate) fn at_deadline(number: i32, end: impl FnOnce() + Send + 'static) -> io::Result<()> {
    let lines = BufReader::new(File::open(format!("/dev/fd/{number}"))?).lines();
    let (sender, deadlines) = channel();
    thread::spawn(move || {
        for line in lines.map_while(Result::ok) {
            let Ok(nanos) = line.parse() else { continue };
            if sender.send(Instant::from_nanos(nanos)).is_err() {
                break;
            }
        }
    });
    thread::spawn(move || {
        let mut until = deadlines.recv().unwrap_or(Instant::ZERO);
        while BootClock.now() < until {
            match deadlines.recv_timeout(POLL.min(until.since(BootClock.now()))) {
                Ok(next) => until = next,
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => break,
            }
        }
        end();
    });
    Ok(())
}

/// The deadline is polled, because the channel's clock stops while the machine sleeps.
const POLL: Duration = Duration::from_millis(50);
