//! [`Footprint`]: what the failed attempts of a call have shown about its keys.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use super::deadlines::Deadlines;
use super::turns::Access;
use super::workspace::{KeyUse, Workspace};

/// A call claims keys after this many conflicts, however fast they came. With fewer, claims would also slow down keys that
/// conflict only now and then.
const CONFLICTS_MAX: u32 = 8;

#[derive(Default)]
pub(super) struct Footprint {
    /// The strongest access to each key, and its last known revision.
    uses: BTreeMap<Bytes, KeyUse>,
    /// The keys that other processes keep changing, or have claimed.
    contested: BTreeSet<Bytes>,
    /// The key that has last held the call up, if that is known.
    blamed: Option<Bytes>,
    conflicts: u32,
}

impl Footprint {
    /// Adds an attempt that gave way to others instead of committing.
    pub(super) fn add(&mut self, attempt: &Workspace) {
        for (key, new) in attempt.uses() {
            let used = self.uses.entry(key.clone()).or_default();
            used.access = used.access.max(new.access);
            used.revision = new.revision.or(used.revision);
        }
    }

    /// Adds an attempt that was interrupted or lost its commit. The store doesn't say which read was out of date,
    /// so the suspects are the keys that had also changed since the attempt before.
    pub(super) fn add_conflict(&mut self, attempt: &Workspace, deadlines: &Deadlines) {
        self.conflicts += 1;
        let is_starving = self.conflicts >= CONFLICTS_MAX || deadlines.is_time_to_claim();
        for (key, new) in attempt.uses() {
            let before = self.uses.get(key).and_then(|used| used.revision);
            let has_changed = before.zip(new.revision).is_some_and(|(before, now)| before != now);
            if has_changed {
                self.blame(key.clone());
            }
            if has_changed && is_starving {
                self.contested.insert(key.clone());
            }
        }
        self.add(attempt);
    }

    /// Lets the next attempt claim `keys`. Returns whether any of them is new.
    pub(super) fn contest<'k>(&mut self, keys: impl Iterator<Item = &'k Bytes>) -> bool {
        let before = self.contested.len();
        for key in keys {
            self.contested.insert(key.clone());
            self.blame(key.clone());
        }
        self.contested.len() > before
    }

    pub(super) const fn contested(&self) -> &BTreeSet<Bytes> {
        &self.contested
    }

    /// The turns that the next attempt needs. That of a contested key is exclusive, so that only one task of a process
    /// waits for its claim.
    pub(super) fn turns(&self) -> BTreeMap<Bytes, Access> {
        let used = self.uses.iter().map(|(key, used)| (key.clone(), used.access));
        let mut turns: BTreeMap<_, _> = used.collect();
        turns.extend(self.contested.iter().map(|key| (key.clone(), Access::Write)));
        turns
    }

    pub(super) fn blame(&mut self, key: Bytes) {
        self.blamed = Some(key);
    }

    /// The key for the error of a contended call; `None` if none was seen to be busy or to change.
    pub(super) const fn blamed(&self) -> Option<&Bytes> {
        self.blamed.as_ref()
    }
}
