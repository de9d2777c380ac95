//! `check_link` accepts the node and the client, and finds planted defects.

use std::time::Duration;

use bytes::Bytes;
use quorate::parts::{Link, Unanswered, check_link};
use quorate_core::ConsistencyLevel;
use quorate_dist_state::running::{Changes, State, TakeLock, TakenLock};
use quorate_dist_state::{
    Command, Condition, Expected, Found, LockError, Op, Query, Ran, ReadLevel, Revision, Seen,
};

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
}

#[derive(Debug, Clone)]
struct Flawed<L>(L, Defect);

impl<L: Link> Link for Flawed<L> {
    type WriteError = L::WriteError;
    type ReadError = L::ReadError;
    type Released = L::Released;
    type Watch = L::Watch;

    async fn write(
        &self,
        mut command: Command,
        level: Option<ConsistencyLevel>,
        wait: Duration,
    ) -> Result<Ran, L::WriteError> {
        match (self.1, &mut command.op) {
            (Defect::NoSessions, _) => command.tag = None,
            (Defect::NoFence, Op::Txn { conditions, .. }) => {
                conditions.retain(|it| !matches!(it, Condition::Lock { .. }));
            }
            (Defect::SwapOverwrites, Op::CompareAndSwap { key, .. }) => {
                let delete = Command { tag: None, op: Op::Delete { key: key.clone() } };
                // The caller that is slower overwrites the winner.
                tokio::time::sleep(Duration::from_millis(quorate_core::entropy() % 200)).await;
                self.0.write(delete, level, wait).await?;
            }
            (Defect::StaleRevisionsMatch, Op::Txn { conditions, .. }) => {
                conditions.retain(|it| {
                    !matches!(it, Condition::Key { expected: Expected::Revision(_), .. })
                });
            }
            (Defect::DeletesNeverReturn, Op::Delete { .. }) => std::future::pending().await,
            _ => {}
        }
        self.0.write(command, level, wait).await
    }

    async fn read(
        &self,
        query: Query,
        level: ReadLevel,
        wait: Duration,
    ) -> Result<(Found, Revision), L::ReadError> {
        self.0
            .read(query, if self.1 == Defect::StaleReads { ReadLevel::Local } else { level }, wait)
            .await
    }

    async fn take_lock(&self, call: TakeLock) -> Result<TakenLock, LockError> {
        self.0.take_lock(call).await
    }

    fn watch(&self, prefix: Bytes, seen: Seen) -> L::Watch {
        self.0.watch(prefix, seen)
    }

    fn changes(&self, prefix: Bytes, since: Seen) -> Changes {
        let part = if self.1 == Defect::WatchesRepeatTransactions { 0 } else { since.part };
        let skipped = u64::from(self.1 == Defect::WatchesBeginNow);
        self.0.changes(prefix, Seen { revision: Revision(since.revision.0 + skipped), part })
    }

    async fn changed(&self, prefix: &str, seen: u64, wait: Duration) -> Result<u64, Unanswered> {
        self.0.changed(prefix, seen, wait).await
    }

    fn seen(&self) -> Revision {
        self.0.seen()
    }

    fn released(result: Result<bool, L::WriteError>) -> L::Released {
        L::released(result)
    }

    fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.0.spawn(task);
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
fn each_planted_defect_is_named() {
    let notes = play((1, 280), &[], |me| async move {
        let _node = node(&me).await?;
        if me.index() > 0 || now() > 5_000 {
            return Ok(());
        }
        let clients = [client_of(&me, 1).await?, client_of(&me, 2).await?];
        for (defect, rule) in [
            (Defect::StaleReads, "must"),
            (Defect::SwapOverwrites, "racing compare-and-swaps"),
            (Defect::NoSessions, "a retry in a session"),
            (Defect::NoFence, "under a lost lock"),
            (Defect::WatchesBeginNow, "a watch must report"),
            (Defect::StaleRevisionsMatch, "as a `Store` does"),
            (Defect::WatchesRepeatTransactions, "a resumed watch"),
            (Defect::DeletesNeverReturn, "does not return"),
        ] {
            let [one, other] =
                clients.each_ref().map(|client| State::over(Flawed(client.link().clone(), defect)));
            let found = check_link(&one, &other, &format!("{defect:?}")).await.expect_err(rule);
            assert!(found.contains(rule), "{defect:?}: {found}");
        }
        note(&me, "named");
        Ok(())
    });
    assert_eq!(notes.all("named").len(), 1);
}
