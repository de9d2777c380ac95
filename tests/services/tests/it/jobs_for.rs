//! `Runner::jobs_for` on a store in memory, under tokio's paused clock.

use std::collections::BTreeSet;
use std::future::pending;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate::errors::RunnerError;
use quorate::jobs::JobState;
use quorate::parts::{LockService, MemoryStore};
use quorate::{Collection, Error, Lock, Runner, State};
use quorate_core::internal::reserved_names::{JOB_INDEX, job_lock, job_record, spread_plan};
use tokio::task::JoinHandle;
use tokio::time::sleep;

const SECOND: Duration = Duration::from_secs(1);

struct Service {
    store: MemoryStore,
    operator: State,
    tenants: Collection<bool>,
    /// What the work has reported, such as `+ada` and `-ada`.
    log: Arc<Mutex<Vec<String>>>,
}

type Instance = JoinHandle<Result<(), RunnerError>>;

impl Service {
    async fn with(tenants: &[&str]) -> Self {
        let store = MemoryStore::new();
        let operator = store.connect();
        let service =
            Self { tenants: operator.collection("tenant/"), store, operator, log: Arc::default() };
        for tenant in tenants {
            service.tenants.set(tenant, &true).await.unwrap();
        }
        service
    }

    /// Its work needs half a second to finish.
    fn runner(&self, state: &State) -> Runner {
        let log = Arc::clone(&self.log);
        let work = async move |tenant: String, lock: Arc<Lock>| {
            log.lock().unwrap().push(format!("+{tenant}"));
            lock.ends().await;
            sleep(SECOND / 2).await;
            log.lock().unwrap().push(format!("-{tenant}"));
            Ok::<_, Error>(())
        };
        state.runner().jobs_for(state.spread("tenants"), &state.collection::<bool>("tenant/"), work)
    }

    fn start(&self) -> Instance {
        spawn(self.runner(&self.store.connect()))
    }

    async fn log_after(&self, time: Duration) -> String {
        sleep(time).await;
        std::mem::take(&mut *self.log.lock().unwrap()).join(" ")
    }

    async fn jobs(&self) -> Vec<String> {
        self.operator.jobs().list().await.unwrap().into_iter().map(|job| job.name).collect()
    }

    async fn has(&self, key: &str) -> bool {
        LockService::get(&self.operator, key).await.unwrap().is_some()
    }
}

fn spawn(runner: Runner) -> Instance {
    tokio::spawn(runner.run_until(pending::<()>()))
}

#[tokio::test(start_paused = true)]
async fn a_job_follows_its_key_whatever_the_value_and_leaves_nothing_behind() {
    let service = Service::with(&[]).await;
    let _instances = [service.start(), service.start()];
    service.operator.set("tenant/ada", "not JSON").await.unwrap();
    assert_eq!(service.log_after(SECOND).await, "+ada");
    service.tenants.set("ada", &false).await.unwrap();
    assert_eq!(service.log_after(SECOND).await, "");
    service.tenants.delete("ada").await.unwrap();
    assert_eq!(service.log_after(3 * SECOND).await, "-ada");
    for key in [job_record("tenant/ada"), JOB_INDEX.to_owned(), spread_plan("tenants")] {
        assert!(!service.has(&key).await, "{key:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_key_that_returns_while_its_job_ends_gets_it_back_afterwards() {
    let service = Service::with(&["ada"]).await;
    let _instance = service.start();
    assert_eq!(service.log_after(SECOND).await, "+ada");
    service.tenants.delete("ada").await.unwrap();
    sleep(SECOND / 10).await;
    service.tenants.set("ada", &true).await.unwrap();
    assert_eq!(service.log_after(3 * SECOND).await, "-ada +ada");
}

#[tokio::test(start_paused = true)]
async fn a_job_is_forgotten_although_its_key_went_while_no_instance_ran_and_a_dead_one_had_its_lock()
 {
    let service = Service::with(&["ada", "bob"]).await;
    service.runner(&service.store.connect()).run_until(sleep(SECOND)).await.unwrap();
    let lock = job_lock("tenant/ada");
    LockService::try_lock(&service.operator, &lock, "dead", 10 * SECOND).await.unwrap().unwrap();
    service.tenants.delete("ada").await.unwrap();
    let _instance = service.start();
    sleep(9 * SECOND).await;
    assert_eq!(service.jobs().await, ["tenant/ada", "tenant/bob"]);
    sleep(3 * SECOND).await;
    assert_eq!(service.jobs().await, ["tenant/bob"]);
}

#[tokio::test(start_paused = true)]
async fn a_shutdown_while_a_job_is_being_forgotten_leaves_no_lock() {
    struct Slow;
    impl quorate::parts::LinkWrapper for Slow {
        async fn write(
            &self,
            link: &Arc<dyn quorate::parts::Link>,
            command: quorate::parts::Command,
            level: Option<quorate_core::ConsistencyLevel>,
            wait: Duration,
        ) -> Result<quorate::parts::WriteResponse, Error> {
            sleep(SECOND / 10).await;
            link.write(command, level, wait).await
        }
    }
    let service = Service::with(&["ada"]).await;
    service.runner(&service.store.connect()).run_until(sleep(SECOND)).await.unwrap();
    service.tenants.delete("ada").await.unwrap();
    let slow = service.store.connect().wrap_link(Slow);
    service.runner(&slow).run_until(sleep(SECOND * 3 / 20)).await.unwrap();
    assert_eq!(service.jobs().await, [""; 0]);
    assert_eq!(LockService::holder(&service.operator, &job_lock("tenant/ada")).await, Ok(None));
}

#[tokio::test(start_paused = true)]
async fn jobs_beside_the_prefix_and_those_that_the_process_offers_itself_are_kept() {
    let service = Service::with(&[]).await;
    let state = service.store.connect();
    state.job("tenants").until(sleep(SECOND)).try_run(|_| pending()).await.unwrap();
    // After each failure, its lock is free for a second.
    let failing = async |_| Err("broken");
    let _instance =
        spawn(service.runner(&state).job(state.job("tenant/cleanup").attempts(1), failing));
    sleep(SECOND / 10).await;
    service.tenants.set("ada", &true).await.unwrap();
    service.tenants.delete("ada").await.unwrap();
    sleep(10 * SECOND).await;
    assert_eq!(service.jobs().await, ["tenant/cleanup", "tenants"]);
    assert_eq!(state.jobs().get("tenant/cleanup").await.unwrap().history.len(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_lagging_instance_does_not_forget_the_job_of_a_key_that_exists() {
    struct Blind;
    impl quorate::parts::LinkWrapper for Blind {
        fn changes(
            &self,
            link: &Arc<dyn quorate::parts::Link>,
            _: bytes::Bytes,
            since: quorate_kv::Seen,
        ) -> quorate_dist_state::Changes {
            link.changes("other/".into(), since)
        }
    }
    let service = Service::with(&[]).await;
    let _blind = spawn(service.runner(&service.store.connect().wrap_link(Blind)));
    sleep(SECOND).await;
    service.tenants.set("ada", &true).await.unwrap();
    service.runner(&service.store.connect()).run_until(sleep(SECOND)).await.unwrap();
    assert_eq!(service.log_after(7_200 * SECOND).await, "+ada -ada");
    assert_eq!(service.jobs().await, ["tenant/ada"]);
}

#[tokio::test(start_paused = true)]
async fn keys_that_cannot_have_a_job_stop_no_other() {
    let service = Service::with(&[&"x".repeat(4_080), "zoe"]).await;
    service.operator.set(&b"tenant/\xff"[..], "true").await.unwrap();
    let instance = service.start();
    assert_eq!(service.log_after(7_200 * SECOND).await, "+zoe");
    assert_eq!(service.jobs().await, ["tenant/zoe"]);
    assert!(!instance.is_finished());
}

#[tokio::test(start_paused = true)]
async fn more_keys_than_jobs_fit_wait_for_room() {
    let names = Vec::from_iter((0..600).map(|number| format!("{number:03990}")));
    let service = Service::with(&Vec::from_iter(names.iter().map(String::as_str))).await;
    let _instance = service.start();
    sleep(10 * SECOND).await;
    // Each name takes 4,000 bytes of 1 MiB.
    let first = BTreeSet::from_iter(service.jobs().await);
    assert_eq!(first.len(), 262);
    for key in &first {
        service.operator.delete(key.as_str()).await.unwrap();
    }
    sleep(3_700 * SECOND).await;
    let jobs = service.operator.jobs().list().await.unwrap();
    assert_eq!(jobs.len(), 262);
    assert!(jobs.iter().all(|job| job.state == JobState::Running && !first.contains(&job.name)));
}

#[tokio::test(start_paused = true)]
async fn a_closure_schedules_each_job_and_one_that_it_gets_wrong_shows_as_not_offered() {
    let service = Service::with(&["UTC", "Atlantis", "renamed"]).await;
    let state = service.store.connect();
    let spread = state.spread("reports");
    let jobs = move |name: String| {
        spread.job(name.replace("renamed", "other")).cron("0 * * * * *", &name["tenant/".len()..])
    };
    let log = Arc::clone(&service.log);
    let _instance =
        spawn(state.runner().jobs_for(jobs, &service.tenants, async move |tenant, run| {
            log.lock().unwrap().push(format!("{tenant}:{}", run.attempt()));
            Ok::<_, Error>(())
        }));
    assert_eq!(service.log_after(120 * SECOND).await, "UTC:1 UTC:1");
    let jobs = state.jobs().list().await.unwrap();
    let idle = jobs.iter().filter(|job| job.state == JobState::NotOffered);
    assert_eq!(Vec::from_iter(idle.map(|job| &job.name)), ["tenant/Atlantis", "tenant/renamed"]);
    service.tenants.clear().await.unwrap();
    sleep(3 * SECOND).await;
    assert_eq!(service.jobs().await, [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn settings_that_are_wrong_for_every_key_fail_the_runner() {
    let service = Service::with(&["ada", "bob"]).await;
    let state = service.store.connect();
    let spread = state.spread("reports");
    let jobs = move |name| spread.job(name).cron("0 2 * * *", "Atlantis");
    let runner = state.runner().jobs_for(jobs, &service.tenants, async |_, _| Ok::<_, Error>(()));
    let error = runner.run_until(sleep(SECOND)).await.unwrap_err().to_string();
    assert!(error.contains("Atlantis"), "{error}");
}

#[tokio::test(start_paused = true)]
async fn an_instance_is_one_member_although_it_names_its_spread_for_each_job() {
    let service = Service::with(&[]).await;
    let state = service.store.connect();
    let runner = state.runner();
    let jobs = move |name| state.spread("tenants").job(name);
    let _instance = spawn(
        runner.jobs_for(jobs, &service.tenants, async |_, _| pending::<Result<(), Error>>().await),
    );
    for tenant in ["ada", "bob", "cy"] {
        service.tenants.set(tenant, &true).await.unwrap();
        sleep(SECOND).await;
    }
    let (plan, _) =
        LockService::get(&service.operator, &spread_plan("tenants")).await.unwrap().unwrap();
    let plan: serde_json::Value = serde_json::from_slice(&plan).unwrap();
    assert_eq!(plan["members"].as_object().unwrap().len(), 1, "{plan}");
}

#[tokio::test(start_paused = true)]
async fn a_prefix_that_could_reach_other_jobs_fails_the_runner() {
    for (prefix, why) in [
        ("", "end it with a separator"),
        ("team", "end it with a separator"),
        ("tenant/eu/", "one name"),
    ] {
        let service = Service::with(&[]).await;
        let state = service.store.connect();
        let keys = state.collection::<bool>(prefix);
        let runner = service
            .runner(&state)
            .jobs_for(state.spread("more"), &keys, async |_, _| Ok::<_, Error>(()));
        let error = runner.run_until(sleep(SECOND)).await.unwrap_err().to_string();
        assert!(error.contains(why), "{error}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_cancelled_runner_gives_up_its_jobs_and_can_be_replaced() {
    let service = Service::with(&["ada"]).await;
    let state = service.store.connect();
    for _ in 0..2 {
        let instance = spawn(service.runner(&state));
        assert_eq!(service.log_after(3 * SECOND).await, "+ada");
        instance.abort();
        sleep(SECOND).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_takeover_that_the_state_does_not_allow_is_refused_in_a_spread_too() {
    let spread = MemoryStore::new().connect().spread("shards");
    for (takeover, why) in [(SECOND / 20, "leaves no time"), (90_000 * SECOND, "limit of 86400s")] {
        let refusal =
            spread.job("feed").takeover(takeover).try_run(|_| pending()).await.unwrap_err();
        assert!(refusal.to_string().contains(why), "{refusal}");
    }
}
