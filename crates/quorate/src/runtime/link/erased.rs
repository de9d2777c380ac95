//! [`ErasedLink`]: any [`Link`] as a trait object, with the errors of this crate.

use std::any::Any;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorate_core::{BoxFuture, ConsistencyLevel, NodeId, StoreFuture, Unanswered};
use quorate_dist_state::{Changes, Link, Pools, TakeLock, TakenLock, WriteFailure};
use quorate_kv::{
    Command, Failure, Found, LockError, NotDone, Query, ReadLevel, Revision, Seen, WriteResponse,
};

use crate::runtime::error::{ReadError, WriteError};

/// The methods of [`Link`], with boxed futures and without associated types.
pub(super) trait ErasedLink: fmt::Debug + Send + Sync {
    fn write(
        &self,
        command: Command,
        level: Option<ConsistencyLevel>,
        wait: Duration,
    ) -> BoxFuture<'_, Result<WriteResponse, WriteError>>;
    fn read(
        &self,
        query: Query,
        level: ReadLevel,
        wait: Duration,
    ) -> BoxFuture<'_, Result<(Found, Revision), ReadError>>;
    fn take_lock(&self, call: TakeLock) -> BoxFuture<'_, Result<TakenLock, LockError>>;
    fn changed<'a>(&'a self, prefix: &'a str, seen: u64, wait: Duration) -> StoreFuture<'a, u64>;
    fn spawn(&self, task: BoxFuture<'static, ()>);
    fn sees_changes(&self) -> bool;
    fn seen(&self) -> Revision;
    fn node_here(&self) -> Option<&NodeId>;
    fn resends_writes(&self) -> bool;
    fn election_max(&self) -> Duration;
    fn pools(&self) -> Option<&Pools>;
    fn changes(&self, prefix: Bytes, since: Seen) -> Changes;
}

pub(super) fn erase(link: impl Link, pools: Pools) -> Arc<dyn ErasedLink> {
    Arc::new(Adopted { link, pools })
}

#[derive(Debug)]
struct Adopted<L> {
    link: L,
    /// Those of the adopted handle, with its lifecycle.
    pools: Pools,
}

impl<L: Link> ErasedLink for Adopted<L> {
    fn write(
        &self,
        command: Command,
        level: Option<ConsistencyLevel>,
        wait: Duration,
    ) -> BoxFuture<'_, Result<WriteResponse, WriteError>> {
        Box::pin(async move { self.link.write(command, level, wait).await.map_err(write_error) })
    }

    fn read(
        &self,
        query: Query,
        level: ReadLevel,
        wait: Duration,
    ) -> BoxFuture<'_, Result<(Found, Revision), ReadError>> {
        Box::pin(async move { self.link.read(query, level, wait).await.map_err(read_error) })
    }

    fn take_lock(&self, call: TakeLock) -> BoxFuture<'_, Result<TakenLock, LockError>> {
        Box::pin(self.link.take_lock(call))
    }

    fn changed<'a>(&'a self, prefix: &'a str, seen: u64, wait: Duration) -> StoreFuture<'a, u64> {
        Box::pin(self.link.changed(prefix, seen, wait))
    }

    fn spawn(&self, task: BoxFuture<'static, ()>) {
        self.link.spawn(task);
    }

    fn sees_changes(&self) -> bool {
        self.link.sees_changes()
    }

    fn seen(&self) -> Revision {
        self.link.seen()
    }

    fn node_here(&self) -> Option<&NodeId> {
        self.link.node_here()
    }

    fn resends_writes(&self) -> bool {
        self.link.resends_writes()
    }

    fn election_max(&self) -> Duration {
        self.link.election_max()
    }

    fn pools(&self) -> Option<&Pools> {
        Some(&self.pools)
    }

    fn changes(&self, prefix: Bytes, since: Seen) -> Changes {
        self.link.changes(prefix, since)
    }
}

fn write_error(error: impl WriteFailure) -> WriteError {
    if let Some(outcome) = error.unknown_outcome() {
        return WriteError::Unknown(outcome.clone());
    }
    match error.failure() {
        Some(failure) if keeps_its_meaning(failure) => WriteError::Failed(failure.clone()),
        _ => WriteError::Unreachable(error.into()),
    }
}

fn read_error(error: impl Any + Into<Unanswered>) -> ReadError {
    match failure_of_read(&error) {
        Some(failure) if keeps_its_meaning(failure) => ReadError::Failed(failure.clone()),
        _ => ReadError::Unreachable(error.into()),
    }
}

/// In the errors of this crate, `Stopping` means that this process stops, which ends its jobs. From a remote client it
/// only means that the call needs another node.
const fn keeps_its_meaning(failure: &Failure) -> bool {
    !matches!(failure, Failure::Stopping)
}

/// [`Link`] offers no access to the failure of a read, so this recognises the error types of quorate's own links.
fn failure_of_read(error: &dyn Any) -> Option<&Failure> {
    #[cfg(feature = "client")]
    if let Some(quorate_client::ReadError::Failed(failure)) = error.downcast_ref() {
        return Some(failure);
    }
    if let Some(ReadError::Failed(failure)) = error.downcast_ref() {
        return Some(failure);
    }
    error.downcast_ref::<NotDone>()?.failure()
}

#[cfg(all(test, feature = "client"))]
mod tests {
    use quorate_client as client;
    use quorate_dist_state::{Error, ErrorKind};
    use quorate_kv::UnknownOutcome;

    use super::*;

    #[test]
    fn a_remote_node_that_stops_is_an_outage_and_not_the_end_of_this_process() {
        let write = write_error(client::WriteError::Failed(Failure::Stopping));
        let read = read_error(client::ReadError::Failed(Failure::Stopping));
        assert_eq!(Error::from(write.clone()).kind(), ErrorKind::Unavailable);
        assert_eq!(Error::from(read.clone()).kind(), ErrorKind::Unavailable);
        assert!(matches!(write.into(), Unanswered::Unknown(_)));
        assert!(matches!(read.into(), Unanswered::Unknown(_)));
    }

    #[test]
    fn other_failures_and_unknown_outcomes_are_those_of_a_node() {
        let unknown = write_error(client::WriteError::Unknown(UnknownOutcome::Deadline));
        assert_eq!(unknown, WriteError::Unknown(UnknownOutcome::Deadline));
        let failed = write_error(client::WriteError::Failed(Failure::NoLeader));
        assert_eq!(failed, WriteError::Failed(Failure::NoLeader));
        let behind = ReadError::Failed(Failure::Behind);
        assert_eq!(read_error(client::ReadError::Failed(Failure::Behind)), behind);
        assert_eq!(read_error(NotDone::Failed(Failure::Behind)), behind);
    }
}
