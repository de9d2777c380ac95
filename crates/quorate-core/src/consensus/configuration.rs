//! The cluster configuration: its members, and quorums over the voters, also in joint consensus.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::consensus::quorum::{VoteResult, committed_index, majority, vote_result};
use crate::id::{DiskId, LogIndex, NodeId};
use crate::mutant;

/// The kind of a member: whether it stores data, votes and may lead.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum MemberKind {
    /// Stores data, votes and may lead.
    Voter,
    /// Stores data and has no vote. It can become a voter.
    Learner,
    /// Stores data and has no vote. It never becomes a voter.
    Observer,
    /// Votes and stores the IDs of entries, but not their commands. It never leads.
    Witness,
    /// A learner with a guaranteed copy: writes at level `strong` wait for it, as for a voter.
    Replica,
    /// A voter that did not keep up while a witness voted. Entries are committed without its copy
    /// until it has caught up and is a [`Voter`](Self::Voter) again. It votes, and may lead if its
    /// log is complete.
    Lagging,
}

impl MemberKind {
    /// Whether a member of this kind counts towards quorums.
    #[must_use]
    pub const fn votes(self) -> bool {
        matches!(self, Self::Voter | Self::Witness | Self::Lagging)
    }

    /// Whether a member of this kind may lead: a voter that stores data.
    #[must_use]
    pub const fn leads(self) -> bool {
        matches!(self, Self::Voter | Self::Lagging)
    }

    /// Whether writes at level `strong` wait for the copy of a member of this kind.
    #[must_use]
    pub const fn counts_for_strong(self) -> bool {
        matches!(self, Self::Voter | Self::Lagging | Self::Replica)
    }

    /// Whether a member of this kind is a learner, whether or not it is marked as a replica.
    #[must_use]
    pub const fn learns(self) -> bool {
        matches!(self, Self::Learner | Self::Replica)
    }
}

/// One member of the configuration.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Member {
    /// The kind of the member.
    pub kind: MemberKind,
    /// A voter with a higher priority campaigns earlier. A voter with priority 0 leads only until it can transfer its
    /// leadership. Default 100.
    pub priority: u8,
    /// The cluster address when the node joined, as `host:port`, or empty. Gossip has newer
    /// addresses.
    pub address: String,
    /// The disk of the member. Votes and acknowledgements from any other disk do not count.
    /// Configurations from a bootstrap and from a leader always name the disk.
    ///
    /// [`DiskId::NONE`] accepts any disk; only configurations written by hand use it. With it, a voter that lost its
    /// disk still counts as if it had its entries, so acknowledged writes can be lost.
    pub disk: DiskId,
}

impl Member {
    /// The default priority.
    pub const PRIORITY_DEFAULT: u8 = 100;
}

/// The members of the cluster, as in a configuration entry of the log.
///
/// A configuration is in force as soon as its entry is appended (Ongaro 2014, section 4.1). While
/// the voters change, the configuration is *joint*: a quorum needs a majority of the old voters and
/// a majority of the new voters.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
pub struct Configuration {
    /// The members. In a joint configuration, the members after the change.
    pub members: BTreeMap<NodeId, Member>,
    /// In a joint configuration, the members before the change; otherwise `None`.
    pub outgoing: Option<BTreeMap<NodeId, Member>>,
    /// The permanently removed nodes, most recent last. They cannot join again by themselves. At most
    /// [`Configuration::REMOVED_MAX`].
    pub removed: Vec<NodeId>,
}

impl Configuration {
    /// A configuration of voters with equal priority, for tests and examples.
    #[must_use]
    pub fn of_voters(ids: impl IntoIterator<Item = NodeId>) -> Self {
        let member = || Member {
            kind: MemberKind::Voter,
            priority: Member::PRIORITY_DEFAULT,
            address: String::new(),
            disk: DiskId::NONE,
        };
        Self::of_members(ids.into_iter().map(|id| (id, member())).collect())
    }

    /// A configuration of these members that is not joint.
    #[must_use]
    pub const fn of_members(members: BTreeMap<NodeId, Member>) -> Self {
        Self { members, outgoing: None, removed: Vec::new() }
    }

    /// Whether the configuration is joint: a change of the voters is in progress.
    #[must_use]
    pub const fn is_joint(&self) -> bool {
        self.outgoing.is_some()
    }

    /// Whether there are no members, as before the bootstrap.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    /// The member `id`, from the new half if it is in both halves.
    #[must_use]
    pub fn member(&self, id: &NodeId) -> Option<&Member> {
        self.members.get(id).or_else(|| self.outgoing.as_ref()?.get(id))
    }

    /// The kind of the member `id`; `None` if it is not a member.
    #[must_use]
    pub fn kind(&self, id: &NodeId) -> Option<MemberKind> {
        self.effective_member(id).map(|member| member.kind)
    }

    /// Like [`member`](Self::member), but from the old half if `id` votes only there: in a joint
    /// configuration, a voter of either half has a vote.
    fn effective_member(&self, id: &NodeId) -> Option<&Member> {
        let old = self.outgoing.as_ref().and_then(|old| old.get(id));
        match (self.members.get(id), old) {
            (Some(new), Some(old)) if old.kind.votes() && !new.kind.votes() => Some(old),
            (new, old) => new.or(old),
        }
    }

    /// Whether `id` may lead and has a priority above 0, so that it keeps its leadership.
    #[must_use]
    pub fn is_electable(&self, id: &NodeId) -> bool {
        self.kind(id).is_some_and(MemberKind::leads)
            && self.member(id).is_some_and(|member| member.priority > 0)
    }

    /// Whether `id` has a vote in either half.
    #[must_use]
    pub fn votes(&self, id: &NodeId) -> bool {
        self.kind(id).is_some_and(MemberKind::votes)
    }

    /// Whether `id` may lead under this configuration.
    #[must_use]
    pub fn may_lead(&self, id: &NodeId) -> bool {
        self.kind(id).is_some_and(|kind| kind.leads() || mutant!("observer-leads"))
    }

    /// The disk from which votes and acknowledgements of `id` count; `None` if `id` is not a member. While the disk of
    /// a voter changes, this is the disk from the half in which the node votes.
    #[must_use]
    pub fn disk(&self, id: &NodeId) -> Option<DiskId> {
        self.effective_member(id).map(|member| member.disk)
    }

    /// Whether messages of `id` from `disk` count for the member `id`. Always `true` if `id` is not a member, because
    /// its messages do not count anyway.
    #[must_use]
    pub fn accepts_disk(&self, id: &NodeId, disk: DiskId) -> bool {
        self.disk(id).is_none_or(|named| named == DiskId::NONE || named == disk)
    }

    /// The members of both halves, each once, in order.
    pub fn ids(&self) -> impl Iterator<Item = &NodeId> {
        let mut new = self.members.keys().peekable();
        let mut old = self.outgoing.iter().flat_map(BTreeMap::keys).peekable();
        // The halves are merged, not chained, because callers compare the result with sorted maps.
        std::iter::from_fn(move || match (new.peek(), old.peek()) {
            (Some(a), Some(b)) if a > b => old.next(),
            (Some(a), Some(b)) => {
                if a == b {
                    old.next();
                }
                new.next()
            }
            (Some(_), None) => new.next(),
            (None, _) => old.next(),
        })
    }

    /// The voters and witnesses of both halves, each once, in order.
    pub fn voters(&self) -> impl Iterator<Item = &NodeId> {
        self.ids().filter(|id| self.votes(id))
    }

    /// The members of the new half and, while joint, of the old half.
    pub(crate) fn halves(&self) -> impl Iterator<Item = &BTreeMap<NodeId, Member>> {
        std::iter::once(&self.members).chain(self.outgoing.as_ref())
    }

    /// The result of a vote. `vote` returns `Some(true)` for a granted vote, `Some(false)` for a
    /// refused vote, and `None` if there is no response yet. A joint configuration must win in both
    /// halves.
    pub fn vote_result(&self, vote: impl Fn(&NodeId) -> Option<bool>) -> VoteResult {
        let mut overall = VoteResult::Won;
        for (place, half) in self.halves().enumerate() {
            if place == 0 && self.is_joint() && mutant!("vote-by-old-half") {
                continue;
            }
            let mut voters = 0;
            let mut granted = 0;
            let mut refused = 0;
            for id in voters_of(half) {
                voters += 1;
                match vote(id) {
                    Some(true) => granted += 1,
                    Some(false) => refused += 1,
                    None => {}
                }
            }
            if mutant!("quorum-off-by-one") && granted + 1 >= majority(voters) {
                continue;
            }
            match vote_result(voters, granted, refused) {
                VoteResult::Won => {}
                VoteResult::Lost => return VoteResult::Lost,
                VoteResult::Open => overall = VoteResult::Open,
            }
        }
        overall
    }

    /// Whether the nodes for which `holds` is true include a quorum.
    pub fn has_quorum(&self, holds: impl Fn(&NodeId) -> bool) -> bool {
        self.vote_result(|id| holds(id).then_some(true)) == VoteResult::Won
    }

    /// The highest index that a quorum has reached, in both halves while joint; zero if there is
    /// none.
    pub fn committed(&self, reached: impl Fn(&NodeId) -> LogIndex) -> LogIndex {
        let committed_in = |half: &BTreeMap<NodeId, Member>| {
            let mut marks: Vec<u64> = voters_of(half).map(|id| reached(id).0).collect();
            if mutant!("observer-counted") {
                marks = half.keys().map(|id| reached(id).0).collect();
            }
            if mutant!("commit-at-minority") {
                return marks.iter().copied().max().unwrap_or(0);
            }
            committed_index(&mut marks)
        };
        if mutant!("commit-by-new-half") {
            return LogIndex(committed_in(&self.members));
        }
        LogIndex(self.halves().map(committed_in).min().unwrap_or(0))
    }
}

fn voters_of(half: &BTreeMap<NodeId, Member>) -> impl Iterator<Item = &NodeId> {
    let counts = |kind: MemberKind| {
        kind.votes() || (mutant!("learner-votes") && kind == MemberKind::Learner)
    };
    half.iter().filter(move |(_, member)| counts(member.kind)).map(|(id, _)| id)
}
