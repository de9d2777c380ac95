//! The [autopilot](super::autopilot)'s rules for promoting, replacing and removing members, as pure functions of a
//! configuration.

use std::cmp::Reverse;

use quorate_core::{Change, ChangeRefused, Configuration, MemberKind, NodeId};

use crate::cluster::placement::{Placement, Zones};
use crate::setup::AutopilotConfig;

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
    leader: Option<&NodeId>,
    is_running: impl Fn(&NodeId) -> bool,
    zones: &Zones<'_>,
) -> Result<(), ChangeRefused> {
    // The leader explains why a change is impossible.
    let Ok(next) = configuration.after(change) else { return Ok(()) };
    let next = next.without_outgoing();
    let check = |reaction: Option<Change>, setting: String| {
        let Some(Ok(last)) = reaction.map(|reaction| next.after(&reaction)) else { return Ok(()) };
        let last = last.without_outgoing();
        let is_undone = |id: &&NodeId| {
            last.kind(id) != next.kind(id) && last.kind(id) == configuration.kind(id)
        };
        match configuration.ids().find(is_undone) {
            Some(id) => Err(ChangeRefused::AutopilotWouldUndo { id: id.clone(), setting }),
            None => Ok(()),
        }
    };
    if matches!(change, Change::Recast { .. } | Change::Promote { .. }) {
        let spread = rebalancing(&next, leader, &is_running, zones);
        check(spread, "`cluster.autopilot = false`".to_owned())?;
    }
    if !matches!(change, Change::Recast { .. }) {
        return Ok(());
    }
    let growth = promotion(&next, &is_running, config.max_voters, 0, zones);
    check(growth, "`cluster.autopilot = false`, or a lower `cluster.max_voters`,".to_owned())?;
    for leader in next.voters() {
        let second_node = pair(&next, leader, &is_running, config.lone_voter);
        check(second_node, format!("`cluster.lone_voter = {}`", !config.lone_voter))?;
    }
    Ok(())
}

/// Whether the autopilot has yet to change a vote, once all learners are stable. `has_witness` says whether one runs.
#[must_use]
pub fn lacks_voters(
    configuration: &Configuration,
    config: &AutopilotConfig,
    has_witness: bool,
    zones: &Zones<'_>,
) -> bool {
    let stable = |_: &NodeId| true;
    let grows =
        |coming| promotion(configuration, stable, config.max_voters, coming, zones).is_some();
    let awaits_witness = has_witness && !configuration.has_witness() && config.max_voters > 2;
    let has_next_step = if awaits_witness {
        wants_witness(configuration) || grows(1)
    } else {
        configuration
            .voters()
            .any(|id| pair(configuration, id, stable, config.lone_voter).is_some())
    };
    configuration.is_joint() || grows(0) || has_next_step
}

fn learners(configuration: &Configuration) -> impl Iterator<Item = &NodeId> {
    let learners = configuration.members.iter().filter(|(_, member)| member.kind.learns());
    learners.map(|(id, _)| id)
}

/// The voters without `old`.
fn other_voters<'a>(configuration: &'a Configuration, old: &NodeId) -> Vec<&'a NodeId> {
    configuration.voters().filter(|id| *id != old).collect()
}

/// Moves or gives up votes, if the cluster then survives the loss of one more zone. All voters must be reachable.
pub(super) fn rebalancing(
    configuration: &Configuration,
    leader: Option<&NodeId>,
    stable: impl Fn(&NodeId) -> bool,
    zones: &Zones<'_>,
) -> Option<Change> {
    zones.rebalance(placement(configuration, leader, stable))
}

/// What makes a waiting witness a voter, in a cluster that survives the loss of a zone only with it.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum WitnessStep {
    /// The data voters must become fewer, or more even.
    MakeRoom(Change),
    Join,
}

/// The next step towards a vote for the `waiting` witness. Call it only if [`rebalancing`] has nothing to do.
pub(super) fn seating(
    waiting: &NodeId,
    configuration: &Configuration,
    leader: Option<&NodeId>,
    stable: impl Fn(&NodeId) -> bool,
    zones: &Zones<'_>,
) -> Option<WitnessStep> {
    let mut voters: Vec<_> = configuration.voters().collect();
    if configuration.has_witness() || zones.tolerance(&voters) > 0 {
        return None;
    }
    voters.push(waiting);
    if zones.tolerance(&voters) > 0 && wants_witness(configuration) {
        return Some(WitnessStep::Join);
    }
    let placement =
        Placement { witness: Some(waiting), ..placement(configuration, leader, stable) };
    zones.rebalance(placement).map(WitnessStep::MakeRoom)
}

fn placement<'a>(
    configuration: &'a Configuration,
    leader: Option<&NodeId>,
    stable: impl Fn(&NodeId) -> bool,
) -> Placement<'a> {
    let mut data_voters: Vec<_> =
        configuration.members.iter().filter(|(_, member)| member.kind.leads()).collect();
    data_voters.sort_by_key(|(id, member)| (Some(*id) != leader, Reverse(member.priority)));
    Placement {
        data_voters: data_voters.into_iter().map(|(id, _)| id).collect(),
        witness: witness(configuration),
        learners: learners(configuration).filter(|id| stable(id)).collect(),
    }
}

fn witness(configuration: &Configuration) -> Option<&NodeId> {
    configuration.members.keys().find(|id| configuration.kind(id) == Some(MemberKind::Witness))
}

/// Replaces a lost voter by a stable learner.
pub(super) fn replacement(
    configuration: &Configuration,
    stable: impl Fn(&NodeId) -> bool,
    lost: impl Fn(&NodeId) -> bool,
    zones: &Zones<'_>,
) -> Option<Change> {
    let old = configuration.voters().find(|id| lost(id))?;
    let candidates = learners(configuration).filter(|id| stable(id));
    let new = zones.spread(&other_voters(configuration, old), candidates).next()?;
    Some(Change::Replace { old: old.clone(), new: new.clone(), may_return: true })
}

/// Whether a witness would help: the number of voters is even, and at least 2.
pub(super) fn wants_witness(configuration: &Configuration) -> bool {
    let voters = configuration.voters().count();
    !configuration.has_witness() && voters >= 2 && voters.is_multiple_of(2)
}

/// Replaces the witness by a stable learner, because a copy of the data is worth more, unless the cluster needs the
/// witness's zone. While a data member is unreachable the learner is reserved for its place.
pub(super) fn witness_replacement(
    configuration: &Configuration,
    stable: impl Fn(&NodeId) -> bool,
    is_reachable: impl Fn(&NodeId) -> bool,
    zones: &Zones<'_>,
) -> Option<Change> {
    let mut with_data = configuration.members.iter().filter(|(_, member)| member.kind.leads());
    if !with_data.all(|(id, _)| is_reachable(id)) {
        return None;
    }
    let old = witness(configuration)?;
    let data_voters = configuration.members.values().filter(|member| member.kind.leads()).count();
    if data_voters <= 1 {
        return None;
    }
    let others = other_voters(configuration, old);
    let new = zones.spread(&others, learners(configuration).filter(|id| stable(id))).next()?;
    let tolerance_with = |id| zones.tolerance(&[&others[..], &[id]].concat());
    let change = Change::Replace { old: old.clone(), new: new.clone(), may_return: true };
    (tolerance_with(new) >= tolerance_with(old)).then_some(change)
}

/// Promotes learners so that the number of voters, with `coming` others, stays odd and at most
/// `max_voters`. It stops short of a number that would survive the loss of fewer zones.
pub(super) fn promotion(
    configuration: &Configuration,
    stable: impl Fn(&NodeId) -> bool,
    max_voters: usize,
    coming: usize,
    zones: &Zones<'_>,
) -> Option<Change> {
    let voters: Vec<_> = configuration.voters().collect();
    let seated = voters.len() + coming;
    let candidates = learners(configuration).filter(|id| stable(id));
    let ready: Vec<_> =
        zones.spread(&voters, candidates).take(max_voters.saturating_sub(seated)).collect();
    let counts = (0..=ready.len()).filter(|count| *count == 0 || (seated + count) % 2 == 1);
    let count =
        counts.max_by_key(|count| zones.tolerance(&[&voters, &ready[..*count]].concat()))?;
    let ids = ready.into_iter().take(count).cloned().collect();
    (count > 0).then_some(Change::Promote { ids })
}

/// The kind of the second node in a cluster of two. With `lone_voter` it becomes a replica; without
/// it, a replica that gave its vote away when it stopped becomes a voter again.
pub(super) fn pair(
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
pub(super) fn removals(
    configuration: &Configuration,
    lost: impl Fn(&NodeId) -> bool,
) -> impl Iterator<Item = Change> {
    let may_go = |kind: MemberKind| !kind.votes() && !kind.counts_for_strong();
    let members = configuration.members.iter().filter(move |(_, member)| may_go(member.kind));
    let lost = members.filter(move |(id, _)| lost(id));
    lost.map(|(id, _)| Change::Remove { id: id.clone(), may_return: true })
}

#[cfg(test)]
mod tests {
    use quorate_core::{DiskId, Member};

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
            let change =
                promotion(&configuration(voters, learners), |_| true, most, 0, &Zones::default());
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
            match (
                outlasts_autopilot(
                    &change,
                    &members,
                    &config,
                    None,
                    |_| is_running,
                    &Zones::default(),
                ),
                option,
            ) {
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
        assert_eq!(
            witness_replacement(&with(2, 1), all, all, &Zones::default()),
            Some(takes_place)
        );
        assert_eq!(witness_replacement(&with(2, 1), |_| false, all, &Zones::default()), None);
        assert_eq!(
            witness_replacement(&with(2, 1), all, |node| *node != id(1), &Zones::default()),
            None,
            "the lost \
            data voter is replaced first"
        );
        assert_eq!(
            witness_replacement(&with(1, 1), all, all, &Zones::default()),
            None,
            "the learner is needed \
            besides the witness"
        );
        let promoted = Some(Change::Promote { ids: [id(1)].into() });
        assert_eq!(promotion(&with(1, 1), |_| true, 5, 0, &Zones::default()), promoted);
        assert_eq!(
            promotion(&configuration(1, 1), |_| true, 5, 1, &Zones::default()),
            promoted,
            "a witness will join"
        );
    }

    #[test]
    fn a_lost_voter_is_replaced_only_by_a_stable_learner() {
        let members = configuration(3, 1);
        let replace = |stable: bool, lost: usize| {
            replacement(&members, move |_| stable, move |node| *node == id(lost), &Zones::default())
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
        assert_eq!(promotion(&members, |_| true, 5, 0, &Zones::default()), Some(all));
        assert_eq!(promotion(&members, |node| *node == id(1), 5, 0, &Zones::default()), None);
        assert_eq!(removals(&members, |_| true).count(), 1, "a replica stays");
    }
}
