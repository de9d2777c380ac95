//! [`blocking`]: work that blocks a thread.

use std::io;

/// Runs `work`, which may block on a disk or compute for a long time, outside of the runtime's
/// threads. A simulated process runs it at once, because it has one thread.
///
/// # Errors
///
/// `work` panicked, or the runtime has shut down.
///
/// # Cancel safety
///
/// `work` keeps running if the future is dropped.
pub async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> io::Result<T> {
    #[cfg(feature = "simulated")]
    if crate::simulated::SimulatedHost::current().is_some() {
        return Ok(work());
    }
    Ok(tokio::task::spawn_blocking(work).await?)
}

/// The disk of the simulated process that this thread runs; `None` on a real machine.
#[must_use]
#[doc(hidden)]
#[cfg_attr(not(feature = "simulated"), expect(clippy::missing_const_for_fn))]
pub fn simulated_disk() -> Option<quorate_storage::SimDisk> {
    #[cfg(feature = "simulated")]
    return crate::simulated::SimulatedHost::current()?.disk();
    #[cfg(not(feature = "simulated"))]
    None
}
