//! Passwords that change while a process runs.

use std::fs;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use quorate_core::LockService as _;
use quorate_postgres::{Unanswered, connect, connect_with_password};
use quorate_tests::PATIENCE;

use crate::database::{Database, until};

/// A database whose role `shop` needs the password `first`.
async fn start() -> Option<Database> {
    let database = Database::start()?;
    database.run("CREATE ROLE shop SUPERUSER LOGIN PASSWORD 'first'").await;
    let rules = "host all shop 127.0.0.1/32 md5\nhost all all 127.0.0.1/32 trust\n";
    fs::write(database.0.path("data/pg_hba.conf"), rules).expect("the file is writable");
    database.run("SELECT pg_reload_conf()").await;
    let address = database.address("shop");
    let is_missing = async || matches!(connect(&address).await, Err(Unanswered::Refused(_)));
    until("the new rules", is_missing).await;
    Some(database)
}

#[tokio::test(flavor = "multi_thread")]
async fn calls_wait_for_a_rotated_password_file() {
    let Some(database) = start().await else { return };
    let file = database.0.path("passwords");
    fs::write(&file, "*:*:*:shop:first").unwrap();
    let url = format!("{} passfile={}", database.address("shop"), file.display());
    let state = connect(&url).await.unwrap();
    database.run("ALTER ROLE shop PASSWORD 'second'").await;
    database.disconnect().await;

    // A refusal would end a job.
    let failed = state.within(Duration::from_secs(1)).holder("x").await;
    assert!(matches!(failed, Err(Unanswered::Unknown(_))), "{failed:?}");
    let rotate = async { fs::write(&file, "*:*:*:shop:second").unwrap() };
    let patient = state.within(PATIENCE);
    let (written, ()) = tokio::join!(biased; patient.set("a", ""), rotate);
    written.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn each_connection_asks_for_a_token_and_survives_a_failing_source() {
    let Some(database) = start().await else { return };
    let token = Arc::new(Mutex::new("first"));
    let source = Arc::clone(&token);
    let password = move || {
        let token = *source.lock();
        async move {
            match token {
                "error" => Err("no token today".into()),
                "panic" => panic!("a bug in the source"),
                token => Ok(token.to_owned()),
            }
        }
    };
    let state = connect_with_password(&database.address("shop"), password).await.unwrap();
    database.run("ALTER ROLE shop PASSWORD 'a=b&c%'").await;
    for (failure, cause) in [("error", "no token today"), ("panic", "a bug in the source")] {
        *token.lock() = failure;
        database.disconnect().await;
        let impatient = state.within(Duration::from_millis(500));
        let names_it =
            async || impatient.get("a").await.is_err_and(|error| error.to_string().contains(cause));
        until(cause, names_it).await;
    }
    *token.lock() = "a=b&c%";
    state.within(PATIENCE).set("a", "").await.unwrap();
}
