//! Creates the tables and functions, or migrates those of an older release.

use std::time::Duration;

use tokio::time::{Instant, sleep};
use tokio_postgres::error::SqlState;

use super::Fault;
use super::session::Session;
use crate::SETUP;

pub(super) async fn migrate(session: &Session) -> Result<(), Fault> {
    let deadline = Instant::now() + PATIENCE;
    loop {
        let migrated = session.ask(async |client| {
            let version: Option<i32> = client.query_typed_one(FIND_VERSION, &[]).await?.get(0);
            if version >= Some(VERSION) {
                Ok(())
            } else {
                client.batch_execute(&format!("{BEGIN}{SETUP}")).await
            }
        });
        match migrated.await {
            Err(mut fault)
                if [Some(SqlState::LOCK_NOT_AVAILABLE), Some(SqlState::T_R_DEADLOCK_DETECTED)]
                    .contains(&fault.code) =>
            {
                fault.text = format!(
                    "open transactions keep quorate from migrating its tables ({})",
                    fault.text
                );
                if Instant::now() >= deadline {
                    return Err(fault);
                }
                tracing::warn!("{fault}; retrying");
                // Lets the transactions through that have queued behind the migration.
                sleep(PAUSE).await;
            }
            result => return result,
        }
    }
}

/// The version that `sql/fence.sql` names.
const VERSION: i32 = 2;

const FIND_VERSION: &str = "\
    SELECT max(substring(prosrc FROM 'schema version ([0-9]+)')::int) FROM pg_proc \
    WHERE oid = to_regprocedure('quorate_fence(text, bigint)') AND to_regclass('quorate_locks') IS NOT NULL";

/// Existing tables may be in any schema of the search path, and are migrated where they are.
const BEGIN: &str = "\
    SET TRANSACTION ISOLATION LEVEL READ COMMITTED; SET LOCAL lock_timeout = '500ms'; \
    SELECT set_config('search_path', relnamespace::regnamespace::text, true) FROM pg_class \
    WHERE oid = to_regclass('quorate_locks');\n";

const PATIENCE: Duration = Duration::from_secs(60);
const PAUSE: Duration = Duration::from_millis(500);
