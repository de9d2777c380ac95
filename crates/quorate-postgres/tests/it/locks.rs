//! Locks over PostgreSQL alone.

use std::net::TcpListener;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use quorate_core::internal::reserved_names::{JOB_INDEX, job_lock};
use quorate_core::{BootClock, Clock as _, FencingToken, Instant, LockService as _, Unanswered};
use quorate_lock::{Jobs, check_lock_service, check_lock_service_pair, hold, repeat};
use quorate_postgres::PostgresLocks;
use quorate_tests::PATIENCE;
use tokio::task::JoinSet;
use tokio_postgres::NoTls;

use crate::clocks::without_stalls;
use crate::database::{Database, until};

async fn locks(database: &Database) -> PostgresLocks {
    let locks = PostgresLocks::connect(&database.address("postgres"), NoTls).await;
    locks.expect("the server runs")
}

#[tokio::test(flavor = "multi_thread")]
async fn postgres_is_a_lock_service() {
    let Some(database) = Database::start() else { return };
    database.connect().await;
    // The first ones create the tables at the same time.
    let (locks, other, _) = tokio::join!(locks(&database), locks(&database), locks(&database));
    assert_eq!(check_lock_service_pair(&locks, &other, "suite").await, Ok(()));
    // Jobs have a zero in the names of their locks.
    assert_eq!(check_lock_service(&locks, "\0quorate/job").await, Ok(()));
}

/// The last holder of a lock.
#[derive(Debug, Default)]
struct Last {
    ticket: FencingToken,
    since: Instant,
    /// It relies on the lock until then.
    until: Instant,
}

/// Eight processes want one lock. Some holders release it, some extend it once, and the others are silent.
///
/// With so short a TTL, a call gives up after a stall of one second. All calls are idempotent, so they are repeated.
#[tokio::test(flavor = "multi_thread")]
async fn b3_no_two_processes_rely_on_one_lock() {
    const TTL: Duration = Duration::from_millis(60);
    const LOOK_AGAIN: Duration = Duration::from_millis(5);
    let Some(database) = Database::start() else { return };
    database.connect().await;
    let last = Arc::new(Mutex::new(Last::default()));
    let mut processes = JoinSet::new();
    for process in 0..8_u64 {
        let locks = locks(&database).await;
        let last = Arc::clone(&last);
        processes.spawn(async move {
            for turn in 0..20 {
                let owner = format!("{process}/{turn}");
                let mut seen = 0;
                let (sent, ticket) = loop {
                    let sent = BootClock.now();
                    let acquired = repeat(PATIENCE, || locks.try_lock("x", &owner, TTL)).await;
                    if let Some(ticket) = acquired.expect("an answer") {
                        break (sent, ticket);
                    }
                    let changed = repeat(PATIENCE, || locks.changed("x", seen, LOOK_AGAIN)).await;
                    seen = changed.expect("an answer");
                };
                {
                    let mut last = last.lock();
                    let now = BootClock.now();
                    let until = sent + TTL * 4 / 5;
                    if now >= until {
                        // This computer is busy, and the lock may be lost already.
                        continue;
                    }
                    assert!(now >= last.until, "{last:?} still relies on the lock");
                    assert!(ticket > last.ticket, "{ticket} after {last:?}");
                    *last = Last { ticket, since: now, until };
                }
                match turn % 3 {
                    0 => {
                        last.lock().until = BootClock.now();
                        repeat(PATIENCE, || locks.release("x", ticket)).await.expect("an answer");
                    }
                    1 => {
                        // When others are about to take the lock.
                        tokio::time::sleep(TTL + Duration::from_millis(process)).await;
                        let sent = BootClock.now();
                        let extended = repeat(PATIENCE, || locks.extend("x", ticket)).await;
                        if extended.expect("an answer") {
                            let mut last = last.lock();
                            let until = sent + TTL * 4 / 5;
                            if last.ticket == ticket {
                                last.until = until;
                            } else {
                                assert!(last.since >= until, "{last:?} has an extended lock");
                            }
                        }
                    }
                    _ => {}
                }
            }
        });
    }
    processes.join_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_holder_keeps_its_lock_when_the_database_restarts() {
    let Some(mut database) = Database::start() else { return };
    database.connect().await;
    let locks = locks(&database).await;
    let sent = BootClock.now();
    let ttl = Duration::from_secs(15);
    let ticket = locks.try_lock("x", "a", ttl).await.expect("an answer").expect("a free lock");
    let (lock, keeping) = hold(locks.clone(), ("x".to_owned(), ticket), sent, ttl);
    tokio::spawn(keeping);
    database.restart();
    database.connect().await;
    let before = lock.until() + Duration::from_millis(100);
    while lock.until() < before {
        assert!(lock.until() > tokio::time::Instant::now(), "the lock is lost");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    assert_eq!(locks.holder("x").await, Ok(Some(("a".to_owned(), ticket))));
    lock.release().await.expect("an answer");
    assert_eq!(locks.holder("x").await, Ok(None));
}

/// Many calls fail at once, and the next connection must not suffer for it.
#[tokio::test(flavor = "multi_thread")]
async fn a_lost_connection_is_replaced_once() {
    let Some(database) = Database::start() else { return };
    let client = database.connect().await;
    let locks = locks(&database).await;
    // This opens the connection. Ending it halfway would be a failure to connect, after which all calls fail for 100 ms.
    assert_eq!(locks.holder("x").await, Ok(None));
    let mut callers = JoinSet::new();
    for _ in 0..100 {
        let locks = locks.clone();
        callers.spawn(async move {
            let mut failures = 0;
            for _ in 0..50 {
                failures += u32::from(locks.holder("x").await.is_err());
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
            failures
        });
    }
    let end = "SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity \
               WHERE application_name = 'quorate'";
    client.execute(end, &[]).await.expect("the server runs");
    let failures: u32 = callers.join_all().await.into_iter().sum();
    assert!(failures < 500, "{failures} of 5,000 calls failed");
    assert_eq!(locks.holder("x").await, Ok(None));
}

#[test]
fn the_second_server_is_used_if_the_first_one_is_silent() {
    without_stalls(async {
        let Some(database) = Database::start() else { return };
        database.connect().await;
        // It accepts connections, and never answers.
        let silent = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let port = silent.local_addr().expect("an address").port();
        let both = database.address("postgres").replace("host=", "host=127.0.0.1,");
        let both = both.replace("port=", &format!("port={port},"));
        let locks = PostgresLocks::connect(&both, NoTls).await.expect("the second server answers");
        assert_eq!(locks.holder("x").await, Ok(None));
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wrong_database_is_refused_with_the_reason() {
    let Some(database) = Database::start() else { return };
    database.connect().await.batch_execute("CREATE ROLE guest LOGIN").await.expect("valid SQL");
    let guest = database.address("guest");
    for (address, reason) in [
        ("port=x".to_owned(), "`host=db user=shop dbname=shop`"),
        (guest.replace("dbname=postgres", "dbname=shop"), "database \"shop\" does not exist"),
        (guest.replace("guest", "nobody"), "role \"nobody\" does not exist"),
        // It may not create tables.
        (guest, "SETUP"),
    ] {
        let refused = PostgresLocks::connect(&address, NoTls).await.expect_err("it cannot work");
        let text = refused.to_string();
        assert!(matches!(refused, Unanswered::Refused(_)) && text.contains(reason), "{text}");
    }
}

#[tokio::test]
async fn a_password_with_an_at_sign_is_not_taken_for_a_host() {
    let locks = PostgresLocks::connect_lazy("postgresql://shop:p@ssword@127.0.0.1:1/shop", NoTls);
    let error = locks.expect_err("the host has an @").to_string();
    assert!(error.contains("%40") && !error.contains("ssword@"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn programs_that_ask_only_once_take_over_from_a_dead_holder() {
    const TTL: Duration = Duration::from_millis(300);
    let Some(database) = Database::start() else { return };
    database.connect().await;
    let began = BootClock.now();
    locks(&database).await.try_lock("x", "dead", TTL).await.unwrap().unwrap();
    until("a takeover", async || {
        locks(&database).await.try_lock("x", "next", TTL).await.unwrap().is_some()
    })
    .await;
    assert!(
        BootClock.now().since(began) >= 2 * TTL,
        "one TTL to doubt the holder, and one to take over"
    );
}

/// As after the promotion of a standby that has missed the last acquisition.
#[tokio::test(flavor = "multi_thread")]
async fn lost_transactions_do_not_leave_two_holders_with_one_token() {
    let Some(database) = Database::start() else { return };
    database.connect().await;
    let old = locks(&database).await;
    let new = locks(&database).await;
    database.run("SELECT setval('quorate_tokens', 50)").await;
    let first = old.try_lock("x", "old", PATIENCE).await.unwrap().unwrap();
    database.run("DELETE FROM quorate_locks; SELECT setval('quorate_tokens', 1)").await;
    assert!(new.try_lock("x", "new", PATIENCE).await.unwrap() > Some(first));
    database.run(&format!("UPDATE quorate_locks SET token = {first}")).await;
    assert_eq!(old.extend("x", first).await, Ok(false), "the owner differs");
}

#[test]
fn a_locked_row_is_not_lost_and_delays_no_other_lock() {
    without_stalls(async {
        let Some(database) = Database::start() else { return };
        let blocker = database.connect().await;
        let locks = locks(&database).await;
        let x = locks.try_lock("x", "a", PATIENCE).await.unwrap().unwrap();
        let y = locks.try_lock("y", "a", PATIENCE).await.unwrap().unwrap();
        blocker
            .batch_execute("BEGIN; SELECT FROM quorate_locks WHERE name = 'x' FOR UPDATE")
            .await
            .unwrap();
        let extended = tokio::join!(locks.extend("x", x), locks.extend("y", y));
        assert!(matches!(extended, (Err(Unanswered::Unknown(_)), Ok(true))), "{extended:?}");
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn a_holder_that_came_and_went_is_a_change() {
    let Some(database) = Database::start() else { return };
    database.connect().await;
    let locks = locks(&database).await;
    let mut seen = 0;
    for _ in 0..2 {
        let token = locks.try_lock("x", "a", PATIENCE).await.unwrap().unwrap();
        locks.release("x", token).await.unwrap();
        let now = locks.changed("x", seen, PATIENCE).await.unwrap();
        assert_ne!(std::mem::replace(&mut seen, now), now);
    }
}

/// As the guide does after a move from a cluster, whose tokens may count microseconds.
#[tokio::test(flavor = "multi_thread")]
async fn tokens_continue_above_the_value_that_an_operator_has_set() {
    const LAST: u64 = 4_000_000_000_000_000;
    let Some(database) = Database::start() else { return };
    database.connect().await;
    let locks = locks(&database).await;
    database.run(&format!("SELECT setval('quorate_tokens', {LAST})")).await;
    assert_eq!(locks.try_lock("x", "a", PATIENCE).await, Ok(Some(FencingToken(LAST + 1))));
}

#[tokio::test(flavor = "multi_thread")]
async fn b3_the_heartbeats_of_a_primary_wait_for_the_standby_but_not_for_each_other() {
    let Some(database) = Database::start() else { return };
    database.connect().await;
    let locks = locks(&database).await;
    let name = quorate_core::internal::reserved_names::failover_primary("");
    let token = locks.try_lock(&name, "a", PATIENCE).await.unwrap().unwrap();
    database.configure("synchronous_standby_names", "missing").await;
    // Only the checkpointer makes that setting take effect.
    database.run("CHECKPOINT").await;
    let renewals = async {
        loop {
            locks.extend(&name, token).await.expect_err("the standby doesn't have it");
        }
    };
    let waiting = "pg_stat_activity WHERE wait_event = 'SyncRep' AND query LIKE '%heartbeat%'";
    tokio::select! {
        biased;
        () = renewals => {}
        () = until("two commits wait", async || database.count(waiting).await >= 2) => {}
    }
}

#[tokio::test]
async fn a_script_can_forget_the_job_of_a_dead_holder() {
    let Some(database) = Database::start() else { return };
    database.connect().await;
    let store = locks(&database).await;
    assert!(store.compare_and_swap(JOB_INDEX, 0, br#"["feed"]"#.to_vec()).await.unwrap());
    store.try_lock(&job_lock("feed"), "dead", Duration::from_millis(200)).await.unwrap().unwrap();
    until("the job is forgotten", async || {
        Jobs::new(locks(&database).await).forget("feed").await.is_ok()
    })
    .await;
    assert_eq!(store.get(JOB_INDEX).await, Ok(None));
}
