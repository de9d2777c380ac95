//! [`Remote`]: sends calls to the nodes of a cluster, with retries.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use quorate_core::{
    Asked, BoxFuture, ClusterId, ConsistencyLevel, LogId, NodeId, Unanswered, WriteStatus,
};
use quorate_dist_state::running::{
    self, Changes, Dial, Error, Link, Pools, TakeLock, TakenLock, WriteFailure,
};
use quorate_dist_state::{
    Answer, ClientCall, Command, Failure, Found, LockError, LockReply, Op, Query, Ran, ReadLevel,
    Reply, Revision, Seen, UnknownOutcome, WaitCall,
};
use quorate_wire::{CLIENT_VERSIONS, ClientHello, ClientToken};
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep_until};

use crate::connection::{CallResult, ConnectionState};
use crate::error::{ReadError, Unreachable, WriteError};
use crate::reconnect::{Failover, pause};
use crate::watch::Watch;

/// A handle to the shared state of a cluster. It is cheap to clone, and all clones share one
/// connection.
///
/// Any node forwards calls to the leader. Every call ends by its deadline. If a node is lost, the
/// client repeats reads and the writes of a [`Session`]. Other writes then end as `Unknown`.
pub type Client = running::State<Remote>;

/// A session of the cluster, opened by [`Client::session`].
pub type Session = running::Session<Remote>;

/// Typed values under a common prefix: see [`Client::collection`].
pub type Collection<T> = running::Collection<T, Remote>;

/// Runs the servers and tasks of a service: see [`Client::runner`].
pub type Runner = running::Runner<Remote>;

/// The connection of a [`Client`] to the nodes.
#[derive(Debug, Clone)]
pub struct Remote {
    pub(crate) failover: Arc<Failover>,
    /// The highest revision in any answer to this client or its clones.
    seen: Arc<AtomicU64>,
    pools: Arc<Pools>,
    /// Whether a runner has begun to shut this process down.
    is_stopping: watch::Sender<bool>,
    /// Wakes the waiting tasks in their order, unlike `is_stopping`.
    stopping: Arc<Notify>,
    /// While it exists, a runner waits a moment for the release of a lock or registration.
    _in_use: Option<watch::Receiver<bool>>,
}

/// Builds a [`Client`].
#[derive(Debug, Clone)]
#[must_use]
pub struct ClientBuilder {
    cluster_name: String,
    token: ClientToken,
    tls_ca: Option<PathBuf>,
}

impl ClientBuilder {
    /// The name of the cluster, as in the option `cluster.name` of its nodes. Default `quorate`.
    pub fn cluster_name(mut self, name: impl Into<String>) -> Self {
        self.cluster_name = name.into();
        self
    }

    /// The token in the option `cluster.client_token` of the nodes. Without [`tls_ca`](Self::tls_ca)
    /// it is sent in plain text.
    pub fn token(mut self, token: impl Into<String>) -> Self {
        self.token = ClientToken::new(token);
        self
    }

    /// Uses TLS, and accepts the nodes that have a certificate from a CA in this PEM file: the
    /// option `cluster.tls_ca` of the nodes. The client also needs a [`token`](Self::token). The file
    /// is read for each connection.
    pub fn tls_ca(mut self, file: impl Into<PathBuf>) -> Self {
        self.tls_ca = Some(file.into());
        self
    }

    /// Connects to one of the nodes, within 5 s. `addresses` lists their cluster ports as
    /// `host:port`.
    ///
    /// # Errors
    ///
    /// [`Unreachable`]. The call fails at once if every node refuses this client permanently.
    ///
    /// # Panics
    ///
    /// Without any address, or outside of a tokio runtime with time and network.
    ///
    /// # Cancel safety
    ///
    /// Safe.
    pub async fn connect<A: Into<String>>(
        self,
        addresses: impl IntoIterator<Item = A>,
    ) -> Result<Client, Unreachable> {
        let addresses: Vec<String> = addresses.into_iter().map(Into::into).collect();
        assert!(!addresses.is_empty(), "a client needs the address of a node");
        let hello = ClientHello {
            versions: CLIENT_VERSIONS,
            cluster_name: self.cluster_name,
            cluster: ClusterId::NONE,
            token: self.token,
            more: Bytes::new(),
        };
        let failover = Failover::new(addresses, hello, self.tls_ca);
        failover.connection(Instant::now() + WAIT).await?;
        Ok(Client::over(Remote {
            failover,
            seen: Arc::default(),
            pools: Arc::default(),
            is_stopping: watch::Sender::default(),
            stopping: Arc::default(),
            _in_use: None,
        }))
    }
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
    ) -> Result<Ran, WriteError> {
        // These commands may run twice: an unused session expires.
        let again = command.tag.is_some()
            || matches!(
                command.op,
                Op::OpenSession { .. }
                    | Op::KeepAlive { .. }
                    | Op::CloseSession { .. }
                    // The same owner gets the same ticket, and a ticket can be extended or released again.
                    | Op::Lock(_)
            );
        let retry = if again { Retry::Numbered } else { Retry::Never };
        let answer = self.ask(ClientCall::Write { command, level }, wait, retry).await?;
        Ok(answer.ran()?)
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
        match self.wait_for(WaitCall::Change { prefix: prefix.to_owned(), seen }, wait).await {
            Ok(Found::Changed(number)) => Ok(number),
            // The answer and the deadline can cross.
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
        tokio::spawn(task);
    }

    fn stopping(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {
            let begun = self.stopping.notified();
            if !self.is_stopping() {
                begun.await;
            }
        })
    }

    fn is_stopping(&self) -> bool {
        *self.is_stopping.borrow()
    }

    fn delaying_stop(&self, delays: bool) -> Self {
        Self { _in_use: delays.then(|| self.is_stopping.subscribe()), ..self.clone() }
    }

    fn stop(&self) -> Asked<'_, ()> {
        Box::pin(async {
            // An error means that a holder does not finish. Its lock expires.
            let _ = tokio::time::timeout(RELEASE_MAX, self.is_stopping.closed()).await;
            Ok(())
        })
    }

    fn begin_stop(&self) {
        self.is_stopping.send_replace(true);
        self.stopping.notify_waiters();
    }

    fn pools(&self) -> Option<&Pools> {
        Some(&self.pools)
    }

    fn changes(&self, prefix: Bytes, since: Seen) -> Changes {
        Changes::new(self.watch(prefix, since), since)
    }

    #[cfg(feature = "simulated")]
    fn stop_signal(&self) -> std::io::Result<BoxFuture<'static, ()>> {
        // These also work in the simulator.
        let mut signals = quorate_tokio::StopSignals::without_hangup()?;
        Ok(Box::pin(async move { signals.next().await }))
    }
}

impl Dial for Remote {
    type Builder = ClientBuilder;
    type Unreachable = Unreachable;

    fn builder() -> ClientBuilder {
        let cluster_name = "quorate".to_owned();
        ClientBuilder { cluster_name, token: ClientToken::default(), tls_ca: None }
    }

    async fn dial(addresses: Vec<String>) -> Result<Client, Unreachable> {
        Self::builder().connect(addresses).await
    }

    fn node(&self) -> Option<NodeId> {
        self.failover.node()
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
    /// Sends a call that waits for other clients. It may be repeated at another node.
    pub(crate) async fn wait_for(
        &self,
        call: WaitCall,
        wait: Duration,
    ) -> Result<Found, WriteError> {
        match self.ask(ClientCall::Wait(call), wait, Retry::Numbered).await? {
            Answer::Found { found, .. } => Ok(found),
            _ => Err(unexpected()),
        }
    }

    /// Sends a call to one node after the other, until one answers conclusively or time is up.
    pub(crate) async fn ask(
        &self,
        call: ClientCall,
        wait: Duration,
        retry: Retry,
    ) -> Result<Answer, WriteError> {
        let deadline = Instant::now() + wait.min(WAIT_MAX);
        // Results that may be rolled back do not count as seen.
        let may_be_rolled_back = matches!(call, ClientCall::Read { level: ReadLevel::Dirty, .. });
        let abandon_at = match retry {
            Retry::Never => None,
            Retry::Numbered => Some(ConnectionState::NotServing),
            Retry::Always => Some(ConnectionState::Retired),
        };
        // Set when an earlier attempt may have run, so that a later failure is not one of the
        // write.
        let mut unknown_outcome = None;
        let mut pauses = 0;
        loop {
            let connection = match self.failover.connection(deadline).await {
                Ok(connection) => connection,
                Err(error) => {
                    return Err(final_error(unknown_outcome, WriteError::Unreachable(error)));
                }
            };
            let failure = match connection.ask(&call, deadline, abandon_at).await {
                CallResult::Answered(Answer::Failed(failure)) => failure,
                CallResult::Answered(Answer::Unknown(why)) => {
                    // The next leader recognises the sequence number.
                    let is_transient = matches!(
                        why,
                        UnknownOutcome::ForwardLost
                            | UnknownOutcome::Deposed { .. }
                            | UnknownOutcome::Stopping
                    );
                    if retry != Retry::Numbered || !is_transient {
                        return Err(WriteError::Unknown(why));
                    }
                    let stops = why == UnknownOutcome::Stopping;
                    unknown_outcome = Some(why);
                    if stops { Failure::Stopping } else { Failure::ForwardLost }
                }
                CallResult::Answered(answer) => {
                    self.failover.succeeded();
                    // An earlier try may get the lock that this one did not get.
                    if let Some(why) = unknown_outcome.filter(|_| refuses_lock(&answer)) {
                        return Err(WriteError::Unknown(why));
                    }
                    if !may_be_rolled_back && let Some(revision) = answer.revision() {
                        self.seen.fetch_max(revision.0, Ordering::Relaxed);
                    }
                    return Ok(answer);
                }
                CallResult::Unsent => {
                    self.failover.leave(&connection);
                    continue;
                }
                CallResult::Abandoned | CallResult::Lost => {
                    self.failover.leave(&connection);
                    match retry {
                        Retry::Never => {
                            return Err(WriteError::Unknown(UnknownOutcome::ForwardLost));
                        }
                        Retry::Numbered => unknown_outcome = Some(UnknownOutcome::ForwardLost),
                        Retry::Always => {}
                    }
                    continue;
                }
                CallResult::Late => return Err(WriteError::Unknown(UnknownOutcome::Deadline)),
            };
            // Nothing happened, or the sequence number prevents a second effect: repeat the call.
            match next(&failure) {
                NextStep::OtherNode => self.failover.leave(&connection),
                NextStep::SameNode => {
                    let later = Instant::now() + pause(pauses);
                    pauses += 1;
                    sleep_until(later.min(deadline)).await;
                }
                NextStep::End => {
                    return Err(final_error(unknown_outcome, WriteError::Failed(failure)));
                }
            }
            if Instant::now() >= deadline {
                return Err(final_error(unknown_outcome, WriteError::Failed(failure)));
            }
        }
    }
}

/// Whether a call may be sent again after its outcome became unknown.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Retry {
    /// A second attempt could take effect twice.
    Never,
    /// The sequence number limits the call to one effect. The outcome may still be unknown.
    Numbered,
    /// The call changes nothing.
    Always,
}

enum NextStep {
    OtherNode,
    SameNode,
    End,
}

const fn next(failure: &Failure) -> NextStep {
    match failure {
        Failure::NoLeader | Failure::NoQuorum | Failure::Stopping | Failure::Behind => {
            NextStep::OtherNode
        }
        // The leader has just changed. This node will soon know the new one.
        Failure::NotLeading | Failure::ForwardLost => NextStep::SameNode,
        _ => NextStep::End,
    }
}

const fn refuses_lock(answer: &Answer) -> bool {
    let Answer::Written { reply: Reply::Lock(reply), .. } = answer else { return false };
    matches!(reply, LockReply::Held { .. } | LockReply::Deadlock { .. })
}

/// The error of a failed call. It is `Unknown` if an earlier attempt may have run.
fn final_error(unknown_outcome: Option<UnknownOutcome>, error: WriteError) -> WriteError {
    unknown_outcome.map_or(error, WriteError::Unknown)
}

pub(crate) fn read_error(error: WriteError) -> ReadError {
    match error {
        WriteError::Failed(failure) => ReadError::Failed(failure),
        WriteError::Unknown(_) => ReadError::Late,
        WriteError::Unreachable(error) => ReadError::Unreachable(error),
    }
}

/// The answer does not fit the call, so the outcome is unknown.
pub(crate) const fn unexpected() -> WriteError {
    WriteError::Unknown(UnknownOutcome::ForwardLost)
}

/// How long a runner waits for locks to be released.
const RELEASE_MAX: Duration = Duration::from_secs(1);

/// How long a client tries to connect at first.
const WAIT: Duration = Duration::from_secs(5);

/// The longest time that a node works on one call.
pub(crate) const WAIT_MAX: Duration = Duration::from_secs(60);
