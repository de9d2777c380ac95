//! Schema version 1, as released in `fda78c76`, is migrated, and its programs keep working beside the new ones.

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

    // The releases take turns, and each fences off the other.
    let mut last = 1;
    for is_new in [true, false, true] {
        new.release("x", FencingToken(last as u64)).await.unwrap();
        let token = match is_new {
            true => new.try_lock("x", "new", PATIENCE).await.unwrap().unwrap().0 as i64,
            false => old.query_one(OLD_ACQUIRE, &[]).await.unwrap().get(0),
        };
        old.execute(FENCE, &[&"x", &token]).await.unwrap();
        let refused = old.execute(FENCE, &[&"x", &last]).await.map_err(FenceError::from);
        assert!(token > last && matches!(refused, Err(FenceError::Lost)), "{refused:?}");
        last = token;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn b1_holds_even_if_the_old_release_runs_its_setup_again() {
    let Some(database) = Database::start() else { return };
    database.state().await;
    let old = database.connect().await;
    let new = database.connect().await;
    old.batch_execute("SELECT quorate_fence('x', 1)").await.unwrap();
    old.batch_execute("BEGIN; SELECT quorate_fence('x', 1)").await.unwrap();
    database.run(OLD_SETUP).await;
    let takeover =
        tokio::spawn(async move { new.batch_execute("SELECT quorate_fence('x', 2)").await });
    until("the takeover waits", async || database.count("pg_locks WHERE NOT granted").await == 1)
        .await;
    old.batch_execute("COMMIT").await.unwrap();
    takeover.await.unwrap().unwrap();
    database.state().await;
    assert_eq!(
        database
            .count("pg_proc WHERE proname = 'quorate_fence' AND prosrc LIKE '%FOR SHARE%'")
            .await,
        0
    );
}
