//! The autopilot's rules for zones, on made-up members.

use proptest::prelude::*;

use super::*;
use crate::cluster::voter_changes::{
    WitnessStep, outlasts_autopilot, promotion, rebalancing, replacement, seating,
    witness_replacement,
};
use crate::cluster::voter_set::{self, Candidacy, Seat};
use crate::setup::AutopilotConfig;

/// Each letter is a member in that zone, and `_` is one without a zone. Capital letters vote.
struct Cluster {
    members: Configuration,
    zones: Vec<(NodeId, String)>,
}

impl Cluster {
    fn new(letters: &str) -> Self {
        let id = |n: usize| NodeId::new(&format!("n{n:02}")).unwrap();
        let mut members = Configuration::of_voters((0..letters.len()).map(id));
        let mut zones = Vec::new();
        for ((id, member), letter) in members.members.iter_mut().zip(letters.chars()) {
            if !letter.is_uppercase() {
                member.kind = MemberKind::Learner;
            }
            zones.push((id.clone(), letter.to_lowercase().to_string().replace('_', "")));
        }
        Self { members, zones }
    }

    fn with_witness(mut self, position: usize) -> Self {
        self.members.members.get_mut(&self.zones[position].0).unwrap().kind = MemberKind::Witness;
        self
    }

    fn zones(&self) -> Zones<'_> {
        Zones(self.zones.iter().map(|(id, zone)| (id, zone.as_str())).collect())
    }

    fn apply(&mut self, change: &Change) {
        self.members = self.members.after(change).unwrap().without_outgoing();
    }

    /// The autopilot's next change, while all members but the learner `away` are healthy.
    fn next(&self, max_voters: usize, is_ephemeral: bool, away: Option<&NodeId>) -> Option<Change> {
        let zones = self.zones();
        let stable = |id: &NodeId| Some(id) != away;
        let seat = |id| Seat {
            id,
            votes: self.members.votes(id),
            candidacy: if stable(id) { Candidacy::Stable } else { Candidacy::Away },
        };
        rebalancing(&self.members, self.members.voters().next(), stable, &zones).or_else(|| {
            if is_ephemeral {
                return voter_set::change(
                    self.members.ids().map(seat).collect(),
                    max_voters,
                    &zones,
                );
            }
            promotion(&self.members, stable, max_voters, 0, &zones)
                .or_else(|| witness_replacement(&self.members, stable, |_| true, &zones))
        })
    }

    fn settled(mut self) -> String {
        while let Some(change) = self.next(5, false, None) {
            self.apply(&change);
        }
        self.letters()
    }

    fn letters(&self) -> String {
        let letter = |(id, zone): &(NodeId, String)| match self.members.kind(id) {
            None => ".".to_owned(),
            Some(_) if zone.is_empty() => "_".to_owned(),
            Some(kind) if kind.votes() => zone.to_uppercase(),
            Some(_) => zone.clone(),
        };
        self.zones.iter().map(letter).collect()
    }

    /// The number of voters in each of the first five zones.
    fn votes(&self) -> [usize; 5] {
        ['A', 'B', 'C', 'D', 'E'].map(|zone| self.letters().matches(zone).count())
    }
}

/// Tries the loss of every set of zones.
fn zones_survived(votes: [usize; 5]) -> u32 {
    let all: usize = votes.iter().sum();
    let is_fatal = |lost: &u32| {
        let left: usize =
            (0..5).filter(|zone| lost & (1 << zone) == 0).map(|zone| votes[zone]).sum();
        2 * left <= all
    };
    (1..32).filter(is_fatal).map(u32::count_ones).min().unwrap() - 1
}

/// Tries every odd set of voters among so many `nodes` in each zone.
fn best_possible(nodes: [usize; 5], max_voters: usize) -> u32 {
    let mut all = vec![[0; 5]];
    for (zone, nodes) in nodes.into_iter().enumerate() {
        let with = |mut votes: [usize; 5], count| {
            votes[zone] = count;
            votes
        };
        all = all.into_iter().flat_map(|votes| (0..=nodes).map(move |n| with(votes, n))).collect();
    }
    let is_allowed = |votes: &[usize; 5]| {
        let voters: usize = votes.iter().sum();
        voters % 2 == 1 && voters <= max_voters
    };
    all.into_iter().filter(is_allowed).map(zones_survived).max().unwrap()
}

proptest! {
    #[test]
    fn a_witness_in_a_third_zone_gets_a_vote_beside_any_nodes_in_two(
        letters in "ab[ab]{0,8}",
        first_voters in 2..=5_usize,
        max_voters in prop::sample::select(vec![3, 5, 7]),
    ) {
        let (voters, learners) = letters.split_at(first_voters.min(max_voters).min(letters.len()));
        let mut cluster = Cluster::new(&(voters.to_uppercase() + learners + "C")).with_witness(letters.len());
        let (id, member) = cluster.members.members.pop_last().unwrap();
        for step in 0.. {
            prop_assert!(step <= 8, "it doesn't settle: {}", cluster.letters());
            let leader = cluster.members.voters().next();
            let change = match seating(&id, &cluster.members, leader, |_| true, &cluster.zones()) {
                Some(WitnessStep::MakeRoom(change)) => Some(change),
                Some(WitnessStep::Join) => Some(Change::Add { id: id.clone(), member: member.clone() }),
                None => cluster.next(max_voters, false, None),
            };
            let Some(change) = change else { break };
            cluster.apply(&change);
        }
        prop_assert_eq!(zones_survived(cluster.votes()), 1, "{}", cluster.letters());
    }

    #[test]
    fn the_voters_end_in_the_best_zones_and_no_restart_moves_them_again(
        letters in "[a-c]{3,12}|[a-e]{3,12}",
        first_voters in 1..=7_usize,
        max_voters in prop::sample::select(vec![3, 5, 7]),
        is_ephemeral: bool,
    ) {
        let (voters, learners) = letters.split_at(first_voters.min(max_voters).min(letters.len()));
        let mut cluster = Cluster::new(&(voters.to_uppercase() + learners));
        // Ephemeral clusters keep the number of voters odd.
        prop_assume!(!is_ephemeral || voters.len() % 2 == 1);
        let mut steps = 0;
        while let Some(change) = cluster.next(max_voters, is_ephemeral, None) {
            let before = cluster.votes();
            cluster.apply(&change);
            prop_assert!(zones_survived(cluster.votes()) >= zones_survived(before));
            steps += 1;
            prop_assert!(steps <= 8, "it doesn't settle: {}", cluster.letters());
        }
        let nodes = ['a', 'b', 'c', 'd', 'e'].map(|zone| letters.matches(zone).count());
        prop_assert_eq!(zones_survived(cluster.votes()), best_possible(nodes, max_voters));
        for away in cluster.members.ids().filter(|id| !cluster.members.votes(id)) {
            prop_assert_eq!(cluster.next(max_voters, is_ephemeral, Some(away)), None);
        }
    }
}

#[test]
fn votes_move_only_if_the_cluster_then_survives_the_loss_of_one_more_zone() {
    for (before, after, why) in [
        ("AAAbbbccc", "AAaBBbCcc", "the first three voters were in one zone"),
        ("AAAbc", "AaaBC", "five voters would put three into one zone"),
        ("AAABC", "AaaBC", "so five that have become voters go back to three"),
        ("AABC", "AaBC", "two of four voters are too many as well"),
        ("AAAb", "AAAb", "no placement in two zones survives the loss of either"),
        ("AAAbbaa", "AAABBaa", "but new voters still even them out"),
        ("AABBCde", "AaBbCDE", "five zones survive the loss of two"),
        ("AAAbc_", "AAABC_", "no voter is demoted while a member has no zone"),
        ("ABC__", "ABC__", "nodes without a zone could be in any"),
    ] {
        assert_eq!(Cluster::new(before).settled(), after, "{why}");
    }
}

#[test]
fn a_promotion_is_refused_if_it_would_let_one_zone_hold_the_quorum() {
    for (letters, is_refused) in [("ABCa", true), ("ABCd", false), ("ABC_", false)] {
        let cluster = Cluster::new(letters);
        let change = Change::Promote { ids: [cluster.zones[3].0.clone()].into() };
        let config = AutopilotConfig::default();
        let checked = outlasts_autopilot(
            &change,
            &cluster.members,
            &config,
            None,
            |_| true,
            &cluster.zones(),
        );
        assert_eq!(checked.is_err(), is_refused, "{letters}: {checked:?}");
    }
}

#[test]
fn a_witness_keeps_its_vote_while_it_is_the_only_voter_of_the_third_zone() {
    for (before, after) in
        [("ABCa", "ABCa"), ("ABCab", "ABCAB"), ("AACb", "AaCB"), ("ABCc", "AB.C")]
    {
        assert_eq!(Cluster::new(before).with_witness(2).settled(), after);
    }
}

#[test]
fn a_lost_voter_is_replaced_from_the_zone_with_the_fewest_voters() {
    for (lost, after) in [(4, "AABB.abC"), (2, "AA.BCaBc")] {
        let mut cluster = Cluster::new("AABBCabc");
        let is_lost = |id: &NodeId| *id == cluster.zones[lost].0;
        let change = replacement(&cluster.members, |_| true, is_lost, &cluster.zones());
        cluster.apply(&change.unwrap());
        assert_eq!(cluster.letters(), after);
    }
}

#[test]
fn a_leaving_pod_hands_its_vote_to_its_own_zone_rather_than_to_an_older_pod() {
    let mut cluster = Cluster::new("ABCac");
    let candidacies = [
        Candidacy::Stable,
        Candidacy::Stable,
        Candidacy::Leaving,
        Candidacy::Stable,
        Candidacy::CaughtUp,
    ];
    let seat = |(id, candidacy)| Seat { id, votes: cluster.members.votes(id), candidacy };
    let seats = cluster.members.ids().zip(candidacies).map(seat).collect();
    let change = voter_set::change(seats, 5, &cluster.zones());
    cluster.apply(&change.unwrap());
    assert_eq!(cluster.letters(), "ABcaC");
}
