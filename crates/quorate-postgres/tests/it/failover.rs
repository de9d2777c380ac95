//! B5: nobody sees data that the database doesn't have.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_core::LockService as _;
use quorate_dist_state::RowChange;
use quorate_kv::Revision;
use quorate_postgres::{Watched, connect};
use quorate_tests::{
    PATIENCE, pgbouncer_with, postgres, promote_standby, start_postgres, start_standby,
};
use tokio::time::timeout;
use tokio_postgres::NoTls;
use tokio_postgres::error::SqlState;

use crate::database::{Database, until};

const WAITING_COMMITS: &str = "pg_stat_activity WHERE wait_event = 'SyncRep'";

#[tokio::test(flavor = "multi_thread")]
async fn b5_a_commit_stays_invisible_while_it_waits_for_its_standby() {
    for statement_timeout in ["0", "3s"] {
        let Some(database) = Database::start() else { return };
        let setting = format!("ALTER ROLE postgres SET statement_timeout = '{statement_timeout}'");
        database.state().await.set("order", "open").await.unwrap();
        database.run(&setting).await;
        let state = database.state().await;
        database.configure("synchronous_standby_names", "absent").await;
        // The checkpointer announces the setting to the other processes.
        let waits = async || {
            let written = state.set("order", "paid").await;
            if written.is_ok() {
                let undo = "SET synchronous_commit = local; UPDATE quorate_keys SET value = 'open'";
                database.run(undo).await;
            }
            written.as_ref().is_err_and(|error| error.unknown_outcome().is_some())
        };
        until("an unknown outcome", waits).await;
        let other = state.within(Duration::from_secs(5));
        let names_the_cause = async || {
            let error = other.set("other", "").await.unwrap_err();
            error
                .failure()
                .is_some_and(|failure| failure.to_string().contains("synchronous standby"))
        };
        until("another write fails", names_the_cause).await;
        assert_eq!(state.get("order").await.unwrap().unwrap().value, "open", "{setting}");
        assert_eq!(database.count(WAITING_COMMITS).await, 1, "{setting}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_commit_whose_wait_somebody_cancels_is_unknown() {
    let Some(database) = Database::start() else { return };
    let state = database.state().await;
    database.configure("synchronous_standby_names", "absent").await;
    let writes = async {
        loop {
            if let Err(error) = state.set("a", "").await {
                return error;
            }
        }
    };
    let cancel = async {
        until("a commit waits", async || database.count(WAITING_COMMITS).await == 1).await;
        database.run(&format!("SELECT pg_cancel_backend(pid) FROM {WAITING_COMMITS}")).await;
    };
    let (error, ()) = timeout(PATIENCE, async { tokio::join!(writes, cancel) }).await.unwrap();
    assert!(error.unknown_outcome().is_some(), "{error}");
    assert_eq!(database.count(WAITING_COMMITS).await, 0, "it was the cancelled one that failed");
}

#[tokio::test(flavor = "multi_thread")]
async fn b5_a_former_primary_behind_a_pooler_serves_no_read() {
    let Some(mut database) = Database::start() else { return };
    let Some(pooler) = pgbouncer_with(database.0.port, "server_login_retry = 1") else { return };
    database.state().await.set("stock", "1").await.unwrap();
    let url = format!("postgresql://postgres@127.0.0.1:{}/postgres", pooler.port);
    let state = connect(&url).await.unwrap().within(Duration::from_secs(3));
    database.0.kill();
    std::fs::write(database.0.path("data/standby.signal"), "").unwrap();
    start_postgres(&mut database.0);
    // Only then does the pooler keep the client's connection.
    until("the standby", async || {
        let Ok((client, connection)) = tokio_postgres::connect(&url, NoTls).await else {
            return false;
        };
        tokio::spawn(connection);
        client.batch_execute("SELECT").await.is_ok()
    })
    .await;
    let is_refused = async || {
        let error = state.get("stock").await.expect_err("it may be stale");
        error.to_string().contains("does not allow writes")
    };
    until("the cause", is_refused).await;
}

/// The first refusal replaces the connection, so a client would reach only one of these.
#[tokio::test(flavor = "multi_thread")]
async fn every_statement_refuses_a_read_only_server() {
    let Some(database) = Database::start() else { return };
    database.state().await.try_lock("x", "holder", PATIENCE).await.unwrap();
    let client = database.connect().await;
    client.batch_execute("SET default_transaction_read_only = on").await.unwrap();
    for statement in [
        "SELECT quorate_load_keys('{}', '{}', '{}', '{}', '{}', '{}')",
        "SELECT quorate_range_keys('', 'z', 1, 1)",
        "SELECT quorate_page_keys('', 'z', 1, 1, true, false)",
        "SELECT quorate_get_keys('{a}', 1)",
        "SELECT quorate_count_keys('', 'z')",
        "SELECT quorate_history('quorate_commits')",
        "SELECT quorate_scan(0, 0, 1, '{}', '{}', '{}', '{}', 1, 1)",
        "SELECT quorate_held('', 'z', NULL, 1)",
        "SELECT quorate_read_versions('{a}', '{z}')",
        "SELECT quorate_read_records('{a}', '{z}')",
        "SELECT quorate_read_locks('{a}', '{z}')",
        // It would report the holder without writing.
        &crate::guards::write_lock("acquire", "other", "null", "null"),
    ] {
        let error = client.batch_execute(statement).await.expect_err(statement);
        assert_eq!(error.code(), Some(&SqlState::READ_ONLY_SQL_TRANSACTION), "{error:?}");
    }
}

/// The new primary has used the lost revision again before the watches reach it. One of them has never polled.
#[tokio::test(flavor = "multi_thread")]
async fn b5_watches_notice_the_loss_of_a_commit_in_an_asynchronous_failover() {
    let Some(mut old) = Database::start() else { return };
    let Some(mut new) = postgres().map(Database) else { return };
    old.state().await.set("price/tea", "1").await.unwrap();
    start_standby(&mut new.0, old.0.port);
    promote_standby(&new.0);
    for key in ["other", "another"] {
        new.state().await.set(key, "").await.unwrap();
    }
    let servers = format!("127.0.0.1:{},127.0.0.1:{}", old.0.port, new.0.port);
    let state = connect(&format!("postgresql://postgres@{servers}/postgres")).await.unwrap();
    let state = state.within(PATIENCE);
    let prices = state.collection::<u32>("price/");
    let mirror = prices.mirror();
    mirror.list().await.unwrap();
    prices.set("tea", &999).await.unwrap();
    until("the change", async || mirror.get("tea").await.unwrap() == Some(999)).await;
    let mut unpolled = state.changes("price/", state.list("price/").await.unwrap().revision);

    old.0.kill();
    until("the old price", async || mirror.get("tea").await.unwrap() == Some(1)).await;
    let item = timeout(PATIENCE, unpolled.next()).await.unwrap();
    assert_eq!(item.unwrap().unwrap(), Watched::Gap { from: Revision(2), to: Revision(3) });
}

#[tokio::test(flavor = "multi_thread")]
async fn a_running_process_follows_a_restore() {
    let Some(database) = Database::start() else { return };
    let state = database.state().await;
    state.set("price/tea", "1").await.unwrap();
    database.run_program("pg_dump", "-Fc -f DIR/backup postgres");
    let prices = state.collection::<u32>("price/");
    let mirror = prices.mirror();
    prices.set("tea", &999).await.unwrap();
    until("the change", async || mirror.get("tea").await.unwrap() == Some(999)).await;

    // In a deadlock, the statement of the process gives up first.
    database.configure("deadlock_timeout", "10000").await;
    database.run_program("pg_restore", "--clean --single-transaction -d postgres DIR/backup");
    // Its session has not survived.
    prices.set("coffee", &2).await.unwrap();
    let expected = BTreeMap::from([("coffee".to_owned(), 2), ("tea".to_owned(), 1)]);
    until("the old price", async || mirror.list().await.unwrap() == expected).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_position_gives_a_gap_once_the_database_may_have_gone_back() {
    let Some(mut database) = Database::start() else { return };
    let rows = database.state().await.collection::<u32>("row/");
    let resume = async |position| rows.changes(position).next().await.unwrap().unwrap();
    resume(None).await;
    database.run_program("pg_dump", "-Fc -f DIR/backup postgres");
    rows.set("lost", &1).await.unwrap();
    let (position, _) = resume(None).await;
    assert_eq!(resume(Some(position)).await.1, RowChange::Checkpoint);

    database.configure("deadlock_timeout", "10000").await;
    database.run_program("pg_restore", "--clean --single-transaction -d postgres DIR/backup");
    // These use the revision of the position again.
    for key in ["a", "b"] {
        rows.set(key, &1).await.unwrap();
    }
    let (position, first) = resume(Some(position)).await;
    assert_eq!(first, RowChange::Gap);

    // Its files may have been restored meanwhile.
    database.restart();
    assert_eq!(resume(Some(position)).await.1, RowChange::Gap);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_read_that_has_waited_for_a_restore_sees_the_restored_rows() {
    let Some(database) = Database::start() else { return };
    let state = database.state().await;
    state.set("key", "").await.unwrap();
    let restorer = database.connect().await;
    let recreate = "DROP TABLE quorate_keys; CREATE TABLE quorate_keys (LIKE backup INCLUDING ALL)";
    database.run("CREATE TABLE backup (LIKE quorate_keys INCLUDING ALL)").await;
    database.run("INSERT INTO backup TABLE quorate_keys").await;
    for empty in [recreate, "TRUNCATE quorate_keys"] {
        let restore = format!("BEGIN; {empty}; INSERT INTO quorate_keys TABLE backup");
        restorer.batch_execute(&restore).await.unwrap();
        let commit = async {
            let readers = "pg_stat_activity WHERE wait_event_type = 'Lock' AND query LIKE '%quorate_get_keys(%'";
            until("the read waits", async || database.count(readers).await > 0).await;
            restorer.batch_execute("COMMIT").await.unwrap();
        };
        let (item, ()) = tokio::join!(state.get("key"), commit);
        assert!(item.unwrap().is_some(), "{empty}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_watch_that_is_ahead_of_the_database_gets_a_gap() {
    let Some(database) = Database::start() else { return };
    let state = database.state().await;
    state.set("a", "").await.unwrap();
    let item = timeout(PATIENCE, state.changes("", Revision(9)).next()).await.unwrap();
    assert_eq!(item.unwrap().unwrap(), Watched::Gap { from: Revision(9), to: Revision(1) });
}

#[tokio::test(flavor = "multi_thread")]
async fn b5_reads_follow_writes_to_a_new_primary_while_the_old_one_still_runs() {
    let Some(old) = Database::start() else { return };
    let Some(mut new) = postgres().map(Database) else { return };
    old.state().await;
    start_standby(&mut new.0, old.0.port);
    let servers = format!("127.0.0.1:{},127.0.0.1:{}", new.0.port, old.0.port);
    let state = connect(&format!("postgresql://postgres@{servers}/postgres")).await.unwrap();
    let state = state.within(PATIENCE);
    assert_eq!(state.get("order").await.unwrap(), None);

    // The connection for reads is open, and the one for writes is not.
    promote_standby(&new.0);
    state.set("order", "paid").await.unwrap();
    assert_eq!(new.count("quorate_keys WHERE key = 'order'").await, 1);
    assert_eq!(state.get("order").await.unwrap().expect("it was written").value, "paid");
}
