//! The scope of a job, of the primary or of a lock's block fences the writes of every handle.

use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use quorate::config::FailoverOptions;
use quorate::parts::{LockService, MemoryStore};
use quorate::{Error, ErrorKind, Failover, Lock, NodeId, State};
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};

const SECOND: Duration = Duration::from_secs(1);
const HOUR: Duration = Duration::from_secs(3600);

fn memory() -> State {
    MemoryStore::new().connect()
}

/// Ends the lock in the store, without its holder noticing.
async fn take_away(state: &State, lock: &Lock) {
    LockService::release(state, lock.name(), lock.token()).await.expect("a response");
}

fn kind<T>(result: Result<T, impl Into<Error>>) -> Result<(), ErrorKind> {
    result.map(drop).map_err(|error| error.into().kind())
}

/// The results of each kind of write.
async fn write_all(state: &State) -> Vec<Result<(), ErrorKind>> {
    let numbers = state.collection::<u32>("n/");
    vec![
        kind(state.set("raw", "1").await),
        kind(state.set_with_ttl("raw", "1", HOUR).await),
        kind(state.compare_and_swap("raw", None, None).await),
        kind(state.transaction().set("raw", "2").commit().await),
        kind(state.delete("raw").await),
        kind(numbers.set("a", &1).await),
        kind(numbers.update_or_default("b", |n| *n += 1).await),
        kind(state.transact(async |tx| tx.set(&numbers, "c", &1).await).await),
        kind(numbers.delete("a").await),
    ]
}

async fn assert_writes(state: &State, expected: Result<(), ErrorKind>) {
    assert_eq!(write_all(state).await, [expected; 9]);
}

async fn check_fence(state: &State, lock: &Lock) {
    assert_writes(state, Ok(())).await;
    take_away(state, lock).await;
    assert_writes(state, Err(ErrorKind::LockLost)).await;
    assert_eq!(state.collection::<u32>("n/").get("b").await.expect("reads work"), Some(1));

    let error = state.collection::<u32>("n/").set("a", &1).await.expect_err("it is fenced");
    assert!(error.to_string().contains("`unfenced()`"), "{error}");
    assert_writes(&state.unfenced(), Ok(())).await;
    assert_writes(&lock.state().unfenced(), Ok(())).await;
    assert_eq!(kind(state.collection::<u32>("n/").unfenced().set("a", &1).await), Ok(()));
}

#[tokio::test(start_paused = true)]
async fn a_block_fences_the_outer_handle_until_it_is_left() {
    let state = memory();
    let block = state.exclusively("a", async |lock| check_fence(&state, &lock).await);
    block.await.unwrap();
    assert_writes(&state, Ok(())).await;
}

#[tokio::test(start_paused = true)]
async fn a_job_and_the_primary_fence_the_outer_handle() {
    for is_primary in [false, true] {
        let state = memory();
        let (done, mut has_checked) = mpsc::channel(1);
        let outer = state.clone();
        let work = async move |lock: Arc<Lock>| {
            check_fence(&outer, &lock).await;
            anyhow::Ok(done.send(()).await?)
        };
        let runner = if is_primary {
            let node = NodeId::new("a").unwrap();
            let failover = Failover::start(state.clone(), node, FailoverOptions::default());
            state.runner().job(failover.unwrap(), work)
        } else {
            state.runner().job(state.job("j").attempts(1), work)
        };
        tokio::spawn(runner.run_until(std::future::pending::<()>()));
        timeout(HOUR, has_checked.recv()).await.expect("the work has passed its checks");
    }
}

#[tokio::test(start_paused = true)]
async fn each_of_two_nested_locks_fences() {
    for lost in 0..2 {
        let state = memory();
        let inner_block = async |outer: Arc<Lock>| {
            let work = async |inner: Arc<Lock>| {
                take_away(&state, [&outer, &inner][lost]).await;
                assert_writes(&state, Err(ErrorKind::LockLost)).await;
                let handle = inner.state();
                let spawned = async move { assert_writes(&handle, Err(ErrorKind::LockLost)).await };
                tokio::spawn(spawned).await.unwrap();
            };
            state.exclusively("inner", work).await.unwrap();
            kind(state.set("k", "v").await)
        };
        let after_inner = state.exclusively("outer", inner_block).await.unwrap();
        assert_eq!(after_inner, [Err(ErrorKind::LockLost), Ok(())][lost]);
    }
}

#[tokio::test(start_paused = true)]
async fn the_handle_of_a_lost_lock_stays_fenced_in_the_block_of_its_next_acquisition() {
    let state = memory();
    let old = state.exclusively("a", async |lock| lock.state()).await.unwrap();
    let block = async |_| assert_writes(&old, Err(ErrorKind::LockLost)).await;
    state.exclusively("a", block).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_lock_does_not_fence_another_state() {
    let state = memory();
    let other = memory();
    state.exclusively("a", async |_| assert_writes(&other, Ok(())).await).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_job_inherits_no_scope_from_the_block_that_runs_it() {
    let state = memory();
    let block = async |lock: Arc<Lock>| {
        take_away(&state, &lock).await;
        let (done, mut has_written) = mpsc::channel(1);
        let job = state.job("j").try_run(async |run| {
            assert_writes(&state, Ok(())).await;
            assert_writes(&run.state(), Ok(())).await;
            Ok(done.send(()).await?)
        });
        tokio::select! {
            ended = timeout(SECOND, job) => panic!("the job has not written: {ended:?}"),
            _ = has_written.recv() => {}
        }
    };
    state.exclusively("a", block).await.unwrap();
}

#[derive(Debug, Clone, Copy)]
enum End {
    Release,
    Loss,
    Interruption,
}

/// Begins `call` in a block, ends that block, and then lets another task finish the call.
async fn finish_outside(
    state: &State,
    end: End,
    call: impl Future<Output = Result<(), ErrorKind>> + Send + 'static,
) -> Result<(), ErrorKind> {
    let mut call = call.boxed();
    let block = state.exclusively("a", async |lock| {
        assert!((&mut call).now_or_never().is_none());
        match end {
            End::Release => return,
            End::Loss => take_away(state, &lock).await,
            End::Interruption => {}
        }
        std::future::pending::<()>().await;
    });
    let limit = if matches!(end, End::Loss) { HOUR } else { SECOND };
    let _ = timeout(limit, block).await;
    state.lock("a", HOUR).await.expect("the lock is free").release().await.expect("a response");
    tokio::spawn(call).await.expect("no panic")
}

#[tokio::test(start_paused = true)]
async fn a_call_keeps_the_scope_of_its_start_until_a_clean_release() {
    let refused = Err(ErrorKind::LockLost);
    for (end, expected) in
        [(End::Release, Ok(())), (End::Loss, refused), (End::Interruption, refused)]
    {
        for call in 0..4 {
            let state = memory().within(HOUR);
            let handle = state.clone();
            let write = async move {
                let numbers = handle.collection::<u32>("");
                match call {
                    0 => kind(handle.set("n", "1").await),
                    1 => kind(numbers.set("n", &1).await),
                    2 => kind(numbers.update_or_default("n", |n| *n += 1).await),
                    _ => kind(handle.transact(async |tx| tx.set(&numbers, "n", &1).await).await),
                }
            };
            assert_eq!(finish_outside(&state, end, write).await, expected, "{end:?}, call {call}");
            let stored = state.collection::<u32>("").get("n").await.unwrap();
            assert_eq!(stored, expected.ok().map(|()| 1), "{end:?}, call {call}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_call_that_began_outside_of_a_block_is_not_fenced_inside_it() {
    let state = memory();
    let numbers = state.collection::<u32>("");
    let mut update = numbers.update_or_default("n", |n| *n += 1).boxed();
    assert!((&mut update).now_or_never().is_none());
    let block = async |lock: Arc<Lock>| {
        take_away(&state, &lock).await;
        kind(update.await)
    };
    assert_eq!(state.exclusively("a", block).await.unwrap(), Ok(()));
}

#[tokio::test(start_paused = true)]
async fn only_a_job_that_ends_between_its_runs_sets_their_calls_free() {
    for (works_until_the_end, expected) in [(false, Ok(())), (true, Err(ErrorKind::LockLost))] {
        let state = memory().within(HOUR);
        let (leave_behind, mut left_behind) = mpsc::channel(1);
        let job = state.job("j").every(HOUR).until(sleep(SECOND)).try_run(async |lock| {
            let state = state.clone();
            let mut write = async move { kind(state.set("k", "v").await) }.boxed();
            assert!((&mut write).now_or_never().is_none());
            leave_behind.try_send(write).expect("there is one run");
            if works_until_the_end {
                lock.ends().await;
            }
            Ok(())
        });
        job.await.unwrap();
        assert_eq!(left_behind.recv().await.unwrap().await, expected);
    }
}

#[tokio::test(start_paused = true)]
async fn a_failed_run_keeps_only_its_own_calls_fenced() {
    let state = memory().within(HOUR);
    let (leave_behind, mut left_behind) = mpsc::channel(2);
    let job = state.job("j").every(2 * SECOND).until(sleep(SECOND * 5 / 2)).try_run(async |_| {
        let state = state.clone();
        let mut write = async move { kind(state.set("k", "v").await) }.boxed();
        assert!((&mut write).now_or_never().is_none());
        leave_behind.try_send(write).expect("there are two runs");
        if leave_behind.capacity() == 0 { Err("the second run fails".into()) } else { Ok(()) }
    });
    job.await.unwrap();
    assert_eq!(left_behind.recv().await.unwrap().await, Ok(()));
    assert_eq!(left_behind.recv().await.unwrap().await, Err(ErrorKind::LockLost));
}

#[tokio::test(start_paused = true)]
async fn a_write_under_too_many_locks_is_refused_with_advice() {
    let state = memory();
    let mut numbers = state.collection::<u32>("n/");
    let mut locks = Vec::new();
    for number in 0..129 {
        numbers.set("a", &number).await.unwrap();
        let lock = state.lock(number.to_string(), HOUR).await.unwrap();
        numbers = numbers.under(&lock);
        locks.push(lock);
    }
    let error = numbers.set("a", &0).await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Rejected);
    assert!(error.to_string().contains("129 locks fence this write"), "{error}");
}

#[tokio::test(start_paused = true)]
async fn a_transaction_in_a_scope_accepts_a_collection_under_its_lock() {
    let state = memory();
    let block = async |lock: Arc<Lock>| {
        let numbers = state.collection::<u32>("n/").under(&lock);
        kind(state.transact(async |tx| tx.set(&numbers, "a", &1).await).await)
    };
    assert_eq!(state.exclusively("a", block).await.unwrap(), Ok(()));
}

#[tokio::test(start_paused = true)]
async fn a_registration_is_fenced_by_the_scope_that_has_made_it() {
    let state = memory();
    let block = async |lock: Arc<Lock>| {
        take_away(&state, &lock).await;
        kind(state.collection::<u32>("web/").register("a", &1).await)
    };
    assert_eq!(state.exclusively("a", block).await.unwrap(), Err(ErrorKind::LockLost));
}
