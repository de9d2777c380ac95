//! Decides from the answers of its peers whether an empty member creates a cluster, joins one, or waits.
//!
//! Safety doesn't need the members to agree on a creator: each of them takes one origin, so at most one origin gets a
//! majority. They agree only so that none is left behind with an origin of its own. Each member *backs* the lowest name
//! that it reaches, and creates the cluster only if every empty member that answers backs it.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use quorate_core::{ClusterId, NodeId, Rng, Term};
use serde::{Deserialize, Serialize};

/// How a member without data gets into a cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Newcomer {
    /// It creates a cluster with the listed members, or else waits until a leader sends it the log.
    FirstMember,
    /// It waits until a leader sends it the log.
    Joiner,
    /// Like a first member, but it has no log that could correct its list, so it joins only voters with the same list.
    FixedVoter,
}

/// The cluster that an empty member has entered.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Admission {
    pub(super) origin: ClusterId,
    /// The highest term that a member has reported.
    pub term: Term,
    /// Whether it takes the listed members as its first configuration. Otherwise it must wait for a leader's log.
    pub is_first_member: bool,
}

/// What a member answers to a query. The encoding never changes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Report {
    /// [`ClusterId::NONE`] until it is in a cluster.
    pub(super) origin: ClusterId,
    pub(super) term: Term,
    /// Its cluster's members, or those with which it would create one; `None` if it is waiting for a log.
    pub(super) members: Option<Members>,
    /// The member that should create the cluster.
    pub(super) backs: Option<NodeId>,
}

impl Report {
    pub(super) fn is_in_cluster(&self) -> bool {
        self.origin != ClusterId::NONE
    }

    pub(super) fn encode(&self) -> Bytes {
        quorate_wire::encode(self).expect("a report is plain data").into()
    }
}

/// A digest of the names of members. Their addresses may differ from machine to machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Members(u64);

impl Members {
    /// `names` must be sorted.
    pub(super) fn of<'a>(names: impl IntoIterator<Item = &'a NodeId>) -> Self {
        let add = |digest, name: &NodeId| Rng::stream(digest, name.as_str()).next_u64();
        Self(names.into_iter().fold(0, add))
    }
}

/// The origin of a data directory without the file `origin`, as releases up to 0.1.2 wrote them.
pub(super) const RELEASED_ORIGIN: ClusterId = ClusterId(1);

/// The result of one round of queries. Members that didn't answer are missing.
#[derive(Debug, Default)]
pub(super) struct Answers {
    pub(super) reports: BTreeMap<NodeId, Report>,
}

impl Answers {
    pub(super) fn show_a_cluster(&self) -> bool {
        self.reports.values().any(Report::is_in_cluster)
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Decision {
    Create,
    Join(Admission),
    /// No cluster answers, and this is the member that should create one.
    Back(NodeId),
    Wait(Obstacle),
}

/// Why a member can't enter a cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(super) enum Obstacle {
    #[error("no listed member answers that is in a cluster")]
    NoCluster,
    #[error(
        "the listed members belong to different clusters of the same name: stop those of the unwanted cluster"
    )]
    SeveralClusters,
    #[error(
        "an election is already running with other voters, so this voter starts no second one. To add a voter, restart \
         every existing voter with the longer list, and add only one at a time"
    )]
    OtherVoters,
}

/// The decision of the empty member `me`, whose options name the `listed` members.
pub(super) fn decide(
    me: &NodeId,
    newcomer: Newcomer,
    listed: &BTreeSet<NodeId>,
    answers: &Answers,
) -> Decision {
    if answers.show_a_cluster() {
        let in_cluster = answers.reports.values().filter(|report| report.is_in_cluster());
        return join(newcomer, listed, &Vec::from_iter(in_cluster));
    }
    match newcomer {
        Newcomer::FirstMember | Newcomer::FixedVoter => create(me, listed, &answers.reports),
        Newcomer::Joiner => Decision::Wait(Obstacle::NoCluster),
    }
}

fn join(newcomer: Newcomer, listed: &BTreeSet<NodeId>, in_cluster: &[&Report]) -> Decision {
    let Some(&&Report { origin, .. }) = in_cluster.first() else {
        return Decision::Wait(Obstacle::NoCluster);
    };
    if in_cluster.iter().any(|report| report.origin != origin) {
        return Decision::Wait(Obstacle::SeveralClusters);
    }
    let ours = Members::of(listed);
    let theirs: Vec<Members> = in_cluster.iter().filter_map(|report| report.members).collect();
    let has_same_members = theirs.iter().all(|members| *members == ours);
    let is_confirmed = has_same_members && !theirs.is_empty();
    // Then the empty members have no majority of their own, with which they could overwrite the data of the rest.
    let is_outnumbered = has_same_members && theirs.len() * 2 >= listed.len();
    if newcomer == Newcomer::FixedVoter && !is_confirmed {
        return Decision::Wait(Obstacle::OtherVoters);
    }
    let term = in_cluster.iter().map(|report| report.term).max().unwrap_or_default();
    let is_new = is_confirmed && term == Term(0);
    let is_first_member = newcomer != Newcomer::Joiner && (is_new || is_outnumbered);
    Decision::Join(Admission { origin, term, is_first_member })
}

fn create(me: &NodeId, listed: &BTreeSet<NodeId>, reports: &BTreeMap<NodeId, Report>) -> Decision {
    let ours = Some(Members::of(listed));
    let mut founders = reports.clone();
    founders.retain(|name, report| listed.contains(name) && report.members == ours);
    let lowest = founders.keys().next().map_or(me, |name| name.min(me));
    let is_backed = founders.values().all(|report| report.backs.as_ref() == Some(me));
    let is_majority = (founders.len() + 1) * 2 > listed.len();
    if lowest == me && is_backed && is_majority {
        Decision::Create
    } else {
        Decision::Back(lowest.clone())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const ORIGIN: ClusterId = ClusterId(77);

    fn id(name: &str) -> NodeId {
        NodeId::new(name).unwrap()
    }

    fn names(letters: &str) -> BTreeSet<NodeId> {
        letters.chars().map(|letter| id(&letter.to_string())).collect()
    }

    fn empty(list: &str, backs: &str) -> Report {
        Report { origin: ClusterId::NONE, backs: Some(id(backs)), ..member(list, 0) }
    }

    fn member(list: &str, term: u64) -> Report {
        let members = Some(Members::of(&names(list)));
        Report { origin: ORIGIN, term: Term(term), members, backs: None }
    }

    /// The decision of `a`, which lists `a`, `b` and `c`.
    fn of_a(newcomer: Newcomer, reports: &[(&str, Report)]) -> Decision {
        let reports = reports.iter().map(|(name, report)| (id(name), report.clone())).collect();
        decide(&id("a"), newcomer, &names("abc"), &Answers { reports })
    }

    const fn joins(origin: ClusterId, term: u64, is_first_member: bool) -> Decision {
        Decision::Join(Admission { origin, term: Term(term), is_first_member })
    }

    #[test]
    fn only_a_majority_with_one_list_creates_a_cluster() {
        let first = |reports: &[(&str, Report)]| of_a(Newcomer::FirstMember, reports);
        let waits = Decision::Back(id("a"));
        assert_eq!(first(&[("b", empty("abc", "a"))]), Decision::Create);
        assert_eq!(first(&[]), waits);
        assert_eq!(first(&[("b", empty("ab", "a"))]), waits);
        assert_eq!(first(&[("d", empty("abc", "a"))]), waits);
        assert_eq!(first(&[("b", empty("abc", "a")), ("c", empty("abc", "b"))]), waits);
        let joiner = of_a(Newcomer::Joiner, &[("b", empty("abc", "a"))]);
        assert_eq!(joiner, Decision::Wait(Obstacle::NoCluster));
    }

    #[test]
    fn empty_members_of_a_cluster_with_data_never_get_a_majority_of_their_own() {
        let beside = |c| of_a(Newcomer::FirstMember, &[("b", empty("abc", "a")), ("c", c)]);
        assert_eq!(beside(member("abc", 0)), joins(ORIGIN, 0, true));
        assert_eq!(beside(member("abc", 4)), joins(ORIGIN, 4, false));
        assert_eq!(beside(member("c", 0)), joins(ORIGIN, 0, false));
        let beside_two = [("b", member("abc", 4)), ("c", member("abc", 3))];
        assert_eq!(of_a(Newcomer::FirstMember, &beside_two), joins(ORIGIN, 4, true));
        let without_log = Report { members: None, ..member("abc", 0) };
        assert_eq!(beside(without_log), joins(ORIGIN, 0, false));
        let joiner = of_a(Newcomer::Joiner, &[("c", member("abc", 0))]);
        assert_eq!(joiner, joins(ORIGIN, 0, false));
    }

    #[test]
    fn a_fixed_voter_joins_only_voters_with_its_list() {
        let voter = |reports: &[(&str, Report)]| of_a(Newcomer::FixedVoter, reports);
        let waits = Decision::Wait(Obstacle::OtherVoters);
        assert_eq!(voter(&[("c", member("abc", 3))]), joins(ORIGIN, 3, false));
        assert_eq!(voter(&[("b", member("abc", 3)), ("c", member("bc", 3))]), waits);
    }

    #[test]
    fn a_member_does_not_choose_between_two_clusters() {
        let other = Report { origin: ClusterId(78), ..member("abc", 9) };
        let decision = of_a(Newcomer::Joiner, &[("b", member("b", 1)), ("c", other)]);
        assert_eq!(decision, Decision::Wait(Obstacle::SeveralClusters));
    }

    /// One of five members, whose round of queries gets one answer per step.
    #[derive(Default)]
    struct Asker {
        report: Option<Report>,
        asked: usize,
        answers: Answers,
    }

    /// Starts the member `at`, or takes its next step. Returns whether it has created a cluster.
    fn step(all: &mut [Asker], at: usize) -> bool {
        let listed = names("abcde");
        let name = |index| listed.iter().nth(index).unwrap().clone();
        let unsettled = Report { backs: None, ..empty("abcde", "a") };
        if all[at].report.get_or_insert(unsettled).origin != ClusterId::NONE {
            return false;
        }
        let next = all[at].asked;
        if let Some(peer) = all.get(next) {
            let answer = peer.report.clone().filter(|_| next != at);
            all[at].answers.reports.extend(answer.map(|report| (name(next), report)));
            all[at].asked += 1;
            return false;
        }
        let answers = std::mem::take(&mut all[at].answers);
        all[at].asked = 0;
        let decision = decide(&name(at), Newcomer::FirstMember, &listed, &answers);
        let report = all[at].report.as_mut().unwrap();
        match decision.clone() {
            Decision::Create => report.origin = ClusterId(10 + at as u128),
            Decision::Join(admission) => report.origin = admission.origin,
            Decision::Back(creator) => report.backs = Some(creator),
            Decision::Wait(obstacle) => panic!("{obstacle}"),
        }
        decision == Decision::Create
    }

    proptest! {
        #[test]
        fn members_that_start_in_any_order_create_exactly_one_cluster(
            bursts in prop::collection::vec((0..5_usize, 1..13_usize), 0..60),
        ) {
            let mut all: Vec<Asker> = (0..5).map(|_| Asker::default()).collect();
            let unordered = bursts.into_iter().flat_map(|(at, steps)| vec![at; steps]);
            let mut created = 0;
            for at in unordered.chain((0..5).cycle().take(200)) {
                created += usize::from(step(&mut all, at));
            }
            prop_assert_eq!(created, 1);
            for member in all {
                prop_assert_ne!(member.report.unwrap().origin, ClusterId::NONE);
            }
        }
    }
}
