//! One caller can't harm the others, and a dead connection is replaced in time.

use std::time::Duration;

use quorate_core::LockService as _;
use quorate_postgres::{Failure, PostgresLocks, connect};
use quorate_tests::{PATIENCE, pgbouncer_with};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::clocks::without_stalls;
use crate::database::{Database, block, until};

const HOUR: Duration = Duration::from_secs(3_600);

#[test]
fn callers_that_give_up_neither_replace_the_connection_nor_fill_it() {
    without_stalls(async {
        let Some(database) = Database::start() else { return };
        database.state().await.set("a", "1").await.unwrap();
        let proxy = database.proxy().await;
        let state = connect(&proxy.postgres_url()).await.unwrap();
        until("the sweeper connects", async || proxy.calls("quorate_sweep_sessions") > 0).await;
        proxy.traffic().request_delay = Duration::from_millis(400);

        let impatient = state.within(Duration::from_millis(300));
        for _ in 0..3 {
            assert!(impatient.get("a").await.is_err());
        }
        for _ in 0..200 {
            assert!(timeout(Duration::from_millis(2), state.list("")).await.is_err());
        }
        assert_eq!(state.within(PATIENCE).get("a").await.unwrap().unwrap().value, "1");
        assert_eq!(proxy.traffic().connections, 2, "one for reads, and one for the sweeper");
        let sent = proxy.calls("quorate_page_keys");
        assert!(sent < 20, "{sent} abandoned listings were sent");
    });
}

#[test]
fn connections_that_died_while_idle_cost_no_failed_call() {
    without_stalls(async {
        let Some(database) = Database::start() else { return };
        database.connect().await;
        let proxy = database.proxy().await;
        let state = connect(&proxy.postgres_url()).await.unwrap();
        let locks = PostgresLocks::from_url(&proxy.postgres_url()).unwrap();
        let calls = async |version: u64| {
            let (written, read, lock, swapped) = tokio::join!(
                state.set("written", ""),
                state.get("absent"),
                locks.try_lock("x", "owner", HOUR),
                locks.compare_and_swap("record", version, Vec::new()),
            );
            written.unwrap();
            assert_eq!(read.unwrap(), None);
            assert_eq!(swapped, Ok(true));
            assert!(matches!(lock, Ok(Some(_))), "{lock:?}");
        };
        calls(0).await;
        let (_, first) = locks.get("record").await.unwrap().unwrap();
        // The idle time is part of the scenario.
        sleep(Duration::from_secs(2)).await;
        proxy.forget_connections();
        calls(first).await;
        sleep(Duration::from_secs(2)).await;
        database.disconnect().await;
        calls(first + 1).await;
    });
}

#[test]
fn a_holder_replaces_a_dead_connection_before_its_lock_expires() {
    without_stalls(async {
        const TTL: Duration = Duration::from_secs(4);
        let Some(database) = Database::start() else { return };
        database.connect().await;
        let proxy = database.proxy().await;
        let locks = PostgresLocks::from_url(&proxy.postgres_url()).unwrap();
        let token = locks.try_lock("x", "owner", TTL).await.unwrap().unwrap();
        assert_eq!(locks.extend("x", token).await, Ok(true));
        proxy.forget_connections();
        assert_eq!(quorate_lock::repeat(TTL, || locks.extend("x", token)).await, Ok(true));
    });
}

/// Makes each acquisition wait, without a timeout, for the transaction that has called [`block`].
const STALL_NEW_LOCKS: &str = "
    CREATE FUNCTION stall() RETURNS trigger LANGUAGE plpgsql SET lock_timeout = 0 AS
        $$ BEGIN PERFORM pg_advisory_xact_lock('quorate_turns'::regclass::oid::int, -2); RETURN NULL; END $$;
    CREATE TRIGGER stall BEFORE INSERT ON quorate_locks EXECUTE FUNCTION stall()";

#[test]
fn a_burst_of_locks_shares_its_commits_and_delays_no_heartbeat() {
    without_stalls(async {
        let Some(database) = Database::start() else { return };
        let blocker = database.connect().await;
        let locks = PostgresLocks::from_url(&database.address("postgres")).unwrap();
        let token = locks.try_lock("held", "owner", HOUR).await.unwrap().unwrap();
        blocker.batch_execute(STALL_NEW_LOCKS).await.unwrap();
        block(&blocker, "quorate_turns").await;
        let mut burst = JoinSet::new();
        for order in 0..500 {
            let locks = locks.clone();
            burst.spawn(async move { locks.try_lock(&order.to_string(), "owner", HOUR).await });
        }
        until("the burst", async || database.count("pg_locks WHERE NOT granted").await > 0).await;
        assert_eq!(locks.extend("held", token).await, Ok(true));
        blocker.batch_execute("COMMIT").await.unwrap();
        assert!(burst.join_all().await.iter().all(|it| matches!(it, Ok(Some(_)))));
        let commits =
            database.count("(SELECT DISTINCT xmin::text FROM quorate_locks) AS commits").await;
        assert!(commits < 20, "{commits}");
    });
}

/// Otherwise each new attempt would take one more of the server's connections.
#[test]
fn a_blocked_call_fails_with_the_cause_and_frees_its_server_process() {
    without_stalls(async {
        let Some(database) = Database::start() else { return };
        let blocker = database.connect().await;
        let locks = PostgresLocks::from_url(&database.address("postgres")).unwrap();
        locks.get("record").await.unwrap();
        blocker.batch_execute("BEGIN; LOCK TABLE quorate_records").await.unwrap();
        let read = locks.get("record").await.unwrap_err();
        let write = locks.compare_and_swap("record", 0, Vec::new()).await.unwrap_err();
        for error in [read, write] {
            assert!(error.to_string().contains("Another transaction has locked"), "{error}");
        }
        assert_eq!(database.count("pg_stat_activity WHERE application_name = 'quorate'").await, 1);
    });
}

#[test]
fn writes_to_a_silent_database_name_it_as_the_cause() {
    without_stalls(async {
        let Some(database) = Database::start() else { return };
        database.connect().await;
        let proxy = database.proxy().await;
        let state =
            connect(&proxy.postgres_url()).await.unwrap().within(Duration::from_millis(500));
        proxy.traffic().forgotten = u32::MAX;
        // The second write waits behind the first.
        for key in ["a", "b"] {
            let failed = state.set(key, "").await;
            let Some(Failure::Store(text)) = failed.as_ref().unwrap_err().failure() else {
                panic!("{failed:?}")
            };
            assert!(text.contains("PostgreSQL did not respond"), "{text}");
        }
    });
}

#[test]
fn a_slow_connection_is_kept_and_a_dead_one_is_replaced() {
    without_stalls(async {
        let Some(database) = Database::start() else { return };
        database.connect().await;
        let proxy = database.proxy().await;
        let locks = PostgresLocks::from_url(&proxy.postgres_url()).unwrap();
        locks.get("record").await.unwrap();
        for delay_ms in [2_500, 1_050] {
            proxy.traffic().request_delay = Duration::from_millis(delay_ms);
            assert_eq!(timeout(PATIENCE, locks.get("record")).await, Ok(Ok(None)));
        }
        assert_eq!(proxy.calls("FROM quorate_read_records"), 3, "no read had to be repeated");
        assert_eq!(proxy.traffic().connections, 2, "the second one has lost the race");

        // After an idle time, a dead connection is noticed as quickly as ever.
        proxy.traffic().request_delay = Duration::ZERO;
        sleep(Duration::from_secs(2)).await;
        proxy.forget_connections();
        assert_eq!(timeout(Duration::from_secs(4), locks.get("record")).await, Ok(Ok(None)));
    });
}

/// The later heartbeats find the row locked by the first one.
#[test]
fn a_heartbeat_counts_although_its_commit_takes_longer_than_other_statements_may() {
    without_stalls(async {
        let Some(database) = Database::start() else { return };
        let blocker = database.connect().await;
        let locks = PostgresLocks::from_url(&database.address("postgres")).unwrap();
        let token = locks.try_lock("x", "owner", HOUR).await.unwrap().unwrap();
        let stall = STALL_NEW_LOCKS.replace(
            "BEFORE INSERT ON quorate_locks",
            "AFTER UPDATE ON quorate_locks FOR EACH ROW",
        );
        blocker.batch_execute(&stall).await.unwrap();
        block(&blocker, "quorate_turns").await;
        let commit_late = async {
            sleep(Duration::from_secs(7)).await;
            blocker.batch_execute("COMMIT").await.unwrap();
        };
        let renewal = locks.extend_within("x", token, Duration::from_secs(18));
        assert_eq!(tokio::join!(renewal, commit_late).0, Ok(true));
    });
}

#[test]
fn a_large_write_may_take_long_on_a_slow_network() {
    without_stalls(async {
        let Some(database) = Database::start() else { return };
        database.connect().await;
        let proxy = database.proxy().await;
        let state = connect(&proxy.postgres_url()).await.unwrap().within(PATIENCE);
        state.set("connected", "").await.unwrap();
        // The proxy forwards 64 KiB at a time, so this takes 6 s.
        proxy.traffic().request_delay = Duration::from_millis(380);
        state.set("large", vec![0; 1 << 20]).await.unwrap();
    });
}

/// PgBouncer 1.18 mixes up the bytes of its clients if one of them sends a statement before the last response.
#[test]
fn concurrent_large_records_stay_intact_behind_a_pooler() {
    without_stalls(async {
        let Some(database) = Database::start() else { return };
        database.state().await;
        let Some(pooler) = pgbouncer_with(database.0.port, "default_pool_size = 2") else { return };
        let url = format!("host=127.0.0.1 port={} user=postgres", pooler.port);
        let mut writers = JoinSet::new();
        for process in 0..3 {
            let locks = PostgresLocks::from_url(&url).unwrap();
            for record in 0..3 {
                writers.spawn(rewrite_record(locks.clone(), process * 3 + record));
            }
        }
        writers.join_all().await;
    });
}

async fn rewrite_record(locks: PostgresLocks, number: u8) {
    let key = number.to_string();
    let value = vec![number; 50_000];
    let mut version = 0;
    for _ in 0..40 {
        assert_eq!(locks.compare_and_swap(&key, version, value.clone()).await, Ok(true));
        let stored = locks.get(&key).await.expect("the server runs").expect("it was written");
        assert!(stored.0 == value, "record {key} is corrupt");
        version = stored.1;
    }
}

/// An error arrives before the end of its response, which only the round trip of another Sync message waits for.
#[test]
fn a_failed_statement_has_ended_before_the_next_one_is_sent() {
    const SYNC: &str = "S\0\0\0\x04";
    without_stalls(async {
        let Some(database) = Database::start() else { return };
        database.connect().await;
        let proxy = database.proxy().await;
        let locks = PostgresLocks::from_url(&proxy.postgres_url()).unwrap();
        locks.get("record").await.unwrap();
        database.run("ALTER TABLE quorate_records RENAME TO gone").await;
        let before = proxy.calls(&SYNC.repeat(2));
        assert!(locks.get("record").await.is_err());
        assert!(proxy.calls(&SYNC.repeat(2)) > before);
    });
}
