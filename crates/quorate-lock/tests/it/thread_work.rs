//! Jobs whose work keeps running when its future is dropped.

use std::sync::Arc;
use std::time::Duration;

use quorate_core::internal::{JobProblem, STUCK};
use quorate_core::{BootClock, Clock as _, LockService};
use quorate_lock::internal::{JobJudge, ThreadWork, in_thread};
use quorate_lock::{Job, JobStatus, Jobs, MemoryLocks, Outcome};
use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};

use crate::faulty_store::{Call, Fault, FaultyStore};

const SECOND: Duration = Duration::from_secs(1);

/// Offers `job` with work that takes `time`, in a task that nothing cancels.
fn offer(job: Job<impl LockService + Clone + 'static>, time: Duration) -> JoinHandle<impl Sized> {
    let idle = Arc::new(Semaphore::new(1));
    let turn = Arc::clone(&idle);
    let thread = ThreadWork::new(10 * SECOND, move || {
        let idle = Arc::clone(&idle);
        Box::pin(async move { drop(idle.acquire().await) })
    });
    tokio::spawn(in_thread(job, thread).try_run(move |_| {
        let turn = Arc::clone(&turn).try_acquire_owned().unwrap();
        let thread = tokio::spawn(async move {
            sleep(time).await;
            drop(turn);
        });
        async { Ok(thread.await?) }
    }))
}

/// Offers the job in another process, and returns how long it takes until that runs it.
async fn time_until_successor(store: &MemoryLocks) -> u64 {
    let (begins, mut began) = mpsc::channel(1);
    let since = Instant::now();
    tokio::spawn(Job::new(store.clone(), "j").try_run(move |_| {
        begins.try_send(()).unwrap();
        std::future::pending()
    }));
    timeout(2_000 * SECOND, began.recv()).await.unwrap();
    since.elapsed().as_secs()
}

async fn status(store: &MemoryLocks) -> JobStatus {
    Jobs::new(store.clone()).get("j").await.unwrap()
}

#[tokio::test(start_paused = true)]
async fn the_next_attempt_waits_for_the_thread_but_not_forever() {
    // The timeout, the time of the work, and the start of the retry, which has a pause of a second.
    for (timeout, time, retry) in [(2, 30, 31), (2, 1_000, 63), (20, 1_000, 221)] {
        let store = MemoryLocks::new();
        offer(Job::new(store.clone(), "j").timeout(timeout * SECOND), time * SECOND);
        sleep(SECOND / 10).await;
        assert_eq!(time_until_successor(&store).await + 1, retry);
        let job = status(&store).await;
        assert_eq!((job.is_stuck, job.failed_attempts), (false, 1));
    }
}

#[tokio::test(start_paused = true)]
async fn a_cancelled_run_keeps_the_lock_and_is_reported_as_stuck() {
    let store = MemoryLocks::new();
    let (stop, stopped) = oneshot::channel::<()>();
    offer(Job::new(store.clone(), "j").until(stopped), 30 * SECOND);
    sleep(SECOND).await;
    Jobs::new(store.clone()).cancel("j").await.unwrap();
    sleep(2 * SECOND).await;
    assert!(!status(&store).await.is_stuck);
    sleep(2 * SECOND).await;
    let failing = JobJudge::default().judge(&[status(&store).await], BootClock.now(), 0);
    assert_eq!((failing[0].problem, failing[0].cause.as_str()), (JobProblem::Overdue, STUCK));
    // Otherwise, the holder would begin the next run itself.
    drop(stop);
    assert_eq!(time_until_successor(&store).await, 25);
    assert_eq!(status(&store).await.history[0].outcome, Outcome::Cancelled);
}

#[tokio::test(start_paused = true)]
async fn a_job_without_a_timeout_never_gives_up_on_its_thread() {
    let store = MemoryLocks::new();
    let (stop, stopped) = oneshot::channel::<()>();
    offer(Job::new(store.clone(), "j").until(stopped), 1_000 * SECOND);
    sleep(SECOND).await;
    Jobs::new(store.clone()).cancel("j").await.unwrap();
    sleep(4 * SECOND).await;
    drop(stop);
    assert_eq!(time_until_successor(&store).await, 995);
}

#[tokio::test(start_paused = true)]
async fn a_thread_that_outlasts_a_shutdown_keeps_the_lock_and_is_no_failed_attempt() {
    let store = MemoryLocks::new();
    let (stop, stopped) = oneshot::channel::<()>();
    let job = Job::new(store.clone(), "j").attempts(1).until(stopped);
    let process = offer(job, 1_000 * SECOND);
    sleep(SECOND).await;
    drop(stop);
    sleep(100 * SECOND).await;
    assert!(status(&store).await.is_stuck);
    process.abort();
    assert_eq!(time_until_successor(&store).await, 0);
    assert_eq!(status(&store).await.failed_attempts, 0);
}

#[tokio::test(start_paused = true)]
async fn a_thread_that_returns_while_its_shutdown_is_being_recorded_has_succeeded() {
    for tenths in 15..35 {
        let store = MemoryLocks::new();
        let slow = FaultyStore::new(store.clone(), |call| {
            matches!(call, Call::CompareAndSwap { .. }).then_some(Fault::LateResponse(SECOND / 4))
        });
        let job = Job::new(slow, "j").every(600 * SECOND).until(sleep(2 * SECOND));
        offer(job, SECOND * tenths / 10).await.unwrap();
        assert!(status(&store).await.last.is_some(), "{tenths}");
    }
}
