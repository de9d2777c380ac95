//! [`Embedded`]: the link to the node in this process.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorate_core::{NodeId, Unanswered};
use quorate_dist_state as running;
use quorate_dist_state::{Changes, Error, Link, Pools, TakeLock, TakenLock, WriteFailure};
use quorate_kv::{
    Answer, Command, Failure, Found, LockError, Query, ReadLevel, Request, Revision, Seen,
    UnknownOutcome, WriteResponse,
};
use quorate_replication::ConsistencyLevel;

use super::watches::NodeWatch;
use super::witness_polls::WitnessWatch;
use crate::runtime::error::{ReadError, WriteError};
use crate::runtime::inner::Inner;

#[derive(Clone)]
pub(super) struct Embedded {
    pub(super) inner: Arc<Inner>,
}

impl fmt::Debug for Embedded {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.inner.fmt(f)
    }
}

impl Embedded {
    pub(super) fn new(inner: &Arc<Inner>) -> Self {
        Self { inner: inner.clone() }
    }
}

impl Link for Embedded {
    type WriteError = WriteError;
    type ReadError = ReadError;
    type Released = Result<bool, WriteError>;
    type Watch = NodeWatch;

    async fn write(
        &self,
        command: Command,
        level: Option<ConsistencyLevel>,
        wait: Duration,
    ) -> Result<WriteResponse, WriteError> {
        if !self.inner.config.state.enabled {
            return Err(WriteError::Disabled);
        }
        let level = level.unwrap_or_else(|| self.inner.current_config.consistency());
        let answer = self.inner.calls.request(Request::Write { command, level }, wait).await;
        self.inner.calls.note_revision(&answer);
        Ok(answer.into_write_response()?)
    }

    async fn read(
        &self,
        query: Query,
        level: ReadLevel,
        wait: Duration,
    ) -> Result<(Found, Revision), ReadError> {
        if !self.inner.config.state.enabled {
            return Err(ReadError::Disabled);
        }
        self.inner.waits.keys().prepare_for(&query);
        let answer = self.inner.calls.read(query, level, wait).await;
        // A dirty read may see writes that are rolled back.
        if level != ReadLevel::Dirty {
            self.inner.calls.note_revision(&answer);
        }
        let found = answer.result(|answer| match answer {
            Answer::Found { found, revision } => Some((found, revision)),
            _ => None,
        })?;
        Ok(found)
    }

    async fn take_lock(&self, call: TakeLock) -> Result<TakenLock, LockError> {
        running::take_lock(self, call).await
    }

    fn sees_changes(&self) -> bool {
        !self.inner.config.cluster.witness
    }

    fn watch(&self, prefix: Bytes, seen: Seen) -> NodeWatch {
        NodeWatch::new(self.inner.clone(), prefix, seen)
    }

    async fn changed(&self, prefix: &str, seen: u64, wait: Duration) -> Result<u64, Unanswered> {
        self.inner.changed(prefix, seen, wait).await
    }

    fn seen(&self) -> Revision {
        self.inner.calls.seen()
    }

    fn released(result: Result<bool, WriteError>) -> Result<bool, WriteError> {
        result
    }

    fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.inner.calls.runtime().spawn(task);
    }

    fn node_here(&self) -> Option<&NodeId> {
        Some(&self.inner.me)
    }

    fn pools(&self) -> Option<&Pools> {
        Some(&self.inner.pools)
    }

    fn changes(&self, prefix: Bytes, since: Seen) -> Changes {
        if !self.inner.config.state.enabled {
            return Changes::unsupported(
                "the shared state is off: set `state.enabled`",
                &prefix,
                since,
            );
        }
        if !self.sees_changes() {
            return Changes::new(WitnessWatch::new(self.inner.clone(), prefix, since), since);
        }
        Changes::new(self.watch(prefix, since), since)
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
        Embedded::write_error(error)
    }
}

impl From<ReadError> for Error {
    fn from(error: ReadError) -> Self {
        Embedded::read_error(error)
    }
}

impl From<WriteError> for Unanswered {
    fn from(error: WriteError) -> Self {
        match error {
            WriteError::Failed(failure) => Self::from(&failure),
            WriteError::Unknown(outcome) => Self::Unknown(outcome.to_string()),
            WriteError::Disabled => Self::Refused(error.to_string()),
            WriteError::Unreachable(why) => why,
        }
    }
}

impl From<ReadError> for Unanswered {
    fn from(error: ReadError) -> Self {
        match error {
            ReadError::Failed(failure) => Self::from(&failure),
            ReadError::Disabled => Self::Refused(error.to_string()),
            ReadError::Unreachable(why) => why,
        }
    }
}
