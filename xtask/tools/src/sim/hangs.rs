//! Names the seeds of a campaign that don't end.

use std::collections::BTreeMap;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use xtask::say;

/// The seeds that are running, and whether each was at the last check, too.
#[derive(Debug, Default)]
pub struct RunningSeeds(Mutex<BTreeMap<u64, bool>>);

impl RunningSeeds {
    /// Runs `campaign`, and reports each seed that takes more than a minute. A run takes seconds at most.
    pub fn watch<T>(campaign: impl FnOnce(&Self) -> T) -> T {
        let report = |seed| say(&format!("seed {seed} has run for over a minute, so it may hang"));
        Self::watch_every(Duration::from_secs(60), report, campaign)
    }

    fn watch_every<T>(
        interval: Duration,
        report: impl Fn(u64) + Send,
        campaign: impl FnOnce(&Self) -> T,
    ) -> T {
        let running = &Self::default();
        std::thread::scope(|scope| {
            let (_until_the_end, ended) = mpsc::channel::<()>();
            scope.spawn(move || {
                while ended.recv_timeout(interval) == Err(RecvTimeoutError::Timeout) {
                    for (seed, was_running) in running.seeds().iter_mut() {
                        if std::mem::replace(was_running, true) {
                            report(*seed);
                        }
                    }
                }
            });
            campaign(running)
        })
    }

    /// The run of `seed` begins.
    pub fn begin(&self, seed: u64) {
        self.seeds().insert(seed, false);
    }

    /// The run of `seed` has ended.
    pub fn end(&self, seed: u64) {
        self.seeds().remove(&seed);
    }

    fn seeds(&self) -> MutexGuard<'_, BTreeMap<u64, bool>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_seed_that_is_still_running_is_named() {
        let (sender, reports) = mpsc::channel();
        let report = move |seed| sender.send(seed).unwrap();
        let next = || reports.recv_timeout(Duration::from_secs(60)).unwrap();
        RunningSeeds::watch_every(Duration::from_millis(1), report, |running| {
            running.begin(7);
            assert_eq!(next(), 7);
            running.end(7);
            reports.try_iter().count();
            running.begin(42);
            assert_eq!([next(), next()], [42, 42]);
        });
    }
}
