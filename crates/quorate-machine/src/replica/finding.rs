//! [`Finding`]: what a read has found in a state.

use bytes::Bytes;
use quorate_core::{ClusterTime, buggify};
use quorate_kv::internal::{KeysView, keys_view};
use quorate_kv::{Answer, Query, Revision, Store};

/// The loop counts as many keys itself as a page has, so that small counts don't queue behind large ones.
const SHORT_COUNT_MAX: usize = 1_000;

/// The result of a read, or the state from which the driver computes it.
#[derive(Debug)]
pub(crate) enum Finding {
    Answer(Answer),
    Count(Count),
}

/// A count of so many keys that it would stall the node's loop.
#[derive(Debug, Clone)]
pub(crate) struct Count {
    pub(crate) keys: KeysView,
    pub(crate) prefix: Bytes,
    pub(crate) revision: Revision,
    /// Whether `keys` include writes that are not committed.
    pub(crate) is_dirty: bool,
}

impl Finding {
    /// Reads `store` at the time `now`. The response reports `revision`, which is that of the applied state.
    pub(crate) fn of(store: &Store, query: &Query, now: ClusterTime, revision: Revision) -> Self {
        if let Query::Count { prefix } = query {
            let keys = keys_view(store);
            if keys.has_more_than(SHORT_COUNT_MAX, prefix)
                || buggify("a short count leaves the loop")
            {
                let is_dirty = store.revision() != revision;
                return Self::Count(Count { keys, prefix: prefix.clone(), revision, is_dirty });
            }
        }
        Self::Answer(Answer::Found { found: store.query(query, now), revision })
    }

    /// The approximate size of the keys and values in the result.
    pub(crate) fn bytes(&self) -> usize {
        match self {
            Self::Answer(answer) => answer.bytes(),
            Self::Count(_) => 0,
        }
    }
}

impl From<Answer> for Finding {
    fn from(answer: Answer) -> Self {
        Self::Answer(answer)
    }
}
