//! [`StatementQueue`]: sends the statements of a connection one at a time, and notices when it has died.
//!
//! Statements are never pipelined. PgBouncer 1.18 gives the server connection to another client when a response
//! ends, even if it has forwarded half of the next statement. That client's bytes then become our parameters.
//!
//! A connection is given up only if it breaks, leads to a standby or to another server than the newest connection, or
//! returns nothing at all for a while. A statement is never cancelled: if a commit is waiting for a synchronous standby,
//! that would reveal data that a failover can lose.

use std::time::Duration;

use tokio::sync::mpsc;
use tokio::time::{Instant, timeout_at};

use super::database::{Database, Opened};
use super::exchange::exchange;
use super::fault::{Fault, Kind};
use super::statement::{Access, Statement};

pub(super) struct StatementQueue {
    queue: mpsc::UnboundedReceiver<Statement>,
    /// Taken from the queue, but not sent yet.
    next: Option<Statement>,
}

impl StatementQueue {
    pub(super) const fn new(queue: mpsc::UnboundedReceiver<Statement>) -> Self {
        Self { queue, next: None }
    }

    /// Waits for a statement that still has a caller. Returns `false` once all lanes are dropped.
    pub(super) async fn has_work(&mut self) -> bool {
        while !self.next.as_ref().is_some_and(Statement::is_awaited) {
            // This frees its slot, for which the next statement may be waiting.
            self.next = None;
            let Some(statement) = self.queue.recv().await else { return false };
            self.next = Some(statement);
        }
        true
    }

    /// Fails the waiting statements, and those that arrive before `until`.
    pub(super) async fn refuse_until(&mut self, until: Instant, fault: &Fault) {
        if let Some(statement) = self.next.take() {
            statement.answer(Err(fault.clone()));
        }
        while Instant::now() < until
            && let Ok(Some(statement)) = timeout_at(until, self.queue.recv()).await
        {
            statement.answer(Err(fault.clone()));
        }
    }

    /// Runs statements until the connection must be replaced, or all lanes are dropped.
    pub(super) async fn serve(&mut self, database: &Database, mut opened: Opened) {
        let mut heard_at = Instant::now();
        while self.has_work().await
            && !opened.session.client().is_closed()
            && database.is_at(opened.server)
        {
            // Over a connection that has died while idle, a write would end as unknown and a slow read would time out. Both
            // therefore wait for a sign of life.
            let is_idle = heard_at.elapsed() >= IDLE_AFTER;
            let needs_probe = |access| matches!(access, Access::Write | Access::SlowRead { .. });
            let sendable = self.next.take_if(|next| !is_idle || !needs_probe(next.access()));
            let statement = sendable.unwrap_or_else(Statement::probe);
            match exchange(database, &mut opened, &statement).await {
                Some(Ok(rows)) => statement.answer(Ok(rows)),
                Some(Err(failed)) if failed.ends_connection() => {
                    return self.lose(statement, failed.fault());
                }
                Some(Err(failed)) => statement.answer(Err(failed.fault())),
                None => return self.lose(statement, Fault::late(Kind::Unknown)),
            }
            heard_at = Instant::now();
        }
    }

    /// After a probe, its statement is still next.
    fn lose(&mut self, statement: Statement, fault: Fault) {
        if let Some(repeated) = statement.lost(fault) {
            self.next.get_or_insert(repeated);
        }
    }
}

/// A connection that was quiet for this long may have died unnoticed.
const IDLE_AFTER: Duration = Duration::from_secs(1);
