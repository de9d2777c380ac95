//! [`GuardStatus`]: what the handles that a lock fences know about its guard.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use crate::time::Instant;

/// Whether a lock is held, lost or released. Unlike the guard, this doesn't keep the lock held.
#[derive(Debug, Default)]
pub struct GuardStatus {
    tenure: Arc<Tenure>,
    is_interrupted: AtomicBool,
}

#[derive(Debug, Default)]
struct Tenure {
    until_nanos: AtomicU64,
    /// Whether the holder has let go of the lock while it still had it.
    is_given_back: AtomicBool,
}

impl GuardStatus {
    /// The status of the same lock for one piece of work, which the interruption of another one doesn't affect.
    #[must_use]
    pub fn for_work(&self) -> Self {
        Self { tenure: Arc::clone(&self.tenure), is_interrupted: AtomicBool::new(false) }
    }

    /// The holder may rely on the lock until this moment.
    pub fn set_until(&self, until: Instant) {
        self.tenure.until_nanos.store(until.as_nanos(), Ordering::SeqCst);
    }

    /// The work has not run to its end. It may have left tasks behind, which no release must set free.
    pub fn interrupt(&self) {
        self.is_interrupted.store(true, Ordering::SeqCst);
    }

    /// The holder lets go of the lock. One that it has already lost stays lost.
    pub fn release(&self, now: Instant) {
        if !self.has_expired(now) {
            self.tenure.is_given_back.store(true, Ordering::SeqCst);
        }
    }

    /// Whether the release was clean: the holder still had the lock, and the work was not interrupted.
    pub fn is_released(&self) -> bool {
        self.tenure.is_given_back.load(Ordering::SeqCst)
            && !self.is_interrupted.load(Ordering::SeqCst)
    }

    /// Whether the lease has ended without a clean release.
    pub fn is_lost(&self, now: Instant) -> bool {
        !self.is_released() && self.has_expired(now)
    }

    fn has_expired(&self, now: Instant) -> bool {
        now.as_nanos() >= self.tenure.until_nanos.load(Ordering::SeqCst)
    }
}
