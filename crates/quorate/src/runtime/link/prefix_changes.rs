//! Waits for changes of keys and of the holders of locks, for jobs and failover.

use std::collections::hash_map::DefaultHasher;
use std::hash::{Hash as _, Hasher as _};
use std::pin::pin;
use std::time::Duration;

use bytes::Bytes;
use quorate_core::{BootClock, Clock as _, Unanswered};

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
        let locks = self.waits.locks().read(below);
        let mut stopped = self.stop.ended().subscribe();
        // Finding it takes a scan, so a change of a lock does not repeat that.
        let mut last_change = keys.last();
        let mut misses_changes = pin!(self.until_it_misses_changes());
        loop {
            let mut hasher = DefaultHasher::new();
            last_change.hash(&mut hasher);
            for holder in self.waits.locks().image().holders(prefix.as_bytes()) {
                holder.hash(&mut hasher);
            }
            // 0 is the number of a caller that has seen nothing.
            let number = hasher.finish() | 1;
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
                () = keys.changed() => last_change = keys.last(),
                () = locks.changed() => {}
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
