//! The conditions in the SQL that a client reaches only in a race, called directly.

use quorate_postgres::SETUP;
use tokio_postgres::error::SqlState;
use tokio_postgres::{Client, SimpleQueryMessage};

use crate::database::{Database, block, until};

/// A database in which `owner` holds the lock `x` for an hour, with the token 7 and the heartbeat 3.
async fn start() -> Option<(Database, Client)> {
    let database = Database::start()?;
    let client = database.connect().await;
    client.batch_execute(SETUP).await.expect("it is valid SQL");
    let lock = "INSERT INTO quorate_locks (name, owner, ttl_ms, token, beat, beat_at) \
                VALUES ('x', 'owner', 3600000, 7, 3, now())";
    client.batch_execute(lock).await.expect("it is valid SQL");
    Some((database, client))
}

/// The first column of each row, separated by spaces.
async fn first(client: &Client, sql: &str) -> String {
    let messages = client.simple_query(sql).await.expect(sql);
    let values = messages.iter().filter_map(|message| match message {
        SimpleQueryMessage::Row(row) => Some(row.get(0).unwrap_or("null")),
        _ => None,
    });
    values.collect::<Vec<_>>().join(" ")
}

/// Runs `sql` until it waits for a lock, and lets `blocker` run `meanwhile` and commit.
async fn race(database: &Database, sql: &str, blocker: &Client, meanwhile: &str) -> String {
    let client = database.connect().await;
    let other = async {
        until("it waits", async || database.count("pg_locks WHERE NOT granted").await > 0).await;
        blocker.batch_execute(&format!("{meanwhile}; COMMIT")).await.expect(meanwhile);
    };
    let result = async {
        match client.simple_query(sql).await {
            Ok(_) => "ok".to_owned(),
            Err(error) => error.code().expect("the server runs").code().to_owned(),
        }
    };
    tokio::join!(result, other).0
}

/// Writes the absent key `k` as the writer 1, if `lock` holds. Its result is null after a conflict.
fn commit(lock: &str) -> String {
    const REVISION: &str = "'{4611686018427387905}'";
    format!(
        "CALL quorate_commit_keys('{{k}}', '{{0}}', {lock}, '{{}}', '{{}}', '{{}}', '{{}}', \
         {REVISION}, '{{0}}', '{{k}}', '{{v}}', {REVISION}, '{{1}}', '{{null}}', '{{null}}', 1, 0)"
    )
}

const NO_LOCK: &str = "'{}', '{}'";

/// Acquires or releases the lock `x`. `number` is the token to release, or that of a holder with the `silent_beat`.
pub(crate) fn write_lock(kind: &str, owner: &str, number: &str, silent_beat: &str) -> String {
    format!(
        "CALL quorate_write_locks('{{{kind}}}', '{{x}}', '{{{owner}}}', '{{{number}}}', '{{{silent_beat}}}', \
         '{{1}}', '{{0}}', '{{0}}', '{{null}}')"
    )
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lock_is_taken_over_only_on_evidence_about_its_newest_heartbeat() {
    let Some((database, client)) = start().await else { return };
    let acquire = |token, beat| write_lock("acquire", "next", token, beat);
    let old_doubt =
        "UPDATE quorate_locks SET doubted_token = 7, doubted_beat = 2, doubted_at = '2000-01-01'";
    client.batch_execute(old_doubt).await.unwrap();
    for (token, beat) in [("7", "2"), ("6", "3"), ("null", "null")] {
        assert_eq!(first(&client, &acquire(token, beat)).await, "{f}", "{token}, {beat}");
    }
    assert_eq!(first(&client, "SELECT doubted_beat FROM quorate_locks").await, "2");

    // A heartbeat is being written during the takeover.
    let holder = database.connect().await;
    holder.batch_execute("BEGIN; UPDATE quorate_locks SET beat = 4").await.unwrap();
    assert_eq!(first(&client, &acquire("7", "3")).await, "{NULL}");
    holder.batch_execute("COMMIT").await.unwrap();
    assert_eq!(first(&client, &acquire("7", "3")).await, "{f}");
    assert_eq!(first(&client, &acquire("7", "4")).await, "{t}");
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_holder_extends_releases_and_writes_under_a_lock() {
    let Some((_database, client)) = start().await else { return };
    let heartbeat =
        |token| format!("CALL quorate_heartbeat('{{x}}', '{{{token}}}', '{{null}}', false)");
    let load = |token| {
        format!(
            "SELECT kind FROM quorate_load_keys('{{}}', '{{}}', '{{}}', '{{}}', '{{x}}', '{{{token}}}')"
        )
    };
    for (sql, expected) in [
        (heartbeat(6), "{f}"),
        (heartbeat(7), "{t}"),
        ("SELECT beat FROM quorate_locks".to_owned(), "4"),
        (load(6), ""),
        (load(7), "lock"),
        (commit("'{x}', '{6}'"), "null"),
        (commit("'{x}', '{7}'"), "0"),
        ("SELECT name FROM quorate_held('', 'z', 'x', 9)".to_owned(), ""),
        ("SELECT name FROM quorate_held('', 'z', 'w', 9)".to_owned(), "x"),
        (write_lock("release", "owner", "6", "null"), "{f}"),
        (write_lock("release", "other", "7", "null"), "{f}"),
        (write_lock("release", "owner", "7", "null"), "{t}"),
        ("SELECT name FROM quorate_held('', 'z', NULL, 9)".to_owned(), ""),
    ] {
        assert_eq!(first(&client, &sql).await, expected, "{sql}");
    }
}

/// A trigger holds the heartbeat up between its snapshot and its lock on the row.
#[tokio::test(flavor = "multi_thread")]
async fn a_heartbeat_does_not_extend_a_lock_that_has_changed_hands_since_its_snapshot() {
    let Some((database, client)) = start().await else { return };
    let trigger = "
        CREATE FUNCTION pause() RETURNS trigger LANGUAGE plpgsql AS
            $$ BEGIN PERFORM pg_advisory_xact_lock('quorate_turns'::regclass::oid::int, -2); RETURN NULL; END $$;
        CREATE TRIGGER pause BEFORE UPDATE ON quorate_locks EXECUTE FUNCTION pause()";
    client.batch_execute(trigger).await.unwrap();
    block(&client, "quorate_turns").await;
    let heartbeat = "CALL quorate_heartbeat('{x}', '{7}', '{owner}', false)";
    let takeover = "UPDATE quorate_locks SET owner = 'next', token = 8, beat = 0";
    race(&database, heartbeat, &client, takeover).await;
    assert_eq!(first(&client, "SELECT beat FROM quorate_locks").await, "0");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sweep_leaves_a_lock_whose_heartbeat_is_being_written() {
    let Some((database, client)) = start().await else { return };
    let silent = "UPDATE quorate_locks SET timed_token = 7, beat_at = '2000-01-01'";
    client.batch_execute(silent).await.unwrap();
    client.batch_execute("BEGIN; UPDATE quorate_locks SET beat_at = now()").await.unwrap();
    database.run("CALL quorate_sweep_locks()").await;
    client.batch_execute("COMMIT").await.unwrap();
    assert_eq!(database.count("quorate_locks").await, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_commit_sees_what_was_committed_while_it_waited_at_any_default_isolation() {
    let Some((database, client)) = start().await else { return };
    database.run("ALTER ROLE postgres SET default_transaction_isolation = 'repeatable read'").await;
    block(&client, "quorate_commits").await;
    let other = "INSERT INTO quorate_keys VALUES ('k', 'other', 1, 1, 1)";
    assert_eq!(race(&database, &commit(NO_LOCK), &client, other).await, "ok");
    assert_eq!(database.count("quorate_keys WHERE value = 'other'").await, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_commit_is_synchronous_whatever_the_default() {
    let Some((_database, client)) = start().await else { return };
    let trigger = "
        CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS
            $$ BEGIN NEW.value := current_setting('synchronous_commit'); RETURN NEW; END $$;
        CREATE TRIGGER note BEFORE INSERT ON quorate_keys FOR EACH ROW EXECUTE FUNCTION note();";
    client.batch_execute(trigger).await.unwrap();
    for (default, used) in [("off", "on"), ("local", "on"), ("remote_apply", "remote_apply")] {
        let reset = format!("DELETE FROM quorate_keys; SET synchronous_commit = {default}");
        client.batch_execute(&reset).await.unwrap();
        first(&client, &commit(NO_LOCK)).await;
        assert_eq!(first(&client, "SELECT encode(value, 'escape') FROM quorate_keys").await, used);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_turn_keeps_other_writers_out_until_it_ends() {
    let Some((_database, client)) = start().await else { return };
    let turn = "INSERT INTO quorate_turns VALUES ('k', 2, now(), 'infinity')";
    client.batch_execute(turn).await.unwrap();
    assert_eq!(first(&client, &commit(NO_LOCK)).await, "null");
    client.batch_execute("UPDATE quorate_turns SET until = '2000-01-01'").await.unwrap();
    assert_eq!(first(&client, &commit(NO_LOCK)).await, "0");
}

#[tokio::test(flavor = "multi_thread")]
async fn pages_begin_at_their_position_and_end_at_their_limits() {
    let Some((_database, client)) = start().await else { return };
    let rows = "
        INSERT INTO quorate_commits VALUES (0, now()), (300, now());
        INSERT INTO quorate_changes SELECT r, p, 'k', '12345' FROM generate_series(1, 3) r, generate_series(0, 1) p;
        INSERT INTO quorate_keys SELECT n::text::bytea, '1234', 1, 1, 1 FROM generate_series(1, 9) n";
    client.batch_execute(rows).await.unwrap();
    let scan = |position: &str, limits: &str| {
        format!(
            "SELECT revision || '.' || part FROM quorate_scan({position}, '{{k}}', '{{1}}', '{{}}', '{{}}', {limits}) \
             WHERE kind = 'change'"
        )
    };
    assert_eq!(first(&client, &scan("0, 1, 2", "9, 99")).await, "1.1 2.0 2.1");
    assert_eq!(first(&client, &scan("0, 0, 9", "9, 10")).await, "1.0 1.1");
    assert_eq!(first(&client, &scan("0, 0, 9", "3, 99")).await, "1.0 1.1 2.0");
    let range = "SELECT count(key) FROM quorate_range_keys('', 'z', 9, 10)";
    assert_eq!(first(&client, range).await, "3");
    assert_eq!(
        first(&client, "SELECT quorate_retains(n) FROM generate_series(256, 257) n").await,
        "t f"
    );
    let lost = "SELECT revision FROM quorate_scan(0, 0, 0, '{}', '{}', '{5}', '{1}', 1, 1) WHERE kind = 'lost'";
    assert_eq!(first(&client, lost).await, "5");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_claim_yields_to_one_that_commits_while_it_waits() {
    let Some((database, client)) = start().await else { return };
    let claim = |name| format!("CALL quorate_claim_first('{name}', 5, 'ours', 60000)");
    // The lock has no row yet, so the claim waits in its insert.
    client
        .batch_execute("BEGIN; INSERT INTO quorate_fences VALUES ('a', 6, 'ours')")
        .await
        .unwrap();
    assert_eq!(race(&database, &claim("a"), &client, "").await, "QR001");

    client.batch_execute("INSERT INTO quorate_fences VALUES ('b', 1, NULL)").await.unwrap();
    client
        .batch_execute("BEGIN; UPDATE quorate_fences SET store = 'theirs' WHERE name = 'b'")
        .await
        .unwrap();
    assert_eq!(race(&database, &claim("b"), &client, "").await, "QR002");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_holder_is_refused_while_its_successor_is_claiming() {
    let Some((database, client)) = start().await else { return };
    client.batch_execute("SELECT quorate_fence('x', 1)").await.unwrap();
    client.batch_execute("BEGIN; SELECT quorate_fence('x', 2)").await.unwrap();
    let refused = database.connect().await.batch_execute("SELECT quorate_fence('x', 1)").await;
    assert_eq!(refused.unwrap_err().code().map(|code| code.code()), Some("QR001"));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_acquisition_does_not_wait_for_a_row_that_has_appeared_since_it_looked() {
    let Some(database) = Database::start() else { return };
    database.state().await;
    let blocker = database.connect().await;
    let rival = database.connect().await;
    let caller = database.connect().await;
    let acquire = write_lock("acquire", "a", "null", "null");
    // On a slow machine, the call's lock timeout may end it before the row is there.
    until("the call returns while the row is locked", async || {
        rival.batch_execute("ROLLBACK; DELETE FROM quorate_locks").await.unwrap();
        block(&blocker, "quorate_locks").await;
        let interleave = async {
            let waiting = "SELECT FROM pg_locks WHERE NOT granted";
            while rival.query(waiting, &[]).await.unwrap().is_empty() {}
            rival
                .batch_execute("INSERT INTO quorate_locks VALUES ('x', NULL, 1, 1, -1)")
                .await
                .unwrap();
            rival.batch_execute("BEGIN; SELECT FROM quorate_locks FOR UPDATE").await.unwrap();
            blocker.batch_execute("COMMIT").await.unwrap();
            std::future::pending().await
        };
        tokio::select! {
            biased;
            called = caller.batch_execute(&acquire) => called.is_ok(),
            never = interleave => never,
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn b1_a_transaction_whose_fence_has_waited_for_a_restore_is_fenced_off() {
    let Some((database, restorer)) = start().await else { return };
    let old = database.connect().await;
    old.batch_execute("SELECT quorate_fence('x', 7)").await.unwrap();
    let replace = "BEGIN; CREATE TABLE restored (LIKE quorate_fences INCLUDING ALL); \
                   INSERT INTO restored TABLE quorate_fences; DROP TABLE quorate_fences; \
                   ALTER TABLE restored RENAME TO quorate_fences";
    restorer.batch_execute(replace).await.unwrap();
    let finish = async {
        until("the fence waits", async || database.count("pg_locks WHERE NOT granted").await == 1)
            .await;
        restorer.batch_execute("COMMIT").await
    };
    tokio::try_join!(old.batch_execute("BEGIN; SELECT quorate_fence('x', 7)"), finish).unwrap();
    database.run("SELECT quorate_claim('x', 8, NULL, 60000)").await;
    assert!(old.batch_execute("COMMIT").await.is_err());
}

#[tokio::test(flavor = "multi_thread")]
async fn the_calls_of_a_job_do_not_wait_for_locked_tables_without_limit() {
    let Some((database, restorer)) = start().await else { return };
    restorer.batch_execute("BEGIN; LOCK quorate_locks, quorate_records").await.unwrap();
    for call in [
        "SELECT quorate_read_records('{a}', '{z}')",
        "SELECT quorate_read_locks('{a}', '{z}')",
        &write_lock("acquire", "other", "null", "null"),
    ] {
        let client = database.connect().await;
        client.batch_execute("SET statement_timeout = '60s'").await.unwrap();
        let error = client.batch_execute(call).await.unwrap_err();
        assert_eq!(error.code(), Some(&SqlState::LOCK_NOT_AVAILABLE), "{call}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_commit_that_has_waited_for_a_restore_fails() {
    let Some((database, restorer)) = start().await else { return };
    let writer = database.connect().await;
    let replace = "BEGIN; LOCK quorate_keys; CREATE TABLE restored (LIKE quorate_commits INCLUDING ALL); \
                   DROP TABLE quorate_commits; ALTER TABLE restored RENAME TO quorate_commits";
    let commit = format!("CALL quorate_commit_keys({} 1, 0)", "'{}', ".repeat(16));
    // On a slow machine, the commit's lock timeout may end it first.
    until("the commit notices", async || {
        restorer.batch_execute(replace).await.unwrap();
        let finish = async {
            while database.count("pg_locks WHERE NOT granted").await == 0 {}
            restorer.batch_execute("COMMIT").await.unwrap();
            std::future::pending().await
        };
        tokio::select! {
            biased;
            committed = writer.batch_execute(&commit) => {
                committed.unwrap_err().code() == Some(&SqlState::T_R_SERIALIZATION_FAILURE)
            }
            never = finish => never,
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn tokens_that_continue_those_of_a_cluster_are_not_issued_twice_after_lost_commits() {
    let Some((_database, client)) = start().await else { return };
    let mut tokens: Vec<i64> = Vec::new();
    for _ in 0..2 {
        // An ephemeral cluster began to count at the time in microseconds, in 2020.
        client.batch_execute("SELECT setval('quorate_tokens', 1600000000000000)").await.unwrap();
        tokens.push(client.query_one("SELECT quorate_next_token()", &[]).await.unwrap().get(0));
    }
    assert!(tokens[0] < tokens[1], "{tokens:?}");
}
