//! Computes all voters of an ephemeral cluster at once, so that one joint configuration handles any number of nodes that
//! come and go.

use std::collections::BTreeMap;

use quorate_core::{Change, MemberKind, NodeId};

use crate::cluster::placement::Zones;

/// A data member, as the leader sees it.
#[derive(Debug, Clone)]
pub(crate) struct Seat<'a> {
    pub(crate) id: &'a NodeId,
    pub(crate) votes: bool,
    pub(crate) candidacy: Candidacy,
}

/// Whether a member can have a vote. The best candidates come first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Candidacy {
    /// A reachable voter, or a learner that has been caught up for `stabilisation`.
    Stable,
    /// A learner that has caught up only recently.
    CaughtUp,
    /// Unreachable or behind.
    Away,
    /// Unreachable for `replace_after`.
    Lost,
    Leaving,
}

/// Whether a leaving voter would be succeeded by a single one, only because another member is away.
pub(crate) fn would_leave_one(seats: &[Seat<'_>]) -> bool {
    let has_leaving_voter =
        seats.iter().any(|seat| seat.votes && seat.candidacy == Candidacy::Leaving);
    let is_any_away = seats.iter().any(|seat| seat.candidacy == Candidacy::Away);
    let candidates = seats.iter().filter(|seat| seat.candidacy <= Candidacy::CaughtUp);
    has_leaving_voter && is_any_away && candidates.count() == 1
}

/// The change that leads to the right voters; `None` if there is nothing to do, or no candidate. `seats` are ordered by
/// preference.
pub(crate) fn change(
    mut seats: Vec<Seat<'_>>,
    max_voters: usize,
    zones: &Zones<'_>,
) -> Option<Change> {
    let count = |wanted: fn(&Seat<'_>) -> bool| seats.iter().filter(|seat| wanted(seat)).count();
    let voters = count(|seat| seat.votes);
    let must_change = count(|seat| seat.votes && seat.candidacy >= Candidacy::Lost) > 0;
    if !must_change && count(|seat| seat.votes && seat.candidacy == Candidacy::Away) > 0 {
        return None;
    }
    let stable = count(|seat| seat.candidacy == Candidacy::Stable);
    let candidates = count(|seat| seat.candidacy <= Candidacy::CaughtUp);
    // A successor takes a seat at once, but a new seat needs a stable node. Two voters tolerate no failure, so they don't wait.
    let existing_seats = if voters == 2 { 3 } else { voters };
    let seats_max = stable.max(existing_seats).min(max_voters);
    let size = match candidates.min(seats_max) {
        0 => return None,
        // A second voter would make the cluster depend on a new node, which is the more likely one to fail.
        2 if voters > 1 => 2,
        even if even.is_multiple_of(2) => even - 1,
        odd => odd,
    };
    seats.sort_by_key(|seat| seat.candidacy);
    let mut chosen = best_candidates(&seats, size, zones);
    // New seats must not make the cluster depend on one zone.
    let sizes = (existing_seats.min(size)..=size).filter(|fewer| (size - fewer).is_multiple_of(2));
    let size = sizes.max_by_key(|size| zones.tolerance(&chosen[..*size]))?;
    chosen.truncate(size);
    let unreachable = seats
        .iter()
        .filter(|seat| seat.votes && matches!(seat.candidacy, Candidacy::Away | Candidacy::Lost));
    // Two voters need each other. With a third seat, either of them may fail once its owner is back.
    if size == 2 && max_voters > 2 {
        chosen.extend(unreachable.take(1).map(|seat| seat.id));
    }
    let changed = seats.iter().filter(|seat| seat.votes != chosen.contains(&seat.id));
    let kind = |seat: &Seat<'_>| if seat.votes { MemberKind::Learner } else { MemberKind::Voter };
    let kinds: BTreeMap<_, _> = changed.map(|seat| (seat.id.clone(), kind(seat))).collect();
    (!kinds.is_empty()).then_some(Change::Recast { kinds })
}

/// The first `count` candidates: the voters before the learners, and each spread over the zones.
fn best_candidates<'a>(seats: &[Seat<'a>], count: usize, zones: &Zones<'_>) -> Vec<&'a NodeId> {
    let mut chosen = Vec::new();
    for votes in [true, false] {
        let group =
            seats.iter().filter(|it| it.votes == votes && it.candidacy <= Candidacy::CaughtUp);
        let room = count - chosen.len();
        let next: Vec<_> = zones.spread(&chosen, group.map(|seat| seat.id)).take(room).collect();
        chosen.extend(next);
    }
    chosen
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Capital letters vote. `s` is stable, `c` caught up, `a` away, `l` lost, and `x` is leaving.
    fn after(before: &str, max_voters: usize) -> String {
        let ids: Vec<NodeId> =
            (0..before.len()).map(|n| NodeId::new(&format!("n{n}")).unwrap()).collect();
        let seat = |(id, letter): (_, char)| {
            let all = [
                Candidacy::Stable,
                Candidacy::CaughtUp,
                Candidacy::Away,
                Candidacy::Lost,
                Candidacy::Leaving,
            ];
            Seat {
                id,
                votes: letter.is_uppercase(),
                candidacy: all["scalx".find(letter.to_ascii_lowercase()).unwrap()],
            }
        };
        let Some(Change::Recast { kinds }) = change(
            ids.iter().zip(before.chars()).map(seat).collect(),
            max_voters,
            &Zones::default(),
        ) else {
            return before.to_owned();
        };
        let letter = |(id, letter): (&NodeId, char)| match kinds.get(id) {
            Some(MemberKind::Voter) => letter.to_ascii_uppercase(),
            Some(_) => letter.to_ascii_lowercase(),
            None => letter,
        };
        ids.iter().zip(before.chars()).map(letter).collect()
    }

    #[test]
    fn a_leaving_voter_waits_for_a_learner_that_is_away() {
        let id = &NodeId::new("n").unwrap();
        let seat = |votes, candidacy| Seat { id, votes, candidacy };
        for (learner, waits) in [(Candidacy::Away, true), (Candidacy::Lost, false)] {
            let seats = [
                seat(true, Candidacy::Stable),
                seat(true, Candidacy::Leaving),
                seat(false, learner),
            ];
            assert_eq!(would_leave_one(&seats), waits);
        }
    }

    #[test]
    fn the_voters_are_the_largest_odd_number_of_candidates() {
        for (before, expected, why) in [
            ("SSSs", "SSSs", "four would tolerate no more"),
            ("SSScc", "SSScc", "growth waits"),
            ("SSSssss", "SSSSSss", "up to `max_voters`"),
            ("SSAss", "SSAss", "no growth while a voter is away"),
            ("SSc", "SSC", "two voters don't wait"),
            ("Ss", "Ss", "a single voter does not grow to two"),
            ("Scc", "Scc", "growth waits"),
            ("Sss", "SSS", "it grows to three"),
            ("SSXc", "SSxC", "a successor does not wait"),
            ("SSXcs", "SSxcS", "a stable successor is better"),
            ("SSXccc", "SSxCcc", "a succession is no growth"),
            ("SSX", "SSx", "both remaining nodes vote"),
            ("XSA", "xSa", "two voters of which one is away have no quorum"),
            ("SSL", "SSL", "the third seat is kept"),
            ("XSLc", "xSLC", "the third seat is kept"),
            ("SSLc", "SSlC", "a lost voter is replaced"),
            ("SSSSL", "SSSsl", "four become three"),
            ("XXXXXcc", "xxxxxCC", "all voters leave"),
            ("Xcc", "xCc", "a single voter has one successor"),
            ("XXXax", "XXXax", "without a candidate the voters stay"),
        ] {
            assert_eq!(after(before, 5), expected, "{why}");
        }
        assert_eq!([after("SSXs", 1), after("Sss", 1)], ["Ssxs", "Sss"]);
    }
}
