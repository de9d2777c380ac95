//! [`VersionVector`]: the writes that a master has seen, as the highest number of each actor.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

/// Identifies one run of a process, and is drawn at random when it starts. A restarted process is a new actor, so a
/// disk that was restored from an old copy never uses a number twice.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Actor(pub u64);

impl fmt::Debug for Actor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a{:x}", self.0)
    }
}

/// The ID of a write. Each actor numbers its writes from 1, without gaps.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct WriteId {
    /// The process that accepted the write from its client.
    pub actor: Actor,
    /// The number of the write.
    pub number: u64,
}

impl fmt::Debug for WriteId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}.{}", self.actor, self.number)
    }
}

/// A set of writes: for each actor all numbers up to the highest one.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct VersionVector(BTreeMap<Actor, u64>);

impl VersionVector {
    /// The highest number of `actor`; zero if there is none.
    #[must_use]
    pub fn get(&self, actor: Actor) -> u64 {
        self.0.get(&actor).copied().unwrap_or(0)
    }

    /// The last write of each actor.
    pub(crate) fn iter(&self) -> impl Iterator<Item = WriteId> {
        self.0.iter().map(|(&actor, &number)| WriteId { actor, number })
    }

    /// Whether the write `id` is in the set.
    #[must_use]
    pub fn covers(&self, id: WriteId) -> bool {
        id.number <= self.get(id.actor)
    }

    /// Whether every write of `other` is in the set.
    #[must_use]
    pub fn includes(&self, other: &Self) -> bool {
        other.0.iter().all(|(actor, number)| *number <= self.get(*actor))
    }

    /// Adds the write `id` and all earlier writes of its actor.
    pub fn raise(&mut self, id: WriteId) {
        let number = self.0.entry(id.actor).or_default();
        *number = id.number.max(*number);
    }

    /// Adds all writes of `other`.
    pub fn join(&mut self, other: &Self) {
        for id in other.iter() {
            self.raise(id);
        }
    }

    /// The writes that are in both sets.
    #[must_use]
    pub fn meet(&self, other: &Self) -> Self {
        let both = self.0.iter().map(|(actor, number)| (*actor, other.get(*actor).min(*number)));
        Self(both.filter(|(_, number)| *number > 0).collect())
    }

    /// The entries that are higher than in `other`.
    #[must_use]
    pub fn above(&self, other: &Self) -> Self {
        let higher = self.0.iter().filter(|(actor, number)| **number > other.get(**actor));
        Self(higher.map(|(actor, number)| (*actor, *number)).collect())
    }

    /// How many writes of this set are missing in `other`.
    #[must_use]
    pub fn count_missing_in(&self, other: &Self) -> u64 {
        let missing = |(actor, number): (&Actor, &u64)| number.saturating_sub(other.get(*actor));
        self.0.iter().map(missing).fold(0, u64::saturating_add)
    }

    /// Whether the set has no write.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl FromIterator<WriteId> for VersionVector {
    fn from_iter<I: IntoIterator<Item = WriteId>>(ids: I) -> Self {
        let mut all = Self::default();
        for id in ids {
            all.raise(id);
        }
        all
    }
}
