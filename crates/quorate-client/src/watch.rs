//! Watches of a remote client.

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;
use quorate_dist_state::{ChangeSource, Error};
use quorate_kv::{Failure, Found, Revision, Seen, WaitCall, Watched};

use crate::error::CallError;
use crate::link::Remote;

/// The changes of all keys with one prefix. It continues when the client moves to another node.
pub(crate) struct Watch {
    link: Remote,
    prefix: Bytes,
    /// The position after the last change that was returned. If that is in the middle of a transaction that also changed
    /// keys outside the prefix, a watch that continues from there may repeat changes of that transaction.
    seen: Seen,
    received: VecDeque<Watched>,
    /// The position after the last change in `received`.
    received_up_to: Seen,
}

impl ChangeSource for Watch {
    async fn next_change(&mut self) -> Option<Result<Watched, Error>> {
        Some(self.next().await)
    }

    async fn next_change_until(
        &mut self,
        revision: Revision,
    ) -> Option<Result<Option<Watched>, Error>> {
        Some(self.next_until(revision).await)
    }

    async fn next_change_or_position(&mut self) -> Option<Result<Option<Watched>, Error>> {
        if self.received.is_empty()
            && let Err(error) = self.receive(Asking::AsSlotsAllow).await
        {
            return Some(Err(error));
        }
        Some(Ok(self.take_received()))
    }

    fn position(&self) -> Seen {
        self.seen
    }
}

impl Watch {
    pub(crate) const fn new(link: Remote, prefix: Bytes, seen: Seen) -> Self {
        Self { link, prefix, seen, received: VecDeque::new(), received_up_to: seen }
    }

    async fn next(&mut self) -> Result<Watched, Error> {
        loop {
            if let Some(change) = self.take_received() {
                return Ok(change);
            }
            self.receive(Asking::AsSlotsAllow).await?;
        }
    }

    /// The next change, or `None` if there is none up to `revision`.
    async fn next_until(&mut self, revision: Revision) -> Result<Option<Watched>, Error> {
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
    async fn receive(&mut self, asking: Asking) -> Result<(), Error> {
        let call = WaitCall::Watch { prefix: self.prefix.clone(), seen: self.seen };
        let response = match asking {
            Asking::ShortPoll => self.link.short_poll(call).await,
            Asking::AsSlotsAllow => self.link.poll(call, ASK_EVERY).await,
        };
        match response {
            Ok(Found::Watched { changes, seen }) => {
                self.received = changes.into();
                self.received_up_to = seen;
                Ok(())
            }
            // The deadline can pass while the response is in flight.
            Err(CallError::Unknown(_)) => Ok(()),
            Err(error) => Err(error.into()),
            Ok(_) => Err(Failure::ForwardLost.into()),
        }
    }
}

/// How a watch asks its node for changes.
#[derive(Clone, Copy)]
enum Asking {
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
