//! Waits out a shortage of file descriptors. A node shares them with its program, where a burst of connections can use
//! them up.

use std::io;
use std::thread;
use std::time::Duration;

use quorate_core::{BootClock, Clock as _};

use crate::disk::platform::is_out_of_descriptors;

/// A longer shortage is probably a leak, which only a restart ends.
const SHORTAGE_MAX: Duration = Duration::from_secs(60);

const RETRY_EVERY: Duration = Duration::from_millis(10);

/// Repeats `open` while no descriptor is free. Unlike a failed write or sync, such a failure has changed nothing.
pub(super) fn with_descriptor<T>(open: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    retry_for(SHORTAGE_MAX, open)
}

fn retry_for<T>(patience: Duration, mut open: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    let mut deadline = None;
    loop {
        let error = match open() {
            Err(error) if is_out_of_descriptors(&error) => error,
            result => return result,
        };
        let deadline = deadline.get_or_insert_with(|| {
            tracing::warn!(%error, "writes to the disk wait for a free file descriptor: raise `ulimit -n`");
            BootClock.now() + patience
        });
        if BootClock.now() >= *deadline {
            return Err(error);
        }
        thread::park_timeout(RETRY_EVERY);
    }
}

#[cfg(all(test, unix))]
mod tests {
    use rustix::io::Errno;

    use super::*;

    #[test]
    fn only_a_shortage_is_retried_and_not_forever() {
        let outcome = |patience, errors: &[Errno]| {
            let mut errors = errors.iter().copied();
            let open = || errors.next().map_or(Ok(()), |error| Err(error.into()));
            retry_for(patience, open).map_err(|error| Errno::from_io_error(&error).unwrap())
        };
        assert_eq!(outcome(Duration::MAX, &[Errno::MFILE, Errno::NFILE]), Ok(()));
        assert_eq!(outcome(Duration::MAX, &[Errno::MFILE, Errno::IO]), Err(Errno::IO));
        assert_eq!(outcome(Duration::ZERO, &[Errno::MFILE]), Err(Errno::MFILE));
    }
}
