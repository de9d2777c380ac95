//! [`Link`]: the trait through which a [`State`] reaches its store.

pub(crate) mod change_numbers;
pub(crate) mod changes;
pub(crate) mod own_link;
pub(crate) mod read_ahead;
pub(crate) mod watch_buffer;
pub(crate) mod wrapper;

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorate_core::{BoxFuture, ConsistencyLevel, FencingToken, Instant};
use quorate_kv::{Command, ErrorKind, Found, Query, ReadLevel, Revision, Seen, WriteResponse};

use self::changes::Changes;
use crate::error::Error;
use crate::state::State;

/// Carries the commands of a [`State`] to a node, a remote cluster, a database or a store of your own.
///
/// Implement `write` and `read`, pass the link to [`State::over`], and test it with [`check_link`](crate::check_link).
/// To observe the calls of an existing handle, implement [`LinkWrapper`](crate::LinkWrapper) instead.
///
/// All links to one state together behave as a single [`Store`](quorate_kv::Store): they give the same replies to commands
/// and queries, including those for transactions, sessions, locks and fenced writes.
///
/// Each call ends within its `wait`, even if the network hangs; [`State::over`] drops a write or a read that is late. If
/// `wait` is zero, a write or a linearizable read fails without being sent.
pub trait Link: fmt::Debug + Send + Sync + 'static {
    /// Writes at `level`, or at the configured level. A link that cannot reach `level` fails instead of writing at a
    /// lower one. It may send a command again after a lost response only if that has a `tag`.
    ///
    /// The kind of the error must be [`Unknown`](ErrorKind::Unknown) if the write may have taken effect. Otherwise
    /// convert it from a [`Failure`](quorate_kv::Failure), so that the caller can tell whether to retry.
    fn write(
        &self,
        command: Command,
        level: Option<ConsistencyLevel>,
        wait: Duration,
    ) -> BoxFuture<'_, Result<WriteResponse, Error>>;

    /// Reads, and returns the revision of the state that was read. The result must be at least as fresh as `level` asks.
    fn read(
        &self,
        query: Query,
        level: ReadLevel,
        wait: Duration,
    ) -> BoxFuture<'_, Result<(Found, Revision), Error>>;

    /// Yields each change below `prefix` once and in order, even if `since` lies within a transaction. If it can't, or
    /// `since` is beyond the newest revision, it yields a gap. By default it only yields errors, and collections poll.
    fn changes(&self, prefix: Bytes, since: Seen) -> Changes {
        Changes::unsupported("this link cannot stream changes", &prefix, since)
    }

    /// A number that changes whenever the store may have gone back in time. A [`Position`](crate::Position) from before
    /// that gives a gap. Implement this if your store can use a revision twice, as after a restore.
    fn history(&self, _wait: Duration) -> BoxFuture<'_, Result<u64, Error>> {
        Box::pin(async { Ok(0) })
    }

    /// Wakes jobs and failover, as [`LockService::changed`](quorate_core::LockService::changed) describes. By default
    /// they poll.
    fn changed<'a>(
        &'a self,
        _prefix: &'a str,
        seen: u64,
        wait: Duration,
    ) -> BoxFuture<'a, Result<u64, Error>> {
        Box::pin(async move {
            if seen > 0 {
                tokio::time::sleep(wait.min(POLL_EVERY)).await;
            }
            Ok(seen.wrapping_add(1).max(1))
        })
    }

    /// Waits for a lock and acquires it. If the future is dropped, the caller gives up its place in the queue. The
    /// default needs only `write` and `read`, so replace it only if your store has locks of its own.
    fn take_lock(&self, call: TakeLock) -> BoxFuture<'_, Result<TakenLock, Error>> {
        Box::pin(call.wait_in_queue())
    }
}

/// A call that waits for a lock.
#[derive(Debug, Clone)]
pub struct TakeLock {
    /// The name of the lock.
    pub name: String,
    /// The owner; `None` for one that has no other calls.
    pub owner: Option<Arc<str>>,
    /// The name of the calling instance. Without an `owner`, put it before a unique one, so that operators can trace it.
    pub instance: Arc<str>,
    /// The TTL of the lock.
    pub ttl: Duration,
    /// How long the caller waits for the lock.
    pub wait: Duration,
    /// The number of the call. Calls of one owner with different numbers hold the lock independently. All calls
    /// of a named owner that return only a ticket have the number 0.
    pub call: u64,
    /// The handle for the commands of the wait. It has no wrappers, because those have seen this call already.
    pub(crate) state: State,
}

impl TakeLock {
    pub(crate) fn new(
        state: &State,
        name: String,
        ttl: Duration,
        wait: Duration,
        call: u64,
    ) -> Self {
        let owner = state.owner.clone();
        let instance = Arc::clone(state.caller.as_ref().unwrap_or_else(|| state.process().name()));
        Self { name, owner, instance, ttl, wait, call, state: state.without_wrappers() }
    }
}

/// A lock that a caller has acquired.
#[derive(Debug, Clone, Copy)]
pub struct TakenLock {
    /// The ticket of the holder.
    pub ticket: FencingToken,
    /// The number under which the lock is extended and released.
    pub call: u64,
    /// The lock lasts for at least `ttl` from this moment.
    pub since: Instant,
    /// The TTL. On PostgreSQL, it is shorter than in the call if the owner had the lock already.
    pub ttl: Duration,
}

/// Fails a write that has no time left. Sending it could only leave its outcome unknown.
pub fn check_write_wait(wait: Duration) -> Result<(), Error> {
    if wait.is_zero() {
        let why = "the call had no time left, so it was not sent: raise its timeout";
        return Err(Error::new(ErrorKind::Unavailable, why));
    }
    Ok(())
}

/// Fails a linearizable read that has no time left. A weaker read may not have to wait at all.
pub fn check_read_wait(level: ReadLevel, wait: Duration) -> Result<(), Error> {
    if level == ReadLevel::Linearizable { check_write_wait(wait) } else { Ok(()) }
}

/// How often the callers of the default [`Link::changed`] wake up.
const POLL_EVERY: Duration = Duration::from_millis(250);
