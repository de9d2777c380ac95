//! A listing of several pages needs the changes since its first page. A witness has none, so it polls the leader.
//!
//! A poll is a range of no keys, whose cursor holds the position of the watch, because 0.1.3 sends and expects that. The
//! leader's runtime responds with the changes.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorate_core::{Lane, NodeId};
use quorate_dist_state::internal::error_at;
use quorate_dist_state::{ChangeSource, Error, ErrorKind};
use quorate_kv::{Answer, Found, Query, ReadLevel, Request, Revision, Seen, Watched};
use quorate_machine::PeerMessage;

use super::watches::{CATCH_UP_POLL, NodeWatch};
use crate::runtime::inner::Inner;

/// The cursor of a poll is this prefix and the encoded position.
const CURSOR_PREFIX: &[u8] = b"\0quorate/changes/";

/// How long a poll may wait for a leader and its response.
const WAIT: Duration = Duration::from_secs(5);

/// The leader's changes below `prefix` after `seen`, as [`Found::Watched`].
pub(crate) async fn poll_leader(inner: &Inner, prefix: Bytes, seen: Seen) -> Answer {
    let position = quorate_wire::encode(&seen).expect("a position can be encoded");
    let after = Some([CURSOR_PREFIX, &position].concat().into());
    let query = Query::Range { prefix, after, limit: 0 };
    inner.calls.read(query, ReadLevel::Linearizable, WAIT).await
}

/// Responds to `message` if it is the poll of a witness, and returns whether it was.
pub(crate) fn serve_poll(inner: &Arc<Inner>, from: &NodeId, message: &PeerMessage) -> bool {
    let PeerMessage::Forward { id, request: Request::Read { query, .. }, .. } = message else {
        return false;
    };
    let Query::Range { prefix, after: Some(cursor), limit: 0 } = query else { return false };
    let Some(Ok(seen)) = cursor.strip_prefix(CURSOR_PREFIX).map(quorate_wire::decode) else {
        return false;
    };
    let mut watch = NodeWatch::new(Arc::clone(inner), prefix.clone(), seen);
    let changes = watch.catch_up();
    let answer = watch.response(changes);
    if let Ok(bytes) = quorate_wire::encode(&PeerMessage::Answer { id: *id, answer }) {
        // If this fails, the witness sends its poll again or gives up at its deadline.
        let _ = inner.network.transport().send(from, Lane::Live, bytes.into());
    }
    true
}

/// The watch in the process of a witness. It can catch up with a revision, but not wait for changes.
pub(super) struct WitnessWatch {
    inner: Arc<Inner>,
    prefix: Bytes,
    received: std::vec::IntoIter<Watched>,
    /// The position after the last change in `received`.
    received_up_to: Seen,
    /// The position before the first change in `received`, until all of them are returned.
    seen: Seen,
}

impl WitnessWatch {
    pub(super) fn new(inner: Arc<Inner>, prefix: Bytes, seen: Seen) -> Self {
        Self { inner, prefix, received: Vec::new().into_iter(), received_up_to: seen, seen }
    }

    fn cannot_watch(&self) -> Error {
        let why = "a witness sees no changes: watch on a data node";
        error_at(Error::new(ErrorKind::Rejected, why), &self.prefix)
    }

    async fn receive(&mut self) -> Result<(), Error> {
        match poll_leader(&self.inner, self.prefix.clone(), self.seen).await {
            Answer::Found { found: Found::Watched { changes, seen }, .. } => {
                if seen == self.seen {
                    // A new leader hasn't applied the revision yet.
                    self.inner.calls.sleep(CATCH_UP_POLL).await;
                }
                self.received = changes.into_iter();
                self.received_up_to = seen;
                Ok(())
            }
            _ => Err(ErrorKind::Unavailable.into()),
        }
    }
}

impl ChangeSource for WitnessWatch {
    async fn next_change(&mut self) -> Option<Result<Watched, Error>> {
        Some(Err(self.cannot_watch()))
    }

    async fn next_change_until(
        &mut self,
        revision: Revision,
    ) -> Option<Result<Option<Watched>, Error>> {
        loop {
            if let Some(change) = self.received.next() {
                return Some(Ok(Some(change)));
            }
            self.seen = self.received_up_to;
            if self.seen.revision >= revision {
                return Some(Ok(None));
            }
            if let Err(error) = self.receive().await {
                return Some(Err(error));
            }
        }
    }

    fn position(&self) -> Seen {
        self.seen
    }
}
