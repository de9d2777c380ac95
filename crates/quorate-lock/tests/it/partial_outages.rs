//! Jobs over a store that fails some calls and serves the others.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use quorate_core::{LockService as _, Unanswered, reserved_names};
use quorate_lock::{Job, Jobs, MemoryLocks};
use tokio::time::{sleep, timeout};

use crate::clocks::in_simulated_time;
use crate::faulty_store::FaultyStore;

const SECOND: Duration = Duration::from_secs(1);

#[test]
fn a_standby_takes_over_although_every_wait_fails() {
    for error in [Unanswered::Unknown, Unanswered::Refused] {
        in_simulated_time(async {
            let locks = MemoryLocks::new();
            let lock = reserved_names::job_lock("import");
            locks.try_lock(&lock, "dead", 10 * SECOND).await.unwrap().unwrap();
            let result_of_waits = Some(Err(error("no watches".to_owned())));
            let store = FaultyStore { result_of_waits, ..FaultyStore::new(locks) };
            let (report, mut runs) = tokio::sync::mpsc::channel(1);
            tokio::spawn(Job::new(store, "import").run(move |_| {
                report.try_send(()).unwrap();
                pending()
            }));
            assert_eq!(timeout(14 * SECOND, runs.recv()).await, Ok(Some(())));
        });
    }
}

#[test]
fn a_job_whose_keys_are_too_long_does_not_hide_the_others() {
    in_simulated_time(async {
        let long = "x".repeat(200);
        let key_max = reserved_names::job_lock(&long).len();
        let store = FaultyStore { key_max, ..FaultyStore::new(MemoryLocks::new()) };
        for name in ["import", &long] {
            tokio::spawn(Job::new(store.clone(), name).run(|_| pending()));
        }
        sleep(SECOND).await;
        let jobs = Jobs::new(store);
        assert_eq!(jobs.list().await.unwrap().len(), 2);
        assert!(jobs.get(&long).await.unwrap_err().to_string().contains("too long"));
    });
}

#[test]
fn a_job_that_has_lost_its_lock_stops_at_once_although_it_is_not_registered_yet() {
    in_simulated_time(async {
        let locks = MemoryLocks::new();
        let store = FaultyStore { writes_left: Arc::default(), ..FaultyStore::new(locks.clone()) };
        let job = Job::new(store, "import").finish_within(600 * SECOND).until(sleep(2 * SECOND));
        let running = tokio::spawn(job.run(|_| pending()));
        sleep(SECOND).await;
        let lock = reserved_names::job_lock("import");
        let (_, token) = locks.holder(&lock).await.unwrap().unwrap();
        locks.release(&lock, token).await.unwrap();
        assert!(timeout(30 * SECOND, running).await.is_ok());
    });
}
