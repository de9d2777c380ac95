//! [`Mirror`]: a local copy of the keys below a prefix.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::FutureExt as _;
use pyo3::prelude::*;
use quorate_dist_state::internal::mirror_bytes;

use crate::bridge::call::Call;
use crate::bridge::fork_safety::Owned;
use crate::bridge::value::{CallResult, Raise, Value};
use crate::connection::Connection;
use crate::process::Process;

/// Its keys don't include the prefix. `get` and `list` may be called once `loaded` has succeeded.
#[pyclass(frozen)]
pub(crate) struct Mirror(Owned<Handle>);

#[derive(Clone)]
struct Handle {
    connection: Arc<Connection>,
    cache: quorate::Mirror<Bytes>,
}

impl Mirror {
    pub(crate) fn start(connection: Arc<Connection>, prefix: &str) -> Self {
        let _inside = Process::current().runtime.enter();
        let cache = mirror_bytes(&connection.state(), prefix);
        Self(Owned::new(Handle { connection, cache }))
    }
}

#[pymethods]
impl Mirror {
    /// Waits for the first listing.
    fn loaded(&self) -> Result<Call, Raise> {
        let cache = self.0.get()?.cache.clone();
        Ok(Call::new(async move { Ok(cache.get("").await.map(|_| Value::NONE)?) }))
    }

    fn get(&self, key: &str) -> CallResult {
        Ok(Value::bytes(at_once(self.0.get()?.cache.get(key))?))
    }

    fn list(&self) -> CallResult {
        let items = at_once(self.0.get()?.cache.list())?.into_iter();
        let pairs =
            items.map(|(key, value)| Value::List(vec![Value::Text(key), Value::bytes(value)]));
        Ok(Value::List(pairs.collect()))
    }

    fn check(&self) -> Result<(), Raise> {
        match self.0.get()?.cache.error() {
            Some(error) => Err(Raise("Failed", format!("the mirror is not current: {error}"))),
            None => Ok(()),
        }
    }

    /// Returns a handle that has seen the next change, or `None` at the end. This handle stays where it is, so each
    /// reader has a position of its own.
    fn changed(&self) -> Result<Call, Raise> {
        let mut next = self.0.get()?.clone();
        Ok(Call::new(async move {
            let has_changed = tokio::select! {
                biased;
                () = next.connection.drained() => false,
                changed = next.cache.changed() => changed.is_ok(),
            };
            if has_changed {
                return Ok(Value::object(Self(Owned::new(next))));
            }
            next.connection.end_of_watch().await
        }))
    }
}

fn at_once<T>(read: impl Future<Output = T>) -> T {
    read.now_or_never().expect("a mirror never waits after its first listing")
}
