//! [`Registration`]: a key that exists while this process is alive and healthy.

use std::sync::Mutex;
use std::time::Duration;

use bytes::Bytes;
use pyo3::prelude::*;
use quorate_dist_state::internal;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio::time::timeout;

use crate::bridge::call::{Call, Caller};
use crate::bridge::fork_safety::{Owned, lock};
use crate::bridge::loan::give_up;
use crate::bridge::value::{CallResult, Raise, Value};

/// Dropping it withdraws the key in the background.
#[pyclass(frozen)]
pub(crate) struct Registration(Owned<Mutex<Option<Task>>>);

struct Task {
    /// The task withdraws the key when this is dropped.
    keep: oneshot::Receiver<()>,
    handle: JoinHandle<Result<(), quorate::Error>>,
    registered: internal::Registered,
}

/// Returns once the key is written. After the timeout of `state`, the registration keeps trying in the background.
pub(crate) async fn start(
    state: quorate::State,
    key: Bytes,
    value: Bytes,
    caller: Caller,
    max_stall: Option<Duration>,
) -> CallResult {
    let (registration, registered) = internal::Registration::new(&state, key, value);
    let mut has_written = registration.has_written();
    let (owner, keep) = oneshot::channel();
    let keeper = Keeper { state: state.clone(), registration, owner, caller, max_stall };
    let handle = tokio::spawn(async {
        keeper.run().await.inspect_err(|error| tracing::error!("a registration has ended: {error}"))
    });
    let task = Task { keep, handle, registered };
    let has_ended = matches!(timeout(state.timeout(), has_written.changed()).await, Ok(Err(_)));
    if has_ended {
        task.end().await?;
        return Err(Raise("Failed", "cannot register during a shutdown".to_owned()));
    }
    Ok(Value::object(Registration(Owned::new(Mutex::new(Some(task))))))
}

#[pymethods]
impl Registration {
    /// A call that waits for the withdrawal; `None` in a forked child, which must leave its parent's key alone.
    fn withdraw(&self) -> Option<Call> {
        let task = lock(self.0.get().ok()?).take()?;
        Some(Call::new(task.end()))
    }
}

impl Task {
    /// The withdrawal begins at once, even if the future is never polled.
    fn end(self) -> impl Future<Output = CallResult> {
        let Self { keep, handle, registered } = self;
        drop(registered);
        drop(keep);
        async move {
            handle.await.map_err(|_| Raise::panicked())?.map_err(Raise::of_key)?;
            Ok(Value::NONE)
        }
    }
}

struct Keeper {
    state: quorate::State,
    registration: internal::Registration,
    owner: oneshot::Sender<()>,
    caller: Caller,
    max_stall: Option<Duration>,
}

impl Keeper {
    /// Keeps the key whenever the caller's event loop turns.
    async fn run(mut self) -> Result<(), quorate::Error> {
        let lifecycle = self.state.lifecycle();
        loop {
            let end = async {
                tokio::select! {
                    biased;
                    () = self.owner.closed() => {}
                    () = self.caller.stalled(self.max_stall) => drop(give_up("a registration")),
                }
            };
            self.registration.run_until(end).await?;
            tokio::select! {
                biased;
                () = self.owner.closed() => return Ok(()),
                () = lifecycle.stopping() => return Ok(()),
                () = self.caller.turned() => {}
            }
        }
    }
}
