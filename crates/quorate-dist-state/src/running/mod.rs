//! The shared state of a cluster, as its users call it: [`State`], over any [`Link`].
//!
//! `quorate::State` calls the node in the same process, and `quorate_client::Client` calls the nodes over the
//! network.

mod collection;
mod conformance;
mod error;
mod link;
mod locks;
mod platform;
mod runner;
mod sessions;
mod watch;

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorate_core::{
    BootClock, Clock as _, ConsistencyLevel, FencingToken, LogId, NodeId, WriteStatus, millis,
};
use tracing::Instrument as _;
use tracing::field::Empty;

pub use self::collection::Collection;
pub use self::collection::events::{Event, Events};
pub use self::collection::mirror::Mirror;
pub use self::conformance::check_link;
pub use self::error::{Error, ErrorKind};
pub use self::link::{CopyState, Dial, Link, TakeLock, TakenLock, WriteFailure};
pub use self::locks::call_number::new_call;
use self::locks::failover_fencing::FailoverStore;
pub use self::locks::take_lock::{
    LockQueue, QueuePlace, Turn, poll_turn, take_lock, take_lock_for,
};
pub use self::runner::{BoxError, Runner, RunnerError, Shutdown};
pub use self::sessions::Session;
pub use self::sessions::ephemeral_keys::Entry;
pub use self::sessions::pools::Pools;
pub use self::watch::{ChangeSource, Changes};
use crate::caller::into_key::IntoKey;
use crate::protocol::answer::{Found, NotDone};
use crate::protocol::command::{Command, Expected, Op};
use crate::protocol::failure::{Failure, UnknownOutcome};
use crate::protocol::item::{Item, Listing, Page, Revision};
use crate::protocol::key_change::Seen;
use crate::protocol::lock_op::{DEFAULT_CALL, LockOp};
use crate::protocol::reply::Reply;
use crate::protocol::request::{Query, ReadLevel, Staleness};
use crate::protocol::write_result::{Ran, Swapped, Written};

/// A handle to the shared state. It is cheap to clone.
///
/// Any node accepts any call and forwards it to the leader. Every call ends by its deadline.
///
/// Unless a method says otherwise, reads fail as [`get`](Self::get) does and are cancel safe. Writes fail as
/// [`set`](Self::set) does, and dropping their future does not cancel them.
#[derive(Clone)]
pub struct State<L> {
    link: L,
    wait: Duration,
    level: Option<ConsistencyLevel>,
    /// Writes take effect only while this lock is held.
    under: Option<FencingLock>,
    /// Where this handle keeps locks and records as a `LockService`, if not in the shared state.
    external: Option<Arc<FailoverStore>>,
    /// The owner of locks that are acquired through this handle.
    owner: Option<Arc<str>>,
    /// The number of the call for which this handle extends and releases a lock.
    call: u64,
    /// Whether writes of keys are retried in a session.
    retries: bool,
    /// Whether the reads of a `LockService` may be stale.
    finds_locally: bool,
}

/// The lock on which the writes of a handle depend.
#[derive(Clone)]
struct FencingLock {
    name: Bytes,
    ticket: FencingToken,
    /// The store of the lock, if that is not the shared state.
    external: Option<Arc<FailoverStore>>,
}

impl<L: fmt::Debug> fmt::Debug for State<L> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("State").field(&self.link).finish()
    }
}

impl<L: Link> State<L> {
    /// A handle over `link`.
    pub const fn over(link: L) -> Self {
        Self {
            link,
            wait: WAIT,
            level: None,
            under: None,
            external: None,
            owner: None,
            call: DEFAULT_CALL,
            retries: false,
            finds_locally: false,
        }
    }

    /// The link through which this handle reaches the cluster.
    pub const fn link(&self) -> &L {
        &self.link
    }

    /// The timeout of the calls.
    #[must_use]
    pub const fn timeout(&self) -> Duration {
        self.wait
    }

    /// The same handle with another timeout for its calls. Default 5 s. A remote client limits each call except
    /// [`lock`](Self::lock) to one minute.
    #[must_use]
    pub const fn within(mut self, wait: Duration) -> Self {
        self.wait = wait;
        self
    }

    /// The same handle with another consistency level for its writes. Default: the option `replication.consistency` of
    /// the queried node, which is [`Quorum`](ConsistencyLevel::Quorum) unless configured.
    ///
    /// [`Eventual`](ConsistencyLevel::Eventual) applies to [`set`](Self::set) only. Writes that
    /// return a result, and writes in a session, then use `Quorum`.
    ///
    /// A write that does not reach its level in time ends as `Unknown` with
    /// [`Indeterminate`](UnknownOutcome::Indeterminate). You can keep waiting for the level with `await_level`.
    #[must_use]
    pub const fn at_level(mut self, level: ConsistencyLevel) -> Self {
        self.level = Some(level);
        self
    }

    /// The highest revision in any response to a handle of this node or client. Pass it to
    /// [`get_since`](Self::get_since), here or at another node.
    ///
    /// The following writes don't count. After a [`get`](Self::get), those of them that are committed do:
    ///
    /// - writes at [`Eventual`](ConsistencyLevel::Eventual) and results of
    ///   [`get_dirty`](Self::get_dirty), which may be rolled back
    /// - writes that ended as unknown, or that only `await_level` reported as committed
    #[must_use]
    pub fn seen(&self) -> Revision {
        self.link.seen()
    }

    /// Sets `key` to `value`.
    ///
    /// # Errors
    ///
    /// After `Unknown`, the write may have taken effect, or may still do so. After any other error it had no
    /// effect and will have none.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future does not cancel the write.
    pub async fn set<M>(
        &self,
        key: impl IntoKey<M> + Send,
        value: impl Into<Bytes> + Send,
    ) -> Result<Written, L::WriteError> {
        let op = Op::Set { key: key.into_key(), value: value.into() };
        let ran = self.write(Command { tag: None, op }).await?;
        ran.into_written().map_err(|reply| unexpected(&reply))
    }

    /// The item of `key`. Includes every write acknowledged before the call.
    ///
    /// # Errors
    ///
    /// A failed read changes nothing.
    pub async fn get<M>(&self, key: impl IntoKey<M> + Send) -> Result<Option<Item>, L::ReadError> {
        self.item(key.into_key(), ReadLevel::Linearizable).await
    }

    /// Like [`get`](Self::get), but without a round trip to a majority while the leader holds a
    /// lease. Relies on clocks that drift apart by no more than `election.drift`.
    pub async fn get_by_lease<M>(
        &self,
        key: impl IntoKey<M> + Send,
    ) -> Result<Option<Item>, L::ReadError> {
        self.item(key.into_key(), ReadLevel::Lease).await
    }

    /// The item of `key` from the state of the queried node, no older than `staleness` permits: a maximum age, and
    /// optionally a number of newest writes that may be missing. Costs a round trip to the leader if the node does not
    /// know that its state is fresh enough.
    pub async fn get_bounded<M>(
        &self,
        key: impl IntoKey<M> + Send,
        staleness: impl Into<Staleness> + Send,
    ) -> Result<Option<Item>, L::ReadError> {
        self.item(key.into_key(), staleness.into().into()).await
    }

    /// The item that `key` will have if all entries of the leader are committed. It may be rolled
    /// back. Use it to see your own writes at [`Eventual`](ConsistencyLevel::Eventual).
    pub async fn get_dirty<M>(
        &self,
        key: impl IntoKey<M> + Send,
    ) -> Result<Option<Item>, L::ReadError> {
        self.item(key.into_key(), ReadLevel::Dirty).await
    }

    /// The item of `key` from the state of the queried node, as soon as that includes the revision `seen`. Pass the
    /// highest [`seen`](Self::seen) of the handles that you used before: you then read your own writes and never an
    /// older state.
    ///
    /// # Errors
    ///
    /// As [`get`](Self::get); [`Behind`](Failure::Behind) if the node does not catch up in time.
    pub async fn get_since<M>(
        &self,
        key: impl IntoKey<M> + Send,
        seen: Revision,
    ) -> Result<Option<Item>, L::ReadError> {
        self.item(key.into_key(), ReadLevel::Session { seen }).await
    }

    async fn item(&self, key: Bytes, level: ReadLevel) -> Result<Option<Item>, L::ReadError> {
        match self.read(Query::Get { key }, level).await? {
            Found::Item(item) => Ok(item),
            _ => Err(wrong_answer()),
        }
    }

    /// Up to `limit` keys that start with `prefix` and follow `after`, in order.
    pub async fn range<M>(
        &self,
        prefix: impl IntoKey<M> + Send,
        after: Option<Bytes>,
        limit: u32,
    ) -> Result<Page, L::ReadError> {
        let query = Query::Range { prefix: prefix.into_key(), after, limit };
        match self.read(query, ReadLevel::Linearizable).await? {
            Found::Page { items, more } => Ok(Page { items, more }),
            _ => Err(wrong_answer()),
        }
    }

    /// All keys that start with `prefix`, in order. To follow them, [watch](Self::watch_since) from the revision of
    /// the listing. If a key changes meanwhile, the listing may have the change already, and the watch repeats it.
    pub async fn list<M>(&self, prefix: impl IntoKey<M> + Send) -> Result<Listing, L::ReadError> {
        let (listing, _) = self.list_pages(prefix.into_key()).await?;
        Ok(listing)
    }

    /// The listing, and for each of its pages the key after which it begins and the revision at which it was read.
    async fn list_pages(
        &self,
        prefix: Bytes,
    ) -> Result<(Listing, Vec<(Option<Bytes>, Revision)>), L::ReadError> {
        let mut pages = Vec::new();
        let mut all = Vec::new();
        loop {
            let after = all.last().map(|(key, _): &(Bytes, Item)| key.clone());
            let query =
                Query::Range { prefix: prefix.clone(), after: after.clone(), limit: u32::MAX };
            let (found, revision) = self.read_at(query, ReadLevel::Linearizable).await?;
            let Found::Page { items, more } = found else { return Err(wrong_answer()) };
            pages.push((after, revision));
            all.extend(items);
            if !more {
                // The keys of the first page may have changed before the last page was read.
                return Ok((Listing { items: all, revision: pages[0].1 }, pages));
            }
        }
    }

    /// Deletes `key`; returns whether it existed.
    pub async fn delete<M>(&self, key: impl IntoKey<M> + Send) -> Result<bool, L::WriteError> {
        match self.run(Op::Delete { key: key.into_key() }).await? {
            Reply::Deleted { deleted, .. } => Ok(deleted),
            other => Err(unexpected(&other)),
        }
    }

    /// Sets `key` to `new` if it holds `expected`. In both, `None` means that the key does not
    /// exist.
    ///
    /// # Errors
    ///
    /// As [`set`](Self::set). A different value is not an error: see [`Swapped`].
    pub async fn compare_and_swap<M>(
        &self,
        key: impl IntoKey<M> + Send,
        expected: Option<Bytes>,
        new: Option<Bytes>,
    ) -> Result<Swapped, L::WriteError> {
        let expected = expected.map_or(Expected::Absent, Expected::Value);
        match self.run(Op::CompareAndSwap { key: key.into_key(), expected, new }).await? {
            Reply::Swapped { swapped, current, .. } => Ok(Swapped { swapped, current }),
            other => Err(unexpected(&other)),
        }
    }

    /// Opens a session. Its writes take effect once, however often they are retried. It expires `ttl` after its last
    /// use. The cluster limits `ttl` to 1 s to 24 h; [`Session::keep_alive`] returns the TTL that was granted.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, sessions may remain until their `ttl` has passed.
    pub async fn session(&self, ttl: Duration) -> Result<Session<L>, L::WriteError> {
        match self.run(Op::OpenSession { ttl_ms: millis(ttl) }).await? {
            Reply::Session { session, ttl_ms } => {
                Ok(Session::new(self.clone(), session, Duration::from_millis(ttl_ms)))
            }
            other => Err(unexpected(&other)),
        }
    }

    /// Watches all keys that begin with `prefix`: every change that is committed after this call began. To
    /// follow keys from their current values on, begin the watch first, then read them.
    ///
    /// # Errors
    ///
    /// As [`get`](Self::get); [`Behind`](Failure::Behind) on a witness, which never sees a change.
    pub async fn watch<M>(&self, prefix: impl IntoKey<M> + Send) -> Result<L::Watch, L::ReadError> {
        if !self.link.sees_changes() {
            return Err(NotDone::Failed(Failure::Behind).into());
        }
        let (_, seen) = self.read_at(Query::Revision, ReadLevel::Linearizable).await?;
        Ok(self.watch_since(prefix, seen))
    }

    /// Watches all keys that begin with `prefix`, from the first change after `seen`. `seen` is a revision, or
    /// the position that a watch returned at any node.
    pub fn watch_since<M>(&self, prefix: impl IntoKey<M>, seen: impl Into<Seen>) -> L::Watch {
        self.link.watch(prefix.into_key(), seen.into())
    }

    /// Runs a command; the other writes are built on it.
    pub async fn write(&self, command: Command) -> Result<Ran, L::WriteError> {
        let refused = |why| L::WriteError::from(NotDone::Failed(Failure::Rejected(why)));
        command.op.check_reserved().map_err(refused)?;
        self.write_any(command).await
    }

    async fn run(&self, op: Op) -> Result<Reply, L::WriteError> {
        Ok(self.write(Command { tag: None, op }).await?.reply)
    }

    /// Like [`write`](Self::write), but reserved keys are allowed.
    async fn write_any(&self, command: Command) -> Result<Ran, L::WriteError> {
        let key = || match &command.op {
            Op::Lock(op) => op.name().map(tracing::field::debug),
            op => op.key_write().map(|write| tracing::field::debug(write.key)),
        };
        let span = tracing::debug_span!(
            "quorate.write",
            op = op_name(&command.op),
            key = key(),
            attempts = 1,
            outcome = Empty,
            revision = Empty
        );
        let is_retried = self.retries
            && command.tag.is_none()
            && matches!(
                command.op,
                Op::Set { .. } | Op::Delete { .. } | Op::CompareAndSwap { .. } | Op::Txn { .. }
            );
        let ran = if is_retried {
            self.write_in_session(command.op, &span).instrument(span.clone()).await
        } else {
            self.write_once(command, self.wait).instrument(span.clone()).await
        };
        let outcome = match &ran {
            Ok(_) => "ok",
            Err(error) if error.unknown_outcome().is_some() => "unknown",
            Err(_) => "failed",
        };
        let revision = ran.as_ref().ok().and_then(|ran| ran.reply.revision());
        span.record("outcome", outcome);
        span.record("revision", revision.map(|revision| revision.0));
        ran
    }

    /// The ticket in the shared state that stands for `under`. Getting it reduces `wait`.
    async fn fence(
        &self,
        under: &FencingLock,
        wait: &mut Duration,
    ) -> Result<FencingToken, NotDone> {
        let Some(external) = &under.external else { return Ok(under.ticket) };
        let deadline = BootClock.now() + *wait;
        let ticket = external.proxy_ticket(&self.link, &under.name, under.ticket, *wait).await;
        *wait = deadline.since(BootClock.now());
        ticket
    }

    async fn write_once(&self, command: Command, mut wait: Duration) -> Result<Ran, L::WriteError> {
        let (command, is_wrapped) = match &self.under {
            Some(under) => command.under_lock(&under.name, self.fence(under, &mut wait).await?),
            None => (command, false),
        };
        let mut ran = self.link.write(command, self.level, wait).await?;
        if is_wrapped && let Reply::Txn { replies, .. } = &mut ran.reply {
            ran.reply = replies.swap_remove(0);
        }
        Ok(ran)
    }

    /// Runs a read at any level.
    pub async fn read(&self, query: Query, level: ReadLevel) -> Result<Found, L::ReadError> {
        self.read_at(query, level).await.map(|(found, _)| found)
    }

    /// As [`read`](Self::read), with the revision of the state that was read.
    pub async fn read_at(
        &self,
        query: Query,
        level: ReadLevel,
    ) -> Result<(Found, Revision), L::ReadError> {
        let mut wait = self.wait;
        if let Some(under) = &self.under {
            self.fence(under, &mut wait).await?;
        }
        let key = || match &query {
            Query::Get { key } | Query::Range { prefix: key, .. } => {
                Some(tracing::field::debug(key))
            }
            _ => None,
        };
        let span = tracing::debug_span!(
            "quorate.read",
            key = key(),
            attempts = 1,
            outcome = Empty,
            revision = Empty
        );
        let found = self.link.read(query, level, wait).instrument(span.clone()).await;
        span.record("outcome", if found.is_ok() { "ok" } else { "failed" });
        span.record("revision", found.as_ref().ok().map(|(_, revision)| revision.0));
        found
    }
}

impl<L: CopyState> State<L> {
    /// A backup of the shared state, with its locks and sessions, as it was at one moment. It contains every write
    /// acknowledged before the call. Writes continue meanwhile.
    ///
    /// Multi-master data is not included.
    pub async fn backup(&self) -> L::Backup {
        self.link.backup(self.wait).await
    }
}

impl<L: Dial> State<L> {
    /// Builds a client with a token, or for a cluster whose name is not `quorate`.
    #[must_use]
    pub fn builder() -> L::Builder {
        L::builder()
    }

    /// Connects to one of the nodes, within 5 s. `addresses` lists their cluster ports as `host:port`.
    ///
    /// # Errors
    ///
    /// The error names a node and why it could not be reached. The call fails at once if every node refuses
    /// this client permanently.
    ///
    /// # Panics
    ///
    /// Without any address, or outside of a tokio runtime with time and network.
    pub async fn connect<A: Into<String>>(
        addresses: impl IntoIterator<Item = A>,
    ) -> Result<Self, L::Unreachable> {
        L::dial(addresses.into_iter().map(Into::into).collect()).await
    }

    /// The connected node. `None` while the client is connecting.
    #[must_use]
    pub fn node(&self) -> Option<NodeId> {
        self.link.node()
    }

    /// Waits until the write at `log_id` has reached `level`, for at most `wait` and one minute.
    /// Returns early if it can no longer reach the level: check [`WriteStatus::state`].
    ///
    /// # Errors
    ///
    /// [`Indeterminate`](UnknownOutcome::Indeterminate) if the time is up: call again. `Failed`
    /// means that this call failed, and says nothing about the write.
    pub async fn await_level(
        &self,
        log_id: LogId,
        level: ConsistencyLevel,
        wait: Duration,
    ) -> Result<WriteStatus, L::WriteError> {
        self.link.await_level(log_id, level, wait).await
    }

    /// Returns the state of the write at `log_id`, as known to the leader.
    pub async fn write_status(&self, log_id: LogId) -> Result<WriteStatus, L::ReadError> {
        self.link.write_status(log_id, self.wait).await
    }
}

/// The name of an operation in a span.
const fn op_name(op: &Op) -> &'static str {
    match op {
        Op::Set { .. } => "set",
        Op::Delete { .. } => "delete",
        Op::CompareAndSwap { .. } => "compare_and_swap",
        Op::Txn { .. } => "transaction",
        Op::Keep { .. } => "keep",
        Op::StateMachine(_) => "execute",
        Op::Lock(LockOp::Extend { .. } | LockOp::ExtendCall { .. }) => "extend_lock",
        Op::Lock(LockOp::Release { .. } | LockOp::ReleaseCall { .. }) => "release_lock",
        Op::Lock(_) => "try_lock",
        Op::OpenSession { .. }
        | Op::KeepAlive { .. }
        | Op::CloseSession { .. }
        | Op::ExpireSessions { .. } => "session",
    }
}

/// The error for a reply that belongs to another command, which is a bug.
pub fn unexpected<E: From<NotDone>>(reply: &Reply) -> E {
    tracing::error!(?reply, "a command was answered with another command's reply: this is a bug");
    NotDone::Unknown(UnknownOutcome::ForwardLost).into()
}

/// The error for a read that got the response to another request, which is a bug.
fn wrong_answer<E: From<NotDone>>() -> E {
    NotDone::Failed(Failure::ForwardLost).into()
}

/// The default timeout of a call.
const WAIT: Duration = Duration::from_secs(5);
