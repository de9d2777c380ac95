//! [`Round`]: the contenders that want the same thing, one after the other.

use std::collections::BTreeSet;
use std::time::Duration;

use quorate::NodeId;

#[derive(Default)]
pub(crate) struct Round {
    pub(crate) contenders: BTreeSet<NodeId>,
    /// When a contender last left.
    pub(crate) moved_at: Duration,
    pub(crate) has_begun: bool,
    /// Whether one has left before anybody had a turn. A new failover group then waits a lease for its home.
    pub(crate) is_void: bool,
}

impl Round {
    pub(crate) fn leave(&mut self, contender: &NodeId, now: Duration) {
        self.contenders.remove(contender);
        self.moved_at = now;
        self.is_void |= !self.has_begun;
    }
}
