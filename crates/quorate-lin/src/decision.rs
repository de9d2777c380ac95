//! Checks one key and, if it is not linearizable, finds the first illegal operation.

use crate::model::Model;
use crate::partition::Partition;
use crate::search::{LongestPrefix, Search, SearchResult};

/// The check of one key: searches for a linearization. If there is none, finds the first operation
/// that no linearization can include.
///
/// The search abandons a configuration as soon as a later operation has become impossible (see
/// `required_states.rs`). The depth of the search therefore does not show where the violation is.
/// To find it, the search is repeated for prefixes of the history. One repetition is usually
/// enough.
pub(crate) struct Decision<M: Model> {
    search: Search<M>,
    range: Option<ViolationRange>,
}

/// The result for one key.
pub(crate) enum KeyVerdict {
    /// A linearization.
    Legal(Vec<u32>),
    /// Not linearizable: no linearization includes the operation `blocked`.
    Illegal(LongestPrefix),
}

/// The history is not linearizable. The first impossible operation lies in this range.
struct ViolationRange {
    /// A linearization of all operations that completed before its `blocked`.
    legal: LongestPrefix,
    /// No linearization includes all operations that completed up to this one.
    illegal: u32,
    /// Whether the first guess was tried: that `illegal` itself is the first impossible operation.
    guessed: bool,
}

impl<M: Model> Decision<M> {
    pub(crate) fn new(model: &M, partition: Partition<M>) -> Self {
        Self { search: Search::new(model, partition), range: None }
    }

    pub(crate) const fn partition(&self) -> &Partition<M> {
        &self.search.partition
    }

    /// Whether the history of this key is certainly not linearizable.
    pub(crate) const fn is_illegal(&self) -> bool {
        self.range.is_some()
    }

    /// The most completed operations that any attempt has linearized.
    pub(crate) fn progress(&self) -> u32 {
        self.range.as_ref().map_or_else(|| self.search.progress(), |range| range.legal.blocked)
    }

    /// Continues for about `limit` steps. Returns the result, if there is one, and the steps taken.
    pub(crate) fn run(&mut self, model: &M, limit: u64) -> (Option<KeyVerdict>, u64) {
        let (found, steps) = self.search.run(model, limit);
        let outcome = match (found, self.range.take()) {
            (None, range) => {
                self.range = range;
                return (None, steps);
            }
            (Some(SearchResult::Linearization(path)), None) => {
                return (Some(KeyVerdict::Legal(path)), steps);
            }
            (Some(SearchResult::Linearization(path)), Some(mut range)) => {
                range.legal = LongestPrefix::complete(self.search.target(), path);
                self.narrow(model, range)
            }
            (Some(SearchResult::NotLinearizable { longest, bound }), None) => {
                let range = ViolationRange { illegal: bound, legal: longest, guessed: false };
                self.narrow(model, range)
            }
            (Some(SearchResult::NotLinearizable { longest, bound }), Some(mut range)) => {
                range.illegal = range.illegal.min(bound);
                if longest.blocked > range.legal.blocked {
                    range.legal = longest;
                }
                self.narrow(model, range)
            }
        };
        (outcome, steps)
    }

    /// Restarts the search for a shorter prefix, unless the first impossible operation is known.
    fn narrow(&mut self, model: &M, mut range: ViolationRange) -> Option<KeyVerdict> {
        let legal = range.legal.blocked;
        let illegal = range.illegal;
        if legal == illegal {
            return Some(KeyVerdict::Illegal(range.legal));
        }
        let target = if range.guessed { illegal - (illegal - legal) / 2 } else { illegal };
        range.guessed = true;
        self.search.restart(model, target);
        self.range = Some(range);
        None
    }
}
