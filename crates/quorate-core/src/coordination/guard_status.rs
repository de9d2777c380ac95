//! [`GuardStatus`]: what the handles that a lock fences know about its guard.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use crate::time::Instant;

/// Whether a lock is held, lost or released. Unlike the guard, this doesn't keep the lock held.
#[derive(Debug, Default)]
pub struct GuardStatus {
    until_nanos: AtomicU64,
    is_released: AtomicBool,
}

impl GuardStatus {
    /// The holder may rely on the lock until this moment.
    pub fn set_until(&self, until: Instant) {
        self.until_nanos.store(until.as_nanos(), Ordering::SeqCst);
    }

    /// The holder lets go of the lock. One that it has already lost stays lost.
    pub fn release(&self, now: Instant) {
        self.is_released.store(!self.is_lost(now), Ordering::SeqCst);
    }

    /// Whether the holder has let go of the lock while it still had it.
    pub fn is_released(&self) -> bool {
        self.is_released.load(Ordering::SeqCst)
    }

    /// Whether the lease has ended without a release.
    pub fn is_lost(&self, now: Instant) -> bool {
        !self.is_released() && now.as_nanos() >= self.until_nanos.load(Ordering::SeqCst)
    }
}
