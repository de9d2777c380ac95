//! Warns if this process offers a job twice. The second offer only waits as a standby, so its work seems to be ignored.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use quorate_core::internal::{is_clock_paused, is_simulated};

/// The name of a job and of its node. A test may run several nodes in one process.
type Key = (String, Option<String>);

static OFFERS: Mutex<BTreeMap<Key, usize>> = Mutex::new(BTreeMap::new());

/// Counts as an offer until it is dropped.
pub(super) struct OfferedName(Key);

impl OfferedName {
    pub(super) fn new(job: &str, node: Option<&str>) -> Self {
        let key = (job.to_owned(), node.map(str::to_owned));
        let offers = *OFFERS.lock().entry(key.clone()).and_modify(|count| *count += 1).or_insert(1);
        // All processes of a simulation share the counts, and so do the instances of a test in memory.
        if offers > 1 && !is_simulated() && !is_clock_paused() {
            tracing::warn!(
                job,
                "this process offers a job with this name twice, and only one of them runs: give each job its own name"
            );
        }
        Self(key)
    }
}

impl Drop for OfferedName {
    fn drop(&mut self) {
        let mut offers = OFFERS.lock();
        match offers.get_mut(&self.0) {
            Some(count @ 2..) => *count -= 1,
            _ => drop(offers.remove(&self.0)),
        }
    }
}
