//! Claims: ordinary locks that order the processes which compete for a key.
//!
//! Without them, the process nearest to the leader would win nearly every race. A transaction that keeps losing
//! therefore claims the keys that keep changing. Every attempt lists the claims, and instead of writing a claimed key, it
//! joins the queue for that claim. The tasks of a process pass a claim on among themselves for a [`TIME_SLICE`], because
//! moving it to another process costs about as much as a commit.
//!
//! Claims are advisory: safety rests on the conditions of the commit, so a transaction goes on without a claim that it
//! can't get. A closure that takes over half a second can therefore fail as `Contended` on a key that another process
//! keeps busy. Plain writes ignore claims, so a constant stream of them has the same effect.

use std::any::Any;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt as _;
use futures_util::future::{Shared, WeakShared};
use parking_lot::Mutex;
use quorate_core::{BootClock, BoxFuture, Clock as _, FencingToken, Instant};
use quorate_kv::internal::Digest;
use quorate_kv::{Found, LockInfo, Query, ReadLevel};
use tokio::time::timeout;

use crate::running::State;
use crate::running::link::Link;

/// The prefix of the locks. It lies just outside of the [reserved](crate::is_reserved) names, because a link refuses to
/// queue for those.
const CLAIM_PREFIX: &str = "\0quorate-claim/";

/// The TTL of a claim, and the longest wait for one.
const TTL: Duration = Duration::from_secs(1);

/// How long the later transactions of a process may use its claim.
const TIME_SLICE: Duration = Duration::from_millis(25);

/// A process remembers a request for this many times its patience. With the default timeout, it thus ignores a claim
/// that it couldn't get for as long as a dead waiter can [block a lock](crate::CLAIM).
const MEMORY_PER_PATIENCE: u32 = 10;

/// The guard of a claim's lock, whose type depends on the link.
type Guard = dyn Any + Send + Sync;

type Listing = BoxFuture<'static, ClaimedKeys>;

/// The claims that one call holds.
#[derive(Default)]
pub(super) struct HeldClaims(BTreeMap<Bytes, Arc<Guard>>);

impl HeldClaims {
    /// Waits for the claims of `keys`, whose turns the caller holds. It keeps only the claims of earlier keys while it
    /// waits, so processes can't deadlock.
    pub(super) async fn take<L: Link>(&mut self, state: &State<L>, keys: &BTreeSet<Bytes>) {
        for key in keys {
            if self.0.contains_key(key) {
                continue;
            }
            let last = state.pools().claims().last_request(claim_name(key).as_bytes());
            if last.as_ref().is_some_and(Request::has_failed) {
                continue;
            }
            let mut guard = last.and_then(|request| request.share());
            if guard.is_none() {
                self.0.retain(|held, _| held < key);
                guard = Box::pin(acquire(state, key)).await;
            }
            if let Some(guard) = guard {
                self.0.insert(key.clone(), guard);
            }
        }
    }

    pub(super) fn release(&mut self) {
        self.0.clear();
    }
}

/// Waits for the claim of `key`, and keeps it for a time slice unless no task needs it any longer.
async fn acquire<L: Link>(state: &State<L>, key: &Bytes) -> Option<Arc<Guard>> {
    let name = claim_name(key);
    let claims = state.pools().claims();
    let patience = TTL.min(state.timeout() / 5);
    let Ok(Ok(lock)) = timeout(patience, plain(state).lock(name.clone(), TTL)).await else {
        tracing::debug!(
            ?key,
            "could not claim a key, so transactions ignore its claim for a while"
        );
        claims.record(name, patience, None);
        return None;
    };
    let ticket = lock.token();
    let guard: Arc<Guard> = Arc::new(lock);
    claims.record(name, patience, Some(Grant { ticket, guard: Arc::downgrade(&guard) }));

    let idle = state.pools().turns().idle(key);
    let kept = Arc::clone(&guard);
    state.link().spawn(async move {
        let _ = timeout(TIME_SLICE, idle).await;
        drop(kept);
    });
    Some(guard)
}

/// The keys on which this process should give way to others, by the names of their claims.
#[derive(Clone, Default)]
pub(super) struct ClaimedKeys(Arc<BTreeSet<Bytes>>);

impl ClaimedKeys {
    pub(super) fn contains(&self, key: &[u8]) -> bool {
        !self.0.is_empty() && self.0.contains(claim_name(key).as_bytes())
    }
}

/// Lists the claims. If that fails or is slow, no key counts as claimed.
pub(super) async fn claimed_keys<L: Link>(state: &State<L>) -> ClaimedKeys {
    let listing = state.pools().claims().join_listing(|| list(plain(state)).boxed());
    timeout(state.timeout() / 10, listing).await.unwrap_or_default()
}

async fn list<L: Link>(state: State<L>) -> ClaimedKeys {
    let query = Query::Locks { prefix: CLAIM_PREFIX.into(), after: None };
    let Ok(Found::Locks { mut locks, .. }) = state.read(query, ReadLevel::Local).await else {
        return ClaimedKeys::default();
    };
    locks.retain(|claim| state.pools().claims().must_respect(claim));
    ClaimedKeys(Arc::new(locks.into_iter().map(|claim| claim.name).collect()))
}

/// The name is a hash, because a key may be too long for one. All releases must agree on it.
fn claim_name(key: &[u8]) -> String {
    format!("{CLAIM_PREFIX}{:016x}", Digest::new("claim").bytes(key).finish())
}

/// The handle without the caller's fence, owner and timeout, because claims serve the whole process.
fn plain<L: Link>(state: &State<L>) -> State<L> {
    State { under: None, external: None, owner: None, wait: TTL, ..state.clone() }
}

/// What all transactions of a process know about claims.
#[derive(Default)]
pub(in crate::running) struct Claims {
    /// The last request for each claim, by its name.
    requests: Mutex<BTreeMap<Bytes, Request>>,
    /// The listing that is in flight, which concurrent attempts share.
    listing: Mutex<Option<WeakShared<Listing>>>,
}

#[derive(Clone)]
struct Request {
    forget_at: Instant,
    grant: Option<Grant>,
}

#[derive(Clone)]
struct Grant {
    ticket: FencingToken,
    guard: Weak<Guard>,
}

impl Claims {
    fn record(&self, name: String, patience: Duration, grant: Option<Grant>) {
        let now = BootClock.now();
        let mut requests = self.requests.lock();
        requests.retain(|_, request| now < request.forget_at);
        let forget_at = now + patience * MEMORY_PER_PATIENCE;
        requests.insert(name.into(), Request { forget_at, grant });
    }

    fn last_request(&self, name: &[u8]) -> Option<Request> {
        self.requests
            .lock()
            .get(name)
            .filter(|request| BootClock.now() < request.forget_at)
            .cloned()
    }

    /// A process ignores a claim that it has waited for in vain. It also ignores its own one while nobody waits for that,
    /// or else it would go on claiming the key after its competitors have left.
    fn must_respect(&self, claim: &LockInfo) -> bool {
        let Some(request) = self.last_request(&claim.name) else { return true };
        request.grant.is_some_and(|own| own.ticket != claim.ticket || claim.waiters > 0)
    }

    fn join_listing(&self, begin: impl FnOnce() -> Listing) -> Shared<Listing> {
        let mut current = self.listing.lock();
        let in_flight = current.as_ref().and_then(WeakShared::upgrade);
        let in_flight = in_flight.filter(|listing| listing.peek().is_none());
        let listing = in_flight.unwrap_or_else(|| begin().shared());
        *current = listing.downgrade();
        listing
    }
}

impl fmt::Debug for Claims {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Claims").finish_non_exhaustive()
    }
}

impl Request {
    const fn has_failed(&self) -> bool {
        self.grant.is_none()
    }

    /// The guard, if the process still holds the claim.
    fn share(&self) -> Option<Arc<Guard>> {
        self.grant.as_ref()?.guard.upgrade()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_impatient_caller_does_not_make_its_process_ignore_a_claim() {
        let claims = Claims::default();
        claims.record("impatient".to_owned(), Duration::ZERO, None);
        assert!(claims.last_request(b"impatient").is_none());

        claims.record("patient".to_owned(), Duration::from_secs(3_600), None);
        assert!(claims.last_request(b"patient").is_some_and(|request| request.has_failed()));
        assert_eq!(claims.requests.lock().len(), 1);
    }
}
