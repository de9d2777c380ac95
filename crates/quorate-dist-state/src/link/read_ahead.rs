//! [`ReadAhead`]: keeps reading a watch while its reader is busy.
//!
//! A store keeps the changes of all keys in one buffer, so those of other keys push out what a busy reader has yet to
//! read. The queue here fills only with its own.

use std::panic::resume_unwind;
use std::sync::Arc;

use parking_lot::Mutex;
use quorate_kv::{ErrorKind, Revision, Seen, Watched};
use tokio::runtime::Handle;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::task::JoinSet;

use super::changes::{ChangeSource, Changes, Progress};
use super::watch_buffer::{CHANGE_BYTES, weight};
use crate::error::Error;

/// Its task starts when the reader first waits for a change.
pub(crate) struct ReadAhead {
    runtime: Handle,
    /// `None` while the task has it, and after its end.
    idle: Option<Changes>,
    task: JoinSet<Option<(Changes, Error)>>,
    /// The `_room` of its items bounds it.
    queue: mpsc::UnboundedReceiver<Queued>,
    outage: Arc<Outage>,
    seen: Seen,
}

/// Errors aren't queued, because a busy reader needn't hear of an outage that is over.
#[derive(Default)]
struct Outage {
    /// The last error, unless the watch has worked since.
    error: Mutex<Option<Error>>,
    reported: Notify,
}

impl Outage {
    fn report(&self, error: Error) {
        *self.error.lock() = Some(error);
        self.reported.notify_one();
    }

    fn end(&self) {
        *self.error.lock() = None;
    }

    async fn next_error(&self) -> Error {
        loop {
            if let Some(error) = self.error.lock().take() {
                return error;
            }
            self.reported.notified().await;
        }
    }
}

struct Queued {
    progress: Progress,
    /// The position after it.
    seen: Seen,
    _room: OwnedSemaphorePermit,
}

impl ReadAhead {
    pub(crate) fn new(changes: Changes, runtime: &Handle) -> Self {
        Self {
            runtime: runtime.clone(),
            seen: changes.seen(),
            idle: Some(changes),
            task: JoinSet::new(),
            queue: mpsc::unbounded_channel().1,
            outage: Arc::default(),
        }
    }

    /// Starts the task without waiting for the reader.
    pub(crate) fn started(mut self) -> Self {
        self.start();
        self
    }

    pub(crate) fn into_changes(self) -> Changes {
        let seen = self.seen;
        Changes::new(self, seen)
    }

    fn start(&mut self) {
        let Some(changes) = self.idle.take() else { return };
        let (sender, queue) = mpsc::unbounded_channel();
        self.queue = queue;
        self.task.spawn_on(fill(changes, sender, Arc::clone(&self.outage)), &self.runtime);
    }

    async fn progress(&mut self) -> Option<Result<Progress, Error>> {
        self.start();
        let queued = tokio::select! {
            biased;
            queued = self.queue.recv() => queued,
            error = self.outage.next_error() => return Some(Err(error)),
        };
        if let Some(Queued { progress, seen, .. }) = queued {
            self.seen = seen;
            return Some(Ok(progress));
        }
        let (changes, error) = match self.task.join_next().await? {
            Ok(failed) => failed?,
            // Without a panic, the runtime has shut down.
            Err(error) => resume_unwind(error.try_into_panic().ok()?),
        };
        self.idle = Some(changes);
        Some(Err(error))
    }
}

impl ChangeSource for ReadAhead {
    async fn next_change(&mut self) -> Option<Result<Watched, Error>> {
        loop {
            if let Some(change) = self.next_change_or_position().await?.transpose() {
                return Some(change);
            }
        }
    }

    async fn next_change_until(
        &mut self,
        revision: Revision,
    ) -> Option<Result<Option<Watched>, Error>> {
        if let Some(changes) = &mut self.idle {
            let next = changes.next_change_until(revision).await;
            self.seen = changes.seen();
            return next;
        }
        while self.seen.revision < revision {
            return Some(match self.progress().await? {
                Ok(Progress::Watched(watched)) => Ok(Some(watched)),
                Ok(Progress::Reached) => Ok(None),
                Ok(Progress::Advanced | Progress::Quiet) => continue,
                Err(error) => Err(error),
            });
        }
        Some(Ok(None))
    }

    async fn next_change_or_position(&mut self) -> Option<Result<Option<Watched>, Error>> {
        loop {
            return Some(match self.progress().await? {
                Ok(Progress::Watched(watched)) => Ok(Some(watched)),
                Ok(Progress::Advanced) => Ok(None),
                Ok(Progress::Reached | Progress::Quiet) => continue,
                Err(error) => Err(error),
            });
        }
    }

    fn position(&self) -> Seen {
        self.seen
    }
}

/// Returns `None` at the end of `changes`. If its link can't wait for a change, this returns it with the error, so that
/// the reader can poll instead.
async fn fill(
    mut changes: Changes,
    queue: mpsc::UnboundedSender<Queued>,
    outage: Arc<Outage>,
) -> Option<(Changes, Error)> {
    let room = Arc::new(Semaphore::new(BYTES_MAX));
    // The reader may ask for the end of a transaction, which a request that waits for a change would never report.
    let mut open = (changes.seen().part > 0).then(|| changes.seen().revision.next());
    loop {
        // A full queue leaves the next change with the source.
        drop(room.acquire().await);
        let progress = match changes.progress(open).await? {
            Ok(progress) => progress,
            Err(error) if error.kind() == ErrorKind::Rejected => return Some((changes, error)),
            Err(error) => {
                outage.report(error);
                continue;
            }
        };
        outage.end();
        if matches!(progress, Progress::Quiet) {
            continue;
        }
        open = None;
        let seen = changes.seen();
        let mut bytes = CHANGE_BYTES;
        if let Progress::Watched(Watched::Changed(change)) = &progress {
            bytes = weight(change).min(BYTES_MAX);
            open = (seen.revision < change.revision).then_some(change.revision);
        }
        let room = Arc::clone(&room).acquire_many_owned(bytes as u32).await.ok()?;
        queue.send(Queued { progress, seen, _room: room }).ok()?;
    }
}

/// The size of the queue. A larger change has it to itself.
const BYTES_MAX: usize = 1 << 20;
