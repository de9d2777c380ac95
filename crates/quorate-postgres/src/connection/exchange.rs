//! Sends one statement, and waits for its response.
//!
//! Silence doesn't tell a dead connection from a busy database or pooler, where hanging up would lose our place in the
//! queue. A late read is therefore repeated over a second connection, and the one that responds first is kept.

use std::pin::pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures_util::TryStreamExt as _;
use tokio::time::sleep;
use tokio_postgres::{Error, Row};

use super::database::{Database, Opened};
use super::fault::{Fault, Kind, ends_connection};
use super::sql_parameters::Encoded;
use super::statement::{Access, Statement};

type Response = Result<Vec<Row>, Failed>;

pub(super) struct Failed {
    error: Error,
    has_rows: bool,
}

impl Failed {
    pub(super) fn ends_connection(&self) -> bool {
        ends_connection(&self.error)
    }

    pub(super) fn fault(&self) -> Fault {
        let fault = Fault::of("", &self.error);
        // A procedure that has returned its row may have committed, and only its notification has failed.
        if self.has_rows { Fault { kind: Kind::Unknown, ..fault } } else { fault }
    }
}

/// Returns `None` if the database stays silent.
pub(super) async fn exchange(
    database: &Database,
    opened: &mut Opened,
    statement: &Statement,
) -> Option<Response> {
    let progress = Progress::default();
    let patience = statement.patience();
    let is_read = statement.access() == Access::Read;
    tokio::select! {
        biased;
        response = execute(opened, statement, &progress) => Some(response),
        (second, response) = hedge(database, statement, &progress), if is_read => {
            tracing::info!("a connection to PostgreSQL was silent, and has been replaced");
            *opened = second;
            Some(response)
        }
        () = progress.stops_for(patience) => {
            tracing::warn!("PostgreSQL has not responded for {patience:?}; reconnecting");
            None
        }
    }
}

async fn hedge(database: &Database, read: &Statement, progress: &Progress) -> (Opened, Response) {
    loop {
        progress.stops_for(HEDGE_AFTER + read.upload_time()).await;
        // The server may just have no room for another connection.
        let Ok(second) = Box::pin(database.open()).await else { continue };
        let response = execute(&second, read, progress).await;
        if !response.as_ref().is_err_and(Failed::ends_connection) {
            return (second, response);
        }
    }
}

/// Runs a statement, and returns once the server is ready for the next one.
async fn execute(opened: &Opened, statement: &Statement, progress: &Progress) -> Response {
    let mut rows = Vec::new();
    let result = fetch_rows(opened, statement, progress, &mut rows).await;
    if result.as_ref().is_err_and(|error| !ends_connection(error)) {
        // An error is reported before the end of its response. If this fails, the next statement finds the client closed.
        progress.advance();
        let _ = opened.session.client().check_connection().await;
    }
    match result {
        Ok(()) => Ok(rows),
        Err(error) => Err(Failed { error, has_rows: !rows.is_empty() }),
    }
}

async fn fetch_rows(
    opened: &Opened,
    statement: &Statement,
    progress: &Progress,
    rows: &mut Vec<Row>,
) -> Result<(), Error> {
    let (sql, params) = statement.in_schema(&opened.schema);
    let typed = params.iter().map(Encoded::typed);
    let mut stream = pin!(opened.session.client().query_typed_raw(&sql, typed).await?);
    while let Some(row) = stream.try_next().await? {
        progress.advance();
        rows.push(row);
    }
    Ok(())
}

/// Counts the parts of a response, so that a large result may take its time.
#[derive(Default)]
struct Progress(AtomicU64);

impl Progress {
    fn advance(&self) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }

    /// Counting ticks instead of time keeps a pause of this process from looking like silence.
    async fn stops_for(&self, time: Duration) {
        let mut silence = Duration::ZERO;
        while silence < time {
            let before = self.0.load(Ordering::Relaxed);
            sleep(TICK).await;
            let has_advanced = self.0.load(Ordering::Relaxed) != before;
            silence = if has_advanced { Duration::ZERO } else { silence + TICK };
        }
    }
}

const TICK: Duration = Duration::from_millis(100);

/// Longer than a read's lock timeout, and short enough that an update can replace two connections within its 5 s.
const HEDGE_AFTER: Duration = Duration::from_secs(2);
