//! Reports the nodes on which the program's state machine is behind, as their gossip tags tell.

use quorate_machine::NodeStatus;
use quorate_machine::internal::{APPLY_BEHIND, APPLY_STUCK};

/// A node whose state machine is behind.
#[derive(Debug)]
pub(super) struct Lagging {
    pub(super) id: String,
    /// Whether it makes no progress at all.
    pub(super) is_stuck: bool,
}

pub(super) fn lagging(status: &NodeStatus) -> Vec<Lagging> {
    let live = status.neighbours.iter().filter(|(_, peer)| peer.state.is_live());
    let tags = live.filter_map(|(id, peer)| Some((id, peer.tags.extra.get(APPLY_BEHIND)?)));
    tags.map(|(id, tag)| Lagging { id: id.to_string(), is_stuck: tag == APPLY_STUCK }).collect()
}

impl Lagging {
    pub(super) fn title(&self) -> String {
        let problem = if self.is_stuck { "is stuck" } else { "cannot keep up" };
        format!("The state machine of {} {problem}", self.id)
    }

    pub(super) fn step(&self) -> String {
        let id = &self.id;
        if self.is_stuck {
            format!(
                "`apply` has not returned on {id} for 5 s: find what blocks it, or restart {id}."
            )
        } else {
            format!("{id} applies commands over 1 s late: reduce the load, or speed up `apply`.")
        }
    }
}
