//! Callers that wait for one lock take turns, and callers that share a commit don't harm each other.

use std::time::Duration;

use futures_util::future::join_all;
use parking_lot::Mutex;
use quorate_core::{LockService as _, Unanswered, entropy};
use quorate_postgres::{LockError, PostgresLocks};

use crate::clocks::without_stalls;
use crate::database::{Database, until};

const HOUR: Duration = Duration::from_secs(3_600);

#[tokio::test(flavor = "multi_thread")]
async fn a_holder_that_returns_at_once_lets_a_waiting_process_go_first() {
    let Some(database) = Database::start() else { return };
    let greedy = database.state().await;
    let other = database.state().await;
    // A stalled machine must not end a turn.
    let long_turns = "CREATE OR REPLACE FUNCTION quorate_turn_lasts(until timestamptz) RETURNS boolean \
                      LANGUAGE sql AS 'SELECT true'";
    database.run(long_turns).await;
    let turns = async |count| {
        until("the turns", async || database.count("quorate_turns").await == count).await;
    };
    let wait = || {
        let other = other.clone();
        tokio::spawn(async move { other.lock("stock", HOUR).await })
    };
    for _ in 0..5 {
        let lock = greedy.lock("stock", HOUR).await.unwrap();
        let waiter = wait();
        turns(1).await;
        lock.release().await.unwrap();
        let again = greedy.within(Duration::ZERO).lock("stock", HOUR).await;
        assert!(
            again
                .as_ref()
                .is_err_and(|error| matches!(error.lock_error(), Some(LockError::Held { .. }))),
            "{again:?}"
        );
        waiter.await.unwrap().unwrap().release().await.unwrap();
    }

    let _lock = greedy.lock("stock", HOUR).await.unwrap();
    let cancelled = wait();
    turns(1).await;
    cancelled.abort();
    turns(0).await;
}

#[tokio::test]
async fn the_turn_belongs_to_the_longest_wait_and_ends_without_a_refresh() {
    let Some(database) = Database::start() else { return };
    let lock = database.state().await.lock("x", HOUR).await.unwrap();
    let client = database.connect().await;
    let attempt = async |owner: &str, waited_ms: u32, column: &str| {
        let call = format!(
            "CALL quorate_write_locks('{{acquire}}', '{{x}}', '{{{owner}}}', '{{null}}', '{{null}}', '{{1}}', \
             '{{{waited_ms}}}', '{{59000}}', '{{null}}')"
        );
        client.query_one(&call, &[]).await.unwrap().get::<_, Vec<bool>>(column)[0]
    };
    assert!(attempt("second", 200_000, "turns").await);
    assert!(!attempt("third", 100_000, "turns").await);
    assert!(attempt("first", 300_000, "turns").await);
    lock.release().await.unwrap();
    assert!(!attempt("second", 200_000, "written").await);
    database.run("UPDATE quorate_turns SET until = now()").await;
    assert!(attempt("second", 200_000, "written").await);
}

#[tokio::test]
async fn the_callers_of_one_process_get_a_lock_in_the_order_of_their_calls() {
    let Some(database) = Database::start() else { return };
    let state = database.state().await;
    let order = Mutex::new(Vec::new());
    let take = async |caller| {
        let lock = state.lock("stock", HOUR).await.unwrap();
        order.lock().push(caller);
        lock.release().await.unwrap();
    };
    let twice = async |caller| {
        take(caller).await;
        take(caller + 20).await;
    };
    join_all((0..20).map(twice)).await;
    assert_eq!(order.into_inner(), Vec::from_iter(0..40));
}

#[test]
fn a_refused_or_blocked_write_does_not_fail_the_others_in_its_batch() {
    without_stalls(async {
        let Some(database) = Database::start() else { return };
        let blocker = database.connect().await;
        let locks = PostgresLocks::from_url(&database.address("postgres")).unwrap();
        let held = locks.try_lock("held", "a", HOUR).await.unwrap().unwrap();
        locks.compare_and_swap("record", 0, Vec::new()).await.unwrap();
        let (_, version) = locks.get("record").await.unwrap().unwrap();
        blocker
            .batch_execute("BEGIN; SELECT FROM quorate_locks, quorate_records FOR UPDATE")
            .await
            .unwrap();
        let too_long: String = (0..1_000).map(|_| entropy().to_string()).collect();
        let (refused, released, swapped, acquired) = tokio::join!(
            locks.try_lock(&too_long, "a", HOUR),
            locks.release("held", held),
            locks.compare_and_swap("record", version, Vec::new()),
            locks.try_lock("free", "a", HOUR),
        );
        assert!(matches!(refused, Err(Unanswered::Refused(_))), "{refused:?}");
        for error in [released.unwrap_err(), swapped.unwrap_err()] {
            assert!(error.to_string().contains("Another transaction has locked"), "{error}");
        }
        assert!(matches!(acquired, Ok(Some(_))), "{acquired:?}");
    });
}
