//! [`Link`]: the trait through which a [`State`] reaches the cluster.

pub(crate) mod changes;
pub(crate) mod remote_client;
pub(crate) mod watch_buffer;

use std::fmt;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorate_core::{
    ConsistencyLevel, FencingToken, Instant, LogId, NodeId, Unanswered, WriteStatus,
};
use quorate_kv::{
    Command, ErrorKind, Failure, Found, LockError, NotDone, Query, ReadLevel, Revision, Seen,
    UnknownOutcome, WriteResponse,
};

use self::changes::Changes;
use crate::error::{Error, without_effect};
use crate::pools::Pools;
use crate::state::State;

/// Connects a [`State`] to the cluster, through a node in this process or over the network. Each call ends by its
/// deadline, even if that is immediate or the network hangs.
///
/// A link only carries commands. Health and shutdown belong to the [`Lifecycle`](crate::Lifecycle), which
/// [`State::map_link`] keeps when it wraps a link.
///
/// Locks and jobs work with the required methods alone. For efficient collections, also provide
/// [`changes`](Self::changes) and [`WriteFailure::failure`]. A wrapper should forward the provided methods too.
/// [`check_link`](crate::check_link) tests an implementation.
///
/// All links to one state together behave as a single [`Store`](quorate_kv::Store): they give the same replies to commands
/// and queries, including those for transactions, sessions and fenced writes. A [`State`] over the link must also keep
/// the promises of [`LockService`](quorate_core::LockService).
pub trait Link: Clone + fmt::Debug + Send + Sync + 'static {
    /// Why a write did not succeed.
    type WriteError: WriteFailure;
    /// Why a read did not succeed.
    type ReadError: std::error::Error + From<NotDone> + Into<Unanswered> + Send + Sync + 'static;
    /// The result of [`State::release_lock`].
    type Released;
    /// The changes of keys with a common prefix.
    type Watch;

    /// Writes at `level`, or at the configured level. A link that cannot reach `level` fails instead of writing at a
    /// lower one.
    fn write(
        &self,
        command: Command,
        level: Option<ConsistencyLevel>,
        wait: Duration,
    ) -> impl Future<Output = Result<WriteResponse, Self::WriteError>> + Send;

    /// Reads, and returns the revision of the state that was read. The result must be at least as fresh as `level` asks.
    fn read(
        &self,
        query: Query,
        level: ReadLevel,
        wait: Duration,
    ) -> impl Future<Output = Result<(Found, Revision), Self::ReadError>> + Send;

    /// Waits for a lock, for at most the `wait` of the call, and acquires it with the call's `ttl`. If the future is
    /// dropped, the place in the queue is given back. [`take_lock`](crate::take_lock) implements this.
    fn take_lock(
        &self,
        call: TakeLock,
    ) -> impl Future<Output = Result<TakenLock, LockError>> + Send;

    /// Whether the queried node has the keys that a caller may watch. A witness has none.
    fn sees_changes(&self) -> bool {
        true
    }

    /// Begins a watch after `seen`.
    fn watch(&self, prefix: Bytes, seen: Seen) -> Self::Watch;

    /// As [`LockService::changed`](quorate_core::LockService::changed).
    fn changed(
        &self,
        prefix: &str,
        seen: u64,
        wait: Duration,
    ) -> impl Future<Output = Result<u64, Unanswered>> + Send;

    /// The highest revision in any response, to a read or to a write.
    fn seen(&self) -> Revision;

    /// Converts the result of a release.
    fn released(result: Result<bool, Self::WriteError>) -> Self::Released;

    /// Spawns `task`, even if the caller is outside of any runtime.
    fn spawn(&self, task: impl Future<Output = ()> + Send + 'static);

    /// The node in this process, for the names of jobs' owners.
    fn node_here(&self) -> Option<&NodeId> {
        None
    }

    /// Whether one call of [`write`](Self::write) may send its command again after a lost response. A wrapper that
    /// retries must return `true`, and may only retry commands that have a tag.
    fn resends_writes(&self) -> bool {
        self.node_here().is_none()
    }

    /// As [`LockService::election_max`](quorate_core::LockService::election_max).
    fn election_max(&self) -> Duration {
        Duration::ZERO
    }

    /// Converts the error of a write. Its kind is [`Unknown`](ErrorKind::Unknown) exactly if the outcome is.
    fn write_error(error: Self::WriteError) -> Error {
        match (error.unknown_outcome(), error.failure()) {
            (Some(_), _) => Error::new(ErrorKind::Unknown, error),
            (None, Some(failure)) => Error::new(failure.into(), error),
            (None, None) => failed(error.into()),
        }
    }

    /// Converts the error of a read. Its kind is never [`Unknown`](ErrorKind::Unknown).
    fn read_error(error: Self::ReadError) -> Error {
        failed(error.into())
    }

    /// What all clones of this link share, including the lifecycle of its node. Without it, each call of [`State::over`]
    /// gets pools of its own. A wrapper that changes keys or their destination must not forward it, because concurrent
    /// updates of one key share their reads.
    fn pools(&self) -> Option<&Pools> {
        None
    }

    /// As [`watch`](Self::watch), for [`State::changes`], collections and mirrors. The stream yields each change
    /// below `prefix` once and in order, even if `since` lies within a transaction. If it can't, or `since` is beyond
    /// the newest revision, it yields a gap. By default it only yields errors, and collections poll instead.
    fn changes(&self, prefix: Bytes, since: Seen) -> Changes {
        Changes::unsupported("this link cannot stream changes", &prefix, since)
    }
}

fn failed(error: Unanswered) -> Error {
    Error::new(without_effect(&error), error)
}

/// The error of a write. It says whether the write may have taken effect.
pub trait WriteFailure:
    std::error::Error + From<NotDone> + Into<Unanswered> + Send + Sync + 'static
{
    /// Why the outcome is unknown; `None` if the write had no effect.
    fn unknown_outcome(&self) -> Option<&UnknownOutcome>;

    /// Why the cluster did not perform the write, if it said so.
    fn failure(&self) -> Option<&Failure> {
        None
    }
}

impl WriteFailure for NotDone {
    fn unknown_outcome(&self) -> Option<&UnknownOutcome> {
        if let Self::Unknown(outcome) = self { Some(outcome) } else { None }
    }

    fn failure(&self) -> Option<&Failure> {
        if let Self::Failed(failure) = self { Some(failure) } else { None }
    }
}

/// A call that waits for a lock.
#[derive(Debug, Clone)]
pub struct TakeLock {
    /// The name of the lock.
    pub name: String,
    /// The owner; `None` for one that has no other calls.
    pub owner: Option<Arc<str>>,
    /// The TTL of the lock.
    pub ttl: Duration,
    /// How long the caller waits for the lock.
    pub wait: Duration,
    /// The number of the call. Calls of one owner with different numbers hold the lock independently. All calls
    /// of a named owner that return only a ticket have the number 0.
    pub call: u64,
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

/// A [`Link`] over the network.
pub trait Dial: Link {
    /// The builder for the options of a connection.
    type Builder;
    /// Why no node could be reached.
    type Unreachable;

    /// Returns a builder for a client.
    fn builder() -> Self::Builder;

    /// Connects to one of the nodes at `addresses`.
    fn dial(
        addresses: Vec<String>,
    ) -> impl Future<Output = Result<State<Self>, Self::Unreachable>> + Send;

    /// The connected node.
    fn node(&self) -> Option<NodeId>;

    /// Waits until a write has reached `level`.
    fn await_level(
        &self,
        log_id: LogId,
        level: ConsistencyLevel,
        wait: Duration,
    ) -> impl Future<Output = Result<WriteStatus, Self::WriteError>> + Send;

    /// The state of a write.
    fn write_status(
        &self,
        log_id: LogId,
        wait: Duration,
    ) -> impl Future<Output = Result<WriteStatus, Self::ReadError>> + Send;
}

/// A [`Link`] to a node in this process, which can copy its whole state.
pub trait CopyState: Link {
    /// The copy, or why there is none.
    type Backup;

    /// Copies the newest state.
    fn backup(&self, wait: Duration) -> impl Future<Output = Self::Backup> + Send;
}
