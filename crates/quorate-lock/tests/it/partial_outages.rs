//! Jobs over a store that fails some calls and serves the others.

use std::cell::{Cell, RefCell};
use std::future::{pending, ready};
use std::time::Duration;

use quorate_core::internal::reserved_names;
use quorate_core::{BootClock, Clock as _, Lease, LockService as _, Unanswered};
use quorate_lock::{Job, Jobs, MemoryLocks, renew};
use tokio::time::{sleep, timeout};

use crate::clocks::in_simulated_time;
use crate::faulty_store::{Call, Fault, FaultyStore};

const SECOND: Duration = Duration::from_secs(1);

#[test]
fn a_standby_takes_over_although_every_wait_fails() {
    for error in [Unanswered::Unknown, Unanswered::Refused] {
        in_simulated_time(async {
            let locks = MemoryLocks::new();
            let lock = reserved_names::job_lock("import");
            locks.try_lock(&lock, "dead", 10 * SECOND).await.unwrap().unwrap();
            let fault = Fault::FailsAfter(SECOND, error("no watches".to_owned()));
            let store =
                FaultyStore::new(locks, move |call| (call == Call::Changed).then(|| fault.clone()));
            let (report, mut runs) = tokio::sync::mpsc::channel(1);
            tokio::spawn(Job::new(store, "import").try_run(move |_| {
                report.try_send(()).unwrap();
                pending()
            }));
            assert_eq!(timeout(14 * SECOND, runs.recv()).await, Ok(Some(())));
        });
    }
}

/// A store that refuses to read keys of more than `key_max` bytes.
fn with_short_keys(locks: MemoryLocks, key_max: usize) -> FaultyStore {
    let refusal = || Fault::Fails(Unanswered::Refused("the key is too long".to_owned()));
    FaultyStore::new(locks, move |call| {
        matches!(call, Call::Get { key } if key.len() > key_max).then(refusal)
    })
}

#[test]
fn a_job_whose_keys_are_too_long_does_not_hide_the_others() {
    in_simulated_time(async {
        let long = "x".repeat(200);
        let key_max = reserved_names::job_lock(&long).len();
        let locks = MemoryLocks::new();
        for name in ["import", &long] {
            tokio::spawn(Job::new(locks.clone(), name).try_run(|_| pending()));
        }
        sleep(SECOND).await;
        let jobs = Jobs::new(with_short_keys(locks, key_max));
        assert_eq!(jobs.list().await.unwrap().len(), 2);
        assert!(jobs.get(&long).await.unwrap_err().to_string().contains("too long"));
    });
}

#[test]
fn a_job_is_refused_if_its_name_fits_the_lock_but_not_all_keys() {
    in_simulated_time(async {
        let key_max = reserved_names::job_record("import").len();
        let store = with_short_keys(MemoryLocks::new(), key_max);
        let ended = timeout(60 * SECOND, Job::new(store, "import").try_run(|_| pending())).await;
        assert!(ended.unwrap().unwrap_err().to_string().contains("too long"));
    });
}

#[test]
fn a_job_that_cannot_be_listed_takes_no_lock_and_stops_at_once() {
    in_simulated_time(async {
        let locks = MemoryLocks::new();
        let store = FaultyStore::new(locks.clone(), |call| {
            matches!(call, Call::CompareAndSwap { .. }).then_some(Fault::Hangs)
        });
        let job = Job::new(store, "import").finish_within(600 * SECOND).until(sleep(2 * SECOND));
        let running = tokio::spawn(job.try_run(|_| pending()));
        sleep(SECOND).await;
        assert_eq!(locks.holder(&reserved_names::job_lock("import")).await, Ok(None));
        assert!(timeout(2 * SECOND, running).await.is_ok());
    });
}

#[test]
fn a_periodic_run_that_fails_after_a_restore_is_no_success() {
    in_simulated_time(async {
        let locks = MemoryLocks::new();
        let mut runs = 0;
        tokio::spawn(Job::new(locks.clone(), "import").every(60 * SECOND).try_run(move |_| {
            runs += 1;
            ready(if runs <= 2 { Ok(()) } else { Err("broken".into()) })
        }));
        sleep(30 * SECOND).await;
        let mut backup = Vec::new();
        for key in [reserved_names::job_record("import"), reserved_names::job_last_run("import")] {
            let (value, _) = locks.get(&key).await.unwrap().unwrap();
            backup.push((key, value));
        }

        sleep(60 * SECOND).await;
        let jobs = Jobs::new(locks.clone());
        let last_success = async || jobs.get("import").await.unwrap().last.unwrap().ended_ms;
        let second_run_ended = last_success().await;
        for (key, value) in backup {
            let (_, version) = locks.get(&key).await.unwrap().unwrap();
            assert!(locks.compare_and_swap(&key, version, value).await.unwrap());
        }

        sleep(60 * SECOND).await;
        assert!(jobs.get("import").await.unwrap().failed_attempts > 0);
        assert!(last_success().await <= second_run_ended);
    });
}

#[test]
fn a_late_renewal_counts_from_its_request_and_causes_no_extra_ones() {
    in_simulated_time(async {
        // Renewals are aligned to multiples of 10 s.
        sleep(quorate_core::Instant::from_millis(10_000).since(BootClock.now())).await;
        let began = BootClock.now();
        let sent = Cell::new(0);
        let granted = RefCell::new(Vec::new());
        let extend = || async {
            sent.set(sent.get() + 1);
            sleep(13 * SECOND).await;
            Ok(true)
        };
        let renewed =
            |lease: &Lease| granted.borrow_mut().push(lease.until().since(began).as_secs());
        let renewals = renew(Lease::new(30 * SECOND, began), extend, renewed);
        assert!(timeout(45 * SECOND, renewals).await.is_err());
        assert_eq!(granted.into_inner(), [34, 44, 54]);
        assert_eq!(sent.get(), 4);
    });
}

#[test]
fn a_job_without_time_to_renew_its_lock_fails() {
    in_simulated_time(async {
        let job = Job::new(MemoryLocks::new(), "import").takeover(Duration::ZERO);
        let error = job.try_run(|_| pending()).await.unwrap_err();
        assert!(error.to_string().contains("`takeover(0ns)`"), "{error}");
    });
}
