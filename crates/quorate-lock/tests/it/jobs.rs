use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use quorate_core::LockService as _;
use quorate_lock::{Job, MemoryLocks};
use tokio::sync::mpsc;

use crate::clocks::in_simulated_time;

const LOCK: &str = "\0quorate/job/count";

#[test]
fn z3_a_job_runs_once_at_a_time_and_moves_to_another_task() {
    in_simulated_time(async {
        let service = MemoryLocks::new();
        let (begin, mut begun) = mpsc::channel(8);
        let running = Arc::new(AtomicU64::new(0));
        let most = Arc::new(AtomicU64::new(0));
        let mut nodes = Vec::new();
        for node in 0..3 {
            let begin = begin.clone();
            let running = running.clone();
            let most = most.clone();
            let job = Job::new(service.clone(), "count").takeover(Duration::from_millis(500));
            nodes.push(tokio::spawn(job.try_run(move |lock| {
                let begin = begin.clone();
                let running = running.clone();
                let most = most.clone();
                async move {
                    struct Leaves(Arc<AtomicU64>);
                    impl Drop for Leaves {
                        fn drop(&mut self) {
                            self.0.fetch_sub(1, Ordering::SeqCst);
                        }
                    }
                    most.fetch_max(running.fetch_add(1, Ordering::SeqCst) + 1, Ordering::SeqCst);
                    let _leaves = Leaves(running);
                    begin.send((node, lock.token())).await.unwrap();
                    std::future::pending::<()>().await;
                    Ok(())
                }
            })));
        }
        let (first, token) = begun.recv().await.unwrap();
        // The node dies.
        let dead: &tokio::task::JoinHandle<_> = &nodes[first];
        dead.abort();
        let (second, next) = begun.recv().await.unwrap();
        assert!(second != first && next > token);
        assert_eq!(most.load(Ordering::SeqCst), 1, "the job ran on two nodes at once");
        for node in nodes {
            node.abort();
        }
    });
}

#[test]
fn a_clock_that_was_ahead_delays_a_job_by_one_period() {
    in_simulated_time(async {
        let service = MemoryLocks::new();
        // The node that ran the job last had a clock in the far future.
        let last = u64::MAX.to_string().into_bytes();
        assert!(service.compare_and_swap("\0quorate/job/count/last", 0, last).await.unwrap());
        let (begin, mut begun) = mpsc::channel(8);
        let records = service.clone();
        let job =
            Job::new(service, "count").every(Duration::from_micros(200_500)).try_run(move |_| {
                let begin = begin.clone();
                let records = records.clone();
                async move {
                    let record = records.get("\0quorate/job/count/last").await.unwrap();
                    begin.send(record.expect("it was written").0).await.unwrap();
                    Ok(())
                }
            });
        let job = tokio::spawn(job);
        let mut next = async || tokio::time::timeout(Duration::from_secs(60), begun.recv()).await;
        // Until the first run the record stays: it is right if the clock of this node is behind.
        assert_eq!(next().await.expect("the job runs"), Some(u64::MAX.to_string().into_bytes()));
        assert_ne!(next().await.expect("it runs again"), Some(u64::MAX.to_string().into_bytes()));
        job.abort();
    });
}

#[test]
fn z4_a_finished_run_is_not_repeated_within_its_period() {
    in_simulated_time(async {
        let service = MemoryLocks::new();
        let (begin, mut begun) = mpsc::channel(8);
        let start = |finishes: bool| {
            let begin = begin.clone();
            let job = Job::new(service.clone(), "count")
                .every(Duration::from_secs(3600))
                .takeover(Duration::from_millis(300));
            tokio::spawn(job.try_run(move |_| {
                let begin = begin.clone();
                async move {
                    begin.send(finishes).await.unwrap();
                    if !finishes {
                        std::future::pending::<()>().await;
                    }
                    Ok(())
                }
            }))
        };
        let dies = start(false);
        assert_eq!(begun.recv().await, Some(false));
        dies.abort();
        // The first run did not end, so another node repeats it, and records its end.
        let works = start(true);
        assert_eq!(begun.recv().await, Some(true));
        while service.get("\0quorate/job/count/last").await.unwrap().is_none() {
            tokio::task::yield_now().await;
        }
        works.abort();
        let next = start(true);
        let mut seen = 0;
        while service.holder(LOCK).await.unwrap().is_none_or(|(_, ticket)| ticket.0 < 3) {
            seen = service.changed(LOCK, seen, Duration::from_millis(50)).await.unwrap();
        }
        assert!(begun.try_recv().is_err(), "the run was repeated");
        next.abort();
    });
}

#[test]
fn a_panic_ends_one_run_and_not_the_job() {
    in_simulated_time(async {
        for period in [None, Some(Duration::from_secs(3600))] {
            let (begin, mut begun) = mpsc::channel(8);
            let mut runs = 0;
            let mut job = Job::new(MemoryLocks::new(), "count");
            if let Some(period) = period {
                job = job.every(period);
            }
            let job = tokio::spawn(job.try_run(move |_| {
                runs += 1;
                let begin = begin.clone();
                let run = runs;
                async move {
                    assert!(run > 1, "a bug");
                    begin.send(run).await.unwrap();
                    Ok(())
                }
            }));
            assert_eq!(begun.recv().await, Some(2), "{period:?}");
            job.abort();
        }
    });
}
