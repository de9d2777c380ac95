//! The contract for work that runs on one node, as a table: each rule, for each kind of job and the primary, on each
//! backend. The lengths of the pauses are tested in simulated time, in `quorate-lock` and `quorate-failover`.

#![allow(clippy::unwrap_used, reason = "a case that cannot go on fails")]

use std::ops::Deref;
use std::time::Duration;

use quorate::config::{FailoverOptions, FailoverRole};
use quorate::errors::Unanswered;
use quorate::parts::LockService as _;
use quorate::{BoxError, ErrorKind, Failover, Lock, Node, NodeId, State};
use quorate_tests::{PATIENCE, postgres, start_postgres};
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::backends::connected;
use crate::embedded::config;

#[derive(Debug, Clone, Copy, PartialEq)]
enum Kind {
    Continuous,
    Periodic,
    Cron,
    Primary,
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Rule {
    HeldWithoutTheArgument,
    OkIsFinished,
    ErrorGivesUpTheLock,
    PanicGivesUpTheLock,
    TimeoutGivesUpTheLock,
    OkAfterEndsIsFinished,
    ErrorAfterEndsIsResumed,
    DroppedAfterTheTimeToFinish,
    DroppedWhenTheLockIsLost,
}

const KINDS: [Kind; 4] = [Kind::Continuous, Kind::Periodic, Kind::Cron, Kind::Primary];

const RULES: [Rule; 9] = [
    Rule::HeldWithoutTheArgument,
    Rule::OkIsFinished,
    Rule::ErrorGivesUpTheLock,
    Rule::PanicGivesUpTheLock,
    Rule::TimeoutGivesUpTheLock,
    Rule::OkAfterEndsIsFinished,
    Rule::ErrorAfterEndsIsResumed,
    Rule::DroppedAfterTheTimeToFinish,
    Rule::DroppedWhenTheLockIsLost,
];

const SECOND: Duration = Duration::from_secs(1);

/// Outlasts a stalled machine, but a holder still notices soon that its lock is gone.
const TTL: Duration = Duration::from_secs(18);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_work_follows_one_contract_on_every_backend() -> anyhow::Result<()> {
    let Some(mut server) = postgres() else { return Ok(()) };
    start_postgres(&mut server);
    let directory = tempfile::tempdir()?;
    let node = Node::builder(config(&directory).build()?).start().await?;
    let database = format!("postgresql://postgres@127.0.0.1:{}/postgres", server.port);
    let backends = [
        ("node", node.state()),
        ("client", connected(&format!("quorate://{}", node.address())).await?),
        ("postgres", connected(&database).await?),
    ];

    let mut cases = Vec::new();
    for (backend, state) in backends {
        for kind in KINDS {
            for rule in RULES {
                // The primary has no timeout.
                if kind == Kind::Primary && rule == Rule::TimeoutGivesUpTheLock {
                    continue;
                }
                let name = format!("{backend}-{kind:?}-{rule:?}");
                let case = Case::new(state.within(PATIENCE), name.clone(), kind, rule);
                cases.push((name, tokio::spawn(timeout(PATIENCE * 2, check(case)))));
            }
        }
    }
    let mut failed = Vec::new();
    for (name, case) in cases {
        let ended = case.await;
        if !matches!(ended, Ok(Ok(()))) {
            failed.push(format!("{name}: {ended:?}"));
        }
    }
    assert!(failed.is_empty(), "{failed:#?}");
    Ok(())
}

async fn check(mut case: Case) {
    let stop_a = case.offer("a");
    let mut first = case.next().await;
    let _stop_b = case.offer("b");
    match case.rule {
        Rule::HeldWithoutTheArgument => {
            let fenced = first.lock.state();
            drop(first.lock);
            for _ in 0..20 {
                fenced.set(&case.name, "written").await.unwrap();
            }
            assert!(!first.result.is_closed());
        }
        Rule::OkIsFinished => {
            first.result.send(Return::Ok).unwrap();
            case.next().await.assert_new_run(&case).await;
        }
        Rule::ErrorGivesUpTheLock => {
            check_failure(case, first, Some(Return::Error), "disk full").await;
        }
        Rule::PanicGivesUpTheLock => check_failure(case, first, Some(Return::Panic), "a bug").await,
        Rule::TimeoutGivesUpTheLock => check_failure(case, first, None, "timed out").await,
        Rule::OkAfterEndsIsFinished => {
            drop(stop_a);
            first.lock.ends().await;
            first.result.send(Return::Ok).unwrap();
            case.next().await.assert_new_run(&case).await;
        }
        Rule::ErrorAfterEndsIsResumed => {
            drop(stop_a);
            first.lock.ends().await;
            first.result.send(Return::Error).unwrap();
            case.offers.join_next().await.unwrap().unwrap().unwrap();
            case.next().await.assert_resumes(&case).await;
        }
        Rule::DroppedAfterTheTimeToFinish => {
            drop(stop_a);
            first.result.closed().await;
            case.next().await.assert_resumes(&case).await;
        }
        Rule::DroppedWhenTheLockIsLost => {
            case.state.release(first.lock.name(), first.lock.token()).await.unwrap();
            first.result.closed().await;
            assert!(case.next().await.lock.token() > first.lock.token());
        }
    }
}

/// Fails each attempt of process `a`, and keeps its guard as a spawned worker would, until the work has moved to `b`.
async fn check_failure(mut case: Case, mut attempt: Attempt, result: Option<Return>, shown: &str) {
    while attempt.process == "a" {
        match result {
            Some(result) => attempt.result.send(result).unwrap(),
            None => attempt.result.closed().await,
        }
        let straggler = attempt.lock;
        attempt = case.next().await;
        assert!(attempt.lock.token() > straggler.token());
        straggler.ends().await;
        let refused = straggler.state().collection("late/").set(&case.name, &1).await;
        assert_eq!(refused.map_err(|error| error.kind()), Err(ErrorKind::LockLost));
    }
    while !case.last_error().await.is_some_and(|error| error.contains(shown)) {
        sleep(SECOND / 10).await;
    }
}

/// One cell of the table: a piece of work, and the processes that offer it.
struct Case {
    state: State,
    name: String,
    kind: Kind,
    rule: Rule,
    offers: JoinSet<Result<(), Unanswered>>,
    /// That of the latest offer, if the work is the primary's.
    failover: Option<Failover>,
    begin: mpsc::Sender<Attempt>,
    begun: mpsc::Receiver<Attempt>,
}

impl Case {
    fn new(state: State, name: String, kind: Kind, rule: Rule) -> Self {
        let (begin, begun) = mpsc::channel(8);
        Self { state, name, kind, rule, offers: JoinSet::new(), failover: None, begin, begun }
    }

    /// Offers the work as `process`, which shuts down when the result is dropped.
    fn offer(&mut self, process: &'static str) -> oneshot::Sender<()> {
        let (stop, stopped) = oneshot::channel();
        let worker = Worker { process, begin: self.begin.clone() };
        if self.kind == Kind::Primary {
            self.offer_primary(worker, stopped);
        } else {
            self.offer_job(worker, stopped);
        }
        stop
    }

    fn offer_job(&mut self, worker: Worker, stopped: oneshot::Receiver<()>) {
        let job = self.state.job(&self.name).takeover(TTL).until(stopped);
        let job = match self.rule {
            Rule::TimeoutGivesUpTheLock if worker.process == "a" => job.timeout(SECOND),
            Rule::DroppedAfterTheTimeToFinish => job.finish_within(SECOND),
            _ => job.finish_within(PATIENCE),
        };
        if self.kind == Kind::Cron {
            let job = job.cron("* * * * * *", "UTC");
            self.offers.spawn(async move { job.try_run(async |run| worker.work(run).await).await });
        } else {
            let job = if self.kind == Kind::Periodic { job.every(SECOND) } else { job };
            self.offers
                .spawn(async move { job.try_run(async |lock| worker.work(lock).await).await });
        }
    }

    fn offer_primary(&mut self, worker: Worker, stopped: oneshot::Receiver<()>) {
        let role =
            if worker.process == "a" { FailoverRole::Primary } else { FailoverRole::Secondary };
        let mut options =
            FailoverOptions { role, group: self.name.clone(), ..FailoverOptions::default() };
        options.policy.health_check_interval = TTL / options.policy.failure_threshold;
        let id = NodeId::new(worker.process).unwrap();
        let failover = Failover::start(self.state.clone(), id, options).unwrap();
        self.failover = Some(failover.clone());
        self.offers.spawn(async move {
            let stop = async {
                let _ = stopped.await;
                failover.stop().await;
            };
            tokio::join!(failover.try_run(async |lock| worker.work(lock).await), stop).0
        });
    }

    async fn next(&mut self) -> Attempt {
        self.begun.recv().await.unwrap()
    }

    /// The failure that the status shows.
    async fn last_error(&self) -> Option<String> {
        match &self.failover {
            Some(failover) => Some(failover.status().await.unwrap().last_failure?.error),
            None => self.state.jobs().get(&self.name).await.unwrap().run?.error,
        }
    }
}

struct Worker {
    process: &'static str,
    begin: mpsc::Sender<Attempt>,
}

impl Worker {
    /// Gives its argument to the test, and ends as the test tells it to.
    async fn work(
        &self,
        lock: impl Deref<Target = Lock> + Send + Sync + 'static,
    ) -> Result<(), BoxError> {
        let (result, told) = oneshot::channel();
        let attempt = Attempt { process: self.process, lock: Box::new(lock), result };
        let _ = self.begin.send(attempt).await;
        match told.await? {
            Return::Ok => Ok(()),
            Return::Error => Err("disk full".into()),
            Return::Panic => std::panic::resume_unwind(Box::new("a bug")),
        }
    }
}

#[derive(Debug, Clone, Copy)]
enum Return {
    Ok,
    Error,
    Panic,
}

/// A running attempt.
struct Attempt {
    process: &'static str,
    lock: Box<dyn Deref<Target = Lock> + Send + Sync>,
    /// Closes when the future of the work is dropped.
    result: oneshot::Sender<Return>,
}

impl Attempt {
    async fn assert_new_run(&self, case: &Case) {
        assert_eq!(case.last_error().await, None);
        if case.kind != Kind::Primary {
            let job = case.state.jobs().get(&case.name).await.unwrap();
            assert!(job.last.is_some());
            assert_eq!(job.run.unwrap().attempt, 1);
        }
    }

    async fn assert_resumes(&self, case: &Case) {
        assert_eq!(self.process, "b");
        assert_eq!(case.last_error().await, None);
        if case.kind != Kind::Primary {
            let job = case.state.jobs().get(&case.name).await.unwrap();
            assert_eq!(job.failed_attempts, 0);
            assert_eq!(job.run.unwrap().attempt, 2);
        }
    }
}
