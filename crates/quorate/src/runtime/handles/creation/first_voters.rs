//! Follows a new cluster from its single voter to all that it will have.

use std::time::Duration;

use quorate_core::{BootClock, Change, Clock as _, Instant, MemberKind, NodeId};
use quorate_machine::internal::{Zones, lacks_voters};
use quorate_machine::{AutopilotConfig, NodeStatus};
use tokio::time::sleep;

use crate::runtime::handles::node::Node;

/// Waits until the autopilot has given `nodes` their places. Returns whether it has by `end`.
pub(super) async fn seat(node: &Node, nodes: &[NodeId], end: Instant) -> bool {
    let Some(autopilot) = node.inner.config.autopilot_config() else { return true };
    while BootClock.now() < end && !node.inner.stop.ended().is_set() {
        match next_step(&node.status(), nodes, &autopilot) {
            Step::Done => return true,
            Step::Wait => {}
            Step::Promote(id) => {
                // The leader refuses until the learner has caught up, and the status shows the outcome.
                let _ =
                    node.cluster().change(Change::Promote { ids: [id].into() }, CHANGE_MAX).await;
            }
        }
        sleep(CHECK_EVERY).await;
    }
    false
}

enum Step {
    Wait,
    Promote(NodeId),
    Done,
}

fn next_step(status: &NodeStatus, nodes: &[NodeId], autopilot: &AutopilotConfig) -> Step {
    let tags = |id: &NodeId| Some(&status.neighbours.get(id)?.tags);
    let is_witness = |id: &NodeId| tags(id).is_some_and(|tags| tags.kind == MemberKind::Witness);
    let members = status.committed_configuration();
    if nodes.iter().any(|id| !is_witness(id) && members.member(id).is_none()) {
        return Step::Wait;
    }
    let has_witness = nodes.iter().any(is_witness);
    if lacks_voters(members, autopilot, has_witness, &Zones::new(members, tags)) {
        return Step::Wait;
    }
    // The autopilot keeps a single voter, because it can't know that no third node will come.
    let is_alone = members.voters().count() == 1 && autopilot.max_voters > 1;
    match members.ids().find(|id| members.kind(id) == Some(MemberKind::Learner)) {
        Some(second) if is_alone => Step::Promote(second.clone()),
        _ => Step::Done,
    }
}

const CHECK_EVERY: Duration = Duration::from_millis(100);
const CHANGE_MAX: Duration = Duration::from_secs(10);
