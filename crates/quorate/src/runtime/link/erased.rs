//! [`ErasedLink`]: any [`Link`] as a trait object, with the errors of this crate.

use std::any::Any;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorate_core::{Asked, BoxFuture, ConsistencyLevel, NodeId, Unanswered};
use quorate_dist_state::running::{Changes, Link, Pools, TakeLock, TakenLock, WriteFailure};
use quorate_dist_state::{
    Command, Failure, Found, LockError, NotDone, Query, Ran, ReadLevel, Revision, Seen,
};

use crate::runtime::error::{ReadError, WriteError};

/// Passes the methods that have the same signature in [`Link`] and [`ErasedLink`] to the macro `$each`. There is one
/// list, so that neither layer can forget a method and silently fall back to its default.
macro_rules! common_methods {
    ($each:ident) => {
        $each!(fn sees_changes() -> bool);
        $each!(fn seen() -> Revision);
        $each!(fn node_here() -> Option<&NodeId>);
        $each!(fn resends_writes() -> bool);
        $each!(fn election_max() -> Duration);
        $each!(fn pools() -> Option<&Pools>);
        $each!(fn changes(prefix: Bytes, since: Seen) -> Changes);
        $each!(fn stopping() -> BoxFuture<'_, ()>);
        $each!(fn is_stopping() -> bool);
        $each!(fn has_stopped() -> bool);
        $each!(fn stopped() -> Asked<'_, ()>);
        $each!(fn is_healthy() -> bool);
        $each!(fn drain_grace() -> Duration);
        $each!(fn stop_signal() -> std::io::Result<BoxFuture<'static, ()>>);
        $each!(fn delay_stop(max: Duration) -> Box<dyn Send>);
        $each!(fn begin_stop() -> ());
        $each!(fn leave_timeout() -> Duration);
        $each!(fn stop() -> Asked<'_, ()>);
    };
}
pub(super) use common_methods;

macro_rules! declare {
    (fn $method:ident($($argument:ident: $type:ty),*) -> $output:ty) => {
        fn $method(&self, $($argument: $type),*) -> $output;
    };
}

macro_rules! forward_to_link {
    (fn $method:ident($($argument:ident: $type:ty),*) -> $output:ty) => {
        fn $method(&self, $($argument: $type),*) -> $output {
            self.0.$method($($argument),*)
        }
    };
}

/// The methods of [`Link`], with boxed futures and without associated types.
pub(super) trait ErasedLink: fmt::Debug + Send + Sync {
    common_methods!(declare);

    fn write(
        &self,
        command: Command,
        level: Option<ConsistencyLevel>,
        wait: Duration,
    ) -> BoxFuture<'_, Result<Ran, WriteError>>;
    fn read(
        &self,
        query: Query,
        level: ReadLevel,
        wait: Duration,
    ) -> BoxFuture<'_, Result<(Found, Revision), ReadError>>;
    fn take_lock(&self, call: TakeLock) -> BoxFuture<'_, Result<TakenLock, LockError>>;
    fn changed<'a>(&'a self, prefix: &'a str, seen: u64, wait: Duration) -> Asked<'a, u64>;
    fn spawn(&self, task: BoxFuture<'static, ()>);
    fn delaying_stop(&self, delays: bool) -> Arc<dyn ErasedLink>;
}

pub(super) fn erase(link: impl Link) -> Arc<dyn ErasedLink> {
    Arc::new(Adopted(link))
}

#[derive(Debug)]
struct Adopted<L>(L);

impl<L: Link> ErasedLink for Adopted<L> {
    common_methods!(forward_to_link);

    fn write(
        &self,
        command: Command,
        level: Option<ConsistencyLevel>,
        wait: Duration,
    ) -> BoxFuture<'_, Result<Ran, WriteError>> {
        Box::pin(async move { self.0.write(command, level, wait).await.map_err(write_error) })
    }

    fn read(
        &self,
        query: Query,
        level: ReadLevel,
        wait: Duration,
    ) -> BoxFuture<'_, Result<(Found, Revision), ReadError>> {
        Box::pin(async move { self.0.read(query, level, wait).await.map_err(read_error) })
    }

    fn take_lock(&self, call: TakeLock) -> BoxFuture<'_, Result<TakenLock, LockError>> {
        Box::pin(self.0.take_lock(call))
    }

    fn changed<'a>(&'a self, prefix: &'a str, seen: u64, wait: Duration) -> Asked<'a, u64> {
        Box::pin(self.0.changed(prefix, seen, wait))
    }

    fn spawn(&self, task: BoxFuture<'static, ()>) {
        self.0.spawn(task);
    }

    fn delaying_stop(&self, delays: bool) -> Arc<dyn ErasedLink> {
        erase(self.0.delaying_stop(delays))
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
    use quorate_dist_state::UnknownOutcome;
    use quorate_dist_state::running::{Error, ErrorKind};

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
