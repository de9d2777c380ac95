//! [`Trap`]: a fault at the worst moment, which is during a joint configuration.

use quorate::NodeId;

use super::World;
use super::findings::Action;
use super::pods::PodId;

/// What happens as soon as a leader begins the next joint configuration.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Trap {
    /// Kills the member at this position, modulo their number.
    KillMember(usize),
    DeleteSuccessors,
}

impl World {
    /// The leader has a new configuration.
    pub(crate) fn spring_trap(&mut self) {
        let configuration = self.clusters.configuration();
        let Some(outgoing) = &configuration.outgoing else { return };
        let Some(trap) = self.trap.take() else { return };
        self.findings.count(Action::StrikeAtJoint.name());
        match trap {
            Trap::KillMember(position) => {
                let members: Vec<PodId> =
                    configuration.members.keys().filter_map(|id| self.pods.named(id)).collect();
                self.conditions.disturb();
                self.pods.kill(members[position % members.len()], true, &mut self.findings);
            }
            Trap::DeleteSuccessors => {
                let had_vote =
                    |id: &NodeId| outgoing.get(id).is_some_and(|member| member.kind.votes());
                for (id, member) in &configuration.members {
                    if member.kind.votes()
                        && !had_vote(id)
                        && let Some(pod) = self.pods.named(id)
                    {
                        self.pods.stop(pod, true, &mut self.findings);
                    }
                }
            }
        }
    }
}
