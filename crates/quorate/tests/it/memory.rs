//! The state in memory, and the work that owns its data, under tokio's paused clock.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use parking_lot::Mutex;
use quorate::config::FailoverOptions;
use quorate::jobs::JobState;
use quorate::parts::{
    Command, Found, Link, LinkWrapper, MemoryLocks, MemoryStore, Query, ReadLevel, WriteResponse,
    check_link,
};
use quorate::state::{ConsistencyLevel, Revision};
use quorate::{Error, ErrorKind, Failover, Job, NodeId, State};
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, timeout};

const SECOND: Duration = Duration::from_secs(1);
const HOUR: Duration = Duration::from_secs(3600);
const DAY: Duration = Duration::from_secs(24 * 3600);

async fn memory() -> State {
    quorate::connect("memory://").await.expect("it needs nothing")
}

/// The names of the instances that have run the work, in order.
type Runs = Arc<Mutex<Vec<&'static str>>>;

async fn nightly(state: State, name: &'static str, runs: Runs, stop: impl Future + Send) {
    let job = state.job("nightly").cron("0 2 * * *", "UTC");
    let runner = state.runner().job(job, async move |_| {
        runs.lock().push(name);
        anyhow::Ok(())
    });
    runner.run_until(stop).await.expect("a complete shutdown");
}

#[tokio::test(start_paused = true)]
async fn it_passes_the_suite_for_links() {
    let store = MemoryStore::new();
    assert_eq!(check_link(&store.connect(), &store.connect(), "own").await, Ok(()));
    let state = memory().await;
    assert_eq!(check_link(&state, &state.clone(), "clones").await, Ok(()));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn it_passes_the_suite_for_links_in_real_time() {
    let store = MemoryStore::new();
    assert_eq!(check_link(&store.connect(), &store.connect(), "own").await, Ok(()));
}

#[tokio::test(start_paused = true)]
async fn each_url_is_a_new_store_that_says_once_that_it_keeps_nothing() {
    // Before the subscriber exists, so that no other thread can register the log line as unwanted.
    let other = memory().await;
    let log = tempfile::NamedTempFile::new().unwrap();
    let subscriber = tracing_subscriber::fmt().with_writer(log.reopen().unwrap()).finish();
    let _logging = tracing::subscriber::set_default(subscriber);
    let state = memory().await;
    state.clone().set("a", "1").await.unwrap();
    assert!(state.get("a").await.unwrap().is_some());
    let log = std::fs::read_to_string(log).unwrap();
    assert_eq!(log.matches("nothing is stored").count(), 1, "{log}");
    assert_eq!(other.get("a").await.unwrap(), None);
    assert_eq!(quorate::connect("memory://shop").await.unwrap_err().kind(), ErrorKind::Rejected);
}

#[tokio::test(start_paused = true)]
async fn it_refuses_what_a_cluster_refuses() {
    let state = memory().await;
    let long = "k".repeat(5_000);
    let refusals: [Error; 6] = [
        state.set("", "empty key").await.unwrap_err(),
        state.set("\0quorate/a", "reserved key").await.unwrap_err(),
        state.set("large", vec![0; (1 << 20) + 1]).await.unwrap_err(),
        state.set(&long, "long key").await.unwrap_err(),
        state.get(&long).await.unwrap_err(),
        state.lock("short", Duration::from_millis(50)).await.unwrap_err(),
    ];
    for error in refusals {
        assert_eq!(error.kind(), ErrorKind::Rejected, "{error}");
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow"]
async fn it_holds_no_more_than_a_cluster() {
    let state = memory().await;
    let value = bytes::Bytes::from(vec![0; 1 << 20]);
    for number in 0..511 {
        state.set(number.to_string(), value.clone()).await.unwrap();
    }
    let full = state.set("one more", value).await.unwrap_err();
    assert_eq!(full.kind(), ErrorKind::Unavailable, "{full}");
}

#[tokio::test(start_paused = true)]
async fn a_watch_sees_a_key_expire_on_time_although_nothing_else_calls() {
    let state = memory().await;
    let codes = state.collection::<u32>("code/").with_ttl(HOUR);
    codes.set("a", &1).await.unwrap();
    let began = Instant::now();
    let mut changes = state.changes("code/", state.seen());
    sleep(SECOND / 3).await;
    changes.next().await.unwrap().unwrap();
    assert_eq!(began.elapsed().as_millis() / 10, 360_000);
    assert_eq!(codes.get("a").await.unwrap(), None);
}

#[tokio::test(start_paused = true)]
async fn a_waiter_gets_a_lock_when_it_is_released_or_expires() {
    let state = memory().await;
    let began = Instant::now();
    state.acquire_lock("a", 61 * SECOND, SECOND).await.unwrap().unwrap();
    let lock = state.within(HOUR).lock("a", 10 * SECOND).await.unwrap();
    assert_eq!(began.elapsed().as_secs(), 61);
    let release = async {
        // Between any two renewals.
        sleep(Duration::from_millis(100_123)).await;
        assert!(lock.until() > Instant::now());
        lock.release().await.unwrap();
    };
    let waiter = state.within(HOUR);
    let (next, ()) = tokio::join!(waiter.lock("a", 10 * SECOND), release);
    assert!(next.is_ok());
    assert_eq!(began.elapsed().as_millis() / 10, 16_112);
}

#[tokio::test(start_paused = true)]
async fn a_clone_takes_a_nightly_job_over_from_an_aborted_instance() {
    let state = memory().await;
    let runs = Runs::default();
    let first = tokio::spawn(nightly(state.clone(), "a", runs.clone(), pending::<()>()));
    sleep(DAY).await;
    tokio::spawn(nightly(state.clone(), "b", runs.clone(), pending::<()>()));
    sleep(DAY).await;
    first.abort();
    sleep(DAY).await;
    assert_eq!(*runs.lock(), ["a", "a", "b"]);
}

#[tokio::test(start_paused = true)]
async fn each_connection_has_a_shutdown_of_its_own() {
    let store = MemoryStore::new();
    let runs = Runs::default();
    let (stop, stopped) = oneshot::channel::<()>();
    let state = store.connect();
    let first = tokio::spawn(nightly(state.clone(), "a", runs.clone(), stopped));
    sleep(DAY).await;
    tokio::spawn(nightly(store.connect(), "b", runs.clone(), pending::<()>()));
    assert!(timeout(DAY, state.stopping()).await.is_err());
    drop(stop);
    state.stopping().await;
    first.await.unwrap();
    sleep(DAY).await;
    assert_eq!(*runs.lock(), ["a", "a", "b"]);
}

/// Each poll costs real time, which a test can't measure reliably.
#[tokio::test(start_paused = true)]
async fn an_idle_job_is_polled_only_a_few_times_an_hour() {
    let state = memory().await;
    let polls = Arc::new(Mutex::new(0));
    for _holder_then_standby in 0..2 {
        let job = state.job("nightly").cron("0 2 * * *", "UTC");
        let mut job = Box::pin(job.try_run(async |_| Ok(())));
        let polls = polls.clone();
        tokio::spawn(std::future::poll_fn(move |context| {
            *polls.lock() += 1;
            job.as_mut().poll(context)
        }));
    }
    sleep(DAY).await;
    assert!(*polls.lock() < 24 * 30, "{polls:?}");
}

/// Counts the times at which the runtime has had nothing to do but wait for a timer.
#[test]
fn a_registration_and_its_mirror_need_only_a_few_timers_an_hour() {
    let waits = Arc::new(Mutex::new(0));
    let counted = waits.clone();
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    runtime.enable_time().start_paused(true).on_thread_park(move || *counted.lock() += 1);
    runtime.build().unwrap().block_on(async {
        let instances = memory().await.collection::<u32>("instance/");
        let mirror = instances.mirror();
        let registration = tokio::spawn(instances.register("a", &1));
        sleep(DAY + HOUR / 2).await;
        assert_eq!(mirror.get("a").await.unwrap(), Some(1));
        registration.abort();
        sleep(SECOND).await;
        assert_eq!(mirror.get("a").await.unwrap(), None);
    });
    assert!((24..24 * 30).contains(&*waits.lock()), "{waits:?}");
}

#[tokio::test(start_paused = true)]
async fn jobs_on_memory_locks_follow_the_paused_clock() {
    let runs = Runs::default();
    let work = |name| {
        let runs = runs.clone();
        move |_| {
            runs.lock().push(name);
            async { Ok(()) }
        }
    };
    let locks = MemoryLocks::new();
    let job = Job::new(locks.clone(), "hourly").takeover(30 * SECOND);
    tokio::spawn(job.every(HOUR).try_run(work("hourly")));
    sleep(HOUR * 5 / 2).await;
    assert_eq!(*runs.lock(), ["hourly"; 3]);
}

#[tokio::test(start_paused = true)]
async fn the_primary_owns_its_data_and_moves_when_its_instance_stops() {
    let store = MemoryStore::new();
    let runs = Runs::default();
    let instance = |name: &'static str, lifetime| {
        let state = store.connect();
        let node = NodeId::new(name).unwrap();
        let failover = Failover::start(state.clone(), node, FailoverOptions::default()).unwrap();
        let runs = runs.clone();
        let runner = state.runner().job(failover, async move |primary| {
            runs.lock().push(name);
            primary.ends().await;
            anyhow::Ok(())
        });
        tokio::spawn(runner.run_until(sleep(lifetime)))
    };
    let first = instance("a", 600 * SECOND);
    sleep(60 * SECOND).await;
    instance("b", DAY);
    sleep(500 * SECOND).await;
    assert_eq!(*runs.lock(), ["a"]);
    first.await.unwrap().unwrap();
    sleep(5 * SECOND).await;
    assert_eq!(*runs.lock(), ["a", "b"]);
}

#[tokio::test(start_paused = true)]
async fn an_error_of_anyhow_is_recorded_with_its_causes_and_retried() -> Result<(), Error> {
    let state = memory().await;
    let port = "eighty".to_owned();
    let runner = state.runner().job(state.job("mail").attempts(2), async move |_| {
        port.parse::<u16>().context("cannot send").map(drop)
    });
    tokio::spawn(runner.run_until(pending::<()>()));
    sleep(60 * SECOND).await;
    let status = state.jobs().get("mail").await?;
    assert_eq!(status.state, JobState::GaveUp);
    assert_eq!(status.history[0].attempts, 2);
    let error = status.history[0].error.as_deref();
    assert_eq!(error, Some("cannot send: invalid digit found in string"));
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_collection_under_a_lock_keeps_its_settings_and_is_fenced() {
    let state = memory().await;
    let codes = state.collection::<u32>("code/").with_ttl(HOUR);
    let lock = state.lock("a", HOUR).await.unwrap();
    let fenced = codes.under(&lock);
    fenced.set("k", &1).await.unwrap();
    assert!(codes.ttl("k").await.unwrap().is_some());
    lock.release().await.unwrap();
    assert_eq!(fenced.set("k", &2).await.unwrap_err().kind(), ErrorKind::LockLost);
    let updated = fenced.update("k", |code| *code += 1).await;
    assert_eq!(updated.unwrap_err().kind(), ErrorKind::LockLost);
    assert_eq!(codes.get("k").await.unwrap(), Some(1));
    let again = state.lock("a", HOUR).await.unwrap();
    fenced.under(&again).set("k", &3).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn every_lock_of_a_collection_fences_it() {
    let state = memory().await;
    for lost in 0..3 {
        let earlier = state.lock(format!("earlier {lost}"), HOUR).await.unwrap();
        let outer = state.lock(format!("outer {lost}"), HOUR).await.unwrap();
        let inner = outer.state().lock(format!("inner {lost}"), HOUR).await.unwrap();
        let codes = earlier.state().collection::<u32>("code/").under(&inner);
        codes.set("k", &1).await.unwrap();
        let lock = [&earlier, &outer, &inner][lost];
        assert!(state.release_lock(lock.name(), lock.token()).await.unwrap());
        assert_eq!(codes.set("k", &2).await.unwrap_err().kind(), ErrorKind::LockLost, "{lost}");
    }
}

#[tokio::test(start_paused = true)]
async fn it_refuses_writes_after_its_shutdown_and_can_still_be_read() {
    let store = MemoryStore::new();
    let state = store.connect();
    let numbers = state.collection::<u32>("n/");
    let last_write = {
        let state = state.clone();
        async move {
            state.stopping().await;
            state.collection::<u32>("n/").set("a", &1).await
        }
    };
    state.runner().task("last write", last_write).run_until(async {}).await.unwrap();
    assert_eq!(numbers.set("a", &2).await.unwrap_err().kind(), ErrorKind::Unavailable);
    assert_eq!(numbers.get("a").await.unwrap(), Some(1));
    store.connect().set("n/a", "3").await.expect("another process is still running");
}

#[tokio::test(start_paused = true)]
async fn a_process_cannot_write_a_key_while_it_has_registered_it() {
    let store = MemoryStore::new();
    let state = store.connect();
    let loads = state.collection::<u32>("web/");
    let registration = tokio::spawn(loads.register("a", &0));
    sleep(SECOND).await;
    let errors: [Error; 4] = [
        loads.set("a", &1).await.unwrap_err(),
        loads.update("a", |load| *load += 1).await.unwrap_err(),
        state.transact(async |tx| tx.set(&loads, "a", &1).await).await.unwrap_err(),
        state.set("web/a", "1").await.unwrap_err(),
    ];
    for error in errors {
        assert_eq!(error.kind(), ErrorKind::Rejected);
        assert!(error.to_string().contains("register it again"), "{error}");
    }
    loads.set("b", &1).await.unwrap();

    let second = tokio::spawn(loads.register("a", &2));
    sleep(SECOND).await;
    registration.abort();
    sleep(SECOND).await;
    assert_eq!(loads.get("a").await.unwrap(), Some(2));
    assert!(loads.set("a", &1).await.is_err());

    store.connect().set("web/a", "3").await.expect("another process may write it");
    second.abort();
    assert!(second.await.is_err());
    assert_eq!(loads.update("a", |load| *load += 1).await.unwrap(), 4);
}

/// Drops the deadline of the writes, or else of the reads.
struct Patient {
    in_writes: bool,
}

impl LinkWrapper for Patient {
    async fn write(
        &self,
        link: &Arc<dyn Link>,
        command: Command,
        level: Option<ConsistencyLevel>,
        wait: Duration,
    ) -> Result<WriteResponse, Error> {
        link.write(command, level, if self.in_writes { Duration::from_secs(60) } else { wait })
            .await
    }

    async fn read(
        &self,
        link: &Arc<dyn Link>,
        query: Query,
        level: ReadLevel,
        wait: Duration,
    ) -> Result<(Found, Revision), Error> {
        link.read(query, level, if self.in_writes { wait } else { Duration::from_secs(60) }).await
    }
}

#[tokio::test(start_paused = true)]
async fn the_suite_notices_an_ignored_deadline_although_the_store_takes_no_time() {
    for (in_writes, call) in [(true, "a write"), (false, "a read")] {
        let state = MemoryStore::new().connect().wrap_link(Patient { in_writes });
        let rule = check_link(&state, &state, "suite").await.unwrap_err();
        assert!(rule.starts_with(&format!("{call} must end by its deadline")), "{rule}");
    }
}

#[tokio::test(start_paused = true)]
async fn raw_calls_accept_borrowed_text_in_a_spawned_task() {
    async fn copy(state: &State, key: &str, value: &str) -> Result<bool, Error> {
        state.set(key, value).await?;
        let replaced =
            state.transaction().expect(key, value).set(key, &value[1..]).commit().await?;
        assert!(replaced.succeeded);
        assert_eq!(state.get(key).await?.map(|item| item.value), Some("alue".into()));
        state.delete(key).await
    }
    let state = MemoryStore::new().connect();
    let line = String::from("key=value");
    let task = tokio::spawn(async move {
        let (key, value) = line.split_once('=').expect("it has both");
        copy(&state, key, value).await
    });
    assert!(task.await.unwrap().unwrap());
}

#[tokio::test(start_paused = true)]
async fn a_change_that_a_watch_has_yielded_counts_as_seen() {
    let store = MemoryStore::new();
    let [writer, watcher] = [store.connect(), store.connect()];
    let mut changes = watcher.changes("key", Revision::ZERO);
    let written = writer.set("key", "value").await.unwrap();
    assert_eq!(watcher.seen(), Revision::ZERO);
    changes.next().await.unwrap().unwrap();
    assert_eq!(Some(watcher.seen()), written.mod_revision);
}
