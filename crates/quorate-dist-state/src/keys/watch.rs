//! Watching raw keys.

use std::sync::Arc;

use bytes::Bytes;
use quorate_kv::Seen;

use super::into_bytes::IntoBytes;
use crate::link::changes::Changes;
use crate::link::read_ahead::ReadAhead;
use crate::state::State;

/// # Watching raw keys
impl State {
    /// The changes of all keys that begin with `prefix`, as a stream. `since` is a revision, such as that of a
    /// [listing](Self::list), or the position of an earlier stream at any node.
    ///
    /// From its first poll on, the stream reads up to 1 MiB of changes ahead, so those of other keys cause no gap while
    /// you are busy.
    ///
    /// A remote stream that resumes in the middle of a transaction may repeat some of its changes, but skips none.
    pub fn changes(&self, prefix: impl IntoBytes, since: impl Into<Seen>) -> Changes {
        let changes = self.changes_beyond_drain(prefix.into_bytes(), since.into());
        let changes = ReadAhead::new(changes, self.process().runtime()).into_changes();
        changes.until(self.shutdown_steps().watches_end())
    }

    /// Like [`changes`](Self::changes), but the stream doesn't read ahead. It outlasts the drain, in which requests still
    /// read their mirrors.
    pub(crate) fn changes_beyond_drain(&self, prefix: Bytes, since: Seen) -> Changes {
        let process = Arc::clone(self.process());
        self.link()
            .changes(prefix, since)
            .noting_revisions(move |revision| process.note_seen(revision))
            .with_outage_checks(self.outage_checks())
    }

    /// The same stream, which reads ahead from now on.
    pub(crate) fn read_ahead(&self, changes: Changes) -> Changes {
        ReadAhead::new(changes, self.process().runtime()).started().into_changes()
    }
}
