//! [`UpdateQueues`]: lets the concurrent updates of one key in this process share a read and a commit.
//!
//! The updates of a key run in *rounds*. A round begins with one read. Its callers then take turns: each computes its
//! value from that of its predecessor, sends a swap that expects exactly this input, and passes the turn on without
//! waiting for the commit. A swap that has to wait for a session holds back its successors, so that all leave in order.
//! The next round begins when all swaps have ended. Towards other writers, a round follows the rule for `contention`.
//!
//! Each swap is correct by itself, because a change sees nothing but the value. So cancellation, reordering and other
//! writers only cause retries. A caller that writes nothing has no swap to check its input, and relies on two rules:
//!
//! - A round admits only callers that arrived before its read began, so no input is older than the call.
//! - The result of a predecessor counts only once its swap has succeeded.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use quorate_core::internal::limit;
use quorate_core::{BootClock, Clock as _, Instant};
use quorate_kv::internal::VALUE_BYTES_MAX;
use quorate_kv::{Expected, Item, Revision};
use tokio::sync::{Mutex, MutexGuard, OwnedMutexGuard};

use super::contention::{Losses, RightOfWay};

/// The most swaps in a round: a quarter of the session pool, so that a hot key leaves room for other writes.
pub(crate) const SWAPS_MAX: usize = 256;

/// A round admits no further caller once its new values have this size. So nobody builds on a value that is too large.
const BYTES_MAX: usize = VALUE_BYTES_MAX;

/// The queues of all keys with an update in progress.
#[derive(Debug, Default)]
pub(crate) struct UpdateQueues(parking_lot::Mutex<BTreeMap<Bytes, Occupied>>);

#[derive(Debug, Default)]
struct Occupied {
    queue: Arc<Queue>,
    callers: usize,
}

#[derive(Debug, Default)]
struct Queue {
    /// Holding this mutex is having the turn. It serves callers in order.
    rounds: Mutex<Rounds>,
    /// First attempts wait here, so that only one of them waits for the turn, and retries get ahead of the others.
    newcomers: Mutex<()>,
    /// How often a caller has begun to wait for a turn.
    arrivals: AtomicU64,
}

#[derive(Debug, Default)]
struct Rounds {
    open: Option<Round>,
    /// The rounds in which a swap has lost.
    losses: Losses,
}

#[derive(Debug)]
struct Round {
    /// The arrivals before the read.
    arrivals: u64,
    began: Instant,
    _right_of_way: RightOfWay,
    /// The input of the next caller.
    next: Input,
    swaps: Vec<Arc<Mutex<Outcome>>>,
    bytes: usize,
}

/// The read with which a round begins.
pub(crate) struct Read {
    arrivals: u64,
    began: Instant,
    item: Option<Item>,
}

/// The value on which an update runs its change.
#[derive(Debug, Clone)]
pub(crate) struct Input {
    value: Option<Bytes>,
    /// The revision of the key when the round began.
    base: Revision,
    source: Source,
}

#[derive(Debug, Clone)]
enum Source {
    Read,
    /// A predecessor's swap. A [`PendingSwap`] holds both mutexes.
    Swap {
        unsent: Arc<Mutex<()>>,
        outcome: Arc<Mutex<Outcome>>,
    },
}

/// A swap that others may wait for.
pub(crate) struct PendingSwap {
    /// The successor is sent once this is dropped.
    pub(crate) unsent: OwnedMutexGuard<()>,
    /// The round lasts until this is dropped. It must then say how the swap has ended.
    pub(crate) outcome: OwnedMutexGuard<Outcome>,
}

/// How a swap has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Outcome {
    Swapped,
    Conflict,
    /// It has failed, its result is unknown, or its caller has gone.
    Other,
}

impl UpdateQueues {
    /// The caller won't join a round that has `swaps_max` swaps.
    pub(crate) fn join(&self, key: &Bytes, swaps_max: usize) -> QueuedUpdate<'_> {
        let mut queues = self.0.lock();
        let occupied = queues.entry(key.clone()).or_default();
        occupied.callers += 1;
        QueuedUpdate {
            queues: self,
            key: key.clone(),
            queue: Arc::clone(&occupied.queue),
            swaps_max,
        }
    }
}

/// A caller in the queue of a key, for all of its attempts.
pub(crate) struct QueuedUpdate<'a> {
    queues: &'a UpdateQueues,
    key: Bytes,
    queue: Arc<Queue>,
    swaps_max: usize,
}

impl QueuedUpdate<'_> {
    /// Waits for the turn of a first attempt. Retries go first, because a caller whose swap is bound to fail, such as
    /// one under a lost lock, would otherwise spoil their next attempt too. It is cancel safe.
    pub(crate) async fn first_turn(&self) -> RoundGuard<'_> {
        let arrival = self.arrive();
        let _first_newcomer = self.queue.newcomers.lock().await;
        loop {
            let mut rounds = self.queue.rounds.lock().await;
            if rounds.has_room_for(arrival, self.swaps_max) {
                return RoundGuard { rounds, arrivals: &self.queue.arrivals };
            }
            rounds.end().await;
        }
    }

    /// Waits for the turn of a retry, in a later round. It is cancel safe.
    pub(crate) async fn next_turn(&self) -> RoundGuard<'_> {
        let arrival = self.arrive();
        let mut rounds = self.queue.rounds.lock().await;
        if !rounds.has_room_for(arrival, self.swaps_max) {
            rounds.end().await;
        }
        RoundGuard { rounds, arrivals: &self.queue.arrivals }
    }

    fn arrive(&self) -> u64 {
        self.queue.arrivals.fetch_add(1, Ordering::SeqCst)
    }
}

impl Drop for QueuedUpdate<'_> {
    fn drop(&mut self) {
        let mut queues = self.queues.0.lock();
        let Some(occupied) = queues.get_mut(&self.key) else { return };
        occupied.callers -= 1;
        if occupied.callers == 0 {
            queues.remove(&self.key);
        }
    }
}

/// The right to add a swap to the open round, or to begin a round. Dropping it passes the turn on.
pub(crate) struct RoundGuard<'a> {
    rounds: MutexGuard<'a, Rounds>,
    arrivals: &'a AtomicU64,
}

impl RoundGuard<'_> {
    /// The input of this caller; `None` if it has to begin a round.
    pub(crate) fn input(&self) -> Option<Input> {
        self.rounds.open.as_ref().map(|round| round.next.clone())
    }

    pub(crate) fn losses(&self) -> Losses {
        self.rounds.losses
    }

    /// Runs a linearizable `read`, for all callers that wait by now.
    pub(crate) async fn read<E>(
        &self,
        read: impl Future<Output = Result<Option<Item>, E>>,
    ) -> Result<Read, E> {
        let began = BootClock.now();
        let arrivals = self.arrivals.load(Ordering::SeqCst);
        Ok(Read { arrivals, began, item: read.await? })
    }

    /// Begins a round, which keeps `right_of_way` until it ends.
    pub(crate) fn begin(&mut self, read: Read, right_of_way: RightOfWay) -> Input {
        let Read { arrivals, began, item } = read;
        let input = Input::from_read(item);
        self.rounds.open = Some(Round {
            arrivals,
            began,
            _right_of_way: right_of_way,
            next: input.clone(),
            swaps: Vec::new(),
            bytes: 0,
        });
        input
    }

    /// Makes `value` the input of the next caller.
    pub(crate) fn add_swap(&mut self, value: &Bytes) -> PendingSwap {
        let round = self.rounds.open.as_mut().expect("a caller with an input is in a round");
        let unsent = Arc::new(Mutex::new(()));
        let outcome = Arc::new(Mutex::new(Outcome::Other));
        round.next.value = Some(value.clone());
        round.next.source =
            Source::Swap { unsent: Arc::clone(&unsent), outcome: Arc::clone(&outcome) };
        round.swaps.push(Arc::clone(&outcome));
        round.bytes += value.len();
        PendingSwap {
            unsent: unsent.try_lock_owned().expect("nobody else has the turn"),
            outcome: outcome.try_lock_owned().expect("nobody else has the turn"),
        }
    }
}

impl Rounds {
    /// Whether the caller of `arrival` can join the open round, or begin one.
    fn has_room_for(&self, arrival: u64, swaps_max: usize) -> bool {
        self.open.as_ref().is_none_or(|round| round.admits(arrival, swaps_max))
    }

    /// Waits until all swaps of the open round have ended, and closes it.
    async fn end(&mut self) {
        let Some(round) = &self.open else { return };
        let mut has_lost = false;
        for swap in &round.swaps {
            has_lost |= *swap.lock().await == Outcome::Conflict;
        }
        if has_lost {
            self.losses.add(BootClock.now().since(round.began));
        } else {
            self.losses = Losses::default();
        }
        self.open = None;
    }
}

impl Round {
    fn admits(&self, arrival: u64, swaps_max: usize) -> bool {
        let is_in_time = arrival < self.arrivals;
        let swaps_max = limit("small-sessions", swaps_max, 3);
        is_in_time && self.swaps.len() < swaps_max && self.bytes < BYTES_MAX
    }
}

impl Input {
    pub(crate) fn from_read(item: Option<Item>) -> Self {
        let base = item.as_ref().map_or(Revision::ZERO, |item| item.mod_revision);
        Self { value: item.map(|item| item.value), base, source: Source::Read }
    }

    /// `None` if the key does not exist.
    pub(crate) const fn value(&self) -> Option<&Bytes> {
        self.value.as_ref()
    }

    /// The revision of the key when the round began.
    pub(crate) const fn base(&self) -> Revision {
        self.base
    }

    /// The condition for a swap that was computed from this input.
    pub(crate) fn expected(&self) -> Expected {
        match (&self.source, &self.value) {
            (Source::Swap { .. }, Some(value)) => Expected::Value(value.clone()),
            (Source::Read, _) | (_, None) => Expected::Revision(self.base),
        }
    }

    /// Whether the key is known to have had this value during the call.
    pub(crate) const fn was_read(&self) -> bool {
        matches!(self.source, Source::Read)
    }

    /// Waits until the swap of this value is on its way, or never will be. It is cancel safe.
    pub(crate) async fn sent(&self) {
        if let Source::Swap { unsent, .. } = &self.source {
            drop(unsent.lock().await);
        }
    }

    /// Waits until the swap of this value has ended, and returns whether it has succeeded. It is cancel safe.
    pub(crate) async fn is_committed(&self) -> bool {
        match &self.source {
            Source::Read => true,
            Source::Swap { outcome, .. } => *outcome.lock().await == Outcome::Swapped,
        }
    }
}
