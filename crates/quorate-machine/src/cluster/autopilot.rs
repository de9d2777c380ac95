//! Autopilot: the leader adds, promotes, replaces and removes members by itself. It makes one
//! change at a time, and none that would cost the quorum.
//!
//! Of two fixed nodes, both vote by default. Otherwise one could acknowledge writes alone without anyone noticing, and
//! then lose its disk.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use quorate_core::{Change, DiskId, Instant, Member, MemberKind, NodeId, mutant};
use quorate_membership::{Info, State};

use crate::cluster::members::Members;
use crate::cluster::voter_changes::{
    WitnessStep, pair, promotion, rebalancing, removals, replacement, seating, wants_witness,
    witness_replacement,
};
use crate::cluster::voter_set::{self, Candidacy, Seat};
use crate::setup::AutopilotConfig;

/// The leader's observations of the members.
#[derive(Debug, Default)]
pub(crate) struct Autopilot {
    config: Option<AutopilotConfig>,
    /// When to check again; `None` while another node leads.
    check_at: Option<Instant>,
    /// Since when each learner has been healthy.
    healthy: BTreeMap<NodeId, Instant>,
    /// Since when each member has been unreachable.
    gone: BTreeMap<NodeId, Instant>,
    /// Members heard from another disk than the configuration names, since this node was elected.
    /// An open stream alone proves nothing: it may be a dead one from the earlier disk.
    other_disks: BTreeMap<NodeId, DiskId>,
    /// Since when the voters would have to shrink to one.
    shrinks_since: Option<Instant>,
}

/// How long a leaving voter waits for one that is away, before a single voter takes over. It must be gone well within
/// its `cluster.leave_timeout`.
const SHRINK_AFTER: Duration = Duration::from_secs(2);

impl Autopilot {
    pub(crate) const fn new(config: Option<AutopilotConfig>) -> Self {
        Self {
            config,
            check_at: None,
            healthy: BTreeMap::new(),
            gone: BTreeMap::new(),
            other_disks: BTreeMap::new(),
            shrinks_since: None,
        }
    }

    /// This node was elected (`now`) or lost its leadership (`None`). Observations start over,
    /// because those of the previous leader are not known here.
    pub(crate) fn led(&mut self, now: Option<Instant>) {
        self.check_at = match now {
            Some(now) if self.config.is_some() => Some(now + CHECK_EVERY),
            _ => None,
        };
        self.healthy.clear();
        self.gone.clear();
        self.other_disks.clear();
        self.shrinks_since = None;
    }

    /// The member `id` was heard from another disk than the configuration names.
    pub(crate) fn heard_on_other_disk(&mut self, id: NodeId, disk: DiskId) {
        if self.check_at.is_some() {
            self.other_disks.insert(id, disk);
        }
    }

    /// When [`check`](Self::check) is due next.
    pub(crate) const fn deadline(&self) -> Option<Instant> {
        self.check_at
    }

    /// Checks the members; due at [`deadline`](Self::deadline). Returns the next change to make, one at a
    /// time: the log refuses a change while another one is in progress.
    pub(crate) fn check(&mut self, now: Instant, members: Members<'_>) -> Option<Change> {
        self.check_at = Some(now + CHECK_EVERY);
        self.observe(now, members);
        let config = self.config.clone()?;
        let configuration = members.configuration();
        // A witness cannot change its kind, so the usual rules replace it first.
        if !configuration.has_witness()
            && configuration.voters().any(|id| members.ephemeral_patience(id).is_some())
        {
            self.next_ephemeral_change(now, members, &config)
        } else {
            self.next_change(now, members, &config)
        }
    }

    /// The next change of a cluster with ephemeral voters, whose voter set is computed as a whole.
    fn next_ephemeral_change(
        &mut self,
        now: Instant,
        members: Members<'_>,
        config: &AutopilotConfig,
    ) -> Option<Change> {
        let seats = self.seats(now, members, config);
        if voter_set::would_leave_one(&seats) {
            self.shrinks_since.get_or_insert(now);
        } else {
            self.shrinks_since = None;
        }
        let waits = self.shrinks_since.is_some_and(|since| now.since(since) < SHRINK_AFTER)
            && !mutant!("pause-leaves-one-voter");
        let zones = members.zones();
        let is_steady = seats.iter().all(|seat| !seat.votes || seat.candidacy == Candidacy::Stable);
        let stable = |id: &NodeId| self.is_stable(now, id, config);
        let spread = if is_steady {
            rebalancing(members.configuration(), Some(members.me()), stable, &zones)
        } else {
            None
        };
        let voters = if waits { None } else { voter_set::change(seats, config.max_voters, &zones) };

        let lost = |id: &NodeId| self.is_lost(now, id, members, config);
        let adds_witness = |change: &Change| match change {
            Change::Add { member, .. } => member.kind == MemberKind::Witness,
            _ => false,
        };
        self.repairs(members)
            .chain(spread)
            .chain(voters)
            .chain(removals(members.configuration(), lost))
            .chain(newcomers(members).filter(|change| !adds_witness(change)))
            .find(|change| members.keeps_quorum(change).is_ok())
    }

    /// The next change of any other cluster.
    fn next_change(
        &self,
        now: Instant,
        members: Members<'_>,
        config: &AutopilotConfig,
    ) -> Option<Change> {
        let configuration = members.configuration();
        let stable = |id: &NodeId| self.is_stable(now, id, config);
        let lost = |id: &NodeId| self.is_lost(now, id, members, config);

        // A single copy soon needs a second one, and a stable learner already has the data.
        let patience = if configuration.is_single_copy() {
            config.stabilisation.min(config.replace_after)
        } else {
            config.replace_after + members.load_time()
        };
        let replaceable = |id: &NodeId| has_lasted(&self.gone, id, patience, now);

        let may_have_witness = config.max_voters > 2;
        let awaits_witness = may_have_witness && awaits_witness(members);
        // More voters need a larger majority, so the ones that are away must return or be replaced first.
        let may_grow = configuration.voters().all(|id| members.responds(id));
        let zones = members.zones();
        // This comes before growth, which could otherwise undo one of its steps.
        let spread = if may_grow {
            rebalancing(configuration, Some(members.me()), stable, &zones)
                .or_else(|| seat_witness(members, stable).filter(|_| may_have_witness))
        } else {
            None
        };
        let growth = if may_grow {
            promotion(configuration, stable, config.max_voters, 0, &zones)
        } else {
            None
        };
        // The second voter is promoted only because a waiting witness makes them three.
        let growth_with_witness = if may_grow && awaits_witness {
            promotion(configuration, stable, config.max_voters, 1, &zones)
        } else {
            None
        };
        let witness_room =
            if may_have_witness { room_for_witness(members, lost, stable) } else { None };
        // While a witness is awaited, this would take back the vote that the second node just received.
        let second_node = if awaits_witness {
            None
        } else {
            pair(configuration, members.me(), stable, config.lone_voter)
        };

        // Try all candidates, because the log may refuse some. New members come last: there may be
        // more than can join.
        self.repairs(members)
            .chain(replacement(configuration, stable, replaceable, &zones))
            .chain(spread)
            .chain(growth)
            .chain(growth_with_witness)
            .chain(witness_replacement(configuration, stable, |id| members.reaches(id), &zones))
            .chain(witness_room)
            .chain(removals(configuration, lost))
            .chain(second_node)
            .chain(newcomers(members))
            .find(|change| members.keeps_quorum(change).is_ok())
    }

    /// Whether `id` has been healthy for long enough to get a vote.
    fn is_stable(&self, now: Instant, id: &NodeId, config: &AutopilotConfig) -> bool {
        has_lasted(&self.healthy, id, config.stabilisation, now)
    }

    /// Whether `id` has been unreachable for long enough to be replaced or removed.
    fn is_lost(
        &self,
        now: Instant,
        id: &NodeId,
        members: Members<'_>,
        config: &AutopilotConfig,
    ) -> bool {
        let patience = members.ephemeral_patience(id).unwrap_or(config.replace_after);
        has_lasted(&self.gone, id, patience + members.load_time(), now)
    }

    /// The voters and learners: this leader first, and then by priority.
    fn seats<'a>(
        &self,
        now: Instant,
        members: Members<'a>,
        config: &AutopilotConfig,
    ) -> Vec<Seat<'a>> {
        let mut all: Vec<_> = members
            .configuration()
            .members
            .iter()
            .filter(|(_, member)| member.kind.leads() || member.kind.learns())
            .collect();
        all.sort_by_key(|(id, member)| (*id != members.me(), Reverse(member.priority)));
        let seat = |(id, member): (&'a NodeId, &Member)| {
            let votes = member.kind.votes();
            let candidacy = if members.is_leaving(id) {
                Candidacy::Leaving
            } else if self.is_lost(now, id, members, config) {
                Candidacy::Lost
            } else if !members.responds(id) {
                Candidacy::Away
            } else if votes || self.is_stable(now, id, config) {
                Candidacy::Stable
            } else if self.healthy.contains_key(id) {
                Candidacy::CaughtUp
            } else {
                Candidacy::Away
            };
            Seat { id, votes, candidacy }
        };
        all.into_iter().map(seat).collect()
    }

    /// Updates since when members have been healthy or unreachable.
    fn observe(&mut self, now: Instant, members: Members<'_>) {
        let mut healthy = BTreeMap::new();
        let mut gone = BTreeMap::new();
        for id in members.configuration().ids().filter(|id| *id != members.me()) {
            let state = members.gossiped(id).map(|member| member.state);
            if !members.connected().contains_key(id) && !state.is_some_and(State::is_live) {
                let since = self.gone.get(id).copied().unwrap_or(now);
                gone.insert(id.clone(), since);
            } else if members.reaches(id)
                && state == Some(State::Alive)
                && !members.is_leaving(id)
                && members.cannot_join(id).is_none()
                && members.has_caught_up(id)
            {
                let since = self.healthy.get(id).copied().unwrap_or(now);
                healthy.insert(id.clone(), since);
            }
        }
        for (id, info, _) in members.nonmembers() {
            if info.tags.kind == MemberKind::Witness {
                let since = self.healthy.get(id).copied().unwrap_or(now);
                healthy.insert(id.clone(), since);
            }
        }
        self.healthy = healthy;
        self.gone = gone;
    }

    fn repairs(&self, members: Members<'_>) -> impl Iterator<Item = Change> {
        self.returned(members).chain(wrong_kind(members))
    }

    /// Members that came back on another disk. They become learners, and voters again once they
    /// caught up. A member that changed between witness and data node is removed, and joins again
    /// as its new kind.
    fn returned(&self, members: Members<'_>) -> impl Iterator<Item = Change> {
        let returned = members.connected().iter().filter(move |(id, disk)| {
            let is_heard = self.other_disks.get(*id) == Some(*disk);
            let configuration = members.configuration();
            is_heard && **disk != DiskId::NONE && !configuration.accepts_disk(id, **disk)
        });
        returned.map(move |(id, disk)| {
            if members.runs_as_another(id) {
                Change::Remove { id: id.clone(), may_return: true }
            } else {
                Change::Rejoin { id: id.clone(), disk: *disk }
            }
        })
    }
}

/// Whether `since` has had an entry for `id` for at least `duration`.
fn has_lasted(
    since: &BTreeMap<NodeId, Instant>,
    id: &NodeId,
    duration: Duration,
    now: Instant,
) -> bool {
    since.get(id).is_some_and(|since| now >= *since + duration)
}

/// Members that run as a witness but are data nodes in the configuration, or the reverse: their
/// kind was unknown when they joined. Replication to them would fail.
fn wrong_kind(members: Members<'_>) -> impl Iterator<Item = Change> {
    let others = members.configuration().members.keys().filter(move |id| *id != members.me());
    let wrong_kind = others.filter(move |id| members.reaches(id) && members.runs_as_another(id));
    wrong_kind.map(|id| Change::Remove { id: id.clone(), may_return: true })
}

/// Whether a witness waits to join that could make the number of voters odd.
fn awaits_witness(members: Members<'_>) -> bool {
    let mut nonmembers = members.nonmembers();
    !members.configuration().has_witness()
        && nonmembers.any(|(_, info, _)| info.tags.kind == MemberKind::Witness)
}

/// The next step towards a vote for a waiting witness, if the cluster needs its zone.
fn seat_witness(members: Members<'_>, stable: impl Fn(&NodeId) -> bool + Copy) -> Option<Change> {
    let (id, info, _) = members
        .nonmembers()
        .find(|(id, info, _)| info.tags.kind == MemberKind::Witness && stable(id))?;
    let mut zones = members.zones();
    zones.add(id, &info.tags.zone);
    match seating(id, members.configuration(), Some(members.me()), stable, &zones)? {
        WitnessStep::MakeRoom(change) => Some(change),
        WitnessStep::Join => newcomers(members)
            .find(|change| matches!(change, Change::Add { id: new, .. } if new == id)),
    }
}

/// Removes a lost voter to make room for a waiting witness, if no learner can replace the
/// voter. The witness must be stable: until it has joined, the cluster tolerates one failure
/// less.
fn room_for_witness(
    members: Members<'_>,
    lost: impl Fn(&NodeId) -> bool,
    stable: impl Fn(&NodeId) -> bool,
) -> Option<Change> {
    let is_witness = |info: &Info| info.tags.kind == MemberKind::Witness;
    if !members.nonmembers().any(|(id, info, _)| is_witness(info) && stable(id)) {
        return None;
    }
    let configuration = members.configuration();
    let lost = configuration.voters().filter(|id| lost(id));
    let mut changes = lost.map(|id| Change::Remove { id: id.clone(), may_return: true });
    changes.find(|change| {
        let next = configuration.after(change);
        next.is_ok_and(|next| wants_witness(&next.without_outgoing()))
    })
}

/// Adds new nodes: voters as learners first, observers and witnesses as such.
fn newcomers(members: Members<'_>) -> impl Iterator<Item = Change> {
    members.nonmembers().filter_map(move |(id, info, disk)| {
        let tags = &info.tags;
        let kind = match tags.kind {
            MemberKind::Voter | MemberKind::Lagging | MemberKind::Learner | MemberKind::Replica => {
                MemberKind::Learner
            }
            MemberKind::Observer => MemberKind::Observer,
            MemberKind::Witness if wants_witness(members.configuration()) => MemberKind::Witness,
            MemberKind::Witness => return None,
        };
        let priority = tags.priority;
        let address = info.address.clone();
        let member = Member { kind, priority, address, disk };
        Some(Change::Add { id: id.clone(), member })
    })
}

/// How often a leader checks the members. New nodes wait for it, and a check is cheap.
const CHECK_EVERY: Duration = Duration::from_millis(200);
