//! [`Merged`]: the handle of a running master.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::RwLock;
use quorate_core::{BootClock, Clock as _, NodeId, since_1970};
use quorate_tokio::internal::StopHandle;
use quorate_tokio::{Ended, WithPermit};
use tokio::sync::{broadcast, mpsc, oneshot, watch};
use tokio::time::timeout;

use super::durability_barrier::Outlet;
use super::error::End;
use crate::hybrid_clock::is_ahead;
use crate::io::{ConsistencyLevel, Input, MasterStatus, RequestId, Write, WriteError};
use crate::lww_cell::Conflict;
use crate::master::MultiMaster;
use crate::version_vector::VersionVector;

/// A handle to the multi-master data of a running master. Clones refer to the same master, which stops when the last
/// one is dropped.
///
/// A write that fails returns a [`WriteError`], which says whether the value was written. Dropping the future of a
/// write does not cancel the write. [`wait_until`](Self::wait_until) and [`ended`](Self::ended) are cancel safe.
#[derive(Clone)]
pub struct Merged {
    pub(super) shared: Arc<Shared>,
    stop: StopHandle,
    level: ConsistencyLevel,
    within: Duration,
}

pub(super) struct Shared {
    pub(super) me: NodeId,
    pub(super) master: RwLock<MultiMaster>,
    pub(super) outlet: Outlet,
    pub(super) inputs: mpsc::Sender<WithPermit<Input>>,
    pub(super) requests: AtomicU64,
    /// The size of the changes that wait for the disk, in bytes.
    pub(super) backlog: AtomicU64,
    /// When a wrong clock was last logged, by the wall clock in microseconds.
    pub(super) warned_at: AtomicU64,
    /// Marked after each turn of the loop.
    pub(super) turns: watch::Sender<()>,
    pub(super) ended: Ended<End>,
}

impl Shared {
    /// Warns if `writer` has just written with a clock that is far ahead of this machine's.
    pub(super) fn warn_if_ahead(&self, writer: &NodeId, stamp: u64) {
        let now = wall();
        if is_ahead(stamp, now) && is_ahead(now, self.warned_at.load(Ordering::Relaxed)) {
            self.warned_at.store(now, Ordering::Relaxed);
            let seconds = (stamp - now) / 1_000_000;
            tracing::warn!(%writer, seconds, "the clock of this master is ahead: correct it");
        }
    }
}

impl Merged {
    pub(super) const fn new(shared: Arc<Shared>, stop: StopHandle) -> Self {
        Self { shared, stop, level: ConsistencyLevel::Eventual, within: WITHIN }
    }

    /// The name of this master.
    #[must_use]
    pub fn id(&self) -> &NodeId {
        &self.shared.me
    }

    /// A handle to the same data that writes at `level`. The default is [`ConsistencyLevel::Eventual`], unless the handle
    /// comes from a node with the option `replication.consistency`.
    #[must_use]
    pub fn at_level(&self, level: ConsistencyLevel) -> Self {
        Self { level, ..self.clone() }
    }

    /// A handle to the same data with a different timeout for writes. The default is 5 s.
    #[must_use]
    pub fn within(&self, within: Duration) -> Self {
        Self { within, ..self.clone() }
    }

    /// Sets a register.
    pub async fn set(&self, name: &str, value: impl Into<Bytes>) -> Result<(), WriteError> {
        self.write(Write::Set { name: name.into(), value: value.into() }).await
    }

    /// Deletes a register.
    pub async fn delete(&self, name: &str) -> Result<(), WriteError> {
        self.write(Write::Delete { name: name.into() }).await
    }

    /// Adds to a counter, which begins at zero. `by` may be negative.
    ///
    /// Retrying after an unknown outcome may count the addition twice.
    pub async fn add(&self, name: &str, by: i64) -> Result<(), WriteError> {
        self.write(Write::Add { name: name.into(), by }).await
    }

    /// Inserts an element into a set.
    pub async fn insert(&self, name: &str, element: impl Into<Bytes>) -> Result<(), WriteError> {
        self.write(Write::Insert { name: name.into(), element: element.into() }).await
    }

    /// Removes an element from a set.
    pub async fn remove(&self, name: &str, element: impl Into<Bytes>) -> Result<(), WriteError> {
        self.write(Write::Remove { name: name.into(), element: element.into() }).await
    }

    /// Performs any kind of write.
    pub async fn write(&self, write: Write) -> Result<(), WriteError> {
        let Self { level, within, .. } = *self;
        self.request(|id| Input::Write { id, write, level, wall: wall(), within }).await
    }

    /// Sends an input that the master responds to.
    pub(super) async fn request(
        &self,
        input: impl FnOnce(RequestId) -> Input,
    ) -> Result<(), WriteError> {
        let id = RequestId(self.shared.requests.fetch_add(1, Ordering::Relaxed));
        let (reply, answer) = oneshot::channel();
        let _waiting = self.shared.outlet.replies.insert(id, reply).ok_or(WriteError::Ended)?;
        let input = input(id);
        let request = async {
            // An error means that the master has ended, which the response reports.
            let _ = self.shared.inputs.send(input.into()).await;
            answer.await.unwrap_or(Err(WriteError::Ended))
        };
        // The master responds in time, unless its disk hangs.
        let limit = self.within.saturating_add(HANG_MAX);
        timeout(limit, request).await.unwrap_or(Err(WriteError::Late))
    }

    /// The value of a register on this master.
    #[must_use]
    pub fn get(&self, name: &str) -> Option<Bytes> {
        self.shared.master.read().store().register(name).cloned()
    }

    /// The sum of a counter on this master.
    #[must_use]
    pub fn count(&self, name: &str) -> i64 {
        self.shared.master.read().store().count(name)
    }

    /// Whether `element` is in a set on this master.
    #[must_use]
    pub fn contains(&self, name: &str, element: &[u8]) -> bool {
        self.shared.master.read().store().contains(name, element)
    }

    /// Up to `limit` elements of a set on this master, in order, beginning after `after`.
    #[must_use]
    pub fn elements(&self, name: &str, after: Option<&[u8]>, limit: usize) -> Vec<Bytes> {
        let master = self.shared.master.read();
        master.store().elements(name, after).take(limit).cloned().collect()
    }

    /// Waits until `holds` returns `true` for this master. It is called after each change of the
    /// data or of the [`status`](Self::status). Returns `false` if this master ends first.
    pub async fn wait_until(&self, holds: impl Fn(&Self) -> bool) -> bool {
        let mut turns = self.shared.turns.subscribe();
        loop {
            if holds(self) {
                return true;
            }
            tokio::select! {
                biased;
                // The sender is shared, so this never fails.
                _ = turns.changed() => {}
                _ = self.ended() => return false,
            }
        }
    }

    /// The conflicts that this master finds from now on. A listener that lags behind by more than
    /// 1,024 conflicts is told how many it missed.
    #[must_use]
    pub fn conflicts(&self) -> broadcast::Receiver<Conflict> {
        self.shared.outlet.conflicts.subscribe()
    }

    /// Whether this master accepts writes at level `eventual`. With an empty data directory it must first copy the data
    /// of another master. A removed or stopped master accepts none.
    #[must_use]
    pub fn is_ready(&self) -> bool {
        !self.shared.ended.is_set() && self.shared.master.read().is_ready()
    }

    /// Whether this master has all writes that the reachable masters had when they connected.
    #[must_use]
    pub fn has_caught_up(&self) -> bool {
        self.shared.master.read().has_caught_up(BootClock.now())
    }

    /// How many writes this master has seen, from all masters and since the data was created.
    #[must_use]
    pub fn writes(&self) -> u64 {
        self.shared.master.read().store().seen().count_missing_in(&VersionVector::default())
    }

    /// The size of the data, which [`DATA_BYTES_MAX`](crate::DATA_BYTES_MAX) limits.
    #[must_use]
    pub fn size_bytes(&self) -> usize {
        self.shared.master.read().store().size_bytes()
    }

    /// How many writes this master has yet to copy from its peers: see [`MultiMaster::left_to_copy`].
    #[must_use]
    pub fn left_to_copy(&self) -> Option<u64> {
        self.shared.master.read().left_to_copy()
    }

    /// The number of the oldest change that a response or a message waits for. It stays the same while the disk
    /// hangs.
    #[must_use]
    pub fn waits_for_disk(&self) -> Option<u64> {
        self.shared.outlet.waits_for().map(|token| token.0)
    }

    /// The other masters, and how far they are behind this one.
    #[must_use]
    pub fn status(&self) -> Vec<MasterStatus> {
        self.shared.master.read().status()
    }

    /// How far the latest write is ahead of the clock of this machine. More than a few seconds means that some master's
    /// clock is wrong. Even after that clock is corrected, a master that restarts from a snapshot can resume at the
    /// future time, so that its next writes win against concurrent ones.
    #[must_use]
    pub fn clock_ahead(&self) -> Duration {
        let stamp = self.shared.master.read().store().stamp();
        Duration::from_micros(stamp.saturating_sub(wall()))
    }

    /// Stops this master and waits until the data directory is unlocked.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the master still stops.
    pub async fn stop(self) -> End {
        self.stop.stop();
        self.ended().await
    }

    /// Waits until this master has ended, and returns the reason.
    pub async fn ended(&self) -> End {
        self.shared.ended.wait().await
    }
}

impl fmt::Debug for Merged {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Merged").field("id", &self.shared.me).finish_non_exhaustive()
    }
}

/// The wall clock, in microseconds since 1970.
fn wall() -> u64 {
    u64::try_from(since_1970().as_micros()).unwrap_or(u64::MAX)
}

/// The default timeout of a write.
const WITHIN: Duration = Duration::from_secs(5);

/// How much longer a call may take if the disk hangs.
const HANG_MAX: Duration = Duration::from_secs(1);
