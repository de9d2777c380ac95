//! The driver: checks and recoveries as tasks. Tests in paused time do not depend on the machine.

use std::convert::Infallible;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Arc, Mutex, mpsc};
use std::time::Duration;

use quorate_health::{
    Check, ComponentHealth, ComponentType, Finding, Health, HealthStatus, Probe, Recovery,
};
use tokio::time::{sleep, timeout};

use ComponentType::Service;
use HealthStatus::{Degraded, Healthy, Unhealthy, Unknown};

/// Longer than any wait on a slow machine, and than two recoveries.
const PATIENCE: Duration = Duration::from_secs(120);

/// Waits until a component has the status.
pub(crate) async fn until(health: &Health, name: &str, status: HealthStatus) {
    let mut changes = health.changes();
    let reached = async {
        while health.component(name).is_none_or(|component| component.status != status) {
            changes.changed().await.unwrap();
        }
    };
    let is_reached = timeout(PATIENCE, reached).await.is_ok();
    assert!(is_reached, "{name} never became {status}: {:?}", health.component(name));
}

async fn fine() -> Result<(), Infallible> {
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn h7_a_hanging_check_fails_and_delays_no_other() {
    let health = Health::start();
    health.add(Check::from_fn("stuck", Service, std::future::pending::<Finding>).critical());
    health.add(Check::from_fn("fine", Service, fine));
    sleep(Duration::from_millis(1_500)).await;
    assert_eq!(health.overall().components["fine"], Healthy);
    until(&health, "stuck", Unhealthy).await;
    assert_eq!(health.component("stuck").unwrap().detail, "no response within 2s");
    assert_eq!(health.component("fine").unwrap().failures, 0);
    assert_eq!(
        health.answer(Probe::Ready),
        (false, "stuck is unhealthy: no response within 2s".into())
    );
    assert_eq!(health.answer(Probe::Alive), (true, "alive".into()));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 3)]
async fn a_check_that_blocks_its_thread_has_one_run() {
    let (release, blocked) = mpsc::channel::<()>();
    let blocked = Arc::new(Mutex::new(blocked));
    let runs = Arc::new(AtomicU32::new(0));
    let seen = runs.clone();
    let check = move || {
        let blocked = blocked.clone();
        let runs = runs.clone();
        async move {
            runs.fetch_add(1, Ordering::Relaxed);
            // Ends when the sender is dropped.
            let _ = blocked.lock().unwrap().recv();
            Finding::healthy()
        }
    };
    let health = Health::start();
    let short = Duration::from_millis(10);
    health.add(Check::from_fn("blocked", Service, check).every(short).timeout(short));
    // On a busy machine, the first runs may time out before they begin.
    let has_begun = async {
        while seen.load(Ordering::Relaxed) == 0 {
            sleep(short).await;
        }
    };
    timeout(PATIENCE, has_begun).await.expect("the check runs");
    until(&health, "blocked", Unhealthy).await;
    assert_eq!(seen.load(Ordering::Relaxed), 1);
    drop(release);
    until(&health, "blocked", Healthy).await;
}

#[tokio::test(start_paused = true)]
async fn a_check_that_panics_fails() {
    let health = Health::start();
    health.add(Check::from_fn("broken", Service, || async { panic!("a bug") as Finding }));
    until(&health, "broken", Unhealthy).await;
    assert!(health.component("broken").unwrap().detail.contains("panicked"));
}

#[tokio::test(start_paused = true)]
async fn a_recovery_restarts_what_has_failed() {
    let runs = Arc::new(AtomicBool::new(false));
    let restarts = Arc::new(AtomicU32::new(0));
    let seen = runs.clone();
    let restarted = restarts.clone();
    let check = move || {
        let runs = seen.load(Ordering::Relaxed);
        async move { if runs { Ok(()) } else { Err("not running") } }
    };
    // The first restart does not help.
    let restart = move || {
        let runs = runs.clone();
        let restarts = restarted.clone();
        async move { runs.store(restarts.fetch_add(1, Ordering::Relaxed) > 0, Ordering::Relaxed) }
    };
    let health = Health::start();
    health.add(Check::from_fn("child", Service, check).recover(Recovery::call(restart)));
    until(&health, "child", Unhealthy).await;
    until(&health, "child", Healthy).await;
    sleep(Duration::from_secs(3_600)).await;
    assert_eq!(restarts.load(Ordering::Relaxed), 2);
}

#[tokio::test(start_paused = true)]
async fn a_recovery_that_panics_is_called_again() {
    let (calls, mut called) = tokio::sync::mpsc::unbounded_channel();
    let repair = move || -> std::future::Ready<()> {
        calls.send(()).unwrap();
        panic!("it fails before it returns a future")
    };
    let health = Health::start();
    let check = Check::from_fn("db", Service, || async { Err::<(), _>("down") });
    health.add(check.recover(Recovery::call(repair)));
    for _ in 0..2 {
        assert_eq!(timeout(PATIENCE, called.recv()).await, Ok(Some(())));
    }
}

#[tokio::test(start_paused = true)]
async fn checks_end_with_their_last_handle() {
    let runs = Arc::new(AtomicU32::new(0));
    let seen = runs.clone();
    let health = Health::start();
    let second = health.clone();
    health.add(Check::from_fn("counted", Service, move || {
        runs.fetch_add(1, Ordering::Relaxed);
        fine()
    }));
    drop(health);
    until(&second, "counted", Healthy).await;
    drop(second);
    let last = seen.load(Ordering::Relaxed);
    sleep(Duration::from_secs(100)).await;
    assert_eq!(seen.load(Ordering::Relaxed), last);
    assert_eq!(Arc::strong_count(&seen), 1, "the check is dropped");
}

#[tokio::test(start_paused = true)]
async fn nodes_are_shown_and_stop_no_traffic() {
    let node = || ComponentHealth::of_node(Unhealthy, "UNREACHABLE".to_owned());
    let health = Health::start_with_nodes(move || [("b".to_owned(), node())].into());
    health.add(Check::from_fn("db", Service, fine).critical());
    until(&health, "db", Healthy).await;
    let overall = health.overall();
    assert_eq!((overall.status, overall.total_components), (Degraded, 2));
    assert_eq!(health.component("b"), Some(node()));
    assert_eq!(health.checked().len(), 1);
    assert!(health.answer(Probe::Ready).0);
    health.remove("db");
    assert_eq!(health.component("db"), None);
}

#[tokio::test(start_paused = true)]
async fn the_names_of_the_fields_are_the_same_in_json() {
    let health = Health::start();
    let empty = serde_json::to_string(&health.overall()).unwrap();
    assert_eq!(
        empty,
        r#"{"status":"unknown","healthy":false,"total_components":0,"components":{}}"#
    );
    health.add(Check::from_fn("db", ComponentType::Database, fine));
    until(&health, "db", Healthy).await;
    let one = serde_json::to_value(health.overall()).unwrap();
    assert_eq!(one["components"]["db"], "healthy");
    let component = serde_json::to_value(health.component("db")).unwrap();
    assert_eq!((&component["type"], &component["failures"]), (&"database".into(), &0.into()));
    assert_eq!(health.component("x"), None);
    assert_ne!(health.overall().status, Unknown);
}

#[tokio::test(start_paused = true)]
async fn a_recheck_waits_for_a_new_run_whose_failure_does_not_count() {
    let health = Health::start();
    let (result, results) = tokio::sync::watch::channel(Ok(()));
    let slow = move || {
        let result = *results.borrow();
        async move {
            sleep(Duration::from_secs(1)).await;
            result
        }
    };
    health.add(
        Check::from_fn("db", Service, slow)
            .critical()
            .every(Duration::from_secs(10))
            .unhealthy_after(1),
    );
    until(&health, "db", Healthy).await;
    // This leaves a successful run in progress.
    timeout(Duration::from_millis(10), health.recheck()).await.unwrap_err();
    result.send_modify(|result| *result = Err("down"));
    let shared = health.clone();
    tokio::spawn(async move { shared.recheck().await }).await.unwrap();
    let db = health.component("db").unwrap();
    assert_eq!((db.status, db.latest), (Healthy, Unhealthy));
}

#[tokio::test(start_paused = true)]
async fn a_component_of_the_primary_gets_30_s_to_start_in_each_epoch() {
    for status in [Degraded, Unhealthy] {
        let health = Health::start();
        let check = Check::from_fn("app", Service, move || async move { Finding::new(status, "") });
        health.add(check.primary_only().every(Duration::from_secs(1)));
        for _ in 0..2 {
            assert_eq!(health.component("app"), None);
            health.set_primary(true);
            sleep(Duration::from_secs(29)).await;
            assert!(health.component("app").unwrap().is_pending);
            health.set_primary(true);
            sleep(Duration::from_secs(3)).await;
            assert_eq!(health.component("app").unwrap().status, status);
            health.set_primary(false);
        }
    }
}
