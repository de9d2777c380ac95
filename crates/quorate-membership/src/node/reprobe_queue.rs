//! Queues new probes of members that only this node cannot reach.
//!
//! If observers reach a silent member, or if it sends packets without answering pings, it is not
//! suspected and receives no suspicion to refute. This node must then probe it again by itself, and
//! earlier than its next turn in the round.

use std::collections::BTreeSet;
use std::ops::Bound;

use quorate_core::NodeId;

use crate::view::View;
use crate::wire::update::State;

/// The members whose probe failed. Some may be reachable again or suspected by now; the next check
/// removes them.
#[derive(Debug, Default)]
pub(crate) struct Reprobes {
    ids: BTreeSet<NodeId>,
    last: Option<NodeId>,
}

impl Reprobes {
    pub(crate) fn add(&mut self, id: &NodeId) {
        self.ids.insert(id.clone());
    }

    /// The next member to probe again. Called once per probe interval, so that after a partition
    /// the node does not probe all members at once.
    pub(crate) fn next(&mut self, view: &View) -> Option<NodeId> {
        while let Some(id) = self.after_last() {
            if view
                .get(&id)
                .is_some_and(|peer| peer.state == State::Alive && peer.failed_at().is_some())
            {
                self.last = Some(id.clone());
                return Some(id);
            }
            self.ids.remove(&id);
        }
        None
    }

    /// The member after the last one, with wrap-around. O(log members).
    fn after_last(&self) -> Option<NodeId> {
        let after = self.last.as_ref().map_or(Bound::Unbounded, Bound::Excluded);
        let behind = self.ids.range::<NodeId, _>((after, Bound::Unbounded)).next();
        behind.or_else(|| self.ids.first()).cloned()
    }
}
