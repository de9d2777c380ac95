//! Builds the indexes that a migration has left out because their tables are large. It uses
//! `CREATE INDEX CONCURRENTLY`, which blocks neither reads nor writes. Any process continues an interrupted build.

use std::time::Duration;

use tokio::time::sleep;

use super::database::{Connector, Startup};
use super::fault::Fault;
use super::schema::{respond, respond_within};
use super::session::Session;

/// Whether all indexes are valid.
pub(super) async fn are_complete(session: &Session) -> Result<bool, Fault> {
    Ok(first_missing(session).await?.is_none())
}

/// Runs until all indexes are valid, or the database is no longer in use.
pub(super) async fn complete(connector: Connector) {
    let mut pause = PAUSE_MIN;
    while let Some(connect) = connector.upgrade() {
        let mut session = connect(Startup::with_options(NO_TIMEOUTS)).await;
        for options in FALLBACKS {
            if session.is_err() {
                session = connect(Startup::with_options(options)).await;
            }
        }
        drop(connect);
        let result = async { build_all(&session?).await };
        match result.await {
            Ok(Progress::Complete) => return,
            Ok(Progress::TableBusy) => {}
            Err(fault) => {
                tracing::warn!("{fault}");
                pause = PAUSE_MAX.min(2 * pause);
            }
        }
        // Two builds that begin together may deadlock, so the processes must not retry in step.
        sleep(pause + Duration::from_millis(quorate_core::entropy() % 1_000)).await;
    }
}

enum Progress {
    Complete,
    /// Another process is building an index, or a vacuum is running.
    TableBusy,
}

async fn build_all(session: &Session) -> Result<Progress, Fault> {
    while let Some(index) = first_missing(session).await? {
        if index.is_table_busy {
            return Ok(Progress::TableBusy);
        }
        index.build(session).await?;
    }
    Ok(Progress::Complete)
}

struct MissingIndex {
    /// What builds it. Neither can run in a transaction.
    statements: Vec<String>,
    is_table_busy: bool,
}

async fn first_missing(session: &Session) -> Result<Option<MissingIndex>, Fault> {
    let rows = respond(session.client().query_typed(MISSING, &[])).await?;
    Ok(rows.first().map(|row| {
        let leftover: Option<&str> = row.get("leftover");
        let definition: &str = row.get("definition");
        let drop = leftover.map(|name| format!("DROP INDEX CONCURRENTLY IF EXISTS {name}"));
        let create = format!("CREATE INDEX CONCURRENTLY IF NOT EXISTS {definition}");
        let statements = drop.into_iter().chain([create]).collect();
        MissingIndex { statements, is_table_busy: row.get("is_table_busy") }
    }))
}

impl MissingIndex {
    async fn build(&self, session: &Session) -> Result<(), Fault> {
        for statement in &self.statements {
            tracing::info!("completing the migration in the background: {statement}");
            let done = respond_within(BUILD_WITHIN, session.client().batch_execute(statement));
            if let Err(fault) = done.await {
                // The failed build may have left an index behind.
                let left = first_missing(session).await.ok().flatten();
                return Err(left.as_ref().unwrap_or(self).advice(fault));
            }
        }
        Ok(())
    }

    fn advice(&self, fault: Fault) -> Fault {
        let text = format!(
            "quorate could not build an index, so it deletes expired keys slowly; retrying. If this persists, \
             run these statements one by one as the owner of the tables, without a pooler: `SET statement_timeout = 0; \
             {};` The cause: {fault}",
            self.statements.join("; ")
        );
        Fault { text, ..fault }
    }
}

const MISSING: &str = concat!(
    "SELECT definition, leftover, EXISTS (
        SELECT FROM pg_locks held JOIN pg_database ON pg_database.oid = held.database
        WHERE datname = current_database() AND held.relation = missing.relation AND mode = 'ShareUpdateExclusiveLock'
    ) AS is_table_busy FROM (\n",
    include_str!("../sql/missing_indexes.sql"),
    ") AS missing",
);

const NO_TIMEOUTS: &str = "-c statement_timeout=0 -c lock_timeout=0 -c transaction_timeout=0";

/// PostgreSQL before 17 has no `transaction_timeout`. A pooler refuses or ignores all these options, and `SET` is no way
/// out, because it would reach the pooler's other clients.
const FALLBACKS: [&str; 2] = ["-c statement_timeout=0 -c lock_timeout=0", ""];

/// A build scans its table twice, and waits for all older transactions of the database.
const BUILD_WITHIN: Duration = Duration::from_secs(24 * 3_600);

const PAUSE_MIN: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(3_600);
