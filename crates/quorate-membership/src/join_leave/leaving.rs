//! Leaving the cluster: a node informs the other members before its process exits.

use std::collections::BTreeMap;

use quorate_core::{Instant, NodeId};

use crate::io::Event;
use crate::node::Node;
use crate::node::timers::Timer;
use crate::wire::update::State;

/// A leave in progress.
#[derive(Debug)]
pub(crate) struct Leaving {
    /// The members that have not acknowledged the leave, with the sequence number of the ping that informs each.
    /// Responses to older pings do not count.
    waiting: BTreeMap<NodeId, u32>,
    until: Instant,
    reported: bool,
}

impl Leaving {
    /// Informs the other members. O(members) once.
    pub(crate) fn start(node: &mut Node) -> Self {
        let notified = node.sample(NOTIFIED_MAX, None);
        let waiting = notified.into_iter().map(|id| (id, node.seq())).collect();
        let until = node.now() + node.config().leave_timeout;
        node.publish(State::Left, node.own().incarnation, node.info().tags.clone());
        let mut leaving = Self { waiting, until, reported: false };
        leaving.announce(node);
        leaving
    }

    /// Pings the members that have not acknowledged the leave. The ping carries the update.
    pub(crate) fn announce(&mut self, node: &mut Node) {
        // A member that has gone since the start of the leave will never acknowledge it.
        self.waiting.retain(|id, _| node.view.is_reachable(id));
        if node.now() < self.until {
            for (id, seq) in &self.waiting {
                node.ping(*seq, id, 0);
            }
            node.set_timer(Timer::Leave, node.config().probe_timeout);
        }
        self.finish(node);
    }

    /// Handles the response of `id` to ping `seq`.
    pub(crate) fn answered(&mut self, seq: u32, id: &NodeId, node: &mut Node) {
        if self.waiting.get(id) == Some(&seq) {
            self.waiting.remove(id);
        }
        self.finish(node);
    }

    /// Whether all contacted members acknowledged the leave.
    pub(crate) fn is_known(&self) -> bool {
        self.waiting.is_empty()
    }

    /// Reports once that the leave is acknowledged or has timed out.
    fn finish(&mut self, node: &mut Node) {
        if self.is_known() || node.now() >= self.until {
            node.timers.cancel(&Timer::Leave);
            if !self.reported {
                self.reported = true;
                node.report(Event::LeaveSpread);
            }
        }
    }
}

/// The number of members that are informed directly. Gossip informs the others in a larger cluster.
const NOTIFIED_MAX: usize = 64;
