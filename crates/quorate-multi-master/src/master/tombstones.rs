//! Garbage collection of tombstones: a deletion is forgotten once every master has it.

use std::time::Duration;

use quorate_core::mutant;

use crate::master::MultiMaster;

impl MultiMaster {
    /// Discards the tombstones of the deletions that every master has on disk. Returns whether there may be more.
    pub(super) fn forget_deletions(&mut self) -> bool {
        // An early write is applied after later reports of its sender, so it may still need a tombstone to lose against.
        if self.peers.values().any(|peer| !peer.early.is_empty()) {
            return false;
        }
        let others = self.store.masters().iter().filter(|master| **master != self.me);
        let mut everywhere = self.store.seen().clone();
        for master in others {
            let had = self.peers.get(master).and_then(|peer| peer.had.as_ref());
            match had {
                Some(had) => everywhere = everywhere.meet(had),
                None if mutant!("merged-absent-master-ignored") => {}
                None => return false,
            }
        }
        // An old copy has to find out first which deletions it lacks.
        let is_old_copy = self.peers.values().any(|peer| peer.shows_old_copy(&self.store));
        !is_old_copy && self.store.forget(&everywhere)
    }
}

/// How often a master looks for deletions that it can forget.
pub(super) const FORGET_EVERY: Duration = Duration::from_secs(1);

/// The pause between two batches if there are many such deletions.
pub(super) const FORGET_NEXT: Duration = Duration::from_millis(10);
