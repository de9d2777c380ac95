//! Creates the tables and functions, or migrates those of an older release.

use std::time::Duration;

use tokio::time::{Instant, sleep};
use tokio_postgres::error::SqlState;

use super::Fault;
use super::reconnect::Session;

/// The SQL script that creates or migrates this crate's tables and functions. It is idempotent. Connecting runs it for
/// you; if your service's role may not create tables, run it in one transaction as the owner of the schema.
pub const SETUP: &str = concat!(
    include_str!("../sql/tables.sql"),
    include_str!("../sql/fence.sql"),
    include_str!("../sql/locks.sql"),
    include_str!("../sql/state.sql"),
);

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
            Err(mut fault) if is_blocked(&fault) => {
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

/// Whether the migration failed only because other transactions hold locks on the tables.
fn is_blocked(fault: &Fault) -> bool {
    fault.code == Some(SqlState::LOCK_NOT_AVAILABLE)
        || fault.code == Some(SqlState::T_R_DEADLOCK_DETECTED)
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
