//! A migration from schema version 7 builds the indexes of large tables afterwards, and blocks nobody meanwhile.
#![allow(clippy::unwrap_used, reason = "helpers of tests are tests")]

use std::time::Duration;

use quorate_postgres::State;
use quorate_tests::{PATIENCE, pgbouncer};
use tokio_postgres::Client;

use crate::database::{Database, until};

const DUMP_4EF273A5: &str = include_str!("released/4ef273a5.sql");

const VALID: &str = "pg_index WHERE indexrelid = to_regclass('quorate_keys_due') AND indisvalid";
const WAITING_BUILD: &str =
    "pg_stat_activity WHERE query LIKE 'CREATE INDEX CONCURRENTLY%' AND wait_event = 'virtualxid'";

/// Loads the tables of 0.1.1 with 3 MB of keys. No concurrent build ends before the returned client commits.
async fn large_old_tables(database: &Database) -> Client {
    database.run(DUMP_4EF273A5).await;
    database
        .run("INSERT INTO quorate_keys SELECT ('k' || n)::bytea, '1', 1, 1, 1 FROM generate_series(1, 50000) n")
        .await;
    let old_snapshot = database.connect().await;
    old_snapshot.batch_execute("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1").await.unwrap();
    old_snapshot
}

async fn connect(address: &str) -> State {
    quorate_postgres::connect(address).await.unwrap().within(PATIENCE)
}

/// Waits until a key that nobody reads has expired.
async fn check_sweep(database: &Database, state: &State) {
    state.collection::<u32>("code/").with_ttl(Duration::from_millis(1)).set("a", &1).await.unwrap();
    let code = "quorate_keys WHERE key = 'code/a'";
    until("the sweep", async || database.count(code).await == 0).await;
}

/// Keys can be read, written and swept while the build waits, and once it has ended.
async fn check_build(database: &Database, state: &State, old_snapshot: Client) {
    until("the build waits", async || database.count(WAITING_BUILD).await == 1).await;
    assert_eq!(database.count(VALID).await, 0);
    assert_eq!(state.get("k7").await.unwrap().unwrap().value, "1");
    check_sweep(database, state).await;
    old_snapshot.batch_execute("COMMIT").await.unwrap();
    until("the index", async || database.count(VALID).await == 1).await;
    check_sweep(database, state).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_build_outlasts_the_timeouts_of_the_role() {
    let Some(database) = Database::start() else { return };
    let old_snapshot = large_old_tables(&database).await;
    database.run("ALTER ROLE postgres SET statement_timeout = '2s'").await;
    database.run("ALTER ROLE postgres SET lock_timeout = '1s'").await;
    let state = connect(&database.address("postgres")).await;
    let long = format!("{WAITING_BUILD} AND now() - query_start > '3s'");
    until("the timeouts have passed", async || database.count(&long).await == 1).await;
    check_build(&database, &state, old_snapshot).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn another_process_continues_an_interrupted_build_through_pgbouncer() {
    let Some(database) = Database::start() else { return };
    let Some(pooler) = pgbouncer(database.0.port) else { return };
    let address = format!("host=127.0.0.1 port={} dbname=postgres user=postgres", pooler.port);
    let old_snapshot = large_old_tables(&database).await;
    let first = connect(&address).await;
    until("the build waits", async || database.count(WAITING_BUILD).await == 1).await;
    let second = connect(&address).await;
    drop(first);
    let admin = database.connect().await;
    let end = format!("SELECT pid, pg_terminate_backend(pid) FROM {WAITING_BUILD}");
    let ended: i32 = admin.query_one(&end, &[]).await.unwrap().get(0);
    let process = format!("pg_stat_activity WHERE pid = {ended}");
    until("its end", async || database.count(&process).await == 0).await;
    check_build(&database, &second, old_snapshot).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_role_that_may_not_build_the_index_works_without_it() {
    let Some(database) = Database::start() else { return };
    drop(large_old_tables(&database).await);
    database.run(quorate_postgres::SETUP).await;
    database
        .run("CREATE ROLE shop LOGIN; GRANT ALL ON ALL TABLES IN SCHEMA public TO shop; GRANT ALL ON quorate_tokens TO shop")
        .await;
    let state = connect(&database.address("shop")).await;
    until("the refusal", async || database.0.log().contains("must be owner of table")).await;
    check_sweep(&database, &state).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn keys_expire_if_a_timeout_ends_each_build_behind_pgbouncer() {
    let Some(database) = Database::start() else { return };
    let _old_snapshot = large_old_tables(&database).await;
    database.run("ALTER ROLE postgres SET statement_timeout = '2s'").await;
    let Some(pooler) = pgbouncer(database.0.port) else { return };
    let address = format!("host=127.0.0.1 port={} dbname=postgres user=postgres", pooler.port);
    let state = connect(&address).await;
    until("the timeout", async || database.0.log().contains("due to statement timeout")).await;
    check_sweep(&database, &state).await;
    assert_eq!(database.count(VALID).await, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sweep_without_the_index_reads_only_a_part_of_a_large_table() {
    let Some(database) = Database::start() else { return };
    database.run(DUMP_4EF273A5).await;
    // 5,000 pages with four keys each, of which every hundredth is overdue. A sweep reads about 500 pages.
    database
        .run("INSERT INTO quorate_keys SELECT ('k' || n)::bytea, repeat('v', 1900)::bytea, 1, 1, 1 FROM generate_series(1, 20000) n")
        .await;
    database.run(quorate_postgres::SETUP).await;
    database.run("UPDATE quorate_keys SET expires_at = now() WHERE key LIKE 'k%00'").await;
    let overdue = "quorate_keys WHERE expires_at IS NOT NULL";
    assert_eq!(database.count(overdue).await, 200);
    database.run("CALL quorate_expire('{}')").await;
    assert!(database.count(overdue).await > 100);
    until("later sweeps find the rest", async || {
        database.run("CALL quorate_expire('{}')").await;
        database.count(overdue).await == 0
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_migration_gets_past_an_autovacuum() {
    let Some(database) = Database::start() else { return };
    drop(large_old_tables(&database).await);
    // It takes as long as that of a large table.
    database
        .run("ALTER TABLE quorate_keys SET (autovacuum_vacuum_cost_delay = 100, autovacuum_vacuum_cost_limit = 1)")
        .await;
    database.run("UPDATE quorate_keys SET value = '1' WHERE key LIKE 'k%'").await;
    database.run("ALTER SYSTEM SET autovacuum_naptime = 1").await;
    database.run("SELECT pg_reload_conf()").await;
    let vacuum = "pg_stat_activity WHERE query LIKE 'autovacuum:%quorate_keys%'";
    until("the autovacuum", async || database.count(vacuum).await == 1).await;
    let state = connect(&database.address("postgres")).await;
    assert_eq!(state.get("k7").await.unwrap().unwrap().value, "1");
    assert!(database.0.log().contains("canceling autovacuum task"));
}
