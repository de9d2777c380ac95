//! [`Trap`]: a fault at the worst moment.

use quorate::NodeId;

use super::World;
use super::findings::Action;
use super::pods::PodId;
use super::work::Name;

/// A fault that waits for its moment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Trap {
    /// In the next joint configuration, kills the member at this position, modulo their number.
    KillMember(usize),
    /// In the next joint configuration, deletes the new voters. A partition keeps them from hearing that they were chosen.
    DeleteSuccessors { are_partitioned: bool },
    /// Partitions the next pod that makes this write.
    Partition(Moment),
}

/// A write of the service.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Moment {
    /// This work is about to send a fenced write.
    Work(Name),
    /// The compare-and-swap of an `update` is on its way.
    Update,
}

impl World {
    pub(crate) fn strike_at(&mut self, moment: Moment, pod: PodId) {
        if self.trap == Some(Trap::Partition(moment)) && self.pods[pod].is_running() {
            self.trap = None;
            self.pods.partition(&[pod], &mut self.findings);
        }
    }

    /// The leader has a new configuration.
    pub(crate) fn strike_at_joint(&mut self) {
        let configuration = self.clusters.configuration();
        let Some(outgoing) = &configuration.outgoing else { return };
        match self.trap {
            None | Some(Trap::Partition(_)) => return,
            Some(Trap::KillMember(position)) => {
                let members: Vec<PodId> =
                    configuration.members.keys().filter_map(|id| self.pods.named(id)).collect();
                self.conditions.disturb();
                self.pods.kill(members[position % members.len()], true, &mut self.findings);
            }
            Some(Trap::DeleteSuccessors { are_partitioned }) => {
                let had_vote =
                    |id: &NodeId| outgoing.get(id).is_some_and(|member| member.kind.votes());
                for (id, member) in &configuration.members {
                    if member.kind.votes()
                        && !had_vote(id)
                        && let Some(pod) = self.pods.named(id)
                    {
                        self.pods.stop(pod, true, &mut self.findings);
                        if are_partitioned {
                            self.pods.partition(&[pod], &mut self.findings);
                        }
                    }
                }
            }
        }
        self.trap = None;
        self.findings.count(Action::StrikeAtJoint.name());
    }
}
