//! Watches of a remote client.

use std::collections::VecDeque;
use std::fmt;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use quorate_core::BoxFuture;
use quorate_dist_state::{ChangeSource, Error};
use quorate_kv::{Failure, Found, Revision, Seen, WaitCall, Watched};

use crate::client::Remote;
use crate::error::{ReadError, WriteError};

/// The changes of all keys with one prefix. It continues when the client moves to another node.
/// [`Link::watch`](quorate_dist_state::Link::watch) returns it.
pub struct Watch {
    link: Remote,
    prefix: Bytes,
    /// The position after the last change that `next` returned.
    seen: Seen,
    received: VecDeque<Watched>,
    /// The position after the last change in `received`.
    received_up_to: Seen,
    /// The request in flight, which outlives a cancelled `next`. The mutex only keeps the type `Sync`.
    pending: Mutex<Option<BoxFuture<'static, Result<Found, WriteError>>>>,
}

impl fmt::Debug for Watch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { prefix, seen, .. } = self;
        f.debug_struct("Watch").field("prefix", prefix).field("seen", seen).finish_non_exhaustive()
    }
}

impl ChangeSource for Watch {
    async fn next_change(&mut self) -> Option<Result<Watched, Error>> {
        Some(self.wait(Asking::AsSlotsAllow).await.map_err(Error::from))
    }

    async fn next_change_until(
        &mut self,
        revision: Revision,
    ) -> Option<Result<Option<Watched>, Error>> {
        Some(self.next_until(revision).await.map_err(Error::from))
    }

    fn position(&self) -> Seen {
        self.seen()
    }
}

impl Watch {
    pub(crate) fn new(link: Remote, prefix: Bytes, seen: Seen) -> Self {
        let received = VecDeque::new();
        let pending = Mutex::new(None);
        Self { link, prefix, seen, received, received_up_to: seen, pending }
    }

    /// The position after the last change that [`next`](Self::next) returned, to continue the watch later.
    ///
    /// A watch that continues from there skips nothing. If the position is in the middle of a transaction that also
    /// changed keys outside the prefix, it may repeat changes of that transaction.
    #[must_use]
    pub const fn seen(&self) -> Seen {
        self.seen
    }

    /// The next change, or a [`Watched::Gap`] if the client was too slow. The client continues at another
    /// node if it loses its node.
    ///
    /// # Errors
    ///
    /// [`ReadError`], if no node could be reached for the client's deadline. Call again to continue.
    ///
    /// # Cancel safety
    ///
    /// Safe: no change is lost.
    pub async fn next(&mut self) -> Result<Watched, ReadError> {
        self.wait(Asking::LongPoll).await
    }

    async fn wait(&mut self, asking: Asking) -> Result<Watched, ReadError> {
        loop {
            if let Some(change) = self.take_received() {
                return Ok(change);
            }
            self.receive(asking).await?;
        }
    }

    /// The next change, or `None` if there is none up to `revision`.
    async fn next_until(&mut self, revision: Revision) -> Result<Option<Watched>, ReadError> {
        let mut has_asked = false;
        loop {
            let change = self.take_received();
            if change.is_some() || self.seen.revision >= revision {
                return Ok(change);
            }
            if has_asked {
                // The node is behind.
                tokio::time::sleep(CATCH_UP_POLL).await;
            }
            self.receive(Asking::ShortPoll).await?;
            has_asked = true;
        }
    }

    fn take_received(&mut self) -> Option<Watched> {
        let change = self.received.pop_front();
        self.seen = match (&change, self.received.front()) {
            (Some(change), Some(next)) => between(self.seen, change, next),
            _ => self.received_up_to,
        };
        change
    }

    /// Gets the next response of the node, which may have no changes.
    async fn receive(&mut self, asking: Asking) -> Result<(), ReadError> {
        let is_resumed = self.pending.get_mut().is_ok_and(|pending| pending.is_some());
        match self.response(asking).await {
            Ok(Found::Watched { changes, seen }) => {
                self.received = changes.into();
                self.received_up_to = seen;
                Ok(())
            }
            // The deadline can pass while the response is in flight.
            Err(WriteError::Unknown(_)) => Ok(()),
            // The deadline of the request may have passed while nobody waited for it.
            Err(_) if is_resumed => Ok(()),
            Err(WriteError::Unreachable(error)) => Err(ReadError::Unreachable(error)),
            Err(WriteError::Failed(failure)) => Err(ReadError::Failed(failure)),
            Ok(_) => Err(ReadError::Failed(Failure::ForwardLost)),
        }
    }

    /// Waits for the response to the request in flight, and sends one if there is none.
    async fn response(&mut self, asking: Asking) -> Result<Found, WriteError> {
        let pending = self.pending.get_mut().unwrap_or_else(PoisonError::into_inner);
        let request = pending.get_or_insert_with(|| {
            let link = self.link.clone();
            let call = WaitCall::Watch { prefix: self.prefix.clone(), seen: self.seen };
            Box::pin(async move {
                match asking {
                    Asking::LongPoll => link.long_poll(call, ASK_EVERY).await,
                    Asking::ShortPoll => link.short_poll(call).await,
                    Asking::AsSlotsAllow => link.poll(call, ASK_EVERY).await,
                }
            })
        });
        let response = request.await;
        *pending = None;
        response
    }
}

/// How a watch asks its node for changes.
#[derive(Clone, Copy)]
enum Asking {
    LongPoll,
    ShortPoll,
    AsSlotsAllow,
}

/// The position between two changes of one response. `before` is the position before the first of them.
fn between(before: Seen, change: &Watched, next: &Watched) -> Seen {
    match (change, next) {
        (Watched::Changed(change), Watched::Changed(next)) if change.revision == next.revision => {
            // The node also counts the changes of other keys, so this is a lower bound.
            let revision = Revision(change.revision.0.saturating_sub(1));
            Seen { revision, part: if before.revision == revision { before.part + 1 } else { 1 } }
        }
        (Watched::Changed(change), _) => change.revision.into(),
        (Watched::Gap { to, .. }, _) => (*to).into(),
        _ => before,
    }
}

/// How long one request waits for a change. A lost node is noticed earlier.
const ASK_EVERY: Duration = Duration::from_secs(30);

const CATCH_UP_POLL: Duration = Duration::from_millis(10);
