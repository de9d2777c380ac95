//! Keys with a TTL in the database. `check_link` and the tests of all backends have the rules of the calls.

use std::time::Duration;

use crate::database::{Database, block, until};

const HOUR: Duration = Duration::from_secs(3_600);

/// Adds `count` keys that became overdue while no process ran.
async fn add_overdue(database: &Database, count: u32, value_bytes: u32) {
    let rows = format!(
        "INSERT INTO quorate_keys SELECT convert_to('old/' || n, 'UTF8'), convert_to(repeat('v', {value_bytes}), 'UTF8'), \
         1, 1, 1, NULL, now() FROM generate_series(1, {count}) AS n"
    );
    database.run(&rows).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backlog_is_swept_in_batches_of_limited_size() {
    let Some(database) = Database::start() else { return };
    let state = database.state().await;
    state.set_with_ttl("live", "", HOUR).await.unwrap();
    for (count, value_bytes, batches) in [(3_000, 1, 3), (9, 1_000_000, 3)] {
        let before = database.count("quorate_commits").await;
        add_overdue(&database, count, value_bytes).await;
        until("the sweep", async || database.count("quorate_keys").await == 1).await;
        assert_eq!(database.count("quorate_commits").await - before, batches);
    }
    assert_eq!(database.count("quorate_changes WHERE value IS NULL").await, 3_009);
}

#[tokio::test(flavor = "multi_thread")]
async fn overdue_keys_are_not_listed_before_they_are_swept() {
    let Some(database) = Database::start() else { return };
    let state = database.state().await;
    state.set_with_ttl("old/z", "", HOUR).await.unwrap();
    let other_sweeper = database.connect().await;
    block(&other_sweeper, "quorate_keys").await;
    add_overdue(&database, 2_500, 1).await;

    assert_eq!(database.count("quorate_keys").await, 2_501);
    assert_eq!(state.list("old/").await.unwrap().items.len(), 1);
    assert_eq!(database.count("quorate_keys").await, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_that_is_refreshed_while_a_sweep_waits_survives() {
    let Some(database) = Database::start() else { return };
    let state = database.state().await;
    state.set("first", "").await.unwrap();
    let writer = database.connect().await;
    block(&writer, "quorate_commits").await;
    add_overdue(&database, 2, 1).await;
    let waiting =
        "pg_stat_activity WHERE wait_event_type = 'Lock' AND query LIKE '%quorate_expire(%'";
    until("a waiting sweep", async || database.count(waiting).await == 1).await;

    let refresh =
        "UPDATE quorate_keys SET expires_at = now() + interval '1 h' WHERE key = 'old/1'; COMMIT";
    writer.batch_execute(refresh).await.unwrap();
    until("the sweep", async || database.count("quorate_keys WHERE key = 'old/2'").await == 0)
        .await;
    assert!(state.get("old/1").await.unwrap().is_some());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_and_a_crash_keep_the_deadline() {
    let Some(mut database) = Database::start() else { return };
    let state = database.state().await;
    state.set_with_ttl("k", "", HOUR).await.unwrap();
    database.run_program("pg_dump", "-Fc -f DIR/backup postgres");
    let before = state.ttl("k").await.unwrap();
    database.run("CREATE DATABASE restored").await;
    database.run_program("pg_restore", "-d restored DIR/backup");
    database.restart();
    database.connect().await;

    let address = database.address("postgres").replace("dbname=postgres", "dbname=restored");
    for state in [quorate_postgres::connect(&address).await.unwrap(), state] {
        assert!((Some(HOUR / 2)..before).contains(&state.ttl("k").await.unwrap()));
    }
}
