//! Watching raw keys.

use std::sync::Arc;

use bytes::Bytes;
use quorate_kv::Seen;

use super::into_bytes::IntoBytes;
use crate::link::changes::Changes;
use crate::state::State;

/// # Watching raw keys
impl State {
    /// The changes of all keys that begin with `prefix`, as a stream. `since` is a revision, such as that of a
    /// [listing](Self::list), or the position of an earlier stream at any node.
    ///
    /// A remote stream that resumes in the middle of a transaction may repeat some of its changes, but skips none.
    pub fn changes(&self, prefix: impl IntoBytes, since: impl Into<Seen>) -> Changes {
        let changes = self.changes_beyond_drain(prefix.into_bytes(), since.into());
        changes.until(self.shutdown_steps().watches_end())
    }

    /// Like [`changes`](Self::changes), but the stream outlasts the drain, in which requests still read their mirrors.
    pub(crate) fn changes_beyond_drain(&self, prefix: Bytes, since: Seen) -> Changes {
        let process = Arc::clone(self.process());
        self.link()
            .changes(prefix, since)
            .noting_revisions(move |revision| process.note_seen(revision))
            .with_outage_checks(self.outage_checks())
    }
}
