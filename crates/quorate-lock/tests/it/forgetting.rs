//! `Jobs::forget` removes everything of a job that nobody offers, and nothing of any other.

use std::future::{pending, ready};
use std::time::Duration;

use futures_util::future::join_all;
use quorate_core::LockService as _;
use quorate_core::internal::reserved_names::{self, JOB_INDEX};
use quorate_lock::internal::JobKeeper;
use quorate_lock::{Job, JobError, Jobs, MemoryLocks, Spread};
use tokio::time::sleep;

use crate::faulty_store::{Call, Fault, FaultyStore};

const SECOND: Duration = Duration::from_secs(1);

async fn run_briefly(job: Job<MemoryLocks>) {
    job.until(sleep(SECOND)).try_run(|_| ready(Ok(()))).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_forgotten_job_leaves_no_key() {
    let store = MemoryLocks::new();
    run_briefly(Job::new(store.clone(), "report").every(60 * SECOND)).await;
    let jobs = Jobs::new(store.clone());
    jobs.pause("report").await.unwrap();
    let keys = [
        "\0quorate/job/report/runs",
        "\0quorate/job/report/last",
        "\0quorate/job/report\0commands",
        JOB_INDEX,
    ];
    let exist =
        async || join_all(keys.map(async |key| store.get(key).await.unwrap().is_some())).await;
    assert_eq!(exist().await, [true; 4]);
    jobs.forget("report").await.unwrap();
    assert_eq!(exist().await, [false; 4]);
}

#[tokio::test(start_paused = true)]
async fn a_job_is_not_forgotten_in_the_gap_of_a_handover_even_if_the_next_gap_follows() {
    let store = MemoryLocks::new();
    run_briefly(Job::new(store.clone(), "feed")).await;
    let jobs = Jobs::new(store.clone());
    let next_holder = async {
        sleep(6 * SECOND).await;
        run_briefly(Job::new(store.clone(), "feed")).await;
    };
    let (forgotten, ()) = tokio::join!(jobs.forget("feed"), next_holder);
    assert_eq!(forgotten, Err(JobError::Offered("feed".to_owned())));
    assert!(store.get(&reserved_names::job_record("feed")).await.unwrap().is_some());
}

#[tokio::test(start_paused = true)]
async fn hundreds_of_jobs_are_forgotten_at_once() {
    let store = MemoryLocks::new();
    let spread = Spread::new(store.clone(), "shards");
    let names = Vec::from_iter((0..300).map(|number| number.to_string()));
    join_all(names.iter().map(|name| run_briefly(spread.job(name)))).await;
    let jobs = Jobs::new(FaultyStore::new(store, |_| Some(Fault::LateRequest(SECOND / 20))));
    assert_eq!(join_all(names.iter().map(|name| jobs.forget(name))).await, vec![Ok(()); 300]);
    assert_eq!(jobs.list().await.unwrap(), []);
}

#[tokio::test(start_paused = true)]
async fn a_job_that_is_offered_while_it_is_being_forgotten_is_listed_again() {
    let store = MemoryLocks::new();
    run_briefly(Job::new(store.clone(), "feed")).await;
    let offers_meanwhile = async {
        tokio::spawn(Job::new(store.clone(), "feed").try_run(|_| pending()));
        sleep(SECOND).await;
        Ok(true)
    };
    let jobs = Jobs::new(store.clone());
    assert_eq!(JobKeeper::new(jobs.clone()).forget_if("feed", offers_meanwhile).await, Ok(true));
    sleep(SECOND).await;
    assert_eq!(jobs.list().await.unwrap().len(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_caller_that_has_lost_the_lock_deletes_nothing_of_the_next_holder() {
    let store = MemoryLocks::new();
    run_briefly(Job::new(store.clone(), "feed")).await;
    let loses_lock = async {
        let lock = reserved_names::job_lock("feed");
        let (_, token) = store.holder(&lock).await?.unwrap();
        store.release(&lock, token).await?;
        run_briefly(Job::new(store.clone(), "feed")).await;
        Ok(true)
    };
    let jobs = Jobs::new(store.clone());
    assert_eq!(JobKeeper::new(jobs.clone()).forget_if("feed", loses_lock).await, Ok(false));
    assert!(store.get(&reserved_names::job_record("feed")).await.unwrap().is_some());
}

#[tokio::test(start_paused = true)]
async fn a_call_whose_delete_has_no_response_can_be_repeated() {
    let store = MemoryLocks::new();
    run_briefly(Job::new(store.clone(), "feed")).await;
    let lost = Fault::LosesResponse(quorate_core::Unanswered::Unknown("no response".to_owned()));
    let lossy = FaultyStore::new(store.clone(), move |call| {
        (call == Call::CompareAndDelete).then(|| lost.clone())
    });
    assert!(matches!(Jobs::new(lossy).forget("feed").await, Err(JobError::Unanswered(_))));
    assert_eq!(Jobs::new(store).forget("feed").await, Ok(()));
}
