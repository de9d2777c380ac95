//! The lock service trait, on which jobs and failover run.

use std::any::Any;
use std::fmt;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::guard_status::GuardStatus;
use crate::box_future::BoxFuture;

/// The number that a lock service gives to a holder of a lock, or to a caller that waits for it. Tokens increase across
/// all locks, and none is issued twice. In a lock's queue, the token is called the ticket.
///
/// Another system that remembers the highest token can reject a holder that has lost the lock.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize,
)]
pub struct FencingToken(pub u64);

impl fmt::Display for FencingToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}

/// Why a call to a cluster, a database or another store did not succeed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Unanswered {
    /// The call may have taken effect, or may still do so. Try again.
    #[error("{0}")]
    Unknown(String),
    /// The service refuses every call until its configuration is changed.
    #[error("{0}")]
    Refused(String),
    /// The service has stopped, along with the node that runs it.
    #[error("this process is shutting down, or its node has stopped")]
    Stopped,
}

/// The future of a call to a [`LockService`]. It completes within a few seconds, unless the call is meant to wait.
#[doc(alias = "Asked")]
pub type StoreFuture<'a, T> = BoxFuture<'a, Result<T, Unanswered>>;

/// Locks that expire, plus a key-value store for a few small records.
///
/// Jobs and failover need nothing else, so they run over any implementation: the shared state of
/// quorate, its client, or another store. `quorate_lock::check_lock_service` tests an implementation.
///
/// An error never means "no": the call may have taken effect.
///
/// Every call but [`changed`](Self::changed) is atomic, and sees all calls that returned before it began, on any
/// connection to the store. Names of locks and keys may contain any character, including NUL, and are compared byte by
/// byte.
///
/// # Expiry
///
/// Each lock has its own TTL, which need not be a whole number of seconds. Keys never expire. The holder relies on its
/// lock for [four fifths](crate::certain) of the TTL, so a service must never round a TTL down. It may round it up, as
/// etcd does to whole seconds and a minimum of two, and may count it from when another process first sees the lock.
/// Either only delays a takeover, and should add no more than a few seconds.
pub trait LockService: Send + Sync {
    /// Acquires the lock `name` for `ttl`, if it is free. Returns its ticket, which is higher than all earlier tickets of
    /// any lock, or `None` at once if another owner holds the lock. If `owner` holds it already, the call returns the
    /// same ticket and never shortens the lock or its TTL. It may extend them, as the shared state does, but callers
    /// can't rely on that: use a different owner for a different `ttl`.
    fn try_lock<'a>(
        &'a self,
        name: &'a str,
        owner: &'a str,
        ttl: Duration,
    ) -> StoreFuture<'a, Option<FencingToken>>;

    /// Restarts the TTL with which the lock was acquired: it counts from now, whatever was left of it. Returns `false`
    /// if `ticket` no longer holds the lock.
    fn extend<'a>(&'a self, name: &'a str, ticket: FencingToken) -> StoreFuture<'a, bool>;

    /// As [`extend`](Self::extend), for a holder that can still use the response after `wait`. A service with a timeout
    /// of its own should wait that long instead. The holder may renew again while this call is pending.
    fn extend_within<'a>(
        &'a self,
        name: &'a str,
        ticket: FencingToken,
        _wait: Duration,
    ) -> StoreFuture<'a, bool> {
        self.extend(name, ticket)
    }

    /// Whether an extension fails if it reaches another store of the same kind, even one that has issued the same
    /// ticket. If not, which is the default, a node reads the ID of its failover store after each extension.
    fn extends_only_own_locks(&self) -> bool {
        false
    }

    /// Releases the lock. If `ticket` does not hold it, nothing changes.
    fn release<'a>(&'a self, name: &'a str, ticket: FencingToken) -> StoreFuture<'a, ()>;

    /// The owner and the ticket of the holder; `None` if the lock is free or has expired. A standby doesn't call
    /// [`try_lock`](Self::try_lock) before this returns `None`.
    fn holder<'a>(&'a self, name: &'a str) -> StoreFuture<'a, Option<(String, FencingToken)>>;

    /// The value of `key`, and its version, which increases with every change; `None` if the key does not exist.
    ///
    /// A key that is deleted and created again must not repeat a version, or a late write would replace the new value.
    fn get<'a>(&'a self, key: &'a str) -> StoreFuture<'a, Option<(Vec<u8>, u64)>>;

    /// Sets `key` to `value` if it still has `version`. Version 0 means that the key does not exist. Returns whether
    /// the value was set. A value is any sequence of 0 to 1,000,000 bytes.
    fn compare_and_swap<'a>(
        &'a self,
        key: &'a str,
        version: u64,
        value: Vec<u8>,
    ) -> StoreFuture<'a, bool>;

    /// Deletes `key` if it exists and still has `version`. Returns whether it was deleted.
    fn compare_and_delete<'a>(&'a self, key: &'a str, version: u64) -> StoreFuture<'a, bool>;

    /// Waits until a key or the holder of a lock whose name begins with `prefix` has changed since the call that
    /// returned `seen`, for at most `wait`. Returns the value of `seen` for the next call. Start with 0, which returns
    /// at once.
    ///
    /// A change is reported by a number that differs from `seen`. That includes a holder that came and went, so count
    /// the changes instead of hashing the present holders. An expiry need not be reported. The call may also return early
    /// without a change, with any number, so a store that cannot watch may sleep briefly and return `seen + 1`. It must
    /// not always return at once, because callers call it in a loop.
    fn changed<'a>(&'a self, prefix: &'a str, seen: u64, wait: Duration) -> StoreFuture<'a, u64>;

    /// The TTLs that [`try_lock`](Self::try_lock) accepts. With this, a job is refused when it is offered, and not only
    /// when its turn comes. The default is any TTL.
    fn ttl_range(&self) -> RangeInclusive<Duration> {
        Duration::ZERO..=Duration::MAX
    }

    /// How long the service may be silent while it elects a new leader. Failover keeps the role for longer than that.
    /// The default is zero, which has no effect.
    fn election_max(&self) -> Duration {
        Duration::ZERO
    }

    /// Returns when the service begins to stop with this process. Holders should then finish their work and release
    /// their locks. By default it never returns.
    fn stopping(&self) -> BoxFuture<'_, ()> {
        Box::pin(std::future::pending())
    }

    /// Explains an earlier [`Unanswered::Stopped`]: `Ok` after a requested stop, and an error with the cause if the
    /// service has failed. Jobs and failover end with this result. The default is `Ok`.
    fn stopped(&self) -> StoreFuture<'_, ()> {
        Box::pin(async { Ok(()) })
    }

    /// Keeps a service that stops with this process running for at most `max`, until the result is dropped. Jobs and
    /// failover use this to finish their work and release their locks. By default it does nothing.
    fn delay_stop(&self, _max: Duration) -> Box<dyn Send> {
        Box::new(())
    }

    /// Describes the lock `name` with `ticket` to the service's own handles, so that they can fence the writes of work that
    /// runs under it. The default suits a service that stores no data for its users. A wrapper should forward it.
    fn fence(&self, _name: &str, _ticket: FencingToken) -> Option<Arc<dyn Any + Send + Sync>> {
        None
    }
}

// There is no blanket implementation for `Arc<T>`, because its methods would shadow `T`'s methods of the same names.
impl LockService for Arc<dyn LockService> {
    fn try_lock<'a>(
        &'a self,
        name: &'a str,
        owner: &'a str,
        ttl: Duration,
    ) -> StoreFuture<'a, Option<FencingToken>> {
        (**self).try_lock(name, owner, ttl)
    }

    fn extend<'a>(&'a self, name: &'a str, ticket: FencingToken) -> StoreFuture<'a, bool> {
        (**self).extend(name, ticket)
    }

    fn extend_within<'a>(
        &'a self,
        name: &'a str,
        ticket: FencingToken,
        wait: Duration,
    ) -> StoreFuture<'a, bool> {
        (**self).extend_within(name, ticket, wait)
    }

    fn extends_only_own_locks(&self) -> bool {
        (**self).extends_only_own_locks()
    }

    fn release<'a>(&'a self, name: &'a str, ticket: FencingToken) -> StoreFuture<'a, ()> {
        (**self).release(name, ticket)
    }

    fn holder<'a>(&'a self, name: &'a str) -> StoreFuture<'a, Option<(String, FencingToken)>> {
        (**self).holder(name)
    }

    fn get<'a>(&'a self, key: &'a str) -> StoreFuture<'a, Option<(Vec<u8>, u64)>> {
        (**self).get(key)
    }

    fn compare_and_swap<'a>(
        &'a self,
        key: &'a str,
        version: u64,
        value: Vec<u8>,
    ) -> StoreFuture<'a, bool> {
        (**self).compare_and_swap(key, version, value)
    }

    fn compare_and_delete<'a>(&'a self, key: &'a str, version: u64) -> StoreFuture<'a, bool> {
        (**self).compare_and_delete(key, version)
    }

    fn changed<'a>(&'a self, prefix: &'a str, seen: u64, wait: Duration) -> StoreFuture<'a, u64> {
        (**self).changed(prefix, seen, wait)
    }

    fn ttl_range(&self) -> RangeInclusive<Duration> {
        (**self).ttl_range()
    }

    fn election_max(&self) -> Duration {
        (**self).election_max()
    }

    fn stopping(&self) -> BoxFuture<'_, ()> {
        (**self).stopping()
    }

    fn stopped(&self) -> StoreFuture<'_, ()> {
        (**self).stopped()
    }

    fn delay_stop(&self, max: Duration) -> Box<dyn Send> {
        (**self).delay_stop(max)
    }

    fn fence(&self, name: &str, ticket: FencingToken) -> Option<Arc<dyn Any + Send + Sync>> {
        (**self).fence(name, ticket)
    }
}

/// A [`LockService`] with writes that can depend on a lock.
pub trait Fenced: LockService {
    /// Returns a view of the same service whose writes take effect only while `ticket` holds the lock `name`.
    #[must_use]
    fn under_lock(&self, name: &str, ticket: FencingToken) -> Self
    where
        Self: Sized;

    /// As [`under_lock`](Self::under_lock), for a view that also needs to know when the lock is lost or released.
    #[doc(hidden)]
    #[must_use]
    fn under_guard(&self, name: &str, ticket: FencingToken, _guard: Arc<GuardStatus>) -> Self
    where
        Self: Sized,
    {
        self.under_lock(name, ticket)
    }
}
