//! Connections to the database. No statement relies on session state, so a pooler in transaction mode may be in between.
//!
//! A task owns each connection. Callers only hand it statements, so one that gives up cannot affect the others.

mod batch_queue;
mod connection_string;
mod current_server;
mod database;
mod exchange;
mod fault;
mod indexes;
mod listener;
mod multiple_hosts;
mod password_file;
mod reconnect;
mod schema;
mod search_path;
mod session;
mod sql_parameters;
mod sslmode;
mod statement;
mod statement_queue;
mod tasks;
#[cfg(feature = "tls")]
mod tls;
#[cfg(feature = "tls")]
mod x509;

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_postgres::Row;

pub(crate) use self::batch_queue::BatchQueue;
pub(crate) use self::connection_string::malformed;
pub(crate) use self::database::Database;
pub(crate) use self::fault::{Fault, Kind};
pub(crate) use self::listener::Listener;
pub use self::schema::SETUP;
pub(crate) use self::schema::respond_within;
pub(crate) use self::session::Session;
use self::sql_parameters::Encoded;
pub(crate) use self::sql_parameters::{Param, param};
use self::statement::{Access, PROBE, Statement};
pub(crate) use self::tasks::Tasks;

/// A connection that opens on first use, and again after a failure. It stays open while one of its lanes exists.
pub(crate) struct Connection(mpsc::UnboundedSender<Statement>);

/// A share of a connection, with a limit of queued statements. However many callers wait in one lane, they delay
/// those of another only by that many statements.
#[derive(Debug, Clone)]
pub(crate) struct Lane {
    /// Each statement holds a slot until the database has responded, which bounds the channel.
    statements: mpsc::UnboundedSender<Statement>,
    slots: Arc<Semaphore>,
}

impl Connection {
    pub(crate) fn to(database: &Database) -> Self {
        let (statements, queue) = mpsc::unbounded_channel();
        database.tasks().spawn("connecting to PostgreSQL", reconnect::run(database.clone(), queue));
        Self(statements)
    }

    pub(crate) fn lane(&self, slots: usize) -> Lane {
        Lane { statements: self.0.clone(), slots: Arc::new(Semaphore::new(slots)) }
    }
}

impl Lane {
    /// Waits until the connection is open, and the tables are migrated.
    pub(crate) async fn ready(&self) -> Result<(), Fault> {
        self.read(PROBE, &[]).await.map(drop)
    }

    /// Calls a function that only reads.
    pub(crate) async fn read(
        &self,
        routine: &'static str,
        params: &[Param<'_>],
    ) -> Result<Vec<Row>, Fault> {
        self.send(routine, params, Access::Read).await.map_err(Fault::without_effect)
    }

    /// Like [`read`](Self::read), for a function that may take `patience`. It holds up the other lanes of its connection.
    pub(crate) async fn read_slowly(
        &self,
        routine: &'static str,
        params: &[Param<'_>],
        patience: Duration,
    ) -> Result<Vec<Row>, Fault> {
        let access = Access::SlowRead { patience: patience.max(RESPONSE_WITHIN) };
        self.send(routine, params, access).await.map_err(Fault::without_effect)
    }

    /// Calls a procedure without output parameters.
    pub(crate) async fn run(
        &self,
        routine: &'static str,
        params: &[Param<'_>],
    ) -> Result<(), Fault> {
        self.send(routine, params, Access::Write).await.map(drop)
    }

    /// Calls a procedure, and returns its output parameters.
    pub(crate) async fn call(
        &self,
        routine: &'static str,
        params: &[Param<'_>],
    ) -> Result<Row, Fault> {
        only_row(self.send(routine, params, Access::Write).await?)
    }

    /// Like [`call`](Self::call), for an idempotent procedure whose response may take `patience`.
    pub(crate) async fn heartbeat(
        &self,
        routine: &'static str,
        params: &[Param<'_>],
        patience: Duration,
    ) -> Result<Row, Fault> {
        only_row(self.send(routine, params, Access::Heartbeat { patience }).await?)
    }

    async fn send(
        &self,
        routine: &'static str,
        params: &[Param<'_>],
        access: Access,
    ) -> Result<Vec<Row>, Fault> {
        let params = params.iter().map(Encoded::of).collect::<Result<_, _>>()?;
        let (reply, response) = oneshot::channel();
        let statement = move |slot| Statement::new(routine, params, access, reply, slot);
        match Arc::clone(&self.slots).try_acquire_owned() {
            Ok(slot) => self.statements.send(statement(slot)).map_err(|_| Fault::stopped())?,
            Err(_) => {
                // A caller that is no longer polled, such as a watch with a busy consumer, would keep its slot.
                let mut task = JoinSet::new();
                task.spawn(self.clone().send_with_next_slot(statement));
                task.join_next()
                    .await
                    .and_then(Result::ok)
                    .unwrap_or_else(|| Err(interrupted()))?;
            }
        }
        response.await.unwrap_or_else(|_| Err(interrupted()))
    }

    async fn send_with_next_slot(
        self,
        statement: impl FnOnce(OwnedSemaphorePermit) -> Statement,
    ) -> Result<(), Fault> {
        let Ok(Ok(slot)) = timeout(SLOT_WITHIN, self.slots.acquire_owned()).await else {
            return Err(Fault::backlog());
        };
        self.statements.send(statement(slot)).map_err(|_| Fault::stopped())
    }
}

/// A task has ended while a statement may have been on its way.
fn interrupted() -> Fault {
    Fault { kind: Kind::Unknown, ..Fault::stopped() }
}

fn only_row(mut rows: Vec<Row>) -> Result<Row, Fault> {
    rows.pop().ok_or_else(|| Fault::new(Kind::Unknown, "PostgreSQL returned no result"))
}

/// Shorter than a call's default deadline, so that a statement that was never sent ends as failed and not as unknown.
const SLOT_WITHIN: Duration = Duration::from_secs(4);

/// How long the database may be silent after a statement, unless that is a heartbeat.
pub(crate) const RESPONSE_WITHIN: Duration = Duration::from_secs(5);
