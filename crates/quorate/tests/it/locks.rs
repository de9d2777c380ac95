//! Locks and transactions of a running node.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use quorate::errors::{Failure, LockError, Rejection};
use quorate::parts::{Command, Found, LockService, Query, ReadLevel};
use quorate::state::{ConsistencyLevel, Op, Watched};
use quorate::{FencingToken, Node, State};
use quorate_kv::{Answer, Request, StateMachineOp};

use crate::common::{PATIENCE, alone, local, started_in_memory};

/// No lock expires or is renewed during a test. The tests in `tests/services` cover both, in simulated time.
const TTL: Duration = Duration::from_secs(600);

/// A cluster of one node, with its disk in memory.
pub(crate) async fn start() -> (Node, State) {
    let node = started_in_memory(alone()).await;
    let state = node.state().within(PATIENCE);
    state.set("k", "v").await.expect("a cluster of one takes a write");
    while node.status().format < 4 {
        tokio::task::yield_now().await;
    }
    (node, state)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn work_under_one_lock_never_overlaps() {
    let (_node, state) = start().await;
    let inside = Arc::new(AtomicU64::new(0));
    let done = Arc::new(AtomicU64::new(0));
    let callers = (0..8).map(|_| {
        let state = state.clone();
        let inside = inside.clone();
        let done = done.clone();
        tokio::spawn(async move {
            for _ in 0..10 {
                let work = |_| async {
                    assert_eq!(
                        inside.fetch_add(1, Ordering::SeqCst),
                        0,
                        "two callers hold the lock"
                    );
                    tokio::task::yield_now().await;
                    inside.fetch_sub(1, Ordering::SeqCst);
                    done.fetch_add(1, Ordering::SeqCst);
                };
                state.exclusively("x", work).await.expect("it gets its turn");
            }
        })
    });
    for caller in callers.collect::<Vec<_>>() {
        caller.await.expect("no panic");
    }
    assert_eq!(done.load(Ordering::SeqCst), 80);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_guard_holds_its_lock_and_gives_it_back_when_dropped() {
    let (_node, state) = start().await;
    let lock = state.lock("x", TTL).await.expect("it is free");
    let refused = state.within(Duration::from_millis(50)).lock("x", TTL).await;
    let Some(LockError::Held { owner, expires_in }) =
        refused.as_ref().unwrap_err().lock_error().cloned()
    else {
        panic!("it is held: {refused:?}")
    };
    assert!(owner.starts_with("a/") && !expires_in.is_zero(), "{owner} {expires_in:?}");
    let token = lock.token();
    drop(lock);
    let next = state.lock("x", TTL).await.expect("the guard gave it back");
    assert!(next.token() > token);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lock_without_a_guard_can_be_tried_without_waiting() {
    let (_node, state) = start().await;
    let acquire = || state.acquire_lock("x", TTL, Duration::ZERO);
    let id = acquire().await.expect("an answer").expect("it is free");
    assert_eq!(acquire().await.unwrap(), None);
    assert!(state.release_lock("x", id).await.unwrap());
    assert!(!state.release_lock("x", id).await.unwrap());
    assert!(acquire().await.expect("an answer") > Some(id));
}

/// A caller repeats a call whose answer was lost.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_owner_gets_its_lock_again_without_waiting() {
    let (_node, state) = start().await;
    let owner = state.owner("job-7");
    let acquire = || owner.acquire_lock("x", TTL, Duration::ZERO);
    let id = acquire().await.expect("an answer").expect("it is free");
    for _ in 0..50 {
        assert_eq!(acquire().await.unwrap(), Some(id));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_lock_of_an_owner_is_free_when_its_last_guard_is_released() {
    let (_node, state) = start().await;
    let owner = state.owner("job-7");
    let first = owner.lock("x", TTL).await;
    let second = owner.lock("x", TTL).await;
    let try_lock = || state.acquire_lock("x", TTL, Duration::ZERO);
    first.expect("it is free").release().await.expect("released");
    assert_eq!(try_lock().await.unwrap(), None, "the second guard holds it");
    let second = second.expect("its owner has it");
    second.state().set("k", "held").await.expect("the lock is held");
    second.release().await.expect("released");
    assert!(try_lock().await.expect("an answer").is_some());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn writes_under_a_lost_lock_are_refused() {
    let (_node, state) = start().await;
    let lock = state.lock("x", TTL).await.expect("it is free");
    let written = lock.state().set("k", "held").await.expect("the lock is held");
    assert_eq!(written.version, Some(2));
    // The node has no state machine of its own.
    let op = StateMachineOp::Apply { name: "shop".into(), command: "sell".into() };
    let refused = lock.state().write(Command { tag: None, op: Op::StateMachine(op) }).await;
    let members = vec!["a".parse().expect("a node id")];
    assert_eq!(refused.unwrap_err().failure(), Some(&Failure::StateMachineMissing { members }));
    assert!(state.release_lock("x", lock.token()).await.expect("an answer"), "somebody ends it");
    let lost = Some(&Failure::Rejected(Rejection::LockLost));
    assert_eq!(lock.state().set("k", "lost").await.unwrap_err().failure(), lost);
    assert_eq!(lock.state().delete("k").await.unwrap_err().failure(), lost);
    assert_eq!(state.get("k").await.expect("an answer").expect("it is there").value, "held");
}

/// Waits until `count` callers wait for the lock `name`.
async fn until_waiting(state: &State, name: &'static str, count: u64) {
    let query = || Query::Locks { prefix: name.into(), after: None };
    while !matches!(
        state.read(query(), ReadLevel::Local).await,
        Ok(Found::Locks { locks, .. }) if locks[0].waiters == count
    ) {
        tokio::task::yield_now().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_caller_that_loses_its_place_takes_another_one() {
    let (_node, state) = start().await;
    let held = state.lock("x", TTL).await.expect("it is free");
    let waiting = state.clone();
    let waits = tokio::spawn(async move { waiting.lock("x", TTL).await });
    until_waiting(&state, "x", 1).await;
    // Tickets are positions in the log. This removes that of the caller, as a long time without a leader does.
    for ticket in held.token().0 + 1..held.token().0 + 20 {
        state.release_lock("x", FencingToken(ticket)).await.expect("an answer");
    }
    until_waiting(&state, "x", 1).await;
    held.release().await.expect("an answer");
    let lock = tokio::time::timeout(PATIENCE, waits).await.expect("it ends").expect("no panic");
    assert!(lock.is_ok(), "{lock:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_caller_that_stops_waiting_leaves_the_queue() {
    let (_node, state) = start().await;
    let held = state.lock("x", TTL).await.expect("it is free");
    let waiting = state.clone();
    let waiter = tokio::spawn(async move { waiting.lock("x", TTL).await.map(drop) });
    tokio::time::timeout(PATIENCE, until_waiting(&state, "x", 1)).await.expect("it waits");
    waiter.abort();
    tokio::time::timeout(PATIENCE, until_waiting(&state, "x", 0)).await.expect("it has left");
    held.release().await.expect("an answer");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_caller_that_waits_at_a_stopping_node_leaves_the_queue_and_is_told() {
    let (node, state) = start().await;
    state.acquire_lock("x", TTL, PATIENCE).await.expect("an answer").expect("it is free");
    let waiting = state.clone();
    let waiter = tokio::spawn(async move { waiting.lock("x", TTL).await.map(drop) });
    tokio::time::timeout(PATIENCE, until_waiting(&state, "x", 1)).await.expect("it waits");
    let _server = state.lifecycle().delay_stop(PATIENCE);
    node.stop();
    let stopping = Some(&Failure::Stopping);
    assert_eq!(waiter.await.expect("no panic").unwrap_err().failure(), stopping);
    let query = Query::Locks { prefix: "x".into(), after: None };
    let found = state.read(query, ReadLevel::Linearizable).await.expect("an answer");
    let Found::Locks { locks, .. } = found else { panic!("{found:?}") };
    assert_eq!(locks[0].waiters, 0, "the next caller would wait for a process that is gone");
    assert_eq!(state.lock("x", TTL).await.unwrap_err().failure(), stopping);
    drop(state.lock("y", TTL).await.expect("a draining node still serves"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn names_of_quorate_itself_are_refused() {
    const NAME: &str = "\0quorate/job/count";
    let (_node, state) = start().await;
    assert_eq!(state.lock(NAME, TTL).await.unwrap_err().lock_error(), Some(&LockError::Reserved));
    let held = LockService::try_lock(&state, NAME, "job", TTL).await.expect("an answer");
    let released = state.release_lock(NAME, held.expect("it is free")).await;
    assert_eq!(released.unwrap_err().failure(), Some(&Failure::Rejected(Rejection::Reserved)));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn users_neither_list_watch_nor_write_the_keys_of_quorate_itself() {
    const RECORD: &str = "\0quorate/job/count/last";
    let (node, state) = start().await;
    let mut changes = state.changes("", state.seen());
    let put = LockService::compare_and_swap(&state, RECORD, 0, b"1".to_vec()).await;
    assert!(put.expect("jobs keep their records there"));
    state.set("\0a", "1").await.expect("a write");
    let Some(Ok(Watched::Changed(change))) = changes.next().await else { panic!("a change") };
    assert_eq!(change.key, "\0a");

    let refused = Some(&Failure::Rejected(Rejection::Reserved));
    assert_eq!(state.set(RECORD, "2").await.unwrap_err().failure(), refused);
    assert_eq!(state.delete(RECORD).await.unwrap_err().failure(), refused);
    let deleted = state
        .transaction()
        .expect("k", "x")
        .otherwise()
        .delete(RECORD)
        .commit()
        .await
        .map(|it| it.succeeded);
    assert_eq!(deleted.unwrap_err().failure(), refused);
    let command = Command { tag: None, op: Op::Delete { key: RECORD.into() } };
    let request = Request::Write { command, level: ConsistencyLevel::Quorum };
    let answer = quorate::internal::request(&node, request, PATIENCE).await;
    assert_eq!(answer, Answer::Failed(Failure::Rejected(Rejection::Reserved)));

    // One key in a page, on both sides of the record.
    for (key, more) in [("\0a", true), ("k", false)] {
        let page = state.range("", None, 1).await.expect("an answer");
        assert_eq!((&page.items[0].0[..], page.more), (key.as_bytes(), more));
        assert!(state.delete(page.items[0].0.clone()).await.expect("a listed key can be deleted"));
    }
    assert!(state.range("\0quorate/", None, 9).await.expect("an answer").items.is_empty());
    let kept = LockService::get(&state, RECORD).await.expect("an answer");
    assert_eq!(kept.expect("the record is kept").0, b"1");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_deadlock_is_refused_with_its_owners() {
    let (_node, state) = start().await;
    let a = state.owner("a");
    let b = state.owner("b");
    let _x = a.lock("x", TTL).await.expect("it is free");
    let y = b.lock("y", TTL).await.expect("it is free");
    let waits = tokio::spawn(async move { a.lock("y", TTL).await.map(drop) });
    tokio::time::timeout(PATIENCE, until_waiting(&state, "y", 1)).await.expect("`a` waits");
    let refused = b.lock("x", TTL).await.map(drop);
    let owners = vec!["b".to_owned(), "a".to_owned()];
    assert_eq!(refused.unwrap_err().lock_error(), Some(&LockError::Deadlock { owners }));
    y.release().await.expect("an answer");
    waits.await.expect("no panic").expect("the lock is free now");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_transaction_takes_effect_as_a_whole_or_not_at_all() {
    let (_node, state) = start().await;
    let sell = || state.transaction().expect("k", "v").set("k", "sold").set("order", "1");
    assert!(sell().commit().await.expect("an answer").succeeded);
    assert!(!sell().otherwise().set("refused", "1").commit().await.expect("an answer").succeeded);
    let keys = state.range("", None, 9).await.expect("an answer").items;
    let keys: Vec<_> = keys.iter().map(|(key, item)| (&key[..], item.version)).collect();
    assert_eq!(keys, [(&b"k"[..], 2), (b"order", 1), (b"refused", 1)]);
    assert!(sell().delete("order").commit().await.is_err(), "a key is changed at most once");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_shared_state_is_a_lock_service() {
    let (_node, state) = start().await;
    assert_eq!(quorate_lock::check_lock_service(&state, "suite").await, Ok(()));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_job_runs_under_its_lock_and_releases_it_before_its_node_stops() {
    let (node, state) = start().await;
    let (begin, mut begun) = tokio::sync::mpsc::channel(1);
    let job = node.state().job("count").try_run(move |lock| {
        let begin = begin.clone();
        async move {
            lock.state().set("counted", "1").await.expect("the lock is held");
            begin.send(()).await.expect("the test waits");
            lock.ends().await;
            Ok(())
        }
    });
    let job = tokio::spawn(job);
    begun.recv().await.expect("the job runs");
    assert_eq!(state.get("counted").await.expect("an answer").expect("it is there").value, "1");
    let _server = state.lifecycle().delay_stop(PATIENCE);
    node.stop();
    let job = tokio::time::timeout(PATIENCE, job).await.expect("its lock ends");
    assert_eq!(job.expect("no panic"), Ok(()));
    let holder = state.holder("\0quorate/job/count").await.expect("an answer");
    assert_eq!(holder, None, "another node could not run the job yet");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_job_without_the_shared_state_says_so() {
    let config = local("a").enable_cluster().build().expect("a whole configuration");
    let node = started_in_memory(config).await;
    let refused =
        node.state().job("x").try_run(|_| async { Ok(()) }).await.expect_err("there are no locks");
    assert!(refused.to_string().contains("state.enabled"), "{refused}");
}

/// A caller that lost its connection asks again under the same owner. The end of its first call must not
/// release the lock that the second one has.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_abandoned_call_releases_no_lock_of_a_later_call_with_its_owner() {
    let (node, state) = start().await;
    let other = state.lock("x", TTL).await.expect("it is free");
    let owner = state.owner("job-7");
    let call = || {
        let owner = owner.clone();
        tokio::spawn(async move { owner.lock("x", TTL).await })
    };
    let first = call();
    while node.stats().locks.waiters == 0 {
        tokio::task::yield_now().await;
    }
    let second = call();
    // A third caller shows that the second one has been served.
    let _ = state.within(Duration::ZERO).lock("x", TTL).await;
    first.abort();
    assert!(first.await.is_err(), "the first call was abandoned");
    other.release().await.expect("released");
    let lock = second.await.expect("no panic").expect("its turn came");
    lock.state().set("k", "held").await.expect("the lock is held");
}
