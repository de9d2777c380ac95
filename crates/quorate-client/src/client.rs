//! [`Client`]: the shared state of a remote cluster, and the calls that only a client has.

use std::ops::Deref;
use std::time::Duration;

use quorate_core::{ConsistencyLevel, LogId, NodeId, WriteStatus};
use quorate_dist_state::{Error, State};
use quorate_kv::{Answer, ClientCall};

use crate::builder::ClientBuilder;
use crate::error::{CallError, Unreachable};
use crate::link::Remote;
use crate::retries::Retry;

/// A connection to a cluster, which dereferences to its [`State`]. It is cheap to clone, and all clones and handles
/// share the connection.
///
/// Any node forwards calls to the leader. Every call ends by its deadline. If a node is lost, the client repeats reads,
/// and the writes of collections and sessions. Other writes then end as unknown.
///
/// A client never moves to another cluster. If for 10 s it finds only one that has replaced its own, as after a restore,
/// it fails permanently like a node: calls and mirrors return errors, and its jobs and its runner end with the cause.
///
/// The async methods are cancel safe.
#[derive(Debug, Clone)]
pub struct Client {
    state: State,
    link: Remote,
}

impl Client {
    pub(crate) const fn new(state: State, link: Remote) -> Self {
        Self { state, link }
    }

    /// Builds a client with a token, or for a cluster whose name is not `quorate`.
    pub fn builder() -> ClientBuilder {
        ClientBuilder::new()
    }

    /// Connects with the default settings: see [`ClientBuilder::connect`].
    pub async fn connect<A: Into<String>>(
        addresses: impl IntoIterator<Item = A>,
    ) -> Result<Self, Unreachable> {
        Self::builder().connect(addresses).await
    }

    /// The shared state, for code that also works with a node or a database.
    #[must_use]
    pub fn state(&self) -> State {
        self.state.clone()
    }

    /// As [`State::within`].
    #[must_use]
    pub fn within(&self, wait: Duration) -> Self {
        Self::new(self.state.within(wait), self.link.clone())
    }

    /// As [`State::at_level`].
    #[must_use]
    pub fn at_level(&self, level: ConsistencyLevel) -> Self {
        Self::new(self.state.at_level(level), self.link.clone())
    }

    /// As [`State::with_retries`].
    #[must_use]
    pub fn with_retries(&self) -> Self {
        Self::new(self.state.with_retries(), self.link.clone())
    }

    /// The connected node. `None` while the client is connecting.
    #[must_use]
    pub fn node(&self) -> Option<NodeId> {
        self.link.reconnector.node()
    }

    /// Waits until the write at `log_id` has reached `level`, for at most `wait` and one minute.
    /// Returns early if it can no longer reach the level: check [`WriteStatus::state`].
    ///
    /// # Errors
    ///
    /// [`Indeterminate`](crate::UnknownOutcome::Indeterminate) if the time is up: call again. Any other error is about
    /// this call only, not about the write.
    pub async fn await_level(
        &self,
        log_id: LogId,
        level: ConsistencyLevel,
        wait: Duration,
    ) -> Result<WriteStatus, Error> {
        Ok(self.status(ClientCall::AwaitLevel { log_id, level }, wait).await?)
    }

    /// Returns the state of the write at `log_id`, as known to the leader.
    pub async fn write_status(&self, log_id: LogId) -> Result<WriteStatus, Error> {
        let status = self.status(ClientCall::WriteStatus { log_id }, self.timeout()).await;
        status.map_err(CallError::of_read)
    }

    async fn status(&self, call: ClientCall, wait: Duration) -> Result<WriteStatus, CallError> {
        match self.link.ask(call, wait, Retry::Always).await? {
            Answer::Status(status) => Ok(status),
            _ => Err(CallError::UNEXPECTED),
        }
    }
}

impl Deref for Client {
    type Target = State;

    fn deref(&self) -> &State {
        &self.state
    }
}
