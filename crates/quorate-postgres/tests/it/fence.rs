//! The fence: a process that has lost its lock writes nothing.

use std::time::Duration;

use quorate_core::{FencingToken, Instant, LockService as _, NodeId};
use quorate_failover::Failover;
use quorate_lock::{Keeper, Lock, MemoryLocks};
use quorate_postgres::{
    Claim as _, FENCE, Fence as _, FenceError, PostgresLocks, SETUP, arguments,
};
use quorate_tests::PATIENCE;
use tokio::sync::{mpsc, oneshot};
use tokio_postgres::{Client, NoTls};

use crate::database::{Database, lasting_primary};

/// The lock of a job, as the holder with `token` sees it: it does not know whether there is a later one.
fn lock(token: u64) -> (Lock<MemoryLocks>, Keeper) {
    let name = "\0quorate/job/payroll".to_owned();
    Lock::new(MemoryLocks::new(), name, FencingToken(token), Instant::FAR)
}

/// A database with the fence and the table `writes`.
async fn start() -> Option<Database> {
    let database = Database::start()?;
    let client = database.connect().await;
    client.batch_execute(SETUP).await.expect("it is valid SQL");
    client.batch_execute(SETUP).await.expect("it may run again");
    let table = "CREATE TABLE writes (token bigint, seen bigint)";
    client.batch_execute(table).await.expect("it is valid SQL");
    Some(database)
}

/// Writes in a fenced transaction how many writes of earlier holders it sees. Pauses before the commit.
async fn write(client: &mut Client, token: u64, pause: Duration) -> Result<(), FenceError> {
    let (lock, _keeper) = lock(token);
    let transaction = client.transaction().await?;
    lock.fence(&transaction).await?;
    let token = i64::try_from(token).expect("a small number");
    let text = "INSERT INTO writes SELECT $1, count(*) FROM writes WHERE token < $1";
    transaction.execute(text, &[&token]).await?;
    tokio::time::sleep(pause).await;
    Ok(transaction.commit().await?)
}

#[tokio::test(flavor = "multi_thread")]
async fn b1_an_old_holder_writes_nothing_after_a_later_one() {
    let Some(database) = start().await else { return };
    let mut old = database.connect().await;
    let mut new = database.connect().await;
    write(&mut old, 7, Duration::ZERO).await.expect("it holds the lock");
    write(&mut old, 7, Duration::ZERO).await.expect("it holds the lock");
    write(&mut new, 9, Duration::ZERO).await.expect("it has got the lock");
    let refused = write(&mut old, 7, Duration::ZERO).await;
    assert!(matches!(refused, Err(FenceError::Lost)), "{refused:?}");
    write(&mut new, 9, Duration::ZERO).await.expect("it still holds the lock");
}

#[tokio::test(flavor = "multi_thread")]
async fn b2_a_holder_that_stands_still_in_a_transaction_blocks_no_later_one() {
    let Some(database) = start().await else { return };
    let mut old = database.connect().await;
    let mut new = database.connect().await;
    write(&mut old, 7, Duration::ZERO).await.expect("it holds the lock");
    let (lock, _keeper) = lock(7);
    let stuck = old.transaction().await.expect("the server runs");
    lock.fence(&stuck).await.expect("it holds the lock");
    stuck.execute("INSERT INTO writes VALUES (7, -1)", &[]).await.expect("it holds the lock");
    let written = tokio::time::timeout(PATIENCE, write(&mut new, 9, Duration::ZERO)).await;
    written.expect("it does not wait").expect("it has got the lock");
    stuck.commit().await.expect_err("its connection has ended");
    let late = new.query("SELECT FROM writes WHERE seen = -1", &[]).await.expect("the server runs");
    assert!(late.is_empty());
}

/// The tokens of `PostgresLocks` count microseconds, so their low bits say nothing about their order.
#[tokio::test(flavor = "multi_thread")]
async fn b2_a_holder_that_stands_still_in_its_first_transaction_blocks_no_much_later_one() {
    let Some(database) = start().await else { return };
    let mut new = database.connect().await;
    let mut token = 1_800_000_000_000_000;
    for minutes in [1, 20, 40] {
        let mut old = database.connect().await;
        let stuck = old.transaction().await.unwrap();
        lock(token).0.fence(&stuck).await.unwrap();
        token += minutes * 60_000_000;
        write(&mut new, token, Duration::ZERO).await.expect("it has got the lock");
        stuck.commit().await.expect_err("its connection has ended");
        token += 1;
    }
}

/// The transaction that has the row is none of a holder, so the new one cannot end it.
#[tokio::test(flavor = "multi_thread")]
async fn b2_a_new_holder_waits_for_its_row() {
    let Some(database) = start().await else { return };
    let mut other = database.connect().await;
    let mut new = database.connect().await;
    write(&mut new, 7, Duration::ZERO).await.expect("it holds the lock");
    let row = other.transaction().await.expect("the server runs");
    row.execute("SELECT FROM quorate_fences FOR UPDATE", &[]).await.expect("the row is free");
    let mut writing = tokio::spawn(async move { write(&mut new, 9, Duration::ZERO).await });
    // Longer than one attempt.
    let waits = tokio::time::timeout(Duration::from_millis(1_500), &mut writing).await;
    assert!(waits.is_err(), "{waits:?}");
    row.rollback().await.expect("the server runs");
    let written = tokio::time::timeout(PATIENCE, writing).await.expect("the row is free again");
    written.expect("no panic").expect("it has got the lock");
}

fn lock_of(store: &MemoryLocks, token: u64) -> Lock<MemoryLocks> {
    Lock::new(store.clone(), "x".to_owned(), FencingToken(token), Instant::FAR).0
}

#[tokio::test(flavor = "multi_thread")]
async fn b1_a_claim_shuts_out_an_older_snapshot_at_every_isolation_level() {
    let Some(database) = start().await else { return };
    let store = MemoryLocks::new();
    let old = database.connect().await;
    let new = database.connect().await;
    for (token, level) in [(1, "READ COMMITTED"), (3, "REPEATABLE READ"), (5, "SERIALIZABLE")] {
        lock_of(&store, token).claim(&old).await.unwrap();
        let fence = format!("SELECT quorate_fence('x', {token})");
        old.batch_execute(&format!("BEGIN ISOLATION LEVEL {level}; {fence}; COMMIT"))
            .await
            .unwrap();
        old.batch_execute(&format!("BEGIN ISOLATION LEVEL {level}; TABLE writes")).await.unwrap();
        lock_of(&store, token + 1).claim(&new).await.unwrap();
        let code =
            old.batch_execute(&fence).await.expect_err(level).code().map(|it| it.code().to_owned());
        assert_eq!(code.as_deref(), Some(if token == 1 { "QR001" } else { "40001" }));
        old.batch_execute("ROLLBACK").await.unwrap();
    }
    assert!(matches!(lock_of(&store, 5).claim(&old).await, Err(FenceError::Lost)));
    assert!(matches!(
        lock_of(&MemoryLocks::new(), 9).claim(&old).await,
        Err(FenceError::OtherStore)
    ));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_holder_may_have_two_open_transactions_once_it_has_claimed() {
    let Some(database) = start().await else { return };
    let lock = lock_of(&MemoryLocks::new(), 1);
    let mut one = database.connect().await;
    let mut other = database.connect().await;
    for is_claimed in [false, true] {
        if is_claimed {
            lock.claim(&one).await.unwrap();
        }
        let long = one.transaction().await.unwrap();
        let short = other.transaction().await.unwrap();
        lock.fence(&long).await.unwrap();
        match lock.fence(&short).await {
            Err(FenceError::Blocked(text)) => {
                assert!(!is_claimed && text.contains("claim the lock"), "{text}");
            }
            result => assert!(is_claimed && result.is_ok(), "{result:?}"),
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn b1_a_job_is_claimed_when_it_is_acquired_and_only_in_its_own_schema() {
    let Some(database) = Database::start() else { return };
    database.run("CREATE SCHEMA a; CREATE SCHEMA b").await;
    let name = "\0quorate/job/report";
    let mut tenants = Vec::new();
    for schema in ["b", "a"] {
        let address = format!("{} options=-csearch_path={schema}", database.address("postgres"));
        let locks = PostgresLocks::from_url(&address).unwrap();
        let client = database.connect().await;
        let token = locks.try_lock(name, "old", PATIENCE).await.unwrap().unwrap();
        client
            .batch_execute(&format!(
                r"BEGIN; SELECT {schema}.quorate_fence('\0quorate/job/report', {token})"
            ))
            .await
            .unwrap();
        tenants.push((locks, token, client));
    }
    let (locks, token, stalled) = &tenants[1];
    locks.release(name, *token).await.unwrap();
    locks.try_lock(name, "new", PATIENCE).await.unwrap().unwrap();
    stalled.batch_execute("COMMIT").await.expect_err("its connection has ended");
    tenants[0].2.batch_execute("COMMIT").await.expect("the other tenant is not touched");
    database.run("UPDATE a.quorate_fences SET store = 'another'").await;
    let refused = locks
        .try_lock(name, "new", PATIENCE)
        .await
        .expect_err("the other store may still be running");
    assert!(refused.to_string().contains("another store"), "{refused}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_primary_writes_in_fenced_transactions() {
    let Some(database) = start().await else { return };
    let locks = PostgresLocks::connect(&database.address("postgres"), NoTls).await;
    let node = NodeId::new("a").expect("a name");
    let failover = Failover::start(locks.expect("the server runs"), node, lasting_primary());
    let primary = failover.expect("a valid policy").primary().await.expect("the role");
    let mut client = database.connect().await;
    let transaction = client.transaction().await.expect("the server runs");
    primary.fence(&transaction).await.expect("it has the role");
    transaction.commit().await.expect("it has the role");
    let (name, token) = arguments(&primary);
    let refused = client.execute(FENCE, &[&name, &(token - 1)]).await.map_err(FenceError::from);
    assert!(matches!(refused, Err(FenceError::Lost)), "{refused:?}");
}

/// Each holder writes on until the database refuses it, and some stand still inside of a transaction. The next holder
/// begins as soon as this one has written once.
#[tokio::test(flavor = "multi_thread")]
async fn b1_of_a_thousand_holders_none_writes_after_its_successor() {
    const HOLDERS: u64 = 1_000;
    let Some(database) = start().await else { return };
    let (free, mut clients) = mpsc::channel(8);
    for _ in 0..8 {
        free.send(database.connect().await).await.expect("there is room");
    }
    for token in 1..=HOLDERS {
        let mut client = clients.recv().await.expect("the holders return them");
        if client.is_closed() {
            client = database.connect().await;
        }
        let (written, has_written) = oneshot::channel();
        let free = free.clone();
        tokio::spawn(async move {
            let first = write(&mut client, token, Duration::ZERO).await;
            let _ = written.send(first);
            let pause = Duration::from_millis(token * 7 % 5);
            while token < HOLDERS && write(&mut client, token, pause).await.is_ok() {}
            let _ = free.send(client).await;
        });
        has_written.await.expect("no panic").expect("it is the newest holder");
    }
    for _ in 0..8 {
        clients.recv().await.expect("all holders end");
    }
    let client = database.connect().await;
    let count = async |text: &str| {
        client.query_one(text, &[]).await.expect("the server runs").get::<_, i64>(0)
    };
    assert_eq!(count("SELECT count(DISTINCT token) FROM writes").await, HOLDERS as i64);
    // Each write stored how many writes of earlier holders it saw. Those holders may have added none since.
    let late = "SELECT count(*) FROM writes AS own WHERE seen <> \
                (SELECT count(*) FROM writes WHERE token < own.token)";
    assert_eq!(count(late).await, 0, "a holder wrote after its successor");
}

#[tokio::test(flavor = "multi_thread")]
async fn b2_a_claim_ends_another_role_s_transaction_only_if_it_may() {
    let Some(database) = start().await else { return };
    database
        .run(
            "CREATE ROLE old LOGIN; CREATE ROLE new LOGIN; GRANT ALL ON quorate_fences TO old, new",
        )
        .await;
    let connect = async |role| {
        let (client, connection) =
            tokio_postgres::connect(&database.address(role), NoTls).await.unwrap();
        tokio::spawn(connection);
        client
    };
    let store = MemoryLocks::new();
    let stalled = connect("old").await;
    lock_of(&store, 1).claim(&stalled).await.unwrap();
    stalled.batch_execute("BEGIN; SELECT quorate_fence('x', 1)").await.unwrap();
    for (change, user, is_blocked) in [
        ("SELECT", "new", true),
        ("GRANT pg_signal_backend TO new", "new options='-c quorate.old_holder=wait'", true),
        ("ALTER ROLE new SET quorate.old_holder = 'wait'", "new", true),
        ("ALTER ROLE new RESET ALL", "new", false),
    ] {
        database.run(change).await;
        match lock_of(&store, 2).claim(&connect(user).await).await {
            Err(FenceError::Blocked(text)) => {
                assert!(is_blocked && text.contains("the role old"), "{change}: {text}");
            }
            claimed => assert!(!is_blocked && claimed.is_ok(), "{change}: {claimed:?}"),
        }
    }
    stalled.batch_execute("COMMIT").await.expect_err("its connection has ended");
}

#[tokio::test(flavor = "multi_thread")]
async fn b1_a_claim_shuts_out_an_open_transaction_even_if_triggers_are_off() {
    let Some(database) = start().await else { return };
    let store = MemoryLocks::new();
    let old = database.connect().await;
    let new = database.connect().await;
    lock_of(&store, 1).claim(&old).await.unwrap();
    old.batch_execute("BEGIN; SELECT quorate_fence('x', 1)").await.unwrap();
    new.batch_execute("SET session_replication_role = replica").await.unwrap();
    lock_of(&store, 2).claim(&new).await.unwrap();
    old.batch_execute("COMMIT").await.expect_err("its connection has ended");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_claim_after_a_fence_with_the_same_token_records_its_store() {
    let Some(database) = start().await else { return };
    let client = database.connect().await;
    let open = database.connect().await;
    database.run("SELECT quorate_fence('x', 5)").await;
    open.batch_execute("BEGIN; SELECT quorate_fence('x', 5)").await.unwrap();
    lock_of(&MemoryLocks::new(), 5).claim(&client).await.unwrap();
    open.batch_execute("COMMIT").await.expect("the holder's own transaction continues");
    let refused = lock_of(&MemoryLocks::new(), 9).claim(&client).await;
    assert!(matches!(refused, Err(FenceError::OtherStore)), "{refused:?}");
}
