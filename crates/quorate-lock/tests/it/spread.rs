//! Jobs that spread over the instances, under tokio's paused clock.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::time::Duration;

use parking_lot::Mutex;
use quorate_core::LockService as _;
use quorate_core::internal::reserved_names;
use quorate_lock::internal::ProcessJobs;
use quorate_lock::{Job, Jobs, MemoryLocks, Spread};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use crate::clocks::in_simulated_time;
use crate::faulty_store::{Call, Fault, FaultyStore};

const fn seconds(count: u64) -> Duration {
    Duration::from_secs(count)
}

/// What the work of all instances reports.
#[derive(Default)]
struct Log {
    /// The instance that runs each job.
    running: BTreeMap<usize, &'static str>,
    starts: usize,
    ended: BTreeMap<usize, Instant>,
    longest_gap: Duration,
    has_overlapped: bool,
}

/// Counts a job as running until it is dropped.
struct Running(Arc<Mutex<Log>>, usize);

impl Running {
    fn begin(shared: &Arc<Mutex<Log>>, job: usize, instance: &'static str) -> Self {
        let mut log = shared.lock();
        log.has_overlapped |= log.running.insert(job, instance).is_some();
        log.starts += 1;
        let gap = log.ended.get(&job).map_or_default(Instant::elapsed);
        log.longest_gap = log.longest_gap.max(gap);
        Self(Arc::clone(shared), job)
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let mut log = self.0.lock();
        log.running.remove(&self.1);
        log.ended.insert(self.1, Instant::now());
    }
}

#[derive(Default)]
struct Service {
    store: MemoryLocks,
    log: Arc<Mutex<Log>>,
}

struct Instance {
    name: &'static str,
    spread: Spread<MemoryLocks>,
    log: Arc<Mutex<Log>>,
    is_healthy: Arc<AtomicBool>,
    fails: Arc<AtomicBool>,
    /// How long its work continues after `ends`.
    cleanup: Duration,
    stop: watch::Sender<()>,
    jobs: JoinSet<Result<(), quorate_core::Unanswered>>,
}

impl Service {
    fn instance(&self, name: &'static str) -> Instance {
        let is_healthy = Arc::new(AtomicBool::new(true));
        let health = Arc::clone(&is_healthy);
        let store = self.store.clone();
        let new_job = move |job: &str| Job::new(store.clone(), job);
        let spread =
            ProcessJobs::default().spread("shards", Arc::new(move || health.load(SeqCst)), new_job);
        Instance {
            name,
            spread,
            log: Arc::clone(&self.log),
            is_healthy,
            fails: Arc::default(),
            cleanup: Duration::ZERO,
            stop: watch::Sender::new(()),
            jobs: JoinSet::new(),
        }
    }

    fn start(&self, name: &'static str, jobs: Range<usize>) -> Instance {
        let mut instance = self.instance(name);
        instance.offer(jobs);
        instance
    }

    /// Three settled instances with 60 jobs.
    async fn three(&self) -> [Instance; 3] {
        let instances = ["a", "b", "c"].map(|name| self.start(name, 0..60));
        sleep(seconds(20)).await;
        assert_eq!(self.loads(), "a:20 b:20 c:20");
        self.moves();
        instances
    }

    /// A member that takes no job.
    async fn add_stuck_member(&self) {
        let lock = reserved_names::spread_member("shards", 0);
        self.store.try_lock(&lock, "stuck", seconds(600)).await.unwrap().unwrap();
    }

    /// Replaces the plan by one with these jobs for the first members.
    async fn write_plan(&self, jobs_by_slot: &[&[&str]]) {
        let mut members = BTreeMap::new();
        for (slot, jobs) in (0..).zip(jobs_by_slot) {
            let lock = reserved_names::spread_member("shards", slot);
            let (_, id) = self.store.holder(&lock).await.unwrap().unwrap();
            let member = serde_json::json!({
                "slot": slot, "is_healthy": true, "is_settled": true, "jobs": jobs, "lacks": [],
            });
            members.insert(id.0, member);
        }
        let plan = serde_json::json!({ "members": members }).to_string();
        let key = reserved_names::spread_plan("shards");
        let (_, version) = self.store.get(&key).await.unwrap().unwrap_or_default();
        assert!(self.store.compare_and_swap(&key, version, plan.into()).await.unwrap());
    }

    fn loads(&self) -> String {
        let log = self.log.lock();
        assert!(!log.has_overlapped);
        let mut loads = BTreeMap::<&str, usize>::new();
        for instance in log.running.values() {
            *loads.entry(instance).or_default() += 1;
        }
        Vec::from_iter(loads.iter().map(|(name, load)| format!("{name}:{load}"))).join(" ")
    }

    /// How many jobs have started since the last call, and the longest time for which one didn't run.
    fn moves(&self) -> (usize, Duration) {
        let mut log = self.log.lock();
        (std::mem::take(&mut log.starts), std::mem::take(&mut log.longest_gap))
    }
}

impl Instance {
    fn offer(&mut self, numbers: Range<usize>) {
        for number in numbers {
            self.run(self.spread.job(number.to_string()), number);
        }
    }

    fn run(&mut self, job: Job<MemoryLocks>, number: usize) {
        let mut stop = self.stop.subscribe();
        let job = job.until(async move { drop(stop.changed().await) });
        let name = self.name;
        let log = Arc::clone(&self.log);
        let fails = Arc::clone(&self.fails);
        let cleanup = self.cleanup;
        self.jobs.spawn(job.try_run(move |lock| {
            let running = (!fails.load(SeqCst)).then(|| Running::begin(&log, number, name));
            async move {
                let _running = running.ok_or("this instance is broken")?;
                lock.ends().await;
                sleep(cleanup).await;
                Ok(())
            }
        }));
    }

    async fn stop(self) {
        drop(self.stop);
        assert!(self.jobs.join_all().await.iter().all(Result::is_ok));
    }
}

/// A move that doesn't wait for the head start of another instance.
const PROMPT: Duration = Duration::from_millis(100);

#[tokio::test(start_paused = true)]
async fn a_fourth_instance_gets_its_share_once_it_has_settled() {
    let service = Service::default();
    let _three = service.three().await;
    let _d = service.start("d", 0..60);
    sleep(seconds(9)).await;
    assert_eq!(service.loads(), "a:20 b:20 c:20");
    sleep(seconds(600)).await;
    assert_eq!(service.loads(), "a:15 b:15 c:15 d:15");
    assert!(matches!(service.moves(), (15, gap) if gap < PROMPT));
}

#[tokio::test(start_paused = true)]
async fn a_rolling_restart_ends_balanced() {
    let service = Service::default();
    let mut restarted = Vec::new();
    for old in service.three().await {
        let name = old.name;
        old.stop().await;
        sleep(seconds(1)).await;
        restarted.push(service.start(name, 0..60));
        sleep(seconds(2)).await;
    }
    sleep(seconds(15)).await;
    assert_eq!(service.loads(), "a:20 b:20 c:20");
    assert!(service.moves().1 < PROMPT);
}

#[tokio::test(start_paused = true)]
async fn a_rollout_that_starts_new_instances_first_moves_each_job_once() {
    let service = Service::default();
    let mut started = Vec::new();
    for (old, new) in service.three().await.into_iter().zip(["d", "e", "f"]) {
        started.push(service.start(new, 0..60));
        sleep(seconds(3)).await;
        old.stop().await;
    }
    sleep(seconds(600)).await;
    assert_eq!(service.loads(), "d:20 e:20 f:20");
    assert!(matches!(service.moves(), (60, gap) if gap < PROMPT));
}

#[tokio::test(start_paused = true)]
async fn instances_may_offer_different_jobs_and_change_them() {
    let service = Service::default();
    let mut a = service.start("a", 0..2);
    let b = service.start("b", 0..10);
    sleep(seconds(20)).await;
    assert_eq!(service.loads(), "a:2 b:8");
    a.offer(2..12);
    sleep(seconds(1)).await;
    assert_eq!(service.loads(), "a:6 b:6");
    drop(b);
    sleep(seconds(1)).await;
    assert_eq!(service.loads(), "a:12");
}

#[tokio::test(start_paused = true)]
async fn an_instance_that_fails_every_attempt_keeps_no_job_from_running() {
    let service = Service::default();
    let _healthy = [service.start("a", 0..6), service.start("b", 0..6)];
    sleep(seconds(20)).await;
    let broken = service.start("c", 0..6);
    broken.fails.store(true, SeqCst);
    service.moves();
    sleep(seconds(1_800)).await;
    assert_eq!(service.log.lock().running.len(), 6);
    // Without a backoff, each of its two jobs would have moved 30 times.
    let (moves, gap) = service.moves();
    assert!((6..=24).contains(&moves) && gap < seconds(3), "{moves} {gap:?}");
    broken.fails.store(false, SeqCst);
    sleep(seconds(301)).await;
    assert_eq!(service.loads(), "a:2 b:2 c:2");
}

#[tokio::test(start_paused = true)]
async fn the_failures_at_a_broken_assignee_do_not_use_up_the_attempts() {
    let service = Service::default();
    let [mut healthy, mut broken] = ["a", "b"].map(|name| service.instance(name));
    broken.fails.store(true, SeqCst);
    for instance in [&mut healthy, &mut broken] {
        for number in 0..2 {
            instance.run(instance.spread.job(number.to_string()).attempts(2), number);
        }
    }
    sleep(seconds(1_000)).await;
    assert_eq!(service.loads(), "a:2");
}

#[tokio::test(start_paused = true)]
async fn a_broken_assignee_costs_a_job_with_a_single_attempt_only_one_run() {
    let store = MemoryLocks::new();
    let runs = Arc::new(Mutex::new(Vec::new()));
    for is_broken in [false, true] {
        let spread = Spread::new(store.clone(), "reports");
        for job in ["x", "y"] {
            let runs = Arc::clone(&runs);
            tokio::spawn(spread.job(job).every(seconds(600)).attempts(1).try_run(move |_| {
                runs.lock().push(is_broken);
                std::future::ready(if is_broken { Err("broken".into()) } else { Ok(()) })
            }));
        }
    }
    sleep(seconds(2_700)).await;
    let failed = runs.lock().iter().filter(|is_broken| **is_broken).count();
    assert_eq!((failed, runs.lock().len()), (1, 10));
}

#[tokio::test(start_paused = true)]
async fn scheduled_jobs_return_to_an_assignee_that_has_recovered() {
    let store = MemoryLocks::new();
    let recovers_at = Instant::now() + seconds(30);
    let runs = Arc::new(Mutex::new(Vec::new()));
    for name in ["a", "b"] {
        let spread = Spread::new(store.clone(), "reports");
        for job in ["w", "x", "y", "z"] {
            let runs = Arc::clone(&runs);
            tokio::spawn(spread.job(job).every(seconds(20)).try_run(move |_| {
                runs.lock().push(name);
                let fails = name == "b" && Instant::now() < recovers_at;
                std::future::ready(if fails { Err("broken".into()) } else { Ok(()) })
            }));
        }
    }
    sleep(seconds(200)).await;
    runs.lock().clear();
    sleep(seconds(20)).await;
    runs.lock().sort_unstable();
    assert_eq!(*runs.lock(), ["a", "a", "b", "b"]);
}

#[test]
fn the_first_member_that_is_back_after_an_outage_removes_nobody_at_once() {
    in_simulated_time(async {
        let service = Service::default();
        let lock = reserved_names::spread_member("shards", 0);
        let other = service.store.try_lock(&lock, "other", seconds(600)).await.unwrap().unwrap();
        service.write_plan(&[&["0"]]).await;
        let outage = Instant::now() + seconds(1)..Instant::now() + seconds(2);
        let store = FaultyStore::new(service.store.clone(), move |_| {
            let error = quorate_core::Unanswered::Unknown("an outage".to_owned());
            outage.contains(&Instant::now()).then_some(Fault::Fails(error))
        });
        tokio::spawn(Spread::new(store, "shards").job("1").try_run(|_| std::future::pending()));
        sleep(seconds(2)).await;
        service.store.release(&lock, other).await.unwrap();
        for (wait, members) in [(5, 2), (3, 1)] {
            sleep(seconds(wait)).await;
            let plan = service.store.get(&reserved_names::spread_plan("shards")).await.unwrap();
            let plan: serde_json::Value = serde_json::from_slice(&plan.unwrap().0).unwrap();
            assert_eq!(plan["members"].as_object().unwrap().len(), members);
        }
    });
}

#[tokio::test(start_paused = true)]
async fn an_unhealthy_instance_does_not_take_a_job_that_has_failed() {
    let service = Service::default();
    let mut healthy = service.start("a", 4..5);
    sleep(seconds(1)).await;
    let mut sick = service.instance("sick");
    sick.is_healthy.store(false, SeqCst);
    healthy.fails.store(true, SeqCst);
    healthy.offer(0..4);
    sleep(PROMPT).await;
    sick.offer(0..4);
    sleep(seconds(2)).await;
    healthy.fails.store(false, SeqCst);
    sleep(seconds(10)).await;
    assert_eq!(service.loads(), "a:5");
}

/// Only a clock that isn't merely paused lets a member poll its health.
#[test]
fn an_unhealthy_instance_hands_its_jobs_over_until_it_has_recovered() {
    in_simulated_time(async {
        let service = Service::default();
        let [a, _b, c] = service.three().await;
        a.is_healthy.store(false, SeqCst);
        sleep(seconds(11)).await;
        assert_eq!((service.loads().as_str(), service.moves().0), ("b:30 c:30", 20));
        c.stop().await;
        sleep(seconds(1)).await;
        assert_eq!((service.loads().as_str(), service.moves().0), ("b:60", 30));
        a.is_healthy.store(true, SeqCst);
        sleep(seconds(11)).await;
        assert_eq!(service.loads(), "a:30 b:30");
    });
}

#[test]
fn a_check_that_fails_on_all_instances_moves_nothing() {
    in_simulated_time(async {
        let service = Service::default();
        let instances = service.three().await;
        for is_healthy in [false, true] {
            for instance in &instances {
                instance.is_healthy.store(is_healthy, SeqCst);
                sleep(seconds(4)).await;
            }
            sleep(seconds(20)).await;
            assert_eq!((service.loads().as_str(), service.moves().0), ("a:20 b:20 c:20", 0));
        }
    });
}

#[test]
fn an_unhealthy_instance_gives_up_a_job_that_it_runs_in_place_of_its_assignee() {
    in_simulated_time(async {
        let service = Service::default();
        let assignee = service.start("assignee", 0..1);
        assignee.fails.store(true, SeqCst);
        sleep(PROMPT).await;
        let other = service.start("other", 0..1);
        sleep(seconds(5)).await;
        assert_eq!(service.loads(), "other:1");
        assignee.fails.store(false, SeqCst);
        other.is_healthy.store(false, SeqCst);
        sleep(seconds(1)).await;
        assert_eq!(service.loads(), "assignee:1");
    });
}

#[test]
fn a_crash_moves_a_job_within_its_takeover_even_if_that_is_short() {
    in_simulated_time(async {
        let service = Service::default();
        let has_crashed = Arc::new(AtomicBool::new(false));
        let is_dead = Arc::clone(&has_crashed);
        let fault = move |_: Call<'_>| is_dead.load(SeqCst).then_some(Fault::Hangs);
        let dying = Spread::new(FaultyStore::new(service.store.clone(), fault), "shards");
        tokio::spawn(dying.job("0").takeover(seconds(3)).try_run(|_| std::future::pending()));
        sleep(seconds(1)).await;
        let mut other = service.instance("other");
        other.run(other.spread.job("0").takeover(seconds(3)), 0);
        sleep(seconds(20)).await;
        assert_eq!(service.loads(), "");
        has_crashed.store(true, SeqCst);
        sleep(seconds(3)).await;
        // Unlike the others, the store in memory reports an expiry only together with a write.
        assert!(service.store.compare_and_swap("any", 0, Vec::new()).await.unwrap());
        sleep(PROMPT).await;
        assert_eq!(service.loads(), "other:1");
    });
}

#[test]
fn a_new_assignee_takes_its_job_without_waiting_for_a_hint() {
    in_simulated_time(async {
        let service = Service::default();
        let old = service.start("old", 0..1);
        sleep(seconds(1)).await;
        let store = FaultyStore::new(service.store.clone(), |call| {
            (call == Call::Changed).then_some(Fault::Hangs)
        });
        let (began, mut has_begun) = watch::channel(false);
        tokio::spawn(Spread::new(store, "shards").job("0").try_run(move |_| {
            began.send_replace(true);
            std::future::pending()
        }));
        sleep(seconds(18)).await;
        old.stop().await;
        assert!(tokio::time::timeout(seconds(2), has_begun.changed()).await.is_ok());
    });
}

#[tokio::test(start_paused = true)]
async fn the_status_tells_the_instances_on_one_host_apart() {
    let store = MemoryLocks::new();
    let job = Spread::new(store.clone(), "shards").job("0");
    tokio::spawn(job.try_run(|_| std::future::pending()));
    sleep(seconds(1)).await;
    let node = Jobs::new(store).get("0").await.unwrap().node.unwrap();
    assert!(node.ends_with(&format!(":{}", std::process::id())), "{node}");
}

#[tokio::test(start_paused = true)]
async fn the_new_assignees_are_ready_when_the_work_of_a_stopping_instance_ends() {
    let service = Service::default();
    let _a = service.start("a", 0..4);
    let mut b = service.instance("b");
    for number in 0..4 {
        b.cleanup += Duration::from_millis(200);
        b.offer(number..number + 1);
    }
    sleep(seconds(20)).await;
    service.moves();
    b.stop().await;
    sleep(PROMPT).await;
    assert_eq!(service.moves(), (2, Duration::ZERO));
}

#[tokio::test(start_paused = true)]
async fn an_instance_that_ends_its_jobs_one_by_one_gets_no_new_ones() {
    let service = Service::default();
    let _three = service.three().await;
    let mut d = service.instance("d");
    let mut stops = Vec::new();
    for number in 0..60 {
        d.offer(number..number + 1);
        stops.push(std::mem::take(&mut d.stop));
    }
    sleep(seconds(20)).await;
    service.moves();
    while stops.pop().is_some() {
        sleep(Duration::from_millis(5)).await;
    }
    sleep(seconds(1)).await;
    assert_eq!((service.loads().as_str(), service.moves().0), ("a:20 b:20 c:20", 15));
}

#[tokio::test(start_paused = true)]
async fn a_damaged_plan_is_restored_and_moves_nothing() {
    let service = Service::default();
    let _three = service.three().await;
    let key = reserved_names::spread_plan("shards");
    for damage in ["", "{\"members\":7"] {
        let (plan, version) = service.store.get(&key).await.unwrap().unwrap();
        assert!(service.store.compare_and_swap(&key, version, damage.into()).await.unwrap());
        sleep(seconds(120)).await;
        assert_eq!(service.store.get(&key).await.unwrap().unwrap().0, plan);
        assert_eq!((service.loads().as_str(), service.moves().0), ("a:20 b:20 c:20", 0));
    }
}

#[tokio::test(start_paused = true)]
async fn a_job_that_its_assignee_does_not_take_starts_elsewhere_after_five_seconds() {
    let service = Service::default();
    service.add_stuck_member().await;
    service.write_plan(&[&["0"]]).await;
    let _a = service.start("a", 0..1);
    sleep(seconds(4)).await;
    assert_eq!(service.loads(), "");
    sleep(seconds(2)).await;
    assert_eq!((service.loads().as_str(), service.moves().0), ("a:1", 1));
}

#[tokio::test(start_paused = true)]
async fn a_job_moves_at_once_to_an_assignee_that_it_has_had_before() {
    let service = Service::default();
    service.add_stuck_member().await;
    service.write_plan(&[&["0"]]).await;
    let _a = service.start("a", 0..1);
    // The first time it is still waiting, and the second time it runs the job in place of its assignee.
    for wait in [1, 5] {
        sleep(seconds(wait)).await;
        service.write_plan(&[&[], &["0"]]).await;
        sleep(seconds(1)).await;
        assert_eq!(service.loads(), "a:1");
        service.write_plan(&[&["0"], &[]]).await;
        sleep(seconds(2)).await;
        assert_eq!(service.loads(), "");
    }
}

#[tokio::test(start_paused = true)]
async fn a_member_that_was_removed_from_the_plan_settles_again() {
    let service = Service::default();
    let _both = ["a", "b"].map(|name| service.start(name, 0..2));
    sleep(seconds(20)).await;
    service.write_plan(&[&["0", "1"]]).await;
    sleep(seconds(9)).await;
    assert_eq!(service.loads(), "a:2");
    sleep(seconds(2)).await;
    assert_eq!(service.loads(), "a:1 b:1");
}

#[tokio::test(start_paused = true)]
async fn an_instance_that_ignores_the_plan_can_run_beside_the_members() {
    let service = Service::default();
    let mut old = service.instance("old");
    for number in 0..6 {
        old.run(Job::new(service.store.clone(), number.to_string()), number);
    }
    sleep(seconds(1)).await;
    let _new = [service.start("a", 0..6), service.start("b", 0..6)];
    sleep(seconds(100)).await;
    assert_eq!(service.loads(), "old:6");
    old.stop().await;
    sleep(PROMPT).await;
    assert_eq!(service.loads(), "a:3 b:3");
}

#[tokio::test(start_paused = true)]
async fn a_scheduled_job_moves_only_between_runs() {
    let store = MemoryLocks::new();
    let finished = Arc::new(Mutex::new(Vec::new()));
    let start = |name: &'static str| {
        let spread = Spread::new(store.clone(), "reports");
        for job in ["x", "y"] {
            let finished = Arc::clone(&finished);
            tokio::spawn(spread.job(job).every(seconds(100)).try_run(move |lock| {
                let finished = Arc::clone(&finished);
                async move {
                    let ends = tokio::time::timeout(seconds(60), lock.ends()).await;
                    finished.lock().push(if ends.is_err() { name } else { "interrupted" });
                    Ok(())
                }
            }));
        }
    };
    start("a");
    sleep(seconds(20)).await;
    start("b");
    sleep(seconds(170)).await;
    finished.lock()[2..].sort_unstable();
    assert_eq!(*finished.lock(), ["a", "a", "a", "b"]);
}

#[tokio::test(start_paused = true)]
async fn the_jobs_of_a_process_are_listed_in_one_write() {
    let service = Service::default();
    let _a = service.start("a", 0..200);
    sleep(seconds(1)).await;
    let (_, writes) = service.store.get(reserved_names::JOB_INDEX).await.unwrap().unwrap();
    assert_eq!((Jobs::new(service.store).list().await.unwrap().len(), writes), (200, 1));
}

#[tokio::test(start_paused = true)]
async fn neighbouring_names_are_mixed_even_if_they_arrive_in_order() {
    let service = Service::default();
    let mut a = service.instance("a");
    for number in 100..130 {
        a.offer(number..number + 1);
        sleep(seconds(1)).await;
    }
    let _others = ["b", "c"].map(|name| service.start(name, 100..130));
    sleep(seconds(20)).await;
    assert_eq!(service.loads(), "a:10 b:10 c:10");
    let holders = Vec::from_iter(service.log.lock().running.values().copied());
    for group in holders.chunks(10) {
        assert!(["a", "b", "c"].iter().all(|name| group.contains(name)), "{holders:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_job_that_the_instances_add_or_end_one_after_the_other_moves_no_other_job() {
    let service = Service::default();
    let mut instances = service.three().await;
    let settled = service.log.lock().running.clone();
    let mut stops = Vec::new();
    for number in 60..63 {
        for instance in &mut instances {
            let earlier = std::mem::take(&mut instance.stop);
            instance.offer(number..number + 1);
            stops.push(std::mem::replace(&mut instance.stop, earlier));
            sleep(Duration::from_millis(300)).await;
        }
    }
    sleep(seconds(5)).await;
    assert_eq!(service.loads(), "a:21 b:21 c:21");
    assert!(settled.keys().all(|job| !service.log.lock().ended.contains_key(job)));
    while stops.pop().is_some() {
        sleep(Duration::from_millis(300)).await;
    }
    sleep(seconds(5)).await;
    assert_eq!(service.log.lock().running, settled);
}

#[tokio::test(start_paused = true)]
async fn paused_jobs_are_no_load() {
    let service = Service::default();
    let _both = ["a", "b"].map(|name| service.start(name, 0..12));
    sleep(seconds(20)).await;
    let mut on_a = service.log.lock().running.clone();
    on_a.retain(|_, instance| *instance == "a");
    let jobs = Jobs::new(service.store.clone());
    for job in on_a.keys() {
        jobs.pause(&job.to_string()).await.unwrap();
    }
    sleep(seconds(5)).await;
    assert_eq!(service.loads(), "a:3 b:3");
    for job in on_a.keys() {
        jobs.resume(&job.to_string()).await.unwrap();
    }
    sleep(seconds(5)).await;
    assert_eq!(service.loads(), "a:6 b:6");
}

#[test]
fn an_instance_whose_check_flaps_hands_its_jobs_over_until_it_is_steady() {
    for (fails, passes) in [(9, 1), (13, 13), (2, 2)] {
        in_simulated_time(async move {
            let service = Service::default();
            let [a, _b] = ["a", "b"].map(|name| service.start(name, 0..6));
            sleep(seconds(20)).await;
            let flap_for = async |time: u64| {
                for _ in 0..time.div_ceil(fails + passes) {
                    for (is_healthy, lasting) in [(false, fails), (true, passes)] {
                        a.is_healthy.store(is_healthy, SeqCst);
                        sleep(seconds(lasting)).await;
                    }
                }
            };
            flap_for(40).await;
            service.moves();
            flap_for(120).await;
            assert_eq!((service.loads().as_str(), service.moves().0), ("b:6", 0), "{fails} s");
            sleep(seconds(61)).await;
            assert_eq!(service.loads(), "a:3 b:3");
        });
    }
}

#[tokio::test(start_paused = true)]
async fn the_last_member_to_leave_deletes_the_plan() {
    let service = Service::default();
    let has_plan =
        async || service.store.get(&reserved_names::spread_plan("shards")).await.unwrap().is_some();
    for (instance, is_left) in service.three().await.into_iter().zip([true, true, false]) {
        instance.stop().await;
        assert_eq!(has_plan().await, is_left);
    }
}
