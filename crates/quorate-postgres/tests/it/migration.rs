//! Schema version 1, as released in `fda78c76`, is migrated.

use quorate_core::{FencingToken, LockService as _};
use quorate_postgres::{FENCE, FenceError, PostgresLocks};
use quorate_tests::PATIENCE;
use tokio_postgres::NoTls;

use crate::database::{Database, until};

const OLD_SETUP: &str = include_str!("released/setup.sql");

/// How the old release takes the free lock `x`.
const OLD_ACQUIRE: &str = "\
    INSERT INTO quorate_locks AS held (name, owner, ttl_ms, token, beat) VALUES ('x', 'old', 60000, nextval('quorate_tokens'), 0) \
    ON CONFLICT (name) DO UPDATE SET owner = 'old', ttl_ms = 60000, token = nextval('quorate_tokens'), beat = 0 \
    WHERE held.owner IS NULL RETURNING token";

#[tokio::test(flavor = "multi_thread")]
async fn the_tables_are_migrated_in_place_once_open_transactions_have_ended() {
    let Some(database) = Database::start() else { return };
    let old = database.connect().await;
    old.batch_execute(&format!(
        "{OLD_SETUP}; {OLD_ACQUIRE}; INSERT INTO quorate_records VALUES ('r', 'v', 7)"
    ))
    .await
    .unwrap();
    // From now on, this schema comes first in the default search path.
    database.run("CREATE SCHEMA postgres").await;
    old.batch_execute("BEGIN; SELECT quorate_fence('x', 1)").await.unwrap();
    let address = database.address("postgres");
    let connecting = tokio::spawn(async move { PostgresLocks::connect(&address, NoTls).await });
    until("it retries", async || database.0.log().contains("lock timeout")).await;
    old.batch_execute("COMMIT").await.unwrap();
    let new = connecting.await.unwrap().unwrap();
    assert_eq!(new.holder("x").await, Ok(Some(("old".to_owned(), FencingToken(1)))));
    assert_eq!(new.get("r").await, Ok(Some((b"v".to_vec(), 7))));

    new.release("x", FencingToken(1)).await.unwrap();
    let token = new.try_lock("x", "new", PATIENCE).await.unwrap().unwrap().0 as i64;
    old.execute(FENCE, &[&"x", &token]).await.unwrap();
    let refused = old.execute(FENCE, &[&"x", &1_i64]).await.map_err(FenceError::from);
    assert!(matches!(refused, Err(FenceError::Lost)), "{refused:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_routines_that_only_older_releases_call_are_dropped() {
    let Some(database) = Database::start() else { return };
    database.run(include_str!("released/a754b90f.sql")).await;
    database.run("CREATE SCHEMA other; CREATE FUNCTION other.quorate_poll() RETURNS int LANGUAGE sql AS 'SELECT 1'").await;
    let obsolete = "pg_proc WHERE proname IN ('quorate_acquire', 'quorate_poll', 'quorate_range')";
    assert_eq!(database.count(obsolete).await, 4);
    database.state().await;
    assert_eq!(database.count(obsolete).await, 1, "that of another schema stays");
}
