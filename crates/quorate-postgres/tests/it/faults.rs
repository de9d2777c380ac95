//! The shared state in a database that crashes, refuses, or does not respond.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use quorate_lin::{Access, Answer, Budget, History, Register, check};
use quorate_postgres::{ErrorKind, Failure, State, connect};
use quorate_tests::{PATIENCE, start_postgres};
use tokio::task::JoinSet;

use crate::clocks::without_stalls;
use crate::database::{Database, until};

#[tokio::test(flavor = "multi_thread")]
async fn an_unanswered_commit_is_unknown_and_an_update_still_counts_once() {
    let Some(database) = Database::start() else { return };
    let direct = database.state().await;
    let proxy = database.proxy().await;
    let state = connect(&proxy.postgres_url()).await.unwrap().within(PATIENCE);
    proxy.traffic().commits_to_lose = 1;
    let lost = state.set("a", "").await;
    assert!(lost.as_ref().is_err_and(|error| error.unknown_outcome().is_some()), "{lost:?}");
    assert!(direct.get("a").await.unwrap().is_some());
    for count in 1..=5 {
        proxy.traffic().commits_to_lose = 2;
        assert_eq!(
            state.collection::<u32>("").update_or_default("n", |n| *n += 1).await.unwrap(),
            count
        );
    }
    assert_eq!(direct.get("n").await.unwrap().unwrap().version, 5);
}

#[tokio::test(flavor = "multi_thread")]
async fn b4_a_write_that_misses_its_deadline_is_failed_only_if_it_has_no_effect() {
    let Some(database) = Database::start() else { return };
    let state = database.state().await;
    state.set("connected", "").await.unwrap();
    let blocker = database.connect().await;
    let impatient = state.within(Duration::from_millis(300));
    let write_while_locked = async |table: &str, key: &str| {
        blocker.batch_execute(&format!("BEGIN; LOCK TABLE {table}")).await.unwrap();
        let late = impatient.set(key.to_owned(), "").await.unwrap_err();
        blocker.batch_execute("COMMIT").await.unwrap();
        state.set("later", "").await.unwrap();
        if late.failure().is_some() {
            assert_eq!(state.get(key.to_owned()).await.unwrap(), None, "{late}");
        }
        late
    };
    let late = write_while_locked("quorate_keys", "before the commit").await;
    assert!(late.failure().is_some(), "{late}");
    // On a busy machine, the deadline may pass before the commit is sent.
    until("an unknown outcome", async || {
        write_while_locked("quorate_changes", "in the commit").await.unknown_outcome().is_some()
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_that_stalls_in_a_commit_blocks_nobody() {
    let Some(database) = Database::start() else { return };
    let other = database.state().await;
    let proxy = database.proxy().await;
    let stalled = connect(&proxy.postgres_url()).await.unwrap();
    proxy.traffic().commits_to_stall = 1;
    tokio::spawn(async move { stalled.within(PATIENCE).set("stalled", "").await });
    until("the commit", async || other.get("stalled").await.unwrap().is_some()).await;
    other.set("other", "").await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_distant_process_gets_its_turn_on_a_hot_key() {
    let Some(database) = Database::start() else { return };
    let mut near = JoinSet::new();
    let proxy = database.proxy().await;
    proxy.traffic().request_delay = Duration::from_millis(10);
    for _ in 0..2 {
        let state = database.state().await;
        near.spawn(async move { while state.set("hot", "").await.is_ok() {} });
    }
    let distant = connect(&proxy.postgres_url()).await.unwrap();
    for _ in 0..10 {
        distant.set("hot", "").await.unwrap();
    }
    assert!(near.try_join_next().is_none());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cancelled_call_stops_renewing_a_lock_whose_ttl_is_too_short_for_the_network() {
    const TTL: Duration = Duration::from_millis(600);
    let Some(database) = Database::start() else { return };
    let near = database.state().await.within(PATIENCE);
    let proxy = database.proxy().await;
    let distant = connect(&proxy.postgres_url()).await.unwrap().within(Duration::from_secs(3_600));
    // A lease is fresh only for a third of its TTL.
    proxy.traffic().request_delay = Duration::from_millis(210);
    let is_renewed = async || database.count("quorate_locks WHERE beat > 2").await == 1;
    tokio::select! {
        biased;
        _ = distant.lock("a", TTL) => panic!("no lease can be fresh"),
        () = until("the lock is renewed", is_renewed) => {}
    }
    drop(near.lock("a", PATIENCE).await.unwrap());
}

#[tokio::test(flavor = "multi_thread")]
async fn row_security_without_a_policy_is_an_error_and_not_an_empty_state() {
    let Some(database) = Database::start() else { return };
    database.state().await.set("a", "").await.unwrap();
    database.run("CREATE ROLE shop LOGIN; GRANT ALL ON ALL TABLES IN SCHEMA public TO shop").await;
    let state = connect(&database.address("shop")).await.unwrap().within(PATIENCE);
    database.run("ALTER TABLE quorate_keys ENABLE ROW LEVEL SECURITY").await;
    let error = state.get("a").await.unwrap_err().to_string();
    assert!(error.contains("row security"), "{error}");
    database.run("CREATE POLICY service ON quorate_keys TO shop USING (true)").await;
    assert!(state.get("a").await.unwrap().is_some());
}

/// Makes the server report what it does for a full disk, which it cannot have without the right to mount one.
const FILL_DISK: &str = "
    CREATE FUNCTION fill() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE disk_full USING MESSAGE = 'No space left'; END $$;
    CREATE TRIGGER fill BEFORE INSERT ON quorate_keys EXECUTE FUNCTION fill()";

async fn cause(state: &State) -> Option<String> {
    match state.within(Duration::from_secs(1)).set("a", "").await.err()?.failure()? {
        Failure::Store(text) => Some(text.clone()),
        _ => None,
    }
}

#[test]
fn each_error_names_its_cause() {
    without_stalls(async {
        let Some(mut database) = Database::start() else { return };
        database.state().await;
        database.run("CREATE ROLE shop LOGIN").await;
        let refused = connect(&database.address("shop")).await.unwrap_err().to_string();
        assert!(
            refused.contains("permission denied for table quorate_") && refused.contains("grant"),
            "{refused}"
        );
        database.run("GRANT SELECT ON ALL TABLES IN SCHEMA public TO shop").await;
        let state = connect(&database.address("shop")).await.unwrap();
        let names = async |text: &str| {
            until(text, async || cause(&state).await.is_some_and(|it| it.contains(text))).await;
        };
        names("permission denied for table quorate_").await;
        database.run("GRANT ALL ON ALL TABLES IN SCHEMA public TO shop").await;
        state.set("a", "").await.unwrap();
        database.run(FILL_DISK).await;
        names("No space left").await;
        database.run("ALTER SYSTEM SET default_transaction_read_only = on").await;
        database.run("SELECT pg_reload_conf()").await;
        names("does not allow writes").await;
        database.0.kill();
        names("Connection refused").await;
        let error = state
            .within(Duration::from_millis(300))
            .collection::<u32>("")
            .set("a", &1)
            .await
            .unwrap_err();
        assert!(
            error.kind() == ErrorKind::Unavailable
                && error.to_string().contains("Connection refused"),
            "{error}"
        );
    });
}

type Calls = Mutex<History<u64, Access<Bytes>, Answer<Bytes>>>;

async fn call_at_random(state: State, caller: u64, history: &Calls, number: u64) -> bool {
    let key = quorate_core::entropy() % 4;
    let value = Bytes::from(format!("{caller}/{number}"));
    let is_write = quorate_core::entropy().is_multiple_of(2);
    let call = history.lock().invoke(
        caller,
        key,
        if is_write { Access::Write(value.clone()) } else { Access::Read },
    );
    let result = match is_write {
        true => state.set(key.to_string(), value).await.map(|_| Answer::Done),
        false => {
            state.get(key.to_string()).await.map(|item| Answer::Value(item.map(|item| item.value)))
        }
    };
    let is_ok = result.is_ok();
    match result {
        Ok(answer) => history.lock().ok(call, answer),
        Err(error) if error.unknown_outcome().is_none() => history.lock().fail(call),
        Err(_) => history.lock().info(call),
    }
    is_ok
}

#[tokio::test(flavor = "multi_thread")]
async fn b4_the_history_is_linearizable_while_the_database_crashes() {
    let Some(mut database) = Database::start() else { return };
    database.run("ALTER SYSTEM SET synchronous_commit = off").await;
    database.restart();
    let shared = Arc::new((Calls::new(History::new()), AtomicU32::new(0), AtomicBool::new(false)));
    let mut callers = JoinSet::new();
    for process in 0..3 {
        let state = database.state().await.within(Duration::from_millis(500));
        for (caller, state) in
            [(2 * process, state.clone()), (2 * process + 1, state.with_retries())]
        {
            let shared = Arc::clone(&shared);
            callers.spawn(async move {
                let (history, answered, is_over) = &*shared;
                for number in 0.. {
                    if is_over.load(Ordering::SeqCst) {
                        break;
                    }
                    answered.fetch_add(
                        call_at_random(state.clone(), caller, history, number).await.into(),
                        Ordering::SeqCst,
                    );
                }
            });
        }
    }
    let (history, answered, is_over) = &*shared;
    for round in 0..4 {
        if round > 0 {
            database.0.kill();
            start_postgres(&mut database.0);
        }
        let goal = answered.load(Ordering::SeqCst) + 300;
        until("progress", async || answered.load(Ordering::SeqCst) >= goal).await;
    }
    is_over.store(true, Ordering::SeqCst);
    callers.join_all().await;
    let verdict = check(&Register::new(), &history.lock(), &mut Budget::default());
    assert!(verdict.is_linearizable(), "{verdict:?}");
}
