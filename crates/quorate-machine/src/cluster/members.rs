//! [`Members`]: what a node knows about the members and the nodes that may join, and which membership
//! changes are possible.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_core::internal::formats_after;
use quorate_core::{
    Change, ChangeRefused, ClusterId, Configuration, DiskId, Member, MemberKind, NodeId, mutant,
};
use quorate_membership::{Info, MemberView, Membership, State};

use crate::cluster::gossip_tags::left_to_copy;
use crate::cluster::peers::{Peers, name_of, version_of};
use crate::cluster::placement::Zones;
use crate::cluster::state_machine_compatibility::Requirement;
use crate::ephemeral;
use crate::replica::raft::RaftReplica;
use crate::state_machine::NamedStateMachine;

/// About three times what a restart takes with values of 1 KiB, because small values and slow disks take longer.
const LOAD_SECONDS_PER_GIB: u64 = 30;

/// A view of the log's configuration, of gossip, and of the connections.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Members<'a> {
    raft: &'a RaftReplica,
    membership: &'a Membership,
}

impl<'a> Members<'a> {
    pub(crate) const fn new(raft: &'a RaftReplica, peers: &'a Peers) -> Self {
        Self { raft, membership: peers.membership() }
    }

    pub(crate) const fn me(self) -> &'a NodeId {
        self.raft.me()
    }

    /// The configuration in force.
    pub(crate) fn configuration(self) -> &'a Configuration {
        self.raft.configuration()
    }

    /// Peers with a stream from this node, and the disk that each runs on.
    pub(crate) const fn connected(self) -> &'a BTreeMap<NodeId, DiskId> {
        self.raft.connected()
    }

    /// Whether the learner `id` is about as far as the leader, and has the multi-master data.
    pub(crate) fn has_caught_up(self, id: &NodeId) -> bool {
        // A replica has only lent its vote, and gets it back in any case.
        let is_copying = self.configuration().kind(id) == Some(MemberKind::Learner)
            && self.left_to_copy(id).is_some();
        !is_copying && self.raft.replicator().has_caught_up(id).is_ok()
    }

    /// How many multi-master writes `id` says that it has yet to copy.
    fn left_to_copy(self, id: &NodeId) -> Option<u64> {
        left_to_copy(&self.gossiped(id)?.info.tags)
    }

    /// `id` as gossip knows it.
    pub(crate) fn gossiped(self, id: &NodeId) -> Option<MemberView<'a>> {
        self.membership.member(id)
    }

    /// The zones of the members that could vote, as far as gossip knows them.
    pub(crate) fn zones(self) -> Zones<'a> {
        if mutant!("autopilot-ignores-zones") {
            return Zones::default();
        }
        Zones::new(self.configuration(), |id| Some(&self.gossiped(id)?.info.tags))
    }

    /// Whether `id` is reachable, and has responded to this leader recently.
    pub(crate) fn responds(self, id: &NodeId) -> bool {
        let has_left = self.gossiped(id).is_some_and(|member| member.state == State::Left);
        id == self.me() || (self.reaches(id) && self.raft.voter().hears(id) && !has_left)
    }

    /// Whether `id` is an ephemeral node that is shutting down.
    pub(crate) fn is_leaving(self, id: &NodeId) -> bool {
        self.gossiped(id).is_some_and(|member| ephemeral::is_leaving(&member.info.tags))
    }

    /// How long `id` may be unreachable, if it is ephemeral. A member that died before this node heard of it is taken to be
    /// like this node.
    pub(crate) fn ephemeral_patience(self, id: &NodeId) -> Option<Duration> {
        let member = self.gossiped(id).or_else(|| self.gossiped(self.me()))?;
        ephemeral::replace_after(&member.info.tags)
    }

    /// How much longer than usual a member may take to restart, because it has to load the state first.
    pub(crate) fn load_time(self) -> Duration {
        let mib = self.raft.applier().store().bytes() >> 20;
        Duration::from_secs(mib * LOAD_SECONDS_PER_GIB / 1024)
    }

    /// Whether `id` is this node, or is connected from the disk that the configuration names.
    pub(crate) fn reaches(self, id: &NodeId) -> bool {
        self.raft.reaches(id)
    }

    /// The members that this node does not reach, or that do not report by gossip that they read the format after
    /// the one in force. Empty if this node knows no later format.
    pub(crate) fn lacking_next_format(self) -> impl Iterator<Item = &'a NodeId> {
        let next = formats_after(self.raft.log().format()).next();
        self.configuration().ids().filter(move |id| {
            let Some(next) = next else { return false };
            let member = self.gossiped(id).filter(|member| member.state.is_live());
            let reads = member.is_some_and(|member| member.info.protocol.reads_format(next));
            !reads || !self.reaches(id)
        })
    }

    /// The members with data that do not run the state machine of this program, as far as this node knows,
    /// or that it does not reach.
    pub(crate) fn lacking_state_machine(self) -> impl Iterator<Item = &'a NodeId> {
        let ours = self.raft.applier().own().map(NamedStateMachine::name);
        let configuration = self.configuration();
        configuration.ids().filter(move |id| {
            let member = self.gossiped(id).filter(|member| member.state.is_live());
            let runs_it = member.is_some_and(|member| ours.is_some() && name_of(&member) == ours);
            configuration.kind(id) != Some(MemberKind::Witness) && !(runs_it && self.reaches(id))
        })
    }

    /// The versions of the state machine that the members with data support.
    pub(crate) fn versions(self) -> impl Iterator<Item = u32> {
        let configuration = self.configuration();
        let with_data =
            configuration.ids().filter(|id| configuration.kind(id) != Some(MemberKind::Witness));
        with_data.map(move |id| self.gossiped(id).map_or(1, |member| version_of(&member)))
    }

    /// Why `id` cannot join this cluster or get a vote in it: it could not apply the log.
    pub(crate) fn cannot_join(self, id: &NodeId) -> Option<ChangeRefused> {
        // Such a node could never go beyond the entry that activated the format.
        if !self.gossiped(id)?.info.protocol.reads_format(self.raft.log().format()) {
            return Some(ChangeRefused::OlderRelease { id: id.clone() });
        }
        let mismatch = Requirement::of_this_node(self.raft)?.mismatch(&self.gossiped(id)?)?;
        Some(ChangeRefused::OtherStateMachine {
            id: id.clone(),
            theirs: mismatch.offered,
            ours: mismatch.required,
        })
    }

    /// Whether `id` runs as a witness but is a data node in the configuration, or the reverse.
    pub(crate) fn runs_as_another(self, id: &NodeId) -> bool {
        let peer = self.gossiped(id);
        let runs_as =
            peer.filter(|peer| peer.state == State::Alive).map(|peer| peer.info.tags.kind);
        let is_witness = self.configuration().kind(id) == Some(MemberKind::Witness);
        runs_as.is_some_and(|kind| (kind == MemberKind::Witness) != is_witness)
    }

    /// Live nodes of this cluster that are not members, with their disks. Excludes nodes that were
    /// removed permanently.
    pub(crate) fn nonmembers(self) -> impl Iterator<Item = (&'a NodeId, &'a Info, DiskId)> {
        let configuration = self.configuration();
        self.membership.members().filter_map(move |(id, peer)| {
            let cluster = peer.info.tags.cluster;
            let ours = cluster == ClusterId::NONE || Some(cluster) == self.raft.cluster();
            let disk = self.connected().get(id).copied().filter(|disk| *disk != DiskId::NONE)?;
            let is_new = ours
                && id != self.me()
                && peer.state == State::Alive
                && !ephemeral::is_leaving(&peer.info.tags)
                && configuration.member(id).is_none()
                && self.cannot_join(id).is_none()
                && !configuration.removed.contains(id);
            is_new.then_some((id, peer.info, disk))
        })
    }

    /// Completes `change` with the disk that a joining node runs on, so that the client need not
    /// know it.
    ///
    /// # Errors
    ///
    /// [`ChangeRefused::NotConnected`] if this leader does not know the disk either,
    /// [`ChangeRefused::OtherDisk`] if the client named another one, or the reason why the log
    /// refuses the change.
    pub(crate) fn naming_disk(self, mut change: Change) -> Result<Change, ChangeRefused> {
        let (id, asked) = match &change {
            Change::Add { id, member } => (id, member.disk),
            Change::Rejoin { id, disk } => (id, *disk),
            Change::Promote { .. }
            | Change::Remove { .. }
            | Change::Replace { .. }
            | Change::Prioritise { .. }
            | Change::Recast { .. } => return Ok(change),
        };
        self.raft.replicator().may_change(&change)?;
        if let Some(why) = self.cannot_join(id) {
            return Err(why);
        }
        let runs_as = self.gossiped(id).map(|peer| peer.info.tags.kind);
        // The autopilot would promote an observer that joined as another kind, and a witness has no
        // data.
        let is_other = |asked: MemberKind, runs_as: MemberKind| {
            (asked == MemberKind::Witness) != (runs_as == MemberKind::Witness)
                || (runs_as == MemberKind::Observer && asked != MemberKind::Observer)
        };
        if let Change::Add { member, .. } = &change
            && let Some(kind) = runs_as
            && is_other(member.kind, kind)
        {
            return Err(ChangeRefused::OtherKind { id: id.clone(), kind });
        }
        let there = self.connected().get(id).copied().filter(|there| *there != DiskId::NONE);
        let there = there.ok_or_else(|| ChangeRefused::NotConnected { id: id.clone() })?;
        if asked != DiskId::NONE && asked != there {
            return Err(ChangeRefused::OtherDisk { id: id.clone(), there, asked });
        }
        if let Change::Add { member: Member { disk, .. }, .. } | Change::Rejoin { disk, .. } =
            &mut change
        {
            *disk = there;
        }
        Ok(change)
    }

    /// Checks that `change` doesn't remove the last running member with the multi-master data. An unreachable member may
    /// be permanently lost, so it can always be removed.
    ///
    /// # Errors
    ///
    /// [`ChangeRefused::NotCaughtUp`] with one of the members that are still copying.
    pub(crate) fn keeps_multi_master_data(self, change: &Change) -> Result<(), ChangeRefused> {
        let (Change::Remove { id: old, .. } | Change::Replace { old, .. }) = change else {
            return Ok(());
        };
        let configuration = self.configuration();
        let is_master = |id: &NodeId| {
            self.reaches(id)
                && configuration.kind(id).is_some_and(|kind| kind != MemberKind::Witness)
        };
        let others = || configuration.ids().filter(|id| *id != old && is_master(id));
        if !is_master(old) || others().any(|id| self.left_to_copy(id).is_none()) {
            return Ok(());
        }
        let Some(id) = others().next() else { return Ok(()) };
        let behind = self.left_to_copy(id).unwrap_or(0).max(1);
        Err(ChangeRefused::NotCaughtUp { id: id.clone(), behind })
    }

    /// Checks that this leader reaches a quorum of the configuration after `change`.
    ///
    /// # Errors
    ///
    /// The missing quorum, a new voter that cannot read the log, or the reason why the log refuses the
    /// change.
    pub(crate) fn keeps_quorum(self, change: &Change) -> Result<(), ChangeRefused> {
        let next = self.raft.replicator().may_change(change)?;
        let configuration = self.configuration();
        let mut new_voters = next.voters().filter(|id| !configuration.votes(id));
        if let Some(why) = new_voters.find_map(|id| self.cannot_join(id)) {
            return Err(why);
        }
        // A member on another disk than the configuration names has no vote.
        let is_reached = |id: &NodeId| {
            let disk = self.connected().get(id);
            id == self.me() || disk.is_some_and(|disk| next.accepts_disk(id, *disk))
        };
        if next.has_quorum(is_reached) {
            return Ok(());
        }
        let after = next.without_outgoing();
        let count = |n: usize| u32::try_from(n).unwrap_or(u32::MAX);
        let reachable = count(after.voters().filter(|id| is_reached(id)).count());
        let voters = count(after.voters().count());
        Err(ChangeRefused::WouldLoseQuorum { reachable, voters })
    }
}
