//! [`blocking`]: work that blocks a thread.

use std::any::Any;
use std::io;

use tokio::task::JoinHandle;

/// Runs `work`, which may block on a disk or compute for a long time, outside of the runtime's
/// threads. A simulated process has only one thread, so it runs `work` at once and delays the result.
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
        let result = work();
        if let Some(time) = simulated_duration() {
            tokio::time::sleep(time).await;
        }
        return Ok(result);
    }
    let result = spawn(Box::new(|| Box::new(work()))).await?;
    Ok(*result.downcast().unwrap_or_else(|_| unreachable!("the work returns this type")))
}

/// Not generic, so that the runtime's code for a task is compiled only once.
fn spawn(work: Box<dyn FnOnce() -> AnyResult + Send>) -> JoinHandle<AnyResult> {
    tokio::task::spawn_blocking(work)
}

type AnyResult = Box<dyn Any + Send>;

/// How long simulated work takes, drawn from the seed of the run. Most work needs less than the timer's resolution of
/// 1 ms, but some outlasts an election.
#[cfg(feature = "simulated")]
fn simulated_duration() -> Option<std::time::Duration> {
    let mut rng = quorate_core::Rng::seeded(quorate_core::entropy());
    let longest_ms = match rng.below(50) {
        0 => 700,
        1..10 => 20,
        _ => return None,
    };
    Some(std::time::Duration::from_millis(rng.between(1, longest_ms)))
}

/// The disk of the simulated process that this thread runs; `None` on a real machine.
#[must_use]
#[cfg_attr(not(feature = "simulated"), expect(clippy::missing_const_for_fn))]
pub fn simulated_disk() -> Option<quorate_storage::SimDisk> {
    #[cfg(feature = "simulated")]
    return crate::simulated::SimulatedHost::current()?.disk();
    #[cfg(not(feature = "simulated"))]
    None
}
