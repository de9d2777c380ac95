//! A service that asks for a schema of its own never gets that of another.

use quorate_postgres::{PostgresLocks, Unanswered, connect};
use quorate_tests::{PATIENCE, pgbouncer, pgbouncer_with};
use tokio_postgres::NoTls;

use crate::database::{Database, until};

fn url(port: u16, search_path: &str) -> String {
    format!("host=127.0.0.1 port={port} user=postgres options=-csearch_path={search_path}")
}

#[tokio::test(flavor = "multi_thread")]
async fn a_connection_that_would_use_another_schema_is_refused() {
    let Some(database) = Database::start() else { return };
    let port = database.0.port;
    let Some(strict) = pgbouncer(port) else { return };
    let Some(ignoring) = pgbouncer_with(port, "ignore_startup_parameters = options") else {
        return;
    };
    database.run("CREATE SCHEMA a; CREATE SCHEMA b").await;
    let refusal = async |url: String| match connect(&url).await {
        Err(Unanswered::Refused(text)) => text,
        other => panic!("{url}: {other:?}"),
    };
    assert!(refusal(url(port, "missing,public")).await.contains("does not exist"));
    database.state().await.set("owner", "public").await.unwrap();
    assert!(refusal(url(port, "a,public")).await.contains("tables in the schema `public`"));
    database.run("CREATE SCHEMA postgres").await;
    assert!(refusal(url(port, "$user,public")).await.contains("tables in the schema `public`"));
    for pooler in [strict, ignoring] {
        assert!(refusal(url(pooler.port, "a")).await.contains("ALTER ROLE"));
    }

    for search_path in ["a", "a,public", "B"] {
        let state = connect(&url(port, search_path)).await.unwrap().within(PATIENCE);
        assert_eq!(state.get("owner").await.unwrap(), None, "{search_path}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_role_selects_its_schema_once_the_pooler_has_reconnected() {
    let Some(mut database) = Database::start() else { return };
    let Some(pooler) = pgbouncer_with(database.0.port, "server_login_retry = 1") else { return };
    database.connect().await;
    let url = format!("host=127.0.0.1 port={} user=postgres", pooler.port);
    let running = connect(&url).await.unwrap().within(PATIENCE);
    running.set("owner", "public").await.unwrap();
    database.run("CREATE SCHEMA shop; ALTER ROLE postgres SET search_path = shop").await;
    // This also ends the connections that the pooler has opened but not used yet.
    database.restart();
    until("a new connection", async || connect(&url).await.is_ok()).await;
    let state = connect(&url).await.unwrap().within(PATIENCE);
    state.set("owner", "shop").await.unwrap();
    assert_eq!(database.count("shop.quorate_keys").await, 1);

    // The running process does not follow.
    let read = running.get("owner").await.unwrap_err().to_string();
    assert!(read.contains("no longer leads to the schema public"), "{read}");
    assert!(running.lock("x", PATIENCE).await.is_err());
    assert_eq!(database.count("shop.quorate_locks").await, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pooled_connection_that_is_older_than_the_role_s_search_path_is_refused() {
    let Some(database) = Database::start() else { return };
    let Some(pooler) = pgbouncer(database.0.port) else { return };
    database.connect().await;
    let url = format!("host=127.0.0.1 port={} user=postgres", pooler.port);
    drop(PostgresLocks::connect(&url, NoTls).await.unwrap());
    database.run("CREATE SCHEMA shop; ALTER ROLE postgres SET search_path = shop").await;
    let refused = connect(&url).await.unwrap_err().to_string();
    assert!(refused.contains("RECONNECT"), "{refused}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_renamed_schema_keeps_its_own_state_beside_a_new_one_with_its_old_name() {
    let Some(database) = Database::start() else { return };
    let state_in =
        async |schema| connect(&url(database.0.port, schema)).await.unwrap().within(PATIENCE);
    database.run("CREATE SCHEMA shop").await;
    state_in("shop").await.set("owner", "old").await.unwrap();
    database.run(r#"ALTER SCHEMA shop RENAME TO "Old"; CREATE SCHEMA shop"#).await;
    state_in("shop").await.set("owner", "new").await.unwrap();
    assert_eq!(state_in(r#""Old""#).await.get("owner").await.unwrap().unwrap().value, "old");
}
