//! Waiters wake up before their next poll, but don't depend on that.
//!
//! The tests stop tokio's clock, so that no poll is ever due, or let it pass only while nothing else happens.

use std::sync::mpsc;
use std::time::Duration;

use futures_util::FutureExt as _;
use quorate_core::LockService;
use quorate_core::internal::reserved_names::{job_commands, job_lock};
use quorate_kv::Revision;
use quorate_postgres::{State, connect};
use quorate_tests::{PATIENCE, pgbouncer_with};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, advance, pause, resume};

use crate::database::{Database, next_change, until};

const HOUR: Duration = Duration::from_secs(3_600);
const LISTENERS: &str = "pg_stat_activity WHERE application_name LIKE 'quorate listener %'";

async fn listeners(database: &Database, count: i64) {
    let listening = format!("{LISTENERS} AND query LIKE 'LISTEN %' AND state = 'idle'");
    until("the listeners", async || database.count(&listening).await == count).await;
}

/// Runs `work` on a clock that moves by `step` after each 100 ms of real time, and returns how far it has moved.
async fn in_slow_motion(step: Duration, work: impl Future<Output = ()>) -> Duration {
    const TICK: Duration = Duration::from_millis(100);
    let (_running, ended) = mpsc::channel::<()>();
    let (tick, mut ticks) = tokio::sync::mpsc::channel(1);
    // While a blocking task runs, tokio doesn't advance its paused clock by itself.
    spawn_blocking(move || {
        while ended.recv_timeout(TICK) == Err(mpsc::RecvTimeoutError::Timeout) {
            let _ = tick.try_send(());
        }
    });
    pause();
    let began = Instant::now();
    let clock = async {
        for _ in 0..PATIENCE.div_duration_f64(TICK) as u32 {
            ticks.recv().await;
            advance(step).await;
        }
    };
    tokio::select! {
        () = work => {}
        () = clock => panic!("nothing has woken it"),
    }
    let passed = began.elapsed();
    resume();
    passed
}

#[tokio::test]
async fn a_watch_wakes_up_also_after_its_listener_was_disconnected() {
    let Some(database) = Database::start() else { return };
    let writer = database.state().await;
    let mut changes = database.state().await.changes("", Revision::ZERO);
    for _ in 0..2 {
        listeners(&database, 1).await;
        let writes = async {
            for _ in 0..20 {
                writer.set("key", "").await.unwrap();
                next_change(&mut changes).await;
            }
        };
        let passed = in_slow_motion(Duration::from_millis(10), writes).await;
        assert!(passed < Duration::from_secs(1), "polls would take 2 s: {passed:?}");
        database.run(&format!("SELECT pg_terminate_backend(pid, 60000) FROM {LISTENERS}")).await;
    }
}

#[tokio::test]
async fn a_lock_passes_through_all_waiting_processes_without_a_poll() {
    let Some(database) = Database::start() else { return };
    let holder = database.state().await;
    let others = [database.state().await, database.state().await];
    // Turns end by the server's clock, which goes on.
    let long_turns = "CREATE OR REPLACE FUNCTION quorate_turn_lasts(until timestamptz) RETURNS boolean \
                      LANGUAGE sql AS 'SELECT true'";
    database.run(long_turns).await;
    let lock = holder.lock("stock", HOUR).await.unwrap();
    let take = async |state: State| state.lock("stock", HOUR).await.unwrap();
    let mut waiters: tokio::task::JoinSet<_> = others.into_iter().map(take).collect();
    listeners(&database, 2).await;
    until("the turn", async || database.count("quorate_turns").await == 1).await;

    let client = database.connect().await;
    let hand_over = async {
        lock.release().await.unwrap();
        let first = waiters.join_next().await.unwrap().unwrap();
        while client.query("SELECT FROM quorate_turns", &[]).await.unwrap().is_empty() {}
        first.release().await.unwrap();
        waiters.join_next().await.unwrap().unwrap().release().await.unwrap();
    };
    in_slow_motion(Duration::ZERO, hand_over).await;
}

#[tokio::test]
async fn a_command_wakes_the_process_that_waits_for_its_job() {
    let Some(database) = Database::start() else { return };
    let operator: &dyn LockService = &database.state().await;
    let holder: &dyn LockService = &database.state().await;
    let (job, commands) = (job_lock("report"), job_commands("report"));
    let mut seen = holder.changed(&job, 0, HOUR).await.unwrap();
    listeners(&database, 1).await;
    let rounds = async {
        for _ in 0..5 {
            let version = operator.get(&commands).await.unwrap().map_or(0, |(_, version)| version);
            let command = operator.compare_and_swap(&commands, version, Vec::new());
            let (changed, written) = tokio::join!(holder.changed(&job, seen, HOUR), command);
            assert_eq!(written, Ok(true));
            seen = changed.unwrap();
        }
    };
    let passed = in_slow_motion(Duration::from_millis(10), rounds).await;
    assert!(passed < Duration::from_millis(900), "polls would take over a second: {passed:?}");
}

#[tokio::test]
async fn a_write_that_waits_for_its_standby_holds_up_no_notification_of_others() {
    let Some(database) = Database::start() else { return };
    let state = database.state().await;
    database.configure("synchronous_standby_names", "absent").await;
    let _writes = tokio::spawn(async move { while state.set("key", "").await.is_ok() {} });
    let waiting = "pg_stat_activity WHERE wait_event = 'SyncRep' AND query LIKE '%commit_keys%'";
    until("a commit waits", async || database.count(waiting).await > 0).await;
    database.run("SET lock_timeout = '10s'; NOTIFY orders").await;
}

#[tokio::test]
async fn a_write_whose_notification_fails_is_not_reported_as_failed() {
    let Some(database) = Database::start() else { return };
    let state = database.state().await;
    // Like a full queue, this fails only at the commit, and with a code that usually means a rollback.
    let failing = "CREATE TABLE twice (n int UNIQUE DEFERRABLE INITIALLY DEFERRED); \
                   CREATE OR REPLACE FUNCTION quorate_notify(channel text, payload text) RETURNS void \
                   LANGUAGE sql AS 'INSERT INTO twice VALUES (1), (1)'";
    database.run(failing).await;
    let error = state.set("key", "").await.unwrap_err();
    assert!(error.unknown_outcome().is_some(), "{error}");
    assert_eq!(state.get("key").await.unwrap().map(|item| item.version), Some(1));
}

#[tokio::test]
async fn behind_a_pooler_waiters_poll_and_nothing_listens() {
    let Some(database) = Database::start() else { return };
    database.connect().await;
    let Some(pooler) = pgbouncer_with(database.0.port, "default_pool_size = 1") else { return };
    let proxy = quorate_tests::Proxy::start(format!("127.0.0.1:{}", pooler.port)).await;
    let state = connect(&proxy.postgres_url()).await.unwrap().within(PATIENCE);
    let mut changes = state.changes("", Revision::ZERO);
    until("the question", async || proxy.calls("reset_val") == 1).await;
    for _ in 0..3 {
        state.set("key", "").await.unwrap();
        next_change(&mut changes).await;
    }
    assert_eq!((proxy.calls("reset_val"), proxy.calls("LISTEN")), (1, 0));
}

#[tokio::test]
async fn the_listener_makes_room_for_a_connection_that_is_needed() {
    let Some(database) = Database::start() else { return };
    database.run("CREATE ROLE shop LOGIN; GRANT ALL ON SCHEMA public TO shop").await;
    let state = connect(&database.address("shop")).await.unwrap().within(PATIENCE);
    state.set("key", "").await.unwrap();
    let mut changes = state.changes("", Revision::ZERO);
    assert!(changes.next().now_or_never().is_none());
    listeners(&database, 1).await;
    let open = database.count("pg_stat_activity WHERE usename = 'shop'").await;
    database.run(&format!("ALTER ROLE shop CONNECTION LIMIT {open}")).await;
    assert_eq!(state.collection::<()>("").count().await.unwrap(), 1);
    assert_eq!(database.count(LISTENERS).await, 0);
}
