//! [`LockTurns`]: the locks in the state of this node, and the callers that wait for a turn.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::RwLock;
use quorate_core::{ClusterTime, Instant, LogIndex, millis};
use quorate_dist_state::internal::{HolderChanges, Reading, WatchBuffer};
use quorate_kv::{CLAIM, FencingToken, LockImage, Place, Store, TicketState};
use quorate_machine::NodeMachine;
use quorate_machine::internal::tickets_after;
use tokio::sync::Notify;

/// How many locks are in use.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize)]
pub struct LockStats {
    /// The number of held locks.
    pub held: usize,
    /// The number of callers that wait for a lock, at all nodes.
    pub waiters: usize,
    /// The total time that callers at this node have waited for locks since its start.
    pub waited: Duration,
}

/// The turn of a ticket that has waited.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct GrantedTurn {
    /// The lock lasts for [`CLAIM`] from then on, at least. `None` if only the leader can tell, and another node leads.
    pub(crate) since: Option<Instant>,
}

/// The locks in one state of this node.
#[derive(Debug, Default)]
struct KnownLocks {
    image: LockImage,
    /// See [`own_times`](quorate_replication::Replicator::own_times).
    own_times: Option<(Instant, ClusterTime)>,
}

impl KnownLocks {
    fn turn(&self, place: &Place) -> GrantedTurn {
        let turn_at = place.until.0.saturating_sub(CLAIM.as_micros() as u64);
        // Another leader may have given the turn a long time ago.
        let own = self.own_times.filter(|(_, from)| turn_at > from.0);
        let since = own.map(|(since, from)| since + Duration::from_micros(turn_at - from.0));
        GrantedTurn { since }
    }
}

/// The locks in the state of this node.
#[derive(Debug, Default)]
pub(crate) struct LockTurns {
    known: RwLock<KnownLocks>,
    /// Wakes the callers of tickets that are not applied yet. Unlike a watch channel, it does so in a fixed order,
    /// which keeps simulations deterministic.
    published: Notify,
    /// Wakes callers by [`LockImage::ticket_key`]. `known` has its new state already.
    changes: WatchBuffer,
    holders: HolderChanges,
    /// The digest of the locks in `known`.
    digest: AtomicU64,
    /// The index of the last entry whose changes were published.
    applied: AtomicU64,
    waited_ms: AtomicU64,
}

impl LockTurns {
    /// Publishes the locks of `machine` after a turn of the node's loop.
    pub(crate) fn follow(&self, machine: &NodeMachine) {
        let applied = machine.applied().index;
        let before = LogIndex(self.applied.swap(applied.0, Ordering::Relaxed));
        self.update(
            applied,
            machine.store(),
            machine.replicator().own_times(),
            tickets_after(machine, before),
        );
    }

    /// Stores the locks of `store`. Wakes only the callers of the `changed` tickets, because thousands of callers may
    /// wait for one lock. Without that list it compares all tickets.
    fn update<'a>(
        &self,
        applied: LogIndex,
        store: &Store,
        own_times: Option<(Instant, ClusterTime)>,
        changed: Option<impl Iterator<Item = &'a (Bytes, FencingToken)> + Clone>,
    ) {
        let digest = store.lock_digest();
        if self.digest.swap(digest, Ordering::Relaxed) != digest {
            let image = store.lock_image();
            let known = KnownLocks { image: image.clone(), own_times };
            let before = std::mem::replace(&mut *self.known.write(), known);
            self.published.notify_waiters();
            if let Some(changed) = changed {
                self.holders.add(applied, &before.image, &image, changed.clone());
                self.changes.wake(changed.map(|(name, it)| LockImage::ticket_key(name, *it)));
            } else {
                self.holders.add_unknown(applied);
                self.changes.wake(image.tickets_since(&before.image));
            }
        }
    }

    /// Wakes when a lock below `prefix` may have changed hands.
    pub(crate) fn holder_changes(&self, prefix: Bytes) -> Reading {
        self.holders.read(prefix)
    }

    /// The locks.
    pub(crate) fn image(&self) -> LockImage {
        self.known.read().image.clone()
    }

    /// Records how long a caller has waited.
    pub(crate) fn add_waited(&self, waited: Duration) {
        self.waited_ms.fetch_add(millis(waited), Ordering::Relaxed);
    }

    pub(crate) fn stats(&self) -> LockStats {
        let waited = Duration::from_millis(self.waited_ms.load(Ordering::Relaxed));
        let image = self.image();
        let held = image.holders(&[]).count();
        LockStats { held, waiters: image.len() - held, waited }
    }

    /// Waits until `ticket` holds its lock here, or is gone. Returns its turn if it holds the lock. `until` ends the
    /// wait; its argument is whether the state contains the command that created the ticket.
    pub(crate) async fn turn<F: Future<Output = ()>>(
        &self,
        name: &Bytes,
        ticket: FencingToken,
        until: impl Fn(bool) -> F,
    ) -> Option<GrantedTurn> {
        let own = LockImage::ticket_key(name, ticket);
        let changes = self.changes.read(own);
        loop {
            let published = self.published.notified();
            let is_applied = {
                let known = self.known.read();
                match known.image.state_of(name, ticket) {
                    TicketState::Holds => {
                        return known.image.place(name, ticket).map(|place| known.turn(place));
                    }
                    TicketState::Gone => return None,
                    TicketState::Waits => true,
                    // The ticket may come and go within one turn of the node, which is no change of the lock.
                    TicketState::NotApplied => false,
                }
            };
            tokio::select! {
                // Many changes cannot delay the end of the wait.
                biased;
                () = until(is_applied) => return None,
                () = changes.changed() => {}
                () = published, if !is_applied => {}
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::task::{Context, Poll, Waker};

    use quorate_core::{Applied, ClusterTime, LogId};
    use quorate_kv::{Command, Limits, LockOp, Op, Store};

    use super::*;

    /// The changed tickets are unknown, as after a snapshot.
    const UNKNOWN: Option<std::iter::Empty<&(Bytes, FencingToken)>> = None;

    #[test]
    fn a_waiter_wakes_if_its_turn_came_with_a_snapshot() {
        let name = Bytes::from_static(b"lock");
        let mut store = Store::new(Limits::default());
        let turns = LockTurns::default();
        let mut apply = |index, op| {
            let at = Applied { id: LogId::new(1, index), time: ClusterTime::ZERO };
            store.apply(at, Command { tag: None, op: Op::Lock(op) });
            turns.update(at.id.index, &store, None, UNKNOWN);
        };
        for (index, owner) in [(1, "holder"), (2, "waiter")] {
            let name = name.clone();
            let owner = Bytes::from(owner);
            apply(index, LockOp::Acquire { name, owner, ttl_ms: 1_000, wait_ms: 1_000 });
        }
        let mut turn = pin!(turns.turn(&name, FencingToken(2), |_| std::future::pending()));
        let mut cx = Context::from_waker(Waker::noop());
        assert_eq!(turn.as_mut().poll(&mut cx), Poll::Pending);
        apply(3, LockOp::Release { name: name.clone(), ticket: FencingToken(1) });
        assert!(matches!(turn.as_mut().poll(&mut cx), Poll::Ready(Some(_))));
    }

    #[test]
    fn a_leader_knows_when_a_turn_that_it_gave_began() {
        let until = |turn_at| ClusterTime(turn_at) + CLAIM;
        let place = |turn_at| Place { owner: Bytes::new(), ttl_ms: 5, until: until(turn_at) };
        let second = Duration::from_secs(1);
        let began = Instant::ZERO + 7 * second;
        let image = LockImage::default();
        let leading = KnownLocks { image, own_times: Some((began, ClusterTime(3_000_000))) };
        assert_eq!(leading.turn(&place(4_000_000)).since, Some(began + second));
        // The entry of an earlier leader may have waited for a quorum since then.
        assert_eq!(leading.turn(&place(3_000_000)).since, None);
        assert_eq!(leading.turn(&place(2_000_000)).since, None);
        assert_eq!(KnownLocks::default().turn(&place(4_000_000)), GrantedTurn { since: None });
    }

    #[test]
    fn a_ticket_that_came_and_went_within_one_turn_is_gone() {
        let name = Bytes::from_static(b"lock");
        let owner = Bytes::from_static(b"owner");
        let mut store = Store::new(Limits::default());
        let turns = LockTurns::default();
        turns.update(LogIndex(0), &store, None, UNKNOWN);
        let ticket = FencingToken(1);
        let never = |_| std::future::pending();
        let mut turn = pin!(turns.turn(&name, ticket, never));
        let mut cx = Context::from_waker(Waker::noop());
        assert_eq!(turn.as_mut().poll(&mut cx), Poll::Pending);
        let acquire = LockOp::Acquire { name: name.clone(), owner, ttl_ms: 1_000, wait_ms: 0 };
        let release = LockOp::Release { name: name.clone(), ticket };
        for (index, op) in (1..).zip([acquire, release]) {
            let at = Applied { id: LogId::new(1, index), time: ClusterTime::ZERO };
            store.apply(at, Command { tag: None, op: Op::Lock(op) });
        }
        turns.update(LogIndex(2), &store, None, UNKNOWN);
        assert_eq!(turn.as_mut().poll(&mut cx), Poll::Ready(None));
    }
}
