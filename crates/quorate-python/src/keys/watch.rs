//! [`Watch`]: the changes of the keys below a prefix.

use std::pin::Pin;
use std::sync::Arc;

use futures_util::FutureExt as _;
use futures_util::stream::{self, BoxStream, Peekable, StreamExt as _};
use pyo3::prelude::*;
use quorate::state::Watched;
use tokio::runtime::Handle;
use tokio::sync::{Mutex, Notify};

use crate::bridge::call::Call;
use crate::bridge::fork_safety::Owned;
use crate::bridge::value::{CallResult, Raise, Value};
use crate::connection::Connection;

/// Rust reads ahead, so Python takes all waiting changes without another turn of its loop. A change stays here until
/// [`take`](Self::take), so a wait that is cancelled or interrupted loses nothing.
#[pyclass(frozen)]
pub(crate) struct Watch(Owned<Arc<Reader>>);

/// Each change as a list of its fields.
type Changes = BoxStream<'static, CallResult>;

struct Reader {
    changes: Mutex<Peekable<Changes>>,
    closed: Notify,
    runtime: Handle,
}

impl Watch {
    /// Begins to read ahead.
    pub(crate) fn new(connection: Arc<Connection>, changes: Changes) -> Self {
        let open = Arc::clone(&connection);
        let end = stream::repeat(connection).then(async |it| it.end_of_watch().await);
        let changes = changes.take_until(async move { open.drained().await }).chain(end);
        let mut changes = changes.boxed().peekable();
        let _ = Pin::new(&mut changes).peek().now_or_never();
        let runtime = Handle::current();
        Self(Owned::new(Arc::new(Reader {
            changes: changes.into(),
            closed: Notify::new(),
            runtime,
        })))
    }
}

#[pymethods]
impl Watch {
    /// Returns when `take` has a result, or the watch is closed.
    fn ready(&self) -> Result<Call, Raise> {
        let reader = self.0.get()?.clone();
        Ok(Call::new(async move {
            let has_next = async {
                Pin::new(&mut *reader.changes.lock().await).peek().await;
            };
            tokio::select! {
                biased;
                // The next reader must return too.
                () = reader.closed.notified() => reader.closed.notify_one(),
                () = has_next => {}
            }
            Ok(Value::NONE)
        }))
    }

    /// The fields of the next change, `false` if there is none yet, or `None` at the end.
    fn take(&self) -> CallResult {
        let reader = self.0.get()?;
        let _inside = reader.runtime.enter();
        let changes = reader.changes.try_lock();
        let next = changes.ok().and_then(|mut changes| changes.next().now_or_never());
        next.flatten().unwrap_or(Ok(Value::Bool(false)))
    }

    /// Ends the calls of `ready`, and stops reading ahead. A traceback may keep this object for a long time.
    fn close(&self) {
        let Ok(reader) = self.0.get() else { return };
        reader.closed.notify_one();
        let closed = Arc::clone(reader);
        reader.runtime.spawn(async move {
            *closed.changes.lock().await = stream::empty().boxed().peekable();
        });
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
