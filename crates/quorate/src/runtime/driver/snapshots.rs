//! Takes snapshots outside of the node's loop.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use quorate_core::{Instant, LogIndex, RestoreError, SnapshotSource};
use quorate_machine::{NodeInput, NodeMachine, StateImage};
use quorate_replication::SnapshotHead;
use quorate_tokio::blocking;
use tokio::runtime::Handle;

use crate::runtime::error::catching;
use crate::runtime::inner::Inner;

#[derive(Default)]
pub(super) struct Snapshots {
    /// When to try a failed snapshot again. The log asks only once.
    retry_at: Arc<Mutex<Option<Instant>>>,
    /// The last index of the newest lazy snapshot that was passed to the journal.
    submitted: LogIndex,
}

impl Snapshots {
    /// Encodes `image` and passes the result to the node.
    pub(super) fn take(&self, now: Instant, image: StateImage, inner: Arc<Inner>) {
        let retry_at = self.retry_at.clone();
        let runtime = Handle::current();
        tokio::spawn(async move {
            let error = match blocking(|| catching(|| encode(image, runtime))).await {
                Ok(Ok(Ok(inputs))) => {
                    for input in inputs {
                        // An error means that the node has stopped.
                        drop(inner.calls.inputs().send(input.into()).await);
                    }
                    inner.symptoms.set_outside_problem("snapshot", None);
                    return;
                }
                Ok(Ok(Err(error))) => error.0,
                Ok(Err(panic)) => panic.to_string(),
                Err(error) => error.to_string(),
            };
            let text =
                format!("{} cannot take a snapshot, so its log keeps growing: {error}", inner.me);
            tracing::error!("{text}");
            inner.symptoms.set_outside_problem("snapshot", Some(text));
            *retry_at.lock() = Some(now + Duration::from_secs(30));
        });
    }

    /// The state to take a snapshot of, if it is time to repeat a failed one.
    pub(super) fn to_retry(&self, now: Instant, machine: &NodeMachine) -> Option<StateImage> {
        let mut retry_at = self.retry_at.lock();
        let is_due = retry_at.is_some_and(|at| at <= now) && machine.is_state_whole();
        if !is_due {
            return None;
        }
        *retry_at = None;
        drop(retry_at);
        machine.copy_state()
    }

    /// The log's lazy snapshot, if the journal has not been given it yet.
    pub(super) fn unsubmitted(&mut self, machine: &NodeMachine) -> Option<SnapshotSource> {
        let newest = machine.log().snapshot_source()?;
        if newest.encoded().is_some() || newest.last().index <= self.submitted {
            return None;
        }
        self.submitted = newest.last().index;
        Some(newest.clone())
    }
}

fn encode(image: StateImage, runtime: Handle) -> Result<Vec<NodeInput>, RestoreError> {
    if image.is_large() {
        let free = move |state| drop(runtime.spawn(blocking(|| drop(state))));
        return Ok(vec![NodeInput::Decoded(image.encode_lazily(free)?)]);
    }
    let snapshot = image.try_encode()?;
    let head = SnapshotHead::of(&snapshot);
    Ok(vec![NodeInput::Encoded(snapshot), NodeInput::Described(head)])
}
