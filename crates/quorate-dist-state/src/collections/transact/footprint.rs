//! [`Footprint`]: what the failed attempts of a call have shown about its keys.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use quorate_kv::Revision;

use super::workspace::Workspace;
use crate::collections::contention::turns::Access;

#[derive(Default)]
pub(super) struct Footprint {
    /// The strongest access to each key. That to a contested key is exclusive, so that only one task of a process waits
    /// for its claim.
    turns: BTreeMap<Bytes, Access>,
    /// The last known revision of each key that was read.
    revisions: BTreeMap<Bytes, Revision>,
    /// The keys that other processes keep changing, or have claimed.
    contested: BTreeSet<Bytes>,
    /// The key that has last held the call up, if that is known.
    blamed: Option<Bytes>,
}

impl Footprint {
    /// Adds an attempt that didn't commit, and blames a key that has changed since the one before.
    pub(super) fn add(&mut self, attempt: &Workspace) {
        for (key, used) in attempt.uses() {
            let access = self.turns.entry(key.clone()).or_default();
            *access = used.access.max(*access);
            if let Some(now) = used.revision
                && self.revisions.insert(key.clone(), now).is_some_and(|before| before != now)
            {
                self.blame(key.clone());
            }
        }
    }

    /// Lets the next attempt claim `keys`.
    pub(super) fn contest<'k>(&mut self, keys: impl Iterator<Item = &'k Bytes>) {
        for key in keys {
            self.turns.insert(key.clone(), Access::Write);
            self.contested.insert(key.clone());
            self.blame(key.clone());
        }
    }

    pub(super) const fn contested(&self) -> &BTreeSet<Bytes> {
        &self.contested
    }

    /// The turns that the next attempt needs.
    pub(super) const fn turns(&self) -> &BTreeMap<Bytes, Access> {
        &self.turns
    }

    pub(super) fn blame(&mut self, key: Bytes) {
        self.blamed = Some(key);
    }

    /// The key for the error of a contended call; `None` if none was seen to be busy or to change.
    pub(super) const fn blamed(&self) -> Option<&Bytes> {
        self.blamed.as_ref()
    }
}
