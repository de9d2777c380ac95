//! A snapshot that is read in pieces, so that its state need not be in memory in encoded form.

use std::fmt;
use std::hash::{Hash, Hasher};
use std::ops::Range;
use std::panic::RefUnwindSafe;
use std::sync::Arc;

use bytes::Bytes;

use crate::consensus::configuration::Configuration;
use crate::id::LogId;
use crate::storage::large_state::{detached_state, is_detached};
use crate::storage::snapshot::Snapshot;
use crate::time::ClusterTime;

/// A state that encodes parts of itself on demand.
pub trait LazyState: Send + Sync + RefUnwindSafe {
    /// The length of the whole encoding, in bytes.
    fn encoded_len(&self) -> usize;

    /// The bytes of the encoding in `range`, which ends within it. They are the same in every call.
    fn read(&self, range: Range<usize>) -> Bytes;
}

/// A snapshot whose state is either encoded or a [`LazyState`]. Cloning is cheap.
#[derive(Clone)]
pub struct SnapshotSource {
    /// Its state is empty if `lazy` is set.
    snapshot: Snapshot,
    lazy: Option<Arc<dyn LazyState>>,
}

impl SnapshotSource {
    /// The snapshot of `state`, which includes the entry `last`.
    #[must_use]
    pub fn lazy(
        last: LogId,
        time: ClusterTime,
        configuration: Configuration,
        state: Arc<dyn LazyState>,
    ) -> Self {
        let snapshot = Snapshot { last, time, configuration, state: Bytes::new() };
        Self { snapshot, lazy: Some(state) }
    }

    /// The last entry that the snapshot contains.
    #[must_use]
    pub const fn last(&self) -> LogId {
        self.snapshot.last
    }

    /// The cluster time of that entry.
    #[must_use]
    pub const fn time(&self) -> ClusterTime {
        self.snapshot.time
    }

    /// The configuration in force at that entry.
    #[must_use]
    pub const fn configuration(&self) -> &Configuration {
        &self.snapshot.configuration
    }

    /// Whether its state is a [`LazyState`], which keeps alive what has been overwritten since.
    #[must_use]
    pub const fn is_lazy(&self) -> bool {
        self.lazy.is_some()
    }

    /// See [`is_detached`](crate::internal::is_detached).
    #[must_use]
    pub fn is_detached(&self) -> bool {
        is_detached(&self.snapshot)
    }

    /// The length of the encoded state, in bytes.
    #[must_use]
    pub fn state_len(&self) -> usize {
        self.lazy.as_ref().map_or(self.snapshot.state.len(), |state| state.encoded_len())
    }

    /// The bytes of the encoded state in `range`, which must end within it.
    #[must_use]
    pub fn read(&self, range: Range<usize>) -> Bytes {
        match &self.lazy {
            Some(state) => state.read(range),
            None => self.snapshot.state.slice(range),
        }
    }

    /// See [`Snapshot::format`].
    #[must_use]
    pub fn format(&self) -> u32 {
        let end = self.state_len();
        Snapshot::format_of(&self.read(end.saturating_sub(Snapshot::FORMAT_4.len())..end))
    }

    /// The detached snapshot that describes this one.
    #[must_use]
    pub fn detached(&self) -> Snapshot {
        let state = detached_state(self.state_len() as u64, self.format());
        Snapshot { state, ..self.snapshot.clone() }
    }

    /// The snapshot with its whole state in memory.
    #[must_use]
    pub fn encode(&self) -> Snapshot {
        Snapshot { state: self.read(0..self.state_len()), ..self.snapshot.clone() }
    }
}

impl From<Snapshot> for SnapshotSource {
    fn from(snapshot: Snapshot) -> Self {
        Self { snapshot, lazy: None }
    }
}

impl Hash for SnapshotSource {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.snapshot.hash(hasher);
    }
}

impl fmt::Debug for SnapshotSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the snapshot {} of {} bytes", self.last(), self.state_len())
    }
}
