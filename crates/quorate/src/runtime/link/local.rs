//! [`Local`]: the link of a [`State`], which passes each call to the node in this process or to another link.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::Either;
use parking_lot::Mutex;
use quorate_core::{ConsistencyLevel, NodeId, Unanswered};
use quorate_dist_state as running;
use quorate_dist_state::internal::pools_of;
use quorate_dist_state::{
    ChangeSource, Changes, CopyState, Error, ErrorKind, Link, LockQueue, Pools, QueuePlace,
    TakeLock, TakenLock, TurnStatus, poll_turn,
};
use quorate_kv::{
    Command, Failure, Found, LockError, Query, ReadLevel, Revision, Seen, Watched, WriteResponse,
};
use quorate_offline::Backup;

use super::State;
use super::backup::BackupError;
use super::embedded::Embedded;
use super::erased::{ErasedLink, erase};
use super::watches::NodeWatch;
use crate::runtime::error::{ReadError, WriteError};
use crate::runtime::inner::Inner;

/// Turns a handle over any link into a [`quorate::State`](State), and keeps its settings, such as its timeout and its
/// fence. Use it where [`connect`](crate::connect) is not enough: with `ClientBuilder`, `connect_with` for PostgreSQL,
/// or a [`Link`] of your own.
pub fn adopt<L: Link>(state: running::State<L>) -> State {
    let pools = pools_of(&state);
    state.map_link(|link| Local(Backend::Other(erase(link, pools))))
}

/// Connects a [`State`] to its backend.
#[derive(Clone)]
pub struct Local(Backend);

/// The node has a variant of its own, so that its calls need no boxed futures.
#[derive(Clone)]
enum Backend {
    Node(Embedded),
    Other(Arc<dyn ErasedLink>),
}

impl Local {
    pub(crate) fn state(inner: &Arc<Inner>) -> State {
        running::State::over(Self(Backend::Node(Embedded::new(inner))))
    }
}

impl Link for Local {
    type WriteError = WriteError;
    type ReadError = ReadError;
    type Released = Result<bool, WriteError>;
    type Watch = Watch;

    // Not an `async fn`, which would store the arguments twice in the future of every write. The same goes for reads.
    fn write(
        &self,
        command: Command,
        level: Option<ConsistencyLevel>,
        wait: Duration,
    ) -> impl Future<Output = Result<WriteResponse, WriteError>> + Send {
        match &self.0 {
            Backend::Node(node) => Either::Left(node.write(command, level, wait)),
            Backend::Other(link) => Either::Right(link.write(command, level, wait)),
        }
    }

    fn read(
        &self,
        query: Query,
        level: ReadLevel,
        wait: Duration,
    ) -> impl Future<Output = Result<(Found, Revision), ReadError>> + Send {
        match &self.0 {
            Backend::Node(node) => Either::Left(node.read(query, level, wait)),
            Backend::Other(link) => Either::Right(link.read(query, level, wait)),
        }
    }

    async fn take_lock(&self, call: TakeLock) -> Result<TakenLock, LockError> {
        match &self.0 {
            Backend::Node(node) => node.take_lock(call).await,
            Backend::Other(link) => link.take_lock(call).await,
        }
    }

    fn watch(&self, prefix: Bytes, seen: Seen) -> Watch {
        Watch(match &self.0 {
            Backend::Node(node) => BackendWatch::Node(node.watch(prefix, seen)),
            Backend::Other(link) => BackendWatch::Other(Mutex::new(link.changes(prefix, seen))),
        })
    }

    async fn changed(&self, prefix: &str, seen: u64, wait: Duration) -> Result<u64, Unanswered> {
        match &self.0 {
            Backend::Node(node) => node.changed(prefix, seen, wait).await,
            Backend::Other(link) => link.changed(prefix, seen, wait).await,
        }
    }

    fn released(result: Result<bool, WriteError>) -> Result<bool, WriteError> {
        result
    }

    fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        match &self.0 {
            Backend::Node(node) => node.spawn(task),
            Backend::Other(link) => link.spawn(Box::pin(task)),
        }
    }

    fn sees_changes(&self) -> bool {
        match &self.0 {
            Backend::Node(node) => node.sees_changes(),
            Backend::Other(link) => link.sees_changes(),
        }
    }

    fn seen(&self) -> Revision {
        match &self.0 {
            Backend::Node(node) => node.seen(),
            Backend::Other(link) => link.seen(),
        }
    }

    fn node_here(&self) -> Option<&NodeId> {
        match &self.0 {
            Backend::Node(node) => node.node_here(),
            Backend::Other(link) => link.node_here(),
        }
    }

    fn resends_writes(&self) -> bool {
        match &self.0 {
            Backend::Node(node) => node.resends_writes(),
            Backend::Other(link) => link.resends_writes(),
        }
    }

    fn election_max(&self) -> Duration {
        match &self.0 {
            Backend::Node(node) => node.election_max(),
            Backend::Other(link) => link.election_max(),
        }
    }

    fn pools(&self) -> Option<&Pools> {
        match &self.0 {
            Backend::Node(node) => node.pools(),
            Backend::Other(link) => link.pools(),
        }
    }

    fn changes(&self, prefix: Bytes, since: Seen) -> Changes {
        match &self.0 {
            Backend::Node(node) => node.changes(prefix, since),
            Backend::Other(link) => link.changes(prefix, since),
        }
    }
}

impl LockQueue for Local {
    async fn turn(&self, place: &QueuePlace, wait: Duration) -> Result<TurnStatus, LockError> {
        match &self.0 {
            Backend::Node(node) => node.turn(place, wait).await,
            Backend::Other(_) => Ok(poll_turn(self, place, wait).await),
        }
    }

    fn seems_held_by_another(&self, name: &str, owner: &[u8]) -> bool {
        match &self.0 {
            Backend::Node(node) => node.seems_held_by_another(name, owner),
            Backend::Other(_) => false,
        }
    }

    fn lock_error(error: WriteError) -> LockError {
        Embedded::lock_error(error)
    }
}

impl CopyState for Local {
    type Backup = Result<Backup, BackupError>;

    async fn backup(&self, wait: Duration) -> Result<Backup, BackupError> {
        match &self.0 {
            Backend::Node(node) => node.backup(wait).await,
            Backend::Other(_) => {
                let why = "a backup needs a node in this process: use `quoratectl backup`, or back up the database";
                Err(ReadError::Failed(Failure::Unsupported(why.to_owned())).into())
            }
        }
    }
}

impl fmt::Debug for Local {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            Backend::Node(node) => node.fmt(f),
            Backend::Other(link) => link.fmt(f),
        }
    }
}

/// The changes of all keys with one prefix, from [`Link::watch`]. Unlike [`Changes`], it cannot report an error.
#[derive(Debug)]
pub struct Watch(BackendWatch);

#[derive(Debug)]
enum BackendWatch {
    Node(NodeWatch),
    /// The mutex only keeps the type `Sync`.
    Other(Mutex<Changes>),
}

impl Watch {
    /// Returns the position of the reader, to continue the watch later.
    #[must_use]
    pub fn seen(&self) -> Seen {
        match &self.0 {
            BackendWatch::Node(watch) => watch.seen(),
            BackendWatch::Other(changes) => changes.lock().seen(),
        }
    }

    /// The next change, or a [`Watched::Gap`] if the reader was too slow. `None` once the node has stopped, or if the
    /// backend cannot watch. This is cancel safe.
    pub async fn next(&mut self) -> Option<Watched> {
        // A reader with a backlog must still let other tasks run.
        tokio::task::coop::consume_budget().await;
        let changes = match &mut self.0 {
            BackendWatch::Node(watch) => return watch.next().await,
            BackendWatch::Other(changes) => changes.get_mut(),
        };
        loop {
            match changes.next().await? {
                Ok(change) => return Some(change),
                Err(error) if error.kind() == ErrorKind::Rejected => {
                    tracing::error!(%error, "a watch was refused, and has ended");
                    return None;
                }
                Err(error) => tracing::warn!(%error, "a watch failed; retrying"),
            }
        }
    }
}

impl ChangeSource for Watch {
    async fn next_change(&mut self) -> Option<Result<Watched, Error>> {
        self.next().await.map(Ok)
    }

    async fn next_change_until(
        &mut self,
        revision: Revision,
    ) -> Option<Result<Option<Watched>, Error>> {
        match &mut self.0 {
            BackendWatch::Node(watch) => watch.next_change_until(revision).await,
            BackendWatch::Other(_) => Some(Ok(None)),
        }
    }

    fn position(&self) -> Seen {
        self.seen()
    }
}
