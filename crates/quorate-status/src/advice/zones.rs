//! Whether the cluster would survive the loss of a zone, and the advice if it wouldn't.

use std::collections::BTreeSet;

use quorate_core::NodeId;
use quorate_membership::State;

use super::Advice;
use crate::text::join;
use crate::view::View;

/// A zone whose loss would cost the quorum. With fewer than three zones there always is one, so that is no problem.
pub(crate) fn critical_zone<'a>(view: &View<'a>) -> Option<&'a str> {
    // A zone that is down still counts, although the autopilot has removed its nodes.
    let dead = view.status.neighbours.iter().filter(|(_, peer)| peer.state == State::Dead);
    let dead = dead.map(|(id, _)| id).filter(|id| !view.members().removed.contains(id));
    let zones: BTreeSet<&str> =
        view.nodes().chain(dead).filter_map(|id| zone_of(view, id)).collect();
    if zones.len() < 3 {
        return None;
    }
    let members = view.status.committed_configuration();
    zones.into_iter().find(|zone| !members.has_quorum(|id| zone_of(view, id) != Some(zone)))
}

/// The running nodes that have no zone, if others have one.
pub(crate) fn without_zone<'v>(view: &'v View<'_>) -> impl Iterator<Item = &'v NodeId> {
    let running = || view.nodes().filter(|id| view.tags(id).is_some());
    let has_zones = running().any(|id| zone_of(view, id).is_some());
    running().filter(move |id| has_zones && zone_of(view, id).is_none())
}

pub(super) fn spread_votes(view: &View<'_>) -> Advice {
    let Some(zone) = critical_zone(view) else { return Advice::default() };
    let voters = || view.status.committed_configuration().voters();
    let inside = voters().filter(|id| zone_of(view, id) == Some(zone)).count();
    let cluster = &view.facts.config.cluster;
    let fix = if !cluster.autopilot {
        "Move a vote to another zone: `quoratectl promote LEARNER`, and then `quoratectl set-kind VOTER learner`."
    } else if cluster.max_voters < 3 {
        "Raise `cluster.max_voters` to 3 on all nodes."
    } else {
        "The autopilot moves votes once three zones have a healthy node that may vote: check `quoratectl members`."
    };
    Advice::new(
        format!("The loss of the zone {zone} would stop the cluster"),
        [format!("{inside} of {} voters are in {zone}. {fix}", voters().count())],
    )
}

pub(super) fn name_zones(nodes: &BTreeSet<NodeId>) -> Advice {
    Advice::new(
        "Only some nodes have a zone",
        [format!(
            "Restart {} with `cluster.zone`, so that the voters can be spread over the zones.",
            join(nodes, "and")
        )],
    )
}

/// The last zone that `id` has published, even if it is down now.
fn zone_of<'a>(view: &View<'a>, id: &NodeId) -> Option<&'a str> {
    let zone = &view.status.neighbours.get(id)?.tags.zone;
    (!zone.is_empty()).then_some(zone)
}
