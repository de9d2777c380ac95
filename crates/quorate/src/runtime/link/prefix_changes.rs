//! Waits for changes of keys and of the holders of locks, for jobs and failover.

use std::collections::hash_map::DefaultHasher;
use std::hash::{Hash as _, Hasher as _};
use std::time::Duration;

use bytes::Bytes;
use quorate_core::{BootClock, Clock as _, Unanswered};

use crate::runtime::inner::Inner;

impl Inner {
    /// Waits until a key or the holder of a lock below `prefix` has changed since the call that returned `seen`.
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
                () = keys.changed() => last_change = keys.last(),
                () = locks.changed() => {}
                Ok(()) = stopped.changed() => {}
            }
        }
    }
}
