//! Runs a real job on two nodes, one for each connection, through a crash and a pause.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use quorate_core::{FencingToken, Unanswered};
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use super::connection::Pair;
use super::patience::{eventually, within};
use super::relay::Relay;
use crate::guard::Lock;
use crate::job::{Job, JobError, JobState, Jobs};

/// The TTL of the job whose node crashes.
const SHORT_TTL: Duration = Duration::from_millis(1_500);

/// The TTL of the job that is paused. It never has to expire.
const LONG_TTL: Duration = Duration::from_secs(15);

/// How long a job may take to begin or to end a run. A holder rereads its commands after 50 s even if `changed` has
/// missed them, so this must be shorter.
const JOB_PATIENCE: Duration = Duration::from_secs(40);

const JOB: &str = "suite";

pub(super) async fn check(pair: Pair<'_>, prefix: &str) -> Result<(), String> {
    let crash = async {
        let trial = Trial::new(pair, format!("{prefix}/crash/"), SHORT_TTL);
        let result = trial.run(trial.crash()).await;
        if result.is_ok() || !trial.may_have_been_too_slow() {
            return result;
        }
        // A job rightly doesn't run while its service takes a third of the TTL to respond.
        let trial = Trial::new(pair, format!("{prefix}/slow crash/"), LONG_TTL);
        trial.run(trial.crash()).await
    };
    let trial = Trial::new(pair, format!("{prefix}/pause/"), LONG_TTL);
    tokio::try_join!(crash, trial.run(trial.pause())).map(drop)
}

/// One job, and the two nodes that offer it.
struct Trial<'a> {
    pair: Pair<'a>,
    prefix: String,
    ttl: Duration,
    runs: watch::Sender<Runs>,
    crashed: watch::Sender<Option<Node>>,
    is_over: watch::Sender<bool>,
    was_slow: Arc<AtomicBool>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Node {
    One,
    Other,
}

#[derive(Default)]
struct Runs {
    /// The runs whose work is going on, in the order in which they began.
    current: Vec<(Node, Arc<Lock<Relay>>)>,
    has_overlapped: bool,
}

impl<'a> Trial<'a> {
    fn new(pair: Pair<'a>, prefix: String, ttl: Duration) -> Self {
        Self {
            pair,
            prefix,
            ttl,
            runs: watch::Sender::default(),
            crashed: watch::Sender::default(),
            is_over: watch::Sender::default(),
            was_slow: Arc::default(),
        }
    }

    /// Offers the job on both nodes until `script` has ended.
    async fn run(&self, script: impl Future<Output = Result<(), String>>) -> Result<(), String> {
        let script = async {
            script.await?;
            self.is_over.send_replace(true);
            Ok(())
        };
        let result = tokio::try_join!(self.offer(Node::One), self.offer(Node::Other), script);
        if self.runs.borrow().has_overlapped {
            return Err(format!("a job with a ttl of {:?} ran on two nodes at once", self.ttl));
        }
        result.map(drop)
    }

    fn may_have_been_too_slow(&self) -> bool {
        self.was_slow.load(Ordering::Relaxed) && !self.runs.borrow().has_overlapped
    }

    async fn crash(&self) -> Result<(), String> {
        self.running("a job runs").await?;
        // The holder has to renew its lock meanwhile, while the other node waits for it.
        sleep(SHORT_TTL * 2).await;
        let (holder, token) = self.running("a job keeps running").await?;
        self.crashed.send_replace(Some(holder));
        let taken_over = self.until(|runs| runs.newest().filter(|(_, newer)| *newer > token));
        // The standby may begin to count the TTL only when it looks again, which is one TTL later.
        let taken_over = within(JOB_PATIENCE + self.ttl * 2, taken_over).await;
        taken_over.ok_or("another node takes a job over after a crash")?;
        Ok(())
    }

    async fn pause(&self) -> Result<(), String> {
        let operate = |relay| async {
            let jobs = Jobs::new(relay);
            self.running("a job runs").await?;
            eventually("a job can be paused", || operator_call(jobs.pause(JOB))).await?;
            let ended = self.until(|runs| runs.current.is_empty().then_some(()));
            within(JOB_PATIENCE, ended).await.ok_or("a job obeys `pause`")?;
            let is_paused = || async {
                let status = operator_call(jobs.get(JOB)).await?;
                Ok(status.filter(|status| status.state == JobState::Paused))
            };
            eventually("a paused job is listed as paused", is_paused).await?;
            eventually("a job can be resumed", || operator_call(jobs.resume(JOB))).await?;
            self.running("a job obeys `resume`").await.map(drop)
        };
        Relay::lend(self.pair.other.service(), &self.prefix, Arc::default(), operate).await
    }

    /// Offers the job on `node`, until the node crashes or the trial is over.
    async fn offer(&self, node: Node) -> Result<(), String> {
        let (connection, name) = match node {
            Node::One => (self.pair.one, "one"),
            Node::Other => (self.pair.other, "other"),
        };
        let is_over = reaches(self.is_over.subscribe(), true);
        let job = |relay| {
            let job = Job::new(relay, JOB).on(name).takeover(self.ttl).until(is_over);
            job.try_run(move |lock| {
                let run = Run::begin(self.runs.clone(), node, &lock);
                async move {
                    lock.ends().await;
                    drop(run);
                    Ok(())
                }
            })
        };
        let job = Relay::lend(connection.service(), &self.prefix, self.was_slow.clone(), job);
        tokio::select! {
            biased;
            () = reaches(self.crashed.subscribe(), Some(node)) => Ok(()),
            ended = job => ended.map_err(|error| format!("a job has failed: {error}")),
        }
    }

    /// Waits until the job runs, and returns its node and token.
    async fn running(&self, rule: &str) -> Result<(Node, FencingToken), String> {
        let run = within(JOB_PATIENCE, self.until(Runs::newest)).await;
        run.ok_or_else(|| format!("{rule} with a ttl of {:?}", self.ttl))
    }

    async fn until<T>(&self, find: impl Fn(&Runs) -> Option<T>) -> T {
        let mut runs = self.runs.subscribe();
        loop {
            if let Some(found) = find(&runs.borrow_and_update()) {
                return found;
            }
            runs.changed().await.expect("`self` has a sender");
        }
    }
}

impl Runs {
    fn newest(&self) -> Option<(Node, FencingToken)> {
        self.current.last().map(|(node, lock)| (*node, lock.token()))
    }
}

/// Keeps a run in [`Runs`] until its work ends or is dropped.
struct Run {
    runs: watch::Sender<Runs>,
    node: Node,
}

impl Run {
    fn begin(runs: watch::Sender<Runs>, node: Node, lock: &Arc<Lock<Relay>>) -> Self {
        runs.send_modify(|runs| {
            // After a stall, the work under an expired lock may not have been dropped yet, which is no overlap.
            runs.has_overlapped |=
                runs.current.iter().any(|(_, lock)| lock.until() > Instant::now());
            runs.current.push((node, lock.clone()));
        });
        Self { runs, node }
    }
}

impl Drop for Run {
    fn drop(&mut self) {
        self.runs.send_modify(|runs| runs.current.retain(|(node, _)| *node != self.node));
    }
}

/// The response to an idempotent call of [`Jobs`], or `None` if it should be repeated. A job is not found between two
/// holders if the first one has not listed it yet.
async fn operator_call<T>(
    call: impl Future<Output = Result<T, JobError>>,
) -> Result<Option<T>, String> {
    match within(JOB_PATIENCE * 3, call).await.ok_or("a command for a job does not return")? {
        Ok(response) => Ok(Some(response)),
        Err(JobError::NotFound(_) | JobError::Unanswered(Unanswered::Unknown(_))) => Ok(None),
        Err(error) => Err(format!("a command for a job has failed: {error}")),
    }
}

/// Returns when the watched value is `wanted`, or its trial is gone.
async fn reaches<T: PartialEq>(mut values: watch::Receiver<T>, wanted: T) {
    let _ = values.wait_for(move |value| *value == wanted).await;
}
