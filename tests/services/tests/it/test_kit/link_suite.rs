//! `check_link` accepts the node and the client, and finds planted defects.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use quorate::parts::{Link, NotDone, Unanswered, WriteFailure, check_link};
use quorate_core::ConsistencyLevel;
use quorate_dist_state::running::{Changes, State, TakeLock, TakenLock};
use quorate_dist_state::{
    Command, Condition, Expected, Failure, Found, LockError, Op, Query, Ran, ReadLevel, Revision,
    Seen, UnknownOutcome,
};

use crate::support::bare_link::Bare;
use crate::support::scene::{client_of, node, note, now, play};

#[derive(Debug, Clone, Copy, PartialEq)]
enum Defect {
    StaleReads,
    SwapOverwrites,
    NoSessions,
    NoFence,
    WatchesBeginNow,
    DeletesNeverReturn,
    WatchesRepeatTransactions,
    StaleRevisionsMatch,
    SeenIgnoresWrites,
    ReadsReportNoRevision,
    DroppedWaitsKeepTheirPlace,
    LockWaitsIgnoreTheDeadline,
    SpawnDropsTheTask,
    LevelsAreIgnored,
    LocksLastTenSeconds,
    /// The trait allows this.
    FailuresAreNotExplained,
}

#[derive(Debug, Clone)]
struct Flawed<L> {
    link: L,
    defect: Defect,
    last_read: Arc<AtomicU64>,
}

impl<L: Link> Flawed<L> {
    fn state(link: &L, defect: Defect) -> State<Self> {
        State::over(Self { link: link.clone(), defect, last_read: Arc::default() })
    }
}

impl<L: Link> Link for Flawed<L> {
    type WriteError = FlawedError<L::WriteError>;
    type ReadError = L::ReadError;
    type Released = L::Released;
    type Watch = L::Watch;

    async fn write(
        &self,
        mut command: Command,
        mut level: Option<ConsistencyLevel>,
        wait: Duration,
    ) -> Result<Ran, Self::WriteError> {
        let is_explained = self.defect != Defect::FailuresAreNotExplained;
        let flawed = |error| FlawedError { error, is_explained };
        match (self.defect, &mut command.op) {
            (Defect::NoSessions, _) => command.tag = None,
            (Defect::LevelsAreIgnored, _) => level = None,
            (Defect::NoFence, Op::Txn { conditions, .. }) => {
                conditions.retain(|it| !matches!(it, Condition::Lock { .. }));
            }
            (Defect::SwapOverwrites, Op::CompareAndSwap { key, .. }) => {
                let delete = Command { tag: None, op: Op::Delete { key: key.clone() } };
                // The caller that is slower overwrites the winner.
                tokio::time::sleep(Duration::from_millis(quorate_core::entropy() % 200)).await;
                self.link.write(delete, level, wait).await.map_err(flawed)?;
            }
            (Defect::StaleRevisionsMatch, Op::Txn { conditions, .. }) => {
                conditions.retain(|it| {
                    !matches!(it, Condition::Key { expected: Expected::Revision(_), .. })
                });
            }
            (Defect::DeletesNeverReturn, Op::Delete { .. }) => std::future::pending().await,
            _ => {}
        }
        self.link.write(command, level, wait).await.map_err(flawed)
    }

    async fn read(
        &self,
        query: Query,
        level: ReadLevel,
        wait: Duration,
    ) -> Result<(Found, Revision), L::ReadError> {
        let level = if self.defect == Defect::StaleReads { ReadLevel::Local } else { level };
        let (found, revision) = self.link.read(query, level, wait).await?;
        self.last_read.fetch_max(revision.0, Ordering::Relaxed);
        match self.defect {
            Defect::ReadsReportNoRevision => Ok((found, Revision::ZERO)),
            _ => Ok((found, revision)),
        }
    }

    async fn take_lock(&self, mut call: TakeLock) -> Result<TakenLock, LockError> {
        match self.defect {
            Defect::DroppedWaitsKeepTheirPlace => {
                let link = self.link.clone();
                return tokio::spawn(async move { link.take_lock(call).await })
                    .await
                    .expect("no panic");
            }
            Defect::LockWaitsIgnoreTheDeadline => call.wait = Duration::from_secs(5),
            Defect::LocksLastTenSeconds => call.ttl = Duration::from_secs(10),
            _ => {}
        }
        self.link.take_lock(call).await
    }

    fn watch(&self, prefix: Bytes, seen: Seen) -> L::Watch {
        self.link.watch(prefix, seen)
    }

    fn changes(&self, prefix: Bytes, since: Seen) -> Changes {
        let part = if self.defect == Defect::WatchesRepeatTransactions { 0 } else { since.part };
        let skipped = u64::from(self.defect == Defect::WatchesBeginNow);
        self.link.changes(prefix, Seen { revision: Revision(since.revision.0 + skipped), part })
    }

    async fn changed(&self, prefix: &str, seen: u64, wait: Duration) -> Result<u64, Unanswered> {
        self.link.changed(prefix, seen, wait).await
    }

    fn seen(&self) -> Revision {
        match self.defect {
            Defect::SeenIgnoresWrites => Revision(self.last_read.load(Ordering::Relaxed)),
            _ => self.link.seen(),
        }
    }

    fn released(result: Result<bool, Self::WriteError>) -> L::Released {
        L::released(result.map_err(|flawed| flawed.error))
    }

    fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        if self.defect != Defect::SpawnDropsTheTask {
            self.link.spawn(task);
        }
    }
}

#[derive(Debug)]
struct FlawedError<E> {
    error: E,
    is_explained: bool,
}

impl<E: WriteFailure> WriteFailure for FlawedError<E> {
    fn unknown_outcome(&self) -> Option<&UnknownOutcome> {
        self.error.unknown_outcome()
    }

    fn failure(&self) -> Option<&Failure> {
        self.error.failure().filter(|_| self.is_explained)
    }
}

impl<E: WriteFailure> fmt::Display for FlawedError<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.error, f)
    }
}

impl<E: WriteFailure> std::error::Error for FlawedError<E> {}

impl<E: WriteFailure> From<NotDone> for FlawedError<E> {
    fn from(error: NotDone) -> Self {
        Self { error: error.into(), is_explained: false }
    }
}

impl<E: WriteFailure> From<FlawedError<E>> for Unanswered {
    fn from(flawed: FlawedError<E>) -> Self {
        flawed.error.into()
    }
}

#[test]
fn the_node_and_the_client_pass() {
    let notes = play((1, 60), &[], |me| async move {
        let node = node(&me).await?;
        match me.index() {
            0 => assert_eq!(
                check_link(&client_of(&me, 1).await?, &client_of(&me, 2).await?, "client").await,
                Ok(())
            ),
            index => assert_eq!(
                check_link(&node.state(), &node.state(), &format!("node{index}")).await,
                Ok(())
            ),
        }
        note(&me, "passed");
        Ok(())
    });
    assert_eq!(notes.all("passed").len(), 3);
}

#[test]
fn a_link_with_only_the_required_methods_passes() {
    let notes = play((1, 60), &[], |me| async move {
        let node = node(&me).await?;
        if me.index() == 0 && now() < 5_000 {
            let terse = Flawed::state(node.state().link(), Defect::FailuresAreNotExplained);
            let bare = || State::over(Bare::new(terse.link().clone(), Duration::ZERO));
            assert_eq!(check_link(&bare(), &bare(), "bare").await, Ok(()));
            note(&me, "passed");
        }
        Ok(())
    });
    assert_eq!(notes.all("passed").len(), 1);
}

#[test]
fn each_planted_defect_is_named() {
    let notes = play((2, 200), &[], |me| async move {
        let _node = node(&me).await?;
        if me.index() > 0 || now() > 5_000 {
            return Ok(());
        }
        let clients = [client_of(&me, 1).await?, client_of(&me, 2).await?];
        let mut checks = Vec::new();
        for (defect, rule) in [
            (Defect::StaleReads, "must"),
            (Defect::SwapOverwrites, "racing compare-and-swaps"),
            (Defect::NoSessions, "a retry in a session"),
            (Defect::NoFence, "under a lost lock"),
            (Defect::WatchesBeginNow, "watch must"),
            (Defect::StaleRevisionsMatch, "as a `Store` does"),
            (Defect::WatchesRepeatTransactions, "a resumed watch"),
            (Defect::DeletesNeverReturn, "does not return"),
            (Defect::SeenIgnoresWrites, "`seen` must include"),
            (Defect::ReadsReportNoRevision, "the revision of the state"),
            (Defect::DroppedWaitsKeepTheirPlace, "must give its place back"),
            (Defect::LockWaitsIgnoreTheDeadline, "by its deadline"),
            (Defect::SpawnDropsTheTask, "`spawn` must run"),
            (Defect::LevelsAreIgnored, "must reach its level"),
            (Defect::LocksLastTenSeconds, "the TTL of its call"),
        ] {
            let [one, other] =
                clients.each_ref().map(|client| Flawed::state(client.link(), defect));
            let check = async move { check_link(&one, &other, &format!("{defect:?}")).await };
            checks.push((defect, rule, tokio::spawn(check)));
        }
        let mut wrong = Vec::new();
        for (defect, rule, check) in checks {
            let found = check.await?.err();
            if !found.as_ref().is_some_and(|found| found.contains(rule)) {
                wrong.push((defect, found));
            }
        }
        assert_eq!(wrong, []);
        note(&me, "named");
        Ok(())
    });
    assert_eq!(notes.all("named").len(), 1);
}
