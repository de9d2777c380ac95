//! [`GuardStatus`]: what the handles that a lock fences know about its guard.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use crate::time::Instant;

/// Whether a lock is held, lost or released. Unlike the guard, this doesn't keep the lock held.
#[derive(Debug, Default)]
pub struct GuardStatus {
    until_nanos: AtomicU64,
    is_released: AtomicBool,
    is_interrupted: AtomicBool,
}

impl GuardStatus {
    /// The holder may rely on the lock until this moment.
    pub fn set_until(&self, until: Instant) {
        self.until_nanos.store(until.as_nanos(), Ordering::SeqCst);
    }

    /// Work under the lock has not run to its end. It may have left tasks behind, which no release must set free.
    pub fn interrupt(&self) {
        self.is_interrupted.store(true, Ordering::SeqCst);
    }

    /// The holder lets go of the lock. One that it has already lost stays lost.
    pub fn release(&self, now: Instant) {
        if !self.is_lost(now) && !self.is_interrupted.load(Ordering::SeqCst) {
            self.is_released.store(true, Ordering::SeqCst);
        }
    }

    /// Whether the release was clean: the holder still had the lock, and no work under it was interrupted.
    pub fn is_released(&self) -> bool {
        self.is_released.load(Ordering::SeqCst)
    }

    /// Whether the lease has ended without a clean release.
    pub fn is_lost(&self, now: Instant) -> bool {
        !self.is_released() && now.as_nanos() >= self.until_nanos.load(Ordering::SeqCst)
    }
}
