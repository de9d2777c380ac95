//! [`Client`], and [`Remote`]: its link to the nodes of a cluster.

use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use quorate_core::{ConsistencyLevel, LogId, NodeId, Unanswered, WriteStatus};
use quorate_dist_state as running;
use quorate_dist_state::{Changes, Dial, Error, Link, Pools, TakeLock, TakenLock, WriteFailure};
use quorate_kv::{
    Answer, ClientCall, Command, Failure, Found, LockError, Op, Query, ReadLevel, Revision, Seen,
    UnknownOutcome, WaitCall, WriteResponse,
};

use crate::builder::ClientBuilder;
use crate::connection::hang_detection::SWITCH_MAX;
use crate::error::{ReadError, Unreachable, WriteError};
use crate::polls::PollSlots;
use crate::reconnect::Reconnector;
use crate::retries::Retry;
use crate::watch::Watch;

/// A handle to the shared state of a cluster. It is cheap to clone, and all clones share one
/// connection.
///
/// Any node forwards calls to the leader. Every call ends by its deadline. If a node is lost, the
/// client repeats reads and the writes of a [`Session`]. Other writes then end as `Unknown`.
///
/// A client never moves to another cluster. If for 10 s it finds only one that has replaced its own, as after a restore,
/// it fails permanently like a node: calls and mirrors return errors, and its jobs and its [`Runner`] end with the cause.
pub type Client = running::State<Remote>;

/// A session of the cluster, opened by [`Client::session`].
pub type Session = running::Session<Remote>;

/// Typed values under a common prefix: see [`Client::collection`].
pub type Collection<T> = running::Collection<T, Remote>;

/// The reads and writes of a transaction: see [`transact`](running::State::transact).
pub type Tx = running::Tx<Remote>;

/// Runs the servers and tasks of a service: see [`Client::runner`].
pub type Runner = running::Runner<Remote>;

/// The connection of a [`Client`] to the nodes.
#[derive(Debug, Clone)]
pub struct Remote {
    pub(crate) reconnector: Arc<Reconnector>,
    /// The highest revision in any response to this client or its clones.
    pub(crate) seen: Arc<AtomicU64>,
    pools: Arc<Pools>,
    pub(crate) poll_slots: Arc<AssertUnwindSafe<PollSlots>>,
}

impl Link for Remote {
    type WriteError = WriteError;
    type ReadError = ReadError;
    type Released = Result<(), Unanswered>;
    type Watch = Watch;

    async fn write(
        &self,
        command: Command,
        level: Option<ConsistencyLevel>,
        wait: Duration,
    ) -> Result<WriteResponse, WriteError> {
        // These commands are safe to retry. At worst, an unused session is left to expire.
        let is_idempotent = command.tag.is_some()
            || matches!(
                command.op,
                Op::OpenSession { .. }
                    | Op::KeepAlive { .. }
                    | Op::CloseSession { .. }
                    // The same owner gets the same ticket, and a ticket can be extended or released again.
                    | Op::Lock(_)
            );
        let retry = if is_idempotent { Retry::Numbered } else { Retry::Never };
        let answer = self.ask(ClientCall::Write { command, level }, wait, retry).await?;
        Ok(answer.into_write_response()?)
    }

    async fn read(
        &self,
        query: Query,
        level: ReadLevel,
        wait: Duration,
    ) -> Result<(Found, Revision), ReadError> {
        match self.ask(ClientCall::Read { query, level }, wait, Retry::Always).await {
            Ok(Answer::Found { found, revision }) => Ok((found, revision)),
            Ok(_) => Err(ReadError::Failed(Failure::ForwardLost)),
            Err(error) => Err(read_error(error)),
        }
    }

    async fn take_lock(&self, call: TakeLock) -> Result<TakenLock, LockError> {
        running::take_lock(self, call).await
    }

    fn watch(&self, prefix: Bytes, seen: Seen) -> Watch {
        Watch::new(self.clone(), prefix, seen)
    }

    async fn changed(&self, prefix: &str, seen: u64, wait: Duration) -> Result<u64, Unanswered> {
        match self.poll(WaitCall::Change { prefix: prefix.to_owned(), seen }, wait).await {
            Ok(Found::Changed(number)) => Ok(number),
            // The deadline can pass while the response is in flight.
            Err(WriteError::Unknown(_)) => Ok(seen),
            Err(error) => Err(error.into()),
            Ok(_) => Err(unexpected().into()),
        }
    }

    fn seen(&self) -> Revision {
        Revision(self.seen.load(Ordering::Relaxed))
    }

    fn released(result: Result<bool, WriteError>) -> Result<(), Unanswered> {
        result.map(drop).map_err(Into::into)
    }

    fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.reconnector.runtime.spawn(task);
    }

    fn pools(&self) -> Option<&Pools> {
        Some(&self.pools)
    }

    fn changes(&self, prefix: Bytes, since: Seen) -> Changes {
        Changes::new(self.watch(prefix, since), since)
    }

    fn election_max(&self) -> Duration {
        SWITCH_MAX
    }
}

impl Dial for Remote {
    type Builder = ClientBuilder;
    type Unreachable = Unreachable;

    fn builder() -> ClientBuilder {
        ClientBuilder::new()
    }

    async fn dial(addresses: Vec<String>) -> Result<Client, Unreachable> {
        Self::builder().connect(addresses).await
    }

    fn node(&self) -> Option<NodeId> {
        self.reconnector.node()
    }

    async fn await_level(
        &self,
        log_id: LogId,
        level: ConsistencyLevel,
        wait: Duration,
    ) -> Result<WriteStatus, WriteError> {
        match self.ask(ClientCall::AwaitLevel { log_id, level }, wait, Retry::Always).await? {
            Answer::Status(status) => Ok(status),
            _ => Err(unexpected()),
        }
    }

    async fn write_status(&self, log_id: LogId, wait: Duration) -> Result<WriteStatus, ReadError> {
        match self.ask(ClientCall::WriteStatus { log_id }, wait, Retry::Always).await {
            Ok(Answer::Status(status)) => Ok(status),
            Ok(_) => Err(ReadError::Failed(Failure::ForwardLost)),
            Err(error) => Err(read_error(error)),
        }
    }
}

impl WriteFailure for WriteError {
    fn unknown_outcome(&self) -> Option<&UnknownOutcome> {
        self.unknown_outcome()
    }

    fn failure(&self) -> Option<&Failure> {
        if let Self::Failed(failure) = self { Some(failure) } else { None }
    }
}

impl From<WriteError> for Error {
    fn from(error: WriteError) -> Self {
        Remote::write_error(error)
    }
}

impl From<ReadError> for Error {
    fn from(error: ReadError) -> Self {
        Remote::read_error(error)
    }
}

impl Remote {
    pub(crate) fn new(reconnector: Arc<Reconnector>, pools: Arc<Pools>) -> Self {
        let poll_slots = Arc::new(AssertUnwindSafe(PollSlots::new()));
        Self { reconnector, seen: Arc::default(), pools, poll_slots }
    }
}

pub(crate) fn read_error(error: WriteError) -> ReadError {
    match error {
        WriteError::Failed(failure) => ReadError::Failed(failure),
        WriteError::Unknown(_) => ReadError::Late,
        WriteError::Unreachable(error) => ReadError::Unreachable(error),
    }
}

/// The response does not match the call, so the outcome is unknown.
pub(crate) const fn unexpected() -> WriteError {
    WriteError::Unknown(UnknownOutcome::ForwardLost)
}
