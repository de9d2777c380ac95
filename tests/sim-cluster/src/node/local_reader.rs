//! K3 for one node: its local reads don't go back in time.
//!
//! That is at risk only in the moments around a streamed snapshot, which the clients of a plan seldom hit. So a caller
//! inside the process makes one read after the other, from the start of a load until the node has caught up.

use std::time::Duration;

use quorate_core::Instant;
use quorate_kv::{Answer, Query, ReadLevel, Request, Revision};
use quorate_machine::internal::is_state_whole;
use quorate_machine::{NodeInput, NodeMachine, RequestId};

use crate::node::action::NodeAction;
use crate::settings::Settings;

#[derive(Debug, Default)]
pub(super) struct LocalReader {
    is_waiting: bool,
    next_at: Instant,
    /// The result of the last successful read.
    seen: Revision,
}

impl LocalReader {
    /// No client uses this id.
    pub(super) const ID: RequestId = RequestId(u64::MAX);

    /// The next read, if one is due.
    pub(super) fn read(&mut self, now: Instant, node: &NodeMachine) -> Option<NodeInput> {
        let is_at_risk = !is_state_whole(node) || node.store().revision() < self.seen;
        if !is_at_risk || self.is_waiting || now < self.next_at {
            return None;
        }
        self.is_waiting = true;
        self.next_at = now + Duration::from_millis(5);
        let query = Query::Get { key: Settings::key(0) };
        let request = Request::Read { query, level: ReadLevel::Local };
        Some(NodeInput::Request { id: Self::ID, deadline: now + Duration::from_secs(1), request })
    }

    pub(super) fn answered(&mut self, answer: &Answer) -> Option<NodeAction> {
        self.is_waiting = false;
        let revision = answer.revision()?;
        let before = std::mem::replace(&mut self.seen, revision);
        Some(NodeAction::ReadLocally { revision, before })
    }
}
