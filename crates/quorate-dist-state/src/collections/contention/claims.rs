//! Claims: ordinary locks that order the processes which compete for a key.
//!
//! Without them, the process nearest to the leader would win nearly every race. The tasks of a process pass a claim on
//! among themselves for a [`TIME_SLICE`], because moving it to another process costs about as much as a commit.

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
use quorate_kv::{CLAIM, Found, LockInfo, Query, ReadLevel};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::Losses;
use crate::state::State;

/// The prefix of the locks. It lies just outside of the [reserved](quorate_kv::is_reserved) names, because a link refuses to
/// queue for those.
const CLAIM_PREFIX: &str = "\0quorate-claim/";

/// The TTL of a claim.
const TTL: Duration = Duration::from_secs(1);

/// How long the later tasks of a process may use its claim, or rely on a listing without any claims.
const TIME_SLICE: Duration = Duration::from_millis(25);

/// Keeps a claim held. The channel closes when the claim has ended all the same.
type Guard = watch::Receiver<()>;

type Listing = BoxFuture<'static, ClaimedKeys>;

/// The claims that one call holds.
#[derive(Debug, Default)]
pub(crate) struct HeldClaims(BTreeMap<Bytes, Arc<Guard>>);

impl HeldClaims {
    /// Waits for the claims of `keys`, whose turns the caller holds. It keeps only the claims of earlier keys while it
    /// waits, so processes can't deadlock. It goes on without a claim that is abandoned or refused.
    pub(crate) async fn take(&mut self, state: &State, keys: &BTreeSet<Bytes>, losses: Losses) {
        for key in keys {
            if !self.share(state.pools().claims(), key) {
                self.0.retain(|held, _| held < key);
                if let Some(guard) = acquire(state, key).boxed().await {
                    self.0.insert(key.clone(), guard);
                }
            }
        }
        if !self.0.is_empty() {
            losses.await_stragglers().await;
        }
    }

    /// Takes the claim of `key` if this process holds it already. Returns whether it does.
    pub(crate) fn share(&mut self, claims: &Claims, key: &Bytes) -> bool {
        let guard = claims.grants.lock().get(claim_name(key).as_bytes()).and_then(Grant::share);
        let Some(guard) = guard else { return false };
        self.0.insert(key.clone(), guard);
        true
    }

    pub(crate) fn contains(&self, key: &Bytes) -> bool {
        self.0.contains_key(key)
    }

    pub(crate) fn release(&mut self) {
        self.0.clear();
    }
}

/// Waits for the claim of `key`, and keeps it for a time slice unless no task needs it any longer.
async fn acquire(state: &State, key: &Bytes) -> Option<Arc<Guard>> {
    let name = claim_name(key);
    let patience = state.timeout();
    let patient = plain(state).within(patience);
    let lock = tokio::select! {
        biased;
        lock = patient.lock(name.clone(), TTL) => lock.ok()?,
        () = abandoned(state, &name) => return None,
    };
    let (holders, guard) = watch::channel(());
    let guard = Arc::new(guard);
    let mut in_use = state.pools().turns().in_use(key)?;
    let grant =
        Grant { ticket: lock.token(), guard: Arc::downgrade(&guard), in_use: in_use.clone() };
    state.pools().claims().record(name, grant);

    let kept = Arc::clone(&guard);
    state.spawn(async move {
        let _ = timeout(TIME_SLICE, in_use.changed()).await;
        drop(kept);
        // A call that is no longer polled must not block other processes beyond its deadline.
        lock.run(|_| timeout(patience, holders.closed())).await;
    });
    Some(guard)
}

/// Returns once the claim `name` is abandoned.
async fn abandoned(state: &State, name: &str) {
    while !list(&plain(state), name).await.iter().any(is_abandoned) {
        sleep(TTL / 10).await;
    }
}

/// Whether the holder hasn't confirmed its turn within a TTL. Such a waiter has died, but blocks the lock for [`CLAIM`].
fn is_abandoned(claim: &LockInfo) -> bool {
    let left = Duration::from_millis(claim.expires_in_ms);
    TTL < left && left < CLAIM - TTL
}

/// The keys on which this process should give way to others, by the names of their claims.
#[derive(Clone, Default)]
pub(crate) struct ClaimedKeys(Arc<BTreeSet<Bytes>>);

impl ClaimedKeys {
    pub(crate) fn contains(&self, key: &[u8]) -> bool {
        !self.0.is_empty() && self.0.contains(claim_name(key).as_bytes())
    }
}

/// Lists the claims. If that fails or is slow, no key counts as claimed.
pub(crate) async fn claimed_keys(state: &State) -> ClaimedKeys {
    let claims = state.pools().claims();
    if claims.quiet_until.lock().is_some_and(|until| BootClock.now() < until) {
        return ClaimedKeys::default();
    }
    let listing = claims.join_listing(|| list_claimed_keys(plain(state)).boxed());
    timeout(state.timeout() / 10, listing).await.unwrap_or_default()
}

async fn list_claimed_keys(state: State) -> ClaimedKeys {
    let claims = state.pools().claims();
    let mut locks = list(&state, CLAIM_PREFIX).await;
    *claims.quiet_until.lock() = locks.is_empty().then(|| BootClock.now() + TIME_SLICE);
    locks.retain(|claim| !is_abandoned(claim) && claims.must_respect(claim));
    ClaimedKeys(Arc::new(locks.into_iter().map(|claim| claim.name).collect()))
}

async fn list(state: &State, prefix: &str) -> Vec<LockInfo> {
    let query = Query::Locks { prefix: prefix.to_owned().into(), after: None };
    match state.read(query, ReadLevel::Local).await {
        Ok(Found::Locks { locks, .. }) => locks,
        _ => Vec::new(),
    }
}

/// The name is a hash, because a key may be too long for one. All releases must agree on it.
fn claim_name(key: &[u8]) -> String {
    format!("{CLAIM_PREFIX}{:016x}", Digest::new("claim").bytes(key).finish())
}

/// The handle without the caller's fence, owner and timeout, because claims serve the whole process.
fn plain(state: &State) -> State {
    State { external: None, owner: None, wait: TTL, ..state.unfenced() }
}

/// What all tasks of a process know about claims.
#[derive(Default)]
pub(crate) struct Claims {
    /// The last grant of each claim, by its name.
    grants: Mutex<BTreeMap<Bytes, Grant>>,
    /// The listing that is in flight, which concurrent attempts share.
    listing: Mutex<Option<WeakShared<Listing>>>,
    /// The last listing was empty, and counts until then.
    quiet_until: Mutex<Option<Instant>>,
}

struct Grant {
    ticket: FencingToken,
    guard: Weak<Guard>,
    /// Closes once no task of the process needs the key.
    in_use: watch::Receiver<()>,
}

impl Grant {
    /// The guard, unless the claim has ended or is about to. A lone caller thus gets one commit for each claim.
    fn share(&self) -> Option<Arc<Guard>> {
        let guard = self.guard.upgrade()?;
        (guard.has_changed().is_ok() && self.in_use.has_changed().is_ok()).then_some(guard)
    }
}

impl Claims {
    fn record(&self, name: String, grant: Grant) {
        let mut grants = self.grants.lock();
        grants.retain(|_, grant| grant.guard.strong_count() > 0);
        grants.insert(name.into(), grant);
    }

    /// A process ignores its own claim while nobody waits for that, or else it would go on claiming the key after its
    /// competitors have left.
    fn must_respect(&self, claim: &LockInfo) -> bool {
        let own_ticket = self.grants.lock().get(&claim.name).map(|grant| grant.ticket);
        own_ticket != Some(claim.ticket) || claim.waiters > 0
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
