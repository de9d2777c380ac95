//! [`LongCount`]: a count of so many keys that it would stall the node's loop.
//!
//! The loop decides when the read may be served, as for any other. It then hands a view of that state to the driver.

use bytes::Bytes;
use quorate_kv::{Answer, Failure};

use crate::effect::Effect;
use crate::replica::finding::Count;
use crate::requests::pending::Origin;

/// A count for [`Effect::Count`]. It shares the memory of the state, and the node needs no result.
#[derive(Debug, Clone)]
pub struct LongCount {
    origins: Vec<Origin>,
    count: Count,
}

impl LongCount {
    pub(crate) fn new(origin: Origin, count: Count) -> Self {
        Self { origins: vec![origin], count }
    }

    /// Counts with the same subject can be [joined](Self::join).
    #[must_use]
    pub fn subject(&self) -> (Bytes, bool) {
        (self.count.prefix.clone(), self.count.is_dirty)
    }

    /// Makes one run serve `later` too. Both callers are still waiting, so the newer state is right for both.
    pub fn join(&mut self, later: Self) {
        debug_assert_eq!(self.subject(), later.subject());
        self.origins.extend(later.origins);
        if later.count.revision >= self.count.revision {
            self.count = later.count;
        }
    }

    /// Counts the keys, and returns an [`Effect::Reply`] or [`Effect::Send`] for each caller.
    #[must_use]
    pub fn run(self) -> Vec<Effect> {
        let found = self.count.keys.count(&self.count.prefix);
        let revision = self.count.revision;
        self.respond(&Answer::Found { found, revision })
    }

    /// Like [`run`](Self::run), for a driver that is too busy.
    #[must_use]
    pub fn refuse(self) -> Vec<Effect> {
        self.respond(&Answer::Failed(Failure::Overloaded))
    }

    fn respond(self, answer: &Answer) -> Vec<Effect> {
        self.origins.into_iter().map(|origin| origin.response(answer.clone())).collect()
    }
}

/// Each request gets one response.
impl PartialEq for LongCount {
    fn eq(&self, other: &Self) -> bool {
        self.origins == other.origins
    }
}

impl Eq for LongCount {}
