//! Waits for changes of keys and of the holders of locks, for jobs and failover.

use std::pin::pin;
use std::time::Duration;

use bytes::Bytes;
use quorate_core::{BootClock, Clock as _, Unanswered, mutant};
use quorate_dist_state::internal::change_number;
use quorate_kv::Revision;

use crate::runtime::inner::Inner;

impl Inner {
    /// Waits until a key or the holder of a lock below `prefix` has changed since the call that returned `seen`.
    ///
    /// A node that misses changes returns every second, so that its callers ask the leader.
    pub(crate) async fn changed(
        &self,
        prefix: &str,
        seen: u64,
        wait: Duration,
    ) -> Result<u64, Unanswered> {
        let end = BootClock.now() + wait;
        let below = Bytes::copy_from_slice(prefix.as_bytes());
        let keys = self.waits.keys().read(below.clone());
        let holders = self.waits.locks().holder_changes(below);
        let mut stopped = self.stop.ended().subscribe();
        let mut misses_changes = pin!(self.until_it_misses_changes());
        loop {
            let mut last_holder = holders.last();
            if mutant!("hint-repeats") {
                let locks = self.waits.locks().image();
                last_holder = Revision(locks.holders(prefix.as_bytes()).map(|(_, it)| it.0).sum());
            }
            let number = change_number(keys.last(), last_holder);
            if number != seen {
                return Ok(number);
            }
            if stopped.borrow_and_update().is_some() {
                return Err(Unanswered::Stopped);
            }
            tokio::select! {
                // Many changes cannot delay the end of the wait.
                biased;
                () = tokio::time::sleep(end.since(BootClock.now())) => return Ok(number),
                () = &mut misses_changes => return Ok(number),
                () = keys.changed() => {}
                () = holders.changed() => {}
                Ok(()) = stopped.changed() => {}
            }
        }
    }

    /// Returns once this node turns out to be a witness, or to be behind, for example because its disk hangs.
    pub(super) async fn until_it_misses_changes(&self) {
        loop {
            tokio::time::sleep(CHECK_EVERY).await;
            if self.config.cluster.witness || self.is_lagging() {
                return;
            }
        }
    }

    /// Whether this node's own state is too old to stand in for that of the cluster.
    pub(crate) fn is_lagging(&self) -> bool {
        self.published.lags_for(BootClock.now()) >= LAG_MAX
    }
}

const CHECK_EVERY: Duration = Duration::from_secs(1);
const LAG_MAX: Duration = Duration::from_secs(1);
