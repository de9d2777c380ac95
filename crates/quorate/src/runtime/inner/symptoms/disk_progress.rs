//! Notices that the disk of this node hangs.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use quorate_core::Token;

/// The newest record that the node has submitted, and the newest one that the disk has finished.
#[derive(Debug, Default)]
pub(crate) struct DiskProgress {
    submitted: AtomicU64,
    finished: AtomicU64,
    /// Whether this journal, or that of the multi-master data, has been stuck for several checks.
    hangs: AtomicBool,
}

impl DiskProgress {
    pub(crate) fn submit(&self, token: Token) {
        self.submitted.store(token.0, Ordering::Relaxed);
    }

    pub(crate) fn finish(&self, token: Token) {
        self.finished.store(token.0, Ordering::Relaxed);
    }

    pub(crate) fn set_hangs(&self, hangs: bool) {
        self.hangs.store(hangs, Ordering::Relaxed);
    }

    #[cfg(feature = "multi-master")]
    pub(crate) fn hangs(&self) -> bool {
        self.hangs.load(Ordering::Relaxed)
    }

    /// The last finished record, if later ones wait. It stays the same while the disk hangs.
    pub(crate) fn waits_after(&self) -> Option<u64> {
        let finished = self.finished.load(Ordering::Relaxed);
        (self.submitted.load(Ordering::Relaxed) > finished).then_some(finished)
    }
}
