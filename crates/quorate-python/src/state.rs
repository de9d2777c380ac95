//! Keys, watches, locks and jobs, over a node in this process or a remote one.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt as _;
use pyo3::prelude::*;
use pyo3::pybacked::PyBackedBytes;
use quorate::ErrorKind;
use quorate::errors::LockError;
use quorate_core::LockService as _;
use quorate_dist_state::internal::{
    RawScan, count_keys, in_scope_of, read_with_revision, swap_with_ttl,
};

use quorate_kv::{Found, Query, ReadLevel};
use quorate_lock::internal::Scope;
use tokio::sync::Notify;
use tokio::time::sleep;

use crate::bridge::call::Call;
use crate::bridge::fork_safety::Owned;
use crate::bridge::loan::{Borrower, Loan, give_up};
use crate::bridge::value::{CallResult, Items, Raise, Value};
use crate::connection::Connection;
use crate::keys::attempts::Attempts;
use crate::keys::mirror::Mirror;
use crate::keys::watch::{Watch, fields_of};
use crate::keys::{registration, rows, transaction, update};
use crate::work::job::{self, JobSettings};
use crate::work::job_commands;

#[pyclass(frozen)]
pub(crate) struct State(Owned<Handle>);

#[derive(Clone)]
struct Handle {
    keys: Keys,
    /// The locks around the calling code; `None` if nothing fences this handle.
    scope: Option<Scope>,
}

#[derive(Clone)]
enum Keys {
    Open(Arc<Connection>),
    /// The keys of a lock.
    Fenced(Box<quorate::State>),
}

impl State {
    pub(crate) fn open(connection: Arc<Connection>) -> Self {
        Self::of(Keys::Open(connection), Some(Scope::default()))
    }

    pub(crate) fn fenced(state: quorate::State) -> Self {
        Self::of(Keys::Fenced(Box::new(state)), Some(Scope::default()))
    }

    fn of(keys: Keys, scope: Option<Scope>) -> Self {
        Self(Owned::new(Handle { keys, scope }))
    }

    pub(crate) fn duplicate(&self) -> Result<Self, Raise> {
        Ok(Self(Owned::new(self.0.get()?.clone())))
    }

    /// The handle for a call of the keys. Locks, jobs and mirrors use the connection, and so take no scope.
    fn state(&self) -> Result<quorate::State, Raise> {
        let Handle { keys, scope } = self.0.get()?;
        let state = match keys {
            Keys::Open(connection) => connection.state(),
            Keys::Fenced(state) => quorate::State::clone(state),
        };
        Ok(match scope {
            Some(scope) if scope.locks().is_empty() => state,
            Some(scope) => in_scope_of(&state, scope),
            None => state.unfenced(),
        })
    }

    fn read(&self, key: &[u8], level: ReadLevel) -> Result<Call, Raise> {
        let query = Query::Get { key: copy(key) };
        let state = self.state()?;
        Ok(Call::new(async move {
            match state.read(query, level).await? {
                Found::Item(item) => Ok(Value::bytes(item.map(|item| item.value))),
                _ => Err(Raise("Failed", "the response was not for this read".to_owned())),
            }
        }))
    }

    fn connection(&self) -> Result<Arc<Connection>, Raise> {
        match &self.0.get()?.keys {
            Keys::Open(connection) => Ok(connection.clone()),
            Keys::Fenced(_) => unreachable!("Python offers only the keys of a lock"),
        }
    }
}

#[pymethods]
impl State {
    /// The same handle, for a call in the scope of these locks. The outermost one comes first.
    fn in_scope(&self, loans: Vec<PyRef<'_, Loan>>) -> Result<Self, Raise> {
        let Handle { keys, scope } = self.0.get()?;
        let nested = || loans.iter().fold(Scope::default(), |outer, loan| outer.nest(loan.scope()));
        Ok(Self::of(keys.clone(), scope.is_some().then(nested)))
    }

    fn unfenced(&self) -> Result<Self, Raise> {
        Ok(Self::of(self.0.get()?.keys.clone(), None))
    }

    fn get(&self, key: &[u8]) -> Result<Call, Raise> {
        self.read(key, ReadLevel::Linearizable)
    }

    fn get_dirty(&self, key: &[u8]) -> Result<Call, Raise> {
        self.read(key, ReadLevel::Dirty)
    }

    fn get_local(&self, key: &[u8]) -> Result<Call, Raise> {
        self.read(key, ReadLevel::Local)
    }

    fn set(&self, key: &[u8], value: &[u8], ttl: Option<f64>) -> Result<Call, Raise> {
        let key = copy(key);
        let value = copy(value);
        let state = self.state()?;
        Ok(Call::new(async move {
            match ttl {
                Some(ttl) => state.set_with_ttl(key, value, seconds(ttl)).await?,
                None => state.set(key, value).await?,
            };
            Ok(Value::NONE)
        }))
    }

    fn ttl(&self, key: &[u8]) -> Result<Call, Raise> {
        let key = copy(key);
        let state = self.state()?;
        Ok(Call::new(async move { Ok(Value::ttl(state.ttl(key).await?)) }))
    }

    fn touch(&self, key: String, ttl: f64) -> Result<Call, Raise> {
        // Neither this call nor `persist` decodes the value.
        let keys = self.state()?.collection::<()>("").with_ttl(seconds(ttl));
        Ok(Call::new(async move { has_found(keys.touch(&key).await) }))
    }

    fn persist(&self, key: String) -> Result<Call, Raise> {
        let keys = self.state()?.collection::<()>("");
        Ok(Call::new(async move { has_found(keys.persist(&key).await) }))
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
        ttl: Option<f64>,
    ) -> Result<Call, Raise> {
        let key = copy(key);
        let expected = expected.map(copy);
        let new = new.map(copy);
        let state = self.state()?;
        Ok(Call::new(async move {
            let swap = match (new, ttl.map(seconds)) {
                (Some(new), Some(ttl)) => swap_with_ttl(&state, key, expected, new, ttl).await?,
                (new, _) => state.compare_and_swap(key, expected, new).await?,
            };
            let current = Value::bytes(swap.current.map(|item| item.value));
            Ok(Value::List(vec![Value::Bool(swap.swapped), current]))
        }))
    }

    fn update(&self, key: &[u8], ttl: Option<f64>) -> Result<Attempts, Raise> {
        Ok(update::start(self.state()?, copy(key), ttl.map(seconds)))
    }

    fn transact(&self) -> Result<Attempts, Raise> {
        Ok(transaction::start(self.state()?))
    }

    fn timeout(&self) -> Result<f64, Raise> {
        Ok(self.state()?.timeout().as_secs_f64())
    }

    fn register(&self, key: &[u8], value: &[u8], max_stall: Option<f64>) -> Result<Call, Raise> {
        let key = copy(key);
        let value = copy(value);
        let state = self.state()?;
        Ok(Call::with_events(None, move |caller| {
            registration::start(state, key, value, caller, max_stall.map(seconds))
        }))
    }

    fn mirror(&self, prefix: &str) -> Result<Mirror, Raise> {
        Ok(Mirror::start(self.connection()?, prefix))
    }

    fn list(&self, prefix: &[u8]) -> Result<Call, Raise> {
        let prefix = copy(prefix);
        let state = self.state()?;
        Ok(Call::new(async move { Ok(Value::Items(Items(state.list(prefix).await?.items))) }))
    }

    fn get_many(&self, keys: Vec<PyBackedBytes>) -> Result<Call, Raise> {
        let keys = copy_all(keys);
        let state = self.state()?;
        Ok(Call::new(async move {
            let items = state.get_many(keys).await?.into_iter();
            Ok(Value::List(items.map(|item| Value::bytes(item.map(|item| item.value))).collect()))
        }))
    }

    fn page(
        &self,
        prefix: &[u8],
        after: Option<&str>,
        reverse: bool,
        limit: u32,
    ) -> PyResult<Call> {
        let scan = RawScan { prefix: copy(prefix), after: rows::parse(after)?, reverse };
        Ok(Call::new(rows::page(self.state()?, scan, limit)))
    }

    fn count(&self, prefix: &[u8]) -> Result<Call, Raise> {
        let prefix = copy(prefix);
        let state = self.state()?;
        Ok(Call::new(async move { Ok(Value::Number(count_keys(&state, prefix).await?)) }))
    }

    fn delete_prefix(&self, prefix: &[u8]) -> Result<Call, Raise> {
        let prefix = copy(prefix);
        let state = self.state()?;
        Ok(Call::new(async move { Ok(Value::Number(state.delete_prefix(prefix).await?)) }))
    }

    fn clear(&self, prefix: &str) -> Result<Call, Raise> {
        let keys = self.state()?.collection::<()>(prefix);
        Ok(Call::new(async move { Ok(Value::Number(keys.clear().await?)) }))
    }

    fn changes(&self, prefix: &[u8], since: Option<&str>) -> PyResult<Call> {
        let connection = match &self.0.get()?.keys {
            Keys::Open(connection) => connection.clone(),
            Keys::Fenced(_) => {
                let why =
                    "the keys of a lock can't be watched: use a collection of the node or client";
                return Err(Raise("Failed", why.to_owned()).into());
            }
        };
        Ok(Call::new(rows::changes(connection, copy(prefix), rows::parse(since)?)))
    }

    fn watch(&self, prefix: &[u8]) -> Result<Call, Raise> {
        let prefix = copy(prefix);
        let connection = self.connection()?;
        let state = self.state()?;
        Ok(Call::new(async move {
            if connection.is_witness() {
                return Err(Raise("Failed", "a witness has no keys to watch".to_owned()));
            }
            let (_, now) =
                read_with_revision(&state, Query::Revision, ReadLevel::Linearizable).await?;
            let changes = state.changes(prefix, now).map(|watched| fields_of(watched?));
            Ok(Value::object(Watch::new(connection, changes.boxed())))
        }))
    }

    /// Waits for the lock, lends it, and releases it.
    fn lock(
        &self,
        name: String,
        ttl: f64,
        wait: f64,
        owner: Option<String>,
        max_stall: Option<f64>,
    ) -> Result<Call, Raise> {
        let what = format!("the lock {name:?}");
        let connection = self.connection()?;
        Ok(Call::with_events(None, move |caller| async move {
            let borrower = Borrower::new(caller.clone());
            let state = connection.state();
            let state = owner.map_or_else(|| state.clone(), |owner| state.owner(owner));
            let timeout = state.timeout();
            let returned = Notify::new();
            let held = async {
                let lock = state.within(seconds(wait)).lock(name, seconds(ttl)).await?;
                let lend = async |lock| {
                    // A clone, because `Loan::released` returns when the last one is dropped. A block has no error.
                    let _ = borrower.clone().lend(lock, None, timeout).await;
                    returned.notify_one();
                };
                lock.run(lend).await.ok_or_else(|| quorate::Error::from(LockError::Lost))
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
                    let is_deadlock = matches!(error.lock_error(), Some(LockError::Deadlock { .. }));
                    let Raise(class, text) = error.into();
                    let class = if is_deadlock { "Deadlock" } else { class };
                    Raise(class, format!("could not acquire {what}: {text}"))
                }),
                () = release_overdue => Ok(Value::NONE),
            }
        }))
    }

    fn job(&self, settings: JobSettings, max_stall: Option<f64>) -> Result<Call, Raise> {
        Ok(job::offer(self.connection()?, settings, max_stall.map(seconds)))
    }

    fn list_jobs(&self) -> Result<Call, Raise> {
        Ok(Call::new(job_commands::list(self.state()?.jobs())))
    }

    fn job_status(&self, name: String) -> Result<Call, Raise> {
        Ok(Call::new(job_commands::status(self.state()?.jobs(), name)))
    }

    fn command_job(&self, command: String, name: String) -> Result<Call, Raise> {
        Ok(Call::new(job_commands::send(self.state()?.jobs(), command, name)))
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

fn has_found(result: Result<(), quorate::Error>) -> CallResult {
    match result {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(Raise::of_key(error)),
        result => Ok(Value::Bool(result.is_ok())),
    }
}

/// How long the end of a block waits for the release, which then continues in the background.
const RELEASE_WITHIN: Duration = Duration::from_secs(5);

pub(crate) fn copy(bytes: &[u8]) -> Bytes {
    Bytes::copy_from_slice(bytes)
}

pub(crate) fn copy_all(keys: Vec<PyBackedBytes>) -> Vec<Bytes> {
    keys.into_iter().map(|key| copy(&key)).collect()
}

/// Python has checked the range.
pub(crate) fn seconds(time: f64) -> Duration {
    Duration::from_secs_f64(time)
}
