//! [`OwnLocks`]: the owners and leases with which this process holds its locks.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use quorate_core::FencingToken;
use tokio::time::Instant;

/// After a restore, etcd uses its revisions again, so another owner may hold a lock with the same token.
#[derive(Debug, Default)]
pub(crate) struct OwnLocks(Mutex<Remembered>);

#[derive(Debug, Default)]
struct Remembered {
    locks: BTreeMap<(String, FencingToken), Own>,
    prune_at: Option<Instant>,
}

#[derive(Debug, Clone)]
pub(crate) struct Own {
    pub(crate) owner: String,
    pub(crate) lease: i64,
    ttl: Duration,
    used_at: Instant,
}

impl OwnLocks {
    pub(crate) fn acquired(
        &self,
        name: &str,
        token: FencingToken,
        owner: &str,
        lease: i64,
        ttl: Duration,
    ) {
        let now = Instant::now();
        let Remembered { locks, prune_at } = &mut *self.remembered();
        if prune_at.is_none_or(|at| at <= now) {
            locks.retain(|_, own| now - own.used_at < own.ttl.saturating_add(FORGET_AFTER));
            *prune_at = Some(now + FORGET_AFTER);
        }
        locks.insert(
            (name.to_owned(), token),
            Own { owner: owner.to_owned(), lease, ttl, used_at: now },
        );
    }

    /// `None` if another process has acquired the lock, and has passed its token on.
    pub(crate) fn get(&self, name: &str, token: FencingToken) -> Option<Own> {
        let mut remembered = self.remembered();
        let own = remembered.locks.get_mut(&(name.to_owned(), token))?;
        own.used_at = Instant::now();
        Some(own.clone())
    }

    pub(crate) fn released(&self, name: &str, token: FencingToken) {
        self.remembered().locks.remove(&(name.to_owned(), token));
    }

    fn remembered(&self) -> MutexGuard<'_, Remembered> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// How long after its expiry a lock that was never released is remembered.
const FORGET_AFTER: Duration = Duration::from_secs(600);
