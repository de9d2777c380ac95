//! [`LongCount`]: a count of so many keys that it would stall the node's loop.
//!
//! The loop decides when the read may be served, as for any other. It then hands a view of that state to the driver.

use bytes::Bytes;
use quorate_core::{ClusterTime, buggify};
use quorate_kv::internal::{KeysView, keys_view};
use quorate_kv::{Answer, Failure, Query, Revision, Store};

use crate::effect::Effect;
use crate::requests::pending::Origin;

/// The loop counts as many keys itself as a page has, so that small counts don't queue behind large ones.
const SHORT_COUNT_MAX: usize = 1_000;

/// A count for [`Effect::Count`]. It shares the memory of the state, and the node needs no result.
#[derive(Debug, Clone)]
pub struct LongCount {
    origin: Origin,
    count: Count,
}

impl LongCount {
    /// Counts the keys, and returns the [`Effect::Reply`] or [`Effect::Send`] that delivers the response.
    #[must_use]
    pub fn run(self) -> Effect {
        let Count { keys, prefix, revision } = self.count;
        self.origin.response(Answer::Found { found: keys.count(&prefix), revision })
    }

    /// Like [`run`](Self::run), for a driver that is too busy.
    #[must_use]
    pub fn refuse(self) -> Effect {
        self.origin.response(Answer::Failed(Failure::Overloaded))
    }
}

/// Each request gets one response.
impl PartialEq for LongCount {
    fn eq(&self, other: &Self) -> bool {
        self.origin == other.origin
    }
}

impl Eq for LongCount {}

#[derive(Debug, Clone)]
pub(crate) struct Count {
    keys: KeysView,
    prefix: Bytes,
    revision: Revision,
}

/// The result of a read, or the state from which the driver computes it.
#[derive(Debug)]
pub(crate) enum Finding {
    Answer(Answer),
    Count(Count),
}

impl Finding {
    /// Reads `store` at the time `now`. The response reports `revision`.
    pub(crate) fn of(store: &Store, query: &Query, now: ClusterTime, revision: Revision) -> Self {
        if let Query::Count { prefix } = query {
            let keys = keys_view(store);
            if keys.has_more_than(SHORT_COUNT_MAX, prefix)
                || buggify("a short count leaves the loop")
            {
                return Self::Count(Count { keys, prefix: prefix.clone(), revision });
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

    /// What the driver has to do so that `origin` gets the result.
    pub(crate) fn effect_for(self, origin: Origin) -> Effect {
        match self {
            Self::Answer(answer) => origin.response(answer),
            Self::Count(count) => Effect::Count(Box::new(LongCount { origin, count })),
        }
    }
}

impl From<Answer> for Finding {
    fn from(answer: Answer) -> Self {
        Self::Answer(answer)
    }
}
