//! [`SessionPool`]: lends the sequence numbers of a few sessions to a bounded number of writes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use quorate_core::internal::limit;
use quorate_core::{BootClock, Clock as _, Instant};
use quorate_kv::{SEQ_WINDOW, SessionId, Tag};
use tokio::sync::{OwnedMutexGuard, Semaphore, SemaphorePermit};

#[derive(Debug)]
pub(crate) struct SessionPool {
    sessions: Mutex<Sessions>,
    /// Each loan takes one permit. A session is added only if all others are in use, so this bounds them too.
    permits: Semaphore,
    /// How many writes may share a session at once.
    window: u64,
    /// How long the cluster keeps a session after its last use.
    ttl: Duration,
    /// A session is left to expire after this many writes.
    writes_max: u64,
}

#[derive(Debug, Default)]
struct Sessions {
    /// The keys count the sessions in the order of their creation.
    all: BTreeMap<u64, PooledSession>,
    /// The keys of the sessions that can lend another number. The first is preferred, so that the others expire after a
    /// burst.
    with_room: BTreeSet<u64>,
    created: u64,
}

#[derive(Debug)]
struct PooledSession {
    opening: Arc<Opening>,
    /// The last sequence number that was lent.
    last: u64,
    /// The numbers of the writes that may still be sent.
    lent: BTreeSet<u64>,
    /// When the last acknowledged request was sent. Only such a request is known to have renewed the session.
    renewed: Instant,
}

/// A session lends its numbers before it is open. Its borrowers then take turns, until one of them has opened it.
#[derive(Debug, Default)]
struct Opening {
    id: OnceLock<SessionId>,
    turn: Arc<tokio::sync::Mutex<()>>,
}

impl SessionPool {
    /// Each write of a key has a session to itself, so that the next one stops it if it was abandoned.
    pub(crate) fn for_keys(writes_max: u64) -> Self {
        Self::new(1, Duration::from_secs(60), writes_max)
    }

    /// Commands of a state machine share their sessions. Opening one waits for all earlier commands in the log, which
    /// may be slow.
    pub(crate) fn for_commands() -> Self {
        Self::new(SEQ_WINDOW, Duration::from_secs(10 * 60), u64::MAX)
    }

    fn new(window: u64, ttl: Duration, writes_max: u64) -> Self {
        let loans = limit("small-sessions", LOANS_MAX, 4);
        Self { sessions: Mutex::default(), permits: Semaphore::new(loans), window, ttl, writes_max }
    }

    /// Returns `None` if too many writes are in flight.
    pub(crate) fn try_borrow(self: &Arc<Self>, now: Instant) -> Option<Loan> {
        let permit = self.permits.try_acquire().ok()?;
        Some(self.lend(permit, now))
    }

    /// Waits for a loan. Callers are served in order.
    pub(crate) async fn borrow(self: &Arc<Self>) -> Loan {
        let permit = self.permits.acquire().await.expect("the semaphore is never closed");
        self.lend(permit, BootClock.now())
    }

    fn lend(self: &Arc<Self>, permit: SemaphorePermit<'_>, now: Instant) -> Loan {
        // The loan gives the permit back.
        permit.forget();
        Loan { pool: Arc::clone(self), number: self.take_number(now), renewed: Instant::ZERO }
    }

    fn take_number(&self, now: Instant) -> Number {
        let Sessions { all, with_room, created } = &mut *self.sessions.lock();
        loop {
            let key = with_room.pop_first().unwrap_or_else(|| {
                *created += 1;
                *created
            });
            let session = all.entry(key).or_insert_with(|| PooledSession::new(now));
            // Half of the TTL must be left, so that no session expires during a write.
            if now.since(session.renewed) >= self.ttl / 2 || session.last >= self.writes_max {
                all.remove(&key);
                continue;
            }
            let number = session.next_number(key);
            if session.has_room(self.window) {
                with_room.insert(key);
            }
            return number;
        }
    }

    fn give_back(&self, number: &Number, renewed: Instant) {
        let Sessions { all, with_room, .. } = &mut *self.sessions.lock();
        let Some(session) = all.get_mut(&number.key) else { return };
        session.lent.remove(&number.seq);
        session.renewed = session.renewed.max(renewed);
        if session.has_room(self.window) {
            with_room.insert(number.key);
        }
    }

    /// Forgets the session `key`, and the idle ones that were not used after `sent`, which have probably expired too.
    fn forget_expired(&self, key: u64, sent: Instant) {
        let Sessions { all, with_room, .. } = &mut *self.sessions.lock();
        all.remove(&key);
        all.retain(|_, session| session.renewed > sent || !session.lent.is_empty());
        with_room.retain(|key| all.contains_key(key));
    }
}

impl PooledSession {
    fn new(now: Instant) -> Self {
        Self { opening: Arc::default(), last: 0, lent: BTreeSet::new(), renewed: now }
    }

    fn next_number(&mut self, key: u64) -> Number {
        let acked = self.acked();
        self.last += 1;
        self.lent.insert(self.last);
        Number { key, opening: Arc::clone(&self.opening), seq: self.last, acked }
    }

    /// No write up to this number is sent again. Acknowledging it also stops an abandoned one that is still on its way.
    fn acked(&self) -> u64 {
        self.lent.first().map_or(self.last, |first| first - 1)
    }

    fn has_room(&self, window: u64) -> bool {
        self.last - self.acked() < window
    }
}

/// The right to send one write, as often as necessary. Dropping it frees its place, even if the write is cancelled.
pub(crate) struct Loan {
    pool: Arc<SessionPool>,
    number: Number,
    renewed: Instant,
}

/// A sequence number of the session `key`.
struct Number {
    key: u64,
    opening: Arc<Opening>,
    seq: u64,
    acked: u64,
}

impl Loan {
    /// The tag of the write; `None` until the session is open.
    pub(crate) fn tag(&self) -> Option<Tag> {
        let Number { opening, seq, acked, .. } = &self.number;
        Some(Tag { session: *opening.id.get()?, seq: *seq, acked: *acked })
    }

    /// Waits until no other borrower is opening the session. Returns `None` if one of them has succeeded.
    pub(crate) async fn turn_to_open(&self) -> Option<TurnToOpen> {
        let opening = Arc::clone(&self.number.opening);
        let guard = Arc::clone(&opening.turn).lock_owned().await;
        self.tag().is_none().then_some(TurnToOpen { opening, ttl: self.pool.ttl, _guard: guard })
    }

    pub(crate) const fn renewed(&mut self, sent: Instant) {
        self.renewed = sent;
    }

    /// A write from the time `sent` has found its session expired. The loan moves to another one.
    pub(crate) fn expired(&mut self, sent: Instant, now: Instant) {
        self.pool.forget_expired(self.number.key, sent);
        self.number = self.pool.take_number(now);
    }
}

impl Drop for Loan {
    fn drop(&mut self) {
        self.pool.give_back(&self.number, self.renewed);
        self.pool.permits.add_permits(1);
    }
}

/// The right to open a session for all its borrowers. It may outlive its loan.
pub(crate) struct TurnToOpen {
    opening: Arc<Opening>,
    ttl: Duration,
    _guard: OwnedMutexGuard<()>,
}

impl TurnToOpen {
    pub(crate) const fn ttl(&self) -> Duration {
        self.ttl
    }

    pub(crate) fn opened(self, id: SessionId) {
        self.opening.id.get_or_init(|| id);
    }
}

/// With a session each, these writes use about 1 % of a cluster's sessions. Further ones wait.
const LOANS_MAX: usize = 1_024;

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    fn at(seconds: u64) -> Instant {
        Instant::from_millis(seconds * 1_000)
    }

    /// Borrows at `second`. A new session gets that time as its ID.
    fn borrow(pool: &Arc<SessionPool>, second: u64) -> Loan {
        let loan = pool.try_borrow(at(second)).unwrap();
        if let Some(turn) = loan.turn_to_open().now_or_never().unwrap() {
            turn.opened(SessionId(second));
        }
        loan
    }

    fn tag(loan: &Loan) -> (u64, u64, u64) {
        let Tag { session, seq, acked } = loan.tag().unwrap();
        (session.0, seq, acked)
    }

    #[test]
    fn a_shared_session_lends_256_numbers_above_the_lowest_open_one() {
        let pool = Arc::new(SessionPool::for_commands());
        let mut open: Vec<Loan> = (0..256).map(|_| borrow(&pool, 1)).collect();
        assert!(open.iter().map(tag).eq((1..=256).map(|seq| (1, seq, 0))));
        open.remove(1);
        assert_eq!(tag(&borrow(&pool, 2)), (2, 1, 0), "the store must keep its reply to number 1");
        open.remove(0);
        assert_eq!(tag(&borrow(&pool, 3)), (1, 257, 2));
    }

    #[test]
    fn a_late_response_about_an_expired_session_keeps_the_new_one() {
        let pool = Arc::new(SessionPool::for_commands());
        let mut first = borrow(&pool, 1);
        let mut second = borrow(&pool, 1);
        first.expired(at(1), at(2));
        assert_eq!(first.tag(), None);
        drop(first);
        drop(borrow(&pool, 3));
        second.expired(at(1), at(4));
        assert_eq!(tag(&second), (3, 3, 2));
    }

    #[test]
    fn a_session_is_replaced_when_it_is_worn_out_or_has_been_idle_for_half_its_ttl() {
        let pool = Arc::new(SessionPool::for_keys(3));
        let sessions = [1, 21, 41, 42, 72].map(|second| {
            let mut loan = borrow(&pool, second);
            loan.renewed(at(second));
            tag(&loan).0
        });
        assert_eq!(sessions, [1, 1, 1, 42, 72]);
    }

    #[test]
    fn the_next_borrower_waits_for_the_session_that_a_cancelled_one_is_opening() {
        let pool = Arc::new(SessionPool::for_keys(u64::MAX));
        let cancelled = pool.try_borrow(at(1)).unwrap();
        let turn = cancelled.turn_to_open().now_or_never().flatten().unwrap();
        drop(cancelled);
        let next = pool.try_borrow(at(2)).unwrap();
        assert!(next.turn_to_open().now_or_never().is_none());
        turn.opened(SessionId(7));
        assert_eq!(tag(&next), (7, 2, 1));
    }
}
