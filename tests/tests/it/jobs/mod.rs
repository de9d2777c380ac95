//! Scenes of jobs over a node and a client, and their commands over HTTP. `external::jobs` plays the same
//! scenes over etcd and PostgreSQL.

#![allow(clippy::unwrap_used, reason = "a scene that cannot go on fails")]

mod commands;
mod failures;
pub(crate) mod operators;
mod past;
mod spread;
mod steps;
mod without_node;

use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use quorate::errors::Unanswered;
use quorate::parts::LockService;
use quorate::{Config, Node};
use quorate_core::{BoxFuture, millis, since_1970};
use quorate_lock::{Job, JobStatus, Jobs, Run, RunError, Scheduled};
use quorate_tests::{PATIENCE, free_port};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

type Store = Arc<dyn LockService>;
type Scenes = Vec<(&'static str, fn(Scene) -> BoxFuture<'static, ()>)>;

macro_rules! scenes {
    ($scene:ident: $($name:literal => $body:expr,)*) => {
        vec![$(($name, |mut $scene| Box::pin(async move { let _ = &mut $scene; $body })),)*]
    };
}
use scenes;

const EACH_SECOND: &str = "* * * * * *";
/// A schedule whose runs are only those that a scene plants or asks for.
pub(crate) const FAR_AWAY: &str = "0 0 0 1 1 * 2999";
const HOUR: u64 = 3_600_000;
/// Thirty scenes poll one store at once.
const POLL: Duration = Duration::from_millis(200);

/// One job, and the processes that offer it.
struct Scene {
    store: Store,
    name: &'static str,
    offers: JoinSet<Result<(), Unanswered>>,
}

impl Scene {
    /// Its lock never expires during a scene, however slow the store is.
    fn job(&self) -> Job<Store> {
        Job::new(self.store.clone(), self.name).on("here").takeover(Duration::from_secs(600))
    }

    fn cron(&self, expression: &str) -> Scheduled<Store> {
        self.job().cron(expression, "UTC")
    }

    fn jobs(&self) -> Jobs<Store> {
        Jobs::new(self.store.clone())
    }

    /// Offers the job. The scene gets each attempt when it begins.
    fn offer<W>(
        &mut self,
        job: Scheduled<Store>,
        work: impl Fn(Run<Store>) -> W + Send + 'static,
    ) -> Attempts
    where
        W: Future<Output = Result<(), RunError>> + Send + 'static,
    {
        let (begin, begun) = mpsc::channel(1_000);
        self.offers.spawn(job.try_run(move |run| {
            let _ = begin.try_send(run.clone());
            work(run)
        }));
        Attempts(begun)
    }

    /// Writes the record that an earlier holder would have left.
    async fn plant(&self, record: serde_json::Value) {
        let key = format!("\0quorate/job/{}/runs", self.name);
        assert!(self.store.compare_and_swap(&key, 0, record.to_string().into()).await.unwrap());
    }

    async fn until(&self, condition: impl Fn(&JobStatus) -> bool) -> JobStatus {
        loop {
            match self.jobs().get(self.name).await {
                Ok(status) if condition(&status) => return status,
                _ => sleep(POLL).await,
            }
        }
    }

    /// Waits until the holder has added the job to the index.
    async fn until_listed(&self) {
        while !self.jobs().list().await.unwrap().iter().any(|job| job.name == self.name) {
            sleep(POLL).await;
        }
    }

    /// Waits until the job is held, and asks for a run.
    async fn run_now(&self) {
        self.until(|job| job.node.is_some() && !job.ignores_commands).await;
        self.jobs().run_now(self.name).await.unwrap();
    }
}

struct Attempts(mpsc::Receiver<Run<Store>>);

impl Attempts {
    async fn next(&mut self) -> Run<Store> {
        self.0.recv().await.expect("the job is offered")
    }

    async fn next_due(&mut self) -> u64 {
        ms(self.next().await.due())
    }
}

async fn succeed(_: Run<Store>) -> Result<(), RunError> {
    Ok(())
}

async fn hang(_: Run<Store>) -> Result<(), RunError> {
    std::future::pending().await
}

fn now() -> u64 {
    millis(since_1970())
}

fn ms(time: SystemTime) -> u64 {
    millis(time.duration_since(UNIX_EPOCH).unwrap())
}

pub(crate) async fn play(store: impl LockService + 'static) {
    let store: Store = Arc::new(store);
    while store.holder("ready").await.is_err() {
        sleep(POLL).await;
    }
    let all =
        [past::scenes(), steps::scenes(), commands::scenes(), failures::scenes(), spread::scenes()];
    let start = |(name, scene): (_, fn(_) -> _)| {
        let scene = scene(Scene { store: store.clone(), name, offers: JoinSet::new() });
        (name, tokio::spawn(timeout(PATIENCE * 2, scene)))
    };
    for (name, scene) in Vec::from_iter(all.into_iter().flatten().map(start)) {
        let ended = scene.await;
        assert!(matches!(ended, Ok(Ok(()))), "{name}: {ended:?}");
    }
}

async fn node(directory: &tempfile::TempDir) -> Node {
    let config =
        Config::builder().data_dir(directory.path()).bind(([127, 0, 0, 1], free_port()).into());
    Node::builder(config.enable_state().build().unwrap()).start().await.unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn over_a_node() {
    let directory = tempfile::tempdir().unwrap();
    play(node(&directory).await.state().within(PATIENCE)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn over_a_client() {
    let directory = tempfile::tempdir().unwrap();
    let node = node(&directory).await;
    play(
        quorate_client::Client::connect([node.address().to_string()])
            .await
            .unwrap()
            .state()
            .within(PATIENCE),
    )
    .await;
}
