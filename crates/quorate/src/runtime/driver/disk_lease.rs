//! Disk lease: for a shared disk that another node can take over.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use quorate_core::Instant;

/// The time until which this node is certainly the only user of its disk, for a disk that is not
/// locked but can be taken over.
///
/// After a takeover the old node can write nothing, but could still send messages. For example, it
/// could still support a leader although its successor on this disk has voted for another one. So a
/// node sends nothing after the end of its lease, and stops. Its successor waits until the old
/// lease is over. All clones share the lease.
#[derive(Debug, Clone)]
pub struct DiskLease {
    place: Arc<str>,
    end: Arc<AtomicU64>,
}

impl DiskLease {
    /// An expired lease. `place` names the disk in error texts.
    #[must_use]
    pub fn of(place: &str) -> Self {
        Self { place: place.into(), end: Arc::default() }
    }

    /// Extends the lease, or ends it once the disk belongs to another node. `end` is on the clock
    /// that keeps running during a suspend. Derive it from the time when the request to the disk was
    /// *sent*, not from when the response arrived.
    pub fn set_end(&self, end: Instant) {
        self.end.store(end.as_nanos(), Ordering::SeqCst);
    }

    /// Whether the lease is over. `now` must be later than the arrival of the input to be answered.
    #[must_use]
    pub fn is_over(&self, now: Instant) -> bool {
        now.as_nanos() >= self.end.load(Ordering::SeqCst)
    }

    pub(super) fn place(&self) -> &str {
        &self.place
    }
}
