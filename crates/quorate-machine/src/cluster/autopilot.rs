//! Autopilot: the leader adds, promotes, replaces and removes members by itself. It makes one
//! change at a time, and none that would cost the quorum.
//!
//! Of two fixed nodes, both vote by default. Otherwise one could acknowledge writes alone without anyone noticing, and
//! then lose its disk.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use quorate_core::{
    Change, ChangeRefused, Configuration, DiskId, Instant, Member, MemberKind, NodeId, mutant,
};
use quorate_membership::{Info, State};

use crate::cluster::members::Members;
use crate::ephemeral::voter_set::{self, Seat, Standing};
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
        let voters = if waits { None } else { voter_set::change(seats, config.max_voters) };

        let lost = |id: &NodeId| self.is_lost(now, id, members, config);
        let adds_witness = |change: &Change| match change {
            Change::Add { member, .. } => member.kind == MemberKind::Witness,
            _ => false,
        };
        self.repairs(members)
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
        let growth =
            if may_grow { promotion(configuration, stable, config.max_voters, 0) } else { None };
        // The second voter is promoted only because a waiting witness makes them three.
        let growth_with_witness = if may_grow && awaits_witness {
            promotion(configuration, stable, config.max_voters, 1)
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
            .chain(replacement(configuration, stable, replaceable))
            .chain(growth)
            .chain(growth_with_witness)
            .chain(witness_replacement(configuration, stable, |id| members.reaches(id)))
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
            let standing = if members.is_leaving(id) {
                Standing::Leaving
            } else if self.is_lost(now, id, members, config) {
                Standing::Lost
            } else if !members.responds(id) {
                Standing::Away
            } else if votes || self.is_stable(now, id, config) {
                Standing::Stable
            } else if self.healthy.contains_key(id) {
                Standing::CaughtUp
            } else {
                Standing::Away
            };
            Seat { id, votes, standing }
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

/// Checks that the autopilot would leave the kinds alone that an operator's `change` sets.
///
/// The node that gets the request checks this, because the leader can't tell it from that of a stopping node, which lends
/// its vote and wants it back.
///
/// # Errors
///
/// [`ChangeRefused::AutopilotWouldUndo`].
pub fn outlasts_autopilot(
    change: &Change,
    configuration: &Configuration,
    config: &AutopilotConfig,
    is_running: impl Fn(&NodeId) -> bool,
) -> Result<(), ChangeRefused> {
    // The leader explains why a change is impossible.
    let (Change::Recast { kinds }, Ok(next)) = (change, configuration.after(change)) else {
        return Ok(());
    };
    let next = next.without_outgoing();
    let check = |reaction: Option<Change>, setting: String| {
        let Some(Ok(last)) = reaction.map(|reaction| next.after(&reaction)) else { return Ok(()) };
        let last = last.without_outgoing();
        let is_undone = |id: &&NodeId| {
            last.kind(id) != next.kind(id) && last.kind(id) == configuration.kind(id)
        };
        match kinds.keys().find(is_undone) {
            Some(id) => Err(ChangeRefused::AutopilotWouldUndo { id: id.clone(), setting }),
            None => Ok(()),
        }
    };
    let growth = promotion(&next, &is_running, config.max_voters, 0);
    check(growth, "`cluster.autopilot = false`, or a lower `cluster.max_voters`,".to_owned())?;
    for leader in next.voters() {
        let second_node = pair(&next, leader, &is_running, config.lone_voter);
        check(second_node, format!("`cluster.lone_voter = {}`", !config.lone_voter))?;
    }
    Ok(())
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

fn learners(configuration: &Configuration) -> impl Iterator<Item = &NodeId> {
    let learners = configuration.members.iter().filter(|(_, member)| member.kind.learns());
    learners.map(|(id, _)| id)
}

/// Replaces a lost voter by a stable learner.
fn replacement(
    configuration: &Configuration,
    stable: impl Fn(&NodeId) -> bool,
    lost: impl Fn(&NodeId) -> bool,
) -> Option<Change> {
    let old = configuration.voters().find(|id| lost(id))?.clone();
    let new = learners(configuration).find(|id| stable(id))?.clone();
    Some(Change::Replace { old, new, may_return: true })
}

/// Whether a witness would help: the number of voters is even, and at least 2.
fn wants_witness(configuration: &Configuration) -> bool {
    let voters = configuration.voters().count();
    !configuration.has_witness() && voters >= 2 && voters.is_multiple_of(2)
}

/// Replaces the witness by a stable learner, because a copy of the data is worth more. While a data
/// member is unreachable the learner is reserved for its place.
fn witness_replacement(
    configuration: &Configuration,
    stable: impl Fn(&NodeId) -> bool,
    is_reachable: impl Fn(&NodeId) -> bool,
) -> Option<Change> {
    let mut with_data = configuration.members.iter().filter(|(_, member)| member.kind.leads());
    if !with_data.all(|(id, _)| is_reachable(id)) {
        return None;
    }
    let mut witnesses =
        configuration.members.iter().filter(|(_, member)| member.kind == MemberKind::Witness);
    let old = witnesses.next().map(|(id, _)| id.clone())?;
    let data_voters = configuration.members.values().filter(|member| member.kind.leads()).count();
    if data_voters <= 1 {
        return None;
    }
    let new = learners(configuration).find(|id| stable(id))?.clone();
    Some(Change::Replace { old, new, may_return: true })
}

/// Promotes learners so that the number of voters, with `coming` others, stays odd and at most
/// `max_voters`.
fn promotion(
    configuration: &Configuration,
    stable: impl Fn(&NodeId) -> bool,
    max_voters: usize,
    coming: usize,
) -> Option<Change> {
    let voters = configuration.voters().count() + coming;
    let room = max_voters.saturating_sub(voters);
    let mut ready: Vec<&NodeId> =
        learners(configuration).filter(|id| stable(id)).take(room).collect();
    if (voters + ready.len()).is_multiple_of(2) {
        ready.pop();
    }
    if ready.is_empty() {
        return None;
    }
    Some(Change::Promote { ids: ready.into_iter().cloned().collect() })
}

/// The kind of the second node in a cluster of two. With `lone_voter` it becomes a replica; without
/// it, a replica that gave its vote away when it stopped becomes a voter again.
fn pair(
    configuration: &Configuration,
    me: &NodeId,
    stable: impl Fn(&NodeId) -> bool,
    lone_voter: bool,
) -> Option<Change> {
    let members =
        configuration.members.iter().filter(|(_, member)| member.kind != MemberKind::Observer);
    let mut others = members.filter(|(id, _)| *id != me);
    let (id, other) = others.next()?;
    if others.next().is_some() {
        return None;
    }
    let kind = match other.kind {
        MemberKind::Voter | MemberKind::Learner if lone_voter => MemberKind::Replica,
        MemberKind::Replica if !lone_voter => MemberKind::Voter,
        MemberKind::Voter
        | MemberKind::Lagging
        | MemberKind::Learner
        | MemberKind::Replica
        | MemberKind::Observer
        | MemberKind::Witness => return None,
    };
    let is_due = configuration.kind(me) == Some(MemberKind::Voter) && stable(id);
    is_due.then(|| Change::Recast { kinds: [(id.clone(), kind)].into() })
}

/// Removes learners and observers that are lost; they join again when they come back. Replicas stay
/// members, because their copies are wanted.
fn removals(
    configuration: &Configuration,
    lost: impl Fn(&NodeId) -> bool,
) -> impl Iterator<Item = Change> {
    let may_go = |kind: MemberKind| !kind.votes() && !kind.counts_for_strong();
    let members = configuration.members.iter().filter(move |(_, member)| may_go(member.kind));
    let lost = members.filter(move |(id, _)| lost(id));
    lost.map(|(id, _)| Change::Remove { id: id.clone(), may_return: true })
}

/// How often a leader checks the members. New nodes wait for it, and a check is cheap.
const CHECK_EVERY: Duration = Duration::from_millis(200);

#[cfg(test)]
mod tests {
    use super::*;

    fn id(n: usize) -> NodeId {
        NodeId::new(&format!("n{n}")).unwrap()
    }

    fn configuration(voters: usize, learners: usize) -> Configuration {
        let mut configuration = Configuration::of_voters((0..voters).map(id));
        for n in voters..voters + learners {
            let member = Member {
                kind: MemberKind::Learner,
                priority: 100,
                address: String::new(),
                disk: DiskId::NONE,
            };
            configuration.members.insert(id(n), member);
        }
        configuration
    }

    #[test]
    fn voters_stay_odd_up_to_the_most() {
        for (voters, learners, most, promoted) in [
            (3, 1, 5, 0),
            (3, 2, 5, 2),
            (3, 3, 5, 2),
            (3, 9, 7, 4),
            (3, 2, 3, 0),
            (2, 1, 5, 1),
            (2, 2, 5, 1),
            (1, 1, 5, 0),
            (1, 2, 5, 2),
            (4, 1, 5, 1),
            (3, 0, 5, 0),
        ] {
            let change = promotion(&configuration(voters, learners), |_| true, most, 0);
            let count = match change {
                Some(Change::Promote { ids }) => ids.len(),
                _ => 0,
            };
            assert_eq!(count, promoted, "{voters} voters and {learners} learners, {most} at most");
        }
    }

    #[test]
    fn a_demotion_is_refused_only_if_the_autopilot_would_undo_it() {
        use MemberKind::{Learner, Replica};
        for (voters, max_voters, kind, is_running, option) in [
            (3, 5, Replica, true, Some("cluster.autopilot = false")),
            (5, 5, Learner, true, Some("cluster.max_voters")),
            (2, 5, Replica, true, Some("cluster.lone_voter = true")),
            (2, 5, Learner, true, None),
            (4, 5, Replica, true, None),
            (5, 3, Replica, true, None),
            (3, 5, Learner, false, None),
        ] {
            let change = Change::Recast { kinds: [(id(1), kind)].into() };
            let config = AutopilotConfig { max_voters, ..AutopilotConfig::default() };
            let members = configuration(voters, 0);
            match (outlasts_autopilot(&change, &members, &config, |_| is_running), option) {
                (Ok(()), None) => {}
                (Err(why), Some(option)) if why.to_string().contains(option) => {}
                other => panic!("{kind:?} among {voters} voters: {other:?}"),
            }
        }
    }

    #[test]
    fn a_witness_makes_an_even_number_odd_and_gives_way_to_a_copy() {
        for (voters, wanted) in [(1, false), (2, true), (3, false), (4, true)] {
            assert_eq!(wants_witness(&configuration(voters, 0)), wanted, "{voters} voters");
        }
        let with = |data, learners| {
            let mut members = configuration(data, learners);
            let member = members.members[&id(0)].clone();
            members.members.insert(id(9), Member { kind: MemberKind::Witness, ..member });
            members
        };
        assert!(!wants_witness(&with(3, 0)), "one is enough");
        let takes_place = Change::Replace { old: id(9), new: id(2), may_return: true };
        let all = |_: &NodeId| true;
        assert_eq!(witness_replacement(&with(2, 1), all, all), Some(takes_place));
        assert_eq!(witness_replacement(&with(2, 1), |_| false, all), None);
        assert_eq!(
            witness_replacement(&with(2, 1), all, |node| *node != id(1)),
            None,
            "the lost \
            data voter is replaced first"
        );
        assert_eq!(
            witness_replacement(&with(1, 1), all, all),
            None,
            "the learner is needed \
            besides the witness"
        );
        let promoted = Some(Change::Promote { ids: [id(1)].into() });
        assert_eq!(promotion(&with(1, 1), |_| true, 5, 0), promoted);
        assert_eq!(
            promotion(&configuration(1, 1), |_| true, 5, 1),
            promoted,
            "a witness will join"
        );
    }

    #[test]
    fn a_lost_voter_is_replaced_only_by_a_stable_learner() {
        let members = configuration(3, 1);
        let replace = |stable: bool, lost: usize| {
            replacement(&members, move |_| stable, move |node| *node == id(lost))
        };
        let change = Change::Replace { old: id(1), new: id(3), may_return: true };
        assert_eq!(replace(true, 1), Some(change));
        assert_eq!(replace(false, 1), None);
        assert_eq!(replace(true, 9), None);
        let gone = Change::Remove { id: id(3), may_return: true };
        assert!(removals(&members, |node| *node == id(3)).eq([gone]));
        let voter = removals(&members, |node| *node == id(1)).next();
        assert_eq!(voter, None, "a voter only by replacement");
    }

    #[test]
    fn of_two_nodes_one_may_vote_alone_and_of_three_all_vote() {
        let becomes = |members: &Configuration, lone_voter| {
            pair(members, &id(0), |_| true, lone_voter).map(|change| match change {
                Change::Recast { kinds } => kinds[&id(1)],
                other => panic!("{other:?}"),
            })
        };
        for (voters, learners, alone) in [
            (2, 0, Some(MemberKind::Replica)),
            (1, 1, Some(MemberKind::Replica)),
            (1, 0, None),
            (3, 0, None),
            (2, 1, None),
            (1, 2, None),
        ] {
            let members = configuration(voters, learners);
            assert_eq!((becomes(&members, true), becomes(&members, false)), (alone, None));
        }
        let mut members = configuration(1, 1);
        members.members.get_mut(&id(1)).unwrap().kind = MemberKind::Replica;
        assert_eq!(becomes(&members, true), None);
        assert_eq!(becomes(&members, false), Some(MemberKind::Voter), "it gets its vote back");
        let mut members = configuration(1, 2);
        members.members.get_mut(&id(1)).unwrap().kind = MemberKind::Replica;
        let all = Change::Promote { ids: [id(1), id(2)].into() };
        assert_eq!(promotion(&members, |_| true, 5, 0), Some(all));
        assert_eq!(promotion(&members, |node| *node == id(1), 5, 0), None);
        assert_eq!(removals(&members, |_| true).count(), 1, "a replica stays");
    }
}
