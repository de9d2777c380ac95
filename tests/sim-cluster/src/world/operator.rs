//! Draws the membership changes that an operator requests.

use std::collections::{BTreeMap, BTreeSet};

use quorate_core::{Change, Configuration, DiskId, Member, MemberKind, NodeId, Rng};
use quorate_sim_engine::{MemberAct, Seat};

use crate::settings::Settings;

/// The change that `act` means for the node on `seat`. If `act` does not fit the configuration,
/// another change that does.
pub(crate) fn change(
    settings: &Settings,
    configuration: &Configuration,
    act: MemberAct,
    seat: Option<Seat>,
    rng: &mut Rng,
) -> Option<Change> {
    let acts = [act, MemberAct::Promote, MemberAct::Add, MemberAct::Remove];
    acts.into_iter().find_map(|act| fitting(settings, configuration, act, seat, rng))
}

fn fitting(
    settings: &Settings,
    configuration: &Configuration,
    act: MemberAct,
    seat: Option<Seat>,
    rng: &mut Rng,
) -> Option<Change> {
    let target = seat.map(|seat| settings.ids[seat.index()].clone());
    let may_return = rng.chance(300_000);
    match act {
        MemberAct::Add => {
            let is_new = |id: &NodeId| configuration.member(id).is_none();
            let strangers: Vec<&NodeId> = settings.ids.iter().filter(|id| is_new(id)).collect();
            let id = (*rng.pick(&strangers)?).clone();
            let kind = if rng.chance(100_000) { MemberKind::Observer } else { MemberKind::Learner };
            let place = settings.seat(&id)?;
            let kind = if settings.witness == Some(place) { MemberKind::Witness } else { kind };
            let priority = settings.priorities[place.index()];
            let address = settings.addresses.of(place).to_string();
            Some(Change::Add { id, member: Member { kind, priority, address, disk: DiskId::NONE } })
        }
        MemberAct::Promote => {
            let mut learners = of_kind(configuration, MemberKind::Learner);
            rng.shuffle(&mut learners);
            let count = 1 + rng.index(2);
            let ids: BTreeSet<NodeId> = learners.into_iter().take(count).collect();
            (!ids.is_empty()).then_some(Change::Promote { ids })
        }
        MemberAct::Remove => {
            let id = target.filter(|id| configuration.member(id).is_some())?;
            Some(Change::Remove { id, may_return })
        }
        MemberAct::Replace => {
            let old = target.filter(|id| configuration.votes(id))?;
            let new = rng.pick(&of_kind(configuration, MemberKind::Learner))?.clone();
            Some(Change::Replace { old, new, may_return })
        }
        MemberAct::Prioritise => {
            let id = target.filter(|id| configuration.member(id).is_some())?;
            Some(Change::Prioritise { id, priority: [0, 50, 100, 200][rng.index(4)] })
        }
        MemberAct::Recast => {
            let id = target?;
            let kind = match configuration.kind(&id)? {
                MemberKind::Voter | MemberKind::Lagging | MemberKind::Learner => {
                    MemberKind::Replica
                }
                MemberKind::Replica => MemberKind::Learner,
                MemberKind::Observer | MemberKind::Witness => return None,
            };
            let mut kinds = BTreeMap::new();
            if configuration.votes(&id) && rng.chance(500_000) {
                // Another learner or replica gets its vote.
                let learns = |id: &&NodeId| configuration.kind(id).is_some_and(MemberKind::learns);
                let learners: Vec<&NodeId> = configuration.ids().filter(learns).collect();
                kinds.extend(
                    rng.pick(&learners).map(|target| ((*target).clone(), MemberKind::Voter)),
                );
            }
            kinds.insert(id, kind);
            Some(Change::Recast { kinds })
        }
    }
}

fn of_kind(configuration: &Configuration, kind: MemberKind) -> Vec<NodeId> {
    let members = configuration.members.iter().filter(|(_, member)| member.kind == kind);
    members.map(|(id, _)| id.clone()).collect()
}
