//! Keys, watches, locks and jobs, over a node in this process or a remote one.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use bytes::Bytes;
use pyo3::prelude::*;
use quorate::parts::adopt;
use quorate::{Changes, LockError, Watched};
use quorate_client::Client;
use quorate_dist_state::running::Link as _;
use quorate_dist_state::{Query, ReadLevel};
use tokio::sync::{Mutex, watch};
use tokio::time::timeout;

use crate::bridge::Call;
use crate::fork_safety::Owned;
use crate::loan::{Borrower, give_up};
use crate::value::{CallResult, Raise, Value};

#[pyclass(frozen)]
pub(crate) struct State(Owned<Handle>);

#[derive(Clone)]
struct Handle {
    state: quorate::State,
    jobs: Jobs,
}

/// The jobs that a shutdown waits for.
#[derive(Clone, Default)]
struct Jobs {
    /// Each running job has a receiver. The value is the longest `finish_within`.
    running: watch::Sender<Duration>,
    node: Option<quorate::Node>,
}

impl From<quorate::State> for State {
    fn from(state: quorate::State) -> Self {
        Self(Owned::new(Handle { state, jobs: Jobs::default() }))
    }
}

impl State {
    pub(crate) fn of_node(node: quorate::Node, state: quorate::State) -> Self {
        Self(Owned::new(Handle { state, jobs: Jobs { node: Some(node), ..Jobs::default() } }))
    }

    fn state(&self) -> Result<quorate::State, Raise> {
        Ok(self.0.get()?.state.clone())
    }

    pub(crate) fn duplicate(&self) -> Result<Self, Raise> {
        Ok(Self(Owned::new(self.0.get()?.clone())))
    }
}

#[pyfunction]
pub(crate) fn connect(
    addresses: Vec<String>,
    cluster_name: String,
    token: Option<String>,
    tls_ca: Option<PathBuf>,
    timeout: f64,
) -> Call {
    let mut builder = Client::builder();
    if let Some(token) = token {
        builder = builder.token(token);
    }
    if let Some(file) = tls_ca {
        builder = builder.tls_ca(file);
    }
    Call::new(async move {
        let client = builder.cluster_name(cluster_name).connect(addresses).await;
        let client = client.map_err(|error| Raise::failed(&error))?;
        Ok(Value::State(adopt(client).within(seconds(timeout)).with_retries().into()))
    })
}

#[pymethods]
impl State {
    fn get(&self, key: &[u8], is_dirty: bool) -> Result<Call, Raise> {
        let key = copy(key);
        let state = self.state()?;
        Ok(Call::new(async move {
            let item = if is_dirty { state.get_dirty(key).await } else { state.get(key).await };
            Ok(Value::bytes(item?.map(|item| item.value)))
        }))
    }

    fn set(&self, key: &[u8], value: &[u8]) -> Result<Call, Raise> {
        let key = copy(key);
        let value = copy(value);
        let state = self.state()?;
        Ok(Call::new(async move { Ok(state.set(key, value).await.map(|_| Value::NONE)?) }))
    }

    fn delete(&self, key: &[u8]) -> Result<Call, Raise> {
        let key = copy(key);
        let state = self.state()?;
        Ok(Call::new(async move { Ok(Value::Bool(state.delete(key).await?)) }))
    }

    /// Returns whether it swapped, and the current value.
    fn compare_and_swap(
        &self,
        key: &[u8],
        expected: Option<&[u8]>,
        new: Option<&[u8]>,
    ) -> Result<Call, Raise> {
        let key = copy(key);
        let expected = expected.map(copy);
        let new = new.map(copy);
        let state = self.state()?;
        Ok(Call::new(async move {
            let swap = state.compare_and_swap(key, expected, new).await?;
            let current = Value::bytes(swap.current.map(|item| item.value));
            Ok(Value::List(vec![Value::Bool(swap.swapped), current]))
        }))
    }

    fn list(&self, prefix: &[u8]) -> Result<Call, Raise> {
        let prefix = copy(prefix);
        let state = self.state()?;
        Ok(Call::new(async move {
            let items = state.list(prefix).await?.items.into_iter();
            let pairs = items
                .map(|(key, item)| Value::List(vec![Value::bytes(key), Value::bytes(item.value)]));
            Ok(Value::List(pairs.collect()))
        }))
    }

    fn watch(&self, prefix: &[u8]) -> Result<Call, Raise> {
        let prefix = copy(prefix);
        let state = self.state()?;
        Ok(Call::new(async move {
            if !state.link().sees_changes() {
                return Err(Raise("Failed", "a witness has no keys to watch".to_owned()));
            }
            let (_, now) = state.read_at(Query::Revision, ReadLevel::Linearizable).await?;
            Ok(Value::Watch(Watch(Owned::new(Arc::new(Mutex::new(state.changes(prefix, now)))))))
        }))
    }

    /// Waits for the lock, lends it, and releases it.
    fn lock(
        &self,
        name: String,
        ttl: f64,
        wait: f64,
        max_stall: Option<f64>,
    ) -> Result<Call, Raise> {
        let what = format!("the lock {name:?}");
        let state = self.state()?;
        Ok(Call::with_events(None, move |caller| async move {
            let borrower = Borrower::new(caller.clone());
            let timeout = state.timeout();
            let held = async {
                let lock = state.within(seconds(wait)).lock(name, seconds(ttl)).await?;
                lock.run(|lock| borrower.lend(lock, None, timeout)).await.ok_or(LockError::Lost)
            };
            tokio::select! {
                biased;
                () = caller.stalled(max_stall.map(seconds)) => Err(Raise("LockLost", give_up(&what))),
                held = held => Ok(held.map(|_| Value::NONE)?),
            }
        }))
    }

    fn job(&self, settings: JobSettings, max_stall: Option<f64>) -> Result<Call, Raise> {
        let what = format!("the job {:?}", settings.name);
        let max_stall = max_stall.map(seconds);
        let jobs = self.0.get()?.jobs.running.clone();
        jobs.send_modify(|longest| *longest = seconds(settings.finish_within).max(*longest));
        let state = self.state()?;
        Ok(Borrower::offer(what, max_stall, move |borrower| {
            let running = jobs.subscribe();
            let job = job(state.clone(), settings.clone(), borrower);
            async move {
                let result = job.await;
                drop(running);
                result
            }
        }))
    }

    /// Returns when the node or the client has stopped. Fails if the node has failed.
    fn stopped(&self) -> Result<Call, Raise> {
        let state = self.state()?;
        Ok(Call::new(async move {
            state.link().stopping().await;
            Ok(state.link().stopped().await.map(|()| Value::NONE)?)
        }))
    }

    /// Waits for the jobs. The lock of one that does not end is never released, so it can only expire.
    fn stop(&self) -> Result<Call, Raise> {
        let Jobs { running, node } = self.0.get()?.jobs.clone();
        let state = self.state()?;
        Ok(Call::new(async move {
            state.link().begin_stop();
            let limit = *running.borrow() + CLEANUP;
            if timeout(limit, running.closed()).await.is_err() {
                tracing::error!(
                    "a job is still running {limit:?} after the shutdown began; leaving it behind"
                );
                if let Some(node) = node {
                    node.stop_now();
                }
            }
            Ok(state.link().stop().await.map(|()| Value::NONE)?)
        }))
    }
}

/// How long a shutdown waits for a cancelled run.
const CLEANUP: Duration = Duration::from_secs(3);

/// Python enforces `finish_within`, because dropping a Rust future would release the lock of a working thread.
const NEVER: Duration = Duration::from_secs(1 << 30);

#[pyfunction]
pub(crate) fn check_schedule(cron: &str, zone: &str) -> Result<(), Raise> {
    quorate_lock::check_schedule(cron, zone).map_err(|why| Raise("ConfigError", why))
}

#[derive(Clone, FromPyObject)]
struct JobSettings {
    name: String,
    every: Option<f64>,
    cron: Option<String>,
    zone: String,
    takeover: f64,
    finish_within: f64,
}

async fn job(state: quorate::State, settings: JobSettings, borrower: Borrower) -> CallResult {
    let JobSettings { name, every, cron, zone, takeover, .. } = settings;
    let mut job = state.job(name).takeover(seconds(takeover)).finish_within(NEVER);
    if let Some(every) = every {
        job = job.every(seconds(every));
    }
    let job = job.until(borrower.winds_down());
    let timeout = state.timeout();
    if let Some(cron) = cron {
        let work = |run: quorate_lock::Run<_>| {
            let due = run.due().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs_f64();
            let key = run.key("");
            let lent = borrower.clone().lend(run, Some((due, key)), timeout);
            async { Ok(lent.await?) }
        };
        job.cron(&cron, &zone).try_run(work).await?;
    } else {
        let work = |lock| {
            let lent = borrower.clone().lend(lock, None, timeout);
            async { Ok(lent.await?) }
        };
        job.try_run(work).await?;
    }
    Ok(Value::NONE)
}

#[pyclass(frozen)]
pub(crate) struct Watch(Owned<Arc<Mutex<Changes>>>);

#[pymethods]
impl Watch {
    /// A change as key, value and revision; a gap as two revisions; or `None` at the end.
    fn next(&self) -> Result<Call, Raise> {
        let changes = self.0.get()?.clone();
        Ok(Call::new(async move {
            Ok(match changes.lock().await.next().await.transpose()? {
                Some(Watched::Changed(change)) => Value::List(vec![
                    Value::bytes(change.key),
                    Value::bytes(change.value),
                    Value::Number(change.revision.0),
                ]),
                Some(Watched::Gap { from, to }) => {
                    Value::List(vec![Value::Number(from.0), Value::Number(to.0)])
                }
                Some(other) => {
                    return Err(Raise("Failed", format!("unexpected change: {other:?}")));
                }
                None => Value::NONE,
            })
        }))
    }
}

fn copy(bytes: &[u8]) -> Bytes {
    Bytes::copy_from_slice(bytes)
}

/// Python has checked the range.
pub(crate) fn seconds(time: f64) -> Duration {
    Duration::from_secs_f64(time)
}
