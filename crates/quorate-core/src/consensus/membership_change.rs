//! Membership changes: the possible changes, and the configuration after each of them.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::address::is_address;
use crate::consensus::configuration::{Configuration, Member, MemberKind};
use crate::id::{DiskId, NodeId};
use crate::mutant;

/// A change to the cluster's membership.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Change {
    /// Adds a node. It receives the log or a snapshot, and has no vote unless it is a witness.
    Add {
        /// The node.
        id: NodeId,
        /// The new member: a learner, an observer or a witness.
        member: Member,
    },
    /// Promotes learners to voters in a single step, for example to go from three voters to five.
    Promote {
        /// The learners.
        ids: BTreeSet<NodeId>,
    },
    /// Removes a member.
    Remove {
        /// The member.
        id: NodeId,
        /// Whether the node may join again by itself, as after an automatic removal of a dead node.
        may_return: bool,
    },
    /// Removes a voter and promotes a learner in a single step.
    Replace {
        /// The voter that is removed.
        old: NodeId,
        /// The learner that becomes a voter.
        new: NodeId,
        /// Whether `old` may join again by itself.
        may_return: bool,
    },
    /// Registers the new disk of a member that lost its old one. The member becomes a learner;
    /// observers and replicas keep their kind. A witness is removed, and may join again.
    Rejoin {
        /// The member.
        id: NodeId,
        /// The new disk.
        disk: DiskId,
    },
    /// Changes the priority of a member.
    Prioritise {
        /// The member.
        id: NodeId,
        /// A voter with a higher priority campaigns earlier, and leadership moves to it. A leader with priority 0
        /// transfers its leadership as soon as possible.
        priority: u8,
    },
    /// Changes the kind of members that store data, all in one step. For example, it marks a learner as a replica, or
    /// moves a vote from one node to another.
    Recast {
        /// The new kind of each member: voter, learner or replica.
        kinds: BTreeMap<NodeId, MemberKind>,
    },
}

/// The reason why a membership change was refused. The configuration is unchanged.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[non_exhaustive]
pub enum ChangeRefused {
    /// Another membership change is not complete yet.
    #[error("another membership change is in progress; try again when it is committed")]
    UnderWay,
    /// The leader has not committed an entry of its own term yet, or is transferring its
    /// leadership.
    #[error("the leader is changing; try again in a moment")]
    NotReady,
    /// The node is not a member.
    #[error("`{id}` is not a member; `GET /v1/members` lists the members")]
    UnknownNode {
        /// The node.
        id: NodeId,
    },
    /// The node is already a member.
    #[error("`{id}` is already a member, as {kind:?}")]
    AlreadyMember {
        /// The member.
        id: NodeId,
        /// Its kind.
        kind: MemberKind,
    },
    /// Only learners, observers and witnesses can be added.
    #[error(
        "`{id}` cannot be added as {kind:?}: add it as learner and promote it when it has caught up"
    )]
    BeginsAsLearner {
        /// The node.
        id: NodeId,
        /// The requested kind.
        kind: MemberKind,
    },
    /// Only learners can be promoted.
    #[error("`{id}` is {kind:?}: only a learner can become a voter")]
    NotLearner {
        /// The member.
        id: NodeId,
        /// Its kind.
        kind: MemberKind,
    },
    /// Only voters can be replaced.
    #[error("`{id}` is {kind:?}: only a voter can be replaced; remove it instead")]
    NotVoter {
        /// The member.
        id: NodeId,
        /// Its kind.
        kind: MemberKind,
    },
    /// The learner lacks too many committed entries.
    #[error("`{id}` lacks {behind} committed entries; wait until it has caught up")]
    NotCaughtUp {
        /// The learner.
        id: NodeId,
        /// The number of committed entries that it is not known to have.
        behind: u64,
    },
    /// After the change, the reachable voters would not form a quorum.
    #[error(
        "the cluster would lose its quorum: only {reachable} of the {voters} voters after the \
         change are reachable; first start the other voters or remove them"
    )]
    WouldLoseQuorum {
        /// The number of reachable voters after the change.
        reachable: u32,
        /// The number of voters after the change.
        voters: u32,
    },
    /// The cluster would have no voter that stores data.
    #[error("`{id}` is the last voter; add and promote another node first")]
    LastVoter {
        /// The last voter.
        id: NodeId,
    },
    /// The cluster already has the maximum number of members.
    #[error("the cluster has {most} members, the largest possible number; remove a member first")]
    TooManyMembers {
        /// The limit.
        most: u32,
    },
    /// The change names no member.
    #[error("the change names no member; name the members to change")]
    Empty,
    /// The address does not have the form `host:port`.
    #[error("`{address}` is not an address: use `host:port`, with IPv6 addresses in brackets")]
    BadAddress {
        /// The requested address, shortened.
        address: String,
    },
    /// The member is already registered with this disk.
    #[error("`{id}` is already a member on disk {disk}")]
    SameDisk {
        /// The member.
        id: NodeId,
        /// The disk.
        disk: DiskId,
    },
    /// The node is not connected, so the leader does not know its disk.
    #[error(
        "`{id}` is not connected, so its disk is unknown: first start it with the seeds of this \
         cluster"
    )]
    NotConnected {
        /// The node.
        id: NodeId,
    },
    /// The node runs on a different disk from the one that the change names.
    #[error("`{id}` is on disk {there}, not on {asked}: leave the disk out of the request")]
    OtherDisk {
        /// The node.
        id: NodeId,
        /// The disk of the node.
        there: DiskId,
        /// The disk that the change names.
        asked: DiskId,
    },
    /// The kind of observers and witnesses cannot change.
    #[error(
        "`{id}` is {from:?} and cannot become {to:?}: only voters, learners and replicas can \
         change their kind"
    )]
    OtherPart {
        /// The member.
        id: NodeId,
        /// Its kind.
        from: MemberKind,
        /// The requested kind.
        to: MemberKind,
    },
    /// The node runs as a witness but was to be added as another kind, or the reverse. A witness
    /// stores no data, and all other kinds do.
    #[error("`{id}` runs as {kind:?}: add it as {kind:?}, or start it as the kind that you want")]
    OtherKind {
        /// The node.
        id: NodeId,
        /// The kind as which the node runs.
        kind: MemberKind,
    },
    /// The node runs a release that cannot read the log of this cluster.
    #[error("`{id}` runs an older release that cannot read this cluster's log: upgrade it first")]
    OlderRelease {
        /// The node.
        id: NodeId,
    },
    /// The program on the node does not have the state machine of this cluster.
    #[error(
        "`{id}` has the state machine `{theirs}`, and this cluster `{ours}`: start the same program on all \
         nodes"
    )]
    OtherStateMachine {
        /// The node.
        id: NodeId,
        /// The name of its state machine; empty if it has none.
        theirs: String,
        /// The name of the cluster's state machine.
        ours: String,
    },
    /// The autopilot would give the member its present kind back.
    #[error("the autopilot would undo this change of `{id}`: first set {setting} on all nodes")]
    AutopilotWouldUndo {
        /// The member.
        id: NodeId,
        /// The option that lets the change last, with its value.
        setting: String,
    },
}

impl Configuration {
    /// The largest number of members in a configuration.
    pub const MEMBERS_MAX: usize = 64;

    /// The largest number of permanently removed nodes that a configuration remembers.
    pub const REMOVED_MAX: usize = 64;

    /// The configuration to append for `change`: joint if the voters differ, otherwise the new one.
    ///
    /// # Errors
    ///
    /// [`ChangeRefused`] if the change is not possible for these members.
    pub fn after(&self, change: &Change) -> Result<Self, ChangeRefused> {
        if self.is_joint() && !mutant!("two-changes-at-once") {
            return Err(ChangeRefused::UnderWay);
        }
        let mut next = self.without_outgoing();
        match change {
            Change::Add { id, member } => next.add(id, member)?,
            Change::Promote { ids } => {
                if ids.is_empty() {
                    return Err(ChangeRefused::Empty);
                }
                for id in ids {
                    next.promote(id)?;
                }
            }
            Change::Rejoin { id, disk } => next.rejoin(id, *disk)?,
            Change::Remove { id, may_return } => {
                next.kind_of_member(id)?;
                next.drop_member(id, *may_return);
            }
            Change::Replace { old, new, may_return } => {
                let kind = next.kind_of_member(old)?;
                if !kind.votes() {
                    return Err(ChangeRefused::NotVoter { id: old.clone(), kind });
                }
                next.promote(new)?;
                next.drop_member(old, *may_return);
            }
            Change::Prioritise { id, priority } => {
                next.kind_of_member(id)?;
                if let Some(member) = next.members.get_mut(id) {
                    member.priority = *priority;
                }
            }
            Change::Recast { kinds } => next.recast(kinds)?,
        }
        // Witnesses alone are not enough, because a witness cannot lead.
        if !next.members.values().any(|member| member.kind.leads()) {
            let last = voting_ids(&self.members).first().map(|id| (*id).clone());
            return Err(last.map_or(ChangeRefused::Empty, |id| ChangeRefused::LastVoter { id }));
        }
        if voting_ids(&next.members) != voting_ids(&self.members) {
            next.outgoing = Some(self.members.clone());
        }
        Ok(next)
    }

    /// The configuration that ends a joint configuration: only the new members.
    #[must_use]
    pub fn without_outgoing(&self) -> Self {
        Self { members: self.members.clone(), outgoing: None, removed: self.removed.clone() }
    }

    fn kind_of_member(&self, id: &NodeId) -> Result<MemberKind, ChangeRefused> {
        match self.members.get(id) {
            Some(member) => Ok(member.kind),
            None => Err(ChangeRefused::UnknownNode { id: id.clone() }),
        }
    }

    fn add(&mut self, id: &NodeId, member: &Member) -> Result<(), ChangeRefused> {
        if let Some(present) = self.members.get(id) {
            return Err(ChangeRefused::AlreadyMember { id: id.clone(), kind: present.kind });
        }
        if !matches!(member.kind, MemberKind::Learner | MemberKind::Observer | MemberKind::Witness)
        {
            return Err(ChangeRefused::BeginsAsLearner { id: id.clone(), kind: member.kind });
        }
        if !member.address.is_empty() && !is_address(&member.address) {
            let address = member.address.chars().take(ADDRESS_SHOWN).collect();
            return Err(ChangeRefused::BadAddress { address });
        }
        if self.members.len() >= Self::MEMBERS_MAX {
            return Err(ChangeRefused::TooManyMembers { most: Self::MEMBERS_MAX as u32 });
        }
        self.removed.retain(|removed| removed != id);
        self.members.insert(id.clone(), member.clone());
        Ok(())
    }

    fn promote(&mut self, id: &NodeId) -> Result<(), ChangeRefused> {
        let kind = self.kind_of_member(id)?;
        if !kind.learns() {
            return Err(ChangeRefused::NotLearner { id: id.clone(), kind });
        }
        if let Some(member) = self.members.get_mut(id) {
            member.kind = MemberKind::Voter;
        }
        Ok(())
    }

    fn recast(&mut self, kinds: &BTreeMap<NodeId, MemberKind>) -> Result<(), ChangeRefused> {
        if kinds.is_empty() {
            return Err(ChangeRefused::Empty);
        }
        for (id, &to) in kinds {
            let from = self.kind_of_member(id)?;
            let takes_part = |kind: MemberKind| kind.leads() || kind.learns();
            if !takes_part(from) || !takes_part(to) {
                return Err(ChangeRefused::OtherPart { id: id.clone(), from, to });
            }
            if let Some(member) = self.members.get_mut(id) {
                member.kind = to;
            }
        }
        Ok(())
    }

    fn rejoin(&mut self, id: &NodeId, disk: DiskId) -> Result<(), ChangeRefused> {
        let kind = self.kind_of_member(id)?;
        let Some(member) = self.members.get_mut(id).filter(|member| member.disk != disk) else {
            return Err(ChangeRefused::SameDisk { id: id.clone(), disk });
        };
        member.disk = disk;
        member.kind = match kind {
            MemberKind::Voter | MemberKind::Lagging | MemberKind::Learner => MemberKind::Learner,
            MemberKind::Observer => MemberKind::Observer,
            // Writes at level `strong` still need a copy on this member.
            MemberKind::Replica => MemberKind::Replica,
            // A witness always has a vote, but the new disk lacks the votes and entries of the old
            // disk. So the witness must leave the configuration before it can vote from the new
            // disk.
            MemberKind::Witness => {
                self.drop_member(id, true);
                return Ok(());
            }
        };
        Ok(())
    }

    fn drop_member(&mut self, id: &NodeId, may_return: bool) {
        self.members.remove(id);
        if !may_return {
            self.removed.push(id.clone());
            let too_many = self.removed.len().saturating_sub(Self::REMOVED_MAX);
            self.removed.drain(..too_many);
        }
    }
}

/// The number of characters of an invalid address that the error shows.
const ADDRESS_SHOWN: usize = 64;

/// The members that vote.
fn voting_ids(members: &BTreeMap<NodeId, Member>) -> BTreeSet<&NodeId> {
    members.iter().filter(|(_, member)| member.kind.votes()).map(|(id, _)| id).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(name: &str) -> NodeId {
        NodeId::new(name).unwrap()
    }

    fn learner() -> Member {
        Member {
            kind: MemberKind::Learner,
            priority: 100,
            address: "h:1".to_owned(),
            disk: DiskId(4),
        }
    }

    fn abc() -> Configuration {
        Configuration::of_voters(["a", "b", "c"].map(id))
    }

    #[test]
    fn only_a_change_of_voters_is_joint() {
        let four = abc().after(&Change::Add { id: id("d"), member: learner() }).unwrap();
        assert!(!four.is_joint());
        assert!(!four.votes(&id("d")));
        let joint = four.after(&Change::Promote { ids: [id("d")].into() }).unwrap();
        assert_eq!(joint.outgoing.as_ref(), Some(&four.members));
        assert!(joint.votes(&id("d")));
        let five = joint.without_outgoing();
        assert!(!five.is_joint());
        let gone = Change::Remove { id: id("a"), may_return: false };
        assert_eq!(joint.after(&gone), Err(ChangeRefused::UnderWay));
        let joint = five.after(&gone).unwrap();
        assert!(joint.votes(&id("a")), "the removed voter votes until the change is complete");
        assert_eq!(joint.without_outgoing().removed, [id("a")]);
        let back = joint.without_outgoing().after(&Change::Add { id: id("a"), member: learner() });
        assert!(back.unwrap().removed.is_empty(), "a removed node can be added again");
    }

    #[test]
    fn an_impossible_change_is_refused_with_the_fix() {
        let unknown = id("x");
        let voter = id("a");
        let add = |kind| Change::Add { id: id("d"), member: Member { kind, ..learner() } };
        let at = |address: &str| {
            let member = Member { address: address.to_owned(), ..learner() };
            Change::Add { id: id("d"), member }
        };
        for (change, why) in [
            (add(MemberKind::Voter), "add it as learner"),
            (Change::Add { id: voter.clone(), member: learner() }, "already"),
            (at("h"), "use `host:port`"),
            (at(&"h".repeat(1_000)), "use `host:port`"),
            (Change::Promote { ids: [unknown.clone()].into() }, "is not a member"),
            (Change::Promote { ids: [voter.clone()].into() }, "only a learner"),
            (Change::Promote { ids: BTreeSet::new() }, "names no member"),
            (Change::Remove { id: unknown.clone(), may_return: true }, "is not a member"),
            (Change::Replace { old: voter, new: unknown, may_return: true }, "is not a member"),
        ] {
            let refused = abc().after(&change).unwrap_err().to_string();
            assert!(refused.contains(why), "{change:?}: {refused}");
        }
        let alone = Configuration::of_voters([id("a")]);
        let gone = Change::Remove { id: id("a"), may_return: false };
        assert!(matches!(alone.after(&gone), Err(ChangeRefused::LastVoter { .. })));
    }

    #[test]
    fn a_voter_with_a_new_disk_becomes_a_learner_through_a_joint_configuration() {
        let mut three = abc();
        for member in three.members.values_mut() {
            member.disk = DiskId(1);
        }
        let rejoin = |disk| Change::Rejoin { id: id("b"), disk: DiskId(disk) };
        let joint = three.after(&rejoin(2)).unwrap();
        assert!(joint.is_joint() && joint.votes(&id("b")));
        assert!(
            joint.accepts_disk(&id("b"), DiskId(1)) && !joint.accepts_disk(&id("b"), DiskId(2))
        );
        let settled = joint.without_outgoing();
        assert_eq!(settled.kind(&id("b")), Some(MemberKind::Learner));
        assert!(
            !settled.accepts_disk(&id("b"), DiskId(1)) && settled.accepts_disk(&id("b"), DiskId(2))
        );
        // The votes do not change.
        assert!(!settled.after(&rejoin(3)).unwrap().is_joint());
        let same = Err(ChangeRefused::SameDisk { id: id("b"), disk: DiskId(2) });
        assert_eq!(settled.after(&rejoin(2)), same);
        assert!(
            settled.accepts_disk(&id("x"), DiskId(9)),
            "every disk is accepted for a node that is no member"
        );
        let alone = Configuration::of_voters([id("b")]);
        assert_eq!(alone.after(&rejoin(2)), Err(ChangeRefused::LastVoter { id: id("b") }));
    }

    #[test]
    fn a_priority_changes_without_a_joint_configuration() {
        let change = |name, priority| Change::Prioritise { id: id(name), priority };
        let next = abc().after(&change("b", 0)).unwrap();
        assert!(!next.is_joint() && next.votes(&id("b")) && !next.is_electable(&id("b")));
        assert!(abc().after(&change("x", 1)).is_err());
    }

    #[test]
    fn voters_learners_and_replicas_can_change_their_kind() {
        let recast = |kinds: &[(&str, MemberKind)]| Change::Recast {
            kinds: kinds.iter().map(|(name, kind)| (id(name), *kind)).collect(),
        };
        let two = Configuration::of_voters(["a", "b"].map(id));
        let lone = two.after(&recast(&[("b", MemberKind::Replica)])).unwrap().without_outgoing();
        assert!(lone.voters().eq([&id("a")]) && lone.kind(&id("b")) == Some(MemberKind::Replica));
        // A change between replica and learner does not change the votes.
        assert!(!lone.after(&recast(&[("b", MemberKind::Learner)])).unwrap().is_joint());
        let moved =
            lone.after(&recast(&[("a", MemberKind::Replica), ("b", MemberKind::Voter)])).unwrap();
        assert!(moved.is_joint() && moved.votes(&id("a")) && moved.votes(&id("b")));
        assert!(moved.without_outgoing().voters().eq([&id("b")]));
        let last = lone.after(&recast(&[("a", MemberKind::Learner)]));
        assert_eq!(last, Err(ChangeRefused::LastVoter { id: id("a") }));
        assert!(lone.after(&Change::Promote { ids: [id("b")].into() }).is_ok());
        let watched = |kind| lone.after(&recast(&[("b", kind)])).unwrap_err().to_string();
        assert!(watched(MemberKind::Observer).contains("cannot become Observer"));
        assert_eq!(lone.after(&recast(&[])), Err(ChangeRefused::Empty));
    }

    #[test]
    fn ids_lists_the_members_of_both_halves_once_and_in_order() {
        for gone in ["a", "b", "c"] {
            let joint = abc().after(&Change::Remove { id: id(gone), may_return: true }).unwrap();
            assert_eq!(joint.ids().cloned().collect::<Vec<_>>(), ["a", "b", "c"].map(id));
        }
    }

    #[test]
    fn the_number_of_remembered_removed_nodes_is_limited() {
        let mut configuration = abc();
        for n in 0..Configuration::REMOVED_MAX + 3 {
            let add = Change::Add { id: id(&format!("n{n}")), member: learner() };
            let gone = Change::Remove { id: id(&format!("n{n}")), may_return: false };
            configuration = configuration.after(&add).unwrap().after(&gone).unwrap();
        }
        assert_eq!(configuration.removed.len(), Configuration::REMOVED_MAX);
        assert_eq!(configuration.removed.last(), Some(&id("n66")));
    }
}
