//! Rows that have to go, and tables that are empty.

use std::time::Duration;

use quorate_core::LockService as _;
use quorate_kv::Revision;
use quorate_postgres::{PostgresLocks, Watched, connect};
use quorate_tests::PATIENCE;
use tokio::time::timeout;

use crate::database::{Database, until};

const HOUR: Duration = Duration::from_secs(3_600);

#[tokio::test(flavor = "multi_thread")]
async fn old_changes_are_deleted_and_a_late_watch_gets_a_gap() {
    let Some(database) = Database::start() else { return };
    let state = database.state().await;
    for key in ["a", "b", "c", "d"] {
        state.set(key, "").await.unwrap();
    }
    let age = "UPDATE quorate_commits SET at = at - interval '6 min' WHERE revision <= 2";
    database.run(age).await;
    until("a sweep", async || database.count("quorate_changes").await <= 2).await;
    let first_after = async |revision| {
        let next = timeout(PATIENCE, state.changes("", Revision(revision)).next()).await;
        next.unwrap().unwrap().unwrap()
    };
    assert!(matches!(first_after(2).await, Watched::Changed(change) if change.key == "c"));
    assert_eq!(first_after(1).await, Watched::Gap { from: Revision(1), to: Revision(4) });
}

#[tokio::test(flavor = "multi_thread")]
async fn changes_from_a_clock_that_was_ahead_are_deleted() {
    let Some(database) = Database::start() else { return };
    let state = database.state().await;
    for key in ["a", "b", "c", "d"] {
        state.set(key, "").await.unwrap();
    }
    let ahead = "
        UPDATE quorate_commits SET at = at + interval '1 year' WHERE revision <= 2;
        INSERT INTO quorate_turns VALUES ('a', 1, now(), now() + interval '1 year')";
    database.run(ahead).await;
    until("a sweep", async || database.count("quorate_turns").await == 0).await;
    until("a trim", async || database.count("quorate_changes").await == 2).await;
}

/// The others are past half of a shorter TTL, and outnumber the rows of one scan.
#[tokio::test(flavor = "multi_thread")]
async fn a_session_expires_among_thousands_that_are_not_due_yet() {
    let Some(database) = Database::start() else { return };
    let state = database.state().await;
    let session = state.session(Duration::from_secs(7_200)).await.unwrap();
    let _code = session.keep("code", "1234").await.unwrap();
    let others = "
        INSERT INTO quorate_sessions (id, version, ttl_ms, used_at, base, data)
        SELECT 1000000 + n, version, 3600000, now() - interval '30 min', base, data
        FROM quorate_sessions, generate_series(1, 5000) AS n;
        UPDATE quorate_sessions SET used_at = now() - interval '126 min', check_at = now(),
            doubted_version = version, doubted_at = '-7 min' WHERE ttl_ms = 7200000";
    database.run(others).await;
    until("the key expires", async || state.get("code").await.unwrap().is_none()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sweep_deletes_only_locks_that_are_certainly_dead() {
    let Some(database) = Database::start() else { return };
    let client = database.connect().await;
    client.batch_execute(quorate_postgres::SETUP).await.unwrap();
    // The name says what each row stands for. All have the token 7 and a TTL of an hour.
    let rows = "
        INSERT INTO quorate_locks (name, owner, beat, beat_at, timed_token, doubted_beat, doubted_at, doubted_token, token, ttl_ms)
        SELECT name, owner, beat, now() - silent::interval, timed, doubted, now() - since::interval, 7, 7, 3600000 FROM (VALUES
            ('gone: released',                    NULL, -1, '6 min',  7,    NULL, NULL),
            ('gone: doubted a TTL ago',           'a',  3,  '130 min', 7,   3,    '61 min'),
            ('gone: silent for days',             'a',  3,  '2 days', 7,    NULL, NULL),
            ('just released',                     NULL, -1, '4 min',  7,    NULL, NULL),
            ('released by schema version 1',      NULL, 3,  '2 days', NULL, NULL, NULL),
            ('within its TTL',                    'a',  3,  '50 min', 7,    NULL, NULL),
            ('doubt: the clock may have jumped',  'a',  3,  '9 hours', 7,   NULL, NULL),
            ('doubt: only lately',                'a',  3,  '9 hours', 7,   3,    '59 min'),
            ('doubt: extended since the last',    'a',  4,  '9 hours', 7,   3,    '2 hours'),
            ('doubt: held by schema version 1',   'a',  3,  '2 days', 5,    NULL, NULL)
        ) AS rows (name, owner, beat, silent, timed, doubted, since)";
    client.batch_execute(rows).await.unwrap();
    for _ in 0..2 {
        client.batch_execute("CALL quorate_sweep_locks()").await.unwrap();
    }
    assert_eq!(database.count("quorate_locks").await, 7);
    assert_eq!(database.count("quorate_locks WHERE name LIKE 'gone%'").await, 0);
    assert_eq!(database.count("quorate_locks WHERE doubted_beat = beat").await, 4);
    let still_timed = "quorate_locks WHERE doubted_at < now() - interval '58 min'";
    assert_eq!(database.count(still_timed).await, 1, "a doubt is not renewed");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_program_that_uses_only_locks_deletes_abandoned_ones() {
    let Some(database) = Database::start() else { return };
    database.connect().await;
    let locks = || PostgresLocks::from_url(&database.address("postgres")).unwrap();
    let dead = locks();
    dead.try_lock("first", "dead", HOUR).await.unwrap().unwrap();
    let token = dead.try_lock("second", "other", HOUR).await.unwrap().unwrap();
    dead.release("second", token).await.unwrap();
    dead.try_lock("second", "dead", HOUR).await.unwrap().unwrap();
    database.run("UPDATE quorate_locks SET beat_at = beat_at - interval '30 days'").await;
    let living = locks();
    let is_swept = async || {
        living.try_lock("third", "living", HOUR).await.unwrap();
        database.count("quorate_locks").await == 1
    };
    until("a sweep", is_swept).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_of_the_schema_is_an_empty_state() {
    let Some(database) = Database::start() else { return };
    database.state().await.set("a", "").await.unwrap();
    database.run("CREATE DATABASE test").await;
    database.run_program("pg_dump", "--schema-only -Fc -f DIR/schema postgres");
    database.run_program("pg_restore", "-d test DIR/schema");
    let url = format!("postgresql://postgres@127.0.0.1:{}/test", database.0.port);
    let state = connect(&url).await.unwrap().within(PATIENCE);
    assert!(state.list("").await.unwrap().items.is_empty());
    let mut changes = state.changes("", state.seen());
    state.set("b", "").await.unwrap();
    let next = timeout(PATIENCE, changes.next()).await.unwrap();
    assert!(matches!(&next, Some(Ok(Watched::Changed(it))) if it.revision.0 == 1), "{next:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_running_process_continues_after_all_tables_were_emptied() {
    let Some(database) = Database::start() else { return };
    let counts = database.state().await.collection::<u32>("");
    let mirror = counts.mirror();
    let empty = "TRUNCATE quorate_commits, quorate_keys, quorate_changes, quorate_sessions, \
                 quorate_turns, quorate_locks, quorate_records, quorate_fences";
    for key in ["a", "b"] {
        counts.set(key, &1).await.unwrap();
        let expected = [(key.to_owned(), 1)].into();
        until("the mirror", async || mirror.list().await.unwrap() == expected).await;
        // It may lose a deadlock with a statement of the process.
        until("empty tables", async || database.connect().await.batch_execute(empty).await.is_ok())
            .await;
    }
}
