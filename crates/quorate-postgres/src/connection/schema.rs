//! Finds the tables and functions, and creates them or migrates those of an older release.

use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};
use tokio_postgres::Error;
use tokio_postgres::error::SqlState;

use super::RESPONSE_WITHIN;
use super::fault::{Fault, Kind};
use super::search_path::{first_schema, requested_search_path};
use super::session::Session;

/// The SQL script that creates or migrates this crate's tables and functions. It is idempotent. Connecting runs it for
/// you; if your service's role may not create tables, run it in one transaction as the owner of the schema.
///
/// It adds no index to a large table, because that would block the running instances. The service builds such an index
/// concurrently, or logs the statement for the owner to run.
///
/// If you enable row security on the tables, let the service's role see every row, because hidden rows count as
/// deleted.
pub const SETUP: &str = concat!(
    include_str!("../sql/tables.sql"),
    include_str!("../sql/privileges.sql"),
    // A plain build blocks its table, so it is only for tables of up to 1 MiB, which take milliseconds.
    "DO $$ DECLARE missing record; BEGIN FOR missing IN\n",
    include_str!("../sql/missing_indexes.sql"),
    "AND i.indexrelid IS NULL AND pg_relation_size(t.oid) <= 1048576\n",
    "LOOP EXECUTE 'CREATE INDEX IF NOT EXISTS ' || missing.definition; END LOOP; END $$;\n\n",
    include_str!("../sql/transactions.sql"),
    include_str!("../sql/fence.sql"),
    include_str!("../sql/locks.sql"),
    include_str!("../sql/reads.sql"),
    include_str!("../sql/state.sql"),
    include_str!("../sql/expiry.sql"),
    include_str!("../sql/sweep.sql"),
    include_str!("../sql/obsolete.sql"),
    include_str!("../sql/settings.sql"),
);

/// Brings the tables up to date, and returns their schema.
pub(super) async fn prepare(session: &Session) -> Result<String, Fault> {
    let found = locate(session).await?;
    found.check(requested_search_path(session.options()))?;
    if found.version < VERSION {
        run_setup(session).await?;
    }
    Ok(found.schema)
}

/// Whether some release has created the tables.
pub(super) async fn exists(session: &Session) -> Result<bool, Fault> {
    Ok(locate(session).await?.version > 0)
}

/// Where a connection finds the tables.
struct Location {
    search_path: String,
    /// The search path that `ALTER ROLE` has set, unless this connection overrides it.
    role_path: Option<String>,
    /// Where new tables are created; empty if no schema of the path can be used.
    current_schema: String,
    /// The schema that has the tables, or else the current one.
    schema: String,
    /// 0 if there are no tables.
    version: i32,
}

async fn locate(session: &Session) -> Result<Location, Fault> {
    let row = respond(session.client().query_typed_one(LOCATE, &[])).await?;
    Ok(Location {
        search_path: row.get("search_path"),
        role_path: row.get("role_path"),
        current_schema: row.get("current_schema"),
        schema: row.get("schema"),
        version: row.get("version"),
    })
}

impl Location {
    /// Fails if the service would use another schema than it has asked for. `requested` is from the connection string.
    fn check(&self, requested: Option<String>) -> Result<(), Fault> {
        let Self { search_path, schema, .. } = self;
        let refuse = |why: String| {
            let text = format!("PostgreSQL uses the search path `{search_path}`, {why}");
            Err(Fault::new(Kind::Refused, text))
        };
        let first = first_schema(search_path);
        let differs = |path: &&String| first_schema(path) != first;
        if let Some(path) = requested.as_ref().filter(differs) {
            return refuse(format!(
                "not `{path}`, probably because a pooler ignores `options`. Remove the option, and run \
                 `ALTER ROLE .. SET search_path` for a role that only this service uses"
            ));
        }
        if let Some(path) = self.role_path.as_ref().filter(differs) {
            return refuse(format!(
                "not the role's `{path}`, because a pooler's connection is older than that setting. Make the pooler \
                 reconnect: `RECONNECT` in PgBouncer"
            ));
        }
        let is_first = *first.as_ref().unwrap_or(&self.current_schema) == *schema;
        if schema.is_empty() || !is_first && requested.is_some() && self.version == 0 {
            return refuse(
                "but its first schema does not exist, or this role lacks `USAGE` on it".to_owned(),
            );
        }
        if !is_first && requested.is_some() {
            return refuse(format!(
                "so it would use quorate's tables in the schema `{schema}`, which may belong to another service. Name \
                 only the schema that you mean"
            ));
        }
        if !is_first {
            // The tables may be older than the first schema, so this can be what the service wants.
            tracing::warn!(
                "quorate uses the schema `{schema}`, which is not the first of the search path `{search_path}`; \
                 every service with tables in that schema shares its keys and locks"
            );
        }
        Ok(())
    }
}

async fn run_setup(session: &Session) -> Result<(), Fault> {
    let deadline = Instant::now() + PATIENCE;
    let mut lock_timeout = LOCK_TIMEOUT_MIN;
    loop {
        let script =
            format!("{BEGIN}SET LOCAL lock_timeout = {};\n{SETUP}", lock_timeout.as_millis());
        // The script has many statements, and each may wait for a lock.
        let mut fault =
            match respond_within(PATIENCE, session.client().batch_execute(&script)).await {
                Err(fault) if is_blocked(&fault) => fault,
                result => return result,
            };
        fault.text = format!("open transactions keep quorate from migrating its tables ({fault})");
        if Instant::now() >= deadline {
            return Err(fault);
        }
        tracing::warn!("{fault}; retrying");
        sleep(lock_timeout * PAUSE_FACTOR).await;
        lock_timeout = LOCK_TIMEOUT_MAX.min(2 * lock_timeout);
        if locate(session).await?.version >= VERSION {
            return Ok(());
        }
    }
}

pub(super) async fn respond<T>(
    statement: impl Future<Output = Result<T, Error>>,
) -> Result<T, Fault> {
    respond_within(RESPONSE_WITHIN, statement).await
}

pub(crate) async fn respond_within<T>(
    wait: Duration,
    statement: impl Future<Output = Result<T, Error>>,
) -> Result<T, Fault> {
    let response = timeout(wait, statement).await;
    response.map_err(|_| Fault::late(Kind::Unavailable))?.map_err(|error| Fault::of("", &error))
}

/// Whether the migration failed only because other transactions hold locks on the tables.
fn is_blocked(fault: &Fault) -> bool {
    fault.is_blocked() || fault.code == Some(SqlState::T_R_DEADLOCK_DETECTED)
}

/// The version that `sql/fence.sql` names. It rises at most once per release.
const VERSION: i32 = 9;

/// Functions that still pin the former name of a renamed schema count as version 1, so that they are replaced.
const LOCATE: &str = "
    SELECT setting AS search_path, coalesce(current_schema(), '')::text AS current_schema,
        coalesce(nspname, current_schema(), '')::text AS schema,
        coalesce(substring(prosrc FROM 'schema version ([0-9]+)')::int, (c.oid IS NOT NULL)::int) AS version,
        (
            SELECT substring(config FROM '^search_path=(.*)') FROM pg_db_role_setting, unnest(setconfig) AS config
            WHERE source NOT IN ('client', 'session') AND config LIKE 'search_path=%'
                AND setrole = (SELECT oid FROM pg_roles WHERE rolname = session_user)
                AND setdatabase IN (0, (SELECT oid FROM pg_database WHERE datname = current_database()))
            ORDER BY setdatabase DESC LIMIT 1
        ) AS role_path
    FROM pg_settings LEFT JOIN pg_class c ON c.oid = to_regclass('quorate_locks')
    LEFT JOIN pg_namespace n ON n.oid = relnamespace
    LEFT JOIN pg_proc p ON p.oid = to_regprocedure('quorate_fence(text, bigint)')
        AND 'search_path=' || quote_ident(nspname) = ANY (proconfig)
    WHERE name = 'search_path'";

/// Existing tables may be in any schema of the search path, and are migrated where they are.
///
/// The first locks block no read or write, so they can wait for the second after which PostgreSQL cancels an autovacuum.
const BEGIN: &str = "
    SET TRANSACTION ISOLATION LEVEL READ COMMITTED; SET LOCAL lock_timeout = '5s'; SET LOCAL statement_timeout = 0;
    SELECT set_config('search_path', relnamespace::regnamespace::text, true) FROM pg_class
    WHERE oid = to_regclass('quorate_locks');
    SELECT pg_advisory_xact_lock(hashtext('quorate'));
    DO $$ DECLARE altered regclass; BEGIN
        FOR altered IN SELECT oid FROM pg_class WHERE pg_has_role(relowner, 'USAGE') AND oid IN (
            to_regclass('quorate_fences'), to_regclass('quorate_locks'), to_regclass('quorate_sessions'),
            to_regclass('quorate_keys')
        ) LOOP
            EXECUTE format('LOCK TABLE %s IN SHARE UPDATE EXCLUSIVE MODE', altered);
        END LOOP;
    END $$;
";

const PATIENCE: Duration = Duration::from_secs(60);

/// All reads and writes of a table queue behind a migration that waits to alter it. So it waits only briefly at first, and
/// pauses for [`PAUSE_FACTOR`] times as long after each attempt.
const LOCK_TIMEOUT_MIN: Duration = Duration::from_millis(25);
const LOCK_TIMEOUT_MAX: Duration = Duration::from_millis(400);
const PAUSE_FACTOR: u32 = 20;
