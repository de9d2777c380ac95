//! [`Plan`]: which member of a spread is the assignee of each job.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use quorate_core::Rng;
use serde::{Deserialize, Serialize};

/// The token of a member's lock, so a newer member has a higher ID.
pub(super) type MemberId = u64;

/// Every job has one assignee, which offers it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Plan {
    members: BTreeMap<MemberId, Member>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Member {
    /// The number of its lock.
    slot: u32,
    is_healthy: bool,
    is_settled: bool,
    /// The jobs that are assigned here. The last ones move first.
    jobs: Vec<String>,
    /// The jobs that only other members offer, as during a rollout. See [`Plan::limit_lacks`].
    lacks: BTreeSet<String>,
}

/// What a member says about itself.
#[derive(Debug, Clone, Copy)]
pub(super) struct MemberReport {
    pub(super) id: MemberId,
    pub(super) slot: u32,
    pub(super) is_healthy: bool,
    /// Whether it has been this healthy or unhealthy for a while. Until then, it gets only jobs that have lost their assignee,
    /// because in a rollout those are about to come. It also keeps its jobs, because the others may fail the same check next.
    pub(super) is_settled: bool,
}

impl Plan {
    /// Adds a member or updates it. If only its offers have changed, no other job moves.
    pub(super) fn offer(&mut self, report: MemberReport, offers: &BTreeSet<String>) {
        let known: BTreeSet<String> = self.assignees().map(|(job, _)| job.to_owned()).collect();
        let new: Vec<String> = offers.difference(&known).cloned().collect();
        let standing = (report.is_healthy, report.is_settled);
        let before = self.members.get(&report.id).map(|own| (own.is_healthy, own.is_settled));
        // Had another member offered one of these, it would be known.
        for member in self.members.values_mut() {
            member.lacks.extend(new.iter().cloned());
        }
        let own = self.members.entry(report.id).or_default();
        own.slot = report.slot;
        (own.is_healthy, own.is_settled) = standing;
        let gained = &std::mem::replace(&mut own.lacks, &known - offers) & offers;
        self.limit_lacks(known.iter().chain(&new).map(|job| stored_bytes(job)).sum());

        self.reassign(|member, job| member.lacks.contains(job));
        self.add(new);
        if before == Some(standing) {
            self.take_share_of(&gained, report.id);
        } else {
            self.balance();
        }
    }

    /// Removes a member, and gives its jobs to the others.
    pub(super) fn remove(&mut self, id: MemberId) {
        if let Some(member) = self.members.remove(&id) {
            self.place(member.jobs);
            self.balance();
        }
    }

    pub(super) fn is_balanced(&self) -> bool {
        self.next_move().is_none()
    }

    pub(super) fn balance(&mut self) {
        // Each move drains a member, or lowers the sum of the squared loads, so this ends.
        while let Some(Move { giver, place, taker }) = self.next_move() {
            let job = self.member(giver).jobs.remove(place);
            self.member(taker).jobs.push(job);
        }
    }

    pub(super) fn has_member(&self, id: MemberId) -> bool {
        self.members.contains_key(&id)
    }

    /// Each job with its assignee.
    pub(super) fn assignees(&self) -> impl Iterator<Item = (&str, MemberId)> {
        let members = self.members.iter();
        members.flat_map(|(id, member)| member.jobs.iter().map(|job| (job.as_str(), *id)))
    }

    /// The ID and the slot of the next newer member, or else of the oldest other one.
    pub(super) fn member_after(&self, id: MemberId) -> Option<(MemberId, u32)> {
        let mut ring = self.members.range(id..).chain(&self.members);
        let (id, member) = ring.find(|(other, _)| **other != id)?;
        Some((*id, member.slot))
    }

    /// The ID and the slot of each member.
    pub(super) fn slots(&self) -> Vec<(MemberId, u32)> {
        self.members.iter().map(|(id, member)| (*id, member.slot)).collect()
    }

    fn member(&mut self, id: MemberId) -> &mut Member {
        self.members.get_mut(&id).expect("the ID is from this plan")
    }

    /// Keeps the plan within one value while thousands of jobs come or go. All members keep the first names, so those get
    /// settled and make room for the next. A member is taken to offer the rest, which at worst delays their start.
    fn limit_lacks(&mut self, job_bytes: usize) {
        let share = PLAN_BYTES_MAX.saturating_sub(job_bytes) / self.members.len();
        for member in self.members.values_mut() {
            let mut bytes = 0;
            member.lacks.retain(|job| {
                let fits = bytes <= share;
                bytes += stored_bytes(job);
                fits
            });
        }
    }

    /// Jobs with similar names tend to be busy together. So their hashes decide which member gets them, and which of them
    /// it gives up first.
    fn add(&mut self, mut new: Vec<String>) {
        let hash = |job: &String| Rng::stream(0, job).next_u64();
        new.sort_by_cached_key(hash);
        for job in new {
            if let Some(Member { jobs, .. }) = self.best_for(&job) {
                let place = hash(&job) % (jobs.len() as u64 + 1);
                jobs.insert(place as usize, job);
            }
        }
    }

    /// Finds another assignee for each job that `must_leave` its member.
    fn reassign(&mut self, must_leave: impl Fn(&Member, &String) -> bool) {
        let mut leaving = Vec::new();
        for member in self.members.values_mut() {
            let jobs = std::mem::take(&mut member.jobs);
            let (mut left, kept) = jobs.into_iter().partition(|job| must_leave(member, job));
            member.jobs = kept;
            leaving.append(&mut left);
        }
        self.place(leaving);
    }

    fn place(&mut self, unassigned: Vec<String>) {
        for job in unassigned {
            match self.best_for(&job) {
                Some(assignee) => assignee.jobs.push(job),
                None => self.forget(&job),
            }
        }
    }

    fn best_for(&mut self, job: &str) -> Option<&mut Member> {
        let offering = self.members.iter_mut().filter(|(_, member)| !member.lacks.contains(job));
        let best = offering.min_by_key(|(id, it)| (!it.is_healthy, it.jobs.len(), Reverse(**id)));
        best.map(|(_, member)| member)
    }

    fn forget(&mut self, job: &str) {
        for member in self.members.values_mut() {
            member.lacks.remove(job);
        }
    }

    /// A new job goes to the member that offers it first. Here `taker` gets its share of the jobs that it has `gained`, so
    /// that no older job needs to move.
    fn take_share_of(&mut self, gained: &BTreeSet<String>, taker: MemberId) {
        if gained.is_empty() || !self.takers().any(|(id, _)| id == taker) {
            return;
        }
        self.reassign(|member, job| !member.is_healthy && gained.contains(job));
        let loads = Vec::from_iter(self.takers().map(|(_, member)| member.jobs.len()));
        let share = loads.iter().sum::<usize>().div_ceil(loads.len());
        let wanted = share.saturating_sub(self.member(taker).jobs.len());
        let mut taken = Vec::new();
        for giver in self.members.values_mut() {
            let spare = giver.jobs.len().saturating_sub(share).min(wanted - taken.len());
            taken.extend(giver.jobs.extract_if(.., |job| gained.contains(job)).take(spare));
        }
        self.member(taker).jobs.append(&mut taken);
    }

    /// The members that may get jobs from others.
    fn takers(&self) -> impl Iterator<Item = (MemberId, &Member)> {
        let are_all_new = self.members.values().all(|member| !member.is_settled);
        let members = self.members.iter().map(|(id, member)| (*id, member));
        members.filter(move |(_, member)| member.is_healthy && (member.is_settled || are_all_new))
    }

    /// The last job of the fullest possible member goes to the emptiest possible one, if they differ by two or more. A member
    /// that is draining counts as the fullest.
    fn next_move(&self) -> Option<Move> {
        let mut takers = Vec::from_iter(self.takers());
        takers.sort_by_key(|(_, member)| member.jobs.len());
        let mut givers = Vec::from_iter(&self.members);
        givers.sort_by_key(|(_, member)| (member.is_draining(), member.jobs.len()));
        takers.into_iter().find_map(|(taker, member)| {
            givers.iter().rev().find_map(|(giver, fuller)| {
                Some(Move { giver: **giver, place: member.job_to_take_from(fuller)?, taker })
            })
        })
    }
}

/// The job at `place` among those of `giver` goes to `taker`.
struct Move {
    giver: MemberId,
    place: usize,
    taker: MemberId,
}

impl Member {
    const fn is_draining(&self) -> bool {
        !self.is_healthy && self.is_settled
    }

    fn job_to_take_from(&self, giver: &Self) -> Option<usize> {
        if !giver.is_draining() && giver.jobs.len() < self.jobs.len() + 2 {
            return None;
        }
        giver.jobs.iter().rposition(|job| !self.lacks.contains(job))
    }
}

/// With its quotes and a comma.
const fn stored_bytes(job: &str) -> usize {
    job.len() + 3
}

/// This leaves room for the members themselves, within the 1,000,000 bytes of a value.
const PLAN_BYTES_MAX: usize = 900_000;

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn jobs(numbers: impl IntoIterator<Item = usize>) -> BTreeSet<String> {
        numbers.into_iter().map(|number| number.to_string()).collect()
    }

    fn offer(plan: &mut Plan, id: MemberId, is_settled: bool, offers: &BTreeSet<String>) {
        plan.offer(MemberReport { id, slot: 0, is_healthy: true, is_settled }, offers);
    }

    fn loads(plan: &Plan) -> Vec<usize> {
        plan.members.values().map(|member| member.jobs.len()).collect()
    }

    /// Makes `change`, and returns how many jobs it has moved.
    fn moves(plan: &mut Plan, change: impl FnOnce(&mut Plan)) -> usize {
        let before = plan.clone();
        change(plan);
        let assignees: BTreeMap<_, _> = plan.assignees().collect();
        before.assignees().filter(|(job, assignee)| assignees.get(job) != Some(assignee)).count()
    }

    proptest! {
        /// `None` removes the member.
        #[test]
        fn each_offered_job_has_one_assignee_that_offers_it(
            steps in prop::collection::vec(
                (0..5_u64, any::<(bool, bool)>(), prop::option::weighted(0.8, prop::collection::vec(0..12_usize, 0..12))),
                1..40,
            ),
        ) {
            let mut plan = Plan::default();
            let mut offers = BTreeMap::new();
            for (id, (is_healthy, is_settled), offered) in steps {
                if let Some(offered) = offered {
                    offers.insert(id, jobs(offered));
                    plan.offer(MemberReport { id, slot: 0, is_healthy, is_settled }, &offers[&id]);
                } else {
                    offers.remove(&id);
                    plan.remove(id);
                }
                let mut placed: Vec<&str> = plan.assignees().map(|(job, _)| job).collect();
                placed.sort_unstable();
                let offered: BTreeSet<&str> = offers.values().flatten().map(String::as_str).collect();
                prop_assert_eq!(placed, Vec::from_iter(offered));
                prop_assert!(plan.assignees().all(|(job, assignee)| offers[&assignee].contains(job)));
            }
        }

        /// `None` is a join.
        #[test]
        fn equal_offers_end_within_one_after_the_fewest_moves(
            count in 0..70_usize,
            steps in prop::collection::vec(prop::option::of(any::<prop::sample::Index>()), 1..25),
        ) {
            let all = jobs(0..count);
            let mut plan = Plan::default();
            offer(&mut plan, 0, true, &all);
            for (new, leaver) in (1..).zip(steps) {
                let ids: Vec<MemberId> = plan.members.keys().copied().collect();
                if let Some(leaver) = leaver.filter(|_| ids.len() > 1) {
                    let id = *leaver.get(&ids);
                    let own = plan.members[&id].jobs.len();
                    prop_assert_eq!(moves(&mut plan, |plan| plan.remove(id)), own);
                } else {
                    let share = count / (ids.len() + 1);
                    prop_assert_eq!(moves(&mut plan, |plan| offer(plan, new, true, &all)), share);
                }
                let loads = loads(&plan);
                prop_assert!(loads.iter().max().unwrap() - loads.iter().min().unwrap() <= 1);
            }
        }
    }

    #[test]
    fn a_rollout_that_starts_the_new_members_first_moves_each_job_once() {
        let all = jobs(0..60);
        let mut plan = Plan::default();
        for old in 1..=3 {
            offer(&mut plan, old, false, &all);
        }
        assert_eq!(loads(&plan), [20; 3]);
        for old in 1..=3 {
            offer(&mut plan, old, true, &all);
        }
        for old in 1..=3 {
            assert_eq!(moves(&mut plan, |plan| offer(plan, old + 3, false, &all)), 0);
            assert_eq!(moves(&mut plan, |plan| plan.remove(old)), 20);
        }
        assert_eq!(loads(&plan), [20; 3]);
    }

    #[test]
    fn a_job_without_an_assignee_goes_to_a_healthy_member() {
        let all = jobs(0..6);
        let mut plan = Plan::default();
        for id in 1..=3 {
            offer(&mut plan, id, true, &all);
        }
        plan.offer(MemberReport { id: 2, slot: 0, is_healthy: false, is_settled: false }, &all);
        plan.remove(3);
        assert_eq!(loads(&plan), [4, 2]);
    }

    #[test]
    fn the_plan_fits_a_value_while_most_of_a_full_index_comes_and_goes() {
        let all = BTreeSet::from_iter((0..800).map(|number| format!("{number:01000}")));
        let mut plan = Plan::default();
        for (offers, load) in [(&jobs(0..0), 0), (&all, 200), (&jobs(0..0), 0)] {
            for id in (1..=4).cycle().take(100) {
                offer(&mut plan, id, true, offers);
                assert!(serde_json::to_vec(&plan).unwrap().len() <= 1_000_000);
            }
            plan.balance();
            assert_eq!(loads(&plan), [load; 4]);
        }
    }

    #[test]
    fn a_new_job_leaves_an_unhealthy_member_once_another_offers_it() {
        let mut plan = Plan::default();
        let sick = MemberReport { id: 1, slot: 0, is_healthy: false, is_settled: true };
        for offers in [jobs(0..2), jobs(0..3)] {
            plan.offer(sick, &offers);
            offer(&mut plan, 2, true, &offers);
        }
        assert_eq!(loads(&plan), [0, 3]);
    }

    #[test]
    fn the_stored_form_is_stable() {
        let text = r#"{"members":{"7":{"slot":1,"is_healthy":true,"is_settled":true,"jobs":["a"],"lacks":[]}}}"#;
        let mut plan = Plan::default();
        let report = MemberReport { id: 7, slot: 1, is_healthy: true, is_settled: true };
        plan.offer(report, &["a".to_owned()].into());
        assert_eq!(serde_json::to_string(&plan).unwrap(), text);
    }
}
