//! Keys, watches, locks and jobs, over a node in this process or a remote one.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use pyo3::prelude::*;
use quorate::LockError;
use quorate::parts::adopt;
use quorate_client::Client;
use quorate_core::LockService as _;
use quorate_dist_state::running::Link as _;
use quorate_dist_state::{Query, ReadLevel};
use tokio::sync::Notify;
use tokio::time::sleep;

use crate::bridge::Call;
use crate::connection::Connection;
use crate::fork_safety::Owned;
use crate::job::{self, JobSettings};
use crate::loan::{Borrower, give_up};
use crate::value::{Raise, Value};
use crate::watch::Watch;

#[pyclass(frozen)]
pub(crate) struct State(Owned<Handle>);

#[derive(Clone)]
enum Handle {
    Open(Arc<Connection>),
    /// The keys of a lock.
    Fenced(Box<quorate::State>),
}

impl State {
    pub(crate) fn open(connection: Arc<Connection>) -> Self {
        Self(Owned::new(Handle::Open(connection)))
    }

    pub(crate) fn fenced(state: quorate::State) -> Self {
        Self(Owned::new(Handle::Fenced(Box::new(state))))
    }

    pub(crate) fn duplicate(&self) -> Result<Self, Raise> {
        Ok(Self(Owned::new(self.0.get()?.clone())))
    }

    fn state(&self) -> Result<quorate::State, Raise> {
        Ok(match self.0.get()? {
            Handle::Open(connection) => connection.state(),
            Handle::Fenced(state) => quorate::State::clone(state),
        })
    }

    fn connection(&self) -> Result<Arc<Connection>, Raise> {
        match self.0.get()? {
            Handle::Open(connection) => Ok(connection.clone()),
            Handle::Fenced(_) => unreachable!("Python offers only the keys of a lock"),
        }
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
    let wait = seconds(timeout);
    let mut builder = Client::builder().connect_within(wait);
    if let Some(token) = token {
        builder = builder.token(token);
    }
    if let Some(file) = tls_ca {
        builder = builder.tls_ca(file);
    }
    Call::new(async move {
        let client = builder.cluster_name(cluster_name).connect(addresses).await;
        let client = client.map_err(|error| Raise::failed(&error))?;
        Ok(Value::State(State::open(Connection::open(adopt(client).within(wait), None))))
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
        let connection = self.connection()?;
        Ok(Call::new(async move {
            let state = connection.state();
            if !state.link().sees_changes() {
                return Err(Raise("Failed", "a witness has no keys to watch".to_owned()));
            }
            let (_, now) = state.read_at(Query::Revision, ReadLevel::Linearizable).await?;
            Ok(Value::Watch(Watch::new(connection, state.changes(prefix, now))))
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
        let connection = self.connection()?;
        Ok(Call::with_events(None, move |caller| async move {
            let borrower = Borrower::new(caller.clone());
            let state = connection.state();
            let timeout = state.timeout();
            let returned = Notify::new();
            let held = async {
                let lock = state.within(seconds(wait)).lock(name, seconds(ttl)).await?;
                let lend = async |lock| {
                    // A clone, because `Loan::released` returns when the last one is dropped. A block has no error.
                    let _ = borrower.clone().lend(lock, None, timeout).await;
                    returned.notify_one();
                };
                lock.run(lend).await.ok_or(LockError::Lost)
            };
            // Otherwise an outage would delay the end of the block for as long as it could wait for the lock.
            let release_overdue = async {
                returned.notified().await;
                sleep(RELEASE_WITHIN).await;
            };
            tokio::select! {
                biased;
                () = caller.stalled(max_stall.map(seconds)) => Err(Raise("LockLost", give_up(&what))),
                held = held => held.map(|()| Value::NONE).map_err(|error| {
                    let Raise(class, text) = error.into();
                    Raise(class, format!("could not acquire {what}: {text}"))
                }),
                () = release_overdue => Ok(Value::NONE),
            }
        }))
    }

    fn job(&self, settings: JobSettings, max_stall: Option<f64>) -> Result<Call, Raise> {
        Ok(job::offer(self.connection()?, settings, max_stall.map(seconds)))
    }

    /// Returns when the node or the client has stopped. Fails if the node has failed.
    fn stopped(&self) -> Result<Call, Raise> {
        let state = self.state()?;
        Ok(Call::new(async move {
            state.lifecycle().stopping().await;
            Ok(state.stopped().await.map(|()| Value::NONE)?)
        }))
    }

    fn stop(&self) -> Result<Call, Raise> {
        let connection = self.connection()?;
        Ok(Call::new(async move { connection.stop().await }))
    }
}

/// How long the end of a block waits for the release, which then continues in the background.
const RELEASE_WITHIN: Duration = Duration::from_secs(5);

fn copy(bytes: &[u8]) -> Bytes {
    Bytes::copy_from_slice(bytes)
}

/// Python has checked the range.
pub(crate) fn seconds(time: f64) -> Duration {
    Duration::from_secs_f64(time)
}
