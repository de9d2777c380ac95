//! A job and a primary on every store, while its responses are late.

#![allow(clippy::unwrap_used, reason = "a row that cannot go on fails")]

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use quorate::parts::LockService;
use quorate::{BoxError, NodeId};
use quorate_etcd::EtcdLocks;
use quorate_failover::{Failover, FailoverOptions, FailoverPolicy, FailoverRole};
use quorate_kubernetes::{KubernetesLocks, RBAC};
use quorate_lock::Job;
use quorate_tests::{PATIENCE, Proxy, apply_rbac, etcd, kubernetes, postgres, start_postgres};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::backends::connected;
use super::clocks::without_stalls;
use crate::common::single_node;

const TTL: Duration = Duration::from_secs(15);

type Store = Arc<dyn LockService>;
type Log = watch::Sender<Vec<String>>;

#[test]
fn work_survives_late_responses_and_stops_before_its_successor_once_they_are_too_late() {
    let (Some(mut database), Some(etcd), Some(api)) = (postgres(), etcd(), kubernetes()) else {
        return;
    };
    start_postgres(&mut database);
    apply_rbac(&api, RBAC);
    let cluster = single_node();
    let local = |port| format!("127.0.0.1:{port}");
    without_stalls(async {
        tokio::join!(
            check("PostgreSQL", local(database.port), async |address| {
                erased(
                    connected(&format!("postgresql://postgres@{address}/postgres")).await.unwrap(),
                )
            }),
            check("etcd", local(etcd.port), async |address| {
                erased(EtcdLocks::connect([format!("http://{address}")]).unwrap())
            }),
            check("Kubernetes", local(api.port), async |address| {
                let file = kube::config::Kubeconfig::read_from(api.path("quorate")).unwrap();
                let mut config =
                    kube::Config::from_custom_kubeconfig(file, &Default::default()).await.unwrap();
                config.cluster_url = format!("https://{address}").parse().unwrap();
                erased(KubernetesLocks::with_config(config).unwrap())
            }),
            check("a remote cluster", cluster.cluster_address(0).to_owned(), async |address| {
                erased(connected(&format!("quorate://{address}/test")).await.unwrap())
            }),
        );
    });
}

fn erased(store: impl LockService + 'static) -> Store {
    Arc::new(store)
}

async fn check(name: &str, address: String, connect: impl AsyncFn(&str) -> Store) {
    let direct = connect(&address).await;
    let is_serving = async {
        while direct.holder("x").await.is_err() {
            sleep(Duration::from_millis(20)).await;
        }
    };
    timeout(PATIENCE, is_serving).await.expect(name);
    let proxy = Proxy::start(address.clone()).await;
    let standby_proxy = Proxy::start(address).await;
    let log = Log::default();
    let events = async |count| {
        let mut events = log.subscribe();
        let has_all =
            timeout(PATIENCE * 2, events.wait_for(|all| all.len() >= count)).await.is_ok();
        assert!(has_all, "{name}: {:?}", *log.borrow());
    };
    let holder = offer(connect(&proxy.address).await, "a", FailoverRole::Primary, &log);
    events(2).await;
    let _standby = offer(connect(&standby_proxy.address).await, "b", FailoverRole::Secondary, &log);

    for (delay, lasting) in [(Duration::ZERO, TTL / 3), (TTL / 4, TTL * 2)] {
        proxy.traffic().response_delay = delay;
        sleep(lasting).await;
        assert_eq!(log.borrow().len(), 2, "{name}: {:?}", *log.borrow());
    }

    standby_proxy.traffic().response_delay = TTL / 8;
    proxy.traffic().response_delay = TTL * 2;
    let mut changes = log.subscribe();
    let has_stopped =
        changes.wait_for(|all| all.iter().filter(|it| it.ends_with("ends")).count() == 2);
    assert!(timeout(TTL, has_stopped).await.is_ok(), "{name}: {:?}", *log.borrow());
    drop(holder);
    events(6).await;
    for kind in ["job: ", "primary: "] {
        let log = log.borrow();
        let of_kind: Vec<_> = log.iter().filter_map(|event| event.strip_prefix(kind)).collect();
        assert_eq!(of_kind, ["a begins", "a ends", "b begins"], "{kind}{name}");
    }
}

/// Competes for the job and the role until the result is dropped.
fn offer(
    store: Store,
    node: &'static str,
    role: FailoverRole,
    log: &Log,
) -> JoinSet<Result<(), quorate::errors::Unanswered>> {
    let policy = FailoverPolicy { health_check_interval: TTL / 3, ..FailoverPolicy::default() };
    let options = FailoverOptions { role, policy, ..FailoverOptions::default() };
    let failover = Failover::start(store.clone(), NodeId::new(node).unwrap(), options).unwrap();
    assert_eq!(failover.lease(), TTL);
    let mut tasks = JoinSet::new();
    let [of_job, of_primary] = [log.clone(), log.clone()];
    let job = Job::new(store, "import").takeover(TTL);
    tasks.spawn(job.try_run(move |_| work(format!("job: {node}"), of_job.clone())));
    tasks.spawn(failover.try_run(move |_| work(format!("primary: {node}"), of_primary.clone())));
    tasks
}

async fn work(name: String, log: Log) -> Result<(), BoxError> {
    log.send_modify(|log| log.push(format!("{name} begins")));
    let _working = Working(name, log);
    pending().await
}

struct Working(String, Log);

impl Drop for Working {
    fn drop(&mut self) {
        self.1.send_modify(|log| log.push(format!("{} ends", self.0)));
    }
}
