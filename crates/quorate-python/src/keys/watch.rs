//! [`Watch`]: the changes of the keys below a prefix.

use std::sync::{Arc, Mutex};

use futures_util::stream::{BoxStream, StreamExt as _};
use pyo3::prelude::*;
use quorate::state::Watched;
use tokio::time::timeout;

use crate::bridge::call::Call;
use crate::bridge::fork_safety::{Owned, lock};
use crate::bridge::value::{CallResult, Raise, Value};
use crate::connection::Connection;
use crate::process::Process;
use crate::state::seconds;

#[pyclass(frozen)]
pub(crate) struct Watch(Owned<Arc<Reader>>);

/// Each change as a list of its fields.
type Changes = BoxStream<'static, CallResult>;

struct Reader {
    connection: Arc<Connection>,
    changes: tokio::sync::Mutex<Changes>,
    /// What `wait` has read. It stays here until `take`, so that an interrupted wait loses nothing.
    ready: Mutex<Option<CallResult>>,
}

impl Watch {
    pub(crate) fn new(connection: Arc<Connection>, changes: Changes) -> Self {
        Self(Owned::new(Arc::new(Reader {
            connection,
            changes: changes.into(),
            ready: Mutex::new(None),
        })))
    }
}

#[pymethods]
impl Watch {
    /// The fields of the next change, or `None` at the end.
    fn next(&self) -> Result<Call, Raise> {
        let reader = self.0.get()?.clone();
        Ok(Call::new(
            async move { next(&reader.connection, &mut *reader.changes.lock().await).await },
        ))
    }

    /// Blocks until `take` has a result, for at most `wait`.
    fn wait(&self, py: Python<'_>, wait: f64) -> Result<(), Raise> {
        let reader = self.0.get()?;
        let read = async {
            let mut changes = reader.changes.lock().await;
            if lock(&reader.ready).is_none() {
                let result = next(&reader.connection, &mut changes).await;
                *lock(&reader.ready) = Some(result);
            }
        };
        let runtime = &Process::current().runtime;
        // Reading changes is cancel safe.
        let _ = py.detach(|| runtime.block_on(async { timeout(seconds(wait), read).await }));
        Ok(())
    }

    /// The same result as `next`, or `false` if there is none yet.
    fn take(&self) -> CallResult {
        lock(&self.0.get()?.ready).take().unwrap_or(Ok(Value::Bool(false)))
    }
}

async fn next(connection: &Connection, changes: &mut Changes) -> CallResult {
    let next = tokio::select! {
        biased;
        () = connection.drained() => None,
        next = changes.next() => next,
    };
    match next {
        Some(next) => next,
        None => connection.end_of_watch().await,
    }
}

/// A change as key, value and revision, or a gap as two revisions.
pub(crate) fn fields_of(watched: Watched) -> CallResult {
    match watched {
        Watched::Changed(change) => Ok(Value::List(vec![
            Value::bytes(change.key),
            Value::bytes(change.value),
            Value::Number(change.revision.0),
        ])),
        Watched::Gap { from, to } => {
            Ok(Value::List(vec![Value::Number(from.0), Value::Number(to.0)]))
        }
        _ => Err(Raise("Failed", "the watch has an unknown kind of change".to_owned())),
    }
}
