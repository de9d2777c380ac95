//! Tells the supervisor of a locked command until when the lock is certain.

use std::fs::File;
use std::io::{self, BufRead as _, BufReader, PipeReader, PipeWriter, Write as _};
use std::os::fd::AsRawFd as _;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::thread;
use std::time::Duration;

use quorate_core::{BootClock, Clock as _, Instant};
use rustix::io::{FdFlags, fcntl_setfd};

/// The end of the pipe at the holder of the lock.
pub(super) struct LockDeadline(PipeWriter);

impl LockDeadline {
    /// Also returns the end for the next child process, which inherits it.
    pub(super) fn new() -> io::Result<(Self, PipeReader)> {
        let (reader, writer) = io::pipe()?;
        fcntl_setfd(&reader, FdFlags::empty())?;
        Ok((Self(writer), reader))
    }

    pub(super) fn set(&mut self, until: Instant) {
        // An error means that the supervisor has ended.
        let _ = writeln!(self.0, "{}", until.as_nanos());
    }
}

/// The number by which the child process opens its end.
pub(super) fn number(reader: &PipeReader) -> i32 {
    reader.as_raw_fd()
}

/// Calls `end` when the deadline has come, or when the holder of the lock has died. Works also while the holder
/// hangs or is stopped.
pub(super) fn at_deadline(number: i32, end: impl FnOnce() + Send + 'static) -> io::Result<()> {
    let lines = BufReader::new(File::open(format!("/dev/fd/{number}"))?).lines();
    let (sender, deadlines) = channel();
    thread::spawn(move || {
        let mut deadlines = lines.map_while(Result::ok).filter_map(|line| line.parse().ok());
        deadlines.try_for_each(|nanos| sender.send(Instant::from_nanos(nanos)))
    });
    thread::spawn(move || {
        let mut until = deadlines.recv().unwrap_or(Instant::ZERO);
        while BootClock.now() < until {
            match deadlines.recv_timeout(POLL) {
                Ok(next) => until = next,
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => break,
            }
        }
        end();
    });
    Ok(())
}

/// The clock of the channel stops while the machine sleeps.
const POLL: Duration = Duration::from_millis(50);
